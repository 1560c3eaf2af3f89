// Package merge compares a source with a running cluster, and changes single keys in ordinary transactions.
package merge

import (
	"context"
	"fmt"
	"time"

	"github.com/settkv/sett/backup/diff"
	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/transfer"
	"github.com/settkv/sett/kv"
)

var actions = map[diff.Kind]transfer.Action{
	diff.Added: transfer.Add, diff.Changed: transfer.Change, diff.Deleted: transfer.Delete,
}

// Job is one comparison, with the changes that follow from it.
type Job struct {
	Client  *client.Client
	Source  transfer.Source
	Options transfer.Options
	Report  transfer.Reporter
	Found   transfer.Found
}

// Run reads the source once for a dry run, and otherwise twice.
func (j Job) Run(ctx context.Context) (c transfer.Changes, err error) {
	o := j.Options
	if o.Mode == transfer.Merge {
		return c, transfer.Usage("only JSON and Badger's data can be imported, and only as a whole")
	}
	var index *diff.Index
	err = j.Source.Read(ctx, func(b kv.Backup) (err error) {
		index, err = diff.Open(b, o.Keys(), time.Now())
		return err
	})
	if err != nil {
		return c, err
	}
	defer index.Close()
	index.MissingOnly = o.Mode == transfer.AddMissing
	s, err := j.Client.Scan(ctx, o.Keys(), client.ScanOptions{})
	if err != nil {
		return c, err
	}
	defer s.Close()
	err = index.Compare(func() (*kv.Item, error) {
		if !s.Next(ctx) {
			return nil, s.Err()
		}
		c.Compared++
		return new(s.Item()), nil
	}, func(key string, kind diff.Kind) {
		c.Count(actions[kind])
		j.Found(key, actions[kind])
	})
	c.Compared += c.Added
	if err != nil || o.DryRun {
		return c, err
	}
	err = j.Source.Read(ctx, func(b kv.Backup) error {
		if index.MissingOnly {
			return addMissing(ctx, j.Client, index.Changes(ctx, b), func(string) { c.Added-- })
		}
		return load(ctx, j.Client, index, b)
	})
	if transfer.IsUnreadable(err) {
		err = fmt.Errorf("%w; some keys may be restored already, so run the command again", err)
	}
	return c, transfer.BadData(err)
}

// load applies the changes that make the live data equal to the backup.
func load(ctx context.Context, cl *client.Client, index *diff.Index, b kv.Backup) error {
	_, err := cl.LoadChanges(ctx, func(yield func(client.Change, error) bool) {
		for c, err := range index.Changes(ctx, b) {
			if !yield(client.Change{Item: c.Item, Delete: c.Delete}, err) {
				return
			}
		}
	})
	return err
}
