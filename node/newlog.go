package node

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/settkv/sett/cluster/consensus"
	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/internal/files"
	"github.com/settkv/sett/internal/storage/dbdir"
	"github.com/settkv/sett/snapshot"
)

// recoveryName is the marker of a recovery that has begun to replace the Raft log. It keeps the node from starting, and
// has the warning for the next attempt, which no longer finds the old log.
const recoveryName = "RECOVERY"

// checkRecovered returns an error if the replacement of the Raft log was interrupted.
func (f *dataDir) checkRecovered() error {
	if _, found, err := f.marker(recoveryName); !found {
		return err
	}
	return lost("a recovery was interrupted")
}

// isLogFault reports whether err, if it is an error of the Raft log, is a reason to go on without that log.
func isLogFault(err error) bool {
	return isCorruption(err) || dbdir.Missing(err) || dbdir.Unreadable(err)
}

// openWithoutLog closes the stores, and opens only the data. fault is the error of the attempt with the log. If the
// data opens and verifies, that error was the log's or the label's.
func (n *Node) openWithoutLog(fault error) (err error) {
	n.closeStores()
	if err := n.dir.diverged(); err != nil {
		return err
	}
	if n.state == nil || resolved(n.dir.path(stateName)) == "" {
		return fault
	}
	if err := n.dir.placeData("", n.identity.ServerID); err != nil {
		return err
	}
	cfg := n.storeConfig()
	cfg.IgnoreCorruptLabel = true
	n.store, err = snapshot.OpenStore(cfg)
	if err != nil {
		return err
	}
	return n.openFSM(nil)
}

// checkNewLog returns an error if the directory may be a bad copy, for which a better copy is the remedy.
func (n *Node) checkNewLog() error {
	overwritten := n.dir.checkOverwritten()
	switch {
	case n.dir.has(recoveryName):
		return nil
	case overwritten != nil:
		return overwritten
	case n.fsm == nil: // the log has not opened
		return nil
	}
	store := resolved(n.dir.path(stateName))
	_, inside := files.Within(resolved(n.dir.root), store)
	from, to, missing := n.fsm.Missing()
	first, _ := n.logs.Bounds()
	label, labelled := n.store.Label()
	switch {
	case !inside && !n.cfg.Badger.MemoryMode && first > 0 && n.reconcileLogAt(anyTerm) != nil:
		return fmt.Errorf("the Raft log does not fit the data in %s, which may belong to the original of this "+
			"directory: copy the directory with cp -RL, and recover the copy; if it is no copy, add --replace-log", store)
	case missing && first > label.Index+1 && (labelled || first > from): // these writes may be older than the copy
		return fmt.Errorf("the data lacks the acknowledged entries %d to %d, and the Raft log was truncated before it "+
			"was copied: use a copy that took %s before %s; to give up these writes, add --replace-log",
			from, to, raftName, stateName)
	}
	return nil
}

// checkOverwritten is checkStamps for a recovery. The stamps can't tell whether the data store was overwritten too.
func (f *dataDir) checkOverwritten() error {
	if _, err := f.checkStamps(); err != nil {
		return fmt.Errorf("%w; if the copy has overwritten only %s, recover with --yes --replace-log", err, raftName)
	}
	return nil
}

// checkPermanent returns an error if the log may be readable with another key, disk or mount.
func (f *dataDir) checkPermanent(fault error) error {
	if target, err := os.Readlink(f.path(raftName)); err == nil && !isLinkedDir(f.path(raftName)) {
		return fmt.Errorf("%s is a link to %s, which is missing: mount its volume; if that is lost, add --replace-log",
			f.path(raftName), target)
	}
	if dbdir.Unreadable(fault) {
		return fmt.Errorf("%w. The data store opens: if the Raft log stays unreadable, add --replace-log", fault)
	}
	return nil
}

// newLogSteps returns the steps that apply the intact entries of a faulty log, set that log aside, and begin a new one
// in the cluster id. The log is closed.
func (n *Node) newLogSteps(ctx context.Context, r Recovery, id string, fault error) ([]func() error, error) {
	s, err := n.planSalvage(fault)
	if err != nil {
		return nil, err
	}
	if s.removed {
		return nil, consensus.ErrRemoved
	}
	aside := n.dir.path(lostPrefix + time.Now().UTC().Format("20060102T150405.000Z"))
	return []func() error{
		func() error { return s.apply(ctx) },
		n.store.Engine().Sync,
		func() error {
			warning := s.warning()
			r.warn(warning)
			return files.Replace(n.dir.path(recoveryName), []byte(warning+"\n"))
		},
		func() error { return n.dir.keepLog(aside) },
		n.openLog,
		n.claimLog,
		func() error {
			applied, term := n.fsm.Applied()
			reached := n.store.Engine().Reached() // no start misses the lost entries if the new ones come after them
			return consensus.Founder{
				ServerID: n.identity.ServerID, Addr: "127.0.0.1:0", // a leader corrects its address
				Logs: n.logs.Logs(), Stable: n.logs.Stable(), Snapshots: n.store.Raft(), FSM: fsm.RaftFSM{FSM: n.fsm},
				Index: max(applied, reached.Index), Term: max(term, reached.Term, s.votedTerm),
			}.Found(n.recoveryEntry(id))
		},
		func() error { return errors.Join(moveTo(aside, n.dir.path(recoveryName)), files.Sync(n.dir.root)) },
	}, nil
}

// keepLog moves the Raft store into the new directory aside, and copies the snapshot's label there.
func (f *dataDir) keepLog(aside string) error {
	if err := os.Mkdir(aside, 0o700); err != nil {
		return err
	}
	generations, err := storeEntries(f.path(stateName))
	if err != nil {
		return err
	}
	for _, name := range generations {
		if label := f.path(stateName, name, "label"); resolved(label) != "" {
			err = errors.Join(err, files.CopySparse(label, filepath.Join(aside, name+".label")))
		}
	}
	if err == nil && f.has(raftName) {
		err = moveTo(aside, f.path(raftName))
	}
	if err := errors.Join(err, files.Sync(aside), files.Sync(f.root)); err != nil {
		return fmt.Errorf("set the Raft log aside: %w", err)
	}
	return nil
}
