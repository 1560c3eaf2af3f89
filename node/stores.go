package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"syscall"

	"github.com/settkv/sett/cluster"
	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/internal/storage/engine"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/raftstore"
	"github.com/settkv/sett/snapshot"
)

// minFreeBytes is the free disk space below which the node rejects growth.
const minFreeBytes = 256 << 20

// logFileBytes is the size of a file of the Raft log. A file is deleted once most of its entries are.
const logFileBytes = 32 << 20

// logName is the directory of the entries within raftName.
const logName = "log"

// errLost means that this server's log or data has lost acknowledged entries. It must not continue under its identity.
var errLost = errors.New("acknowledged entries or data are missing from this node's disk")

func lost(format string, args ...any) error {
	return fmt.Errorf("%w: %w", errLost, fmt.Errorf(format, args...))
}

// isCorruption reports whether err means that files are corrupt or missing. System errors (I/O, a full disk, permissions), a
// wrong encryption key and the format of a newer version are not corruption, because the data can still be read with another
// disk, key or version.
func isCorruption(err error) bool {
	var errno syscall.Errno
	if errors.Is(err, kv.ErrUnknownVersion) || errors.As(err, &errno) && errno != syscall.ENOENT {
		return false
	}
	causes := []error{errLost, raftstore.ErrHole, raftstore.ErrCorrupt, fsm.ErrLostData, engine.ErrCorrupt, kv.ErrCorruption}
	return slices.ContainsFunc(causes, func(cause error) bool { return errors.Is(err, cause) })
}

func (n *Node) closeStores() {
	if n.fsm != nil {
		n.fsm.Close()
		n.fsm = nil
	}
	if n.store != nil {
		n.logErr("close the data store", n.store.Close())
		n.store = nil
	}
	if n.logs != nil {
		n.logErr("close the log store", n.logs.Close())
		n.logs = nil
	}
}

// openStores opens everything durable and checks that the parts fit each other. If they don't, the error is corruption (see
// isCorruption). After an error the caller closes the stores that are open.
func (n *Node) openStores(ctx context.Context) (err error) {
	if n.state, err = cluster.OpenState(n.dir.root); err != nil {
		return err
	}
	// A file that was unreadable at the first check may tell another format now.
	if err := checkFormat(n.dir.root); err != nil {
		return err
	}
	if err := cmp.Or(n.dir.diverged(), n.dir.checkRecovered()); err != nil {
		return err
	}
	if _, err := n.dir.checkStamps(); err != nil {
		return err
	}
	if n.identity.Rejoin != "" && n.state.ClusterID() == "" {
		if err := n.state.SetClusterID(n.identity.Rejoin); err != nil {
			return err
		}
	}
	_, statErr := os.Stat(n.dir.path(raftName))
	if n.state.Started() && errors.Is(statErr, os.ErrNotExist) {
		if n.cfg.Badger.MemoryMode {
			return lost("badger.memory_mode is true, and the data in memory ended with the last run")
		}
		return lost("the directory %s is gone", n.dir.path(raftName))
	}
	b := n.cfg.Badger
	if err := n.dir.placeStores(b.MemoryMode); err != nil {
		return err
	}
	if !b.MemoryMode {
		if err := n.dir.placeData(b.Path, n.identity.ServerID); err != nil {
			return err
		}
	}
	// Both stores open at the same time, because after a crash each must be recovered.
	var logs sync.WaitGroup
	var logsErr error
	logs.Go(func() { logsErr = n.openLog() })
	n.store, err = snapshot.OpenStore(n.storeConfig())
	logs.Wait()
	if err := cmp.Or(logsErr, err); err != nil {
		return err
	}
	if err := n.claimLog(); err != nil {
		return err
	}
	if err := n.openFSM(fsm.EntryLog(n.logs)); err != nil { // a plain RaftLog would not be replayed
		return err
	}
	if err := n.reconcileLog(); err != nil {
		return err
	}
	return n.verify(ctx)
}

