//go:build linux

package soak

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/procs"
)

func (r *run) kill(_ context.Context, t target) (ending, error) {
	return takeDown(t.nodes, syscall.SIGKILL), nil
}

// stop ends nodes in order, which also writes their memtables to tables.
func (r *run) stop(_ context.Context, t target) (ending, error) {
	return takeDown(t.nodes, syscall.SIGTERM), nil
}

// takeDown ends the processes of nodes at the same moment, and holds the nodes until the fault ends.
func takeDown(nodes []*node, s syscall.Signal) ending {
	var ended atomic.Int64
	var wg sync.WaitGroup
	for _, n := range nodes {
		n.hold()
		wg.Go(func() {
			if n.end(s) {
				ended.Add(1)
			}
		})
	}
	wg.Wait()
	return func(context.Context) (string, error) {
		for _, n := range nodes {
			n.release()
		}
		return counted(int(ended.Load()), "running processes ended"), nil
	}
}

// counted returns the evidence that something happened n times, or "" if n is 0.
func counted(n int, what string) string {
	if n == 0 {
		return ""
	}
	return fmt.Sprintf("%s: %d", what, n)
}

func (r *run) pause(_ context.Context, t target) (ending, error) {
	paused := slices.DeleteFunc(slices.Clone(t.nodes), func(n *node) bool { return !n.signal(syscall.SIGSTOP) })
	return func(ctx context.Context) (string, error) {
		silent := 0
		for _, n := range paused {
			ctx, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
			if _, err := blackbox.Fetch(ctx, http.MethodGet, n.URL+"/livez"); errors.Is(err, context.DeadlineExceeded) {
				silent++
			}
			cancel()
		}
		for _, n := range paused {
			n.signal(syscall.SIGCONT)
		}
		return counted(silent, "nodes that accepted a connection and did not respond"), nil
	}, nil
}

// truncateLogs writes through n and makes the healthy nodes take a snapshot. A node that is out of touch meanwhile then needs
// a snapshot, however slow the load is. It gives up at the first failure.
func (r *run) truncateLogs(ctx context.Context, n *node) {
	ctx, cancel := r.clock.within(ctx, 2*time.Second)
	defer cancel()
	for range trailingLogs + 2 {
		if n.serves(ctx) != nil {
			return
		}
	}
	for _, other := range r.healthy() {
		if _, err := blackbox.Fetch(ctx, http.MethodPost, other.URL+"/v1/snapshot"); err != nil {
			return
		}
	}
	_ = n.serves(ctx) // an entry after the snapshot, if possible
}

// stayAway kills a node whose data never comes back. In half of the cases the outage also restarts the other nodes. An empty
// node takes its place only after the others have served without it.
func (r *run) stayAway(ctx context.Context, t target) (ending, error) {
	n := t.nodes[0]
	n.hold()
	hit := t.nodes
	if t.rng.IntN(2) == 0 {
		r.say("    the other nodes restart")
		hit = r.nodes
		r.truncateLogs(ctx, n)
	}
	if _, err := takeDown(hit, syscall.SIGKILL)(ctx); err != nil {
		return nil, err
	}
	return func(context.Context) (string, error) {
		defer n.release()
		return "the others served without it, and its data is deleted", n.wipe()
	}, nil
}

// limitMemory leaves a node only a little more memory than it has. A process that starts meanwhile gets that much in all.
func (r *run) limitMemory(_ context.Context, t target) (ending, error) {
	n, sizeBytes := t.nodes[0], oneOf(t.rng, 256<<10, 512<<10, 1<<20, 4<<20)
	c, err := procs.CgroupOf(r.dir).Child(n.ID, sizeBytes)
	if err != nil {
		return nil, err
	}
	n.excuse(true)
	n.setCgroup(c)
	r.limited++
	return func(context.Context) (evidence string, err error) {
		n.setCgroup("")
		err = c.Limit(-1)
		hits := c.Count(`(?:max )?(\d+)`, "memory.failcnt", "memory.memsw.failcnt", "memory.events")
		if kills := c.Count(`oom_kill (\d+)`, "memory.oom_control", "memory.events"); hits+kills > 0 {
			evidence = fmt.Sprintf("allocations at the limit of %d KiB: %d, processes killed for it: %d", sizeBytes>>10, hits, kills)
		}
		if r.limited--; r.limited == 0 {
			procs.CgroupOf(r.dir).Prune()
		}
		return evidence, err
	}, nil
}

// setCgroup moves the node's process and its later ones into c. If c is empty, the process stays where it is.
func (n *node) setCgroup(c procs.Cgroup) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.cgroup = c
	n.enterCgroupLocked()
}

func (n *node) enterCgroupLocked() {
	if n.cgroup != "" && n.Process != nil {
		// The process may have ended just now. Any other failure shows as a fault without an effect.
		_ = n.cgroup.Set("cgroup.procs", strconv.Itoa(n.Pid()))
	}
}
