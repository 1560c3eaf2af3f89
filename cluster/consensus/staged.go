package consensus

import (
	"context"
	"time"

	"github.com/settkv/sett/kv"
)

// Staged is a call of Propose in steps, so that one goroutine can have many commands in flight. Its owner must call Propose
// and then Result, once each. It is not safe for concurrent use.
type Staged struct {
	c *Consensus
	p proposal
}

// Stage admits cmd, which must never be modified. It returns nil if only Consensus.Propose can take cmd, or say why not.
func (c *Consensus) Stage(cmd []byte) *Staged {
	if _, ready := c.Ready(); !ready || needsChunks(cmd) || !c.queue.admit(int64(len(cmd))) {
		return nil
	}
	return c.staged(cmd, time.Now())
}

// staged returns the proposal of an admitted command, for an entry that it shares with others.
func (c *Consensus) staged(cmd []byte, start time.Time) *Staged {
	return &Staged{c: c, p: proposal{cmd: cmd, queued: start, done: make(chan outcome, 1)}}
}

// Propose queues the command for an entry. It never waits.
func (s *Staged) Propose() { s.c.queue.push(&s.p) }

// Await blocks until the proposal or ctx has ended. If the command was applied, it returns the state machine's result, and
// otherwise nil. The proposal goes on after ctx has ended.
func (s *Staged) Await(ctx context.Context) (result any) {
	o, ok := s.wait(ctx)
	if ok {
		s.p.done <- o // for Result
	}
	return o.result
}

func (s *Staged) wait(ctx context.Context) (o outcome, ok bool) {
	if len(s.p.done) > 0 { // ctx may need a timer to be waited for
		return <-s.p.done, true
	}
	select {
	case o = <-s.p.done:
		return o, true
	case <-ctx.Done():
	case <-s.c.stopped:
	}
	return o, false
}

// Result waits for the outcome until ctx ends. Its results are those of Consensus.Propose.
func (s *Staged) Result(ctx context.Context) (result any, timing Timing, err error) {
	o, ok := s.wait(ctx)
	switch {
	case ok:
	case s.c.queue.abandon(&s.p):
		o.timing.Queue = time.Since(s.p.queued)
		o.err = noLeader(context.Cause(ctx), "the request timed out before the leader could propose the write")
	case len(s.p.done) > 0:
		o = <-s.p.done
	default:
		o.err = kv.Unknown(context.Cause(ctx),
			"the write was proposed, but not confirmed in time; read before trying again, or retry it with its idempotency key")
	}
	return s.c.report(o, s.p.queued)
}
