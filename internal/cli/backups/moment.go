package backups

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/backup/target"
	"github.com/settkv/sett/internal/base/input"
	"github.com/settkv/sett/internal/storage/archive"
)

// Moment selects a state in the scheduled backups at a target.
type Moment struct {
	// At is zero for the newest state.
	At time.Time
	// Cluster is the beginning of a cluster's id. It may be empty if only one cluster has backups.
	Cluster string
}

// FindMoment returns the chain that restores a moment from the target at address. It returns nil if address is a file, or has no
// scheduled backups.
func FindMoment(ctx context.Context, address string, m Moment, secret *backup.Secret) (*Chain, error) {
	t := openTarget(ctx, address)
	if t == nil {
		return nil, nil
	}
	fulls, err := archive.Series{Target: t}.Fulls(ctx)
	if len(fulls) == 0 {
		return nil, err
	}
	cluster, err := m.choose(fulls)
	if err != nil {
		return nil, err
	}
	c := &Chain{secret: secret}
	if c.archive, err = archive.Open(ctx, archive.Series{Target: t, Cluster: cluster}, secret); err == nil {
		c.Plan, err = c.archive.Plan(ctx, m.At)
	}
	if errors.As(err, new(*archive.GapError)) {
		return nil, fmt.Errorf("%w (--at)", err)
	} else if err != nil {
		return nil, inArchive(err)
	}
	full := c.Plan.Full.Name()
	c.files = []backupFile{{name: Printable(full), open: func(ctx context.Context) (io.ReadCloser, error) { return t.Open(ctx, full) }}}
	if c.Plan.Journals() > 0 {
		c.files = append(c.files, backupFile{name: Printable(address), open: func(ctx context.Context) (io.ReadCloser, error) {
			r, w := io.Pipe()
			go func() { _ = w.CloseWithError(inArchive(c.Plan.WriteChanges(ctx, w))) }()
			return r, nil
		}})
	}
	return c, nil
}

// findSetup reads the newest setup of the chain's target, if it has one.
func (c *Chain) findSetup(ctx context.Context) (err error) {
	if c.archive != nil {
		c.setup, err = c.archive.Setup(ctx)
	}
	return inArchive(err)
}

// inArchive converts an error in a file of a target to a *fileError.
func inArchive(err error) error {
	if e, ok := errors.AsType[*archive.FileError](err); ok {
		return unreadable(Printable(e.Name), e.Err)
	}
	return err
}

// openTarget returns nil if address can't be a target. Find then reports what is wrong with it.
func openTarget(ctx context.Context, address string) target.Target {
	if target.Remote(address) {
		if t, name, err := target.Locate(address, os.Getenv); err == nil {
			if _, err := target.Size(ctx, t, name); err == nil || strings.Contains(name, Suffix) {
				return nil
			}
		}
	} else if info := Stat(address); address == input.Stdin || info == nil || !info.IsDir() {
		return nil
	} else {
		address, _ = input.Path(address) // Stat has checked it
	}
	t, _ := target.Open(address, os.Getenv)
	return t
}

// choose returns the only cluster that m can mean. It doesn't take the newest: after a loss, that is often an empty one.
func (m Moment) choose(fulls []archive.File) (cluster string, err error) {
	var named, all []string
	for _, id := range clustersOf(fulls) {
		own := slices.DeleteFunc(slices.Clone(fulls), func(f archive.File) bool { return f.Cluster != id })
		from, to := own[0].Time.Local().Format(time.DateTime), own[len(own)-1].Time.Local().Format(time.DateTime)
		all = append(all, fmt.Sprintf("%s (full backups from %s to %s)", Printable(id), from, to))
		if strings.HasPrefix(id, m.Cluster) {
			named = append(named, id)
		}
	}
	switch {
	case len(named) == 1:
		return named[0], nil
	case len(named) == 0:
		return "", fmt.Errorf("no cluster's id begins with %q; the target has %s", m.Cluster, strings.Join(all, ", "))
	}
	return "", fmt.Errorf("choose one of the target's clusters with --from-cluster: %s", strings.Join(all, ", "))
}

func clustersOf(fulls []archive.File) (ids []string) {
	for _, f := range fulls {
		if !slices.Contains(ids, f.Cluster) {
			ids = append(ids, f.Cluster)
		}
	}
	return ids
}

// Spans returns the times in which every moment can be restored from the target at address.
func Spans(ctx context.Context, address string, secret *backup.Secret) (all []archive.Span, err error) {
	t, err := target.Open(address, os.Getenv)
	if err != nil {
		return nil, err
	}
	fulls, err := archive.Series{Target: t}.Fulls(ctx)
	for _, id := range clustersOf(fulls) {
		var spans []archive.Span
		a, failure := archive.Open(ctx, archive.Series{Target: t, Cluster: id}, secret)
		if failure == nil {
			spans, failure = a.Spans(ctx)
		}
		if len(spans) > 0 {
			_, failure = a.Setup(ctx)
		}
		all, err = append(all, spans...), errors.Join(err, inArchive(failure))
	}
	return all, err
}
