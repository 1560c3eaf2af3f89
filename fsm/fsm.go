package fsm

import (
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/fsm/backupstream"
	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/fsm/expiry"
	"github.com/settkv/sett/fsm/integrity"
	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/fsm/results"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/storage/engine"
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
var ErrLostData = errors.New("the data store lost changes that were on stable storage")

// FSM is the state machine. Raft calls Apply, Snapshot and Restore from one goroutine. All other methods are safe for
// concurrent use. Its reads are those of Reader.
type FSM struct {
	*Reader

	cfg   Config
	store *snapshot.Store // of cfg
	timer *expiry.LeaseTimer
	// expiredLeases counts the expiries that this process has applied.
	expiredLeases atomic.Uint64
	puts, deletes atomic.Uint64 // of keys, by this process
	oneTrim       sync.Mutex    // held during a trim
	awaitedTrims  atomic.Int32  // the calls of Trim in progress
	// scrubbed is nil before the first step of scrubbing.
	scrubbed atomic.Pointer[scrubProgress]
	backups  *backupstream.Opener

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
	f.Reader = newReader(func() (*engine.Reader, error) { return f.store.Engine().Read() }, f.reportFatal)
	f.backups = backupstream.NewOpener(backupReader{f})
	f.timer = &expiry.LeaseTimer{Now: f.Stamp, Read: f.reading, MaxOwned: mvcc.MaxLeases / 2}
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

// reportFatal logs the first failure, and asks the process to end.
func (f *FSM) reportFatal(err error) {
	f.cfg.Logger.Error("the state machine has failed; this node stops", "error", err)
	if f.cfg.OnFatal != nil {
		f.cfg.OnFatal(err)
	}
}

// KeyChanges returns how many puts and deletions of keys this process has applied.
func (f *FSM) KeyChanges() (puts, deletes uint64) { return f.puts.Load(), f.deletes.Load() }

// Lead starts the leader's clock: Stamp advances from the cluster time that this node knows.
func (f *FSM) Lead() { f.clock.Lead(f.pub.Load().Clock) }

// Follow stops the leader's clock.
func (f *FSM) Follow() { f.clock.Follow() }

// Stamp returns the cluster time in milliseconds if this node leads, else 0. It advances by the monotonic clock only.
func (f *FSM) Stamp() uint64 { return f.clock.Stamp() }

// ObserveLeaderTime sets this node's clock to a Stamp that the leader took after asked. The stamps in the log can't be used
// for that, because a node that was down receives them late.
func (f *FSM) ObserveLeaderTime(stamp uint64, asked time.Time) { f.clock.Observe(stamp, asked) }

// Batch implements the consensus package's envelope. It encodes several commands as one entry.
func (f *FSM) Batch(cmds [][]byte) []byte { return command.EncodeBatch(f.Stamp(), f.cfg.Origin, cmds) }

// Chunk implements the consensus package's envelope. It encodes one chunk of a big command as an entry.
func (f *FSM) Chunk(id uint64, seq int, last bool, part []byte) []byte {
	return command.EncodeChunk(command.Entry{
		Stamp: f.Stamp(), Origin: f.cfg.Origin, ChunkID: id, ChunkSeq: uint64(seq), ChunkLast: last, Chunk: part,
	})
}
