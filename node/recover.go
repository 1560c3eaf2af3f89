package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"

	"github.com/google/uuid"

	"github.com/settkv/sett/cluster"
	"github.com/settkv/sett/consensus"
	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/internal/base/files"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/raftstore"
	"github.com/settkv/sett/snapshot"
)

// LastEntry returns the term and the index of the last log entry of a stopped node. It changes nothing in the data directory
// dir. keys are its encryption keys (see config.ReadKeyFile).
func LastEntry(dir string, keys [][]byte) (term, index uint64, err error) {
	f, err := lockSurvivor(dir)
	if err != nil {
		return 0, 0, err
	}
	defer f.close()
	// After a crash the log must be recovered before it can be read. That changes its files, so it is done on a copy.
	tmp, err := files.MkdirTemp("sett-recover-")
	if err == nil {
		defer os.RemoveAll(tmp)
		err = files.CopyTree(f.path(raftName), tmp)
	}
	if err != nil {
		return 0, 0, fmt.Errorf("copy the Raft log: %w; set TMPDIR to a directory with enough free space", err)
	}
	logs, err := raftstore.Open(raftstore.Config{Dir: tmp, EncryptionKeys: keys, MinFreeBytes: 1, OnFatal: func(error) {}})
	if err != nil {
		return 0, 0, unusable(err)
	}
	label, _, err := snapshot.PeekLabel(f.path(stateName))
	if err == nil {
		term, index, err = (&consensus.Survivor{Logs: logs.Logs(), Index: label.Index, Term: label.Term}).Last()
	}
	return term, index, errors.Join(unusable(err), logs.Close())
}

// Recovery has the arguments of Recover and ForceNewCluster, for a program that shows their warnings itself.
type Recovery struct {
	Dir            string
	EncryptionKeys [][]byte
	// Warn is called before writes are given up that the node had applied. By default it logs to slog.Default().
	Warn func(message string)
}

// Preview gives the warning that Run would give, and changes nothing in the data directory.
func (r Recovery) Preview() error {
	f, err := lockSurvivor(r.Dir)
	if err != nil {
		return err
	}
	defer f.close()
	store, err := snapshot.OpenReadOnly(f.path(stateName), r.EncryptionKeys)
	if err != nil {
		return unusable(err)
	}
	err = f.redo(store, r.EncryptionKeys)
	if errors.Is(err, errLost) {
		r.warnOfLoss(store.Engine().Reached().Index)
		err = nil
	}
	return errors.Join(unusable(err), store.Close())
}

// warnOfLoss reports that neither the data nor the log reaches the last applied entry.
func (r Recovery) warnOfLoss(applied uint64) {
	message := fmt.Sprintf("this node had applied the entries up to %d, but its Raft log can't bring back the last of "+
		"them: a recovery gives up their acknowledged writes. The directories %s and %s are of different moments, as "+
		"in a copy of a running node. Another node, or the original of the copy, may have these writes",
		applied, raftName, stateName)
	if r.Warn != nil {
		r.Warn(message)
		return
	}
	slog.Default().Warn("recovery", "warning", message) //nolint:forbidigo // it belongs to the embedding program
}

// Recover makes the stopped node of the data directory dir a cluster of one, with all entries of its log and a new cluster
// id. It is for a cluster that has lost its quorum permanently. If it is interrupted, it can be run again. keys are the directory's
// encryption keys (see config.ReadKeyFile).
func Recover(ctx context.Context, dir string, keys [][]byte) error {
	return Recovery{Dir: dir, EncryptionKeys: keys}.Run(ctx)
}

// Run is Recover.
func (r Recovery) Run(ctx context.Context) error {
	n, err := openSurvivor(ctx, r.Dir, r.EncryptionKeys)
	if err != nil {
		return err
	}
	return errors.Join(unusable(n.recoverAlone(ctx, r)), n.closeSurvivor())
}

// ForceNewCluster is Recover for a setting that stays in place across restarts. It does nothing, and returns false, if dir
// has no data of a cluster, or if its node is the only member already.
func ForceNewCluster(ctx context.Context, dir string, keys [][]byte) (recovered bool, err error) {
	return Recovery{Dir: dir, EncryptionKeys: keys}.Force(ctx)
}

