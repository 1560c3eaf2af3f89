package fsm

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/engine"
	"github.com/settkv/sett/internal/state/backupstream"
	"github.com/settkv/sett/internal/state/clock"
	"github.com/settkv/sett/internal/state/codec"
	"github.com/settkv/sett/internal/state/command"
	"github.com/settkv/sett/internal/state/integrity"
	"github.com/settkv/sett/internal/state/leasetimer"
	"github.com/settkv/sett/internal/state/mvcc"
	"github.com/settkv/sett/internal/state/results"
	"github.com/settkv/sett/internal/state/watch"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot"
)

// Config configures a state machine.
type Config struct {
	// Store holds the database and the label of the last Raft snapshot. The caller
	// closes it after Raft has stopped.
	Store *snapshot.Store
	// Log is Raft's log on this server; nil if there is none. Without the method Logs of raftstore.Store, a server that
	// has started can send no snapshot until the next commit.
	Log RaftLog
	// OnlyLog makes Log the only write-ahead log, from feature level 4 on. Log must then be an EntryLog that has each
	// entry on stable storage before it is delivered, and every later Open must get it.
	OnlyLog bool
	// ServerID is written into labels.
	ServerID string
	// Origin is a random number that names this process in the entries that it proposes. Only the results of those
	// entries have a caller that waits.
	Origin uint64
	Logger *slog.Logger
	// OnFatal is called once, from any goroutine, when the database fails. The process must then end, because it can no
	// longer acknowledge anything.
	OnFatal func(error)
	// OnLevel, if not nil, is called with a feature level before the store contains anything that needs it. It must
	// make the level durable before it returns, so that an older version stops before it opens the store.
	OnLevel func(level uint64) error
	// Phase, if not nil, is called when work of the named phase begins and when it ends.
	Phase func(phase string, begin bool)
}

// RaftLog provides the bounds and terms of Raft's log.
type RaftLog interface {
	// Bounds returns the first and the last index, 0 if the log is empty.
	Bounds() (first, last uint64)
	Term(index uint64) (uint64, error)
}

// ErrLostData means that the database lost changes that were on stable storage. The node must not continue under its
// identity.
var ErrLostData = integrity.ErrLostData

// FSM is the state machine. Raft calls Apply, Snapshot and Restore from one goroutine. All other methods are safe for
// concurrent use.
type FSM struct {
	cfg     Config
	store   *snapshot.Store // of cfg
	values  mvcc.SharedValues
	hot     mvcc.HotValues
	changes mvcc.ChangeIndex

	failed atomic.Pointer[error]
	pub    atomic.Pointer[published]
	hub    *watch.Hub
	clock  clock.Clock
	holds  holds
	timer  *leasetimer.Timer
	// expiredLeases counts the expiries that this process has applied.
	expiredLeases atomic.Uint64
	puts, deletes atomic.Uint64 // of keys, by this process
	oneTrim       sync.Mutex    // held during a trim
	awaitedTrims  atomic.Int32  // the calls of Trim in progress
	// scrubbed is nil before the first step of scrubbing.
	scrubbed atomic.Pointer[scrubProgress]
	backups  *backupstream.Opener
	marks    marks

	// mu is held while entries are applied, while a trim commits, and while other code needs an unchanged state.
	mu       sync.Mutex
	state    mvcc.State
	metadata *metadata
	// batchBytes is the size at which a batch is committed. Tests lower it, and the constants of the other two names.
	batchBytes, stepBytes, groupCommands int
	// mayFree reports whether the disk has enough free space for a commit of so many bytes that frees space.
	mayFree     func(bytes int) bool
	results     *results.Table
	directories mvcc.Directories
	taken       takenRanges
	digest      *integrity.Digest
	passed      []kv.Digest // of the last milestones; replaced, never changed
	// covered is the revision of the digest in the data store, and uncovered the number of keys that changed since
	// then.
	covered       kv.Revision
	uncovered     int
	hidden        hidden
	trimming      bool             // a trim is running, or the next one has a data set to remove
	reportedBytes uint64           // see reportNeededLocked
	scrub         *integrity.Scrub // nil between two passes
	// responseBytes is the memory of the current delivery's results, in bytes.
	responseBytes uint64

	// After a start, Raft delivers all entries after the newest snapshot's label again. delivered is the last entry
	// delivered so far. Up to the state's position, entries are applied already and only rebuild staging.
	staging            *command.Staging
	delivered          uint64
	deliveredTerm      uint64
	configuration      []byte
	configurationIndex uint64
	// replayed is the last entry that replayLocked has delivered, until Raft has delivered it too; otherwise 0.
	replayed uint64

	// generation counts the databases and data sets that a snapshot or a restore has replaced. switching is true while
	// a database is being replaced.
	generation uint64
	switching  bool
}

