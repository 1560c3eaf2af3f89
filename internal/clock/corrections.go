package clock

import (
	"math"
	"slices"
	"time"
)

const (
	// MaxCorrections bounds a list of corrections. It is a constant of the format.
	MaxCorrections = 128
	// minSkew is above the offset that restarts leave in a cluster whose wall clocks are right.
	minSkew = 2 * time.Second
)

// Correction says that from the cluster time From on, the time of day is the cluster time plus Offset. All fields are
// in milliseconds.
type Correction struct {
	From   int64 `json:"from"`
	Offset int64 `json:"offset"`
	// Stopped is the cluster time of the last log entry before a restart of all nodes. It is 0 for a correction of a
	// running cluster.
	Stopped int64 `json:"stopped,omitzero"`
}

// Corrections is a list in the order of From. The offset before its first element is 0. No method changes the list.
type Corrections []Correction

// Newest returns the correction that is in force, or the zero value.
func (cs Corrections) Newest() Correction { return cs.at(len(cs) - 1) }

// at returns element i. The index -1 stands for the time before the first correction.
func (cs Corrections) at(i int) Correction {
	if i < 0 {
		return Correction{}
	}
	return cs[i]
}

// With returns the list with c, which must be later than all its elements. A full list loses the correction that is
// smallest for its age, so old times become inexact first.
func (cs Corrections) With(c Correction) Corrections {
	next := append(slices.Clone(cs), c)
	if len(next) <= MaxCorrections {
		return next
	}
	drop, least := 0, math.Inf(1)
	for i, old := range cs {
		weight := math.Abs(float64(old.Offset-cs.at(i-1).Offset)) / float64(c.From-old.From)
		if weight < least {
			drop, least = i, weight
		}
	}
	return slices.Delete(next, drop, drop+1)
}

// Until returns the corrections that were made by a cluster time.
func (cs Corrections) Until(cluster time.Time) Corrections {
	n := len(cs)
	for n > 0 && cs[n-1].From > cluster.UnixMilli() {
		n--
	}
	return cs[:n]
}

// Offset returns how far the time of day is ahead of the cluster clock after the newest correction.
func (cs Corrections) Offset() time.Duration {
	return time.Duration(cs.Newest().Offset) * time.Millisecond
}

// Skew is Offset in whole seconds, but it is 0 unless the wall clocks were wrong. It applies to expiry times and to the
// names of backups, which an ordinary restart must not change.
func (cs Corrections) Skew() time.Duration {
	if cs.Offset().Abs() < minSkew {
		return 0
	}
	// The half second that a restart adds to the offset must not change the result.
	return (cs.Offset() - time.Second/4).Round(time.Second)
}

// TimeOfDay converts a cluster time. The zero time stays zero.
func (cs Corrections) TimeOfDay(cluster time.Time) time.Time {
	return Shift(cluster, cs.Until(cluster).Offset())
}

// Shift adds d to t, unless t is zero. The result is after the start of 1970, which stored data takes for no time.
func Shift(t time.Time, d time.Duration) time.Time {
	if t.IsZero() || d == 0 {
		return t
	}
	return time.UnixMilli(max(1, t.Add(d).UnixMilli())).UTC()
}
