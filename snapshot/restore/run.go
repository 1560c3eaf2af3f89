package restore

// A replacement has one order: limits, keys, users, switch. The limits come first, because the keys may need them and a
// quota is cheap to set on an empty directory. The keys are loaded where no client reads them. The users take effect
// with the switch, so protected keys are never open, and a failure leaves the old users beside the old keys.
//
// For example, a backup with max-value-bytes of 8 MiB, a million keys and 3 tokens is restored, and its last file turns
// out to be truncated. The cluster has taken the limit and most keys by then. It drops those keys, has never seen the
// tokens, and Run sets the limit back. The same command can run again with the same credentials.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/settkv/sett/internal/format"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/setup"
)

// revertTimeout bounds setting the limits back after a failure.
const revertTimeout = 10 * time.Second

// Job is one transfer. Call Plan and then Run, or Do for both.
type Job struct {
	Source      Source
	Destination Destination
	Options     Options
	Report      Reporter
	// Found gets the keys that differ, unless all data is replaced at once. It may be nil.
	Found Found

	shown  Messages
	limits *Limits // those that the job has set, or tried to
}

// Result is the outcome of a job. It has Restored if all data was replaced, and otherwise Changes.
type Result struct {
	Restored kv.Restored
	Changes  Changes
}

// Live is a Source that clients may change while it is read.
type Live interface {
	// Newest returns the revision that the source has reached by now.
	Newest() (kv.Revision, error)
}

// Do plans and runs the job, and asks nobody.
func (j *Job) Do(ctx context.Context) (Result, error) {
	p, err := j.Plan(ctx)
	if err != nil {
		return Result{}, err
	}
	return j.Run(ctx, p)
}

// Plan gathers the facts, decides, and reports the plan's messages. It changes nothing.
func (j *Job) Plan(ctx context.Context) (*Plan, error) {
	j.Options = j.Options.For(j.Source.Describe())
	o := j.Options
	from := j.Source.Describe()
	if o.Bulk() && !o.Confirm && from.Format == format.JSON && !from.protected() && !from.HasJobs {
		return Decide(from, State{}, o) // no rule looks at the destination, so the load stays a single request
	}
	to, err := j.Destination.Describe(ctx, o)
	if err != nil {
		return nil, err
	}
	// The last file may have the newest setup. Single keys are readable at once, so their refusal can't wait for it.
	needsSetup := o.Setup != KeysOnly || !o.Switches() && !to.RequiresTokens && !o.AllowOpen
	if j.Source.Describe().Unread && o.Rereads() && needsSetup {
		if _, err := ReadAll(ctx, j.Source, kv.Range{}); err != nil {
			return nil, fmt.Errorf("nothing was changed: %w", err)
		}
	}
	p, err := Decide(j.Source.Describe(), to, o)
	if errors.Is(err, ErrKeysDiffer) {
		c, failed := j.compare(ctx, nil)
		to.SameKeys = failed == nil && c.Added+c.Changed+c.Deleted == 0
		p, err = Decide(j.Source.Describe(), to, o)
	}
	j.show(p.Before)
	return p, err
}

// Preview finds the keys that the plan would change. It gives the messages and the refusals that need a whole reading.
func (j *Job) Preview(ctx context.Context, p *Plan, found Found) (Changes, error) {
	c, err := j.compare(ctx, found)
	j.show(c.Messages)
	if err == nil {
		_, err = j.revise(p)
	}
	return c, cmp.Or(err, p.Refuse(c.Messages))
}

// Run carries out a plan of the job.
func (j *Job) Run(ctx context.Context, p *Plan) (res Result, err error) {
	if p.Bulk() && p.From.HasJobs && !p.Force { // the node would refuse them only after the keys before them
		if _, err := j.Preview(ctx, p, nil); err != nil {
			return res, err
		}
	}
	switch {
	case p.DryRun:
		res.Changes, err = j.Preview(ctx, p, j.Found)
		return res, err
	case p.Switches():
		res.Restored, err = j.replace(ctx, p)
	default:
		res.Changes, err = j.merge(ctx, p.Options, j.Found)
		j.show(res.Changes.Messages)
	}
	if err != nil {
		return res, err
	}
	final, _ := Decide(j.Source.Describe(), p.To, p.Options) // the data is there, so only the messages count
	j.show(final.After)
	return res, j.checkCopy(ctx, p)
}

