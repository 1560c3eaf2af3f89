package standby

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/internal/health"
	"github.com/settkv/sett/kv"
)

// surveyPause is the time between two surveys.
const surveyPause = 5 * time.Second

// assess returns the survey of src, and the findings about this cluster as its standby. The view gets those too.
func (f *Follower) assess(ctx context.Context, src role.Source) (role.Survey, []kv.Finding, error) {
	members := f.cfg.Cluster.Traits(ctx) // first, because a standby closes after its source
	s, err := src.Survey(ctx)
	if err != nil {
		return s, nil, err
	}
	found := lacks(s.Traits, members)
	if s.Emulated {
		found = append(found, health.SourceEmulated.Of(""))
	}
	if ctx.Err() == nil {
		f.view.assessed(found)
	}
	return s, found, ctx.Err()
}

// survey updates the findings, repeats the source's last erasure, and keeps its members current.
func (j *job) survey(ctx context.Context) error {
	s, _, err := j.assess(ctx, j.src)
	// Storing the members changes the record, which restarts this job. That would abort a running copy, so wait for
	// its end.
	if err != nil || !j.view.settled() {
		return err
	}
	if checkCopy(j.record()) == nil {
		err = j.store.Erase(ctx, j.rec.Version, s.Erased)
	}
	return cmp.Or(j.learnMembers(ctx), err)
}

// learnMembers returns a verdict if the source's members have changed, and otherwise nil. Other tasks report a source
// that does not respond.
func (j *job) learnMembers(ctx context.Context) error {
	found, err := j.src.Members(ctx, j.rec.Members)
	known := slices.Concat(j.rec.Source.Endpoints, j.cfg.Cluster.Endpoints()) // two sites may use the same addresses
	found = slices.DeleteFunc(found, func(e string) bool { return slices.Contains(known, e) })
	slices.Sort(found)
	found = slices.Compact(found)
	found = found[:min(len(found), maxEndpoints)]
	if err == nil && ctx.Err() == nil && !slices.Equal(found, j.rec.Members) {
		return j.done(func(r *role.Record) { r.Members = found })
	}
	return nil
}