func (n *Node) openLog() (err error) {
	n.logs, err = raftstore.Open(raftstore.Config{
		Dir: n.dir.path(raftName), EncryptionKeys: n.keys, MemTableBytes: logMemTableBytes(n.cfg.Badger.MemTableBytes),
		MinFreeBytes: minFreeBytes, ValueLogFileBytes: logFileBytes,
		Logger: n.log.With("component", "raftstore"), OnFatal: n.fatal, Phase: n.phase,
	})
	return err
}

// logMemTableBytes returns the size of a memtable of the Raft log for a value of badger.mem_table_size. New entries are
// read from a cache, so a small one is enough. A setting above the default holds for the log too: after a crash,
// recovery sizes its memtable from this one, and must fit all that an earlier start has left unflushed.
func logMemTableBytes(setting int64) int64 {
	if setting > 8<<20 {
		return setting
	}
	return 2 << 20
}

func (n *Node) storeConfig() snapshot.StoreConfig {
	b := n.cfg.Badger
	return snapshot.StoreConfig{
		Dir: n.dir.path(stateName),
		Engine: engine.Config{
			MemTableBytes: b.MemTableBytes, NumMemTables: b.NumMemTables,
			NumLevelZeroTables: b.NumLevelZeroTables, NumLevelZeroTablesStall: b.NumLevelZeroTablesStall,
			ValueLogFileBytes: b.ValueLogFileBytes, ValueLogMaxEntries: b.ValueLogMaxEntries,
			SyncWrites: b.SyncWrites, Compression: b.Compression, BlockCacheBytes: b.BlockCacheBytes, IndexCacheBytes: b.IndexCacheBytes,
			MaxBlockBytes:  b.MaxBlockBytes,
			EncryptionKeys: n.keys, GCEnabled: b.GCEnabled, GCInterval: b.GCInterval,
			MinFreeBytes: minFreeBytes, Logger: n.log.With("component", "engine"), Phase: n.phase,
		},
		Logger: n.log.With("component", "snapshot"), OnFatal: n.fatal,
	}
}

func (n *Node) openFSM(log fsm.RaftLog) (err error) {
	n.fsm, err = fsm.Open(fsm.Config{
		Log:     log,
		OnlyLog: n.serves, // offline commands apply entries that are not committed, or not in the log
		Store:   n.store, ServerID: n.identity.ServerID, Origin: rand.Uint64(),
		Logger:  n.log.With("component", "fsm"),
		OnFatal: n.fatal, OnLevel: n.state.RaiseFeatureLevel, Phase: n.phase,
	})
	return err
}

// claimLog writes this server's id beside its votes. It fails if the votes belong to another server, for example because
// a volume or a copy has brought back an older directory. This server's own votes are then missing.
func (n *Node) claimLog() error {
	key := []byte(ownerKey)
	owner, err := n.logs.Stable().Get(key)
	if errors.Is(err, raftstore.ErrNotFound) {
		return n.logs.Stable().Set(key, []byte(n.identity.ServerID))
	}
	return cmp.Or(err, n.checkOwner(owner))
}

func (n *Node) checkOwner(owner []byte) error {
	if owner == nil || string(owner) == n.identity.ServerID {
		return nil
	}
	return lost("the Raft log and votes in %s belong to server %s, but this is server %s",
		n.dir.path(raftName), owner, n.identity.ServerID)
}

// verify reads all data if an earlier run has recorded corruption. A normal start reads only a small part and would not find
// it.
func (n *Node) verify(ctx context.Context) error {
	found := n.dir.recordedCorruption()
	if !isCorruption(found) {
		return found
	}
	n.log.Warn("verifying all data", "because", found)
	if err := n.fsm.Scrub(ctx); err != nil {
		return fmt.Errorf("verify the data: %w", err)
	}
	n.log.Info("all data was verified")
	return os.Remove(n.dir.path(verifyName))
}

// reconcileLog compares the log with the newest snapshot and with the applied index of the data.
//
// Invariant (one identity, one log): if the log lost entries or votes that this server acknowledged, the error is corruption,
// and the server never votes again under its id.
func (n *Node) reconcileLog() error { return cmp.Or(n.reconcileLogAt(0), checkReplayed(n.fsm)) }

