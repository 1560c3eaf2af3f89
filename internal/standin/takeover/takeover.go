package takeover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync/atomic"

	"github.com/settkv/sett/cluster"
	"github.com/settkv/sett/internal/cli/etcdimport"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/node"
)

// Config describes a member of etcd by its flags.
type Config struct {
	Name, Dir string
	// WALDir is the directory of etcd's log, or "" for the default.
	WALDir string
	// Alone drops the other members, as --force-new-cluster does.
	Alone  bool
	Logger *slog.Logger
}

// Takeover is one member's part in continuing a cluster of etcd.
type Takeover struct {
	// Members lists the members in etcd's database. Self is the one that wrote the files.
	Members []kv.ListedMember
	Self    kv.ListedMember

	state etcdimport.State // etcd's data at the end of its log

	cfg      Config
	data     cluster.EtcdData
	origin   origin
	restored bool                   // etcdutl wrote the files, and etcd has not run on them
	detail   atomic.Pointer[string] // why clients wait
}

// Open reads etcd's files in a data directory. It returns nil if there are none, or if the node's data has replaced them.
func Open(ctx context.Context, cfg Config) (*Takeover, error) {
	cfg.WALDir = cmp.Or(cfg.WALDir, filepath.Join(cfg.Dir, "member", "wal"))
	t := &Takeover{cfg: cfg}
	logs, err := walFiles(cfg.WALDir)
	info, missing := os.Stat(databaseIn(t.cfg.Dir))
	switch {
	case err != nil:
		return nil, fmt.Errorf("read etcd's log: %w", err)
	case len(logs) == 0 && errors.Is(missing, os.ErrNotExist):
		return nil, checkWithoutFiles(cfg.Dir)
	case (len(logs) == 0 || errors.Is(missing, os.ErrNotExist)) && isLeftOver(cfg.Dir, info):
		return nil, nil
	case len(logs) == 0:
		return nil, fmt.Errorf("etcd's data can't be used: %s has no log: give etcd's --wal-dir, or make a data directory with etcdutl snapshot restore", cfg.WALDir)
	case missing != nil:
		err = missing
	default:
		t.origin.Modified = info.ModTime().Unix()
		err = t.read(ctx, logs)
	}
	if errors.Is(err, etcdimport.ErrInUse) {
		return nil, fmt.Errorf("etcd still runs in %s: stop it with SIGTERM", cfg.Dir)
	}
	if err != nil {
		return nil, fmt.Errorf("etcd's data can't be used: %w. If a majority of the members has its data, move etcd's files away here, and start this one "+
			"with --initial-cluster-state=existing; %s", err, cluster.IfMajorityIsLost)
	}
	if done, err := t.settle(); err != nil || done {
		return nil, err
	}
	t.say("the cluster is taking over the data of etcd")
	return t, nil
}

// HasFiles reports whether the data directory dir has a database of etcd.
func HasFiles(dir string) bool {
	_, err := os.Stat(databaseIn(dir))
	return err == nil
}

func databaseIn(dir string) string { return filepath.Join(dir, "member", "snap", "db") }

// tempDir is in the data directory, because a container may have no other place to write.
func (t *Takeover) tempDir() string { return filepath.Join(t.cfg.Dir, "etcd-index") }

// Options returns the option for the node on which Run is called.
func (t *Takeover) Options() *node.Takeover {
	return &node.Takeover{Data: t.data, Detail: func() string { return *t.detail.Load() }}
}

func (t *Takeover) say(detail string) { t.detail.Store(&detail) }
