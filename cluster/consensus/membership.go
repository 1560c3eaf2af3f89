package consensus

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/settkv/sett/cluster/peer"
	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

// bootstrapTimeout bounds Bootstrap, which writes to the local disk only.
const bootstrapTimeout = 10 * time.Second

// Bootstrap stores the first configuration on a server without state. All servers of a new cluster must get the
// same configuration, and a cluster is bootstrapped only once. Bootstrap fails with kv.CodeConflict on a server
// that has state.
func (c *Consensus) Bootstrap(servers []roster.Server) error {
	ctx, cancel := context.WithTimeout(c.ctx, bootstrapTimeout)
	defer cancel()
	var conf raft.Configuration
	for _, s := range servers {
		suffrage := raft.Nonvoter
		if s.Voter {
			suffrage = raft.Voter
		}
		conf.Servers = append(conf.Servers, raft.Server{ID: raft.ServerID(s.ID), Address: raft.ServerAddress(s.Addr), Suffrage: suffrage})
	}
	switch err := c.waitFuture(ctx, func() error { return c.raft.BootstrapCluster(conf).Error() }); {
	case errors.Is(err, raft.ErrCantBootstrap):
		return kv.NotApplied(kv.CodeConflict, "this server already belongs to a cluster")
	case err != nil && ctx.Err() != nil:
		return kv.Unknown(context.Cause(ctx), "the first configuration was not stored in time")
	case err != nil:
		return fmt.Errorf("bootstrap: %w", err)
	}
	return nil
}

// AddNonvoter adds a server without a vote. If the server is in the configuration already, it changes its
// address and keeps its vote.
//
// AddNonvoter, AddVoter, Demote and Remove need a ready leader on this node. They wait for earlier changes and
// return once their own change is committed. The error says whether the change was not applied or its outcome
// is unknown.
func (c *Consensus) AddNonvoter(ctx context.Context, id, addr string) error {
	return c.changeServer(ctx, id, addr, func(d time.Duration) raft.IndexFuture {
		return c.raft.AddNonvoter(raft.ServerID(id), raft.ServerAddress(addr), 0, d)
	})
}

// AddVoter adds a server with a vote, gives a nonvoter a vote, or changes a voter's address. The vote counts at
// once. So add a new server with AddNonvoter first, and give it a vote once it has caught up.
func (c *Consensus) AddVoter(ctx context.Context, id, addr string) error {
	return c.changeServer(ctx, id, addr, func(d time.Duration) raft.IndexFuture {
		return c.raft.AddVoter(raft.ServerID(id), raft.ServerAddress(addr), 0, d)
	})
}

// Demote makes a voter a nonvoter.
func (c *Consensus) Demote(ctx context.Context, id string) error {
	return c.changeServer(ctx, id, "", func(d time.Duration) raft.IndexFuture {
		return c.raft.DemoteVoter(raft.ServerID(id), 0, d)
	})
}

// Remove removes a server from the configuration. A leader that removes itself steps down once the change is
// committed.
func (c *Consensus) Remove(ctx context.Context, id string) error {
	return c.changeServer(ctx, id, "", func(d time.Duration) raft.IndexFuture {
		return c.raft.RemoveServer(raft.ServerID(id), 0, d)
	})
}

// changeServer makes one change of the configuration. If addr is "", the server must already be in the
// configuration.
func (c *Consensus) changeServer(ctx context.Context, id, addr string, change func(time.Duration) raft.IndexFuture) error {
	if _, err := c.AwaitReady(ctx); err != nil {
		return err
	}
	// raft returns the same kind of error for an invalid change, which is not applied, and for a failed disk,
	// after which the outcome is unknown. So invalid changes are rejected before raft sees them.
	if err := c.checkChange(id, addr); err != nil {
		return err
	}
	timeout := 2 * c.cfg.ElectionTimeout
	if deadline, ok := ctx.Deadline(); ok {
		timeout = max(time.Until(deadline), time.Millisecond)
	}
	// raft may block already while it accepts the request.
	err := c.waitFuture(ctx, func() error { return change(timeout).Error() })
	return proposalError(err, "the configuration change was proposed, but may not have been committed; retry the request, which is safe")
}

// changePoll is the pause between two attempts of ReadMembers.
const changePoll = 10 * time.Millisecond

// ReadMembers repeats read until every Configuration that it has seen is committed, or it fails. read must begin as a
// linearizable read does: with ReadIndex on the leader, or by catching up with the leader's index on another server.
// If ctx ends between two attempts, the error has kv.CodeTimeout.
//
// Invariant (committed members): no acknowledgement and no linearizable read rests on a configuration that is not committed.
// raft uses a configuration as soon as it is in the log, where the next leader can still replace it. The log of a server that
// has caught up loses entries only in a later term.
func (c *Consensus) ReadMembers(ctx context.Context, read func(context.Context) error) error {
	for {
		term := c.Term()
		if err := read(ctx); err != nil {
			return err
		}
		if !c.mayBeChanging() && c.Term() == term {
			return nil
		}
		if !wait.For(ctx, changePoll) {
			return readError(kv.CodeTimeout, context.Cause(ctx), "a change of the members is not committed yet; try again")
		}
	}
}

// mayBeChanging reports whether an uncommitted entry of the log is a configuration, or can't be read.
func (c *Consensus) mayBeChanging() bool {
	last, err := c.logs.LastIndex() // a follower's raft uses a configuration before it updates its own last index
	for i := c.committed().index + 1; i <= last && err == nil; i++ {
		var l raft.Log
		if err = c.logs.GetLog(i, &l); l.Type == raft.LogConfiguration {
			return true
		}
	}
	return err != nil
}

func (c *Consensus) checkChange(id, addr string) error {
	if id == "" || len(id) > peer.MaxNameBytes {
		return kv.NotApplied(kv.CodeInvalidArgument, "a server id must have 1 to %d bytes", peer.MaxNameBytes)
	}
	found, voters := false, 0
	var self roster.Server
	for _, s := range c.Configuration() {
		if s.Voter {
			voters++
		}
		if s.ID == id {
			found, self = true, s
		} else if addr != "" && s.Addr == addr {
			return kv.NotApplied(kv.CodeConflict, "address %s belongs to server %s; remove that one first", addr, s.ID)
		}
	}
	switch {
	case addr == "" && !found:
		return kv.NotApplied(kv.CodeNotFound, "server %s is not in the cluster's configuration", id)
	case addr == "" && self.Voter && voters == 1:
		return kv.NotApplied(kv.CodeConflict, "server %s is the only voter", id)
	}
	return nil
}
