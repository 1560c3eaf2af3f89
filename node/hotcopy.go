package node

import (
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/settkv/sett/consensus"
	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/internal/base/files"
	"github.com/settkv/sett/raftstore"
)

// logMismatchError means that the stores have opened, but the Raft log or the votes don't fit the data. That is usual
// in a copy of a running node's directory, whose files are of different moments.
type logMismatchError struct{ error }

func (e logMismatchError) Unwrap() error { return e.error }

// planLog returns the step of a recovery that makes this server the only one, and adds an entry with payload. If the
// log does not continue the data, a new log begins at the data, which has only committed entries.
func (n *Node) planLog(payload []byte) (step func() error, err error) {
	s := n.survivor()
	logTerm, last, err := s.Last()
	if err != nil {
		return nil, err
	}
	term, err := n.logs.Stable().GetUint64([]byte(termKey))
	if err != nil && err.Error() != raftstore.ErrNotFound.Error() {
		return nil, fmt.Errorf("read the current term: %w", err)
	}
	applied, dataTerm := n.fsm.Applied()
	term = max(term, logTerm, dataTerm) // lost votes don't matter in a new cluster
	mismatch := n.reconcileLogAt(term)
	if mismatch == nil {
		entries, err := s.Single(payload)
		return func() error {
			return errors.Join(n.logs.Stable().SetUint64([]byte(termKey), term), s.Logs.StoreLogs(entries))
		}, err
	}
	if err := n.checkNewLog(mismatch); err != nil {
		return nil, err
	}
	// After a crash within the step the log still does not fit, so the node can't start until a recovery is complete.
	return func() error {
		if last > applied {
			if err := n.dir.keepLog(); err != nil {
				return fmt.Errorf("keep a copy of the Raft log: %w", err)
			}
		}
		if err := n.logs.Reset(); err != nil {
			return err
		}
		return consensus.Founder{
			ServerID: s.ServerID, Addr: "127.0.0.1:0", // a leader corrects its address
			Logs: s.Logs, Stable: n.logs.Stable(), Snapshots: n.store.Raft(), FSM: fsm.RaftFSM{FSM: n.fsm},
			Index: applied, Term: term,
		}.Found(payload)
	}, nil
}

// checkNewLog returns an error unless a new log is the remedy for mismatch.
func (n *Node) checkNewLog(mismatch error) error {
	own, _ := n.fsm.Record(n.identity.ServerID)
	store := resolved(n.dir.path(stateName))
	_, inside := files.Within(resolved(n.dir.root), store)
	from, to, missing := n.fsm.Missing()
	first, _ := n.logs.Bounds()
	label, _ := n.store.Label()
	switch {
	case !errors.Is(mismatch, errLost), n.fsm.Info().ClusterID == "": // an empty store verifies too
		return mismatch
	case own.Removed:
		return consensus.ErrRemoved
	case !inside:
		return fmt.Errorf("the Raft log does not fit the data in %s, which may belong to the original of this "+
			"directory: copy the directory with cp -RL, and recover the copy", store)
	case missing && (first == 0 || first > label.Index+1): // these writes may be older than the copy
		return fmt.Errorf("the data lacks the acknowledged entries %d to %d, and the Raft log was truncated before it "+
			"was copied: use a copy that took %s before %s; to give up these writes, delete the file %s",
			from, to, raftName, stateName, n.dir.path(stateName, "gen-*", "db", "REACHED"))
	}
	return nil
}

// keepLog copies the Raft log into a directory lost-TIME. It has writes that can't be applied, because earlier ones
// are missing.
func (f *dataDir) keepLog() error {
	aside := f.path(lostPrefix+time.Now().UTC().Format("20060102T150405.000Z"), raftName)
	if err := os.MkdirAll(aside, 0o700); err != nil {
		return err
	}
	return files.CopyTree(f.path(raftName), aside)
}
