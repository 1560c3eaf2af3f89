package consensus

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

// broadcast wakes all goroutines that wait for a change. The zero value is ready.
type broadcast struct {
	mu   sync.Mutex
	next chan struct{} // nil if wait was not called since the last signal
}

// wait returns a channel that the next call of signal closes.
func (b *broadcast) wait() <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.next == nil {
		b.next = make(chan struct{})
	}
	return b.next
}

func (b *broadcast) signal() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.next != nil {
		close(b.next)
		b.next = nil
	}
}

// LeaderChanged returns a channel that is closed when the result of Leader changes next. Call it before Leader,
// or a change in between is missed.
func (c *Consensus) LeaderChanged() <-chan struct{} { return c.leaderChanged.wait() }

// LeadersSeen returns how often the result of Leader has changed to a server.
func (c *Consensus) LeadersSeen() uint64 { return c.leadersSeen.Load() }

// runObserver closes the channel of LeaderChanged if the leader has changed after one of raft's observations.
func (c *Consensus) runObserver(observer *raft.Observer, observed <-chan raft.Observation) {
	defer c.raft.DeregisterObserver(observer)
	for last := ""; ; {
		select {
		case <-observed:
			// raft drops an observation if the channel is full. That loses nothing: Leader reads the current state, and
			// runs again for the observations that are still in the channel.
			if id := c.Leader(); id != last {
				if last = id; id != "" {
					c.leadersSeen.Add(1)
				}
				if id != "" && c.refused.Swap(false) {
					c.setTimeouts(c.cfg.HeartbeatTimeout, c.cfg.ElectionTimeout)
				}
				c.leaderChanged.signal()
			}
		case <-c.ctx.Done():
			return
		}
	}
}

// Ready returns the current term. ok is true if this node leads that term and has applied a command of it, so
// that its state includes everything that earlier terms committed. Readiness is stored by term, because raft
// may merge several changes of leadership into one signal.
func (c *Consensus) Ready() (term uint64, ok bool) {
	term = c.raft.CurrentTerm()
	return term, c.IsLeader() && c.readyTerm.Load() == term
}

// AwaitReady waits until this leader is ready. It fails with kv.CodeNoLeader (not applied) at once if this node
// does not lead, and when ctx ends.
func (c *Consensus) AwaitReady(ctx context.Context) (uint64, error) {
	for {
		changed := c.roleChanged.wait()
		term, ok := c.Ready()
		if ok {
			return term, nil
		}
		if !c.IsLeader() {
			return 0, noLeader(nil, "this node does not lead the cluster")
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return 0, noLeader(context.Cause(ctx), "a new leader was elected and was not ready in time; try again")
		case <-c.ctx.Done():
			return 0, noLeader(errStopping, "this node is shutting down")
		}
	}
}

// runLeadership starts lead when this node becomes leader, and ends it when the node stops leading. raft's main
// loop blocks while the channel is full, so this function must never wait for raft.
func (c *Consensus) runLeadership(notify <-chan bool) {
	var leading sync.WaitGroup
	defer leading.Wait()
	stop := func() {}
	for {
		select {
		case leads := <-notify:
			stop()
			leading.Wait()
			c.roleChanged.signal()
			if leads {
				ctx, cancel := context.WithCancel(c.ctx)
				stop = cancel
				leading.Go(func() { c.lead(ctx, c.raft.CurrentTerm()) })
			}
		case <-c.ctx.Done():
			return
		}
	}
}

// lead makes this node a ready leader of term, and then waits until ctx ends.
func (c *Consensus) lead(ctx context.Context, term uint64) {
	c.log.Info("elected leader", "term", term)
	for {
		err := c.proposeLeaderCommand(ctx, term)
		if err == nil {
			break
		}
		if ctx.Err() != nil {
			return
		}
		c.log.Warn("the new leader's first command failed; trying again", "term", term, "error", err)
		if !wait.For(ctx, max(c.cfg.HeartbeatTimeout/10, 5*time.Millisecond)) {
			return
		}
	}
	c.readyTerm.Store(term)
	if c.cfg.OnLeadership != nil {
		c.cfg.OnLeadership(true, term)
		defer c.cfg.OnLeadership(false, term)
	}
	c.roleChanged.signal() // after OnLeadership, so that waiting writes find the leader's clock running
	c.log.Info("ready to lead", "term", term)
	<-ctx.Done()
}

