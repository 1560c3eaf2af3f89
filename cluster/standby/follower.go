package standby

import (
	"context"
	"errors"
	"log/slog"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/internal/logging"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

// Cluster is a Follower's view of its own cluster, apart from the data.
type Cluster interface {
	// ID returns the cluster's id as a source of that kind would report it.
	ID(kv.SourceKind) string
	// Endpoints returns the URLs that the cluster's members advertise.
	Endpoints() []string
	// Leads reports whether this node leads. The channel is closed when that may have changed.
	Leads() (bool, <-chan struct{})
	// Traits describes the members that respond, by their ids.
	Traits(ctx context.Context) map[string]role.Traits
}

// Config holds the settings of a Follower. All fields are required.
type Config struct {
	Cluster Cluster
	// Open returns a source without contacting it. clusterID is empty if it is not known yet.
	Open   func(src kv.StandbySource, clusterID string) (role.Source, error)
	Logger *slog.Logger
}

// Follower is a node's part in a standby. It is safe for concurrent use.
type Follower struct {
	cfg      Config
	store    role.Store
	leader   leaderStatus
	log      *slog.Logger
	warnings logging.Limiter
	view     view
	checks   sharedChecks
	// A check draws a ticket. A comparison serves the tickets that were drawn before it began.
	drawn, served atomic.Uint64
	// changing is held from reading the record to writing it. A comparison keeps the record's version, so a concurrent
	// change could otherwise drop it.
	changing *semaphore.Weighted

	// promoters counts the requests that wait for a promotion.
	promoters atomic.Int64
	// witnessed is the last time at which this node knew that a drained etcd had taken no write.
	witnessed atomic.Pointer[time.Time]
	sights    sights

	// link is nil unless this node leads a standby. Only run changes it.
	link atomic.Pointer[link]

	life   context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup
}

// leaderStatus returns the Status of the leader's Follower.
type leaderStatus func(context.Context) (kv.StandbyStatus, error)

// newFollower returns a Follower that reports its state, and does no work until Start.
func newFollower(cfg Config, store role.Store, leader leaderStatus) *Follower {
	f := &Follower{cfg: cfg, store: store, leader: leader, log: cfg.Logger, changing: semaphore.NewWeighted(1)}
	f.life, f.cancel = context.WithCancel(context.Background())
	f.checks.life, f.checks.byKey = f.life, map[string]*sharedCheck{}
	f.warnings.Every = time.Minute
	f.sights.at = map[place]role.Sight{}
	return f
}

// Start starts the work, which lasts until Stop. The Follower is idle in a cluster that is no standby.
func (f *Follower) Start() {
	f.wg.Go(func() {
		defer f.closeSource()
		defer f.checks.wait()
		for f.life.Err() == nil {
			f.run(f.life)
		}
	})
}

// Stop starts to end the work.
func (f *Follower) Stop() { f.cancel() }

// Wait waits until the work has ended.
func (f *Follower) Wait() { f.wg.Wait() }

// run does this node's work until the leader or the record's version changes.
func (f *Follower) run(ctx context.Context) {
	leads, leaderChanged := f.cfg.Cluster.Leads()
	rec := f.record()
	var watchers sync.WaitGroup
	defer watchers.Wait()
	term, endTerm := context.WithCancel(ctx)
	defer endTerm()
	turn, endTurn := context.WithCancel(term)
	defer endTurn()
	watchers.Go(func() {
		select {
		case <-leaderChanged:
			endTerm()
		case <-term.Done():
		}
	})
	watchers.Go(func() {
		defer endTurn()
		for now, _, changed := f.store.Record(); now.Version == rec.Version; now, _, changed = f.store.Record() {
			select {
			case <-changed:
			case <-turn.Done():
				return
			}
		}
	})

	watchers.Go(func() { f.watchAll(turn, rec) })
	watchers.Go(func() { f.witness(turn, rec) })

	f.view.begin(rec, f.store.Age())
	switch {
	case !rec.IsStandby():
		f.closeSource()
		<-turn.Done()
	case !leads:
		f.closeSource()
		f.observeLeader(turn)
	default:
		// A verdict outlives the version. A request for the next step must not erase what the job has found.
		if v := f.work(turn, rec); v != nil {
			_ = f.retry(term, taskPhase, func(ctx context.Context) error { return f.update(ctx, v.edit) })
		}
	}
}

func (f *Follower) record() role.Record {
	rec, _, _ := f.store.Record()
	return rec
}

func (f *Follower) revision() kv.Revision {
	_, rev, _ := f.store.Record()
	return rev
}

// link is a source, with the record that it was opened for.
type link struct {
	src role.Source
	rec role.Record
	// warm is set once src has supplied all its results, so that only new ones remain.
	warm atomic.Bool
}

// sourceOf returns the open source of rec, or nil.
func (f *Follower) sourceOf(rec role.Record) role.Source {
	if l := f.link.Load(); l != nil && rec.SourceID == l.rec.SourceID && reflect.DeepEqual(rec.Way(), l.rec.Way()) {
		return l.src
	}
	return nil
}

// openSource keeps the connections and caches of the last job if it can, because a switch has no time for new ones.
func (f *Follower) openSource(rec role.Record) error {
	if f.sourceOf(rec) != nil {
		return nil
	}
	f.closeSource()
	src, err := f.cfg.Open(rec.Way(), rec.SourceID)
	if err != nil {
		return err
	}
	if sett, ok := src.(role.SettSource); ok {
		sett.Introduce(f.cfg.Cluster.ID(kv.SourceSett), f.cfg.Cluster.Endpoints())
	}
	f.link.Store(&link{src: src, rec: rec})
	return nil
}

func (f *Follower) closeSource() {
	if l := f.link.Swap(nil); l != nil {
		l.src.Close()
	}
}

// update changes the record by compare-and-set. It may call edit several times, and writes nothing if that fails or
// changes nothing.
func (f *Follower) update(ctx context.Context, edit func(*role.Record) error) error {
	if err := f.changing.Acquire(ctx, 1); err != nil {
		return err
	}
	defer f.changing.Release(1)
	for {
		old := f.record()
		next := old
		if err := edit(&next); err != nil || reflect.DeepEqual(old, next) {
			return err
		}
		err := f.store.Change(ctx, next)
		if err == nil && next.Phase != old.Phase {
			f.log.Info("the phase of the standby has changed", "event", "standby-phase", "from", old.Phase,
				"to", next.Phase, "source", next.SourceID, "revision", f.revision())
		}
		if !errors.Is(err, kv.ErrConflict) || f.record().Version == old.Version {
			return err
		}
	}
}

const (
	firstPause = 20 * time.Millisecond
	lastPause  = time.Second
	// switchPause replaces lastPause while clients wait for a switch.
	switchPause = 100 * time.Millisecond
)

// retry calls do until it succeeds or has a verdict, or until ctx ends. Other errors become the problem of t.
func (f *Follower) retry(ctx context.Context, t task, do func(context.Context) error) error {
	longest := lastPause
	if t == taskPhase {
		longest = switchPause
	}
	for pause := firstPause; ctx.Err() == nil; pause = min(2*pause, longest) {
		began := time.Now()
		err := do(ctx)
		if _, decided := errors.AsType[*verdictError](err); decided || err == nil {
			f.view.report(t, nil)
			return err
		}
		if ctx.Err() != nil {
			break
		}
		f.view.report(t, err)
		if errors.Is(err, kv.ErrTooLarge) {
			err = kv.ErrTooLarge // only the status may name the key
		}
		if f.warnings.Allow(t.String()) {
			f.log.Warn("the standby has a problem, and retries; see sett standby status", "task", t.String(), "error", err)
		}
		wait.For(ctx, pause-time.Since(began))
	}
	return ctx.Err()
}
