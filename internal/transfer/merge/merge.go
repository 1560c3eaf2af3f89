package merge

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/base/delays"
	"github.com/settkv/sett/internal/base/jobkey"
	"github.com/settkv/sett/internal/transfer"
	"github.com/settkv/sett/internal/transfer/format"
	"github.com/settkv/sett/internal/transfer/merge/compare"
	"github.com/settkv/sett/kv"
)

var actions = [...]transfer.Action{
	compare.Added: transfer.Add, compare.Changed: transfer.Change, compare.Deleted: transfer.Delete,
}

// Job is one comparison, with the changes that follow from it.
type Job struct {
	Client  *client.Client
	Source  transfer.Source
	Options transfer.Options
	Found   transfer.Found
}

// run is a Job in progress.
type run struct {
	Job
	cluster kv.ClusterInfo
	skew    time.Duration // by which the cluster's clock is ahead
	index   *compare.Index
	base    *base // nil unless both sides may have changed since a common state

	result   transfer.Changes
	planned  bool // there is something to write
	expiring bool // a put of the bulk load has an expiry, so the cluster may have skipped it
	// The numbers of added jobs, of missing keys that a client created first, and of conflicts for lack of history.
	jobs, spared, unproven uint64
	// alike counts the keys that both sites have changed to the same value.
	alike      uint64
	firstAlike string
}

// Run reads the source once, and again if it has anything to write. The result's warnings are valid with an error too.
func (j Job) Run(ctx context.Context) (transfer.Changes, error) {
	r := &run{Job: j}
	err := r.open(ctx)
	if r.index != nil {
		defer r.index.Close()
	}
	if err == nil {
		err = r.compare(ctx)
	}
	if err == nil && r.planned {
		err = r.write(ctx)
	}
	r.warnOfCounts()
	return r.result, err
}

// open gathers the facts about the cluster, and indexes the source.
func (r *run) open(ctx context.Context) (err error) {
	r.cluster, err = r.Client.Cluster(ctx)
	if err != nil {
		return err
	}
	if now, err := r.Client.Now(ctx); err == nil { // an old node can't tell its time
		r.skew = time.Until(now)
	}
	var first kv.BackupHeader
	err = r.Source.Read(ctx, func(b kv.Backup) (err error) {
		first = b.Header()
		b = delays.Checked(b, r.Options.Keys(), r.cluster.FeatureLevel)
		r.index, err = compare.Open(ctx, b, r.Options.Keys(), r.fits)
		return err
	})
	switch {
	case err != nil || r.Options.Mode != transfer.Merge:
	case r.Source.Describe().Format == format.Sett:
		r.base, err = r.findBase(ctx, first)
	case r.Source.Describe().Format == format.Etcd:
		r.base, err = r.baseOfSnapshot(ctx)
	}
	return err
}

func (r *run) now() time.Time { return time.Now().Add(r.skew) }

func (r *run) compare(ctx context.Context) (err error) {
	if r.Options.Mode == transfer.Merge {
		return r.compareNamed(ctx)
	}
	missingOnly := r.Options.Mode == transfer.AddMissing
	scan := client.ScanOptions{KeysOnly: missingOnly}
	r.result.Revision, err = r.join(ctx, scan, func(e *compare.Entry, live *kv.Item) error {
		kind := e.Differ(live, r.now())
		if live != nil || kind == compare.Added {
			r.result.Compared++
		}
		if live != nil && missingOnly {
			return nil
		}
		return r.plan(e, live, kind)
	})
	return err
}

// join visits all keys of the range on both sides, and returns the cluster's revision.
func (r *run) join(ctx context.Context, o client.ScanOptions, visit compare.Visitor) (kv.Revision, error) {
	s, err := r.Client.Scan(ctx, r.Options.Keys(), o)
	if err != nil {
		return 0, err
	}
	defer s.Close()
	return s.Revision(), r.index.Join(func() (*kv.Item, error) {
		if !s.Next(ctx) {
			return nil, s.Err()
		}
		return new(s.Item()), nil
	}, visit)
}

// plan decides to remove a difference.
func (r *run) plan(e *compare.Entry, live *kv.Item, kind compare.Kind) error {
	if kind == compare.Same {
		return nil
	}
	if err := r.checkLimits(e, kind); err != nil {
		return err
	}
	if r.Options.DryRun {
		r.found(e.Key, actions[kind])
		return nil
	}
	r.planned = true
	return r.index.Plan(e, live, kind)
}

// found reports the outcome for a key.
func (r *run) found(key string, a transfer.Action) {
	if _, directory, _ := jobkey.Split(key); directory == jobkey.Jobs && a == transfer.Add {
		r.jobs++
	}
	r.result.Count(a)
	r.Found(key, a)
}

func (r *run) write(ctx context.Context) error {
	apply, compared := r.load, r.result.Revision
	if r.base != nil || r.Options.Mode == transfer.AddMissing {
		apply = r.applyGuarded
	}
	switch err := r.Source.Read(ctx, func(b kv.Backup) error { return apply(ctx, r.index.Changes(ctx, b)) }); {
	case errors.Is(err, compare.ErrChanged):
		return fmt.Errorf("%w, so the cluster may have only some of its keys; "+
			"stop the source's writers, and run the command again", err)
	case transfer.IsUnreadable(err):
		return fmt.Errorf("%w; some keys may be restored already, so run the command again", err)
	case err != nil || r.Options.Mode != transfer.Replace:
		return transfer.BadData(err)
	}
	return r.checkWriters(ctx, compared)
}

// load applies the changes without conditions.
func (r *run) load(ctx context.Context, changes iter.Seq2[compare.Change, error]) error {
	res, err := r.Client.LoadChanges(ctx, func(yield func(client.Change, error) bool) {
		for c, err := range changes {
			r.expiring = r.expiring || !c.Item.ExpiresAt.IsZero()
			if !yield(client.Change{Item: c.Item, Delete: c.Kind == compare.Deleted}, err) {
				return
			}
		}
	})
	if err != nil {
		return err
	}
	r.result.Revision = res.Revision
	return r.index.Planned(func(key string, kind compare.Kind) { r.found(key, actions[kind]) })
}

func (r *run) warnOfCounts() {
	warn := func(text string, n uint64) {
		if n > 0 {
			r.result.Warn(fmt.Sprintf(text, n))
		}
	}
	warn("%d keys are skipped, because they had a lease or were claims of jobs; sett restore keeps leased keys",
		r.result.Skipped)
	warn("%d jobs of queues come back and will run again, even if they were finished and their results stay", r.jobs)
	warn("%d missing keys were created by other clients meanwhile, and keep their values", r.spared)
	warn("%d absent keys count as conflicts, because this cluster may have deleted them: a compaction, a restore "+
		"or a recovery has cut its history since the backup's base; sett restore --missing-only adds them from a full "+
		"backup", r.unproven)
	if r.alike > 0 {
		r.result.Warn(fmt.Sprintf("%d keys, such as %q, have got the same value at both sites; unless an earlier import "+
			"did that, a counter among them lacks the old site's increments", r.alike, r.firstAlike))
	}
}
