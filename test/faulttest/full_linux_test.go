package faulttest

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/long"
	"github.com/settkv/sett/test/procs"
)

// fullNode is a single node on a small disk of its own.
type fullNode struct {
	*cluster
	*node
	disk string
	keys int // number of loaded keys
}

// smallDisk mounts a disk in memory, with a size such as "2g", and returns its directory.
func smallDisk(t *testing.T, size string) string {
	t.Helper()
	disk := t.TempDir()
	long.Need(t, "a disk of its own", unix.Mount("tmpfs", disk, "tmpfs", 0, "size="+size), os.ErrPermission)
	t.Cleanup(func() { must(t, unix.Unmount(disk, unix.MNT_DETACH)) })
	return disk
}

// newSmallNode starts an empty node on a small disk, with further flags.
func newSmallNode(t *testing.T, flags ...string) *fullNode {
	t.Helper()
	disk, c := smallDisk(t, "700m"), emptyCluster(t)
	f := &fullNode{cluster: c, node: c.add(mustBinary(t), "n1"), disk: disk}
	f.Dir = filepath.Join(disk, f.ID)
	c.start(flags...)
	c.needTokens()
	c.token = c.admin // these tests delete all keys
	return f
}

// newFullNode starts a node and loads small values until the node rejects growth.
func newFullNode(t *testing.T) *fullNode {
	t.Helper()
	f := newSmallNode(t)
	const batch = 20_000
	value := make([]byte, 300) // random, because compression would make room for many more keys
	for {
		var lines bytes.Buffer
		for range batch {
			rand.Read(value)
			fmt.Fprintf(&lines, `{"key":"%012d","value":"%s"}`+"\n", f.keys, base64.StdEncoding.EncodeToString(value))
			f.keys++
		}
		switch status, response := f.ask(http.MethodPost, "/v1/kv", lines.Bytes()); status {
		case http.StatusInsufficientStorage:
			f.keys -= batch
			t.Logf("growth is rejected after %d keys, with %d MiB free", f.keys, f.free()>>20)
			return f
		case http.StatusOK:
		default:
			t.Fatalf("load: %d %s", status, response)
		}
	}
}

// ask returns the response to a request. If there is none, status is 0 and response has the error.
func (f *fullNode) ask(method, target string, body []byte) (status int, response string) {
	ctx, cancel := context.WithTimeout(f.context(), 4*time.Minute)
	defer cancel()
	a, err := blackbox.Send(ctx, method, f.URL+target, string(body), "Content-Type", "application/x-ndjson")
	if err != nil {
		return 0, err.Error()
	}
	return a.Status, string(a.Body)
}

// awaitStatus retries a request until it gets the status want. It fails the test if the node doesn't respond at all.
func (f *fullNode) awaitStatus(what string, want int, method, target string, body []byte) {
	f.t.Helper()
	f.await(4*time.Minute, what, func(context.Context) error {
		status, response := f.ask(method, target, body)
		if status == 0 {
			f.t.Fatalf("%s %s: %s", method, target, response)
		}
		if status != want {
			return fmt.Errorf("%s %s: %d %s", method, target, status, response)
		}
		return nil
	})
}

func (f *fullNode) free() uint64 {
	f.t.Helper()
	var st unix.Statfs_t
	f.must(unix.Statfs(f.disk, &st))
	return st.Bavail * uint64(st.Bsize)
}

// settle waits until the free space has not changed for some seconds. A merge takes up space before it frees any.
func (f *fullNode) settle() {
	f.t.Helper()
	var last uint64
	var since time.Time
	f.await(4*time.Minute, "the use of the disk settles", func(context.Context) error {
		if now := f.free(); now != last {
			last, since = now, time.Now()
		}
		if time.Since(since) < 3*time.Second {
			return fmt.Errorf("%d MiB are free", last>>20)
		}
		return nil
	})
}

// heals deletes everything and waits until the node accepts growth again.
func (f *fullNode) heals() {
	f.t.Helper()
	defer func() {
		if f.t.Failed() {
			_, status := f.ask(http.MethodGet, "/v1/status", nil)
			_, stats := f.ask(http.MethodGet, "/badger/stats", nil)
			f.t.Logf("%d MiB are free\n%s%s", f.free()>>20, status, stats)
		}
	}()
	f.awaitStatus("everything is deleted", http.StatusOK, http.MethodDelete, "/v1/kv?all=true&timeout=5s", nil)
	f.awaitStatus("there is free space again", http.StatusCreated, http.MethodPut, "/v1/kv/a", []byte("b"))
}

// A full disk must be recoverable by deletes. Each delete writes about as much as it frees later, so that deletes at full
// speed can use up the remaining space.
func TestFaultFullDisk(t *testing.T) {
	long.Test(t)
	t.Parallel()
	newFullNode(t).heals()
}

