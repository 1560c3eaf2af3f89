//go:build linux

package soak

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/settkv/sett/test/faultdisk"
	"github.com/settkv/sett/test/procs"
)

const (
	// timeFormat shows the time of day as the logs of the nodes do.
	timeFormat = "15:04:05.000"
	// workDir is the part of a run's directory that is removed even after a failure.
	workDir = "work"
)

// run is the state of a run.
type run struct {
	options
	dir      string
	isolated bool     // the process has its own namespaces
	journal  *os.File // has a copy of the output
	out      io.Writer
	clock    *clock
	tally    tally
	enabled  []kind
	playable []mode // those that take turns
	pair     *sites // nil without pairMode

	disks      []*faultdisk.Disk
	trust      *tls.Config // nil if no mode has TLS
	hadHolder  atomic.Bool // of a lock; the first one goes silent
	partitions int         // so far
	limited    int         // active memory limits
	doubtful   int         // healthy nodes that the active faults may keep from serving
	holdback   holdback

	// The current cluster.
	mode
	nodes      []*node // the voters
	spare      *node   // joins for some changes of membership
	content    content
	leftLeases []string  // the ids of the leases that existed at the last check
	oldLease   *lease    // only the running load uses it; nil if there is none
	accounts   []account // of the last checked load
	operator   *operator // only in a careless mode

	// The current round.
	round         int
	load          *load
	restoring     *restoring    // nil in a round without a restore
	demoted       *node         // nil in a round without a demotion
	stalledBefore time.Duration // for how long the machine had stalled before it
}

// play runs rounds in the directory dir until the time is over, a rule is broken or ctx ends.
func play(ctx context.Context, o options, dir string, isolated bool) (err error) {
	r := &run{options: o, dir: dir, isolated: isolated, clock: &clock{}}
	r.tally = tally{injected: map[kind]int{}, effective: map[kind]int{}, skipped: map[kind]error{}, figures: map[figure]int{}}
	r.tally.rounds = map[mode]int{}
	if r.journal, err = os.Create(filepath.Join(dir, "soak.log")); err != nil {
		return err
	}
	defer r.journal.Close()
	r.out = io.MultiWriter(r.journal, os.Stdout)
	if err := os.Mkdir(filepath.Join(dir, workDir), 0o700); err != nil {
		return err
	}
	pulse, err := os.Create(filepath.Join(dir, workDir, "pulse"))
	if err != nil {
		return err
	}
	defer pulse.Close()
	go r.clock.run(ctx, pulse)

	defer func() { err = errors.Join(err, r.closeDisks()) }()
	if !slices.Equal(r.modes, []mode{pairMode}) {
		r.enable()
		if len(r.enabled) == 0 {
			return errors.New("this machine can inject none of the chosen faults")
		}
	}
	r.enableModes()
	if len(r.playable) == 0 && r.pair == nil {
		return errors.New("none of the chosen modes can run")
	}
	r.say("seed %d, %v of %s, logs in %s", r.seed, r.duration, r.binary, dir)
	return r.playModes(ctx)
}

// playModes plays the pair beside the other modes, and prints the figures. A failure of either ends both.
func (r *run) playModes(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	var interval time.Duration
	if len(r.playable) > 0 {
		interval = tripInterval
		group.Go(func() error { return r.playTurns(ctx) })
	}
	if r.pair != nil {
		group.Go(func() error { return r.pair.play(ctx, interval) })
	}
	err := group.Wait()
	rounds := r.round
	if len(r.playable) > 0 {
		r.tally.print(r.out, r.enabled)
	}
	if r.pair != nil {
		r.pair.print(r.out)
		rounds += r.pair.round
		err = cmp.Or(err, r.pair.score.enough(r.duration))
	}
	t := r.clock.read()
	fmt.Fprintf(r.out, "%d rounds in %v; waits don't include %v of stalls and %v of overload of the machine\n", rounds,
		(t.ran + t.stalled + t.crowded).Round(time.Second), t.stalled.Round(time.Second), t.crowded.Round(time.Second))
	return err
}

