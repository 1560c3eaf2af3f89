package standby

import (
	"cmp"
	"context"
	"reflect"
	"time"

	"github.com/settkv/sett/internal/base/delays"
	"github.com/settkv/sett/internal/base/feature"
	"github.com/settkv/sett/internal/base/finding"
	"github.com/settkv/sett/internal/base/pair"
	"github.com/settkv/sett/kv"
)

// surveyPause is the time between two comparisons of the traits.
const surveyPause = 5 * time.Second

// assess returns the survey of src, and the findings about this cluster as its standby.
func (f *Follower) assess(ctx context.Context, src pair.Source) (pair.Survey, []kv.Finding, error) {
	members := f.cfg.Cluster.Traits(ctx) // first, because a standby closes after its source
	s, err := src.Survey(ctx)
	if err != nil {
		return s, nil, err
	}
	found := lacks(s.Traits, members)
	if s.Emulated {
		found = append(found, finding.New(finding.StandbyAtRisk, "",
			"the source is Sett, and etcd's API hides its expiry times, content types and tokens",
			"follow its HTTP port with --from, in an empty cluster"))
	}
	return s, found, ctx.Err()
}

// survey updates the findings, and repeats the source's last erasure. It also records the source's traits, so that a
// node which starts after the loss of the source can name the lacks before a forced switch.
func (j *job) survey(ctx context.Context) error {
	if j.rec.Traits != nil && !j.surveyed {
		j.view.assessed(lacks(*j.rec.Traits, j.cfg.Cluster.Traits(ctx)))
	}
	s, found, err := j.assess(ctx, j.src)
	j.surveyed = err == nil
	if err != nil {
		return err
	}
	j.view.assessed(found)
	// A new version of the record would end a copy.
	steady := checkCopy(j.record()) == nil && j.view.settled()
	if !steady || j.cfg.Cluster.Level() < feature.SourceSurveys {
		return nil
	}
	if err := j.store.Erase(ctx, j.rec.Version, s.Erased); err != nil || reflect.DeepEqual(j.rec.Traits, &s.Traits) {
		return err
	}
	return j.done(func(r *pair.Record) { r.Traits = &s.Traits })
}

// ifFit takes the step s, and fails if that begins a switch to a standby that can't replace its source.
func (f *Follower) ifFit(ctx context.Context, s kv.Switch, step action) error {
	verdict := func() error {
		if rec := f.record(); rec.Phase == kv.StandbyFollowing && !s.AllowUnfit {
			return mayReplace(rec.Source.Kind, f.view.lacks())
		}
		return nil
	}
	if s.Step == kv.SwitchForce && !s.AllowUnfit {
		if err := f.checkDelays(); err != nil {
			return err
		}
	}
	if s.Step == kv.SwitchDrain {
		if err := cmp.Or(f.renewProof(ctx, s.Back), verdict()); err != nil {
			return err
		}
	}
	if err := step(ctx); err != nil || s.Step != kv.SwitchCheck {
		return err
	}
	return verdict() // the check has renewed the findings
}

// checkDelays returns an error if this standby has copied delayed jobs that it would hand out at once. In a planned
// switch, the source checks that.
func (f *Follower) checkDelays() error {
	if rec := f.record(); !rec.IsStandby() || f.cfg.Cluster.Level() >= feature.Delays {
		return nil
	}
	queue, err := f.store.DelayedQueue()
	if err != nil || queue == "" {
		return err
	}
	return refuse("%s. If they may run now, give --allow-unfit", kv.AsError(delays.Refusal(queue)).Msg)
}
