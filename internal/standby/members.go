package standby

import (
	"context"
	"slices"
	"time"

	"github.com/settkv/sett/internal/base/feature"
	"github.com/settkv/sett/internal/base/pair"
	"github.com/settkv/sett/internal/base/sleep"
	"github.com/settkv/sett/kv"
)

// membersPause is the pause between two reads of the source's members.
const membersPause = 5 * time.Second

// learnMembers returns a verdict if the source's members have changed, and otherwise nil. Other tasks report a source
// that does not respond.
func (j *job) learnMembers(ctx context.Context) error {
	if j.cfg.Cluster.Level() < feature.Watches {
		return nil
	}
	found, err := j.src.Members(ctx, j.rec.Members)
	known := slices.Concat(j.rec.Source.Endpoints, j.cfg.Cluster.Endpoints()) // two sites may use the same addresses
	found = slices.DeleteFunc(found, func(e string) bool { return slices.Contains(known, e) })
	slices.Sort(found)
	found = slices.Compact(found)
	found = found[:min(len(found), maxEndpoints)]
	if err == nil && ctx.Err() == nil && !slices.Equal(found, j.rec.Members) {
		return j.done(func(r *pair.Record) { r.Members = found })
	}
	return nil
}

// trackMembers keeps the members current. It pauses during a copy, which a verdict would end.
func (j *job) trackMembers(ctx context.Context) error {
	for ok := true; ok; ok = sleep.For(ctx, membersPause) {
		verdict := j.learnMembers(ctx)
		var st kv.StandbyStatus
		j.view.fill(&st)
		if verdict != nil && st.Copy == nil {
			return verdict
		}
	}
	return ctx.Err()
}

// learnAndFollow is like follow. It learns the members before a copy, so that any of them can supply it. It
// also learns the siblings, because the standby can be forced as soon as it has the copy.
func (j *job) learnAndFollow(ctx context.Context) error {
	if !j.rec.Copied || j.rec.Recopy {
		if verdict := j.learnMembers(ctx); verdict != nil {
			return verdict
		}
		if verdict := j.learnSiblings(ctx); verdict != nil {
			return verdict
		}
	}
	return j.follow(ctx)
}
