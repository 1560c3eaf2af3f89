package main

import (
	"fmt"
	"slices"
	"strings"
)

// verdict is a row of the table.
type verdict struct {
	label  string
	rounds [2][]float64 // of each store
	unit   unit
	errors int64
}

// unit describes the values of a row.
type unit struct {
	format        func(float64) string
	lowerIsBetter bool
}

var (
	perSecond = unit{format: func(v float64) string {
		if v < 100 {
			return fmt.Sprintf("%.1f/s", v)
		}
		return fmt.Sprintf("%.0f/s", v)
	}}
	nanoseconds = unit{formatTime, true}
	kilobytes   = unit{func(v float64) string { return fmt.Sprintf("%.1f KB", v/1000) }, true}
	mebibytes   = unit{func(v float64) string { return fmt.Sprintf("%.0f MiB", v/(1<<20)) }, true}
)

// ratios returns the ratio of each round. Above 1, the first store is better.
func (v verdict) ratios() []float64 {
	if v.unit.lowerIsBetter {
		return ratios(v.rounds[1], v.rounds[0])
	}
	return ratios(v.rounds[0], v.rounds[1])
}

// table has the rows of a comparison, in the order of their first rounds.
type table []verdict

// add adds a round to the row with that label.
func (t *table) add(label string, u unit, ours, theirs float64, errors int64) {
	i := slices.IndexFunc(*t, func(v verdict) bool { return v.label == label })
	if i < 0 {
		i, *t = len(*t), append(*t, verdict{label: label, unit: u})
	}
	v := &(*t)[i]
	v.rounds[0], v.rounds[1], v.errors = append(v.rounds[0], ours), append(v.rounds[1], theirs), v.errors+errors
}

// addRounds adds a figure of each round of both stores.
func (t *table) addRounds(label string, f figure, all [][]sample) {
	for i, ours := range all[0] {
		t.add(label, f.unit, f.of(ours), f.of(all[1][i]), ours.Errors+all[1][i].Errors)
	}
}

func (t table) markdown(stores [2]store) string {
	text := markdownHead("above 1, "+stores[0].name+" is better", stores[0].name, stores[1].name, "ratio", "lowest to highest")
	for _, v := range t {
		r, spread := v.ratios(), ""
		if len(r) > 1 {
			spread = fmt.Sprintf("%.2f to %.2f", slices.Min(r), slices.Max(r))
		}
		if v.errors > 0 {
			v.label += fmt.Sprintf(" (%d requests failed)", v.errors)
		}
		text += markdownRow(v.label, v.unit.format(median(v.rounds[0])), v.unit.format(median(v.rounds[1])), fmt.Sprintf("%.2f", median(r)), spread)
	}
	return text
}

func markdownRow(cells ...string) string { return "| " + strings.Join(cells, " | ") + " |\n" }

func markdownHead(cells ...string) string {
	return markdownRow(cells...) + strings.Repeat("|---", len(cells)) + "|\n"
}
