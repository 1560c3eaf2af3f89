package faulttest

import (
	"context"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/long"
)

// The newest writes of a killed node are only in its Raft log. All that opens its directory must see them, without a
// quorum.
func TestKillTakesNothingBack(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c := newCluster(t)
	revoked := c.token
	c.useToken("second")
	c.must(c.sett("token", "revoke", "first"))
	n, big := c.leader(), strings.Repeat("chunks ", 100_000)
	for _, value := range []string{"old", big} {
		_, err := blackbox.Call(c.context(), http.MethodPut, n.URL+"/v1/kv/k?timeout=1m", value)
		c.must(err)
	}
	_, err := blackbox.Call(c.context(), http.MethodPut, n.URL+"/v1/kv/last?timeout=1m", "v")
	c.must(err)
	before, err := blackbox.FetchStatus(c.context(), n.URL)
	c.must(err)
	kill(c.Nodes...)

	copied := filepath.Join(t.TempDir(), "copy")
	c.must(os.CopyFS(copied, os.DirFS(n.Dir)))
	for _, flag := range []string{"--recover=false", "--recover", "--recover=false"} {
		out, err := c.output("", "node", "inspect", "--data-dir", copied, "--keys", flag)
		if err != nil || !strings.Contains(out, "\nkey \"last\"") {
			t.Errorf("inspect %s lacks the last key: %v, %.2000s", flag, err, out)
		}
	}

	for range 2 { // the second kill loses the replay
		c.startAgain(n)
		var after blackbox.Status
		c.await(time.Minute, "the status", func(ctx context.Context) (err error) {
			after, err = blackbox.FetchStatus(ctx, n.URL)
			return err
		})
		if after.Revision != before.Revision || after.Keys != 2 {
			t.Errorf("the status was %+v, and is %+v", before, after)
		}
		for _, token := range []string{"", revoked} {
			for _, path := range []string{"/v1/status?timeout=200ms", "/v1/kv/k?consistency=stale&timeout=200ms"} {
				r, err := blackbox.Send(blackbox.WithToken(t.Context(), token), http.MethodGet, n.URL+path, "")
				if err != nil || r.Status != http.StatusUnauthorized && !r.Unavailable() {
					t.Errorf("%s with the token %q: %.200s, %v", path, token, r, err)
				}
			}
		}
		n.Kill()
	}

	c.must(c.sett("node", "recover", "--data-dir", n.Dir, "--yes"))
	c.startAgain(n)
	c.must(blackbox.AwaitReady(c.within(time.Minute), n.URL))
	if got, err := blackbox.Fetch(c.context(), http.MethodGet, n.URL+"/v1/kv/k"); string(got) != big {
		t.Errorf("after the recovery: %.200s, %v", got, err)
	}
}
