package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/format"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/jobkey"
	"github.com/settkv/sett/snapshot/restore"
)

var actions = [...]restore.Action{
	Added: restore.Add, Changed: restore.Change, Deleted: restore.Delete,
}

// run is one comparison in progress, with the changes that follow from it.
type run struct {
	Client  *client.Client
	Source  restore.Source
	Options restore.Options
	Found   restore.Found

	cluster kv.ClusterInfo
	skew    time.Duration // by which the cluster's clock is ahead
	index   *Index
	base    *base // nil unless both sides may have changed since a common state

	result   restore.Changes
	matched  bool // the range has a key of the source, which only in a merge may be deleted
	planned  bool // there is something to write
	expiring bool // a put of the bulk load has an expiry, so the cluster may have skipped it
	// The numbers of added jobs, of missing keys that a client created first, and of conflicts for lack of history.
	jobs, spared, unproven uint64
	// alike counts the keys that both sites have changed to the same value.
	alike      uint64
	firstAlike string
}

// Merge implements restore.Merger. Unless the source loads itself, Merge reads it once, and again if it has anything to
// write. The result's messages are valid with an error too.
func (c Cluster) Merge(
	ctx context.Context, from restore.Source, o restore.Options, found restore.Found,
) (restore.Changes, error) {
	if bulk, ok := from.(loader); ok && o.Bulk() {
		return bulk.Load(ctx, c.Client)
	}
	r := &run{Client: c.Client, Source: from, Options: o, Found: found}
	err := r.open(ctx)
	if r.index != nil {
		defer r.index.Close()
	}
	if err == nil {
		err = r.compare(ctx)
	}
	if err == nil && r.jobs > 0 {
		r.result.Object(fmt.Sprintf("%d jobs of queues would come back and run again, even if they were finished", r.jobs))
	}
	if err == nil {
		err = cmp.Or(r.checkPrefix(), r.Options.Refuse(r.result.Messages))
	}
	if err == nil && r.planned {
		err = r.write(ctx)
	}
	r.noteCounts()
	return r.result, err
}

// open gathers the facts about the cluster, and indexes the source.
func (r *run) open(ctx context.Context) (err error) {
	r.cluster, err = r.Client.Cluster(ctx)
	if err != nil {
		return err
	}
	if now, err := r.Client.Now(ctx); err == nil { // a proxy may withhold that route
		r.skew = time.Until(now)
	}
	var first kv.BackupHeader
	err = r.Source.Read(ctx, func(b kv.Backup) (err error) {
		first = b.Header()
		r.index, err = OpenIndex(ctx, b, r.Options.Keys(), r.fits)
		return err
	})
	switch {
	case err != nil || r.Options.Mode != restore.Merge:
	case r.Source.Describe().Format == format.Sett:
		r.base, err = r.findBase(ctx, first)
	case r.Source.Describe().Format == format.Etcd:
		r.base, err = r.baseOfSnapshot(ctx)
	}
	return err
}

func (r *run) now() time.Time { return time.Now().Add(r.skew) }

func (r *run) compare(ctx context.Context) error {
	if r.Options.Mode == restore.Merge {
		return r.compareNamed(ctx)
	}
	missingOnly := r.Options.Mode == restore.AddMissing
	scan := client.ScanOptions{KeysOnly: missingOnly}
	return r.join(ctx, scan, func(e *Entry, live *kv.Item) error {
		r.matched = r.matched || !e.Deleted
		kind := e.Differ(live, r.now())
		if live != nil || kind == Added {
			r.result.Compared++
		}
		if live != nil && missingOnly {
			return nil
		}
		return r.plan(ctx, e, live, kind)
	})
}

// countJob counts the added jobs from the first on that the cluster may have finished, by the rule of a bulk load. With
// a base such jobs are conflicts, and the preview of a switch must not refuse what the switch accepts.
func (r *run) countJob(ctx context.Context, key string, kind Kind) error {
	if kind != Added || !jobkey.IsJob(key) || r.result.Revision == 1 || r.base != nil || r.Options.Switches() {
		return nil
	}
	if r.jobs == 0 {
		if h, err := r.Client.History(ctx, key, client.HistoryOptions{Limit: 1}); err != nil || !h.MayHaveEnded() {
			return err
		}
	}
	r.jobs++
	return nil
}

