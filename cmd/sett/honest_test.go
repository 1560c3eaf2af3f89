package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
)

func TestNoCommandSucceedsAtAnotherServer(t *testing.T) {
	t.Parallel()
	page := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		_, _ = io.WriteString(w, "{}")
	}))
	defer page.Close()
	for _, line := range []string{
		"put k v", "get k", "del k", "del --prefix p", "append k v", "incr k", "ls", "txn", "import", "export", "compact 1", "pins", "unpin p",
		"policy put p --yes", "token list", "token revoke t", "quota set a/ --keys 1", "usage", "auth enable",
		"remove n1", "promote n1", "demote n1", "transfer-leader", "members", "status", "health", "snapshot save -",
	} {
		r := sett(t, "{}", []string{"SETT_ENDPOINTS=" + page.URL}, strings.Fields(line)...)
		if r.code == exitDone || r.code == exitNotFound || !strings.Contains(r.stderr, "is this endpoint a Sett node?") {
			t.Errorf("%s: %+v", line, r)
		}
	}
}

func TestBrokenBackupStartsAgainAtNextEndpoint(t *testing.T) {
	t.Parallel()
	dying := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Sett-Node", "n1")
		_ = http.NewResponseController(w).Flush()
		panic(http.ErrAbortHandler)
	}))
	defer dying.Close()
	env := []string{"SETT_ENDPOINTS=" + dying.URL + "," + newBackupNode(t).URL}
	path := filepath.Join(t.TempDir(), "backup")
	for _, step := range []string{"save", "verify"} {
		if r := sett(t, "", env, "snapshot", step, path); r.code != exitDone {
			t.Errorf("%s: %+v", step, r)
		}
	}
	if r := sett(t, "", env, "snapshot", "save", "-"); r.code == exitDone {
		t.Errorf("standard output cannot start again: %+v", r)
	}
}