// proposeLeaderCommand proposes the first command of term, then the FoundingCommands, and waits until this node has
// applied them.
//
// Invariant (confirmed reads): a new leader serves reads only after it has applied an entry of its own term.
// raft's Barrier does not help here: its entry never reaches the state machine, so waiting until the state
// machine has applied its index would never end.
func (c *Consensus) proposeLeaderCommand(ctx context.Context, term uint64) error {
	cmd, err := c.cfg.LeaderCommand(ctx, term)
	if err != nil {
		return fmt.Errorf("make leader command: %w", err)
	}
	if err := c.applyInTerm(ctx, term, [][]byte{cmd}); err != nil || c.cfg.FoundingCommands == nil {
		return err
	}
	if cmds := c.cfg.FoundingCommands(ctx); len(cmds) > 0 {
		return c.applyInTerm(ctx, term, cmds)
	}
	return nil
}

// applyInTerm proposes cmds as one entry of term, and waits until this node has applied it.
func (c *Consensus) applyInTerm(ctx context.Context, term uint64, cmds [][]byte) error {
	if ctx.Err() != nil { // cmds may be incomplete
		return context.Cause(ctx)
	}
	if c.raft.CurrentTerm() != term {
		return errTermEnded
	}
	future := c.raft.Apply(c.cfg.Envelope.Batch(cmds), c.enqueueTimeout(ctx))
	if err := c.waitFuture(ctx, future.Error); err != nil {
		return err
	}
	// Terms never decrease. If the term is the same before and after, the entry belongs to it.
	if c.raft.CurrentTerm() != term || !c.IsLeader() {
		return errTermEnded
	}
	return nil
}

var errTermEnded = errors.New("the term ended")

// waitFuture waits for the Error method of a future until ctx ends, because it may never return. In that case it
// leaves a goroutine behind, which ends when the future resolves.
func (c *Consensus) waitFuture(ctx context.Context, wait func() error) error {
	done := make(chan error, 1)
	go func() { done <- wait() }()
	select {
	case err := <-done:
		c.noteTransferState(err)
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-c.stopped:
		return errStopping
	}
}

// noteTransferState detects a leadership transfer that raft never ends (hashicorp/raft #696). The node would
// remain leader and reject every proposal, so the process must be restarted.
func (c *Consensus) noteTransferState(err error) {
	if lasted := c.blocked.note(err, c.cfg.ElectionTimeout); lasted > 3*c.cfg.ElectionTimeout {
		c.fatal(fmt.Errorf("a leadership transfer has not ended for %v (hashicorp/raft #696); restart this node", lasted))
	}
}

// transferStall measures for how long raft has returned nothing but ErrLeadershipTransferInProgress.
type transferStall struct {
	mu    sync.Mutex
	watch wait.Stopwatch
}

// note records the result of a future and returns that duration. The time between two results counts as maxGap at most,
// because the process may have been paused.
func (b *transferStall) note(err error, maxGap time.Duration) time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !errors.Is(err, raft.ErrLeadershipTransferInProgress) {
		b.watch = wait.Stopwatch{}
		return 0
	}
	return b.watch.Read(maxGap)
}

// enqueueTimeout returns how long raft's main loop may take to accept a proposal of a request that ends with
// ctx.
func (c *Consensus) enqueueTimeout(ctx context.Context) time.Duration {
	most := 2 * c.cfg.ElectionTimeout
	if deadline, ok := ctx.Deadline(); ok {
		most = min(most, time.Until(deadline))
	}
	return max(most, time.Millisecond) // for raft, 0 means no timeout
}

