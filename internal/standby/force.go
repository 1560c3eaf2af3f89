package standby

import (
	"cmp"
	"context"
	"errors"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/settkv/sett/internal/base/pair"
	"github.com/settkv/sett/kv"
)

// probeTimeout is how long a member of the other cluster must be silent to count as lost.
const probeTimeout = 3 * time.Second

// force makes this cluster take writes, unless the other one responds. A standby without a copy shares no data with its
// source, so force only ends its following.
func (f *Follower) force(ctx context.Context) error {
	err := f.update(ctx, func(r *pair.Record) error {
		if r.IsStandby() {
			r.NoteAddress(f.self().ID, f.cfg.Cluster.LeaderEndpoint())
		}
		return nil
	})
	if err != nil {
		return err
	}
	for {
		rec := f.record()
		// The follower may change the record meanwhile, for example because it has learned of a sibling.
		if err := f.forceAt(ctx, rec); !errors.Is(err, kv.ErrConflict) || f.record().Version == rec.Version {
			return err
		}
	}
}

func (f *Follower) forceAt(ctx context.Context, rec pair.Record) error {
	if rec.Phase == kv.StandbyNone {
		return nil
	}
	_, err := f.errands.join(ctx, purpose{Step: kv.SwitchForce}, func(ctx context.Context) (pair.Fence, error) {
		if !rec.Copied && rec.Phase != kv.StandbyFenced {
			return pair.Fence{}, nil
		}
		return pair.Fence{}, f.checkLost(ctx, rec)
	})
	if err != nil {
		return err
	}
	return f.takeWrites(ctx, rec)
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
func (f *Follower) checkOtherIsNoWriter(ctx context.Context, rec pair.Record) error {
	const advice = "stop all members of that cluster first, or keep it and see sett standby status"
	g, probing := errgroup.WithContext(ctx)
	for _, endpoint := range rec.Way().Endpoints {
		g.Go(func() error {
			switch s := f.look(probing, only(rec.Source, endpoint)); {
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
	return cmp.Or(g.Wait(), ctx.Err())
}

func (f *Follower) takeWrites(ctx context.Context, rec pair.Record) error {
	if err := f.store.Force(ctx, rec.Version); err != nil && f.record().Phase != kv.StandbyNone {
		return err
	}
	f.log.Warn("this cluster was forced to take writes; keep all clients away from the other one",
		"event", "standby-forced", "other", rec.SourceID)
	return nil
}

// checkLost returns an error if a member of another cluster runs at any known endpoint, or if a sibling takes writes.
func (f *Follower) checkLost(ctx context.Context, rec pair.Record) error {
	advice := "repair that cluster or the access to it, and switch without --force; or stop all of its members first"
	if rec.Phase == kv.StandbyFenced {
		advice = "sett standby status names the ways on"
	}
	g, probing := errgroup.WithContext(ctx)
	for _, endpoint := range rec.Way().Endpoints {
		g.Go(func() error {
			if !rec.MayForce(f.cfg.Cluster.ID(rec.Source.Kind), f.look(probing, only(rec.Source, endpoint))) {
				return refuse("%s still responds, so two clusters could take writes: %s", endpoint, advice)
			}
			return nil
		})
	}
	for _, w := range rec.Rivals(f.self()) {
		for _, endpoint := range w.Source.Endpoints {
			if w.ID != rec.SourceID {
				g.Go(func() error { return f.checkRival(probing, w, endpoint) })
			}
		}
	}
	return cmp.Or(g.Wait(), ctx.Err())
}

// only returns src with one endpoint.
func only(src kv.StandbySource, endpoint string) kv.StandbySource {
	src.Endpoints = []string{endpoint}
	return src
}

func (f *Follower) look(ctx context.Context, at kv.StandbySource) pair.Sight {
	src, err := f.cfg.Open(at, "")
	if err != nil {
		return pair.Sight{}
	}
	defer src.Close()
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	return src.Look(ctx)
}
