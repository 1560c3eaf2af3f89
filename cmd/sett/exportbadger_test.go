package main

import (
	"bytes"
	"encoding/binary"
	"os"
	"path/filepath"
	"testing"

	"github.com/settkv/sett/internal/testing/check"
	"github.com/settkv/sett/internal/testing/long"
)

func TestExportForBadgerSelectsKeysAndWarns(t *testing.T) {
	t.Parallel()
	o := newOperator(t, t.TempDir())
	o.do("put app/a old --content-type text/plain", "put other 1", "put app/a new")
	o.run("export --format badger --prefix app/ --revision 3 DIR/out", 0, `content type.*: 1, such as "app/a"`)
	file := o.file("out")
	if !bytes.Contains(file, []byte("app/a\x12\x03old")) || bytes.Contains(file, []byte("other")) {
		t.Errorf("the file is %q", file)
	}
}

func TestExportForBadgerReplacesOnlyItsOwnOutput(t *testing.T) {
	long.Test(t)
	t.Parallel()
	o := newOperator(t, t.TempDir())
	const export = "export --format badger DIR/"
	o.do(export+"out", "put a 1", export+"out", export+"out", "export DIR/json", "backup DIR/all")
	ofBadger := "\x10\x00\x00\x00\x00\x00\x00\x00\x0a\x0e\x0a\x01a\x12\x011\x1a\x01\x00\x20\x01\x32\x01\x00"
	writeBackupFile(t, o.dir, "original", []byte(ofBadger))
	for _, name := range []string{"original", "json", "all"} {
		o.spares(name, export+name, exitOther, "no earlier export")
	}
	o.spares("out", "export DIR/out", exitOther, "no earlier export")
	o.do(export+"original --force", export+"original")
}

func TestFailedExportForBadgerLeavesNoWholeFile(t *testing.T) {
	t.Parallel()
	node, dir := newRanges(t), t.TempDir()
	node.stream = formA + "\n" + formB + "\n" + `{"end":true,"count":3,"revision":9}` + "\n"
	environ := []string{"SETT_ENDPOINTS=" + node.URL}
	r := sett(t, "", environ, "export", "--format", "badger", filepath.Join(dir, "out"))
	left, err := os.ReadDir(dir)
	check.Must(t, err)
	if r.code == 0 || len(left) > 0 {
		t.Errorf("%+v, with the files %v", r, left)
	}
	r = sett(t, "", environ, "export", "--format", "badger")
	if r.code == 0 || len(r.out) < 8 || uint64(len(r.out)-8) >= binary.LittleEndian.Uint64([]byte(r.out)) {
		t.Errorf("the exit code is %d, and the output %q; want a truncated frame", r.code, r.out)
	}
}
