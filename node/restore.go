package node

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/base/files"
	"github.com/settkv/sett/kv"
)

// restoreName is the directory within a data directory in which RestoreOffline builds the data.
const restoreName = "restoring"

// RestoreOffline fills the empty data directory of cfg with the content of a backup. The node that starts with it is a cluster of one.
// If its settings name more members, it serves once a majority of them has joined it.
// If RestoreOffline fails, the directory and badger.path stay empty.
func RestoreOffline(ctx context.Context, cfg config.Config, opts Options, b kv.BackupFiles) (res kv.Restored, err error) {
	cfg, opts, err = complete(cfg, opts)
	if err != nil {
		return res, err
	}
	dir := cfg.DataDir
	if err := checkFormat(dir); err != nil {
		return res, err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return res, fmt.Errorf("create data directory: %w", err)
	}
	entries, err := files.ReadDir(dir)
	if err != nil {
		return res, fmt.Errorf("read data directory: %w", err)
	}
	if len(entries) > 0 {
		return res, fmt.Errorf("data directory %s holds %q: name an empty directory, or stop its node "+
			"and move this one away", dir, entries[0].Name())
	}
	build := filepath.Join(dir, restoreName)
	if err := os.Mkdir(build, 0o700); err != nil { // of two restores at once, one must not delete the other's files
		return res, fmt.Errorf("begin the restore: %w", err)
	}
	if rel, inside := files.Within(dir, cfg.Badger.Path); inside { // it moves into place with the rest
		cfg.Badger.Path = filepath.Join(build, rel)
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, (&dataDir{root: build}).discardData(cfg.Badger.Path, dir), os.RemoveAll(build))
		}
	}()
	// Other nodes and clients must not find this node, so it listens on free ports of the loopback interface.
	cfg.DataDir, cfg.BootstrapExpect, cfg.Join, cfg.Nonvoter, cfg.Badger.MemoryMode = build, 1, nil, false, false
	cfg.HTTPAddr, cfg.RaftAddr, cfg.GossipAddr = "127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:0"
	cfg.HTTPAdvertise, cfg.RaftAdvertise, cfg.GossipAdvertise, cfg.ProbeAddr, cfg.EtcdAddr = "", "", "", "", ""
	cfg.BackupTarget = "" // it would get backups of an empty cluster
	n, err := Open(ctx, cfg, opts)
	if err != nil {
		return res, err
	}
	res, err = n.restoreWithSetup(ctx, b)
	stop, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
	defer cancel()
	if err := errors.Join(err, n.Shutdown(stop)); err != nil {
		return res, err
	}
	if err := n.state.MarkRestored(); err != nil {
		return res, err
	}
	return res, moveRestored(build, dir)
}

// Seed calls RestoreOffline.
//
// Deprecated: Use RestoreOffline.
func Seed(ctx context.Context, cfg config.Config, opts Options, b kv.BackupFiles) (kv.Restored, error) {
	return RestoreOffline(ctx, cfg, opts, b)
}

// moveRestored moves the data from the directory build into the data directory dir. The identity comes last, because a node does
// not start without it.
func moveRestored(build, dir string) error {
	move := func(name string) error { return os.Rename(filepath.Join(build, name), filepath.Join(dir, name)) }
	entries, err := files.ReadDir(build)
	for _, e := range entries {
		if err == nil && e.Name() != identityName {
			err = move(e.Name())
		}
	}
	if err == nil {
		err = files.Sync(dir)
	}
	if err == nil {
		err = move(identityName)
	}
	if err != nil {
		return fmt.Errorf("move the restored data: %w", err)
	}
	return errors.Join(files.Sync(dir), os.RemoveAll(build))
}
