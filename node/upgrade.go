package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/google/uuid"

	"github.com/settkv/sett/cluster"
	"github.com/settkv/sett/cluster/consensus"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/internal/files"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/node/format1"
)

// The directories within a data directory that Upgrade uses. Each is a whole data directory.
const (
	upgradeName = "upgrading" // the new data, while it is built
	formerName  = "format-1"  // the old data, after the upgrade
)

// UpgradeOptions configure Upgrade.
type UpgradeOptions struct {
	Options
	// DiscardUnapplied allows the upgrade of a directory whose log has writes that its data lacks. These writes are lost.
	DiscardUnapplied bool
}

// Upgraded is the result of Upgrade.
type Upgraded struct {
	// ID is the id of the node.
	ID string
	// Converted is false if the data had been converted before. The fields below are then zero.
	Converted bool
	Keys      uint64
	// Revision is the newest revision of the old data. The upgrade itself takes the next one.
	Revision kv.Revision
	// Former is the directory that holds the old data. The version that wrote the data can use it as its data directory.
	Former string
	// Notes tell the operator what was not kept, or is left to do.
	Notes []string
}

// Upgrade converts the data directory of cfg from format 1 into that of a new cluster of one. The node must have stopped
// cleanly. Upgrade keeps the node's id, the cluster's name and settings, and every key with its attributes and revisions.
// The history counts as compacted. Of cfg it uses the settings of Badger, which may turn on encryption.
//
// The old data stays usable until the new data is complete, and is never deleted. After a crash, Upgrade can be run again.
// It changes nothing in a directory that has the current format.
func Upgrade(ctx context.Context, cfg config.Config, opts UpgradeOptions) (res Upgraded, err error) {
	cfg, opts.Options, err = complete(cfg, opts.Options)
	if err != nil {
		return res, err
	}
	lock := lockExisting
	if (&dataDir{root: cfg.DataDir}).has(identityName) {
		lock = openDataDir // a copy, and the old data of an earlier upgrade, may lack the lock file
	}
	f, err := lock(cfg.DataDir)
	if err != nil {
		return res, err
	}
	defer func() { err = errors.Join(err, f.close()) }()
	switch err = checkFormat(f.root); {
	case errors.Is(err, errFormat1):
		res, err = f.convert(ctx, cfg, opts)
	case errors.Is(err, errInterrupted):
		err = nil
	case err == nil && format1.HasData(f.root):
		// A version without checkFormat has claimed the log, and has stopped itself at the first entry.
		if err = errors.Join(f.recoverLog(nil), f.unmarkRunning()); err == nil {
			res, err = f.convert(ctx, cfg, opts)
		}
	}
	if err != nil {
		return res, err
	}
	if res.Converted || f.switching() {
		for _, step := range f.switchSteps() {
			if err := step(); err != nil {
				return res, fmt.Errorf("put the new data in place: %w; run sett node upgrade again", err)
			}
		}
	}
	id, err := f.readIdentity()
	if err != nil {
		return res, err
	}
	res.ID = id.ID
	if f.has(upgradeName, stateName) { // not a remainder of the switch, so it may be the only copy of some data
		return res, nil
	}
	return res, os.RemoveAll(f.path(upgradeName))
}

// convert builds the new data in the directory upgradeName. It changes nothing else, and removes that directory if it fails.
func (f *dataDir) convert(ctx context.Context, cfg config.Config, opts UpgradeOptions) (res Upgraded, err error) {
	id, err := f.readIdentity()
	if err == nil {
		err = f.checkConvertible(id)
	}
	if err != nil {
		return res, err
	}
	old, err := format1.Open(ctx, f.root, opts.Logger)
	if err != nil {
		return res, fmt.Errorf("read data directory %s: %w", f.root, err)
	}
	defer old.Close()
	res = Upgraded{Converted: true, Revision: old.Header().Revision, Former: f.path(formerName)}
	if old.Unapplied > 0 {
		if !opts.DiscardUnapplied {
			return Upgraded{}, fmt.Errorf("the log of data directory %s has writes that this node has not applied (at least %d), and other nodes may have acknowledged them: "+
				"run the cluster with the old version and without clients until all nodes have the same revision, or upgrade another node; "+
				"--discard-unapplied discards these writes. A rejected transaction counts too, so nothing is lost if all nodes have stopped at revision %d",
				f.root, old.Unapplied, res.Revision)
		}
		res.Notes = append(res.Notes, fmt.Sprintf("writes that were not applied are discarded (at least %d)", old.Unapplied))
	}
	if cfg.Badger.Path != "" {
		res.Notes = append(res.Notes, fmt.Sprintf("the data store is in %s; move its content to badger.path before the node starts", f.path(stateName)))
	}
	cfg.ID, cfg.DataDir, cfg.Badger.MemoryMode, cfg.Badger.Path = id.ID, f.path(upgradeName), false, ""
	if old.ClusterName != "" {
		s := old.Settings
		cfg.ClusterName, cfg.HistoryRetention, cfg.HistoryRetentionBytes = old.ClusterName, s.HistoryRetention, s.HistoryRetentionBytes
		cfg.MaxKeyBytes, cfg.MaxValueBytes, cfg.MaxRequestBytes = min(s.MaxKeyBytes, kv.MaxKeyBytesBound), s.MaxValueBytes, s.MaxRequestBytes
		if cfg.MaxKeyBytes < s.MaxKeyBytes {
			res.Notes = append(res.Notes, fmt.Sprintf("max_key_bytes is lowered from %d to %d, the most that this version allows", s.MaxKeyBytes, cfg.MaxKeyBytes))
		}
	}
	// The result of an earlier attempt is never used, because the old version may have run since.
	if err := os.RemoveAll(cfg.DataDir); err != nil {
		return Upgraded{}, err
	}
	info, err := load(ctx, cfg, opts.Options, old)
	if err != nil {
		return Upgraded{}, errors.Join(fmt.Errorf("convert data directory %s, which keeps its old data: %w", f.root, err), os.RemoveAll(cfg.DataDir))
	}
	res.Keys = info.Keys
	return res, nil
}

