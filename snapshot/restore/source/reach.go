package source

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
	"github.com/settkv/sett/snapshot/archive"
	"github.com/settkv/sett/snapshot/target"
)

// destination is the running cluster into which a moment is restored. It is zero if there is none.
type destination struct {
	client           *client.Client
	id               string
	revision, oldest kv.Revision
}

func (m Moment) destination(ctx context.Context) (destination, error) {
	if m.Into == nil {
		return destination{}, nil
	}
	// A node that has just started tells its status at once, but a read waits until it has a cluster and its data.
	_, _, err := destination{client: m.Into}.revisionAt(ctx, time.Now().Add(-time.Hour))
	if err != nil {
		return destination{}, err
	}
	info, err := m.Into.Cluster(ctx)
	if err != nil {
		return destination{}, err
	}
	s, err := m.Into.Status(ctx)
	return destination{client: m.Into, id: info.ID, revision: s.Revision, oldest: s.OldestRevision}, err
}

// revisionAt returns the revision that the cluster had at a time. Unless exact is set, that is an upper bound.
func (d destination) revisionAt(ctx context.Context, at time.Time) (rev kv.Revision, exact bool, err error) {
	rev, err = d.client.RevisionAt(ctx, at, kv.ReadOptions{})
	switch {
	case errors.Is(err, kv.ErrCompacted):
		return d.oldest - 1, false, nil
	case errors.Is(err, kv.ErrInvalidArgument): // a future time
		return d.revision, false, nil
	}
	return rev, true, err
}

// checkReach returns an error if the running cluster has changes between the end of the target and the time at.
func (c *Chain) checkReach(ctx context.Context, at time.Time, into destination) error {
	_, last := c.archive.Extent()
	endsEarly := c.Plan.End.Time.Before(c.Plan.At) && last.Before(c.Plan.At)
	if into.client == nil || !endsEarly {
		return nil
	}
	end := c.Plan.ShownEnd()
	had, exact, err := into.revisionAt(ctx, at)
	if err != nil || had <= end.Revision {
		return err
	}
	// A recovered or restored cluster continues the revisions under another id. It counts if it has changed since.
	if into.id != c.archive.Cluster {
		before, _, err := into.revisionAt(ctx, end.Time)
		if err != nil || !exact || before == had {
			return err
		}
	}
	state := "the cluster has later changes, and its history can't tell whether they were made by then"
	if exact { // only a dry run, because the restore may be for fewer keys than the undo
		state = fmt.Sprintf("the cluster had revision %d by then; an undo needs no target, and "+
			"sett undo --since %s --dry-run shows its changes, which --prefix limits",
			had, at.Local().Format(archive.TimeFormat))
	}
	return fmt.Errorf("nothing was restored: the target has not reached the time of --at. It ends with revision %d "+
		"of %s, but %s. Retry once the changes are saved (see sett status), "+
		"or take the older data with --revision %[1]d",
		end.Revision, end.Time.Local().Format(archive.TimeFormat), state)
}

// ChangesBeside returns an objection if address is a scheduled full backup whose target has later changes, or "".
// It ignores errors, because the user may have access to that file only.
func ChangesBeside(ctx context.Context, address string, secret *backup.Secret) string {
	if !strings.HasPrefix(filepath.Base(address), "sett-") {
		return ""
	}
	t, name, err := target.Locate(address, os.Getenv)
	if err != nil {
		return ""
	}
	fulls, _ := archive.Series{Target: t}.Fulls(ctx)
	i := slices.IndexFunc(fulls, func(f archive.File) bool { return f.Name() == name })
	if i < 0 || input.IsDevice(address) {
		return ""
	}
	last, _ := archive.Series{Target: t, Cluster: fulls[i].Cluster}.Last(ctx)
	full, err := ReadHeader(ctx, t, name, secret)
	if err != nil || last.Revision <= full.Revision {
		return ""
	}
	return fmt.Sprintf("this file ends with revision %d, but the changes beside it reach revision %d of %s; "+
		"to include them, name its directory instead",
		full.Revision, last.Revision, last.TimeOfDay().Local().Format(archive.TimeFormat))
}
