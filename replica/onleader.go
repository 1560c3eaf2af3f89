package replica

import (
	"cmp"
	"context"
	"encoding/json"
	"math"
	"strings"

	"github.com/settkv/sett/consensus"
	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/peer"
)

const (
	// The types of requests between nodes. Each request begins with a byte that holds its type, and the permit of its
	// caller. The numbers are part of the protocol.
	askCommand     = 1 // body: a command; response: its result
	askReadIndex   = 2 // body and response: see serveIndex
	askRecentIndex = 3 // like askReadIndex, for reads at the level kv.Leader
	askMembers     = 4 // body: a change of the membership as JSON; response: its result as JSON
	askLeases      = 5 // body and response: see fsm.FSM.AnswerLeases; only at the feature level of leases
	askBackup      = 6 // no body; response: a kv.SavedBackup as JSON
	askFlush       = 7 // no body and no response; see saveChanges
	askStandby     = 8 // body: a standbyRequest as JSON; response: a kv.StandbyStatus as JSON
	askCommits     = 9 // no body and no response; see awaitCanCommit
)

// request is a request of this node to the leader.
type request struct {
	kind   byte
	permit fsm.Permit // see Session.allow
	body   []byte
	// answerBytes is the expected size of the response. It may be 0 for a small one.
	answerBytes int64
}

// anySize is the expected size of a response that may be big, and has no estimate.
const anySize = math.MaxInt64

func (r *Replica) ask(ctx context.Context, leader kv.LeaderInfo, q request) (peer.Answer, error) {
	body := fsm.AppendPermit(append(make([]byte, 0, 2+len(q.permit)+len(q.body)), q.kind), q.permit)
	to := r.cluster.Target(leader.ServerID)
	return r.leaders.Do(ctx, peer.Request{To: to, Body: append(body, q.body...), AnswerBytes: q.answerBytes})
}

// serveFollower is serveRequest for a leader that may serve clients. Its followers must not serve in its place.
func (r *Replica) serveFollower(ctx context.Context, b []byte) (peer.Answer, error) {
	if why := cmp.Or(r.cluster.Displaced(), r.cluster.LeftBehind()); why != "" {
		return peer.Answer{}, retryLater(kv.CodeNotReady, "the leader says: %s", why)
	}
	return r.serveRequest(ctx, b)
}

// serveRequest executes another node's request, if this node leads. It never forwards a request.
func (r *Replica) serveRequest(ctx context.Context, b []byte) (a peer.Answer, err error) {
	permit, body, ok := fsm.CutPermit(b[min(1, len(b)):])
	if !ok {
		return a, kv.NotApplied(kv.CodeInvalidArgument, "another node sent a truncated request")
	}
	switch kind := b[0]; kind {
	case askCommand:
		t, err := fsm.Check(body)
		if err != nil {
			return a, err
		}
		return r.serveCommand(ctx, command{txn: t, body: body, permit: &permit})
	case askReadIndex, askRecentIndex:
		a.Result, err = r.serveIndex(ctx, kind, body)
		return a, err
	case askCommits:
		return a, r.awaitCanCommit(ctx)
	case askLeases:
		a.Result, err = r.answerLeases(ctx, body)
		return a, err
	case askBackup, askFlush:
		a.Result, err = r.serveBackups(ctx, kind, permit)
		return a, err
	case askStandby:
		a.Result, err = r.serveStandby(ctx, permit, body)
		return a, err
	case askMembers:
		var c change
		if err := json.Unmarshal(body, &c); err != nil {
			break
		}
		res, err := r.changeMembers(ctx, permit, c)
		if err != nil {
			return a, err
		}
		a.Result, err = json.Marshal(res)
		return a, err
	}
	return a, kv.NotApplied(kv.CodeInvalidArgument, "another node sent a request that this one doesn't know; run the same version of sett on all nodes")
}

// propose checks whether c may be proposed, and replicates it. This node must lead. An error of the state
// machine is in the result, not in err.
//
// Invariant (honest outcome): success needs the commit of the entry and the state machine's result.
func (r *Replica) propose(ctx context.Context, c command, w *kv.Trace) (result fsm.Result, err error) {
	body, leave, err := r.enter(ctx, c)
	if err != nil {
		return fsm.Result{}, err
	}
	defer func() { leave(err) }()
	res, t, err := r.consensus.Propose(ctx, body)
	return r.resultOf(res, t, err, w)
}

// enter checks whether c may be proposed, counts it as in flight, and returns the command for the log. The caller must call
// leave with the error of the proposal.
func (r *Replica) enter(ctx context.Context, c command) (body []byte, leave func(error), err error) {
	if err := r.checkLevel(c); err != nil {
		return nil, nil, err
	}
	if !hasOps(c.txn) {
		if err := r.admitLease(&c); err != nil {
			return nil, nil, err
		}
	}
	// A transaction may wait long for free space or memory. Drain must not wait for it, so it does not count as in flight yet.
	release, err := r.admit(ctx, c)
	if err != nil {
		return nil, nil, err
	}
	if c.permit != nil {
		// The state machine decides. This check keeps commands that it would skip out of the log.
		if err = r.checkPermit(ctx, *c.permit); err != nil {
			release(err)
			return nil, nil, err
		}
		c.body = fsm.EncodePermitted(*c.permit, c.body)
	}
	// After a fatal error this node must acknowledge nothing, although raft may still run.
	if r.serve.Err() != nil || !r.proposals.TryAcquire(1) {
		err = retryLater(kv.CodeNoLeader, "this node is stopping and transfers its leadership; retry on another node")
		release(err)
		return nil, nil, err
	}
	return c.body, func(err error) { r.proposals.Release(1); release(err) }, nil
}

// resultOf converts the results of a proposal, and records its times in w.
func (r *Replica) resultOf(res any, t consensus.Timing, err error, w *kv.Trace) (fsm.Result, error) {
	w.Queue, w.Replicate = t.Queue, t.Replicate
	if err != nil {
		return fsm.Result{}, err
	}
	result, ok := res.(fsm.Result)
	if !ok {
		return result, kv.Unknown(nil, "the state machine returned no result; check whether the write was applied")
	}
	if result.Settings != (kv.ClusterSettings{}) {
		r.jobs.LogSettings()
	}
	w.Apply = min(result.Took, w.Replicate)
	w.Replicate -= w.Apply
	return result, nil
}

// checkLevel rejects a command that some member's version may not support.
func (r *Replica) checkLevel(c command) error {
	if r.fsm.Info().Level >= fsm.Level && hasOps(c.txn) { // outside an upgrade, CommandLevel need not decode every transaction
		return nil
	}
	return r.requireLevel(r.fsm.LevelNeeded(c.body))
}

// requireLevel returns an error that names the members that keep the feature level below need, if it is below.
func (r *Replica) requireLevel(need uint64) error {
	level := r.fsm.Info().Level
	if need <= level {
		return nil
	}
	var behind []string
	for _, s := range r.cluster.Statuses(r.life) {
		switch {
		case !s.Answered:
			behind = append(behind, s.Name+" does not respond")
		case s.Level < need && s.LevelHeld:
			behind = append(behind, s.Name+" has the setting hold-feature-level")
		case s.Level < need:
			behind = append(behind, s.Name+" runs "+s.Version)
		}
	}
	return retryLater(kv.CodeNotReady, "this request needs feature level %d and the cluster is at %d, "+
		"until every member runs a version of sett that knows it, and none holds the level: %s",
		need, level, cmp.Or(strings.Join(behind, ", "), "all of them do by now; retry"))
}
