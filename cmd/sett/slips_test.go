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
	writeBackupFile(t, o.dir, "notes", []byte(`{"key":"a","value":"b"}`))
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

func TestSubcommandIsNotTakenForAFile(t *testing.T) {
	o := operator{t: t, env: []string{"SETT_ENDPOINTS=" + newBackupNode(t).URL, "SETT_TIMEOUT=1m"}}
	t.Chdir(t.TempDir())
	for line, want := range map[string]string{
		"backup ls": "snapshot list", "backup verify": "snapshot verify", "backup restore x": "snapshot restore",
		"backup Inspect": "snapshot inspect", "backup help": "backup --help", "export help": "export --help",
		"backup now": "^[^-]*--now saves", "backup full": "--now saves",
	} {
		o.run(line, exitUsage, want)
	}
	o.do("backup ./verify", "backup --force verify")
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
