package fsm

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/fsm/integrity"
	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/fsm/watch"
	"github.com/settkv/sett/internal/clock"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/internal/storage/engine"
	"github.com/settkv/sett/kv"
)

// Reader serves the reads of a state machine: keys, history, watches and metadata. It is safe for concurrent use.
//
// Apply holds a mutex during a whole delivery of entries, and changes its state command by command. A read that used
// that state would wait for the disk, or see half of a command. So a Reader has no access to it, and uses two sources
// that never change. Keys come from an image, which is a snapshot of the newest commit of the data store. Metadata,
// such as tokens and settings, comes from a copy that Apply publishes through an atomic pointer after each delivery.
//
// A delivery can have several commits, so an image can be newer than the published copy. A read that must include a
// log entry first waits until the copy does. For example, a linearizable get with the read index 42 calls
// WaitApplied(ctx, 42), and then Get. If Apply is busy with the entries 43 to 50, neither call waits for it. Get sees
// the end of entry 42, or the end of a later command that is committed already.
//
// A Reader changes no data. If it finds corrupt data, it stops the state machine.
type Reader struct {
	// open opens the newest commit of the current database, which an installed snapshot replaces.
	open    func() (*engine.Reader, error)
	onFatal func(error) // is called with the first failure

	pub    atomic.Pointer[published]
	failed atomic.Pointer[error]
	hub    *watch.Hub
	clock  clock.Clock
	holds  holds

	// The caches that all reads share.
	values  mvcc.SharedValues
	hot     mvcc.HotValues
	changes mvcc.ChangeIndex
	marks   marks
	queues  knownQueues
}

// newReader returns a Reader that is usable once a state is published.
func newReader(open func() (*engine.Reader, error), onFatal func(error)) *Reader {
	rd := &Reader{open: open, onFatal: onFatal}
	rd.hub = watch.NewHub(history{rd})
	return rd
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

// fatal records the first failure and ends all reads and watches. Invariant (errors destroy nothing): an error in Apply
// ends the process and leaves the disk as it is.
func (rd *Reader) fatal(err error) {
	if rd.failed.CompareAndSwap(nil, &err) {
		rd.onFatal(err)
		if p := rd.pub.Load(); p != nil {
			next := *p
			next.changed = make(chan struct{})
			if rd.pub.CompareAndSwap(p, &next) {
				close(p.changed)
			}
		}
		rd.hub.Stop(rd.err())
	}
}

// failIfCorrupt returns the error of a read. If it reports corruption, failIfCorrupt also stops the process, because
// other data may be corrupt too.
func (rd *Reader) failIfCorrupt(err error) error {
	if !errors.Is(err, engine.ErrCorrupt) && !errors.Is(err, kv.ErrCorruption) {
		return err
	}
	rd.fatal(err)
	return &kv.Error{
		Code: kv.CodeCorruption, Msg: "this node's data is corrupt and the node is stopping; retry on another node", Err: err,
	}
}

func (rd *Reader) err() error {
	if e := rd.failed.Load(); e != nil {
		const msg = "this node's data store failed and the node is stopping; retry on another node"
		return &kv.Error{Code: kv.CodeInternal, Msg: msg, Err: *e}
	}
	return nil
}

// wait blocks until ok holds for the published state.
func (rd *Reader) wait(ctx context.Context, ok func(*published) bool) error {
	for {
		p := rd.pub.Load()
		if err := rd.err(); err != nil || ok(p) {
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
func (rd *Reader) WaitApplied(ctx context.Context, index uint64) error {
	return rd.wait(ctx, func(p *published) bool { return p.Whole() >= index })
}

// WaitRevision blocks until the state machine has reached rev.
func (rd *Reader) WaitRevision(ctx context.Context, rev kv.Revision) error {
	return rd.wait(ctx, func(p *published) bool { return p.Rev >= rev })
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
	ClusterID               string
	// EtcdID is the id of the cluster of etcd that this cluster continues, or 0.
	EtcdID uint64
	// Floor is the oldest revision that etcd's clients can read, and UndoBytes the part of HistoryBytes up to it.
	Floor     kv.Revision
	UndoBytes uint64
	// ReplacedBytes is the size of the data that restores have replaced, and that is kept for their undo.
	ReplacedBytes uint64
}

// Info returns the published state.
func (rd *Reader) Info() Info {
	p := rd.pub.Load()
	return Info{
		Revision: p.Rev, Oldest: p.Compact, Applied: p.Whole(), Term: p.Term, Keys: p.Keys,
		LiveBytes: p.Live, HistoryBytes: p.History, Clock: codec.TimeOf(p.State.Clock),
		Level: p.Level, Settings: p.settings, ClusterID: p.clusterID, EtcdID: p.etcdID,
		Floor: max(p.floor, p.Compact), UndoBytes: min(p.hidden.bytes, p.History), ReplacedBytes: p.replacedBytes(),
	}
}

// Applied returns the index and term of the newest entry that the state machine has applied, at least in part.
func (rd *Reader) Applied() (index, term uint64) {
	p := rd.pub.Load()
	return p.Index, p.Term
}

// Record returns the member record of a server.
func (rd *Reader) Record(serverID string) (roster.MemberRecord, bool) {
	r, ok := rd.pub.Load().records[serverID]
	return r, ok
}

// Records returns all member records in the order of their server ids.
func (rd *Reader) Records() []roster.MemberRecord { return sorted(rd.pub.Load().records) }

// ClusterTime returns the cluster time. It lags behind the leader by the time that the last stamp took to reach this
// node. ok is false until this process has observed a leader's time or has led.
func (rd *Reader) ClusterTime() (now time.Time, ok bool) {
	ms, ok := rd.clock.Now()
	return codec.TimeOf(ms), ok
}