// published is the state that readers see without reading the data store. It is immutable, and replaced at the end of
// each delivery.
type published struct {
	mvcc.State
	metadata
	digest     integrity.Digest
	passed     []kv.Digest
	generation uint64
	switching  bool
	hidden     hidden
	changed    chan struct{}
	// roleChanged is closed when a state with another role is published.
	roleChanged chan struct{}
}

// Close ends all watches. It does not close the store, which the caller owns.
func (f *FSM) Close() { f.hub.Close() }

// Open reads the state from the store, and applies the entries again whose commits a crash has lost. Its cost does not
// grow with the data, except with taken jobs. If it returns ErrLostData, the store must not be used under this
// identity.
func Open(cfg Config) (*FSM, error) {
	if cfg.Phase == nil {
		cfg.Phase = func(string, bool) {}
	}
	if cfg.OnLevel == nil {
		cfg.OnLevel = func(uint64) error { return nil }
	}
	f := &FSM{cfg: cfg, store: cfg.Store, stepBytes: stepBytes, groupCommands: groupCommands}
	f.hub = watch.NewHub(history{f})
	f.backups = backupstream.NewOpener(backupReader{f})
	f.timer = &leasetimer.Timer{Now: f.Stamp, Read: f.reading, MaxOwned: mvcc.MaxLeases / 2}
	f.batchBytes = f.store.Engine().BatchBytes() * 9 / 10
	f.mayFree = func(bytes int) bool { return f.store.Engine().MayFree(bytes) }
	if err := f.load(); err != nil {
		return nil, fmt.Errorf("open state machine: %w", err)
	}
	if err := f.redo(); err != nil {
		return nil, fmt.Errorf("open state machine: replay the log: %w", err)
	}
	cfg.Store.SetSource(f)
	return f, nil
}

// load reads the state of the current generation. It is called with mu held, or before f is shared.
func (f *FSM) load() error {
	im, err := f.read()
	if err != nil {
		return err
	}
	defer im.Close()
	f.state = im.State
	f.results, f.scrub = results.NewTable(&f.state), nil
	f.passed, f.directories = nil, mvcc.Directories{Set: f.state.Set}
	f.reportedBytes = 0 // the engine is a new one
	f.forgetValues()
	if err := CheckLevel(f.state.Level); err != nil {
		return err
	}
	small, cp, err := loadMetadata(im.Reader)
	if err != nil {
		return err
	}
	f.metadata = small
	f.learnTaken(im)
	if err := f.rewind(); err != nil {
		return err
	}
	f.digest, f.covered = &cp.Digest, cp.Rev
	if f.uncovered, err = cp.Advance(im); err != nil {
		return err
	}
	f.publish()
	return nil
}

