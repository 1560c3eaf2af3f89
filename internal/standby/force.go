package standby

import (
	"cmp"
	"context"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/settkv/sett/internal/base/pair"
	"github.com/settkv/sett/internal/base/sleep"
	"github.com/settkv/sett/internal/base/sourcetls"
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
	lockoutAdvice = "a server at the old source's endpoints rejects the stored credentials" + checkAdvice
	expiredAdvice = "a server runs at the old source's endpoints, but a certificate has expired" + checkAdvice
	checkAdvice   = ": check whether it is the old source, because then BOTH CLUSTERS MAY TAKE WRITES, and its " +
		"members must stop"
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
	probing, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	g, probing := errgroup.WithContext(probing)
	for _, endpoint := range other.Endpoints {
		one := other
		one.Endpoints = []string{endpoint}
		g.Go(func() error {
			if !f.responds(probing, one) {
				return nil
			}
			return refuse("%s still responds, so two clusters could take writes: repair that cluster or the access to it, "+
				"and switch without --force; or stop all of its members first", endpoint)
		})
	}
	return cmp.Or(g.Wait(), ctx.Err())
}

func (f *Follower) responds(ctx context.Context, member kv.StandbySource) bool {
	src, err := f.cfg.Open(member, "")
	if err != nil {
		return false
	}
	defer src.Close()
	id, alive := src.Probe(ctx)
	return alive && id != f.cfg.Cluster.ID(member.Kind) // a proxy may lead here already
}

// watchLost notices the return of the source after a forced switch, and in the end drops its credentials. It does not
// fence the source: after a drill, that is the cluster with the clients.
func (f *Follower) watchLost(ctx context.Context, rec pair.Record) {
	defer f.returned.Store(nil)
	for ok := true; ok; ok = sleep.For(ctx, returnPause) {
		err := f.openSource(rec)
		if err == nil {
			_, err = f.sourceOf(rec).Head(ctx)
		}
		var advice *string
		if err == nil {
			advice = new(returnedAdvice)
		} else if isLockout(err) {
			advice = new(lockoutAdvice)
		} else if sourcetls.Expired(err) { // a certificate of another authority may be that of this cluster
			advice = new(expiredAdvice)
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
