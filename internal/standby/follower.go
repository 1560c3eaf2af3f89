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

	"github.com/settkv/sett/internal/base/pair"
	"github.com/settkv/sett/internal/base/seldom"
	"github.com/settkv/sett/internal/base/sleep"
	"github.com/settkv/sett/kv"
)

// Cluster is a Follower's view of its own cluster, apart from the data.
type Cluster interface {
	// ID returns the cluster's id as a source of that kind would report it.
	ID(kv.SourceKind) string
	// Level returns the cluster's feature level, and Endpoints the URLs that its members advertise.
	Level() uint64
	Endpoints() []string
	// LeaderEndpoint returns the URL that the leader advertises now. Endpoints has it only a moment after a move.
	LeaderEndpoint() string
	// Leads reports whether this node leads. The channel is closed when that may have changed.
	Leads() (bool, <-chan struct{})
	// LeaderStatus returns the Status of the leader's Follower.
	LeaderStatus(ctx context.Context) (kv.StandbyStatus, error)
	// OpenMembers names the members that serve clients without a certificate.
	OpenMembers(ctx context.Context) []string
	// Traits describes the members that respond, by their ids.
	Traits(ctx context.Context) map[string]pair.Traits
}

// Config holds the settings of New. All fields are required.
type Config struct {
	Store   pair.Store
	Cluster Cluster
	// Open returns a source without contacting it. clusterID is empty if it is not known yet.
	Open   func(src kv.StandbySource, clusterID string) (pair.Source, error)
	Logger *slog.Logger
}

// Follower is a node's part in a standby. It is safe for concurrent use.
type Follower struct {
	cfg      Config
	store    pair.Store
	log      *slog.Logger
	warnings seldom.Limiter
	view     view
	errands  errands
	tried    atomic.Pointer[triedSource]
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

	cancel context.CancelFunc
	wg     sync.WaitGroup
}

// New returns a Follower that reports its state, and does no work until Start.
func New(cfg Config) *Follower {
	f := &Follower{cfg: cfg, store: cfg.Store, log: cfg.Logger, changing: semaphore.NewWeighted(1)}
	f.warnings.Every, f.errands.byKey = time.Minute, map[string]*errand{}
	f.sights.at = map[place]pair.Sight{}
	return f
}

// Start starts the work, which lasts until Stop. The Follower is idle in a cluster that is no standby.
func (f *Follower) Start() {
	var ctx context.Context
	ctx, f.cancel = context.WithCancel(context.Background())
	f.wg.Go(func() {
		defer f.closeSource()
		defer f.errands.stop()
		for ctx.Err() == nil {
			f.run(ctx)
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

func (f *Follower) record() pair.Record {
	rec, _, _ := f.store.Record()
	return rec
}

func (f *Follower) revision() kv.Revision {
	_, rev, _ := f.store.Record()
	return rev
}

// link is a source, with the record that it was opened for.
type link struct {
	src pair.Source
	rec pair.Record
	// warm is set once src has supplied all its results, so that only new ones remain.
	warm atomic.Bool
}

// sourceOf returns the open source of rec, or nil.
func (f *Follower) sourceOf(rec pair.Record) pair.Source {
	if l := f.link.Load(); l != nil && rec.SourceID == l.rec.SourceID && reflect.DeepEqual(rec.Way(), l.rec.Way()) {
		return l.src
	}
	return nil
}

// openSource keeps the connections and caches of the last job if it can, because a switch has no time for new ones.
func (f *Follower) openSource(rec pair.Record) error {
	if f.sourceOf(rec) != nil {
		return nil
	}
	f.closeSource()
	src, err := f.cfg.Open(rec.Way(), rec.SourceID)
	if err == nil {
		f.link.Store(&link{src: src, rec: rec})
	}
	return err
}

func (f *Follower) closeSource() {
	if l := f.link.Swap(nil); l != nil {
		l.src.Close()
	}
}

// update changes the record by compare-and-set. It may call edit several times, and writes nothing if that fails or
// changes nothing.
func (f *Follower) update(ctx context.Context, edit func(*pair.Record) error) error {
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
		_, err := f.store.Change(ctx, next)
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
		sleep.For(ctx, pause-time.Since(began))
	}
	return ctx.Err()
}
