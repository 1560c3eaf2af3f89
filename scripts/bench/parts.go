package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"text/tabwriter"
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

// goal is a bound that Sett should keep against etcd. The zero goal is none.
type goal struct {
	atLeast, atMost float64
	// own makes the bound apply to Sett's own figure instead of the ratio.
	own bool
}

// verdict is a row of the table.
type verdict struct {
	label  string
	rounds [2][]float64 // of each store
	format func(float64) string
	goal   goal
	errors int64
}

func newVerdict(label string, f figure, g goal, ours, theirs []sample) verdict {
	return verdict{label, [2][]float64{mapped(ours, f.of), mapped(theirs, f.of)}, f.format, g, failures(ours) + failures(theirs)}
}

// judge returns the goal as text, and whether the median meets it.
func (v verdict) judge() (target, result string) {
	got, format := median(ratios(v.rounds[0], v.rounds[1])), func(f float64) string { return fmt.Sprintf("%.2f", f) }
	if v.goal.own {
		got, format = median(v.rounds[0]), v.format
	}
	var met bool
	switch {
	case v.goal.atLeast > 0:
		target, met = "≥ "+format(v.goal.atLeast), got >= v.goal.atLeast
	case v.goal.atMost > 0:
		target, met = "≤ "+format(v.goal.atMost), got <= v.goal.atMost
	default:
		return "", ""
	}
	if met {
		return target, "met"
	}
	return target, "missed"
}

// printTable prints the rows in Markdown.
func printTable(w io.Writer, stores [2]store, rows []verdict) error {
	if len(rows) == 0 {
		return nil
	}
	tw := tabwriter.NewWriter(w, 0, 0, 1, ' ', 0)
	line := func(cells ...string) {
		for _, cell := range cells {
			fmt.Fprintf(tw, "| %s\t", cell)
		}
		fmt.Fprintln(tw, "|")
	}
	line("", stores[0].name, stores[1].name, "ratio", "lowest to highest", "target", "")
	line(slices.Repeat([]string{"---"}, 7)...)
	for _, v := range rows {
		var spread, target, result string
		r := ratios(v.rounds[0], v.rounds[1])
		if len(r) > 1 {
			spread = fmt.Sprintf("%.2f to %.2f", slices.Min(r), slices.Max(r))
		}
		if stores[1].isEtcd {
			target, result = v.judge()
		}
		if v.errors > 0 {
			result = fmt.Sprintf("%d requests failed", v.errors)
		}
		line(v.label, v.format(median(v.rounds[0])), v.format(median(v.rounds[1])), fmt.Sprintf("%.2f", median(r)), spread, target, result)
	}
	return tw.Flush()
}
