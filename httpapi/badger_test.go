package httpapi_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"testing"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/long"
)

const badgerSnapshot = "/v1/snapshot?format=badger"

// beginBadgerSnapshot requests more data than a connection buffers, and returns when the response has begun.
func beginBadgerSnapshot(t *testing.T, f *fixture) *http.Response {
	t.Helper()
	for i := range 32 {
		f.store.set(kv.Item{Key: fmt.Sprint("k", i), Value: make([]byte, 600<<10), ContentType: "text/plain"})
	}
	resp, err := http.Get("http://" + f.listen(t) + badgerSnapshot)
	check.Must(t, err)
	t.Cleanup(func() { resp.Body.Close() })
	return resp
}

func TestBadgerSnapshotEqualsTheExportOfItsRevision(t *testing.T) {
	long.Test(t)
	t.Parallel()
	f := newFixture(t)
	resp := beginBadgerSnapshot(t, f)
	revision := f.store.Revision()
	f.store.reset()
	got, err := io.ReadAll(resp.Body)
	check.Must(t, err)

	c, err := client.New(client.Config{Endpoints: []string{"http://" + resp.Request.URL.Host}})
	check.Must(t, err)
	defer c.Close()
	var want bytes.Buffer
	export, err := c.ExportBadger(t.Context(), &want, "", kv.ReadOptions{Revision: revision})
	check.Must(t, err)
	if !bytes.Equal(got, want.Bytes()) || export.Count != 32 {
		t.Errorf("the snapshot has %d bytes; the export has %d, and %d keys", len(got), want.Len(), export.Count)
	}
	if len(export.Notes) != 1 || !slices.Equal(resp.Header.Values("Sett-Note"), export.Notes) ||
		resp.Header.Get("Sett-Revision") != fmt.Sprint(revision) {
		t.Errorf("the headers are %q, and the notes of the export %q", resp.Header, export.Notes)
	}
	past := f.do(t, http.MethodGet, fmt.Sprint(badgerSnapshot, "&revision=", revision), "")
	if !bytes.Equal(past.Body.Bytes(), got) {
		t.Errorf("a later snapshot of that revision differs; its status is %d", past.Code)
	}
}

func TestInterruptedBadgerSnapshotIsShortAndEndsInsideAFrame(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	resp := beginBadgerSnapshot(t, f)
	f.srv.Drain()
	got, err := io.ReadAll(resp.Body)
	if err == nil || int64(len(got)) >= resp.ContentLength {
		t.Fatalf("read %d of %d bytes: %v", len(got), resp.ContentLength, err)
	}
	end := 0
	for end+8 <= len(got) {
		end += 8 + int(binary.LittleEndian.Uint64(got[end:]))
	}
	if end == len(got) {
		t.Errorf("Badger would take these %d bytes for a whole file", end)
	}
}

func TestBadgerSnapshotFailsBeforeItsResponse(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	for _, query := range []string{"format=badger&since=1", "format=etcd", "format="} {
		wantProblem(t, f.do(t, http.MethodGet, "/v1/snapshot?"+query, ""), http.StatusBadRequest, kv.CodeInvalidArgument)
	}
	f.store.breakBackup = errors.New("disk broke")
	wantProblem(t, f.do(t, http.MethodGet, badgerSnapshot, ""), http.StatusInternalServerError, kv.CodeInternal)
}