// checkReplayed returns an error if the data lacks entries that it had before a crash.
func checkReplayed(f *fsm.FSM) error {
	if first, last, ok := f.Missing(); ok {
		return lost("the entries %d to %d were applied, but the log can't bring them back", first, last)
	}
	return nil
}

// reconcileLogAt checks that the log continues the data, for a server whose stored term will be raised to minTerm.
func (n *Node) reconcileLogAt(minTerm uint64) error {
	current, err := n.currentTerm()
	if err != nil {
		return err
	}
	return n.compareLog(n.logs, current, minTerm, n.logs.Reset)
}

// anyTerm is the minTerm of a recovery. Lost votes don't matter in a new cluster.
const anyTerm = math.MaxUint64

func (n *Node) currentTerm() (uint64, error) {
	current, err := n.logs.Stable().GetUint64([]byte(termKey))
	if err != nil && err.Error() != raftstore.ErrNotFound.Error() {
		return 0, fmt.Errorf("read the current term: %w", err)
	}
	return current, nil
}

// compareLog is reconcileLogAt for any log and stored term. reset empties the log.
func (n *Node) compareLog(log fsm.RaftLog, current, minTerm uint64, reset func() error) error {
	label, labelled := n.store.Label()
	first, last := log.Bounds()
	switch {
	case !n.state.Named() && (labelled || last > 0 || current > 0):
		return lost("there is Raft state, but cluster.json does not name a cluster")
	case labelled && label.ServerID == n.identity.ServerID && last < label.Index:
		// A snapshot that this server took leaves newer entries in the log. Only an installed snapshot can be without a
		// log.
		return lost("the log ends at entry %d, but this server's own snapshot covers entries up to %d", last, label.Index)
	case !labelled && last == 0 && n.state.Started():
		return lost("the log is empty, and there is no snapshot")
	}
	if labelled && last > 0 {
		stale := last < label.Index
		if !stale && first <= label.Index {
			term, err := log.Term(label.Index)
			if err != nil {
				return fmt.Errorf("read entry %d: %w", label.Index, err)
			}
			// Raft paper, figure 13, step 7: discard a log that does not continue the snapshot.
			stale = term != label.Term
		}
		if stale {
			n.log.Warn("the log is older than the installed snapshot and is dropped", "first", first, "last", last, "snapshot", label.Index)
			if err := reset(); err != nil {
				return err
			}
			first, last = 0, 0
		}
	}
	if first > label.Index+1 {
		return lost("the log begins at entry %d, but the newest snapshot covers entries only up to %d", first, label.Index)
	}
	applied, term := n.fsm.Applied()
	newest := max(label.Term, term)
	if last > 0 {
		t, err := log.Term(last)
		if err != nil {
			return fmt.Errorf("read entry %d: %w", last, err)
		}
		newest = max(newest, t)
	}
	// raft stores a term before it writes any entry or vote of that term.
	if max(current, minTerm) < newest {
		return lost("the stored term is %d, but there are entries of term %d: votes are lost", current, newest)
	}
	if applied > max(last, label.Index) {
		return lost("the data has applied entry %d, but the log ends at entry %d", applied, max(last, label.Index))
	}
	if applied >= first && applied <= last && applied > label.Index {
		got, err := log.Term(applied)
		if err != nil {
			return fmt.Errorf("read entry %d: %w", applied, err)
		}
		if got != term {
			return lost("entry %d has term %d in the log and %d in the data", applied, got, term)
		}
	}
	return nil
}

func (n *Node) ownSettings() kv.ClusterSettings {
	return kv.ClusterSettings{
		HistoryRetention: n.cfg.HistoryRetention, HistoryRetentionBytes: n.cfg.HistoryRetentionBytes,
		MaxKeyBytes: n.cfg.MaxKeyBytes, MaxValueBytes: n.cfg.MaxValueBytes, MaxRequestBytes: n.cfg.MaxRequestBytes,
		UndoWindow: n.cfg.UndoWindow, UndoWindowBytes: n.cfg.UndoWindowBytes,
	}
}