// Force is ForceNewCluster.
func (r Recovery) Force(ctx context.Context) (recovered bool, err error) {
	if st, err := cluster.OpenState(r.Dir); err == nil && !st.Started() {
		return false, nil
	}
	n, err := openSurvivor(ctx, r.Dir, r.EncryptionKeys)
	if err != nil {
		return false, err
	}
	alone := false
	if n.reconcileLog() == nil && !n.state.Restored() {
		alone, err = n.survivor().Alone()
	}
	// The records may be older than the log, so they count only for the members that no configuration shows.
	unstarted := slices.ContainsFunc(n.fsm.Records(), func(r kv.MemberRecord) bool {
		return r.ServerID != n.identity.ServerID && r.Number != 0 && r.HTTPAddr == "" && !r.Removed
	})
	if err == nil && (!alone || unstarted || n.dir.checkLostWrites() != nil) {
		err = n.recoverAlone(ctx, r)
		recovered = err == nil
	}
	return recovered, errors.Join(unusable(err), n.closeSurvivor())
}

func (n *Node) recoverAlone(ctx context.Context, r Recovery) error {
	if err := n.fsm.Scrub(ctx); err != nil { // the directory may be a copy of a running node's
		return fmt.Errorf("verify the data: %w", err)
	}
	steps, err := n.recoverySteps()
	if _, last, missing := n.fsm.Missing(); missing && err == nil {
		r.warnOfLoss(last) // a step removes the evidence
	}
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

// recoverySteps returns the steps that make this node a cluster of one, in their order.
//
// Invariant (one formation): the new cluster id comes first. After a crash between the steps, the node belongs to a new
// cluster without a quorum. It can't do anything, and the others reject it. In another order it would lead the old cluster
// alone, and overwrite the logs of lost nodes that return.
func (n *Node) recoverySteps() ([]func() error, error) {
	id, s := uuid.NewString(), n.survivor()
	commands := [][]byte{fsm.EncodeRecover(id)}
	if own, _ := n.fsm.Record(s.ServerID); own.Number != 0 { // the recovery drops all records, and the member's id must stay
		own.Nonvoter, own.Learner, own.Removed = false, false, false
		commands = append(commands, fsm.EncodeMember(own))
	}
	leadAlone, err := n.planLog(n.fsm.Batch(commands))
	if err != nil {
		return nil, err
	}
	return []func() error{
		func() error { return n.state.ReplaceClusterID(id) },
		func() error {
			n.identity.Rejoin = "" // it may name the lost cluster
			_, err := n.dir.writeIdentity(n.identity)
			return err
		},
		n.store.Engine().ForgetReached, // the log of a copy may end before that entry
		leadAlone,
		n.dir.releaseLostWrites,
	}, nil
}

// lockSurvivor locks the data directory of a stopped node. It rejects a node without Raft state, a removed one, and a
// directory that an older copy has overwritten.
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
	default:
		_, err = f.checkStamps()
	}
	if err != nil {
		return nil, errors.Join(unusable(err), f.close())
	}
	return f, nil
}

// openSurvivor opens and checks the stores of a stopped node as a start does. closeSurvivor closes them.
func openSurvivor(ctx context.Context, dir string, keys [][]byte) (*Node, error) {
	f, err := lockSurvivor(dir)
	if err != nil {
		return nil, err
	}
	n := &Node{dir: f, keys: keys, log: slog.New(slog.DiscardHandler), metrics: newMetrics(), done: make(chan struct{})}
	n.cfg.Badger.MemoryMode = f.inMemory(raftName) != ""
	if n.identity, err = f.readIdentity(); err == nil {
		err = f.markRunning()
	}
	if err == nil {
		err = n.openStores(ctx)
	}
	if err != nil && !errors.As(err, new(logMismatchError)) { // planLog handles that
		n.closeStores()
		return nil, errors.Join(unusable(err), f.close())
	}
	return n, nil
}

func (n *Node) closeSurvivor() error {
	n.fsm.Close()
	err := errors.Join(n.store.Close(), n.logs.Close(), n.Err())
	if err == nil {
		err = n.dir.unmarkRunning()
	}
	return errors.Join(err, n.dir.close())
}

// unusable adds the remedy to an error that means corruption.
func unusable(err error) error {
	if !isCorruption(err) {
		return err
	}
	return fmt.Errorf("this node's data is corrupt: %w; use another node of the cluster, or restore this data directory from a copy", err)
}
