package clock

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/settkv/sett/kv/input"
)

func isCounted(t time.Time) bool { return t.Equal(input.Counted(t)) }

// period is the cluster times from first to last, which have the same offset.
type period struct {
	first, last int64
	// used is the last time at which the cluster is known to have run.
	used int64
	// offset gives the time that the wall clocks showed, and counted the time as counted back from the present.
	offset, counted int64
}

// periods returns the periods between the corrections, oldest first.
func (cs Corrections) periods() []period {
	c := cs.Newest()
	all := []period{{first: c.From, last: math.MaxInt64, used: math.MaxInt64, offset: c.Offset, counted: c.Offset}}
	for i, end := range slices.Backward(cs) {
		c = cs.at(i - 1)
		p := period{first: c.From, last: end.From - 1, used: end.From - 1, offset: c.Offset}
		p.counted = all[len(all)-1].counted
		if end.Stopped != 0 { // only the wall clocks tell how long the cluster was down
			p.used = end.Stopped
			p.counted = min(p.offset, p.counted+p.last-p.used)
		}
		all = append(all, p)
	}
	slices.Reverse(all)
	return all
}

// countBack returns the cluster time of the counted time ms.
func countBack(periods []period, ms int64) int64 {
	for _, p := range slices.Backward(periods) {
		if ms-p.counted >= p.first {
			return min(ms-p.counted, p.last)
		}
	}
	return 0
}

// Readings returns the cluster times that the time of day t can mean, oldest first. There is at least one. The history
// lasts from the cluster time begin to now. A reading outside it is returned only if the clocks never showed t in it.
func (cs Corrections) Readings(t, begin, now time.Time) []time.Time {
	periods, ms := cs.periods(), t.UnixMilli()
	counted := countBack(periods, ms)
	if isCounted(t) {
		return timesOf(counted)
	}
	var shown, skipped, before []int64
	for i, p := range periods {
		switch at := ms - p.offset; {
		case at < p.first:
		case at <= p.used && at < begin.UnixMilli():
			before = append(before, at)
		case at <= min(p.used, now.UnixMilli()):
			shown = append(shown, at)
		case i < len(cs) && periods[i+1].skips(p, ms):
			skipped = append(skipped, min(at, p.last))
		}
	}
	switch {
	case len(shown) > 0:
		return timesOf(shown...)
	case len(before) > 0 && counted > now.UnixMilli():
		return timesOf(before[0])
	}
	// Either the clocks were behind before they skipped t, or the machines were suspended at t.
	return timesOf(append(skipped, counted)...)
}

// ClusterTime returns the newest of the Readings of t. The zero time stays zero.
func (cs Corrections) ClusterTime(t time.Time) time.Time {
	if at := Shift(t, -cs.Offset()); t.IsZero() || at.UnixMilli() >= cs.Newest().From {
		return at
	}
	times := cs.Readings(t, time.Time{}, time.UnixMilli(cs.Newest().From))
	return times[len(times)-1]
}

// skips reports whether the clocks jumped over the time of day ms, by seconds, between the period before and p.
func (p period) skips(before period, ms int64) bool {
	return p.offset-before.offset >= minSkew.Milliseconds() && ms < p.first+min(p.offset, p.counted)
}

func timesOf(millis ...int64) (times []time.Time) {
	slices.Sort(millis)
	for _, ms := range slices.Compact(millis) {
		times = append(times, time.UnixMilli(ms).UTC())
	}
	return times
}

// Reading is a cluster time that a time of day can mean.
type Reading struct {
	Cluster time.Time
	// Result says what the reading selects, such as "revision 12".
	Result string
}

// CheckAlike returns an error if the readings of t differ in their results. It has a time to write for each.
func (cs Corrections) CheckAlike(t time.Time, readings []Reading) error {
	if !slices.ContainsFunc(readings, func(r Reading) bool { return r.Result != readings[0].Result }) {
		return nil
	}
	periods := cs.periods()
	choices := make([]string, len(readings))
	for i, r := range readings {
		p := periods[len(cs.Until(r.Cluster))]
		counted := input.Counted(time.UnixMilli(min(r.Cluster.UnixMilli(), p.used) + p.counted))
		choices[i] = counted.In(t.Location()).Format(time.RFC3339Nano) + " for " + r.Result
	}
	return fmt.Errorf("%s is ambiguous, because the cluster's clocks were corrected; write %s",
		t.Format(time.RFC3339Nano), strings.Join(choices, ", or "))
}