// playTurns plays the modes that take turns, reports a violation, and ends their nodes.
func (r *run) playTurns(ctx context.Context) error {
	err := r.playClusters(ctx)
	switch {
	case ctx.Err() != nil:
		err = errors.Join(ctx.Err(), err) // it says what the run was waiting for
	case err != nil:
		r.say("VIOLATION in round %d: %v", r.round, err)
		err = errViolation
	case r.tally.effectiveFaults() == 0:
		err = errors.New("no fault had an effect")
	}
	r.endNodes(errors.Is(err, errViolation))
	return err
}

var errViolation = errors.New("a rule was broken, see VIOLATION above")

// enable prepares the machine for the chosen faults, and skips those that it can't inject.
func (r *run) enable() {
	var disks, firewall, cgroups error
	if r.isolated {
		disks, firewall, cgroups = r.openDisks(), tryFirewall(), procs.CgroupOf(r.dir).Create()
	} else {
		disks = errors.New("it needs root, and the permission to make namespaces")
		firewall, cgroups = disks, disks
	}
	obstacles := map[kind]error{
		powerCut: disks, fullDisk: disks, ioError: disks, memory: cgroups, clockJump: tryClockJumps(r.binary),
		partition: firewall, linkCut: firewall, latePackets: firewall, revert: firewall,
		bigPackets: firewall, oneWay: firewall,
	}
	obstacles[wrongClocks] = obstacles[clockJump]
	if r.keysOnly {
		obstacles[lateRequests] = errors.New("-keys-only leaves out its clients")
		obstacles[memberCalls] = errors.New("-keys-only leaves out etcd's API")
	}
	for _, k := range r.faults {
		if why := obstacles[k]; why != nil {
			r.tally.skipped[k] = why
			r.say("SKIPPED: %s: %v", k.name, why)
		} else {
			r.enabled = append(r.enabled, k)
		}
	}
}

// enableModes prepares the chosen modes, and skips those that can't run.
func (r *run) enableModes() {
	_, checker := exec.LookPath(r.checker)
	var certificates error
	if slices.ContainsFunc(r.modes, func(m mode) bool { return m.tls }) {
		certificates = r.makeCertificates()
	}
	for _, m := range r.modes {
		switch {
		case m == pairMode && (r.keysOnly || !slices.Contains(r.faults, kill)):
			r.say("SKIPPED: %s: it needs the whole load, and the fault %s", m, kill)
		case m == pairMode:
			r.pair = r.newSites()
		case m.tls && certificates != nil:
			r.say("SKIPPED: %s: %v", m, certificates)
		case m.model && checker != nil:
			r.say("SKIPPED: %s: %v", m, checker)
		case m.model && (r.keysOnly || len(r.faultsOf(m)) == 0):
			r.say("SKIPPED: %s: it needs etcd's API, and a fault other than %s", m, commas(unmodeled))
		case m.careless && r.keysOnly:
			r.say("SKIPPED: %s: -keys-only leaves out backups", m)
		case len(r.faultsOf(m)) == 0:
			r.say("SKIPPED: %s: it has none of the chosen faults", m)
		default:
			r.playable = append(r.playable, m)
		}
	}
}

// playClusters plays the rounds of one cluster after the other, until the time is over.
func (r *run) playClusters(ctx context.Context) error {
	end := time.Now().Add(r.duration)
	for m, rounds := range planClusters(r.playable) {
		if err := r.formCluster(ctx, m); err != nil {
			return err
		}
		for range rounds {
			r.round++
			r.stalledBefore = r.clock.read().stalled
			if err := r.playRound(ctx); err != nil {
				return err
			}
			r.tally.rounds[m]++
			if time.Now().After(end) {
				return nil
			}
		}
	}
	return nil
}

// formCluster replaces the cluster by a new one, and deletes the data and the logs of the old one.
func (r *run) formCluster(ctx context.Context, m mode) error {
	r.endNodes(false)
	for _, n := range r.everyNode() {
		if err := removeDurably(n.Dir); err != nil {
			return err
		}
	}
	r.mode, r.content, r.leftLeases, r.oldLease, r.demoted = m, content{}, nil, nil, nil
	r.accounts = nil
	r.say("a new cluster: %s", m)
	if err := errors.Join(r.emptyTarget(), r.addNodes()); err != nil {
		return err
	}
	if m.careless {
		o, err := r.newOperator(ctx)
		if err != nil {
			return err
		}
		r.operator = o
	}
	for _, n := range r.nodes {
		n.release()
	}
	var exits error // a node that rejects its flags needs no patience
	err := r.await(ctx, "the cluster to form", func(ctx context.Context) error {
		if exits = r.nodes[0].takeTrouble(); exits == nil {
			return r.nodes[0].ready(ctx)
		}
		return nil
	})
	if err := errors.Join(exits, err); err != nil || m.model {
		return err
	}
	if m.careless {
		return r.operator.setUp(ctx)
	}
	if err := r.writeStillKeys(ctx); err != nil {
		return err
	}
	// An orderly stop writes the keys to tables, where the first flipped bit can hit them.
	_, err = takeDown(r.nodes, syscall.SIGTERM)(ctx)
	return err
}

