package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
)

const defaultParts = "http,go,kv,chart,idle,memory,disk"

// part is a measurement with clusters of its own, so that it does not pay for the background work of another.
type part struct {
	name    string
	measure measurement
}

type measurement func(*comparison, context.Context) error

func ownParts() []part {
	return []part{
		{"idle", onPair(3, (*comparison).measureIdleCPU)},
		{"memory", onPair(3, (*comparison).measureMemory)},
		{"disk", onPair(1, (*comparison).measurePods)},
		{"watch", onPair(3, (*comparison).measureWatches)},
		{"list", onPair(3, (*comparison).measureList)},
		{"cold", (*comparison).measureColdGets},
		{"leases", func(c *comparison, ctx context.Context) error { return measureLeases(ctx, c.options) }},
	}
}

// onPair returns a measurement that gets a new cluster of each store, with so many nodes.
func onPair(nodes int, measure func(*comparison, context.Context, pair) error) measurement {
	return func(c *comparison, ctx context.Context) error {
		return withPair(ctx, c.stores, nodes, func(p pair) error { return measure(c, ctx, p) })
	}
}

func allParts() []string {
	speed := slices.Compact(mapped(speedRows(), func(r speedRow) string { return r.part }))
	return slices.Concat(speed, []string{"chart"}, mapped(ownParts(), func(p part) string { return p.name }))
}

// selects reports whether a word of -parts selects a part.
func selects(word, part string) bool { return part == word || strings.HasPrefix(part, word+"-") }

// comparison measures Sett and another store, and collects the table of their ratios.
type comparison struct {
	options
	stores [2]store
	table  []verdict
}

func (c *comparison) wants(part string) bool {
	return slices.ContainsFunc(c.parts, func(word string) bool { return selects(word, part) })
}

// measureParts runs the chosen parts and prints the table. If a part fails, the others still run.
func measureParts(ctx context.Context, o options) error {
	for _, word := range o.parts {
		if !slices.ContainsFunc(allParts(), func(part string) bool { return selects(word, part) }) {
			return fmt.Errorf("-parts: unknown part %q; the parts are %s", word, strings.Join(allParts(), ", "))
		}
	}
	c := &comparison{options: o, stores: [2]store{o.store(), {name: "etcd", path: o.etcd, isEtcd: true}}}
	if o.against != "" {
		c.stores[1] = store{name: "other", path: o.against, flags: strings.Fields(o.againstFlags)}
	}
	fmt.Printf("3 nodes each, %d keys of %d bytes, closed loop, medians of %d rounds of %v in turn; cpu is for one operation\n\n", o.keys, o.valueBytes, o.rounds, o.duration)
	err := c.measureSpeed(ctx)
	for _, p := range ownParts() {
		if c.wants(p.name) && ctx.Err() == nil {
			if partErr := p.measure(c, ctx); partErr != nil {
				err = errors.Join(err, fmt.Errorf("%s: %w", p.name, partErr))
			}
		}
	}
	return errors.Join(err, printTable(os.Stdout, c.stores, c.table))
}
