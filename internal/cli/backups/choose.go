package backups

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/backup/target"
	"github.com/settkv/sett/internal/base/input"
	"github.com/settkv/sett/internal/storage/archive"
	"github.com/settkv/sett/kv"
)

const (
	// emptyRevision is the revision of a cluster that has never had a key.
	emptyRevision kv.Revision = 1
	// countTimeout bounds the reading of a cluster's changes, which only serves to show its number of keys.
	countTimeout = 10 * time.Second
)

// chooser selects one of the clusters that have used a target.
type chooser struct {
	Moment
	target target.Target
	secret *backup.Secret
	into   destination
}

// candidate is a cluster at a target, with the plan of its newest state or else the error of that plan.
type candidate struct {
	*archive.Archive
	newest *archive.Plan
	err    error
}

// choose returns the archive of the only cluster that the user can mean. Otherwise its error describes all.
func (c chooser) choose(ctx context.Context, ids []string) (*archive.Archive, error) {
	named := slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return !strings.HasPrefix(id, c.Cluster) })
	if len(named) == 1 {
		return c.open(ctx, named[0])
	}
	var all []candidate
	for _, id := range ids {
		a, err := c.open(ctx, id)
		if err != nil {
			return nil, err
		}
		newest, err := a.Plan(ctx, time.Time{})
		all = append(all, candidate{a, newest, err})
	}
	if len(named) == 0 {
		return nil, fmt.Errorf("no cluster's id begins with %q; the target has:%s", c.Cluster, c.describe(ctx, all))
	}
	own := slices.IndexFunc(all, func(o candidate) bool { return o.Cluster == c.into.id })
	if c.Cluster == "" && own >= 0 && c.meansOwn(ctx, all[own], all) {
		return all[own].Archive, nil
	}
	used := slices.DeleteFunc(slices.Clone(all), c.isEmpty)
	if c.Cluster == "" && len(used) == 1 {
		return used[0].Archive, nil
	}
	return nil, fmt.Errorf("choose one of the target's clusters with --from-cluster:%s", c.describe(ctx, all))
}

func (c chooser) open(ctx context.Context, id string) (*archive.Archive, error) {
	a, err := archive.Open(ctx, archive.Series{Target: c.target, Cluster: id}, c.secret)
	if err == nil {
		a.ReadCorrections(ctx)
	}
	return a, err
}

// isEmpty reports whether a cluster has nothing to restore. The running one may have keys that it hasn't saved yet.
func (c chooser) isEmpty(o candidate) bool {
	if o.Cluster == c.into.id {
		return c.into.revision <= emptyRevision
	}
	return o.err == nil && o.newest.End.Revision <= emptyRevision
}

// meansOwn reports whether the user plainly means the running cluster's own backups.
//
// Clients may write to the empty replacement of a lost cluster. A restore of those few keys would pass for the rescue.
// So without a time, the full backup must continue the revisions of all older clusters, as it does after their restore.
func (c chooser) meansOwn(ctx context.Context, own candidate, all []candidate) bool {
	p, err := c.plan(ctx, own.Archive)
	if err != nil || p.End.Revision <= emptyRevision {
		return false
	}
	if !c.At.IsZero() {
		return true
	}
	full, err := readHeader(ctx, c.target, p.Full.Name(), c.secret)
	began, _ := own.Extent()
	return err == nil && !slices.ContainsFunc(all, func(o candidate) bool {
		first, _ := o.Extent()
		older := o.Cluster != own.Cluster && !o.TimeOfDay(first).After(own.TimeOfDay(began))
		return older && (o.err != nil || o.newest.End.Revision > full.Revision)
	})
}

// describe lists the clusters with their times and their numbers of keys.
func (c chooser) describe(ctx context.Context, all []candidate) string {
	var items []string
	for _, o := range all {
		first, last := o.Extent()
		text := fmt.Sprintf("saved from %s to %s, %s",
			input.FormatTime(o.TimeOfDay(first).Local()), input.FormatTime(o.TimeOfDay(last).Local()), c.content(ctx, o))
		if o.Cluster == c.into.id {
			text = "the running cluster, " + text
		}
		items = append(items, fmt.Sprintf(" %s (%s)", Printable(o.Cluster), text))
	}
	return strings.Join(items, ";")
}

// content says how many keys a cluster had at its end, or why that is unknown.
func (c chooser) content(ctx context.Context, o candidate) string {
	if o.err != nil {
		return inArchive(o.err).Error()
	}
	full, err := readHeader(ctx, c.target, o.newest.Full.Name(), c.secret)
	if err != nil {
		return err.Error()
	}
	more, err := growth(ctx, o.newest)
	if err != nil {
		return fmt.Sprintf("%d keys in its newest full backup, and %d files of changes", full.Keys, o.newest.Journals())
	}
	return fmt.Sprintf("%d keys", max(0, int64(full.Keys)+more))
}

// growth returns the number of keys that a plan's changes create, less those that they delete.
func growth(ctx context.Context, p *archive.Plan) (keys int64, err error) {
	if p.Journals() == 0 {
		return 0, nil
	}
	ctx, cancel := context.WithTimeout(ctx, countTimeout)
	defer cancel()
	changes := changesOf(ctx, p)
	context.AfterFunc(ctx, func() { _ = changes.Close() })
	b, err := backup.NewPartReader(changes)
	if err != nil {
		return 0, err
	}
	_, err = readBackup(b, func(e *kv.BackupEntry) {
		if e.Deleted {
			keys--
		} else if e.Item.CreateRevision == e.Item.ModRevision {
			keys++
		}
	})
	return keys, err
}