// endNodes ends all nodes. For a diagnosis it makes them log their stacks, and keeps a copy of their data.
func (r *run) endNodes(diagnose bool) {
	signal := syscall.SIGKILL
	if diagnose {
		signal = syscall.SIGQUIT
	}
	takeDown(r.everyNode(), signal)
	if diagnose {
		if err := os.CopyFS(filepath.Join(r.dir, "backups"), os.DirFS(r.backupTarget())); err != nil {
			r.say("the copy of the backup target is incomplete: %v", err)
		}
	}
	for _, n := range r.everyNode() {
		if _, err := os.Stat(n.Dir); diagnose && err == nil {
			if err := os.CopyFS(filepath.Join(r.dir, n.ID), os.DirFS(n.Dir)); err != nil {
				r.say("the copy of the data of %s is incomplete: %v", n.ID, err)
			}
		}
		n.Release()
		_ = n.log.Close() // only the node's output is in it
	}
}

// say prints a line with the time of day.
func (r *run) say(format string, args ...any) {
	fmt.Fprintln(r.out, time.Now().Format(timeFormat), fmt.Sprintf(format, args...))
}

// tally counts what a run has done.
type tally struct {
	injected, effective map[kind]int
	skipped             map[kind]error
	rounds              map[mode]int

	acked, reads  int // of keys with one writer
	events        int // of watches
	increments    int // with an idempotency key
	linearized    int // operations in linearizable histories
	undecided     int // histories whose check took too long
	longestOutage time.Duration

	figures map[figure]int
	modeled verdict // the sum of all rounds
}

func (t *tally) effectiveFaults() (sum int) {
	for _, n := range t.effective {
		sum += n
	}
	return sum
}

// print writes the table of faults and the figures of the checks.
func (t *tally) print(w io.Writer, enabled []kind) {
	const row = "%-14s %9v %9v\n"
	fmt.Fprintf(w, "\n"+row, "fault", "injected", "effective")
	injected := 0
	for _, k := range allKinds {
		if why := t.skipped[k]; why != nil {
			fmt.Fprintf(w, "%-14s SKIPPED: %v\n", k.name, why)
		} else if slices.Contains(enabled, k) {
			fmt.Fprintf(w, row, k.name, t.injected[k], t.effective[k])
			injected += t.injected[k]
		}
	}
	fmt.Fprintf(w, row, "all", injected, t.effectiveFaults())
	fmt.Fprintf(w, "\n%-14s %9s\n", "mode", "rounds")
	for _, m := range modes {
		fmt.Fprintf(w, "%-14s %9d\n", m, t.rounds[m])
	}
	fmt.Fprintf(w, "\nchecked: %d acknowledged writes, %d reads, %d watch events, %d increments\n", t.acked, t.reads, t.events, t.increments)
	ofRun := []figure{targetOutages, targetChecks, rehearsals, rejectedReads}
	for _, f := range slices.Concat(figures, fullFigures, ofRun) {
		fmt.Fprintf(w, "%9d %s\n", t.figures[f], f)
	}
	fmt.Fprintf(w, "etcd's model: %d operations, %d watch events, %d writes that took effect without a response\n",
		t.modeled.Operations, t.modeled.Events, t.modeled.Unanswered)
	t.printHistories(w)
	fmt.Fprintf(w, "longest wait for a healthy majority: %v\n", t.longestOutage.Round(100*time.Millisecond))
}

func (t *tally) printHistories(w io.Writer) {
	fmt.Fprintf(w, "linearizable: %d operations; the check of %d histories took too long\n", t.linearized, t.undecided)
}