// One transaction that deletes 100 000 values writes more than 100 MB before it frees any space. The test runs alone,
// because the deletes need the CPU to finish within their timeout.
func TestFaultAtomicDeletesOnAFullDisk(t *testing.T) {
	long.Test(t)
	f := newFullNode(t)
	const most = 100_000
	ranges := f.keys / most // a shorter range would be told to wait, not to use pages
	if ranges == 0 {
		t.Fatalf("the disk took only %d keys", f.keys)
	}
	statuses := make(chan string, ranges)
	for from := 0; from < ranges*most; from += most {
		go func() {
			status, response := f.ask(http.MethodDelete, fmt.Sprintf("/v1/kv?start=%012d&end=%012d&timeout=30s", from, from+most), nil)
			statuses <- fmt.Sprint(status, " ", response)
		}()
	}
	for range ranges {
		s := <-statuses
		t.Log(s)
		switch {
		case strings.HasPrefix(s, "200"):
		case strings.HasPrefix(s, "507") && strings.Contains(s, "atomic=0"):
		case strings.HasPrefix(s, "504") && strings.Contains(s, `"outcome":"unknown"`): // it found free space just before its timeout
		case strings.HasPrefix(s, "429") && strings.Contains(s, "earlier big writes"): // it waited behind such a one
		default:
			t.Errorf("an atomic delete got the response %s", s)
		}
	}
	f.heals()
}

// crowd grows the file at path until at most left bytes of the disk are free.
func (f *fullNode) crowd(path string, left uint64) {
	f.t.Helper()
	free := f.free()
	if free <= left {
		return
	}
	file, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY, 0o600)
	f.must(err)
	size, err := file.Seek(0, io.SeekEnd)
	f.must(err)
	f.must(unix.Fallocate(int(file.Fd()), 0, size, int64(free-left)))
	f.must(file.Close())
}

// Another program leaves only the space that deletes need according to docs/run/sizing.md. It also takes the
// space that the node frees, before each delete.
func TestFaultDeletesBesideAFiller(t *testing.T) {
	long.Test(t)
	t.Parallel()
	f := newFullNode(t)
	f.settle()
	const left = 200 << 20
	filler := filepath.Join(f.disk, "filler")
	for i := range 1000 {
		f.crowd(filler, left)
		if status, response := f.ask(http.MethodDelete, fmt.Sprintf("/v1/kv/%012d?timeout=30s", i), nil); status != http.StatusOK && status != http.StatusNoContent {
			t.Fatalf("delete key %d with %d MiB free: %d %s", i, f.free()>>20, status, response)
		}
	}
	if status, response := f.ask(http.MethodPut, "/v1/kv/a", []byte("b")); status != http.StatusInsufficientStorage {
		t.Errorf("put: %d %s", status, response)
	}
	f.must(os.Remove(filler))
	f.heals()
}

// The permission to delete must still hold when the wait for free space ends.
func TestFaultWaitingDeleteEndsWithItsToken(t *testing.T) {
	long.Test(t)
	t.Parallel()
	f := newSmallNode(t)
	idle := f.serving(f.node)
	f.awaitStatus("a key is written", http.StatusCreated, http.MethodPut, "/v1/kv/kept", []byte("v"))
	filler := filepath.Join(f.disk, "filler")
	f.crowd(filler, 110<<20) // enough for the Raft log, too little for a delete
	f.awaitStatus("deletes wait", http.StatusTooManyRequests, http.MethodDelete, "/v1/kv/absent?timeout=200ms", nil)
	f.awaitServing(f.node, idle)

	f.useToken("revoked")
	deleted := f.sendLater(http.MethodDelete, f.URL+"/v1/kv/kept?timeout=60s")
	f.token = f.admin
	f.awaitServing(f.node, idle+1)
	f.must(f.sett("token", "revoke", "revoked"))
	f.must(os.Remove(filler))
	if got := <-deleted; !strings.HasPrefix(got, "401") {
		t.Errorf("the delete ended with %s, want 401", got)
	}
	if status, body := f.ask(http.MethodGet, "/v1/kv/kept", nil); status != http.StatusOK {
		t.Errorf("get the key: %d %s", status, body)
	}
}

// Load balancers and orchestrators must keep a nearly full node, or no client can free its space.
func TestFaultNearlyFullNodeStaysReady(t *testing.T) {
	long.Test(t)
	t.Parallel()
	addrs := procs.Addrs(t, 2)
	probes, etcd := addrs[0], addrs[1]
	f := newSmallNode(t, "--probe-addr", probes, "--etcd-addr", etcd)
	f.crowd(filepath.Join(f.disk, "filler"), 220<<20)
	f.awaitStatus("growth is rejected", http.StatusInsufficientStorage, http.MethodPut, "/v1/kv/a", []byte("b"))
	want := func(url string, status int, text string) {
		t.Helper()
		a, err := blackbox.Send(f.within(time.Minute), http.MethodGet, url, "")
		if err != nil || a.Status != status || !a.Has(text) {
			t.Errorf("%s: %v, %v; want %d %q", url, a, err, status, text)
		}
	}
	want(f.URL+"/readyz", http.StatusOK, "ok")
	for _, url := range []string{"http://" + probes, "https://" + etcd} {
		want(url+"/readyz?verbose", http.StatusOK, "[+]disk ok: the disk is nearly full")
		want(url+"/health", http.StatusServiceUnavailable, "nearly full")
		want(url+"/health?exclude=NOSPACE", http.StatusOK, `"health":"true"`)
	}
}

