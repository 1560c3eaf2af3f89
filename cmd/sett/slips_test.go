package main

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/settkv/sett/internal/files"
	"github.com/settkv/sett/test/check"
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
	o.do("export DIR/json", "export --format etcd DIR/db", "snapshot rolling DIR", "snapshot rolling DIR")
	for name, format := range map[string]string{"all": "sett", "notes": "badger", "json": "sett", "db": "etcd"} {
		o.spares(name, "export DIR/"+name+" --format "+format, exitOther, "exists.*--force")
	}
	o.spares("notes", "backup --force --pass-file DIR/notes DIR/notes", exitUsage, "has its key")
	o.do("export --force DIR/notes")

	writeBackupFile(t, o.dir, "n1-3.backup", backupOf(t, "lost", 0, 3, true))
	o.do("put a 2", "backup DIR/n1-20300301.backup")
	o.spares("n1-3.backup", "snapshot rolling DIR", exitOther, "no backup of this cluster")
	o.do("put a 3", "snapshot rolling DIR --keep 1")
	left, _ := filepath.Glob(filepath.Join(o.dir, "n1-*"))
	if len(left) != 3 || filepath.Base(left[0]) != "n1-20300301.backup" || filepath.Base(left[1]) != "n1-3.backup" {
		t.Errorf("left %q", left)
	}
}

func TestFileWithTheNameOfACommandIsRefused(t *testing.T) {
	o := newOperator(t, "")
	t.Chdir(t.TempDir())
	for line, want := range map[string]string{
		"backup ls": "snapshot list", "backup verify": "snapshot verify", "backup Inspect": "snapshot inspect",
		"backup help": `write \./help`, "export status": `write \./status`, "backup restore x": "snapshot restore",
		"snapshot save now": "--now saves", "backup full": "--now saves",
	} {
		o.run(line, exitUsage, want)
	}
	o.do("backup ./full", "backup --force full", "snapshot verify full")
}

func TestCertReplacesOnlyItsOwnCertificates(t *testing.T) {
	t.Parallel()
	own := operator{t: t, dir: t.TempDir()}
	own.do("cert DIR")
	own.spares("ca.pem", "cert DIR example.com --force", exitDone, "")
	for name, from := range map[string]string{
		"ca.pem": "ca.pem", "ca-key.pem": "ca-key.pem", "server.pem": "ca.pem", "client-key.pem": "ca-key.pem",
	} {
		o := operator{t: t, dir: t.TempDir()}
		writeBackupFile(t, o.dir, name, own.file(from))
		o.spares(name, "cert DIR", exitOther, "another directory")
	}
}

// A nightly job gives each backup another name, so no later one would overwrite the leftovers.
func TestBackupDeletesWhatAKilledOneHasLeft(t *testing.T) {
	t.Parallel()
	o := newOperator(t, t.TempDir())
	o.do("put k v")
	for _, line := range []string{"backup DIR/thursday", "export DIR/friday", "snapshot rolling DIR"} {
		killed, past := filepath.Join(o.dir, ".monday.1"+files.PartialSuffix), time.Now().Add(-24*time.Hour)
		check.Must(t, os.WriteFile(killed, []byte("half"), 0o600), os.Chtimes(killed, past, past))
		o.do(line)
		if _, err := os.Stat(killed); err == nil {
			t.Errorf("%s has left %s", line, killed)
		}
	}
}
