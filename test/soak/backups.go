//go:build linux

package soak

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"time"

	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/restore/source"
	"github.com/settkv/sett/test/blackbox"
)

// backupTarget returns the directory of the cluster's continuous backup.
func (r *run) backupTarget() string { return filepath.Join(r.dir, workDir, "backups") }

// emptyTarget prepares the target for a new cluster.
func (r *run) emptyTarget() error {
	return errors.Join(os.RemoveAll(r.backupTarget()), os.Mkdir(r.backupTarget(), 0o700))
}

// disturbTarget takes the target away in a third of the rounds, beside all their faults. It may come back before they end.
func (r *run) disturbTarget(ctx context.Context) (end func() error) {
	rng := rand.New(rand.NewPCG(r.seed, uint64(r.round)))
	if r.keysOnly || r.model || r.round%3 != 2 {
		return func() error { return nil }
	}
	r.say("  the backup target is away")
	r.tally.figures[targetOutages]++
	ctx, cancel := context.WithCancel(ctx)
	away, back := r.backupTarget()+".away", make(chan error, 1)
	go func() {
		err := os.Rename(r.backupTarget(), away)
		wait.For(ctx, time.Duration(rng.Int64N(int64(30*time.Second))))
		back <- errors.Join(err, os.Rename(away, r.backupTarget()))
	}()
	return func() error {
		cancel()
		return <-back
	}
}

// checkTarget checks that the target alone restores the keys of the cluster, with their revisions. No load may run.
func (r *run) checkTarget(ctx context.Context) error {
	if r.keysOnly || r.model {
		return nil
	}
	want, got := r.content.listing, listing{}
	err := r.await(ctx, "the backup target to have the newest change", func(ctx context.Context) (err error) {
		if got, err = r.readTarget(ctx, want.revision); err == nil && got.revision > want.revision { // a newer full backup was made
			if newer, err := r.nodes[0].list(ctx); err == nil {
				want = newer
			}
		}
		if err == nil && got.revision != want.revision {
			err = fmt.Errorf("it has revision %d, want %d", got.revision, want.revision)
		}
		return err
	})
	if err == nil {
		err = compare(want, got, differs)
	}
	if err != nil {
		return fmt.Errorf("the continuous backup differs from the cluster:\n%w", err)
	}
	r.tally.figures[targetChecks]++
	return nil
}

// readTarget returns the keys of the target's newest chain, at the revision that is nearest to revision.
func (r *run) readTarget(ctx context.Context, revision uint64) (listing, error) {
	chain, err := source.FindMoment(ctx, r.backupTarget(), source.Moment{}, nil)
	if chain == nil {
		return listing{}, errors.Join(errors.New("it has no chain"), err)
	}
	got := listing{min(revision, uint64(chain.Plan.End.Revision)), map[string]blackbox.Seen{}}
	err = chain.Read(ctx, func(b kv.Backup) error {
		for got.revision = max(got.revision, uint64(b.Header().Revision)); b.Next(); {
			switch it := b.Entry().Item; {
			case uint64(it.ModRevision) > got.revision:
			case b.Entry().Deleted:
				delete(got.keys, it.Key)
			default:
				got.keys[it.Key] = blackbox.Seen{Exists: true, Value: bytes.Clone(it.Value), Revision: uint64(it.ModRevision), Version: it.Version}
			}
		}
		return b.Err()
	})
	return got, err
}
