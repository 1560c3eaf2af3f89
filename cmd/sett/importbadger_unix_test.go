//go:build unix

package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	badger "github.com/dgraph-io/badger/v2"
	"github.com/dgraph-io/badger/v2/options"

	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/long"
)

// fillBadger returns an open database with 1000 keys in one table, whose values are in several logs.
func fillBadger(t *testing.T, opt badger.Options) *badger.DB {
	t.Helper()
	db, err := badger.Open(opt.WithLoggingLevel(badger.ERROR).WithMaxTableSize(1 << 20).WithSyncWrites(false).
		WithValueThreshold(32).WithValueLogMaxEntries(1200))
	check.Must(t, err)
	for i := range 1000 {
		check.Must(t, db.Update(func(txn *badger.Txn) error {
			return txn.Set(fmt.Appendf(nil, "k%03d", i), fmt.Appendf(nil, "%0500d", i))
		}))
	}
	return db
}

// importUnchanged runs an import that must not change dir.
func (o operator) importUnchanged(dir, flags string, code int, pattern string) {
	o.t.Helper()
	before := check.Files(o.t, dir)
	o.run(strings.TrimSpace("import "+dir+" "+flags), code, pattern)
	if !reflect.DeepEqual(before, check.Files(o.t, dir)) {
		o.t.Errorf("the import that printed %q has changed the directory", pattern)
	}
}

func TestImportTakesADirectoryOfBadger(t *testing.T) {
	t.Parallel()
	o := newOperator(t, t.TempDir())
	key := []byte("\xff\xfe 0123456789ab\n")
	writeBackupFile(t, o.dir, "raw", key)
	writeBackupFile(t, o.dir, "hex", fmt.Appendf(nil, "%x\r\n", key))
	writeBackupFile(t, o.dir, "wrong", make([]byte, 16))
	for file, compression := range map[string]options.CompressionType{"raw": options.Snappy, "hex": options.ZSTD} {
		dir := t.TempDir()
		values := filepath.Join(dir, "values")
		db := fillBadger(t, badger.DefaultOptions(dir).WithValueDir(values).WithEncryptionKey(key).
			WithCompression(compression))
		o.run("import "+dir, exitOther, "in use")
		check.Must(t, db.Close())
		awaitUnlocked(t, dir)
		flags := "--badger-key-file DIR/" + file
		o.importUnchanged(dir, "", exitOther, "is encrypted")
		o.importUnchanged(dir, "--badger-key-file DIR/wrong", exitOther, "is wrong")
		o.importUnchanged(dir, flags, exitOther, "--badger-value-dir")
		o.importUnchanged(dir, flags+" --badger-value-dir "+values, exitDone, "loaded 1000 keys")
		o.run("get k999", exitDone, "^0{497}999")
		o.do("del --prefix k")
	}
}

func TestImportRejectsABrokenDirectoryOfBadger(t *testing.T) {
	long.Test(t)
	t.Parallel()
	o := newOperator(t, t.TempDir())
	good := t.TempDir()
	check.Must(t, fillBadger(t, badger.DefaultOptions(good).WithCompactL0OnClose(false)).Close())
	write := func(content string) func(string) error {
		return func(path string) error { return os.WriteFile(path, []byte(content), 0o600) }
	}
	flip := func(path string) error {
		content, err := os.ReadFile(path)
		check.Must(t, err)
		content[len(content)/2]++
		return os.WriteFile(path, content, 0o600)
	}
	cut := func(path string) error { return os.Truncate(path, 1000) }
	for _, c := range []struct {
		file   string
		change func(path string) error
		code   int
		want   string
	}{
		{"000000.vlog", os.Remove, exitOther, `"k000" can't be kept: its value is lost`},
		{"000001.vlog", os.Remove, exitOther, "its value is lost"},
		{"000000.vlog", flip, exitOther, "value log is corrupt"},
		{"000000.vlog", cut, exitOther, "truncated"},
		{"000000.vlog", write(""), exitOther, "truncated"},
		{"000001.vlog", cut, exitOther, "truncated"},
		{"000001.sst", os.Remove, exitOther, "tables of the manifest"},
		{"000001.sst", flip, exitOther, "checksum"},
		{"000009.sst", write("x"), exitOther, "not in the manifest"},
		{"LOCK", write("1"), exitOther, "not closed cleanly"},
		{"MANIFEST", os.Remove, exitUsage, "directory with Badger's MANIFEST"},
		{"MANIFEST", write("Bdgr\x00\x00\x00\x04"), exitUsage, "v1.*badger backup"},
		{"MANIFEST", write("Bdgr\x00\x01\x00\x08"), exitUsage, "v3 or v4.*badger backup"},
	} {
		dir := t.TempDir()
		check.Must(t, os.CopyFS(dir, os.DirFS(good)), c.change(filepath.Join(dir, c.file)))
		o.importUnchanged(dir, "", c.code, c.want)
	}
	o.run("ls", exitDone, "^$")
	o.run("restore "+good, exitDone, "restored 1000 keys")
	o.importUnchanged(good, "", exitDone, "loaded 0 keys.*skipped 1000 that")

	own := t.TempDir()
	serveNode(t, own)
	o.run("import "+own+"/data", exitUsage, "a node of Sett")
	o.run("import "+own+"/data/raft/log", exitUsage, "a node of Sett")
}

func TestSingleMergeOperandOfABackupNeedsForce(t *testing.T) {
	t.Parallel()
	o := newOperator(t, t.TempDir())
	db, err := badger.Open(badger.DefaultOptions(filepath.Join(o.dir, "db")).WithLogger(nil).WithMaxTableSize(1 << 20))
	check.Must(t, err)
	save := func(name string, since uint64) uint64 {
		var file bytes.Buffer
		last, err := db.Backup(&file, since)
		check.Must(t, err)
		writeBackupFile(t, o.dir, name, file.Bytes())
		return last + 1
	}
	check.Must(t, db.Update(func(txn *badger.Txn) error { return txn.Set([]byte("list"), []byte("a")) }))
	concat := func(old, operand []byte) []byte { return slices.Concat(old, operand) }
	list := db.GetMergeOperator([]byte("list"), concat, time.Hour)
	once := db.GetMergeOperator([]byte("once"), concat, time.Hour)
	check.Must(t, once.Add([]byte("x")))
	since := save("full", 0)
	check.Must(t, list.Add([]byte("b")))
	save("increment", since)
	list.Stop()
	once.Stop()
	check.Must(t, db.Close())

	o.run("import DIR/increment", exitOther, "single merge operand.*--force") // the value is ab, and the file has b
	o.run("get list", exitNotFound, "")
	o.do("snapshot verify DIR/full", "import DIR/full --force")
	o.run("get once", exitDone, "^x$")
	o.do("del once", "import DIR/db")
	o.run("get once", exitDone, "^x$")
}
