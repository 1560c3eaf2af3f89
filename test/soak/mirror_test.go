//go:build linux

package soak

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/settkv/sett/test/procs"
)

func TestMirrorNoticesAGapAfterTheKeys(t *testing.T) {
	t.Parallel()
	const keys = `{"type":"reset","revision":5}
{"type":"put","revision":5,"key":"a","mod_revision":4,"version":2}
{"type":"synced","revision":5}
`
	for change, wrong := range map[string]bool{
		`{"type":"put","revision":6,"key":"a","mod_revision":6,"version":3}`: false,
		`{"type":"put","revision":7,"key":"a","mod_revision":7,"version":4}`: true,
		`{"type":"put","revision":5,"key":"b","mod_revision":5,"version":1}`: true,
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_, _ = io.WriteString(w, keys+change+"\n")
		}))
		t.Cleanup(server.Close)
		var m mirror
		for m.events == 0 && m.wrong == nil { // a read ends after a second
			m.read(t.Context(), &node{Node: &procs.Node{URL: server.URL}}, func() bool { return false })
		}
		if (m.wrong != nil) != wrong {
			t.Errorf("%s: %v", change, m.wrong)
		}
	}
}
