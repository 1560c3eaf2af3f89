package source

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
	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/format"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
	"github.com/settkv/sett/snapshot/archive"
	"github.com/settkv/sett/snapshot/restore"
	"github.com/settkv/sett/snapshot/target"
)

// Moment selects a state in the scheduled backups at a target.
type Moment struct {
	// At is zero for the newest state.
	At time.Time
	// Revision replaces At, unless it is 0.
	Revision kv.Revision
	// Cluster is the beginning of a cluster's id. It may be empty if the choice is plain.
	Cluster string
	// Into is a client of the cluster that the state is for. It may be nil.
	Into *client.Client
	// Rescue means that Into replaces a lost cluster. Only Cluster can then select its own backups.
	Rescue bool
}

// FindMoment returns the chain that restores a moment from the target at address. It returns nil if address is a file, or has no
// scheduled backups. It rejects a moment that the target hasn't reached, if m.Into has later changes up to that moment.
func FindMoment(ctx context.Context, address string, m Moment, secret *backup.Secret) (*Chain, error) {
	t := openTarget(ctx, address)
	if t == nil {
		return nil, nil
	}
	fulls, err := archive.Series{Target: t}.Fulls(ctx)
	if len(fulls) == 0 {
		return nil, err
	}
	into, err := m.destination(ctx)
	if err != nil {
		return nil, err
	}
	c := &Chain{secret: secret}
	chosen := &restore.Target{Named: m.Cluster != "", Dated: !m.At.IsZero() || m.Revision != 0}
	clusters := chooser{Moment: m, target: t, secret: secret, into: into}
	c.archive, chosen.Successor, err = clusters.choose(ctx, clustersOf(fulls))
	if err != nil {
		return nil, err
	}
	c.Plan, err = m.plan(ctx, c.archive)
	if errors.As(err, new(*archive.GapError)) {
		return nil, fmt.Errorf("%w (--at)", err)
	} else if err != nil {
		return nil, inArchive(err)
	}
	err = c.checkReach(ctx, m.At, into)
	if err != nil && m.Rescue && chosen.Successor == into.id {
		return nil, errors.New("nothing was restored: --with-setup takes the backups of the cluster that this one " +
			"has replaced, and they end before that time; to restore this cluster's own, give --keys-only")
	}
	if err != nil {
		return nil, err
	}
	c.Plan, err = clusters.withLateChanges(ctx, c.archive, c.Plan)
	if err != nil {
		return nil, err
	}
	doubt, err := clusters.checkOtherSite(ctx, c.archive, c.Plan)
	if err != nil {
		return nil, err
	}
	full := c.Plan.Full.Name()
	c.files = []restore.File{{Name: input.Printable(full), Open: c.Plan.OpenFull}}
	if c.Plan.Journals() > 0 {
		c.files = append(c.files, restore.File{Name: input.Printable(address),
			Open: func(ctx context.Context) (io.ReadCloser, error) {
				return changesOf(ctx, c.Plan), nil
			}})
	}
	c.describeMoment(ctx, chosen)
	c.Doubt(doubt)
	return c, nil
}

// describeMoment completes the description of a chain at a target, with the newest setup there.
func (c *Chain) describeMoment(ctx context.Context, chosen *restore.Target) {
	p := c.Plan
	chosen.Encrypted = p.Full.Encrypted
	setup, err := c.archive.Setup(ctx)
	c.about = restore.Description{
		Format: format.Sett, Target: chosen, Setup: restore.SetupOfBackup(setup), SetupErr: inArchive(err),
		Header: kv.BackupHeader{ClusterID: p.Full.Cluster, Revision: p.End.Revision, CreatedAt: p.ShownEnd().Time},
	}
}

// newest reports whether m selects the newest state.
func (m Moment) newest() bool { return m.At.IsZero() && m.Revision == 0 }

func (m Moment) plan(ctx context.Context, a *archive.Archive) (*archive.Plan, error) {
	if m.Revision != 0 {
		return a.PlanRevision(ctx, m.Revision)
	}
	return a.PlanTimeOfDay(ctx, m.At)
}

// changesOf returns the incremental backups that continue a plan's full backup.
func changesOf(ctx context.Context, p *archive.Plan) io.ReadCloser {
	r, w := io.Pipe()
	go func() { _ = w.CloseWithError(inArchive(p.WriteChanges(ctx, w))) }()
	return r
}

// inArchive converts an error in a file of a target to a *restore.SourceError.
func inArchive(err error) error {
	if e, ok := errors.AsType[*archive.FileError](err); ok {
		bad := unreadable(input.Printable(e.Name), e.Err)
		if !errors.Is(err, backup.ErrEncrypted) && !errors.Is(err, kv.ErrUnknownVersion) {
			bad.Cause += "; if it stays unreadable, move it away to restore from the other files"
		}
		return bad
	}
	return err
}

// openTarget returns nil if address can't be a target. The caller reports what is wrong with it.
func openTarget(ctx context.Context, address string) target.Target {
	if target.Remote(address) {
		if t, name, err := target.Locate(address, os.Getenv); err == nil {
			if _, err := t.Size(ctx, name); err == nil || strings.Contains(name, Suffix) {
				return nil
			}
		}
	} else if info := input.Stat(address); address == input.Stdin || info == nil || !info.IsDir() {
		return nil
	} else {
		address, _ = input.Path(address) // Stat has checked it
	}
	t, _ := target.Open(address, os.Getenv)
	return t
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
	series := archive.Series{Target: t}
	fulls, err := series.Fulls(ctx)
	if err == nil && len(fulls) == 0 && series.HasJournals(ctx) {
		return nil, errors.New("the target has files of changes, but no full backup, so nothing can be restored")
	}
	for _, id := range clustersOf(fulls) {
		var spans []archive.Span
		a, failure := chooser{target: t, secret: secret}.open(ctx, id)
		if failure == nil {
			spans, failure = a.Spans(ctx)
		}
		for i, s := range spans {
			spans[i].From, spans[i].To = a.Shown(s.From), a.Shown(s.To)
		}
		if len(spans) > 0 && failure == nil {
			_, failure = a.Setup(ctx)
		}
		if secret == nil && errors.Is(failure, backup.ErrEncrypted) { // List shows that the files need a key
			failure = nil
		}
		all, err = append(all, spans...), errors.Join(err, inArchive(failure))
	}
	return all, err
}
