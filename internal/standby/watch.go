package standby

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/settkv/sett/internal/base/feature"
	"github.com/settkv/sett/internal/base/pair"
	"github.com/settkv/sett/internal/base/sleep"
	"github.com/settkv/sett/kv"
)

const (
	// Each node looks at each watched endpoint every returnPause. A silent site that is to be fenced gets fencePause,
	// because it takes writes from its return until then.
	returnPause = 2 * time.Second
	fencePause  = 250 * time.Millisecond
	// returnTime is the age from which a watch ends, unless it has a finding.
	returnTime = 30 * 24 * time.Hour
)

// place is an endpoint of a watch, or of a rival.
type place struct {
	id, endpoint string
	since        int64
	rival        pair.Situation
}

func placeOf(w pair.Watch, endpoint string) place {
	return place{id: w.ID, endpoint: endpoint, since: w.Since.UnixMilli()}
}

// sights has this node's last sight of each place.
type sights struct {
	mu sync.Mutex
	at map[place]pair.Sight
}

// watchAll looks at the clusters that rec watches, until ctx ends. Each endpoint has its own goroutine, so that a
// silent one delays no fence.
func (f *Follower) watchAll(ctx context.Context, rec pair.Record) {
	var watchers sync.WaitGroup
	defer watchers.Wait()
	current := map[place]bool{}
	for _, w := range rec.Watched() {
		for _, endpoint := range w.Source.Endpoints {
			current[placeOf(w, endpoint)] = true
			watchers.Go(func() { f.watch(ctx, rec, w, endpoint) })
		}
	}
	for _, r := range f.rivals(rec) {
		for _, endpoint := range r.Source.Endpoints {
			current[r.place(endpoint)] = true
			watchers.Go(func() { f.watchRival(ctx, r, endpoint) })
		}
	}
	f.sights.mu.Lock()
	defer f.sights.mu.Unlock()
	maps.DeleteFunc(f.sights.at, func(p place, _ pair.Sight) bool { return !current[p] })
}

func (f *Follower) watch(ctx context.Context, rec pair.Record, w pair.Watch, endpoint string) {
	var pause time.Duration
	if rec.FencedBy(w.ID) {
		pause = time.Second // most switches end sooner
	}
	for began, told := time.Now(), false; sleep.For(ctx, pause); {
		s := f.look(ctx, only(w.Source, endpoint))
		if rec.ShouldFence(f.revision(), w, s) {
			switch err := f.fenceOld(ctx, rec, w, endpoint); {
			case err == nil:
				s.Phase, s.Partner = kv.StandbyFenced, f.cfg.Cluster.ID(kv.SourceSett)
			case errors.Is(err, pair.ErrUnfenced):
				w.Fence = 0
			case ctx.Err() == nil && f.warnings.Allow("fence"):
				f.log.Warn("the old source could not be fenced; retrying", "other", w.ID, "error", err)
			}
		} else if !told && rec.ShouldSupersede(f.cfg.Cluster.ID(kv.SourceSett), w, s) {
			err := f.fenceOld(ctx, rec, w, endpoint)
			told = err == nil || errors.Is(err, kv.ErrConflict) || errors.Is(err, kv.ErrForbidden)
		}
		if ctx.Err() != nil {
			return
		}
		now := f.noteSight(rec, w, endpoint, s)
		allSeen := time.Since(began) > 2*probeTimeout // each endpoint of w has had the time to respond
		expired := allSeen && time.Since(w.Since) > returnTime && !slices.Contains(f.situations(rec), pair.SiblingWrites)
		f.conclude(ctx, rec, w, now == pair.Rejoined || now == pair.Quiet && expired)
		pause = returnPause
		if w.Fence != 0 && s.ID == "" && !s.Rejects {
			pause = fencePause
		}
	}
}

// conclude ends w if it is over, and otherwise applies its sights. After a failure, the next round tries again.
func (f *Follower) conclude(ctx context.Context, rec pair.Record, w pair.Watch, over bool) {
	all := f.sightsOf(w)
	_ = f.update(ctx, func(r *pair.Record) error {
		switch {
		case r.Version != rec.Version:
		case over:
			r.EndWatch(w.ID)
		case r.MissesRevocations(f.cfg.Cluster.ID(kv.SourceSett), w, all) && f.cfg.Cluster.Level() >= feature.Watches:
			r.LockedOut = true
		}
		return nil
	})
}

