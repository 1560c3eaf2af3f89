package consensus

import "context"

// Barrier blocks until this node, which must lead, has applied every entry of its log. Config.LeaderCommand may call it
// to read the state that earlier leaders have left. It costs one commit.
func (c *Consensus) Barrier(ctx context.Context) error {
	return c.waitFuture(ctx, c.raft.Barrier(c.enqueueTimeout(ctx)).Error)
}
