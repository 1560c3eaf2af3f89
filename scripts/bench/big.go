package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"text/tabwriter"
	"time"

	"github.com/settkv/sett/internal/testing/blackbox"
	"github.com/settkv/sett/internal/testing/procs"
)

// bigOptions are the options of the measurements with much data.
type bigOptions struct {
	gigabytes, catchUp float64
	valueBytes         int
	memoryMiB          int
	beside             int
	sample             time.Duration
}

func (b *bigOptions) declare() {
	flag.Float64Var(&b.gigabytes, "big", 0, "measure only one node with this many gigabytes, and with a tenth of them")
	flag.Float64Var(&b.catchUp, "catch-up", 0, "measure only how a new node catches up with this many gigabytes; with -big, both use one load")
	flag.IntVar(&b.valueBytes, "big-value-size", 4096, "with -big or -catch-up: bytes of a value")
	flag.IntVar(&b.memoryMiB, "memory", 1024, "with -big or -catch-up: MiB of each node's control group, which needs root; 0 for none")
	flag.IntVar(&b.beside, "beside", 0, "with -catch-up: clients that write meanwhile")
	flag.DurationVar(&b.sample, "sample", 0, "with -big: end each scan and backup after this time; 0 reads all data")
}

func (b *bigOptions) chosen() bool { return b.gigabytes != 0 || b.catchUp != 0 }

// bigStore is one node that is filled in steps.
type bigStore struct {
	options
	dir  string
	node *bigNode
	data dataset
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
func measureBig(ctx context.Context, o options) (err error) {
	if b := o.big; b.valueBytes < 1 || min(b.gigabytes, b.catchUp) < 0 || b.memoryMiB < 0 || b.beside < 0 {
		return errors.New("-big-value-size must be positive, and -big, -catch-up, -memory and -beside must not be negative")
	}
	s := &bigStore{options: o, data: dataset{valueBytes: o.big.valueBytes}}
	if s.dir, err = os.MkdirTemp("", "sett-bench"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, procs.CgroupOf(s.dir).Remove(), os.RemoveAll(s.dir)) }()
	if s.node, err = s.startNode("node1", "--bootstrap-expect", "1"); err != nil {
		return err
	}
	defer s.node.kill()
	if _, err := timeToReady(ctx, s.node.url, time.Now()); err != nil {
		return err
	}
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
	first := s.data.keys
	if s.data.keys = max(1, int(gigabytes*1e9)/s.data.valueBytes); s.data.keys == first {
		return nil
	}
	c, err := s.node.observe(func() (int, error) {
		got, err := s.node.client.Load(ctx, s.data.lines(first))
		return int(got.Applied), err
	})
	if err != nil {
		return fmt.Errorf("load: %w", err)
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
		c, err := s.node.observe(func() (int, error) { return op.run(ctx) })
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
		err = s.data.checkRandom(ctx, s.node.client)
	}
	return count, err
}

func (s *bigStore) scan(ctx context.Context) (keys int, err error) {
	var lines lineCounter
	_, whole, err := s.download(ctx, "/v1/kv", &lines)
	if !whole {
		return int(lines), err
	}
	if int(lines) <= s.data.keys { // the last line has no key
		return 0, fmt.Errorf("got %d lines for %d keys", lines, s.data.keys)
	}
	return s.data.keys, nil
}

func (s *bigStore) backup(ctx context.Context) (keys int, err error) {
	size, whole, err := s.download(ctx, "/v1/snapshot", io.Discard)
	if keys = int(size) / s.data.valueBytes; whole && keys < s.data.keys {
		return 0, fmt.Errorf("got %d bytes for %d keys", size, s.data.keys)
	}
	return min(keys, s.data.keys), err
}

// download copies a response to w. whole is false after an error, or if -sample has ended it.
func (s *bigStore) download(ctx context.Context, path string, w io.Writer) (size int64, whole bool, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, s.node.url+path, http.NoBody)
	if err != nil {
		return 0, false, err
	}
	req.Header.Set("Accept", "application/x-ndjson, */*") // a scan is then one stream
	resp, err := blackbox.Do(req)
	if err != nil {
		return 0, false, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return 0, false, fmt.Errorf("GET %s: %s", path, resp.Status)
	}
	for began := time.Now(); err == nil && (s.big.sample == 0 || time.Since(began) < s.big.sample); {
		var n int64
		n, err = io.CopyN(w, resp.Body, 16<<20)
		size += n
	}
	if errors.Is(err, io.EOF) {
		return size, true, nil
	}
	return size, false, err
}

func (s *bigStore) restart(ctx context.Context) (int, error) {
	s.node.kill()
	if err := s.node.start(); err != nil {
		return 0, err
	}
	if _, err := timeToReady(ctx, s.node.url, time.Now()); err != nil {
		return 0, err
	}
	return 1, s.data.checkRandom(ctx, s.node.client)
}

func (s *bigStore) print() {
	if len(s.rows) == 0 {
		return
	}
	slices.SortStableFunc(s.rows, func(a, b bigRow) int { return a.kind - b.kind })
	fmt.Printf("\nOne node, random values of %d bytes. Memory is the node's, without the file cache and without freed pages.\n\n", s.data.valueBytes)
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
