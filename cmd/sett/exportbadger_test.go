package main

import (
	"bytes"
	"encoding/binary"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/settkv/sett/test/check"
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

func TestExportForBadgerRefusesAReservedKey(t *testing.T) {
	t.Parallel()
	o := newOperator(t, t.TempDir())
	o.do("put !badger!head 1", "put app/a 1")
	o.run("export --format badger DIR/out", exitOther, `reserves.*"!badger!head"`)
	o.requests("GET /v1/snapshot?format=badger", nil, http.StatusConflict, "reserves")
	o.run("export --format badger --prefix app/ DIR/out", exitDone, "exported 1 keys") // so there was no file
}
