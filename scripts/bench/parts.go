package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"
)

const defaultParts = "kube,http,rest,go,queue,nats,memory,copies,waits"

// part is a measurement with clusters of its own, so that it does not pay for the background work of another.
type part struct {
	names   []string
	measure func(*comparison, context.Context) error
}

func parts() []part {
	return []part{
		{[]string{"kube"}, (*comparison).measureKubernetes},
		{slices.Compact(mapped(speedRows(), func(r speedRow) string { return r.part })), (*comparison).measureSpeed},
		{[]string{"queue"}, (*comparison).measureQueues},
		{[]string{"nats-kv"}, (*comparison).measureNATSKeys},
		{[]string{"idle"}, onPair((*comparison).measureIdleCPU)},
		{[]string{"memory"}, (*comparison).measureMemory},
		{[]string{"cold"}, (*comparison).measureColdGets},
		{[]string{"copies"}, (*comparison).measureCopies},
		{[]string{"waits"}, (*comparison).measureWaits},
	}
}

// onPair returns a measurement that gets three new nodes of each store.
func onPair(measure func(*comparison, context.Context, pair) error) func(*comparison, context.Context) error {
	return func(c *comparison, ctx context.Context) error {
		return withPair(ctx, c.stores(), 3, func(p pair) error { return measure(c, ctx, p) })
	}
}

func allParts() []string {
	return slices.Concat(mapped(parts(), func(p part) []string { return p.names })...)
}

// selects reports whether a word of -parts selects a part.
func selects(word, part string) bool { return part == word || strings.HasPrefix(part, word+"-") }

// comparison measures Sett and another store, and collects the table of their ratios.
type comparison struct {
	options
	table, natsTable table
}

func (c *comparison) wants(part string) bool {
	return slices.ContainsFunc(c.parts, func(word string) bool { return selects(word, part) })
}

// measureParts runs the chosen parts, prints the table and draws the chart. If a part fails, the others still run.
func measureParts(ctx context.Context, o options) (err error) {
	for _, word := range o.parts {
		if !slices.ContainsFunc(allParts(), func(part string) bool { return selects(word, part) }) {
			return fmt.Errorf("-parts: unknown part %q; the parts are %s", word, strings.Join(allParts(), ", "))
		}
	}
	c := &comparison{options: o}
	for _, p := range parts() {
		if slices.ContainsFunc(p.names, c.wants) && ctx.Err() == nil {
			err = errors.Join(err, p.measure(c, ctx))
		}
	}
	if o.scale != 1 {
		fmt.Printf("\nThe sizes in the rows of Kubernetes are multiplied by %g.\n", o.scale)
	}
	if o.far {
		fmt.Printf("\nAll requests went to one follower, and the links between the nodes took %v.\n", o.roundTrip)
	}
	fmt.Print("\n", c.table.markdown(o.stores()))
	if len(c.natsTable) > 0 {
		fmt.Print("\n", c.natsTable.markdown([2]store{o.store(), o.natsStore()}))
	}
	if err != nil || o.chart == "" { // a chart must not hide missing rows
		return err
	}
	const title = "Sett against %s: above 1, Sett is faster. Median, lowest and highest of %d rounds; three nodes and the load on %d cores"
	return os.WriteFile(o.chart, []byte(chart(fmt.Sprintf(title, o.stores()[1].name, o.rounds, runtime.NumCPU()), c.table)), 0o644)
}
