package rolling

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/cmd/sett/cli"
	"github.com/settkv/sett/cmd/sett/status"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
)

// Config configures a rolling restore.
type Config struct {
	Cluster  *status.Surveyor // its Client is used only by Open
	Replacer Replacer
	Source   Source        // the zero value only continues an interrupted run
	Dir      string        // for the journal
	Limit    time.Duration // for the return of each node
	Log      io.Writer
	// SHA256 reads the source, and returns the hash by which a cluster names a restore of it, or "" if it has none.
	SHA256 func(context.Context) (string, error)
	// Restart gives an unfinished run up.
	Restart bool
	// NewSettings says that the Replacer starts the nodes with other settings than they have.
	NewSettings bool
}

// Restore is one rolling restore. Call Open, RestoreOnce, ReplaceDisks and Close in that order.
type Restore struct {
	Config
	journal   journal
	found     findings
	version   uint64 // of the cluster's record
	endpoints []string
	best      string // the endpoint that the last look has chosen; "" after a removal, which may have hit that node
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

// continues reports whether the command line has --continue.
func (r *Restore) continues() bool { return r.Source == Source{} }

func (r *Restore) say(line string) { fmt.Fprintln(r.Log, "sett: "+cli.OneLine(line)) }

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
	if j := journalAt(r.Dir, r.endpoints[0]); j.Step != kv.RollingUntouched && r.look(ctx, identify) != nil {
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
		case time.Since(began) > r.Limit || !wait.For(ctx, pollPause):
			return errors.New("another rolling restore of this cluster, or a program that it has started, still runs")
		case !waited:
			r.say("waiting for another rolling restore of this cluster, or for a program that it has started")
		}
	}
	return fmt.Errorf("record the progress: %w; choose another --state-dir", err)
}

func (r *Restore) prepare(ctx context.Context) error {
	if err := r.chooseJournal(ctx); err != nil {
		return err
	}
	if !r.Restored() {
		if err := r.plan(ctx); err != nil {
			return fmt.Errorf("nothing was changed: %w", err)
		}
	}
	if err := r.findEndpoints(ctx); err != nil {
		return err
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
	if err := r.Replacer.Check(ctx, r.journal.Cluster, intact); err != nil {
		return fmt.Errorf("nothing was changed: %w", err)
	}
	return nil
}

// chooseJournal continues the journal of an earlier run, or begins one without nodes.
func (r *Restore) chooseJournal(ctx context.Context) error {
	f, err := r.find(ctx)
	if err != nil {
		return err
	}
	r.found, r.version = f, f.Version
	if err := r.resume(ctx); err != nil || r.Restored() {
		return err
	}
	if r.continues() {
		return errors.New("the cluster has no rolling restore to continue; name a backup")
	}
	j := &r.journal
	j.Format, j.Source = journalFormat, r.Source
	j.RollingRestore = kv.RollingRestore{
		Runner: rand.Text(), Backup: fmt.Sprintf("%.1000s", r.Source.Name), Began: time.Now().UTC(),
		Base: f.Last.Revision, Undo: f.LastUndo,
	}
	return nil
}

// plan checks that a new run can finish, and orders its nodes.
func (r *Restore) plan(ctx context.Context) error {
	j := &r.journal
	return r.await(ctx, r.Cluster.Timeout, func(v view) error {
		// No member has this id, so the request only tests the permission.
		err := v.at.RemoveMember(ctx, "nobody-"+rand.Text(), client.MemberOptions{})
		if err != nil && !errors.Is(err, kv.ErrNotFound) {
			return err
		}
		if err := v.canSpare(""); err != nil {
			return err
		}
		if err := cmp.Or(r.checkSettings(v, v.Members...), r.checkLevel(v)); err != nil {
			return err
		}
		for _, m := range v.Members {
			j.Left = append(j.Left, Server{ID: m.ID, ServerID: m.ServerID, Voter: m.Voter})
		}
		leaderLast(j.Left, v.Leader)
		return nil
	})
}

// findEndpoints gives a journal that is new on this machine the addresses of all reachable members.
func (r *Restore) findEndpoints(ctx context.Context) error {
	if r.journal.Endpoints != nil {
		return nil
	}
	nodes, err := r.Cluster.Members(ctx)
	for _, n := range nodes {
		if n.Reachable() == nil {
			r.addEndpoints(n.Endpoint)
		}
	}
	r.journal.Endpoints = r.endpoints
	return err
}
