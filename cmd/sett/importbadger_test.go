package main

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/dgraph-io/badger/v2/pb"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/long"
	"github.com/settkv/sett/wire"
)

// The bits of a record in a backup of Badger.
const badgerDeleted, badgerLogged, badgerDiscards, badgerOperand = 1, 2, 4, 8

func badgerRecord(key, value string, version uint64, meta byte) *pb.KV {
	return &pb.KV{Key: []byte(key), Value: []byte(value), Version: version, Meta: []byte{meta}}
}

func badgerFrame(records ...*pb.KV) string {
	body, _ := (&pb.KVList{Kv: records}).Marshal()
	return string(binary.LittleEndian.AppendUint64(nil, uint64(len(body)))) + string(body)
}

// badgerBackups returns a full backup with the keys a, b, c and d, and an increment that leaves a and d.
func badgerBackups() (full, increment string) {
	full = badgerFrame(
		&pb.KV{Key: []byte("d"), Value: []byte("\xff"), Version: 1, UserMeta: []byte{7}, ExpiresAt: 4102444800},
		badgerRecord("!badger!head", "x", 1, 0), badgerRecord("a", "second", 2, 0), badgerRecord("a", "first", 1, 0),
		badgerRecord("b", "", 3, badgerDiscards), badgerRecord("b", "", 2, badgerDeleted), badgerRecord("c", "1", 1, 0))
	return full, badgerFrame(badgerRecord("a", "third", 4, 0), badgerRecord("b", "", 4, badgerDeleted),
		&pb.KV{Key: []byte("c"), Version: 4, ExpiresAt: 1}, badgerRecord("never", "", 4, badgerDeleted))
}

func TestImportTakesBackupsOfBadger(t *testing.T) {
	t.Parallel()
	full, increment := badgerBackups()
	var gzipped, zstd bytes.Buffer
	z, err := backup.Compress(&zstd)
	check.Must(t, err)
	for _, w := range []io.WriteCloser{z, gzip.NewWriter(&gzipped)} {
		io.WriteString(w, full)
		w.Close()
	}
	cut := full + increment[:9]
	runWriteSteps(t, []writeStep{
		{line: "import FILE", in: cut, code: exitOther, stderr: "only 1 follow; nothing was loaded"},
		{line: "import", in: cut, code: exitOther, stderr: "bytes; nothing was loaded"},
		{line: "import", in: gzipped.String()[:gzipped.Len()-1], code: exitOther, stderr: "truncated"},
		{line: "import --format badger", in: `{"key":"a"}`, code: exitOther, stderr: "no backup of Badger"},
		{line: "import --format etcd", in: full, code: exitOther, stderr: "leave out --format"},
		{line: "import --format badger FILE", code: exitOther, stderr: "has no keys"},
		{line: "import FILE", in: full, out: "loaded 4 keys"},
		{line: "get a", out: "second"},
		{line: "get d -o json", out: "badger-meta=7"},
		{line: "get d -o json", out: "2100-01-01T00:00:00"},
		{line: "import", in: increment, out: "deleted 2 keys of the cluster"},
		{line: "ls", out: "a\nd\n"},
		{line: "import -o json", in: increment + full, out: `"applied":0,"deleted":0,"skipped":0,"skipped_equal":2`},
		{line: "get a", out: "third"},
		{line: "import FILE", in: gzipped.String(), out: "loaded 3 keys"},
		{line: "import", in: zstd.String(), out: "skipped 4 that"},
		{line: "import --partial FILE", in: cut, out: "skipped 4 that", stderr: "may be missing"},
	})
}

