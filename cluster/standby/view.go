package standby

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/internal/clock"
	"github.com/settkv/sett/internal/manifest"
	"github.com/settkv/sett/kv"
)

// maxHeads bounds the heads that the standby has not reached. Leaving some out only overstates the lag.
const maxHeads = 1024

// head says that the source had no revision above rev at a time.
type head struct {
	at  time.Time
	rev kv.Revision
}

// problem is the last error of a task that has failed since a time.
type problem struct {
	text  string
	since time.Time
}

// view has what a node knows about its standby besides the record.
type view struct {
	mu sync.Mutex
	// began is when this node learned that it is part of a standby. The standby has all changes up to current.
	began, current time.Time
	heads          []head
	sourceRevision kv.Revision
	progress       kv.StandbyCopy
	copies         bool
	problems       [tasks]problem
	// found is the result of the last comparison of the traits.
	found []kv.Finding
	// fenced is when this node learned that its cluster is fenced.
	fenced time.Time
	// had is the time of the newest revision when the job began, and behind the last ended span of notable lag.
	had    time.Time
	behind clock.Span
}

// begin forgets the last job. It keeps the lag, which a change of the leader must not reset. age is that of the newest
// revision.
func (v *view) begin(rec role.Record, age time.Duration) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.had = time.Now().Add(-age)
	v.problems, v.copies = [tasks]problem{}, false
	if rec.Phase != kv.StandbyFenced {
		v.fenced = time.Time{}
	} else if v.fenced.IsZero() {
		v.fenced = time.Now()
	}
	switch {
	case !rec.IsStandby():
		v.began, v.current = time.Time{}, time.Time{}
		v.heads, v.sourceRevision = nil, 0
		v.found = nil
	case v.began.IsZero():
		v.began = time.Now()
	}
	if rec.Stopped != "" || rec.Recopy { // these revisions are of another history
		v.heads, v.sourceRevision = nil, 0
	}
}

func (v *view) sawRevision(rev kv.Revision) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.sourceRevision = max(v.sourceRevision, rev)
}

func (v *view) assessed(found []kv.Finding) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.found = found
}

// lacks returns a copy of the last argument of assessed.
func (v *view) lacks() []kv.Finding {
	v.mu.Lock()
	defer v.mu.Unlock()
	return slices.Clone(v.found)
}

// sawHead records the source's response rev to a request of the time asked. own is the standby's revision.
func (v *view) sawHead(asked time.Time, rev, own kv.Revision) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.heads = append(v.heads[:min(len(v.heads), maxHeads-1)], head{asked, rev})
	v.reachLocked(own)
}

func (v *view) reachLocked(own kv.Revision) {
	v.heads = slices.DeleteFunc(v.heads, func(h head) bool {
		if h.rev <= own && h.at.After(v.current) {
			v.behind = v.behindLocked(time.Now())
			v.current = h.at
		}
		return h.rev <= own
	})
}

// lastBehind returns the last span of notable lag of a standby at revision own. It has no end while it lasts.
func (v *view) lastBehind(own kv.Revision) clock.Span {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.reachLocked(own)
	return v.behindLocked(time.Time{})
}

// behindLocked returns behind, or the span that lasts now with the given end.
func (v *view) behindLocked(end time.Time) clock.Span {
	first := slices.MaxFunc([]time.Time{v.current, v.had}, time.Time.Compare)
	if time.Since(first) <= manifest.FarBehind {
		return v.behind
	}
	if first.Before(v.behind.Last) { // the standby is still catching up
		first = v.behind.First
	}
	return clock.Span{First: first, Last: end}
}

// lag returns the age of the oldest change that a standby at revision own may lack. Only a response lowers it.
func (v *view) lag(rec role.Record, own kv.Revision) time.Duration {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.reachLocked(own)
	switch {
	case rec.Phase == kv.StandbyFenced && !v.fenced.IsZero():
		return time.Since(v.fenced)
	case !rec.IsStandby() || rec.Phase == kv.StandbyDrained || rec.Phase == kv.StandbyPromoting:
	case !v.current.IsZero():
		return time.Since(v.current)
	case rec.Comparison != nil:
		return time.Since(rec.Comparison.Time).Abs()
	case !v.began.IsZero():
		return time.Since(v.began)
	}
	return 0
}

// settled reports whether the lag is measured, and no copy is in progress.
func (v *view) settled() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return !v.current.IsZero() && !v.copies
}

// copying records the progress of a copy, or with nil its end.
func (v *view) copying(c *kv.StandbyCopy) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.copies = c != nil
	if v.copies {
		v.progress = *c
	}
}

// report sets the problem of t, or clears it if err is nil.
func (v *view) report(t task, err error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	p := &v.problems[t]
	if err == nil {
		*p = problem{}
		return
	}
	if p.text == "" {
		p.since = time.Now()
	}
	p.text = fmt.Sprintf("the standby could not %s, and keeps trying: %s", t, cause(err))
}

// problem returns the most important problem and its age, or "".
func (v *view) problem() (string, time.Duration) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, p := range v.problems {
		if p.text != "" {
			return p.text, time.Since(p.since)
		}
	}
	return "", 0
}

// fill sets the source's revision and the progress of a copy.
func (v *view) fill(st *kv.StandbyStatus) {
	v.mu.Lock()
	defer v.mu.Unlock()
	st.SourceRevision = v.sourceRevision
	if v.copies {
		st.Copy = new(v.progress)
	}
}
