package standby

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/internal/wait"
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

// place is an endpoint of a watch.
type place struct {
	id, endpoint string
	since        int64
}

func placeOf(w role.Watch, endpoint string) place {
	return place{id: w.ID, endpoint: endpoint, since: w.Since.UnixMilli()}
}

// sights has this node's last sight of each place.
type sights struct {
	mu sync.Mutex
	at map[place]role.Sight
}

// watchAll looks at the clusters that rec watches, until ctx ends. Each endpoint has its own goroutine, so that a
// silent one delays no fence.
func (f *Follower) watchAll(ctx context.Context, rec role.Record) {
	var watchers sync.WaitGroup
	defer watchers.Wait()
	current := map[place]bool{}
	for _, w := range rec.Watched() {
		for _, endpoint := range w.Source.Endpoints {
			current[placeOf(w, endpoint)] = true
			watchers.Go(func() { f.watch(ctx, rec, w, endpoint) })
		}
	}
	f.sights.mu.Lock()
	defer f.sights.mu.Unlock()
	maps.DeleteFunc(f.sights.at, func(p place, _ role.Sight) bool { return !current[p] })
}

func (f *Follower) watch(ctx context.Context, rec role.Record, w role.Watch, endpoint string) {
	var pause time.Duration
	if rec.FencedBy(w.ID) {
		pause = time.Second // most switches end sooner
	}
	for began := time.Now(); wait.For(ctx, pause); {
		s := f.look(ctx, only(w.Source, endpoint))
		if rec.ShouldFence(f.revision(), w, s) {
			switch err := f.fenceOld(ctx, rec, w, endpoint); {
			case err == nil:
				s.Phase, s.Partner = kv.StandbyFenced, f.cfg.Cluster.ID(kv.SourceSett)
			case errors.Is(err, role.ErrUnfenced):
				w.Fence = 0
			case ctx.Err() == nil && f.warnings.Allow("fence"):
				f.log.Warn("the old source could not be fenced; retrying", "other", w.ID, "error", err)
			}
		}
		if ctx.Err() != nil {
			return
		}
		now := f.noteSight(rec, w, endpoint, s)
		allSeen := time.Since(began) > 2*probeTimeout // each endpoint of w has had the time to respond
		expired := allSeen && time.Since(w.Since) > returnTime
		f.conclude(ctx, rec, w, now == role.Quiet && expired)
		pause = returnPause
		if w.Fence != 0 && s.ID == "" && !s.Rejects {
			pause = fencePause
		}
	}
}

// conclude ends w if it is over, and otherwise applies its sights. After a failure, the next round tries again.
func (f *Follower) conclude(ctx context.Context, rec role.Record, w role.Watch, over bool) {
	all := f.sightsOf(w)
	_ = f.update(ctx, func(r *role.Record) error {
		switch {
		case r.Version != rec.Version:
		case over:
			r.EndWatch(w.ID)
		case r.MissesRevocations(f.cfg.Cluster.ID(kv.SourceSett), w, all):
			r.LockedOut = true
		}
		return nil
	})
}

// sightsOf returns the last sight of each endpoint of w that has one.
func (f *Follower) sightsOf(w role.Watch) (all []role.Sight) {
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
func (f *Follower) noteSight(rec role.Record, w role.Watch, endpoint string, s role.Sight) role.Situation {
	f.sights.mu.Lock()
	defer f.sights.mu.Unlock()
	before := f.situationLocked(rec, w)
	f.sights.at[placeOf(w, endpoint)] = s
	now := f.situationLocked(rec, w)
	if now != before && now != role.Quiet {
		f.log.Error(now.Advice(), "event", "standby-source-returned", "other", w.ID, "endpoint", endpoint)
	}
	return now
}

func (f *Follower) situationLocked(rec role.Record, w role.Watch) (worst role.Situation) {
	for _, endpoint := range w.Source.Endpoints {
		worst = max(worst, rec.Judge(f.cfg.Cluster.ID(w.Source.Kind), w, f.sights.at[placeOf(w, endpoint)]))
	}
	return worst
}

// situations returns those of the watched clusters that need an operator, the highest first.
func (f *Follower) situations(rec role.Record) (all []role.Situation) {
	f.sights.mu.Lock()
	defer f.sights.mu.Unlock()
	for _, w := range rec.Watched() {
		if s := f.situationLocked(rec, w); s != role.Quiet {
			all = append(all, s)
		}
	}
	slices.Sort(all)
	slices.Reverse(all)
	return slices.Compact(all)
}

// watchAdvice describes the highest situation, or returns "".
func (f *Follower) watchAdvice(rec role.Record) string {
	if all := f.situations(rec); len(all) > 0 {
		return all[0].Advice()
	}
	return ""
}

// fenceOld raises the fence of w. The old side gets its own credentials as the way back, because this cluster has
// copied its tokens.
func (f *Follower) fenceOld(ctx context.Context, rec role.Record, w role.Watch, endpoint string) error {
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
	self := f.cfg.Cluster.ID(kv.SourceSett)
	_, err = src.Fence(ctx, role.Fence{Standby: self, Number: w.Fence, Back: &back, Superseded: true})
	return err
}

func (f *Follower) forget(ctx context.Context) error {
	return f.update(ctx, func(r *role.Record) error {
		r.Forget()
		return nil
	})
}
