package node

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/settkv/sett/internal/base/sleep"
	"github.com/settkv/sett/internal/state/setup"
	"github.com/settkv/sett/internal/storage/manifest"
	"github.com/settkv/sett/kv"
)

// restoreWithSetup restores b into the new cluster of one that this node is.
func (n *Node) restoreWithSetup(ctx context.Context, b kv.BackupFiles) (res kv.Restored, err error) {
	newest := func() *manifest.Setup { return nil }
	if b, ok := b.(manifest.SetupFiles); ok {
		newest = b.Setup
	}
	own := n.replica.Load().Own()
	local := setup.Local{Session: own}
	first := newest()
	if err := n.restoreLimits(ctx, local, first); err != nil {
		return res, err
	}
	if res, err = own.Restore(ctx, b, &kv.Trace{}); err != nil || newest() == nil {
		return res, err
	}
	if newest() != first {
		if err := n.restoreLimits(ctx, local, newest()); err != nil {
			return res, err
		}
	}
	plan := setup.NewPlan(setup.Destination{Level: n.fsm.Info().Level}, setup.Changes(newest(), time.Now()))
	return res, plan.Apply(ctx, local)
}

// restoreLimits gives the cluster the settings and exactly the quotas of s, which may be nil.
func (n *Node) restoreLimits(ctx context.Context, c setup.Cluster, s *manifest.Setup) error {
	if s == nil {
		return nil
	}
	for n.fsm.Info().Settings.MaxRevisionKeys == 0 { // the last step of forming a cluster sets it
		if !sleep.For(ctx, 10*time.Millisecond) {
			return ctx.Err()
		}
	}
	for _, old := range n.fsm.Quotas() { // of an earlier file
		if slices.ContainsFunc(s.Quotas, func(q manifest.Quota) bool { return string(q.Directory) == old.Directory }) {
			continue
		}
		if err := c.SetQuota(ctx, kv.DirectoryQuota{Directory: old.Directory}); err != nil {
			return fmt.Errorf("remove the quota of %q: %w", old.Directory, err)
		}
	}
	return setup.Limits(ctx, c, s)
}
