package standby

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/settkv/sett/internal/base/pair"
	"github.com/settkv/sett/internal/base/sleep"
	"github.com/settkv/sett/kv"
)

// standbyPause is the pause between two looks at a standby that takes no writes. Each costs a TLS handshake, and they
// never end.
const standbyPause = 30 * time.Second

// rival has addresses at which no cluster must take writes beside this one.
type rival struct {
	pair.Watch
	// writes is the situation if one does. With pair.StandbyWrites any cluster counts, and otherwise only that of Watch.
	writes pair.Situation
}

func (r rival) place(endpoint string) place {
	return place{id: r.ID, endpoint: endpoint, rival: r.writes}
}

// rivals returns those of a cluster that takes writes.
func (f *Follower) rivals(rec pair.Record) (all []rival) {
	if rec.Phase == kv.StandbyNone && len(rec.Watches) > 0 { // each status asks, and self lists the members
		for _, w := range rec.Rivals(f.self()) {
			all = append(all, rival{w, pair.SiblingWrites})
		}
	}
	for _, w := range rec.StandbyPlaces() {
		all = append(all, rival{w, pair.StandbyWrites})
	}
	return all
}

// writingRivals returns the rivals that took writes at the last look.
func (f *Follower) writingRivals(rec pair.Record) []rival {
	all := f.rivals(rec)
	f.sights.mu.Lock()
	defer f.sights.mu.Unlock()
	return slices.DeleteFunc(all, func(r rival) bool {
		return !slices.ContainsFunc(r.Source.Endpoints, func(e string) bool { return f.sights.at[r.place(e)].Alive })
	})
}

// replacedStandbys looks at all standbys, and returns those at whose addresses a cluster takes writes. The sights can't
// tell that: they may be standbyPause old, and a standby has none as a rival while it is watched as an old side.
func (f *Follower) replacedStandbys(ctx context.Context) (ids []string) {
	var mu sync.Mutex
	var looks sync.WaitGroup
	next := f.record()
	next.Forget()
	for _, w := range next.StandbyPlaces() {
		for _, endpoint := range w.Source.Endpoints {
			looks.Go(func() {
				if f.takesWrites(ctx, w, endpoint, f.self().ProbeForOthers()) {
					mu.Lock()
					defer mu.Unlock()
					ids = append(ids, w.ID)
				}
			})
		}
	}
	looks.Wait()
	return ids
}

// watchRival keeps the sight of a rival until ctx ends. That is Alive only while the rival takes writes.
func (f *Follower) watchRival(ctx context.Context, r rival, endpoint string) {
	for pause := time.Duration(0); sleep.For(ctx, pause); {
		probe, quietPause := f.self().ProbeFor(r.ID), returnPause
		if r.writes == pair.StandbyWrites {
			probe, quietPause = f.self().ProbeForOthers(), standbyPause
		}
		writes := f.takesWrites(ctx, r.Watch, endpoint, probe)
		if ctx.Err() != nil {
			return
		}
		f.sights.mu.Lock()
		wrote := f.sights.at[r.place(endpoint)].Alive
		f.sights.at[r.place(endpoint)] = pair.Sight{Alive: writes}
		f.sights.mu.Unlock()
		if writes && !wrote {
			f.log.Error(r.writes.Advice(), "event", "standby-source-returned", "other", r.ID, "endpoint", endpoint)
		}
		pause = quietPause
		if writes {
			pause = returnPause
		}
	}
}
