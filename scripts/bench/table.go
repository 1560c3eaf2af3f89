package main

import (
	"fmt"
	"io"
	"slices"
	"text/tabwriter"
)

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
