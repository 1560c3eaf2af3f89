package gate

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/settkv/sett/kv"
)

// maxRows bounds a table. A full one keeps its busiest rows, by requests and by bytes. A row that was dropped begins again at 0,
// so a name is undercounted only if it is too rare to stand out among the next 800 names.
const maxRows = 1024

// table has counts by name. The zero value is ready for use.
type table struct{ rows map[string]*kv.TopRow }

func (t *table) count(name string, counts kv.TopRow) {
	if len(t.rows) == maxRows && t.rows[name] == nil {
		t.trim()
	}
	t.add(name, counts)
}

// add is count without a bound.
func (t *table) add(name string, counts kv.TopRow) {
	row := t.rows[name]
	if row == nil {
		if t.rows == nil {
			t.rows = map[string]*kv.TopRow{}
		}
		row = &kv.TopRow{Name: strings.Clone(name)} // name may be a part of a whole request
		t.rows[row.Name] = row
	}
	add(row, counts)
}

// trim keeps the rows that some query could ask for.
func (t *table) trim() {
	if len(t.rows) <= 2*kv.MaxTopLimit {
		return
	}
	all := slices.AppendSeq(make([]*kv.TopRow, 0, len(t.rows)), maps.Values(t.rows))
	clear(t.rows)
	for _, measure := range []func(*kv.TopRow) float64{requestsOf, bytesOf} {
		// Rows with equal counts stay in any order: comparing their names would take longer than all the rest.
		slices.SortFunc(all, func(a, b *kv.TopRow) int { return cmp.Compare(measure(b), measure(a)) })
		for _, row := range all[:kv.MaxTopLimit] {
			t.rows[row.Name] = row
		}
	}
}

// rates returns the busiest rows of a table that has counted for so many seconds.
func (t *table) rates(seconds float64) []kv.TopRow {
	t.trim()
	rows := make([]kv.TopRow, 0, len(t.rows))
	for _, row := range t.rows {
		rows = append(rows, perSecond(*row, seconds))
	}
	return rows
}

func requestsOf(r *kv.TopRow) float64 { return r.Reads + r.Writes }
func bytesOf(r *kv.TopRow) float64    { return r.Bytes }

func add(to *kv.TopRow, r kv.TopRow) {
	to.Reads, to.Writes, to.Bytes = to.Reads+r.Reads, to.Writes+r.Writes, to.Bytes+r.Bytes
}

func perSecond(r kv.TopRow, seconds float64) kv.TopRow {
	return kv.TopRow{Name: r.Name, Reads: r.Reads / seconds, Writes: r.Writes / seconds, Bytes: r.Bytes / seconds}
}
