package faulttest

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/long"
	"github.com/settkv/sett/test/procs"
)

// bulkLoad writes n keys with random values of about 100 bytes. It takes a fraction of the CPU that single puts take.
func (c *cluster) bulkLoad(prefix string, n int, rng *rand.Rand) {
	c.t.Helper()
	var lines bytes.Buffer
	for i := range n {
		fmt.Fprintf(&lines, `{"key":"%s/%07d","value":"%s"}`+"\n", prefix, i, strings.Repeat(fmt.Sprintf("%020d", rng.Uint64()), 5))
	}
	ctx, url := c.within(2*time.Minute), c.Nodes[0].URL+"/v1/kv?timeout=60s"
	_, err := blackbox.Call(ctx, http.MethodPost, url, lines.String(), "Content-Type", "application/x-ndjson")
	c.must(err)
}

// A base and two increments are restored while nodes are killed with SIGKILL, in the running cluster and into the empty
// directory of a stopped node. The content is then the old or the restored one, and nothing in between.
func TestFaultRestore(t *testing.T) {
	long.Test(t)
	t.Parallel()
	const keys, rounds = 60_000, 3
	seed := seedOf(t)
	rng := rand.New(rand.NewPCG(seed, 9))
	c := newCluster(t)
	dir := t.TempDir()
	content := func(urls ...string) string {
		t.Helper()
		s, err := blackbox.AwaitEqual(c.within(30*time.Second), urls)
		c.must(err)
		return s.Digest.ContentHash
	}
	var files []string
	save := []string{"snapshot", "save"}
	for i, prefix := range []string{"a", "b", "a"} { // the last one changes the keys of the first
		c.bulkLoad(prefix, keys/(1+2*i), rng)
		file := filepath.Join(dir, fmt.Sprint(i))
		c.must(c.sett(append(save, file)...))
		s := c.awaitEqual(30 * time.Second)
		save = []string{"snapshot", "save", "--since", fmt.Sprint(s.Digest.Revision)}
		files = append(files, file)
	}
	restored := content(c.URLs()...)

	restore := append([]string{"snapshot", "restore"}, files...)
	began := time.Now()
	c.must(c.sett(restore...))
	took := time.Since(began)
	for round := range rounds {
		c.must(c.sett("put", fmt.Sprint("since/", round), "v"))
		old := content(c.URLs()...)
		done := make(chan error)
		go func() { done <- c.sett(restore...) }()
		c.wait(time.Duration(rng.Int64N(int64(took))))
		victims := []*node{c.Nodes[rng.IntN(3)]}
		if round == 2 {
			victims = c.Nodes
		}
		kill(victims...)
		c.startAgain(victims...)
		err := <-done
		c.awaitReady(60 * time.Second)
		switch now := content(c.URLs()...); {
		case err == nil && now != restored, now != old && now != restored:
			t.Errorf("round %d, %d killed: the content is %s, before it was %s, the backup's is %s: %v", round, len(victims), now, old, restored, err)
		default:
			t.Logf("round %d, %d killed: the restored data is there: %v; %.200v", round, len(victims), now == restored, err)
		}
	}

	// Into an empty directory. After a kill, the directory has to be emptied.
	n := c.Nodes[0]
	kill(c.Nodes...)
	alone := filepath.Join(dir, "alone")
	restore = append([]string{"node", "restore", "--keys-only", "--data-dir", alone, "--id", "alone"}, files...)
	offline := procs.Spawn(t, procs.Command(n.Bin, restore...))
	c.wait(took / 3)
	offline.Kill()
	if err := offline.Wait(); err == nil {
		t.Log("the offline restore was done before it was killed")
	}
	c.must(os.RemoveAll(alone))
	c.must(c.sett(restore...))
	n.ID, n.Dir = "alone", alone
	n.AddFlags("--bootstrap-expect", "1") // otherwise it waits for a second member
	c.must(n.Start())
	c.must(blackbox.AwaitReady(c.within(60*time.Second), n.URL))
	if got := content(n.URL); got != restored {
		t.Errorf("the content of a node that was restored offline is %s, want %s", got, restored)
	}
}