// Transfer transfers leadership to server id, and returns once another server leads. If id is "", it picks the
// voter with the most complete log. Only one transfer runs at a time; a second one fails with kv.CodeConflict.
// During the transfer, proposals fail as not applied. If ctx ends first, the transfer may still happen.
func (c *Consensus) Transfer(ctx context.Context, id string) error {
	if !c.transferMu.TryLock() {
		return kv.NotApplied(kv.CodeConflict, "a leadership transfer is running already")
	}
	defer c.transferMu.Unlock()
	if id == c.cfg.ServerID && c.IsLeader() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 3*c.cfg.ElectionTimeout+c.cfg.RPCTimeout)
	defer cancel()
	term := c.raft.CurrentTerm()
	target, err := c.awaitTarget(ctx, id, term)
	if err != nil {
		return err
	}
	err = c.waitFuture(ctx, c.raft.LeadershipTransferToServer(target.ID, target.Address).Error)
	if errors.Is(err, raft.ErrNotLeader) {
		return noLeader(err, "this node does not lead the cluster")
	}
	if err != nil {
		return kv.Unknown(err, "leadership was not transferred in time; check which node leads before trying again")
	}
	for {
		changed := c.LeaderChanged()
		if leader := c.Leader(); leader != "" && (leader != c.cfg.ServerID || c.raft.CurrentTerm() != term) {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return kv.Unknown(context.Cause(ctx), "leadership was given up, but no other server leads yet")
		}
	}
}

// awaitTarget returns the server that is to lead next, once it has all entries that the log had at the call, and
// almost all later ones. A few missing entries may be ones that its link can't carry.
//
// During a transfer, raft rejects all writes until the next leader has the rest. If that takes longer than the
// election timeout, the transfer fails, and a second one can block raft (hashicorp/raft #696).
func (c *Consensus) awaitTarget(ctx context.Context, id string, term uint64) (raft.Server, error) {
	began, last := time.Now(), c.raft.LastIndex()
	for c.IsLeader() {
		target, match, err := c.transferTarget(id, term)
		switch {
		case err != nil:
			return target, err
		case target.ID == "" && time.Since(began) >= c.cfg.HeartbeatTimeout: // a new leader has not heard from all yet
			return target, kv.NotApplied(kv.CodeConflict, "no voter that could take over the leadership responds")
		case target.ID != "" && match >= last && match+minTrailing >= c.raft.LastIndex():
			return target, nil
		}
		if !wait.For(ctx, retryPause) {
			return target, kv.NotApplied(kv.CodeConflict, "no voter that could take over the leadership has caught up with the log yet; try again later")
		}
	}
	return raft.Server{}, noLeader(nil, "this node does not lead the cluster")
}

// transferTarget returns the server that is to lead next, and its ack.match. That is server id, or, if id is "",
// the voter with the most complete log. If it has not responded recently, best.ID is "".
func (c *Consensus) transferTarget(id string, term uint64) (best raft.Server, match uint64, err error) {
	found := id == ""
	for _, s := range c.servers() {
		if id != "" && string(s.ID) != id {
			continue
		}
		found = true
		a, ok := c.acks.get(string(s.ID), term) // ok is false for this server itself
		switch {
		case s.Suffrage != raft.Voter && id != "":
			return s, 0, kv.NotApplied(kv.CodeConflict, "server %s has no vote and can't lead; promote it first", id)
		case s.Suffrage == raft.Voter && ok && time.Since(a.toRaft) < c.cfg.HeartbeatTimeout && (best.ID == "" || a.match > match):
			best, match = s, a.match
		}
	}
	if !found {
		return best, 0, kv.NotApplied(kv.CodeNotFound, "server %s is not in the cluster's configuration", id)
	}
	return best, match, nil
}

// Shutdown closes the connections and stops raft. It does not transfer leadership. It waits until ctx ends at the
// latest. If raft has not stopped by then, it returns an error, and the stores must stay open. A second call waits
// for the first and returns the same result.
func (c *Consensus) Shutdown(ctx context.Context) error {
	c.stopOnce.Do(func() {
		c.stopErr = c.shutdown(ctx)
		close(c.stopped)
	})
	return c.stopErr
}

func (c *Consensus) shutdown(ctx context.Context) error {
	c.runMu.Lock()
	c.cancel()
	c.runMu.Unlock()
	// A stalled snapshot transfer blocks raft's main loop, which would then never notice the shutdown.
	c.trans.CloseStreams()
	_ = c.stream.Close()
	done := make(chan error, 1)
	go func() {
		err := c.raft.Shutdown().Error()
		c.wg.Wait()
		done <- err
	}()
	defer c.cfg.Registerer.Unregister(c.metrics.all)
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return fmt.Errorf("shut down raft: %w", context.Cause(ctx))
	}
}
