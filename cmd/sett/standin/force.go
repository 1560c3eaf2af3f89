package standin

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/files"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/node"
)

// etcd makes a member a cluster of one at each start with --force-new-cluster. If the flag is forgotten, a restart
// leaves the members that were added since, and both sides take writes. So a member that had the flag at its last
// start too first looks for its cluster's leader.
const (
	// forcedName is the file in the data directory that marks such a start.
	forcedName = "FORCED"
	// leaderPatience is how long the member waits for a leader, before it obeys the flag again.
	leaderPatience = time.Minute
)

// wasForced reports whether the last start had --force-new-cluster.
func wasForced(dir string) bool { return files.Exists(filepath.Join(dir, forcedName)) }

// noteForced records whether this start has --force-new-cluster.
func noteForced(dir string, forced bool, log *slog.Logger) {
	path := filepath.Join(dir, forcedName)
	var err error
	if forced {
		err = files.Replace(path, nil)
	} else if wasForced(dir) {
		err = os.Remove(path)
	}
	if err != nil {
		log.Warn("could not record whether this start has --force-new-cluster", "error", err)
	}
}

// forceNewCluster recovers the member as a cluster of one, unless it has others and keepMembers is set.
func forceNewCluster(ctx context.Context, c config.Config, keepMembers bool, log *slog.Logger) error {
	keys, err := config.ReadKeyFile(c.Badger.EncryptionKeyFile)
	if err != nil {
		return fmt.Errorf("--force-new-cluster: %w", err)
	}
	warn := func(message string) { log.Warn("--force-new-cluster loses writes", "warning", message) }
	recovered, err := node.Recovery{Dir: c.DataDir, EncryptionKeys: keys, Warn: warn, KeepMembers: keepMembers}.Force(ctx)
	if err != nil {
		return fmt.Errorf("--force-new-cluster: %w", err)
	}
	if recovered {
		log.Warn("--force-new-cluster has made this member a cluster of one; remove the flag")
	}
	return nil
}

// lacksLeader reports whether a node with other members finds no leader within leaderPatience.
func lacksLeader(ctx context.Context, n *node.Node, log *slog.Logger) bool {
	if len(n.Consensus().Configuration()) < 2 {
		return false
	}
	log.Warn("the last start had --force-new-cluster too, so this member leaves its cluster only if that has no leader; "+
		"remove the flag", "within", leaderPatience)
	for end := time.Now().Add(leaderPatience); n.Consensus().Leader() == ""; {
		if !wait.For(ctx, 100*time.Millisecond) {
			return false
		}
		if time.Now().After(end) {
			return true
		}
	}
	return false
}
