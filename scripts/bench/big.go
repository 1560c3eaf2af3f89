package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"sync/atomic"
	"text/tabwriter"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/procs"
)

// bigOptions are the options of the measurements with much data.
type bigOptions struct {
	gigabytes, catchUp float64
	replace, overwrite float64
	valueBytes         int
	memoryMiB          int
	sample             time.Duration
}

func (b *bigOptions) declare() {
	flag.Float64Var(&b.gigabytes, "big", 0, "measure only one node with this many gigabytes, and with a tenth of them")
	flag.Float64Var(&b.catchUp, "catch-up", 0, "measure only how a new node catches up with this many gigabytes; with -big, both use one load")
	flag.Float64Var(&b.replace, "replace", 0, "measure only how a node with this many gigabytes is replaced under load")
	flag.Float64Var(&b.overwrite, "overwrite", 0, "measure only the disk while this many gigabytes are overwritten")
	const with = "with -big, -catch-up, -replace or -overwrite: "
	flag.IntVar(&b.valueBytes, "big-value-size", 4096, with+"bytes of a value")
	flag.IntVar(&b.memoryMiB, "memory", 1024, with+"MiB of each node's control group, which needs root; 0 for none")
	flag.DurationVar(&b.sample, "sample", 0, "with -big: end each scan and backup after this time; 0 reads all data")
}

// bigStore is one node that is filled in steps.
type bigStore struct {
	options
	cluster *cluster
	node    *procs.Node
	pid     atomic.Int64 // of the node
	client  *client.Client
	data    dataset
	// loaded is the cost of the load since the last report.
	loaded cost
	rows   []bigRow
}

// bigRow is the cost of one kind of operation at one size.
type bigRow struct {
	kind      int // orders the rows
	name      string
	gigabytes float64
	cost
}

// measureBig fills one node, and stops at each size at which it has something to measure.
// With 25 GB and -sample 15s, it takes about 14 minutes on two cores. A start takes longer with more data, because
// Badger reads the index of each table.
func measureBig(ctx context.Context, o options) (err error) {
	if b := o.big; b.valueBytes < 1 || min(b.gigabytes, b.catchUp) < 0 || b.memoryMiB < 0 {
		return errors.New("-big-value-size must be positive, and -big, -catch-up and -memory must not be negative")
	}
	one := store{name: "sett", path: o.sett, memoryMiB: o.big.memoryMiB, profiled: true}
	s := &bigStore{options: o}
	s.data = dataset{prefix: "big/", valueBytes: o.big.valueBytes, grow: randomBytes, binary: true}
	if s.cluster, err = one.start(ctx, 1); err != nil {
		return err
	}
	defer s.cluster.stop()
	s.node = s.cluster.nodes[0]
	s.pid.Store(int64(s.node.Pid()))
	if s.client, err = dial(s.node.URL); err != nil {
		return err
	}
	defer s.client.Close()
	type stage struct {
		gigabytes float64
		measure   func(context.Context, float64) error
	}
	stages := []stage{{o.big.gigabytes / 10, s.measureOperations}, {o.big.gigabytes, s.measureOperations}, {o.big.catchUp, s.measureCatchUp}}
	stages = slices.DeleteFunc(stages, func(st stage) bool { return st.gigabytes == 0 })
	slices.SortStableFunc(stages, func(a, b stage) int { return cmp.Compare(a.gigabytes, b.gigabytes) })
	defer s.print()
	for _, st := range stages {
		if err := s.fill(ctx, st.gigabytes); err != nil {
			return err
		}
		if err := st.measure(ctx, st.gigabytes); err != nil {
			return err
		}
	}
	return nil
}