func TestImportNamesKeysOfBadgerThatItCannotKeep(t *testing.T) {
	long.Test(t)
	t.Parallel()
	steps := []writeStep{
		{line: "settings set max-value-bytes 1MiB"},
		{line: "settings set max-request-bytes 1MiB"},
	}
	for cause, unfit := range map[string]string{
		"it has unmerged":   badgerFrame(badgerRecord("k", "1", 2, badgerOperand), badgerRecord("k", "1", 1, 0)),
		"its value is lost": badgerFrame(badgerRecord("k", "", 1, badgerLogged)),
		"its expiry":        badgerFrame(&pb.KV{Key: []byte("k"), Version: 1, ExpiresAt: 1 << 63}),
		"the key has 65000": badgerFrame(badgerRecord(strings.Repeat("k", 65000), "", 1, 0)),
		"the value has":     badgerFrame(badgerRecord("k", strings.Repeat("v", 1<<20+1), 1, 0)),
		"the request has":   badgerFrame(badgerRecord("k", strings.Repeat("\xff", 1<<20), 1, 0)),
	} {
		in, warning := badgerFrame(badgerRecord("a", "1", 1, 0))+unfit, `k" can't be kept: `+cause
		steps = append(steps, []writeStep{
			{line: "import", in: in, code: exitOther, stderr: warning},
			{line: "restore FILE", in: in, code: exitOther, stderr: warning},
			{line: "restore FILE --dry-run --prefix a", in: in, out: "would add 1"},
			{line: "import --badger-skip-unfit", in: in, out: "skipped 1 keys", stderr: warning},
			{line: "del a"},
		}...)
	}
	operand := badgerFrame(badgerRecord("sum", "2", 2, badgerOperand))
	runWriteSteps(t, append(steps, []writeStep{
		{line: "import --badger-keep-empty", in: badgerFrame(badgerRecord("k", "", 1, badgerLogged)), out: "loaded 1"},
		{line: "import --force", in: badgerFrame(badgerRecord("sum", "1", 1, badgerOperand))},
		{line: "import", in: operand, code: exitOther, stderr: "unmerged"},
		{line: "import", in: operand + badgerFrame(badgerRecord("sum", "3", 2, badgerDiscards))},
		{line: "get sum", out: "3"},
	}...))
}

func TestRestoreTakesBackupsOfBadger(t *testing.T) {
	t.Parallel()
	full, increment := badgerBackups()
	o := newOperator(t, t.TempDir())
	for name, content := range map[string]string{"full": full, "increment": increment, "cut": increment[:20]} {
		writeBackupFile(t, o.dir, name, []byte(content))
	}
	o.do("put own 1")
	o.run("restore DIR/full DIR/cut", exitOther, "cut: .*truncated")
	o.run("restore DIR/full --keep-revisions", exitUsage, "no revisions")
	o.run("snapshot verify DIR/full", exitDone, "4 entries in the format of Badger")
	o.run("restore DIR/full --dry-run", exitDone, "would add 4, change 0 and delete 1")
	o.run("restore DIR/full --prefix b", exitDone, "added 1, changed 0 and deleted 0")
	revision := o.run("restore --force DIR/full DIR/increment", exitDone, `restored 2 keys at revision (\d+)`)[1]
	o.run("ls", exitDone, "^a\nd\n$")
	o.run("get d -o json", exitDone, "badger-meta=7.*2100-01-01")
	o.do("undo --yes " + revision)
	o.run("ls", exitDone, "^b\nown\n$")
}

func TestSeveralFilesOfBadgerReviveNoKey(t *testing.T) {
	t.Parallel()
	full, increment := badgerBackups()
	o := newOperator(t, t.TempDir())
	for name, content := range map[string]string{"full": full, "increment": increment, "idle": "", "json": "[{}, {}]"} {
		writeBackupFile(t, o.dir, name, []byte(content))
	}
	o.run("import DIR/full DIR/missing", exitUsage, "missing")
	o.run("import DIR/json DIR/json", exitUsage, "only backups of Badger")
	o.run("import DIR/full DIR/json", exitOther, "json: .*nothing was loaded")
	o.run("import DIR/idle DIR/increment DIR/full", exitDone, "input 1 has no keys")
	o.run("ls", exitDone, "^a\nd\n$")
	o.run("restore DIR/increment --dry-run", exitDone, "needs --force: .*incremental")

	o.do("export --format badger DIR/monday", "del a", "export --format badger DIR/tuesday")
	o.run("restore DIR/monday DIR/tuesday", exitOther, "name it alone")
	o.run("import DIR/full DIR/tuesday", exitOther, "name it alone")
	o.run("restore --force DIR/tuesday", exitDone, "restored 1 keys")
}

func TestRoutesNameTheCommandForBadger(t *testing.T) {
	t.Parallel()
	full, _ := badgerBackups()
	_, addr := serveNode(t, t.TempDir())
	for route, kind := range map[string]string{
		"POST /v1/kv": wire.NDJSON, "PUT /v1/snapshot": "application/octet-stream",
	} {
		method, path, _ := strings.Cut(route, " ")
		req, err := http.NewRequestWithContext(t.Context(), method, "http://"+addr+path, strings.NewReader(full))
		check.Must(t, err)
		req.Header.Set("Content-Type", kind)
		res, err := http.DefaultClient.Do(req)
		check.Must(t, err)
		body, _ := io.ReadAll(res.Body)
		res.Body.Close()
		if res.StatusCode != http.StatusBadRequest || !bytes.Contains(body, []byte("sett import FILE")) {
			t.Errorf("%s: %s %s", path, res.Status, body)
		}
	}
}
