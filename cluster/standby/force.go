package standby

import (
	"cmp"
	"context"
	"errors"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/kv"
)

// probeTimeout is how long a member of the other cluster must be silent to count as lost.
const probeTimeout = 3 * time.Second

// force makes this cluster take writes, unless the other one responds. A standby without a copy shares no data with its
// source, so force only ends its following.
func (f *Follower) force(ctx context.Context) error {
	for {
		rec := f.record()
		// The follower may change the record meanwhile, for example because it has learned of a member.
		if err := f.forceAt(ctx, rec); !errors.Is(err, kv.ErrConflict) || f.record().Version == rec.Version {
			return err
		}
	}
}

func (f *Follower) forceAt(ctx context.Context, rec role.Record) error {
	switch rec.Phase {
	case kv.StandbyNone:
		return f.activate(ctx)
	case kv.StandbyFenced:
		return refuse("%s", f.watchAdvice(rec))
	}
	_, err := f.checks.join(ctx, purpose{Step: kv.SwitchForce}, func(ctx context.Context) (role.Fence, error) {
		if !rec.Copied {
			return role.Fence{}, nil
		}
		return role.Fence{}, f.checkLost(ctx, rec)
	})
	if err != nil {
		return err
	}
	return f.takeWrites(ctx, rec)
}

// activate makes a cluster without a phase pass /readyz?active. An empty one is never the site to go on with.
func (f *Follower) activate(ctx context.Context) error {
	if f.store.Active() || f.revision() <= 1 {
		return nil
	}
	err := f.update(ctx, func(r *role.Record) error {
		r.Restored = false // it counts below feature.ActiveBit
		return nil
	})
	if err != nil {
		return err
	}
	return f.store.Force(ctx, f.record().Version)
}

// liftFence makes a fenced source take writes, unless it sees that the other cluster does.
func (f *Follower) liftFence(ctx context.Context) error {
	switch rec := f.record(); rec.Phase {
	case kv.StandbyNone:
		return nil
	case kv.StandbyFenced:
		if err := f.checkOtherIsNoWriter(ctx, rec); err != nil {
			return err
		}
		return f.takeWrites(ctx, rec)
	}
	return refuse("this cluster is a standby, and not fenced: sett standby switch makes it take writes")
}

// checkOtherIsNoWriter returns an error if a member of the cluster that has raised the fence responds as a writer. A
// server that hangs or rejects the credentials may be one. Others don't count, because a lost standby may return empty.
func (f *Follower) checkOtherIsNoWriter(ctx context.Context, rec role.Record) error {
	const advice = "stop all members of that cluster first, or keep it and see sett standby status"
	return f.checkEndpoints(ctx, rec, func(endpoint string, s role.Sight) error {
		switch {
		case s.Phase != kv.StandbyNone:
		case s.ID == rec.SourceID:
			return refuse("%s takes writes, so two clusters would: %s", endpoint, advice)
		case s.Rejects:
			return refuse("%s rejects this cluster's credentials, and may take writes: %s", endpoint, advice)
		case s.Failing == rec.SourceID:
			return refuse("%s takes writes once it has a leader, so two clusters would: %s", endpoint, advice)
		case s.Hangs:
			return refuse("%s accepts connections but is silent, so it may be a paused writer: stop that process, "+
				"or the proxy at that address", endpoint)
		}
		return nil
	})
}

func (f *Follower) takeWrites(ctx context.Context, rec role.Record) error {
	if err := f.store.Force(ctx, rec.Version); err != nil && f.record().Phase != kv.StandbyNone {
		return err
	}
	f.log.Warn("this cluster was forced to take writes; keep all clients away from the other one",
		"event", "standby-forced", "other", rec.SourceID)
	return nil
}

// checkLost returns an error if a member of another cluster runs at any known endpoint.
func (f *Follower) checkLost(ctx context.Context, rec role.Record) error {
	const advice = "repair that cluster or the access to it, and switch without --force; or stop all of its members first"
	return f.checkEndpoints(ctx, rec, func(endpoint string, s role.Sight) error {
		if !rec.MayForce(f.cfg.Cluster.ID(rec.Source.Kind), s) {
			return refuse("%s still responds, so two clusters could take writes: %s", endpoint, advice)
		}
		return nil
	})
}

// checkEndpoints looks at all known endpoints of the other cluster at once, and returns the first error of check.
func (f *Follower) checkEndpoints(ctx context.Context, rec role.Record, check func(string, role.Sight) error) error {
	g, probing := errgroup.WithContext(ctx)
	for _, endpoint := range rec.Way().Endpoints {
		g.Go(func() error { return check(endpoint, f.look(probing, only(rec.Source, endpoint))) })
	}
	return cmp.Or(g.Wait(), ctx.Err())
}

// only returns src with one endpoint.
func only(src kv.StandbySource, endpoint string) kv.StandbySource {
	src.Endpoints = []string{endpoint}
	return src
}

func (f *Follower) look(ctx context.Context, at kv.StandbySource) role.Sight {
	src, err := f.cfg.Open(at, "")
	if err != nil {
		return role.Sight{}
	}
	defer src.Close()
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	return src.Look(ctx)
}
