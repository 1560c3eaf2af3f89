package source

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
	"github.com/settkv/sett/snapshot/archive"
	"github.com/settkv/sett/snapshot/target"
)

const (
	// emptyRevision is the revision of a cluster that has never had a key.
	emptyRevision kv.Revision = 1
	// restoredRevision is below the revisions of a cluster that has restored another's backup: the clock gives them.
	restoredRevision kv.Revision = 1_000_000_000
	// countTimeout bounds the reading of a cluster's changes, which only serves to show its number of keys.
	countTimeout = 10 * time.Second
)

var errOnlyOwn = errors.New("nothing was restored: --with-setup replaces a lost cluster, but the target has only the " +
	"running cluster's own backups; check its address, and that it is mounted. To restore those, give --keys-only")

// chooser selects one of the clusters that have used a target.
type chooser struct {
	Moment
	target target.Target
	secret *backup.Secret
	into   destination
	// listing allows the newest cluster as a guess. A restore must not guess: that cluster may be a failed rescue.
	listing bool
}

// candidate is a cluster at a target, with the plan of its newest state or else the error of that plan.
type candidate struct {
	*archive.Archive
	newest *archive.Plan
	err    error
}

// choose returns the archive of the only cluster that the user can mean. Otherwise its error describes all.
// successor is as in restore.Target.
func (c chooser) choose(ctx context.Context, ids []string) (a *archive.Archive, successor string, err error) {
	named := slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return !strings.HasPrefix(id, c.Cluster) })
	if len(named) == 1 {
		if c.Rescue && c.Cluster == "" && named[0] == c.into.id {
			return nil, "", errOnlyOwn
		}
		a, err = c.open(ctx, named[0])
		return a, "", err
	}
	var all []candidate
	for _, id := range ids {
		a, err := c.open(ctx, id)
		if err != nil {
			return nil, "", err
		}
		newest, err := a.Plan(ctx, time.Time{})
		all = append(all, candidate{a, newest, err})
	}
	if len(named) == 0 {
		return nil, "", fmt.Errorf("no cluster's id begins with %q; the target has:%s", c.Cluster, c.describe(ctx, all))
	}
	meant := c.meant(ctx, all)
	if c.Cluster != "" || len(meant) != 1 {
		return nil, "", fmt.Errorf("choose one of the target's clusters with --from-cluster:%s", c.describe(ctx, all))
	}
	return meant[0].Archive, c.successorOf(meant[0], all), nil
}

// meant returns the clusters that the user may mean.
//
// Clients may write to the empty replacement of a lost cluster. A restore of those few keys would pass for the rescue.
// So the running cluster counts only if it continues the older ones.
func (c chooser) meant(ctx context.Context, all []candidate) []candidate {
	if c.Rescue {
		all = slices.DeleteFunc(slices.Clone(all), c.isRunning)
	}
	if len(all) > 1 {
		all = slices.DeleteFunc(slices.Clone(all), c.isEmpty)
	}
	if len(all) <= 1 {
		return all
	}
	own := slices.IndexFunc(all, c.isRunning)
	if own >= 0 && c.continues(ctx, all[own], all) {
		return all[own : own+1]
	}
	meant := slices.DeleteFunc(slices.Clone(all), func(o candidate) bool {
		if c.Revision == 0 {
			return !c.listing || !o.followsAll(all) || !c.continues(ctx, o, all)
		}
		_, err := c.plan(ctx, o.Archive)
		return err != nil && o.err == nil // an unreadable cluster may have the revision
	})
	if slices.ContainsFunc(meant, c.isRunning) {
		return all
	}
	return meant
}

func (c chooser) isRunning(o candidate) bool { return o.Cluster == c.into.id }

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

// continues reports whether next has the moment, and had taken the place of all older clusters by then: it had restored
// a backup, and it is closed if one of them was.
func (c chooser) continues(ctx context.Context, next candidate, all []candidate) bool {
	p, err := c.plan(ctx, next.Archive)
	if err != nil || p.End.Revision <= emptyRevision {
		return false
	}
	return !slices.ContainsFunc(all, func(o candidate) bool {
		older := o.Cluster != next.Cluster && !o.began().After(next.began())
		return older && (!o.precedes(p.End.Revision) || o.closed(ctx) && !next.closed(ctx))
	})
}

// successorOf returns the id of a cluster that was restored after o, or "". It prefers the running one.
func (c chooser) successorOf(o candidate, all []candidate) (id string) {
	for _, next := range all {
		switch {
		case next.Cluster == o.Cluster:
		case c.isRunning(next) && o.precedes(c.into.revision):
			return next.Cluster
		case next.err == nil && o.precedes(next.newest.End.Revision):
			id = next.Cluster
		}
	}
	return id
}

// precedes reports whether rev is of a cluster that was restored to a revision beyond those of o.
func (o candidate) precedes(rev kv.Revision) bool {
	return o.err == nil && rev > max(o.newest.End.Revision, restoredRevision)
}

// followsAll reports whether the other clusters had ended when o began. A clone does not follow its living original.
func (o candidate) followsAll(all []candidate) bool {
	began := o.began().Add(time.Second) // the name of a full backup has whole seconds
	return !slices.ContainsFunc(all, func(other candidate) bool {
		_, last := other.Extent()
		return other.Cluster != o.Cluster && (other.began().After(o.began()) || other.TimeOfDay(last).After(began))
	})
}

func (o candidate) began() time.Time {
	first, _ := o.Extent()
	return o.TimeOfDay(first)
}

// closed reports whether a cluster required tokens at its end, or may have.
func (o candidate) closed(ctx context.Context) bool {
	s, err := o.Setup(ctx)
	return err != nil || s != nil && s.Closed
}

// describe lists the clusters with their times, revisions and numbers of keys. A standby that was cut off saves old
// data at new times, so only the revisions show which of two sites has more.
func (c chooser) describe(ctx context.Context, all []candidate) string {
	var items []string
	for _, o := range all {
		first, last := o.Extent()
		text := fmt.Sprintf("saved from %s to %s, %s",
			input.FormatTime(o.TimeOfDay(first).Local()), input.FormatTime(o.TimeOfDay(last).Local()), c.content(ctx, o))
		if o.err == nil {
			text = fmt.Sprintf("revision %d, %s", o.newest.End.Revision, text)
		}
		if o.Cluster == c.into.id {
			text = "the running cluster, " + text
		}
		items = append(items, fmt.Sprintf(" %s (%s)", input.Printable(o.Cluster), text))
	}
	return strings.Join(items, ";")
}

// content says how many keys a cluster had at its end, or why that is unknown.
func (c chooser) content(ctx context.Context, o candidate) string {
	if o.err != nil {
		return inArchive(o.err).Error()
	}
	full, err := ReadHeader(ctx, c.target, o.newest.Full.Name(), c.secret)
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
