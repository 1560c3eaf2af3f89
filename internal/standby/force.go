package standby

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/settkv/sett/internal/base/pair"
	"github.com/settkv/sett/internal/base/sleep"
	"github.com/settkv/sett/kv"
)

const (
	// probeTimeout is how long the other cluster must be silent to count as lost.
	probeTimeout = 3 * time.Second
	// After a forced switch, each node looks for the lost source every returnPause, until returnTime has passed.
	returnPause = 5 * time.Second
	returnTime  = 30 * 24 * time.Hour

	returnedAdvice = "the old source runs again after a forced switch, so BOTH CLUSTERS MAY TAKE WRITES: stop all its " +
		"members, and keep their data, because its newer writes are missing here"
	// A rejection by etcd's API does not name the cluster, and a proxy may lead to this one by now.
	unreadAdvice = "a server at the old source's endpoints rejects the stored credentials, has an invalid " +
		"certificate or lacks a quorum: check whether it is the old source, because then BOTH CLUSTERS MAY TAKE " +
		"WRITES, and its members must stop"
)

// force makes this cluster take writes, unless the other one responds. A standby without a copy shares no data with its
// source, so force only ends its following.
func (f *Follower) force(ctx context.Context) error {
	rec := f.record()
	if rec.Phase == kv.StandbyNone {
		return nil
	}
	_, err := f.errands.join(ctx, purpose{Step: kv.SwitchForce}, func(ctx context.Context) (pair.Fence, error) {
		if !rec.Copied && rec.Phase != kv.StandbyFenced {
			return pair.Fence{}, nil
		}
		return pair.Fence{}, f.checkLost(ctx, rec.Source)
	})
	if err != nil {
		return err
	}
	if err := f.store.Force(ctx, rec.Version); err != nil && f.record().Phase != kv.StandbyNone {
		return err
	}
	f.log.Warn("this cluster was forced to take writes; the other one must stay down", "event", "standby-forced",
		"other", rec.SourceID)
	return nil
}

// checkLost returns an error if a member of another cluster runs at any endpoint. Its id does not matter: a recovery
// gives the source a new one, and the source's clients write there.
func (f *Follower) checkLost(ctx context.Context, other kv.StandbySource) error {
	own := f.cfg.Cluster.ID(other.Kind) // a proxy may lead here already
	if endpoint := f.findMember(ctx, other, func(id string) bool { return id != own }); endpoint != "" {
		return refuse("%s still responds, so two clusters could take writes: repair that cluster or the access to it, "+
			"and switch without --force; or stop all of its members first", endpoint)
	}
	return ctx.Err()
}

// findMember returns an endpoint at which a server runs whose cluster id matches, or "". The id is "" if the server
// does not tell it.
func (f *Follower) findMember(ctx context.Context, other kv.StandbySource, matches func(id string) bool) string {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	found := make([]string, len(other.Endpoints))
	var probes sync.WaitGroup
	for i, endpoint := range other.Endpoints {
		one := other
		one.Endpoints = []string{endpoint}
		probes.Go(func() {
			if id, alive := f.probe(ctx, one); alive && matches(id) {
				found[i] = endpoint
				cancel()
			}
		})
	}
	probes.Wait()
	return cmp.Or(found...)
}

func (f *Follower) probe(ctx context.Context, member kv.StandbySource) (clusterID string, alive bool) {
	src, err := f.cfg.Open(member, "")
	if err != nil {
		return "", false
	}
	defer src.Close()
	return src.Probe(ctx)
}

// watchLost notices the return of the source after a forced switch, and in the end drops its credentials. It does not
// fence the source: after a drill, that is the cluster with the clients.
func (f *Follower) watchLost(ctx context.Context, rec pair.Record) {
	defer f.returned.Store(nil)
	mayBeSource := func(id string) bool { return id == "" || id == rec.SourceID }
	for ok := true; ok; ok = sleep.For(ctx, returnPause) {
		err := f.openSource(rec)
		if err == nil {
			_, err = f.sourceOf(rec).Head(ctx)
		}
		var advice *string
		if err == nil {
			advice = new(returnedAdvice)
		} else if f.findMember(ctx, rec.Source, mayBeSource) != "" {
			advice = new(unreadAdvice)
		}
		if old := f.returned.Swap(advice); advice != nil && (old == nil || *old != *advice) {
			f.log.Error(*advice, "event", "standby-source-returned", "other", rec.SourceID)
		}
		if err != nil && time.Since(rec.Forced) > returnTime {
			_ = f.update(ctx, func(r *pair.Record) error { // the next round tries again
				r.Forced = time.Time{}
				return nil
			})
		}
	}
}