// The disk is not nearly full, so it accepts growth. The request is tiny, but writes more than is free.
func TestFaultMixedTransactionOnASmallDisk(t *testing.T) {
	long.Test(t)
	t.Parallel()
	f := newFullNode(t)
	f.must(unix.Mount("tmpfs", f.disk, "tmpfs", unix.MS_REMOUNT, "size=1600m"))
	f.awaitStatus("growth is accepted", http.StatusCreated, http.MethodPut, "/v1/kv/first", []byte("v"))
	for batch := range 12 {
		var lines bytes.Buffer
		for i := range 1000 {
			fmt.Fprintf(&lines, `{"key":"cache/%02d%04d%s","value":"v","ttl":"24h"}`+"\n", batch, i, strings.Repeat("k", 4000))
		}
		f.awaitStatus("long keys are loaded", http.StatusOK, http.MethodPost, "/v1/kv", lines.Bytes())
	}
	f.settle()
	f.crowd(filepath.Join(f.disk, "filler"), 400<<20)
	f.awaitStatus("a put is accepted", http.StatusCreated, http.MethodPut, "/v1/kv/second", []byte("v"))
	const replace = `{"then":[{"delete":{"prefix":"cache/"}},{"put":{"key":"cache/generation","value":"2"}}]}`
	if status, response := f.ask(http.MethodPost, "/v1/txn?timeout=40s", []byte(replace)); status != http.StatusInsufficientStorage {
		t.Fatalf("the response is %d %s", status, response)
	}
	f.awaitStatus("the node serves", http.StatusCreated, http.MethodPut, "/v1/kv/third", []byte("v"))
}

// TestFaultLeaderWithAFullDiskHandsOver shrinks the disk of the leader alone. The others must accept growth and keep their
// history.
func TestFaultLeaderWithAFullDiskHandsOver(t *testing.T) {
	long.Test(t)
	t.Parallel()
	disks := []string{smallDisk(t, "2g"), smallDisk(t, "2g"), smallDisk(t, "2g")}
	c := emptyCluster(t)
	for i, id := range threeIDs {
		c.add(mustBinary(t), id).Dir = filepath.Join(disks[i], id)
	}
	c.start()
	full := c.leader()
	follower := c.others(full)[0]
	ask := func(method, target string) {
		t.Helper()
		c.insist(20*time.Second, method, follower.URL+target, "")
	}
	for range 3 {
		ask(http.MethodPut, "/v1/kv/k")
	}

	c.must(unix.Mount("tmpfs", filepath.Dir(full.Dir), "tmpfs", unix.MS_REMOUNT, "size=200m"))
	_, err := blackbox.AwaitLeader(c.within(20*time.Second), c.URLs(), full.ID)
	c.must(err)
	ask(http.MethodPut, "/v1/kv/more")
	ask(http.MethodGet, "/v1/kv/k?revision=2")
	c.mustRun()
}

// A follower's disk has space for the data once, but not beside its outdated copy.
func TestFaultFollowerReplacesOutdatedData(t *testing.T) {
	long.Test(t)
	t.Parallel()
	disk, c := smallDisk(t, "2g"), emptyCluster(t)
	for _, id := range threeIDs {
		c.add(mustBinary(t), id)
	}
	late := &fullNode{cluster: c, node: c.Nodes[2], disk: disk}
	late.Dir = filepath.Join(disk, late.ID)
	c.start("--trailing-logs", "1", "--replace-after", "2s", "--badger-compression", "none")
	before := c.serverIDs()[late.ID]
	c.must(blackbox.Fill(c.within(3*time.Minute), c.URLs(), "old", 3200, 64<<10))
	c.awaitEqual(time.Minute)
	c.insist(time.Minute, http.MethodPost, late.URL+"/v1/snapshot", "")
	late.Kill()
	for _, n := range c.others(late.node) {
		for range 5 {
			c.insist(time.Minute, http.MethodPut, n.URL+"/v1/kv/new", "v")
		}
		c.insist(time.Minute, http.MethodPost, n.URL+"/v1/snapshot", "")
	}
	c.must(unix.Mount("tmpfs", disk, "tmpfs", unix.MS_REMOUNT, "size=510m")) // two copies and the reserve take 530
	c.startAgain(late.node)
	c.await(3*time.Minute, "the follower to return", func(context.Context) error {
		status, response := late.ask(http.MethodGet, "/v1/kv/old/0000000?consistency=stale&timeout=1s", nil)
		if status == http.StatusNotFound {
			t.Fatalf("the follower serves an empty store: %s", response)
		}
		status, response = late.ask(http.MethodGet, "/readyz", nil)
		if status != http.StatusOK {
			return fmt.Errorf("%d %s", status, response)
		}
		return nil
	})
	c.awaitEqual(time.Minute)
	if c.serverIDs()[late.ID] == before {
		t.Error("the follower is still the same server, so the disk was too big for this test")
	}
	c.mustRun()
}
