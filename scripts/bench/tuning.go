package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"
)

// tuned has the figures of one node with certain settings: the time of a bulk load, the CPU time of the node for
// a load, a put and a get, its most resident memory, and the size of all files after a clean stop. Unlike other
// times, CPU time hardly depends on what else the machine does.
type tuned [6]float64

var tunedNames = [len(tuned{})]string{"load", "load/cpu", "put/cpu", "get/cpu", "memory", "disk"}

// measureTuning measures a node for each line of settings, and prints the figures as multiples of those of the first
// line, which should be empty for the defaults. A line has flags of sett serve.
func measureTuning(ctx context.Context, o options) error {
	fmt.Printf("one node, %d keys with values of %d bytes, loaded twice; seconds, microseconds for a put and a get, MiB; then ratios\n\n", o.keys, o.valueBytes)
	row := func(cells []string, line string) {
		for _, c := range cells {
			fmt.Printf("%10s ", c)
		}
		fmt.Println(line)
	}
	row(tunedNames[:], "settings")
	var base tuned
	for i, line := range strings.Split(o.tuning, "|") {
		t, err := measureSettings(ctx, o, strings.Fields(line))
		if err != nil {
			return fmt.Errorf("%s: %w", line, err)
		}
		if i == 0 {
			base = t
		}
		cells := make([]string, len(t))
		for k := range t {
			if i > 0 {
				t[k] /= base[k]
			}
			cells[k] = fmt.Sprintf("%.2f", t[k])
		}
		row(cells, line)
	}
	return nil
}

func measureSettings(ctx context.Context, o options, flags []string) (t tuned, err error) {
	c, err := store{name: "sett", path: o.sett, flags: flags}.start(ctx, 1)
	if err != nil {
		return t, err
	}
	defer c.stop()
	n := c.nodes[0]
	loader, err := dial(n.URL)
	if err != nil {
		return t, err
	}
	defer loader.Close()
	began, cpu := time.Now(), cpuMeter(c.pids())
	for round := range uint64(2) {
		if _, err := o.documents(round).load(ctx, loader); err != nil {
			return t, err
		}
	}
	t[0], t[1] = time.Since(began).Seconds(), cpu().Seconds()
	for i, op := range []operation{put, getStale} {
		r, err := runLoad(ctx, bareHTTP(c.urls()), o.load(op, 16))
		if err != nil {
			return t, err
		}
		t[2+i] = 1e6 * cpu().Seconds() / float64(r.Count)
	}
	t[4] = float64(memoryOf(n.Pid(), "VmHWM:")) / 1024
	if err := n.Stop(); err != nil {
		return t, err
	}
	size, err := diskBytes(n.Dir)
	t[5] = float64(size) / (1 << 20)
	return t, err
}

// documents returns all keys of a measurement with values that compress as well as typical documents.
func (o options) documents(seed uint64) dataset {
	rng := rand.New(rand.NewPCG(seed, 1))
	words := make([]string, 500)
	for i := range words {
		words[i] = fmt.Sprintf("%x", rng.Uint64()>>(32+rng.IntN(24)))
	}
	addWord := func(value []byte, rng *rand.Rand) []byte {
		return append(append(value, words[rng.IntN(len(words))]...), ' ')
	}
	return dataset{prefix: "bench/", keys: o.keys, valueBytes: o.valueBytes, seed: seed, grow: addWord}
}
