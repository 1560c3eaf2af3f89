package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/google/uuid"

	"github.com/settkv/sett/cluster"
	"github.com/settkv/sett/cluster/consensus"
	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/internal/storage/dbdir"
	"github.com/settkv/sett/snapshot"
)

// LastEntry returns the term and the index of the last log entry of a stopped node. It changes nothing in the data directory
// dir. keys are its encryption keys (see config.ReadKeyFile). Beside a corrupt, missing or older log, it returns the
// last entry that a recovery keeps.
func LastEntry(dir string, keys [][]byte) (term, index uint64, err error) {
	f, err := lockSurvivor(dir)
	if err != nil {
		return 0, 0, err
	}
	defer f.close()
	if err := f.checkOverwritten(); err != nil {
		return 0, 0, unusable(err)
	}
	term, index, fault := f.lastEntry(keys)
	err = f.peek(keys, fault, func(_ *snapshot.Store, s *salvage) error {
		if s != nil {
			term, index = s.term, s.last
		}
		return nil
	})
	if fault != nil && err != nil { // an intact log tells its last entry without the data
		return 0, 0, unusable(err)
	}
	return term, index, nil
}

// Recovery makes a cluster of one from a stopped node.
// Until its next Raft snapshot, a recovered node has the new cluster id only in cluster.json and in its log. If that
// file is lost before then, it goes by the old id.
type Recovery struct {
	Dir            string
	EncryptionKeys [][]byte
	// Warn is called before a corrupt, missing or older Raft log is set aside. The message says which writes are given
	// up. By default it is logged to slog.Default().
	Warn func(message string)
	// ReplaceLog sets such a log aside even if another disk, key or copy may give up fewer writes.
	ReplaceLog bool
	// KeepMembers makes Force leave a sound node alone that has other members.
	KeepMembers bool
}

// Preview gives the warning that Run would give, and changes nothing in the data directory.
func (r Recovery) Preview() error {
	f, err := lockSurvivor(r.Dir)
	if err != nil {
		return err
	}
	defer f.close()
	if err := f.checkOverwritten(); err != nil {
		return unusable(err)
	}
	_, _, fault := f.lastEntry(r.EncryptionKeys)
	return unusable(f.peek(r.EncryptionKeys, fault, func(_ *snapshot.Store, s *salvage) error {
		if s != nil {
			r.warn(s.warning())
		}
		return nil
	}))
}

func (r Recovery) warn(message string) {
	if r.Warn != nil {
		r.Warn(message)
		return
	}
	slog.Default().Warn("recovery", "warning", message) //nolint:forbidigo // it belongs to the embedding program
}

// Run makes the stopped node of the data directory a cluster of one, with all entries of its log and a new cluster
// id. It is for a cluster that has lost its quorum permanently. If it is interrupted, it can be run again. Of a corrupt
// log it takes the entries that continue the data without a gap.
func (r Recovery) Run(ctx context.Context) error {
	n, fault, err := r.open(ctx)
	if err != nil {
		return err
	}
	return errors.Join(unusable(n.recoverAlone(ctx, r, fault)), n.closeSurvivor())
}

// Force is Run for a setting that stays in place across restarts. It does nothing, and returns false, if Dir
// has no data of a cluster, or if its node is the only member already.
func (r Recovery) Force(ctx context.Context) (recovered bool, err error) {
	if st, err := cluster.OpenState(r.Dir); err == nil && !st.Started() {
		return false, nil
	}
	n, fault, err := r.open(ctx)
	if err != nil {
		return false, err
	}
	alone, sound := false, fault == nil && n.reconcileLog() == nil && !n.state.Restored()
	if sound {
		alone, err = n.survivor().Alone()
	}
	// The records may be older than the log, so they count only for the members that no configuration shows.
	unstarted := slices.ContainsFunc(n.fsm.Records(), func(r roster.MemberRecord) bool {
		return r.ServerID != n.identity.ServerID && r.Number != 0 && r.HTTPAddr == "" && !r.Removed
	})
	keep := alone && !unstarted || sound && !alone && r.KeepMembers
	if err == nil && (!keep || n.dir.checkLostWrites() != nil) {
		err = n.recoverAlone(ctx, r, fault)
		recovered = err == nil
	}
	return recovered, errors.Join(unusable(err), n.closeSurvivor())
}

func (n *Node) recoverAlone(ctx context.Context, r Recovery, fault error) error {
	if err := n.fsm.Scrub(ctx); err != nil { // the directory may be a copy of a running node's
		return fmt.Errorf("verify the data: %w", err)
	}
	steps, err := n.recoverySteps(ctx, r, fault)
	for _, step := range steps {
		if err = step(); err != nil {
			break
		}
	}
	return err
}

func (n *Node) survivor() *consensus.Survivor {
	label, _ := n.store.Label()
	return &consensus.Survivor{
		ServerID: n.identity.ServerID, Logs: n.logs.Logs(),
		Index: label.Index, Term: label.Term, Configuration: label.Configuration,
	}
}

// recoverySteps returns the steps that make this node a cluster of one, in their order. fault is that of open.
//
// Invariant (one formation): the new cluster id comes first. After a crash between the steps, the node belongs to a new
// cluster without a quorum. It can't do anything, and the others reject it. In another order it would lead the old cluster
// alone, and overwrite the logs of lost nodes that return.
func (n *Node) recoverySteps(ctx context.Context, r Recovery, fault error) (_ []func() error, err error) {
	id := uuid.NewString()
	var leadAlone []func() error
	if fault == nil {
		leadAlone, err = n.sameLogSteps(id)
	} else {
		leadAlone, err = n.newLogSteps(ctx, r, id, fault)
	}
	if err != nil {
		return nil, err
	}
	leave := []func() error{
		func() error { return n.state.ReplaceClusterID(id) },
		func() error {
			n.identity.Rejoin = "" // it may name the lost cluster
			_, err := n.dir.writeIdentity(n.identity)
			return err
		},
	}
	release := []func() error{n.dir.releaseLostWrites, func() error { return n.dir.removeMarker(verifyName) }}
	return slices.Concat(leave, leadAlone, release), nil
}