// rewind prepares for the delivery of all entries after the newest label.
func (f *FSM) rewind() error {
	f.staging = &command.Staging{}
	f.delivered, f.deliveredTerm, f.configuration, f.configurationIndex = 0, 0, nil, 0
	if l, ok := f.store.Label(); ok {
		// Invariant (data before log): the data was synced before this snapshot was published, so an older state means
		// that the database lost data.
		if f.state.Whole() < l.Applied {
			return fmt.Errorf("%w: the newest entry is %d at revision %d, snapshot %d was taken at entry %d, revision %d",
				ErrLostData, f.state.Whole(), f.state.Rev, l.Index, l.Applied, l.Revision)
		}
		staged, err := f.store.LabelState()
		if err != nil {
			return err
		}
		if f.staging, err = command.DecodeStaging(staged); err != nil {
			return codec.Corrupt(err, "the label of snapshot %d cannot be read", l.Index)
		}
		f.delivered, f.deliveredTerm = l.Index, l.Term
		f.configuration, f.configurationIndex = l.Configuration, l.ConfigurationIndex
		if l.Index > f.state.Whole() { // Raft does not deliver the entries in between to the state machine
			f.state.Position = codec.Position{Index: l.Index, Term: l.Term}
		}
	}
	return nil
}

// publish makes the current state visible to readers. It is called with mu held.
func (f *FSM) publish() {
	p := &published{
		State: f.state, metadata: *f.metadata, digest: *f.digest, passed: f.passed,
		generation: f.generation, switching: f.switching, hidden: f.hiddenLocked(), changed: make(chan struct{}),
	}
	last := f.pub.Load()
	if last != nil && last.role == p.role {
		p.roleChanged = last.roleChanged
	} else {
		p.roleChanged = make(chan struct{})
		f.timer.SetPause(!p.role.takesWrites(), p.role.Resumed)
	}
	if old := f.pub.Swap(p); old != nil {
		close(old.changed)
	}
	if last != nil && last.role != p.role {
		close(last.roleChanged)
	}
	f.reportNeededLocked()
	f.hub.Publish(f.state.Rev, f.state.Base)
	if last != nil && last.Set != p.Set && last.Rev == p.role.Recopied {
		f.hub.Replace(p.Base)
	}
}

// fatal records the first failure and ends all reads and watches. Invariant (errors destroy nothing): an error in Apply
// ends the process and leaves the disk as it is.
func (f *FSM) fatal(err error) {
	if f.failed.CompareAndSwap(nil, &err) {
		f.cfg.Logger.Error("the state machine has failed; this node stops", "error", err)
		if f.cfg.OnFatal != nil {
			f.cfg.OnFatal(err)
		}
		if p := f.pub.Load(); p != nil {
			next := *p
			next.changed = make(chan struct{})
			if f.pub.CompareAndSwap(p, &next) {
				close(p.changed)
			}
		}
		f.hub.Stop(f.err())
	}
}

// failIfCorrupt returns the error of a read. If it reports corruption, failIfCorrupt also stops the process, because other
// data may be corrupt too.
func (f *FSM) failIfCorrupt(err error) error {
	if !errors.Is(err, engine.ErrCorrupt) && !errors.Is(err, kv.ErrCorruption) {
		return err
	}
	f.fatal(err)
	return &kv.Error{Code: kv.CodeCorruption, Msg: "this node's data is corrupt and the node is stopping; retry on another node", Err: err}
}

func (f *FSM) err() error {
	if e := f.failed.Load(); e != nil {
		return &kv.Error{Code: kv.CodeInternal, Msg: "this node's data store failed and the node is stopping; retry on another node", Err: *e}
	}
	return nil
}

