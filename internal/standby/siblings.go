package standby

import (
	"context"
	"reflect"

	"github.com/settkv/sett/internal/base/feature"
	"github.com/settkv/sett/internal/base/pair"
	"github.com/settkv/sett/internal/base/sleep"
	"github.com/settkv/sett/kv"
)

// trackSiblings names this cluster to its source, and records the other standbys. Like trackMembers, it has no verdict
// during a copy.
func (j *job) trackSiblings(ctx context.Context) error {
	src, can := j.src.(pair.SiblingSource)
	for ok := can; ok; ok = sleep.For(ctx, membersPause) {
		self := pair.Sibling{ID: j.cfg.Cluster.ID(kv.SourceSett), Endpoints: j.cfg.Cluster.Endpoints()}
		all := j.rec.SiblingsWith(src.Siblings(ctx, self))
		var st kv.StandbyStatus
		j.view.fill(&st)
		mayRecord := ctx.Err() == nil && st.Copy == nil && j.cfg.Cluster.Level() >= feature.Watches
		if mayRecord && !reflect.DeepEqual(all, j.rec.Siblings) {
			return j.done(func(r *pair.Record) { r.Siblings = all })
		}
	}
	<-ctx.Done()
	return ctx.Err()
}

// takesWrites reports whether the rival w takes writes at the endpoint.
func (f *Follower) takesWrites(ctx context.Context, w pair.Watch, endpoint string) bool {
	src, err := f.cfg.Open(only(w.Source, endpoint), w.ID)
	if err != nil {
		return false
	}
	defer src.Close()
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	sibling, ok := src.(pair.SiblingSource)
	return ok && sibling.TakesWrites(ctx, w.ID)
}

// checkRival returns an error if the rival w forbids a forced switch.
func (f *Follower) checkRival(ctx context.Context, w pair.Watch, endpoint string) error {
	if !f.takesWrites(ctx, w, endpoint) {
		return nil
	}
	return refuse("another standby of the source, the cluster %.64s at %s, takes writes already: run sett standby "+
		"follow with its endpoints, or stop all of its members first. If it has other clients, run sett standby forget",
		w.ID, endpoint)
}

// watchedRivals returns the rivals of a cluster that takes writes.
func watchedRivals(rec pair.Record) []pair.Watch {
	if rec.Phase != kv.StandbyNone {
		return nil
	}
	return rec.Rivals()
}

// watchRival keeps the sight of a rival until ctx ends. That is Alive only while the rival takes writes.
func (f *Follower) watchRival(ctx context.Context, w pair.Watch, endpoint string) {
	for ok := true; ok; ok = sleep.For(ctx, returnPause) {
		writes := f.takesWrites(ctx, w, endpoint)
		if ctx.Err() != nil {
			return
		}
		f.sights.mu.Lock()
		wrote := f.sights.at[placeOf(w, endpoint)].Alive
		f.sights.at[placeOf(w, endpoint)] = pair.Sight{Alive: writes}
		f.sights.mu.Unlock()
		if writes && !wrote {
			f.log.Error(pair.SiblingWrites.Advice(), "event", "standby-source-returned", "other", w.ID, "endpoint", endpoint)
		}
	}
}
