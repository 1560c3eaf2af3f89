package clock

import (
	"slices"
	"time"

	"github.com/settkv/sett/kv"
)

// units are the lengths of a second, a minute, an hour and a day, with or without a change of summer time.
var units = []time.Duration{time.Second, time.Minute, time.Hour, 23 * time.Hour, 24 * time.Hour, 25 * time.Hour}

// Span is the times from First to Last, both included.
type Span struct{ First, Last time.Time }

// Check rejects a span of cluster time that ends before it begins. A zero Last means that it has no end.
func (s Span) Check() error {
	if s.Last.IsZero() || !s.Last.Before(s.First) {
		return nil
	}
	return kv.Errorf(kv.CodeInvalidArgument,
		"the changes end before they begin, because the cluster's clocks were set back; select them by revisions")
}

// Unit returns the cluster times at which the clocks showed the day, hour, minute or second s, even if a correction
// has cut it short. ok is false if s is no such unit, or unless the clocks showed it exactly once during history.
func (cs Corrections) Unit(s, history Span) (cluster Span, ok bool) {
	if !slices.Contains(units, s.Last.Sub(s.First)+time.Millisecond) {
		return Span{}, false
	}
	for _, p := range cs.periods() {
		first, last := max(s.First.UnixMilli()-p.offset, p.first), min(s.Last.UnixMilli()-p.offset, p.last)
		switch {
		case first > min(last, p.used, history.Last.UnixMilli()) || last < history.First.UnixMilli():
			continue
		case !ok:
			cluster.First = time.UnixMilli(first)
		case first != cluster.Last.UnixMilli()+1:
			return Span{}, false
		}
		cluster.Last, ok = time.UnixMilli(last), true
	}
	return cluster, ok
}
