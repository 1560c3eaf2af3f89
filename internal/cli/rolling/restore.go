package rolling

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/base/feature"
	"github.com/settkv/sett/internal/base/input"
	"github.com/settkv/sett/internal/base/sleep"
	"github.com/settkv/sett/internal/cli/advice"
	"github.com/settkv/sett/internal/cli/survey"
	"github.com/settkv/sett/kv"
)

// resumeWithin is how long after an interruption the same command line means to continue. Later it may mean to restore
// the backup again.
const resumeWithin = time.Hour

// Config configures a rolling restore.
type Config struct {
	Cluster  *survey.Surveyor // its Client is used only by Open
	Replacer Replacer
	Source   Source        // the zero value only continues an interrupted run
	Dir      string        // for the journal
	Limit    time.Duration // for the return of each node
	Log      io.Writer
}

// Restore is one rolling restore. Call Open, RestoreOnce, ReplaceDisks and Close in that order.
type Restore struct {
	Config
	journal   journal
	endpoints []string
	lock      *Lock
}

// Open plans a rolling restore, or finds an interrupted one. It changes neither data nor members.
func Open(ctx context.Context, c Config) (*Restore, error) {
	r := &Restore{Config: c, endpoints: c.Cluster.Client.Endpoints()}
	if err := r.findCluster(ctx); err != nil {
		return nil, err
	}
	if err := r.takeLock(ctx); err != nil {
		return nil, err
	}
	if err := r.prepare(ctx); err != nil {
		return nil, errors.Join(err, r.Close())
	}
	return r, nil
}

// Close lets another run begin, once the programs that this one has started have ended.
func (r *Restore) Close() error { return r.lock.file.Close() }

// Left returns the nodes that have yet to get an empty disk, in order.
func (r *Restore) Left() (ids []string) {
	for _, s := range r.journal.Left {
		ids = append(ids, s.ID)
	}
	return ids
}

// Restored reports whether the data is restored already.
func (r *Restore) Restored() bool { return r.journal.Restored }

func (r *Restore) say(line string) { fmt.Fprintln(r.Log, "sett: "+advice.OneLine(line)) }

func (r *Restore) path() string { return journalPath(r.Dir, r.journal.Cluster) }

func (r *Restore) addEndpoints(more ...string) {
	for _, e := range more {
		if !slices.Contains(r.endpoints, e) {
			r.endpoints = append(r.endpoints, e)
		}
	}
}

// findCluster learns the id of the cluster. The only endpoint may be the node that an interrupted run has removed.
func (r *Restore) findCluster(ctx context.Context) error {
	identify := func(v view) error {
		r.journal.Cluster = v.ID
		return nil
	}
	if j := journalAt(r.Dir, r.endpoints[0]); j.Step != untouched && r.look(ctx, identify) != nil {
		r.journal.Cluster = j.Cluster
		r.addEndpoints(j.Endpoints...)
	}
	return r.await(ctx, r.Cluster.Timeout, identify)
}

// takeLock waits for the programs of a killed run. Any other holder may finish the work, so that is an error.
func (r *Restore) takeLock(ctx context.Context) error {
	err := os.MkdirAll(r.Dir, 0o700)
	for began, waited := time.Now(), false; err == nil; waited = true {
		r.lock, err = tryLock(r.path() + ".lock")
		switch {
		case err != nil:
		case r.lock != nil && waited && input.Stat(r.path()) == nil:
			return errors.Join(errors.New("another rolling restore of this cluster has just ended"), r.Close())
		case r.lock != nil:
			return nil
		case time.Since(began) > r.Limit || !sleep.For(ctx, pollPause):
			return errors.New("another rolling restore of this cluster, or a program that it has started, still runs")
		case !waited:
			r.say("waiting for another rolling restore of this cluster, or for a program that it has started")
		}
	}
	return fmt.Errorf("record the progress: %w; choose another --state-dir", err)
}

func (r *Restore) prepare(ctx context.Context) error {
	if err := r.resume(ctx); err != nil {
		return err
	}
	if !r.Restored() {
		if r.Source == (Source{}) {
			return fmt.Errorf("%s has no rolling restore of this cluster to continue; name a backup", r.Dir)
		}
		if err := r.plan(ctx); err != nil {
			return fmt.Errorf("nothing was changed: %w", err)
		}
	}
	var intact []Server
	err := r.await(ctx, r.Cluster.Timeout, func(v view) error {
		intact = slices.DeleteFunc(slices.Clone(r.journal.Left), func(s Server) bool {
			m, _ := v.member(s.ID)
			return m.ServerID != s.ServerID
		})
		return nil
	})
	if err != nil {
		return err
	}
	return r.Replacer.Check(ctx, r.journal.Cluster, intact)
}

// resume adopts the journal of an interrupted run, if that run has restored the data.
func (r *Restore) resume(ctx context.Context) error {
	j, err := readJournal(r.path())
	if err != nil || j.Format == 0 {
		return err
	}
	r.addEndpoints(j.Endpoints...)
	var base, undo kv.Revision
	err = r.await(ctx, r.Cluster.Timeout, func(v view) (err error) {
		if !j.Restored {
			if err := awaitRestores(ctx, v.at); err != nil {
				return err
			}
		}
		base, err = lastRestore(ctx, v.at)
		if err == nil && r.Source == j.Source && v.FeatureLevel >= feature.Authors {
			undo, err = undoAfter(ctx, v.at, base)
		}
		return err
	})
	earlier := fmt.Sprintf("the rolling restore of %s from %s",
		input.Printable(j.Source.Name), input.FormatTime(j.Began.Local()))
	choices := "finish it with --continue and no backup, or give it up by deleting " + r.path()
	switch {
	case err != nil:
		return err
	case !j.Restored && base == j.Base:
		return os.Remove(r.path())
	case r.Source == Source{}:
	case r.Source != j.Source:
		return fmt.Errorf("%s is unfinished, and this backup may be another; %s", earlier, choices)
	case j.Restored && base != j.Base:
		return fmt.Errorf("%s is unfinished, and its data was replaced at revision %d; %s", earlier, base, choices)
	case undo != 0:
		return fmt.Errorf("%s is unfinished, and the undo at revision %d may have taken it back; %s", earlier, undo, choices)
	case time.Since(j.Written) > r.Limit+resumeWithin:
		return fmt.Errorf("%s is unfinished, and has restored this backup long ago; %s", earlier, choices)
	}
	if !j.Restored {
		j.Restored, j.Base = true, base
	}
	r.journal = j
	r.say("continuing " + earlier + ": the data is restored already, and later writes stay")
	return nil
}

// plan checks that a new run can finish, and fills its journal.
func (r *Restore) plan(ctx context.Context) error {
	j := &r.journal
	err := r.await(ctx, r.Cluster.Timeout, func(v view) error {
		// No member has this id, so the request only tests the permission.
		err := v.at.RemoveMember(ctx, "nobody-"+rand.Text(), client.MemberOptions{})
		if err != nil && !errors.Is(err, kv.ErrNotFound) {
			return err
		}
		j.Left = nil
		for _, m := range v.Members {
			j.Left = append(j.Left, Server{m.ID, m.ServerID, m.Voter})
		}
		leaderLast(j.Left, v.Leader)
		return v.canSpare("")
	})
	if err != nil {
		return err
	}
	nodes, err := r.Cluster.Members(ctx)
	for _, n := range nodes {
		if n.Reachable() == nil {
			r.addEndpoints(n.Endpoint)
		}
	}
	j.Format, j.Began, j.Source, j.Endpoints = journalFormat, time.Now(), r.Source, r.endpoints
	return err
}
