package testcluster

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/internal/testing/long"
	"github.com/settkv/sett/kv"
)

// backups makes random changes and takes a full backup and two increments between them. It returns the files and the
// content hash of the data at the last one.
func (c *Cluster) backups(rng *rand.Rand) (files []byte, content string) {
	c.t.Helper()
	since := ""
	for range 3 {
		c.scribble(rng, long.Size(100, 300))
		a := c.must(c.Nodes[rng.IntN(3)], Request{Method: http.MethodGet, Path: "/v1/snapshot" + since})
		since = "?since=" + a.Header.Get("Sett-Revision")
		files = append(files, a.Body...)
	}
	return files, c.content()
}

// scribble makes random changes through random nodes.
func (c *Cluster) scribble(rng *rand.Rand, n int) {
	c.t.Helper()
	lines := make([]strings.Builder, 4)
	for i := range n {
		b := &lines[i%len(lines)]
		key := fmt.Sprintf("key %d", rng.IntN(n))
		size := rng.IntN(300)
		if rng.IntN(20) == 0 {
			size = rng.IntN(300_000)
		}
		switch rng.IntN(5) {
		case 0:
			fmt.Fprintf(b, `{"delete":%q}`+"\n", key)
		case 1:
			fmt.Fprintf(b, `{"key":%q,"value":"%x","ttl":%d}`+"\n", key, rng.Uint64(), 3600+rng.IntN(1000))
		default:
			fmt.Fprintf(b, `{"key":%q,"value":%q,"content_type":"text/%d"}`+"\n", key, strings.Repeat("v", size), rng.IntN(3))
		}
	}
	for i := range lines {
		c.must(c.Nodes[rng.IntN(3)], Request{Method: http.MethodPost, Path: "/v1/kv", Body: lines[i].String(), Header: http.Header{"Content-Type": {"application/x-ndjson"}}})
	}
}

// content returns the content hash of all nodes, once they agree on one revision.
func (c *Cluster) content() (hash string) {
	c.t.Helper()
	c.Await(time.Minute, "all nodes have the same data", func() error {
		seen := map[kv.Digest]bool{}
		for _, n := range c.Nodes {
			var s kv.Status
			a, err := c.Do(context.Background(), n, Request{Method: http.MethodGet, Path: "/v1/status"})
			if err := cmp.Or(err, json.Unmarshal(a.Body, &s)); err != nil {
				return fmt.Errorf("%s: %w", a.Body, err)
			}
			hash, seen[s.Digest] = s.Digest.ContentHash, true
		}
		if len(seen) != 1 {
			return fmt.Errorf("the nodes differ: %v", seen)
		}
		return nil
	})
	return hash
}

// The data of one cluster can be restored into another one, and into the same one after more writes.
func TestRestore(t *testing.T) {
	t.Parallel()
	seed := seedOf(t)
	rng := rand.New(rand.NewPCG(seed, 5))
	from, to := startSteady(t, 3, seed), startSteady(t, 3, seed+1)
	files, want := from.backups(rng)
	from.scribble(rng, 100)
	to.scribble(rng, 100)
	restore := Request{Method: http.MethodPut, Path: "/v1/snapshot", Body: string(files)}
	for _, c := range []*Cluster{from, to} {
		for again := range 2 {
			a := c.must(c.Nodes[rng.IntN(3)], restore)
			var res struct {
				Revision uint64
				Repeated bool
			}
			if err := json.Unmarshal(a.Body, &res); err != nil || res.Repeated != (again == 1) || a.Header.Get("Sett-Revision") != fmt.Sprint(res.Revision) {
				t.Errorf("%s, %v; repeated should be %v", a.Body, err, again == 1)
			}
			if got := c.content(); got != want {
				t.Errorf("the restored content is %s, want %s", got, want)
			}
		}
	}
	files[len(files)/2] ^= 1
	if a, err := to.Do(context.Background(), to.Nodes[0], Request{Method: http.MethodPut, Path: "/v1/snapshot", Body: string(files)}); err != nil || a.Status != http.StatusBadRequest {
		t.Errorf("an altered backup: %d %s, %v", a.Status, a.Body, err)
	}
	if got := to.content(); got != want {
		t.Errorf("the content after a rejected restore is %s, want %s", got, want)
	}
}

// half is a body that calls do after half of its bytes.
type half struct {
	r    *bytes.Reader
	do   func()
	done bool
}

func (h *half) Read(p []byte) (int, error) {
	if !h.done && h.r.Len() < int(h.r.Size())/2 {
		h.done = true
		h.do()
	}
	return h.r.Read(p[:min(len(p), 16<<10)])
}

// A node that crashes during a restore leaves the cluster with the old or the new data. If it is another node than the
// one that was asked, the restore succeeds.
func TestRestoreThroughCrashes(t *testing.T) {
	long.Test(t)
	t.Parallel()
	seed := seedOf(t)
	rng := rand.New(rand.NewPCG(seed, 6))
	c := Start(t, 3, seed)
	files, restored := c.backups(rng)
	for round := range 4 {
		c.AwaitReady(time.Minute)
		c.scribble(rng, 20)
		old := c.content()
		victim := c.Leader()
		if round == 1 {
			victim = c.Nodes[rng.IntN(3)]
		}
		asked := victim // only in the last round, because its unfinished restore holds up the next one
		for round < 3 && asked == victim {
			asked = c.Nodes[rng.IntN(3)]
		}
		body := &half{r: bytes.NewReader(files), do: func() {
			if err := victim.Kill(); err != nil {
				t.Error(err)
			}
		}}
		a, err := c.Do(context.Background(), asked, Request{Method: http.MethodPut, Path: "/v1/snapshot", Stream: body})
		status := a.Status
		if asked != victim && (err != nil || status != http.StatusOK) {
			t.Errorf("round %d: the restore got the response %v, %v", round, a, err)
		}
		must(t, victim.Start())
		c.AwaitReady(time.Minute)
		got := c.content()
		if status == http.StatusOK && got != restored || got != restored && got != old {
			t.Errorf("round %d: the response was %d and the content is %s; before %s, in the backup %s", round, status, got, old, restored)
		}
		t.Logf("round %d: %s was killed, %s was asked: %d", round, victim.ID, asked.ID, status)
	}
}