// checkPrefix refuses a prefix that selects no key of the source. Only a forced restore empties such a prefix.
func (r *run) checkPrefix() error {
	o := r.Options
	switch {
	case o.Prefix == "" || r.matched:
		return nil
	case o.Mode != restore.Replace || r.result.Compared == 0:
		return restore.NoMatch(o.Prefix, "")
	case !o.Force:
		return restore.NoMatch(o.Prefix, fmt.Sprintf("; to delete the cluster's %d, give --force", r.result.Compared))
	}
	return nil
}

// join visits all keys of the range on both sides. It first sets the result's revision, unless it has one.
func (r *run) join(ctx context.Context, o client.ScanOptions, visit Visitor) error {
	s, err := r.Client.Scan(ctx, r.Options.Keys(), o)
	if err != nil {
		return err
	}
	defer s.Close()
	r.result.Revision = cmp.Or(r.result.Revision, s.Revision())
	return r.index.Join(func() (*kv.Item, error) {
		if !s.Next(ctx) {
			return nil, s.Err()
		}
		return new(s.Item()), nil
	}, visit)
}

// plan decides to remove a difference.
func (r *run) plan(ctx context.Context, e *Entry, live *kv.Item, kind Kind) error {
	if kind == Same {
		return nil
	}
	if err := r.checkLimits(e, kind); err != nil {
		return err
	}
	if err := r.countJob(ctx, e.Key, kind); err != nil {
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
func (r *run) found(key string, a restore.Action) {
	r.result.Count(a)
	r.Found(key, a)
}

func (r *run) write(ctx context.Context) error {
	apply, compared := r.load, r.result.Revision
	if r.base != nil || r.Options.Mode == restore.AddMissing {
		apply = r.applyGuarded
	}
	switch err := r.Source.Read(ctx, func(b kv.Backup) error { return apply(ctx, b) }); {
	case errors.Is(err, ErrChanged):
		return fmt.Errorf("%w, so the cluster may have only some of its keys; "+
			"stop the source's writers, and run the command again", err)
	case restore.IsUnreadable(err):
		return fmt.Errorf("%w; some keys may be restored already, so run the command again", err)
	case err != nil || r.Options.Mode != restore.Replace:
		return restore.BadData(err)
	}
	return r.checkWriters(ctx, compared)
}

// load applies the changes without conditions.
func (r *run) load(ctx context.Context, source kv.Backup) error {
	res, err := r.Client.ImportChanges(ctx, restore.Sequence(func(send func(client.Change) error) error {
		return r.index.Changes(ctx, source, func(c Change) error {
			r.expiring = r.expiring || !c.Item.ExpiresAt.IsZero()
			return send(client.Change{Item: c.Item, Delete: c.Kind == Deleted})
		})
	}), client.ImportOptions{Force: true}) // the comparison has checked the jobs
	if err != nil {
		return err
	}
	r.result.Revision = res.Revision
	return r.index.Planned(func(key string, kind Kind) { r.found(key, actions[kind]) })
}

func (r *run) noteCounts() {
	note := func(text string, n uint64) {
		if n > 0 {
			r.result.Note(fmt.Sprintf(text, n))
		}
	}
	note("%d keys are skipped, because they had a lease or were claims of jobs; sett restore keeps leased keys",
		r.result.Skipped)
	note("%d missing keys were created by other clients meanwhile, and keep their values", r.spared)
	note("%d absent keys count as conflicts, because this cluster may have deleted them: a compaction, a restore "+
		"or a recovery has cut its history since the backup's base; sett restore --missing-only adds them from a full "+
		"backup", r.unproven)
	if r.alike > 0 {
		r.result.Warn(fmt.Sprintf("%d keys, such as %q, have got the same value at both sites; unless an earlier import "+
			"did that, a counter among them lacks the old site's increments", r.alike, r.firstAlike))
	}
}