// checkConvertible returns an error if the data of a directory of format 1 can't be trusted, or can't be moved.
func (f *dataDir) checkConvertible(id identity) error {
	state, err := cluster.OpenState(f.root)
	if err != nil {
		return err
	}
	switch found, err := os.ReadFile(f.path("DAMAGED")); {
	case err == nil || id.Reseeding:
		return fmt.Errorf("the old version found data directory %s corrupt (%s): upgrade another node", f.root, strings.TrimSpace(string(found)))
	case f.has(runningName):
		return fmt.Errorf("the node of data directory %s did not stop cleanly: start it with the old version, wait until it is ready, and stop it with SIGTERM", f.root)
	case state.Removed():
		return fmt.Errorf("the node of data directory %s was removed from its cluster, so its data may be old: upgrade another node", f.root)
	}
	if former, _ := files.ReadDir(f.path(formerName)); len(former) > 0 { // if it can't be read, the first step of the switch fails
		return fmt.Errorf("the upgrade keeps the old data in %s, which is not empty: move that directory away", f.path(formerName))
	}
	for _, name := range []string{raftName, stateName} {
		dir, dirErr := os.Stat(f.root)
		store, storeErr := os.Lstat(f.path(name))
		if err := errors.Join(dirErr, storeErr); err != nil {
			return fmt.Errorf("read %s: %w", f.path(name), err)
		}
		if !store.IsDir() || !files.SameVolume(store, dir) {
			return fmt.Errorf("%s is a link or a volume of its own, which the upgrade can't move: copy the data directory with cp -aL, and upgrade the copy", f.path(name))
		}
	}
	return nil
}

// switching reports whether an upgrade has given up the old data, and has not yet put all new data in its place.
func (f *dataDir) switching() bool {
	_, err := os.Lstat(f.path(upgradeName, identityName))
	return err == nil && f.has(formerName, identityName) && !f.has(identityName)
}

// switchSteps returns the steps that move the old data to formerName and the new data from upgradeName into the data
// directory. Each step is atomic and durable. After a crash all steps can be run again.
//
// No version starts without an identity. So the old identity leaves first, which commits the upgrade, and the new one
// arrives last.
func (f *dataDir) switchSteps() []func() error {
	leave := func(name string) func() error {
		return func() error {
			if !f.has(upgradeName, name) { // the data directory has the new one
				return nil
			}
			return moveDurably(name, f.root, f.path(formerName))
		}
	}
	arrive := func(name string) func() error {
		return func() error { return moveDurably(name, f.path(upgradeName), f.root) }
	}
	steps := []func() error{
		func() error { return errors.Join(os.MkdirAll(f.path(formerName), 0o700), files.Sync(f.root)) },
		leave(identityName),
	}
	for _, name := range []string{clusterName, raftName, stateName} {
		steps = append(steps, leave(name), arrive(name))
	}
	return append(steps, arrive(identityName))
}

// moveDurably moves the file or directory name from one directory to another, unless it is gone, and syncs both directories.
func moveDurably(name, from, to string) error {
	if err := os.Rename(filepath.Join(from, name), filepath.Join(to, name)); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return errors.Join(files.Sync(to), files.Sync(from))
}

// load creates the data directory of cfg with the keys of src, and keeps their revisions (see fsm.Import). The directory is that
// of a new cluster of one, with the name and the cluster settings of cfg. load opens no port, and verifies the stored data
// before it returns. After an error the directory must be deleted.
func load(ctx context.Context, cfg config.Config, opts Options, src kv.Backup) (info fsm.Info, err error) {
	n := &Node{cfg: cfg, opts: opts, log: opts.Logger, metrics: newMetrics(), done: make(chan struct{})}
	if n.keys, err = config.ReadKeyFile(cfg.Badger.EncryptionKeyFile); err != nil {
		return info, err
	}
	if n.dir, err = openDataDir(cfg.DataDir); err != nil {
		return info, err
	}
	if n.identity, err = n.dir.identify(cfg.ID); err == nil {
		err = n.openStores(ctx)
	}
	if err == nil {
		err = n.importKeys(ctx, src)
	}
	if err != nil {
		n.closeStores()
		return info, errors.Join(err, n.dir.close())
	}
	return n.fsm.Info(), n.closeSurvivor()
}

// importKeys fills the open, empty stores with the keys of src, and makes the node a new cluster of one.
func (n *Node) importKeys(ctx context.Context, src kv.Backup) error {
	clusterID := uuid.NewString()
	if err := n.state.SetClusterID(clusterID); err != nil {
		return err
	}
	if err := n.fsm.Import(ctx, src); err != nil {
		return err
	}
	founder := consensus.Founder{
		ServerID: n.identity.ServerID, Addr: cmp.Or(n.cfg.RaftAdvertise, n.cfg.RaftAddr), // the leader corrects a wrong address
		Logs: n.logs.Logs(), Stable: n.logs.Stable(), Snapshots: n.store.Raft(), FSM: fsm.RaftFSM{FSM: n.fsm},
	}
	settings := n.ownSettings()
	settings.UndoWindow, settings.UndoWindowBytes = 0, 0 // the first feature level has none
	if err := founder.Found(n.fsm.Batch([][]byte{fsm.EncodeInit(clusterID, n.cfg.ClusterName, settings)})); err != nil {
		return err
	}
	return n.fsm.Scrub(ctx)
}
