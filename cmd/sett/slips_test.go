package main

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/settkv/sett/internal/testing/check"
)

func (o operator) file(name string) []byte {
	o.t.Helper()
	content, err := os.ReadFile(filepath.Join(o.dir, name))
	check.Must(o.t, err)
	return content
}

// spares is like run, and checks that a file stays as it is.
func (o operator) spares(name, line string, code int, pattern string) {
	o.t.Helper()
	before := o.file(name)
	o.run(line, code, pattern)
	if !bytes.Equal(before, o.file(name)) {
		o.t.Errorf("%s has replaced %s", line, name)
	}
}

func TestCommandsReplaceOnlyTheirOwnOutput(t *testing.T) {
	t.Parallel()
	o := newOperator(t, t.TempDir())
	writeBackupFile(t, o.dir, "json", nil)
	writeBackupFile(t, o.dir, "notes", []byte(`{"notes":{"key":"a"}}`))
	o.do("put a 1", "backup DIR/all")
	for range 2 {
		o.do("export DIR/json", "export --format etcd DIR/db", "snapshot rolling DIR")
	}
	ofEtcd := o.file("db")
	ofEtcd[64] = 6 // the number of transactions
	writeBackupFile(t, o.dir, "etcd", ofEtcd)
	for name, format := range map[string]string{
		"all": "sett", "notes": "sett", "db": "sett", "json": "etcd", "etcd": "etcd",
	} {
		o.spares(name, "export DIR/"+name+" --format "+format, exitOther, "no earlier export")
	}
	o.spares("notes", "backup --force --pass-file DIR/notes DIR/notes", exitUsage, "has its key")
	o.do("export --force DIR/notes", "export DIR/notes")

	writeBackupFile(t, o.dir, "n1-3.backup", backupOf(t, "lost", 0, 3, true))
	o.do("put a 2", "backup DIR/n1-20300301.backup")
	o.spares("n1-3.backup", "snapshot rolling DIR", exitOther, "no backup of this cluster")
	o.do("put a 3", "snapshot rolling DIR --keep 1")
	left, _ := filepath.Glob(filepath.Join(o.dir, "n1-*"))
	if len(left) != 3 || filepath.Base(left[0]) != "n1-20300301.backup" || filepath.Base(left[1]) != "n1-3.backup" {
		t.Errorf("left %q", left)
	}
}

func TestScriptGetsAFileWithTheNameOfACommand(t *testing.T) {
	o := newOperator(t, "")
	t.Chdir(t.TempDir())
	o.do("put a 1", "backup full", "snapshot save now", "export status")
	o.run("backup verify", exitDone, "warning: .*snapshot verify")
	o.do("snapshot verify full", "snapshot verify now", "snapshot verify verify", "import status")
	o.run("backup restore x", exitUsage, "snapshot restore")
}

func TestScriptReplacesAnEditedExport(t *testing.T) {
	t.Parallel()
	o := newOperator(t, t.TempDir())
	for _, edited := range []string{
		`{"key":"a","value":"b"}`, "{\n  \"begin\": true", `[{"create_revision":2,`, "\ufeff# mine\n{\"begin\":true,",
	} {
		writeBackupFile(t, o.dir, "keys", []byte(edited))
		o.spares("keys", "export --format badger DIR/keys", exitOther, "no earlier export")
		o.do("export DIR/keys")
		if !bytes.HasPrefix(o.file("keys"), []byte(`{"begin":true,`)) {
			t.Errorf("%q was not replaced", edited)
		}
	}
}

func TestCertReplacesOnlyItsOwnCertificates(t *testing.T) {
	t.Parallel()
	own := operator{t: t, dir: t.TempDir()}
	own.do("cert DIR")
	own.spares("ca.pem", "cert DIR example.com", exitDone, "")
	for name, from := range map[string]string{
		"ca.pem": "ca.pem", "ca-key.pem": "ca-key.pem", "server.pem": "ca.pem", "client-key.pem": "ca-key.pem",
	} {
		o := operator{t: t, dir: t.TempDir()}
		writeBackupFile(t, o.dir, name, own.file(from))
		o.spares(name, "cert DIR", exitOther, "another directory")
	}
}
