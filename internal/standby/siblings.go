package standby

import (
	"context"
	"reflect"

	"github.com/settkv/sett/internal/base/feature"
	"github.com/settkv/sett/internal/base/pair"
	"github.com/settkv/sett/internal/base/sleep"
	"github.com/settkv/sett/kv"
)

// self describes this cluster.
func (f *Follower) self() pair.Sibling {
	return pair.Sibling{ID: f.cfg.Cluster.ID(kv.SourceSett), Endpoints: f.cfg.Cluster.Endpoints()}
}

// askSiblings names this cluster to its source, and returns the change of the record that the response demands.
func (j *job) askSiblings(ctx context.Context) (meet func(*pair.Record), err error) {
	meet = func(*pair.Record) {}
	src, can := j.src.(pair.SiblingSource)
	if !can {
		return meet, nil
	}
	self := j.self()
	family, err := src.Siblings(ctx, self)
	if err != nil || j.cfg.Cluster.Level() < feature.Watches {
		return meet, err
	}
	return func(r *pair.Record) { r.Meet(self.ID, family) }, nil
}

// learnSiblings returns a verdict if the siblings have changed, and otherwise nil.
func (j *job) learnSiblings(ctx context.Context) error {
	meet, _ := j.askSiblings(ctx) // other tasks report a source that does not respond
	next := j.rec
	meet(&next)
	if reflect.DeepEqual(next, j.rec) {
		return nil
	}
	return j.done(meet)
}

// trackSiblings keeps the siblings current. Like trackMembers, it has no verdict during a copy. The first pauses are
// short, because a source that has just taken the writes enrolls no standby until its switch has ended.
func (j *job) trackSiblings(ctx context.Context) error {
	for pause := switchPause; ctx.Err() == nil; pause = min(2*pause, membersPause) {
		verdict := j.learnSiblings(ctx)
		var st kv.StandbyStatus
		j.view.fill(&st)
		if verdict != nil && st.Copy == nil {
			return verdict
		}
		sleep.For(ctx, pause)
	}
	return ctx.Err()
}

// confirm ends the situations pair.Unconfirmed and pair.Restored.
func (f *Follower) confirm(ctx context.Context) error { return f.update(ctx, (*pair.Record).Confirm) }

// noteRestore begins the situation pair.Restored.
func (f *Follower) noteRestore(ctx context.Context) error {
	return f.update(ctx, func(r *pair.Record) error {
		r.NoteRestore()
		return nil
	})
}

// takesWrites reports whether the cluster that p means takes writes at an endpoint of w.
func (f *Follower) takesWrites(ctx context.Context, w pair.Watch, endpoint string, p pair.Probe) bool {
	src, err := f.cfg.Open(only(w.Source, endpoint), w.ID)
	if err != nil {
		return false
	}
	defer src.Close()
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	sibling, ok := src.(pair.SiblingSource)
	return ok && sibling.TakesWrites(ctx, p)
}

// checkRival returns an error if the rival w forbids a forced switch.
func (f *Follower) checkRival(ctx context.Context, w pair.Watch, endpoint string) error {
	if !f.takesWrites(ctx, w, endpoint, f.self().ProbeFor(w.ID)) {
		return nil
	}
	if w.ID == f.cfg.Cluster.ID(kv.SourceSett) {
		return refuse("this cluster and the one at %s come from the same disks, and that one takes writes already: "+
			"stop all of its members first. If it has other clients, run sett standby forget", endpoint)
	}
	return refuse("another standby of the source, the cluster %.64s at %s, takes writes already: run sett standby "+
		"follow with its endpoints, or stop all of its members first. If it has other clients, run sett standby forget",
		w.ID, endpoint)
}