// fill loads keys in ascending order until their values have the given size.
func (s *bigStore) fill(ctx context.Context, gigabytes float64) error {
	s.data.first, s.data.keys = s.data.keys, max(1, int(gigabytes*1e9)/s.data.valueBytes)
	if s.data.keys == s.data.first {
		return nil
	}
	stop := observe(&s.pid)
	_, err := s.data.load(ctx, s.client)
	c := stop(s.data.keys - s.data.first)
	if err != nil {
		return err
	}
	s.loaded.add(c)
	fmt.Printf("%g GB: %d more keys loaded in %v\n", gigabytes, c.count, c.took.Round(time.Second))
	return nil
}

// measureOperations adds a row for each kind of operation.
func (s *bigStore) measureOperations(ctx context.Context, gigabytes float64) error {
	s.rows, s.loaded = append(s.rows, bigRow{0, "load, a key", gigabytes, s.loaded}), cost{}
	for i, op := range []struct {
		name string
		run  func(context.Context) (count int, err error)
	}{{"scan, a key", s.scan}, {"backup, a key", s.backup}, {"random get", s.readRandomly}, {"restart after kill -9", s.restart}} {
		stop := observe(&s.pid)
		count, err := op.run(ctx)
		c := stop(count)
		if err != nil {
			return fmt.Errorf("%s: %w", op.name, err)
		}
		s.rows = append(s.rows, bigRow{i + 1, op.name, gigabytes, c})
		fmt.Printf("%g GB: %s: %d in %v\n", gigabytes, op.name, c.count, c.took.Round(time.Millisecond))
	}
	return nil
}

// readRandomly reads random keys, one after another, and compares their values.
func (s *bigStore) readRandomly(ctx context.Context) (count int, err error) {
	for end := time.Now().Add(s.duration); err == nil && time.Now().Before(end); count++ {
		err = s.data.checkRandom(ctx, s.client)
	}
	return count, err
}

func (s *bigStore) scan(ctx context.Context) (keys int, err error) {
	got, err := download(ctx, s.node.URL+"/v1/kv", s.big.sample)
	if got.whole && got.lines <= s.data.keys { // the last line has no key
		return 0, fmt.Errorf("got %d lines for %d keys", got.lines, s.data.keys)
	}
	return min(got.lines, s.data.keys), err
}

func (s *bigStore) backup(ctx context.Context) (keys int, err error) {
	got, err := download(ctx, s.node.URL+"/v1/snapshot", s.big.sample)
	if keys = got.size / s.data.valueBytes; got.whole && keys < s.data.keys {
		return 0, fmt.Errorf("got %d bytes for %d keys", got.size, s.data.keys)
	}
	return min(keys, s.data.keys), err
}

func (s *bigStore) restart(ctx context.Context) (int, error) {
	s.node.Kill()
	if err := s.node.Start(); err != nil {
		return 0, err
	}
	s.pid.Store(int64(s.node.Pid()))
	if err := awaitReady(ctx, s.node); err != nil {
		return 0, err
	}
	return 1, s.data.checkRandom(ctx, s.client)
}

func (s *bigStore) print() {
	if len(s.rows) == 0 {
		return
	}
	slices.SortStableFunc(s.rows, func(a, b bigRow) int { return a.kind - b.kind })
	fmt.Printf("\nOne node, random values of %d bytes. Memory is the node's, without the file cache.\n\n", s.data.valueBytes)
	w := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "operation\tdata\tcount\ttime of each\tnode's CPU for each\tmedian memory\tpeak memory")
	for _, r := range s.rows {
		each := func(total time.Duration) time.Duration {
			if r.count == 1 {
				return total.Round(time.Millisecond)
			}
			return (total / time.Duration(max(1, r.count))).Round(100 * time.Nanosecond)
		}
		fmt.Fprintf(w, "%s\t%g GB\t%d\t%v\t%v\t%d MiB\t%d MiB\n", r.name, r.gigabytes, r.count, each(r.took), each(r.cpu), r.memoryMiB(0.5), r.memoryMiB(1))
	}
	_ = w.Flush() // there is no other place to report it
}

// catchUpTimeout bounds the wait for a new node.
const catchUpTimeout = time.Hour