func (j *Job) replace(ctx context.Context, p *Plan) (res kv.Restored, err error) {
	users := func(ctx context.Context) (*Users, error) {
		if p.From.Setup == j.Source.Describe().Setup {
			return p.Users, nil
		}
		newer, err := j.revise(p)
		if err != nil {
			return nil, err
		}
		return newer.Users, j.setLimits(ctx, newer.Limits)
	}
	check := func() error {
		if p.From.Unread { // a later file may be protected
			if _, err := j.revise(p); err != nil {
				return err
			}
		}
		if err := j.laterWrites(); err != nil {
			return RefusalError{text: fmt.Sprintf("nothing was changed: %v; stop its clients and run the command again, or "+
				"let a standby follow it. To go on without those writes, give --force", err)}
		}
		return nil
	}
	err = j.setLimits(ctx, p.Limits)
	if err == nil {
		res, err = j.Destination.Replace(ctx, Replacement{Source: j.Source, Plan: p, Users: users, Check: check})
	}
	if err != nil && j.limits != nil && !p.Offline && !j.revertLimits(ctx, p.To, err) {
		err = fmt.Errorf("%w; the backup's settings and quotas may be in force: run the command again, "+
			"with an administrator's token of the backup's cluster if it asks for one", err)
	}
	return res, err
}

// revise decides again, with all that was read of the source since p was made.
func (j *Job) revise(p *Plan) (*Plan, error) {
	newer, err := Decide(j.Source.Describe(), p.To, p.Options)
	j.show(newer.Before)
	return newer, err
}

// setLimits gives the destination limits, which may be nil. They replace those that the job has set so far.
func (j *Job) setLimits(ctx context.Context, to *Limits) error {
	if to == nil {
		return nil
	}
	limiter, ok := j.Destination.(Limiter)
	if !ok {
		return Usage("this destination takes neither settings nor quotas")
	}
	var have []kv.DirectoryQuota
	if j.limits != nil {
		have = j.limits.Quotas
	}
	j.limits = to
	if err := limiter.SetSettings(ctx, to.Settings); err != nil {
		return fmt.Errorf("restore the settings: %w; no key was restored", err)
	}
	for _, q := range setup.QuotaChanges(have, to.Quotas) {
		if err := limiter.SetQuota(ctx, q); err != nil && !errors.Is(err, kv.ErrNotFound) { // none to delete
			return fmt.Errorf("restore the quota of %q: %w; no key was restored", q.Directory, err)
		}
	}
	return nil
}

// revertLimits gives the destination its own limits again, unless the replacement may have succeeded. It reports
// whether it has.
func (j *Job) revertLimits(ctx context.Context, was State, cause error) bool {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), revertTimeout)
	defer cancel()
	e, ok := errors.AsType[*kv.Error](cause)
	if !ok || e.Outcome != kv.OutcomeUnknown {
		cause = j.setLimits(ctx, &Limits{Settings: was.Cluster.Settings, Quotas: was.Quotas})
	}
	return cause == nil
}

func (j *Job) compare(ctx context.Context, found Found) (Changes, error) {
	o := j.Options
	if o.Offline { // the destination is empty
		puts, err := ReadAll(ctx, j.Source, o.Keys())
		if err == nil && puts == 0 && o.Prefix != "" {
			err = NoMatch(o.Prefix, "")
		}
		return Changes{Loaded: puts}, err
	}
	o.DryRun = true
	return j.merge(ctx, o, found)
}

func (j *Job) merge(ctx context.Context, o Options, found Found) (Changes, error) {
	m, ok := j.Destination.(Merger)
	if !ok {
		return Changes{}, Usage("this destination can only be replaced as a whole")
	}
	if found == nil {
		found = func(string, Action) {}
	}
	return m.Merge(ctx, j.Source, o, found)
}

// laterWrites returns an error if a Live source has writes that its last reading lacks, unless the job is forced.
func (j *Job) laterWrites() error {
	live, ok := j.Source.(Live)
	if !ok || j.Options.Force {
		return nil
	}
	read := j.Source.Describe().Header.Revision
	switch newest, err := live.Newest(); {
	case err != nil:
		return fmt.Errorf("it is unknown whether etcd was written to during the import: %w", err)
	case newest > read:
		return fmt.Errorf("etcd went on from revision %d to %d during the import", read, newest)
	}
	return nil
}

// checkCopy returns an error if a finished job lacks writes of a Live source. Those outside the prefix don't count.
func (j *Job) checkCopy(ctx context.Context, p *Plan) error {
	later := j.laterWrites()
	if later == nil {
		return nil
	}
	if !p.Switches() {
		c, err := j.compare(ctx, nil)
		if err == nil && c.Added+c.Changed+c.Deleted == 0 {
			return nil
		}
	}
	return fmt.Errorf("the cluster has taken the keys, but may lack the last writes: %w; "+
		"stop its clients, and import again with --replace", later)
}

// show reports the messages that the user has not seen yet. It leaves an objection to the refusal, if there is one.
func (j *Job) show(messages Messages) {
	for _, m := range messages {
		switch {
		case slices.Contains(j.shown, m):
			continue
		case m.Kind == Warning:
			j.Report.Warn(m.Text)
		case m.Kind == Note:
			j.Report.Note(m.Text)
		case j.Options.Force:
			j.Report.Note("--force accepts this: " + m.Text)
		case j.Options.DryRun:
			j.Report.Note("without --dry-run this needs --force: " + m.Text)
		}
		j.shown = append(j.shown, m)
	}
}
