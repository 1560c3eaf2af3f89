package standin

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/settkv/sett/internal/base/files"
	"github.com/settkv/sett/internal/base/sleep"
	"github.com/settkv/sett/internal/standin/datadir"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/node"
)

// An operator of etcd empties a member by deleting member/, which leaves Sett's data in place. After a restore on one
// member, the others would then go on as the old cluster, and both would take writes.

// emptiedName is the file in the data directory that marks such a member, until it has seen its cluster complete.
const emptiedName = "MEMBER-DELETED"

// completeFor is how long the cluster must be complete. The first moments after a start prove nothing.
const completeFor = 5 * time.Second

// noteEmptied reports whether the member in dir has the mark, which it gets if its member/ is gone or empty.
func noteEmptied(dir string) (bool, error) {
	path := filepath.Join(dir, emptiedName)
	if !node.HasCluster(dir) {
		unmarkEmptied(dir)
		return false, nil
	}
	if datadir.LostMember(dir) {
		return true, files.Replace(path, nil)
	}
	_, err := os.Stat(path)
	return err == nil, nil
}

// guardEmptied returns an error if an address of join leads to a cluster that may have replaced that of n. It returns
// nil when ctx ends, or when all members have responded, and then removes the mark.
func guardEmptied(ctx context.Context, n *node.Node, dir string, log *slog.Logger) error {
	log.Warn("member/ was deleted, but Sett's data lies beside it; to empty a member, empty its data directory")
	for incomplete := time.Now(); time.Since(incomplete) < completeFor; {
		if !sleep.For(ctx, 200*time.Millisecond) {
			return nil
		}
		hasLeader := n.Consensus().Leader() != ""
		for _, addr := range n.Discovery().OtherClusters {
			at := func(s kv.Server) bool { return s.Addr == addr }
			if !hasLeader || slices.ContainsFunc(n.Consensus().Configuration(), at) {
				return fmt.Errorf("member/ was deleted, but %s still has Sett's data of the old cluster, and %s belongs "+
					"to another one. To join that one, empty the whole directory. To go on with the old data, delete %s there",
					dir, addr, emptiedName)
			}
		}
		absent := func(m kv.Member) bool { return m.State != kv.StateAlive }
		if !hasLeader || slices.ContainsFunc(n.Replica().Cluster(ctx).Members, absent) {
			incomplete = time.Now()
		}
	}
	unmarkEmptied(dir)
	return nil
}

func unmarkEmptied(dir string) {
	_ = os.Remove(filepath.Join(dir, emptiedName)) // it seldom exists, and the next start removes one that stays
}