// measureCatchUp lets an empty node join, and measures the time from its start until it has all data and votes. Then it
// removes the node.
func (s *bigStore) measureCatchUp(ctx context.Context, gigabytes float64) error {
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	fresh, err := s.cluster.add()
	if err != nil {
		return err
	}
	if err := fresh.Start("--join", s.node.GossipAddr); err != nil {
		return err
	}
	var freshPid atomic.Int64
	freshPid.Store(int64(fresh.Pid()))
	stopSender, stopReceiver := observe(&s.pid), observe(&freshPid)
	phases, err := s.awaitVote(ctx, fresh)
	sender, receiver := stopSender(1), stopReceiver(1)
	if err != nil {
		return fmt.Errorf("catch up: %w", err)
	}
	if _, err := blackbox.AwaitEqual(ctx, []string{s.node.URL, fresh.URL}); err != nil {
		return err
	}
	fmt.Printf("%g GB: a new node has all data and votes after %v (%s)\n", gigabytes, receiver.took.Round(100*time.Millisecond), phases)
	fmt.Printf("%g GB: the sender took %v of CPU and at most %d MiB, the receiver %v and %d MiB\n", gigabytes, sender.cpu, sender.memoryMiB(1), receiver.cpu, receiver.memoryMiB(1))
	if err := s.client.RemoveMember(ctx, fresh.ID, client.MemberOptions{}); err != nil {
		return err
	}
	fresh.Kill()
	return os.RemoveAll(fresh.Dir)
}

// awaitVote waits until the new node has all keys, and gives it a vote, which a single second node does not get by itself.
// It describes when the snapshot arrived.
func (s *bigStore) awaitVote(ctx context.Context, fresh *procs.Node) (phases string, err error) {
	began := time.Now()
	var first, last time.Duration
	var before float64
	err = blackbox.Await(ctx, "the new node to vote", func(ctx context.Context) error {
		if received, _, err := blackbox.Metric(ctx, fresh.URL, "sett_install_received_bytes"); err == nil && received > before {
			last = time.Since(began)
			if before == 0 {
				first = last
			}
			before = received
		}
		status, err := blackbox.FetchStatus(ctx, fresh.URL)
		if err != nil || status.Keys < uint64(s.data.keys) {
			wait.For(ctx, 200*time.Millisecond)
			return errors.Join(err, fmt.Errorf("it has %d of %d keys", status.Keys, s.data.keys))
		}
		_, err = s.client.Promote(ctx, fresh.ID)
		return err
	})
	if err == nil {
		_, err = blackbox.AwaitVoters(ctx, []string{s.node.URL}, 2)
	}
	if before == 0 {
		return "no snapshot was seen", err
	}
	return fmt.Sprintf("the snapshot arrived from %.1fs to %.1fs", first.Seconds(), last.Seconds()), err
}

// cost is what a number of operations have cost a node.
type cost struct {
	count     int
	took, cpu time.Duration
	memoryKiB []int // samples, without the file cache
}

func (c *cost) add(more cost) {
	*c = cost{c.count + more.count, c.took + more.took, c.cpu + more.cpu, append(c.memoryKiB, more.memoryKiB...)}
}

// memoryMiB returns a quantile of the samples.
func (c *cost) memoryMiB(q float64) int { return quantile(c.memoryKiB, q) >> 10 }

// observe measures a process until stop is called with the number of its operations. If pid changes meanwhile, only the
// CPU time of the new process counts.
func observe(pid *atomic.Int64) (stop func(count int) cost) {
	current := func() int { return int(pid.Load()) }
	samples := sampleMemory(200*time.Millisecond, func() int { return memoryOf(current(), "RssAnon:") })
	first, began := current(), time.Now()
	before := cpuTime([]int{first})
	return func(count int) cost {
		c := cost{count, time.Since(began), cpuTime([]int{current()}), samples()}
		if current() == first {
			c.cpu -= before
		}
		return c
	}
}
