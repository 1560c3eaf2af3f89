package testcluster

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/long"
)

var verified = regexp.MustCompile(`component=backup .*file=(\S+) .*made_by=(\S+)`)

// verifiers returns which nodes have verified each scheduled backup.
func (c *Cluster) verifiers() map[string][]*Node {
	by := map[string][]*Node{}
	for _, n := range c.Nodes {
		for _, m := range verified.FindAllSubmatch(n.log.tail(1<<20), -1) {
			by[string(m[1])] = append(by[string(m[1])], n)
		}
	}
	return by
}

// One follower makes each scheduled backup, in turn, and the others replace one that is down.
func TestScheduledBackups(t *testing.T) {
	long.Test(t)
	t.Parallel()
	dir := t.TempDir()
	c := StartWith(t, 3, seedOf(t), func(n *Node) { n.cfg.BackupTarget, n.cfg.BackupInterval, n.cfg.BackupKeep = dir, 2*time.Second, 5 })
	// On a busy machine a node can seem to be down for a moment. Then two nodes verify a backup.
	alone := func(files int, nodes int) func() error {
		before := c.verifiers()
		return func() error {
			count, makers := 0, map[*Node]bool{}
			for file, by := range c.verifiers() {
				if before[file] == nil && len(by) == 1 && by[0] != c.Leader() {
					count++
					makers[by[0]] = true
				}
			}
			if count < files || len(makers) != nodes {
				return fmt.Errorf("%d backups were made by one follower, %d followers made some; all: %v", count, len(makers), c.verifiers())
			}
			return nil
		}
	}
	c.Await(time.Minute, "both followers to make backups", alone(4, 2))
	must(t, c.except(c.Leader())[0].Kill())
	c.Await(time.Minute, "the other follower to make all backups", alone(3, 1))
}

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
			s.Digest.VerifiedAt = "" // each node verifies its data at a time of its own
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

// Two clusters have the same revisions for different changes. Neither a cursor nor a backup of one may mix them up.
func TestRevisionsOfAnotherCluster(t *testing.T) {
	t.Parallel()
	seed := seedOf(t)
	lost, next := Start(t, 1, seed), Start(t, 1, seed+1)
	revision := func(a Response) uint64 {
		t.Helper()
		rev, err := strconv.ParseUint(a.Header.Get("Sett-Revision"), 10, 64)
		must(t, err)
		return rev
	}
	put := func(c *Cluster, keys ...string) (a Response) {
		for _, key := range keys {
			a = c.must(c.Nodes[0], Request{Method: http.MethodPut, Path: "/v1/kv/" + key, Body: "v"})
		}
		return a
	}
	ours, theirs := put(lost, "a/1", "b/1", "c"), put(next, "a/2", "b/2", "d", "e")
	if a, b := ours.Header.Get("Sett-Cluster"), theirs.Header.Get("Sett-Cluster"); a == "" || a == b {
		t.Errorf("the clusters name themselves %q and %q", a, b)
	}

	for _, options := range []string{"", "&reverse=1", "&delimiter=/", "&delimiter=/&reverse=1"} {
		list := Request{Method: http.MethodGet, Path: "/v1/kv?limit=1" + options}
		var page struct{ Next string }
		must(t, json.Unmarshal(lost.must(lost.Nodes[0], list).Body, &page))
		list.Path += "&after=" + page.Next
		lost.must(lost.Nodes[0], list)
		if a, err := next.Do(t.Context(), next.Nodes[0], list); err != nil || a.Status != http.StatusGone {
			t.Errorf("%s at the other cluster: %d %s, %v", list.Path, a.Status, a.Body, err)
		}
	}

	restore := Request{Method: http.MethodPut, Path: "/v1/snapshot", Body: string(lost.must(lost.Nodes[0], Request{Method: http.MethodGet, Path: "/v1/snapshot"}).Body)}
	last := revision(put(lost, "c", "c", "c"))
	if rev := revision(next.must(next.Nodes[0], restore)); rev < last+1_000_000_000 {
		t.Errorf("the other cluster continues at revision %d; the backup's cluster reached %d", rev, last)
	}
	if rev := revision(lost.must(lost.Nodes[0], restore)); rev != last+1 {
		t.Errorf("the backup's own cluster continues at revision %d after %d", rev, last)
	}
}

// An export that is loaded again gives the same content, with every expiry time exact to the millisecond.
func TestLoadKeepsContent(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c := startSteady(t, 3, seedOf(t))
	do := func(node int, method, path, body string, header ...string) Response {
		t.Helper()
		r := Request{Method: method, Path: path, Body: body, Header: blackbox.Header(header...)}
		return c.must(c.Nodes[node], r)
	}
	hash := func(revision string) string {
		t.Helper()
		do(0, http.MethodGet, "/v1/kv?limit=1&min_revision="+revision, "")
		s := c.status(c.Nodes[0])
		if s.Digest.ContentHash == "" {
			t.Fatalf("%+v", s)
		}
		return s.Digest.ContentHash
	}
	// There are enough lines that reading them takes some milliseconds.
	var lines strings.Builder
	for i := range 5000 {
		fmt.Fprintf(&lines, `{"key":"key %d","value":"%s","content_type":"text/%d","ttl":%d}`+"\n", i, strings.Repeat("v", 200), i%4, 3600+i)
	}
	first := do(2, http.MethodPost, "/v1/kv", lines.String(), "Content-Type", "application/x-ndjson")
	before := hash(first.Header.Get("Sett-Revision"))
	export := do(1, http.MethodGet, "/v1/kv?consistency=linearizable", "", "Accept", "application/x-ndjson")
	do(0, http.MethodDelete, "/v1/kv?all=true", "")
	for node := range 3 {
		a := do(node, http.MethodPost, "/v1/kv", string(export.Body), "Content-Type", "application/x-ndjson")
		if after := hash(a.Header.Get("Sett-Revision")); after != before {
			t.Errorf("loaded through node %d the content is %s, before %s", node, after, before)
		}
	}
}
