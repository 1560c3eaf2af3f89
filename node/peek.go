package node

import (
	"cmp"
	"context"
	"errors"
	"io"

	"github.com/settkv/sett/cluster"
	"github.com/settkv/sett/cluster/consensus"
	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/internal/storage/engine"
	"github.com/settkv/sett/raftstore"
	"github.com/settkv/sett/snapshot"
)

// peek calls fn with the data of a stopped node, after it has applied in memory the entries that the tables lack. The
// salvage is nil if the Raft log is intact and fits the data. fault is an error of the log that the caller has found,
// or nil. peek changes nothing in the directory.
func (f *dataDir) peek(keys [][]byte, fault error, fn func(*snapshot.Store, *salvage) error) (err error) {
	if fault != nil && !isLogFault(fault) {
		return fault
	}
	n, err := f.offlineNode(keys)
	if err != nil {
		return err
	}
	n.state, err = cluster.OpenState(f.root)
	if err != nil {
		return err
	}
	defer n.closeStores()
	n.store, err = snapshot.OpenStore(snapshot.StoreConfig{
		Dir: f.path(stateName), Engine: engine.Config{EncryptionKeys: keys, ReadOnly: true}, IgnoreCorruptLabel: true,
	})
	if err != nil {
		return err
	}
	fault = cmp.Or(n.peekLog(), fault)
	if fault == nil {
		return fn(n.store, nil)
	}
	var s *salvage
	err = fault
	if isLogFault(fault) {
		err = n.peekFSM(nil)
	}
	if err == nil {
		s, err = n.planSalvage(fault)
	}
	if err == nil {
		err = s.apply(context.Background())
	}
	if err != nil {
		return errors.Join(err, fn(n.store, nil)) // the older data is still worth printing
	}
	return fn(n.store, s)
}

// peekLog reads all entries, applies those that the tables lack, and compares the log with the data.
func (n *Node) peekLog() error {
	_, _, labelErr := snapshot.PeekLabel(n.dir.path(stateName))
	votes, _ := raftstore.PeekVotes(n.dir.path(raftName)) // after an error, there are no values
	if err := cmp.Or(n.dir.checkRecovered(), labelErr, n.checkOwner(votes[ownerKey])); err != nil {
		return err
	}
	return raftstore.PeekLog(n.dir.path(raftName), n.keys, func(log raftstore.PeekedLog) error {
		first, last := log.Bounds()
		for i := max(first, 1); i <= last; i++ {
			if _, err := log.Term(i); err != nil {
				return err
			}
		}
		if err := n.peekFSM(fsm.EntryLog(log)); err != nil {
			return err
		}
		return cmp.Or(n.compareLog(log, 0, anyTerm, func() error { return nil }), checkReplayed(n.fsm))
	})
}

// peekFSM is openFSM without the callbacks that write files.
func (n *Node) peekFSM(log fsm.RaftLog) (err error) {
	if n.fsm != nil {
		n.fsm.Close()
	}
	n.fsm, err = fsm.Open(fsm.Config{Store: n.store, Log: log, Logger: n.log})
	return err
}

// lastEntry returns the last entry of the Raft log or of the snapshot, or the fault of the Raft store.
func (f *dataDir) lastEntry(keys [][]byte) (term, index uint64, err error) {
	label, _, err := snapshot.PeekLabel(f.path(stateName))
	if err := cmp.Or(raftstore.Inspect(io.Discard, f.path(raftName), keys, nil), err); err != nil {
		return 0, 0, err
	}
	err = raftstore.PeekLog(f.path(raftName), keys, func(log raftstore.PeekedLog) (err error) {
		term, index, err = (&consensus.Survivor{Logs: log.Logs(), Index: label.Index, Term: label.Term}).Last()
		return err
	})
	return term, index, err
}