// wait blocks until ok holds for the published state.
func (f *FSM) wait(ctx context.Context, ok func(*published) bool) error {
	for {
		p := f.pub.Load()
		if err := f.err(); err != nil || ok(p) {
			return err
		}
		select {
		case <-p.changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// WaitApplied blocks until the state machine has applied every entry up to index that it receives. Raft's own applied
// index runs ahead of that. It returns ctx's error, or the failure of the state machine.
func (f *FSM) WaitApplied(ctx context.Context, index uint64) error {
	return f.wait(ctx, func(p *published) bool { return p.Whole() >= index })
}

// WaitRevision blocks until the state machine has reached rev.
func (f *FSM) WaitRevision(ctx context.Context, rev kv.Revision) error {
	return f.wait(ctx, func(p *published) bool { return p.Rev >= rev })
}

// Info is a consistent view of the published state.
type Info struct {
	Revision, Oldest kv.Revision
	// Applied is the newest log index whose commands are all applied, and Term the term of that entry.
	Applied, Term uint64
	Keys          uint64
	// LiveBytes is the size of the current keys with their values, HistoryBytes that of the old revisions on this node.
	// The engine's own overhead is not included.
	LiveBytes, HistoryBytes uint64
	Clock                   time.Time
	Level                   uint64
	Settings                kv.ClusterSettings
	ClusterID, ClusterName  string
	// EtcdID is the id of the cluster of etcd that this cluster continues, or 0.
	EtcdID uint64
	// Floor is the oldest revision that etcd's clients can read, and UndoBytes the part of HistoryBytes up to it.
	Floor     kv.Revision
	UndoBytes uint64
	// ReplacedBytes is the size of the data that restores have replaced, and that is kept for their undo.
	ReplacedBytes uint64
}

// Info returns the published state.
func (f *FSM) Info() Info {
	p := f.pub.Load()
	return Info{
		Revision: p.Rev, Oldest: p.Compact, Applied: p.Whole(), Term: p.Term, Keys: p.Keys,
		LiveBytes: p.Live, HistoryBytes: p.History, Clock: codec.TimeOf(p.State.Clock),
		Level: p.Level, Settings: p.settings, ClusterID: p.clusterID, ClusterName: p.clusterName, EtcdID: p.etcdID,
		Floor: max(p.floor, p.Compact), UndoBytes: min(p.hidden.bytes, p.History), ReplacedBytes: p.replacedBytes(),
	}
}

// KeyChanges returns how many puts and deletions of keys this process has applied.
func (f *FSM) KeyChanges() (puts, deletes uint64) { return f.puts.Load(), f.deletes.Load() }

// Applied returns the index and term of the newest entry that the state machine has applied, at least in part.
func (f *FSM) Applied() (index, term uint64) {
	p := f.pub.Load()
	return p.Index, p.Term
}

// Changed returns a channel that is closed when the next state is published. Call it before Info, so that no change is
// missed.
func (f *FSM) Changed() <-chan struct{} { return f.pub.Load().changed }

// Record returns the member record of a server.
func (f *FSM) Record(serverID string) (kv.MemberRecord, bool) {
	r, ok := f.pub.Load().records[serverID]
	return r, ok
}

// Records returns all member records in the order of their server ids.
func (f *FSM) Records() []kv.MemberRecord { return sorted(f.pub.Load().records) }

// Lead starts the leader's clock: Stamp advances from the cluster time that this node knows.
func (f *FSM) Lead() { f.clock.Lead(f.pub.Load().Clock) }

// Follow stops the leader's clock.
func (f *FSM) Follow() { f.clock.Follow() }

// Stamp returns the cluster time in milliseconds if this node leads, else 0. It advances by the monotonic clock only.
func (f *FSM) Stamp() uint64 { return f.clock.Stamp() }

// ObserveLeaderTime sets this node's clock to a Stamp that the leader took after asked. The stamps in the log can't be used
// for that, because a node that was down receives them late.
func (f *FSM) ObserveLeaderTime(stamp uint64, asked time.Time) { f.clock.Observe(stamp, asked) }

// ClusterTime returns the cluster time. It lags behind the leader by the time that the last stamp took to reach this node. ok
// is false until this process has observed a leader's time or has led.
func (f *FSM) ClusterTime() (now time.Time, ok bool) {
	ms, ok := f.clock.Now()
	return codec.TimeOf(ms), ok
}

// Batch implements the consensus package's envelope. It encodes several commands as one entry.
func (f *FSM) Batch(cmds [][]byte) []byte { return command.EncodeBatch(f.Stamp(), f.cfg.Origin, cmds) }

// Chunk implements the consensus package's envelope. It encodes one chunk of a big command as an entry.
func (f *FSM) Chunk(id uint64, seq int, last bool, part []byte) []byte {
	return command.EncodeChunk(command.Entry{
		Stamp: f.Stamp(), Origin: f.cfg.Origin, ChunkID: id, ChunkSeq: uint64(seq), ChunkLast: last, Chunk: part,
	})
}