// sightsOf returns the last sight of each endpoint of w that has one.
func (f *Follower) sightsOf(w pair.Watch) (all []pair.Sight) {
	f.sights.mu.Lock()
	defer f.sights.mu.Unlock()
	for _, endpoint := range w.Source.Endpoints {
		if s, seen := f.sights.at[placeOf(w, endpoint)]; seen {
			all = append(all, s)
		}
	}
	return all
}

// noteSight stores s, and returns the situation of w. It logs a new one.
func (f *Follower) noteSight(rec pair.Record, w pair.Watch, endpoint string, s pair.Sight) pair.Situation {
	f.sights.mu.Lock()
	defer f.sights.mu.Unlock()
	before := f.situationLocked(rec, w)
	f.sights.at[placeOf(w, endpoint)] = s
	now := f.situationLocked(rec, w)
	if now != before && now > pair.Rejoined {
		f.log.Error(now.Advice(), "event", "standby-source-returned", "other", w.ID, "endpoint", endpoint)
	}
	return now
}

func (f *Follower) situationLocked(rec pair.Record, w pair.Watch) (worst pair.Situation) {
	for _, endpoint := range w.Source.Endpoints {
		worst = max(worst, rec.Judge(f.cfg.Cluster.ID(w.Source.Kind), w, f.sights.at[placeOf(w, endpoint)]))
	}
	return worst
}

// situations returns those of the watched clusters that need an operator, the highest first.
func (f *Follower) situations(rec pair.Record) (all []pair.Situation) {
	if writing := f.writingRivals(rec); len(writing) > 0 { // a sibling comes first, and is often a standby too
		all = append(all, writing[0].writes)
	}
	f.sights.mu.Lock()
	defer f.sights.mu.Unlock()
	for _, w := range rec.Watched() {
		if s := f.situationLocked(rec, w); s > pair.Rejoined {
			all = append(all, s)
		}
	}
	if rec.Unconfirmed {
		all = append(all, pair.Unconfirmed)
	}
	if rec.Restored {
		all = append(all, pair.Restored)
	}
	slices.Sort(all)
	slices.Reverse(all)
	return slices.Compact(all)
}

// watchAdvice describes the highest situation, or returns "".
func (f *Follower) watchAdvice(rec pair.Record) string {
	if all := f.situations(rec); len(all) > 0 {
		return all[0].Advice()
	}
	return ""
}

// fenceOld raises the fence of w. The old side gets its own credentials as the way back, because this cluster has
// copied its tokens.
func (f *Follower) fenceOld(ctx context.Context, rec pair.Record, w pair.Watch, endpoint string) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	// A node without a quorum must not fence: the watch may have ended, and its cluster can't take the writes.
	if err := f.store.CatchUp(ctx); err != nil {
		return err
	}
	if f.record().Version != rec.Version {
		return errMoved
	}
	src, err := f.cfg.Open(only(w.Source, endpoint), w.ID)
	if err != nil {
		return err
	}
	defer src.Close()
	back := w.Source
	back.Endpoints = f.cfg.Cluster.Endpoints()
	raise := src.Fence
	if old, ok := src.(pair.OldSource); ok {
		raise = old.Supersede
	}
	_, err = raise(ctx, pair.Fence{Standby: f.cfg.Cluster.ID(kv.SourceSett), Number: w.Fence, Back: &back})
	return err
}

// forget ends all watches, and so drops their credentials. It also drops the siblings, and the standbys at whose
// addresses a cluster takes writes.
func (f *Follower) forget(ctx context.Context) error {
	replaced := f.replacedStandbys(ctx)
	return f.update(ctx, func(r *pair.Record) error {
		for _, writing := range f.writingRivals(*r) {
			r.DropStandby(writing.ID)
		}
		for _, id := range replaced {
			r.DropStandby(id)
		}
		r.Forget()
		return nil
	})
}
