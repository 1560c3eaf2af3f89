//go:build linux

package soak

import (
	"fmt"
	"io"
	"slices"
	"time"
)

// tally counts what a run has done.
type tally struct {
	injected, effective map[kind]int
	skipped             map[kind]error
	rounds              map[mode]int

	acked, reads  int // of keys with one writer
	events        int // of watches
	increments    int // with an idempotency key
	linearized    int // operations in linearizable histories
	undecided     int // histories whose check took too long
	longestOutage time.Duration

	figures map[figure]int
	modeled verdict // the sum of all rounds
}

func (t *tally) effectiveFaults() (sum int) {
	for _, n := range t.effective {
		sum += n
	}
	return sum
}

// print writes the table of faults and the figures of the checks.
func (t *tally) print(w io.Writer, enabled []kind) {
	const row = "%-14s %9v %9v\n"
	fmt.Fprintf(w, "\n"+row, "fault", "injected", "effective")
	injected := 0
	for _, k := range kinds {
		if why := t.skipped[k]; why != nil {
			fmt.Fprintf(w, "%-14s SKIPPED: %v\n", k.name, why)
		} else if slices.Contains(enabled, k) {
			fmt.Fprintf(w, row, k.name, t.injected[k], t.effective[k])
			injected += t.injected[k]
		}
	}
	fmt.Fprintf(w, row, "all", injected, t.effectiveFaults())
	fmt.Fprintf(w, "\n%-14s %9s\n", "mode", "rounds")
	for _, m := range modes {
		fmt.Fprintf(w, "%-14s %9d\n", m, t.rounds[m])
	}
	fmt.Fprintf(w, "\nchecked: %d acknowledged writes, %d reads, %d watch events, %d increments\n", t.acked, t.reads, t.events, t.increments)
	for _, f := range figures {
		fmt.Fprintf(w, "%9d %s\n", t.figures[f], f)
	}
	fmt.Fprintf(w, "etcd's model: %d operations, %d watch events, %d writes that took effect without a response\n",
		t.modeled.Operations, t.modeled.Events, t.modeled.Unanswered)
	fmt.Fprintf(w, "linearizable: %d operations; the check of %d histories took too long\n", t.linearized, t.undecided)
	fmt.Fprintf(w, "longest wait for a healthy majority: %v\n", t.longestOutage.Round(100*time.Millisecond))
}
