package faulttest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/long"
)

// The phases in which nodes are killed, named as in the nodes' metrics.
const (
	phaseAppend   = "append"
	phaseApply    = "apply"
	phaseSnapshot = "snapshot"
	phaseInstall  = "install"
	phaseGC       = "gc"
)

var phases = []string{phaseAppend, phaseApply, phaseSnapshot, phaseInstall, phaseGC}

// target says which nodes are killed.
type target string

const (
	follower target = "a follower"
	leader   target = "the leader"
	all      target = "all three at once"
	twice    target = "a follower, twice in a row"
)

var targets = []target{follower, leader, all, twice}

// event is one planned kill. Its moment is within a phase of one node, the victim. target says which nodes are killed
// then.
type event struct {
	phase  string
	target target
}

// plan returns n events in random order. The phases are distributed evenly over the events, and so are the targets. Only a
// follower can install a snapshot.
func plan(n int, rng *rand.Rand) []event {
	var deck []target
	deal := func(phase string) target {
		for {
			for i, card := range deck {
				if phase != phaseInstall || card != leader {
					deck = slices.Delete(deck, i, i+1)
					return card
				}
			}
			for _, i := range rng.Perm(len(targets)) {
				deck = append(deck, targets[i])
			}
		}
	}
	events := make([]event, n)
	for i := range events {
		phase := phases[i%len(phases)]
		events[i] = event{phase: phase, target: deal(phase)}
	}
	rng.Shuffle(n, func(i, j int) { events[i], events[j] = events[j], events[i] })
	return events
}

// trailingLogs is small, so that a node that was stopped for a short time needs a snapshot.
const trailingLogs = 64

// killArgs make snapshots, installs and value-log collections frequent.
func killArgs() []string {
	return []string{
		"--snapshot-threshold", "400",
		"--trailing-logs", fmt.Sprint(trailingLogs),
		"--badger-mem-table-size", fmt.Sprint(8 << 20),
		"--badger-value-log-file-size", fmt.Sprint(2 << 20),
		"--badger-value-log-gc-interval-in-seconds", "1",
	}
}

// Nodes are killed repeatedly under load, within each phase in which a crash could lose data. At the end, every node must
// return every acknowledged write, and every node must have restarted by itself with its old identity.
func TestFaultKills(t *testing.T) {
	long.Test(t)
	t.Parallel()
	const fillKeys = 4000
	kills := setting(t, "SETT_FAULT_KILLS", 30)
	if kills < len(phases) {
		t.Fatalf("%d kills are too few for %d phases", kills, len(phases))
	}
	seed := seedOf(t)
	rng := rand.New(rand.NewPCG(seed, seed))

	c := newCluster(t, killArgs()...)
	identities := c.serverIDs()
	c.must(blackbox.Fill(c.within(2*time.Minute), c.URLs(), "fill", fillKeys, 8<<10))
	ledger, stop := c.load(blackbox.Load{Rate: 250})
	c.goesOn(ledger, 50)

	k := &killer{cluster: c, rng: rng, ledger: ledger, perPhase: map[string]int{}, perTarget: map[target]int{}}
	for i, e := range plan(kills, rng) {
		k.run(i+1, e)
	}
	stop()

	t.Logf("kills per phase: %s", tally(phases, k.perPhase))
	t.Logf("incomplete snapshots after kills: %d", k.received)
	t.Logf("kills per target: %s", tally(targets, k.perTarget))
	t.Logf("slowest return to ready: %v", k.slowest.Round(time.Millisecond))
	for _, p := range phases {
		if k.perPhase[p] == 0 {
			t.Errorf("no kill hit phase %s", p)
		}
	}
	if again := c.serverIDs(); fmt.Sprint(again) != fmt.Sprint(identities) {
		t.Errorf("servers were %v, are %v: a node lost its identity", identities, again)
	}
	c.judge(ledger)
}

func tally[K ~string](order []K, counts map[K]int) string {
	var parts []string
	for _, k := range order {
		parts = append(parts, fmt.Sprintf("%s %d", k, counts[k]))
	}
	return strings.Join(parts, ", ")
}

type killer struct {
	*cluster
	rng       *rand.Rand
	ledger    *blackbox.Ledger
	perPhase  map[string]int
	perTarget map[target]int
	received  int // kills that left an incomplete snapshot
	slowest   time.Duration
}

// run executes one event and waits until all nodes are ready again.
func (k *killer) run(number int, e event) {
	k.t.Helper()
	victim := k.victim(e)
	var seen time.Time
	for seen.IsZero() {
		if e.phase == phaseInstall {
			k.holdBack(victim)
		}
		seen = k.awaitPhase(victim, e.phase)
	}
	// A random delay spreads the kills over the whole phase.
	k.wait(time.Duration(k.rng.Int64N(int64(spread(e.phase)))))
	killed := []*node{victim}
	if e.target == all {
		killed = k.Nodes
	}
	for _, n := range killed {
		// All signals are sent before the first wait, so that the nodes die at the same moment.
		_ = n.Signal(syscall.SIGKILL) // it may have ended; mustRun checked before
	}
	gap := time.Since(seen)
	kill(killed...)
	if e.phase == phaseInstall && k.halfReceived(victim) {
		k.received++
	}
	k.perPhase[e.phase]++
	k.perTarget[e.target]++

	started := time.Now()
	k.startAgain(killed...)
	if e.target == twice {
		k.wait(time.Duration(k.rng.Int64N(int64(400 * time.Millisecond))))
		victim.Kill()
		started = time.Now()
		k.must(victim.Start())
	}
	k.awaitReady(40 * time.Second)
	took := time.Since(started)
	k.slowest = max(k.slowest, took)
	k.mustRun()
	k.goesOn(k.ledger, 20)
	k.t.Logf("kill %2d: %s, %v after %s was in %s; ready after %v",
		number, e.target, gap.Round(10*time.Microsecond), victim.ID, e.phase, took.Round(time.Millisecond))
}