// sameLogSteps returns the steps that append the entries of a recovery to a log that continues the data.
func (n *Node) sameLogSteps(id string) ([]func() error, error) {
	entries, err := n.survivor().Single(n.recoveryEntry(id))
	if err != nil {
		return nil, err
	}
	term, err := n.currentTerm()
	return []func() error{
		func() error { return n.logs.Stable().SetUint64([]byte(termKey), max(term, entries[0].Term)) },
		func() error { return n.logs.Logs().StoreLogs(entries) },
	}, err
}

// recoveryEntry returns the entry that gives the cluster the new id, and skips the revisions that may be lost.
// A commit that skips more than a million revisions is flushed at once. So the billion revisions that a recovery skips
// exceed those of any lost entry.
func (n *Node) recoveryEntry(id string) []byte {
	commands := [][]byte{fsm.EncodeRecover(id)}
	// The recovery drops all records, and the member's id must stay.
	if own, _ := n.fsm.Record(n.identity.ServerID); own.Number != 0 {
		own.Nonvoter, own.Learner, own.Removed = false, false, false
		commands = append(commands, fsm.EncodeMember(own))
	}
	return n.fsm.Batch(commands)
}

// lockSurvivor locks the data directory of a stopped node. It rejects a node without Raft state, and a removed one.
func lockSurvivor(dir string) (*dataDir, error) {
	f, err := lockStopped(dir)
	if err != nil {
		return nil, err
	}
	st, err := cluster.OpenState(dir)
	switch {
	case err != nil:
	case !st.Started():
		err = fmt.Errorf("data directory %s holds no data of a cluster: use the directory of another node", dir)
	case st.Removed(): // the log of a node that was down at its removal doesn't show it
		err = consensus.ErrRemoved
	}
	if err != nil {
		return nil, errors.Join(unusable(err), f.close())
	}
	return f, nil
}

// offlineNode returns a node without open stores, for a command on the directory of a stopped one.
func (f *dataDir) offlineNode(keys [][]byte) (_ *Node, err error) {
	n := &Node{dir: f, keys: keys, log: slog.New(slog.DiscardHandler), metrics: newMetrics(), done: make(chan struct{})}
	n.cfg.Badger.MemoryMode = f.inMemory(raftName) != ""
	n.identity, err = f.readIdentity()
	return n, err
}

// openSurvivor opens and checks the stores of a stopped node as a start does. closeSurvivor closes them.
func openSurvivor(ctx context.Context, dir string, keys [][]byte) (*Node, error) {
	return openStopped(dir, keys, func(n *Node) error { return n.openStores(ctx) })
}

// open is openSurvivor, but opens only the data if the log is corrupt, missing or does not fit. fault then says why.
func (r Recovery) open(ctx context.Context) (n *Node, fault, err error) {
	n, err = openStopped(r.Dir, r.EncryptionKeys, func(n *Node) error {
		dbdir.ScheduleVerify(n.dir.path(raftName, logName)) // otherwise only the newest entries are read
		fault = n.openStores(ctx)
		if !isLogFault(fault) || n.Err() != nil {
			return fault
		}
		if n.fsm != nil && n.reconcileLogAt(anyTerm) == nil && checkReplayed(n.fsm) == nil {
			fault = nil // only votes are lost
			return nil
		}
		if err := n.checkNewLog(); err != nil && !r.ReplaceLog {
			return err
		}
		if err := n.openWithoutLog(fault); err != nil || r.ReplaceLog {
			return err
		}
		return n.dir.checkPermanent(fault)
	})
	return n, fault, err
}

// openStopped locks the directory of a stopped node, and calls open to open its stores.
func openStopped(dir string, keys [][]byte, open func(*Node) error) (*Node, error) {
	f, err := lockSurvivor(dir)
	if err != nil {
		return nil, err
	}
	n, err := f.offlineNode(keys)
	if err == nil {
		err = f.markRunning()
	}
	if err == nil {
		err = open(n)
	}
	if err != nil {
		n.closeStores()
		return nil, errors.Join(unusable(err), f.close())
	}
	return n, nil
}

func (n *Node) closeSurvivor() error { return errors.Join(n.closeOffline(), n.dir.close()) }

// closeOffline closes the stores of an offlineNode.
func (n *Node) closeOffline() error {
	n.fsm.Close()
	err := n.store.Close()
	if n.logs != nil {
		err = errors.Join(err, n.logs.Close())
	}
	err = errors.Join(err, n.Err())
	if err != nil {
		return err
	}
	return n.dir.unmarkRunning()
}

// unusable adds the remedy to an error that means corruption.
func unusable(err error) error {
	if !isCorruption(err) {
		return err
	}
	return fmt.Errorf("this node's data is corrupt: %w; use another node of the cluster, or restore this data directory from a copy", err)
}

// recoverCommand returns the command that previews a recovery of this directory.
func (f *dataDir) recoverCommand(keys [][]byte) string {
	command := "`sett node recover --data-dir " + shellWord(f.root)
	if len(keys) > 0 {
		command += " --encryption-key-file FILE"
	}
	return command + "`"
}
