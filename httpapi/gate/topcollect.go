package gate

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

// AskTop returns the result of Recorder.Report of each node. For a node that has no figures, it returns a Top that names it as Missing.
// early reports whether one of those has only begun to count.
type AskTop func(ctx context.Context, depth int) (reports []kv.Top, early bool)

// CollectTop adds up the reports of all nodes. It waits for a window if some have only begun to count. It leaves out the prefixes and
// keys that are not visible. q must have no zero Depth or Limit.
func CollectTop(ctx context.Context, ask AskTop, q kv.TopQuery, visible func(name string) bool) (kv.Top, error) {
	reports, early := ask(ctx, q.Depth)
	if early && wait.For(ctx, window) {
		reports, _ = ask(ctx, q.Depth)
	}
	if err := ctx.Err(); err != nil {
		return kv.Top{}, err
	}
	var sum kv.Top
	var prefixes, keys, clients table
	for _, r := range reports {
		sum.Seconds, sum.Missing = max(sum.Seconds, r.Seconds), append(sum.Missing, r.Missing...)
		add(&sum.Total, r.Total)
		for t, rows := range map[*table][]kv.TopRow{&prefixes: r.Prefixes, &keys: r.Keys, &clients: r.Clients} {
			for _, row := range rows {
				if t == &clients || visible(row.Name) {
					t.add(row.Name, row)
				}
			}
		}
	}
	slices.Sort(sum.Missing)
	sum.Prefixes, sum.Keys, sum.Clients = prefixes.ranked(q), keys.ranked(q), clients.ranked(q)
	return sum, nil
}

// ranked returns the rows that q asks for.
func (t *table) ranked(q kv.TopQuery) []kv.TopRow {
	first, second := requestsOf, bytesOf
	if q.ByBytes {
		first, second = second, first
	}
	rows := make([]kv.TopRow, 0, len(t.rows))
	for _, row := range t.rows {
		rows = append(rows, *row)
	}
	slices.SortFunc(rows, func(a, b kv.TopRow) int {
		return cmp.Or(cmp.Compare(first(&b), first(&a)), cmp.Compare(second(&b), second(&a)), strings.Compare(a.Name, b.Name))
	})
	return rows[:min(len(rows), q.Limit)]
}