// halfReceived reports whether a dead node has a generation of its data besides the current one. It then died while it
// received a snapshot or switched to it.
func (k *killer) halfReceived(n *node) bool {
	k.t.Helper()
	generations, err := filepath.Glob(filepath.Join(n.Dir, "state", "gen-*"))
	k.must(err)
	return len(generations) > 1
}

// spread is the greatest delay between the observation of a phase and the kill. It is shorter than the usual duration of
// the phase.
func spread(phase string) time.Duration {
	switch phase {
	case phaseInstall:
		return 30 * time.Millisecond
	case phaseSnapshot, phaseGC:
		return 2 * time.Millisecond
	default:
		return 200 * time.Microsecond
	}
}

// victim chooses the node whose phase decides the moment of the kill.
func (k *killer) victim(e event) *node {
	k.t.Helper()
	l := k.leader()
	if e.target == leader {
		return l
	}
	others := k.others(l)
	return others[k.rng.IntN(len(others))]
}

// holdBack keeps a node stopped until the others have dropped the log entries that it needs, and then starts it. The node
// must install a snapshot.
func (k *killer) holdBack(n *node) {
	k.t.Helper()
	status, err := blackbox.FetchStatus(k.within(10*time.Second), n.URL)
	k.must(err)
	n.Kill()
	beyond := status.LastLogIndex + 2*trailingLogs
	for _, other := range k.others(n) {
		k.await(30*time.Second, other.ID+" to drop its log", func(ctx context.Context) error {
			s, err := blackbox.FetchStatus(ctx, other.URL)
			if err == nil && s.SnapshotIndex < beyond {
				_, err = blackbox.Fetch(ctx, http.MethodPost, other.URL+"/v1/snapshot")
				if err == nil {
					err = fmt.Errorf("its snapshot is at %d, wanted %d", s.SnapshotIndex, beyond)
				}
			}
			return err
		})
	}
	k.must(n.Start())
}

// awaitPhase waits until the node reports the phase, and returns the time of that request. An install can end before the
// node responds. The time is then zero.
func (k *killer) awaitPhase(n *node, phase string) time.Time {
	k.t.Helper()
	ctx := k.within(90 * time.Second)
	began := time.Now()
	if phase == phaseSnapshot {
		defer k.keepSnapshotting(ctx, n)()
	}
	sample := fmt.Sprintf("sett_phase{phase=%q}", phase)
	var last error
	for asks := 1; ctx.Err() == nil; asks++ {
		if phase == phaseInstall && asks%20 == 0 && blackbox.Ready(ctx, n.URL) == nil {
			return time.Time{}
		}
		if phase == phaseGC && time.Since(began) > collectionPatience {
			return k.awaitCollected(n)
		}
		asked := time.Now()
		v, present, err := blackbox.Metric(ctx, n.URL, sample)
		switch {
		case err == nil && !present:
			k.t.Fatalf("%s has no metric %s", n.ID, sample)
		case err == nil && v > 0:
			return asked
		case !n.Running():
			k.t.Fatalf("%s ended by itself: %v", n.ID, n.Wait())
		case err != nil:
			// The node is not listening yet.
			last = err
			k.wait(time.Millisecond)
		}
	}
	k.t.Fatalf("%s was never seen in phase %s; last error: %v", n.ID, phase, last)
	return time.Time{}
}

// collectionPatience is how long awaitPhase tries to see a collection in progress. With files in memory, or on a busy
// machine, all requests can miss it.
const collectionPatience = 10 * time.Second

// awaitCollected waits until the node has ended another collection.
func (k *killer) awaitCollected(n *node) time.Time {
	k.t.Helper()
	k.t.Logf("no collection of %s was seen in progress, so the kill follows the end of the next one", n.ID)
	ctx := k.within(time.Minute)
	count := func() float64 {
		v, _, err := blackbox.Metric(ctx, n.URL, `sett_phase_seconds_count{phase="gc"}`)
		k.must(err)
		return v
	}
	for before := count(); count() == before; {
		k.wait(time.Millisecond)
	}
	return time.Now()
}

// keepSnapshotting requests snapshots from a node, one after another, until the returned function is called. That
// function cancels the last request and waits for it.
func (k *killer) keepSnapshotting(ctx context.Context, n *node) func() {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		for ctx.Err() == nil {
			// A rejected or interrupted request is followed by the next one.
			_, _ = blackbox.Fetch(ctx, http.MethodPost, n.URL+"/v1/snapshot")
		}
	})
	return func() {
		cancel()
		wg.Wait()
	}
}

// Every plan must contain every phase and every target, for any seed.
func TestPlanReachesAll(t *testing.T) {
	t.Parallel()
	for seed := range uint64(200) {
		for _, n := range []int{6, 50} {
			byPhase, byTarget := map[string]int{}, map[target]int{}
			for _, e := range plan(n, rand.New(rand.NewPCG(seed, seed))) {
				byPhase[e.phase]++
				byTarget[e.target]++
				if e.phase == phaseInstall && e.target == leader {
					t.Fatalf("seed %d: the leader cannot be installing", seed)
				}
			}
			if len(byPhase) != len(phases) || len(byTarget) != len(targets) {
				t.Fatalf("seed %d, %d kills: %v, %v", seed, n, byPhase, byTarget)
			}
			if n == 50 && (byPhase[phaseGC] != 10 || byTarget[all] < 12 || byTarget[twice] < 12 || byTarget[leader] < 10) {
				t.Fatalf("seed %d, %d kills: %v, %v", seed, n, byPhase, byTarget)
			}
		}
	}
}
