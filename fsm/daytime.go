package fsm

import (
	"cmp"
	"fmt"
	"time"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/internal/clock"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/kv"
)

// metaCorrections names the metadata with the corrections of the time of day. It needs the fourth feature level.
const metaCorrections = "corrections"

// EncodeCorrection encodes a command that sets the time of day, which was timeOfDay at the time cluster.
func EncodeCorrection(cluster, timeOfDay time.Time) []byte {
	return command.Clock{Cluster: codec.Millis(cluster), TimeOfDay: codec.Millis(timeOfDay)}.Encode()
}

// EncodeRestart encodes the first command after a restart of all nodes. It joins EncodeLead and EncodeCorrection.
func EncodeRestart(cluster, timeOfDay time.Time) []byte {
	return command.Clock{Cluster: codec.Millis(cluster), TimeOfDay: codec.Millis(timeOfDay), Restart: true}.Encode()
}

// correct applies command.KindClock.
//
// Invariant (clock forwards): a correction of a running cluster leaves the cluster clock alone, so nothing ends early.
func (b *batch) correct(c command.Clock) Result {
	s, m := &b.f.state, b.f.metadata
	next := clock.Correction{Offset: int64(c.TimeOfDay) - int64(c.Cluster)}
	if c.Restart {
		next.Stopped = int64(s.Clock)
		b.lead(c.Cluster)
	}
	next.From = int64(s.Clock)
	if next.From > m.corrections.Newest().From { // otherwise the leader's next comparison repeats it
		m.corrections = m.corrections.With(next)
		b.set(metaCorrections, codec.EncodeJSON(m.corrections))
	}
	return Result{}
}

// KeepsTimeOfDay reports whether the feature level allows corrections.
func (rd *Reader) KeepsTimeOfDay() bool { return rd.pub.Load().Level >= feature.TimeOfDay }

// Corrections returns the corrections of the time of day, for this module.
func (rd *Reader) Corrections() clock.Corrections { return rd.pub.Load().corrections }

// TimeOfDay returns the time of the majority of the wall clocks. If ClusterTime is not ok, TimeOfDay isn't either, and
// returns the time of the last entry.
func (rd *Reader) TimeOfDay() (now time.Time, ok bool) {
	p := rd.pub.Load()
	ms, ok := rd.clock.Now()
	return clock.Shift(codec.TimeOf(max(ms, p.Clock)), p.corrections.Offset()), ok
}

// tokenTime converts a cluster time for the comparison with the expiry of a token, which is a time of day.
func (m *metadata) tokenTime(ms uint64) time.Time {
	return clock.Shift(codec.TimeOf(ms), m.corrections.Skew())
}

// Of returns the attribution of a revision with its time of day.
func (t *timeline) Of(rev kv.Revision) (kv.Attribution, error) {
	a, err := t.Attributions.Of(rev)
	a.Time = t.corrections.TimeOfDay(a.Time)
	return a, err
}

// now returns the cluster time, or that of the commit if this node knows none.
func (t *timeline) now() (now time.Time, ok bool) {
	ms, ok := t.rd.clock.Now()
	return codec.TimeOf(max(ms, t.Image.State.Clock)), ok
}

// history returns the cluster times from the oldest revision that has a time up to the present.
func (t *timeline) history() (clock.Span, error) {
	if n := len(t.replaced); n > 0 {
		return t.rd.timelineOf(t.replaced[n-1]).history()
	}
	s := &t.Image.State
	oldest, err := t.Attributions.Of(min(max(s.Compact, mvcc.FirstRevision+1), s.Rev))
	now, _ := t.now()
	return clock.Span{First: oldest.Time, Last: now}, err
}

// clusterTime converts a time of day. It fails if the readings of that time have different revisions.
func (t *timeline) clusterTime(at time.Time) (time.Time, error) {
	if len(t.corrections) == 0 {
		return at, nil
	}
	history, err := t.history()
	if err != nil {
		return at, err
	}
	times := t.corrections.Readings(at, history.First, history.Last)
	readings := make([]clock.Reading, len(times))
	for i, cluster := range times {
		rev, err := t.RevisionAt(codec.Millis(cluster))
		if err != nil {
			return at, err
		}
		readings[i] = clock.Reading{Cluster: cluster, Result: fmt.Sprintf("revision %d", rev)}
	}
	if err := t.corrections.CheckAlike(at, readings); err != nil {
		return at, kv.Errorf(kv.CodeInvalidArgument, "%v", err)
	}
	return times[0], nil
}

// past is like clusterTime, but it rejects a time in the future.
func (t *timeline) past(at time.Time) (time.Time, error) {
	cluster, err := t.clusterTime(at)
	if now, ok := t.now(); err == nil && ok && cluster.After(now.Add(clockSlack)) {
		err = kv.Errorf(kv.CodeInvalidArgument,
			"%s is in the future, the cluster's time is %s; check the date and the time zone",
			at.Format(time.RFC3339), t.corrections.TimeOfDay(now).In(at.Location()).Format(time.RFC3339))
	}
	return cluster, err
}

// span converts the times of q. A missing one stays zero.
func (t *timeline) span(q *kv.Selection) (clock.Span, error) {
	history, err := t.history()
	s, ok := t.corrections.Unit(clock.Span{First: q.Since, Last: q.Until}, history)
	if ok || err != nil {
		return s, err
	}
	if !q.Since.IsZero() {
		s.First, err = t.past(q.Since)
	}
	if err == nil && !q.Until.IsZero() {
		s.Last, err = t.clusterTime(q.Until)
	}
	return s, cmp.Or(err, s.Check())
}

// bound narrows f to the revisions between the times of q.
func (t *timeline) bound(f *mvcc.Filter, q *kv.Selection) error {
	s, err := t.span(q)
	if err == nil && !q.Since.IsZero() {
		f.From, err = t.RevisionAt(codec.Millis(s.First.Add(-time.Millisecond)))
		f.From++
	}
	if err == nil && !q.Until.IsZero() {
		f.To, err = t.RevisionAt(codec.Millis(s.Last))
	}
	return err
}
