package replica

import (
	"cmp"
	"context"
	"encoding/json"
	"math"
	"strings"

	"github.com/settkv/sett/cluster/consensus"
	"github.com/settkv/sett/cluster/peer"
	"github.com/settkv/sett/fsm"
	format "github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/kv"
)

const (
	// The types of requests between nodes. Each request begins with a byte that holds its type, and the permit of its
	// caller. The numbers are part of the protocol.
	askCommand     = 1 // body: a command; response: its result
	askReadIndex   = 2 // body and response: see serveIndex
	askRecentIndex = 3 // like askReadIndex, for reads at the level kv.Leader
	askMembers     = 4 // body: a change of the membership as JSON; response: its result as JSON
	askLeases      = 5 // body and response: see fsm.FSM.AnswerLeases
	askBackup      = 6 // no body; response: a kv.SavedBackup as JSON
	askFlush       = 7 // no body and no response; see saveChanges
	askStandby     = 8 // body and response: see Standby.Serve
	askCommits     = 9 // no body and no response; see awaitCanCommit
)

// leaderRequest is a request of this node to the leader.
type leaderRequest struct {
	kind   byte
	permit fsm.Permit // see Session.allow
	body   []byte
	// answerBytes is the expected size of the response. It may be 0 for a small one.
	answerBytes int64
}

// anySize is the expected size of a response that may be big, and has no estimate.
const anySize = math.MaxInt64

func (r *Replica) ask(ctx context.Context, leader roster.LeaderInfo, q leaderRequest) (peer.Answer, error) {
	body := format.AppendPermit(append(make([]byte, 0, 2+len(q.permit)+len(q.body)), q.kind), q.permit)
	to := r.cluster.Target(leader.ServerID)
	return r.leaders.Do(ctx, peer.Request{To: to, Body: append(body, q.body...), AnswerBytes: q.answerBytes})
}

// askLeader returns the response of the leader, which may be this node, to a request that is no command.
func (r *Replica) askLeader(ctx context.Context, leader roster.LeaderInfo, q leaderRequest) ([]byte, error) {
	if r.leads(leader) {
		return r.respond(ctx, q)
	}
	a, err := r.ask(ctx, leader, q)
	return a.Result, err
}

// request sends q to the leader with the caller's permit, if allowed accepts the caller. It returns the response.
func (s *Session) request(
	ctx context.Context, allowed func(*Session) error, q leaderRequest, how retryPolicy, w *request.Trace,
) (result []byte, err error) {
	err = s.r.onLeader(ctx, how, func(ctx context.Context, leader roster.LeaderInfo) error {
		now, err := s.allow(ctx, allowed)
		if err == nil {
			w.By, q.permit = leader.ID, now.permit
			result, err = s.r.askLeader(ctx, leader, q)
		}
		return err
	})
	return result, err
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
	permit, body, ok := format.CutPermit(b[min(1, len(b)):])
	if !ok {
		return a, kv.NotApplied(kv.CodeInvalidArgument, "another node sent a truncated request")
	}
	if b[0] != askCommand {
		a.Result, err = r.respond(ctx, leaderRequest{kind: b[0], permit: permit, body: body})
		return a, err
	}
	t, err := format.Check(body)
	if err != nil {
		return a, err
	}
	return r.serveCommand(ctx, command{txn: t, body: body, permit: &permit})
}

// respond executes a request that is no command, if this node leads.
func (r *Replica) respond(ctx context.Context, q leaderRequest) ([]byte, error) {
	switch q.kind {
	case askReadIndex, askRecentIndex:
		return r.serveIndex(ctx, q.kind, q.body)
	case askCommits:
		return nil, r.awaitCanCommit(ctx)
	case askLeases:
		return r.answerLeases(ctx, q.body)
	case askBackup, askFlush:
		return r.serveBackups(ctx, q.kind, q.permit)
	case askStandby:
		return r.serveStandby(ctx, q.permit, q.body)
	case askMembers:
		var c MemberChange
		if err := json.Unmarshal(q.body, &c); err != nil {
			break
		}
		res, err := r.changeMembers(ctx, q.permit, c)
		if err != nil {
			return nil, err
		}
		return json.Marshal(res)
	}
	return nil, kv.NotApplied(kv.CodeInvalidArgument,
		"another node sent a request that this one doesn't know; run the same version of sett on all nodes")
}

// propose checks whether c may be proposed, and replicates it. This node must lead. An error of the state
// machine is in the result, not in err.
//
// Invariant (honest outcome): success needs the commit of the entry and the state machine's result.
func (r *Replica) propose(ctx context.Context, c command, w *request.Trace) (result fsm.Result, err error) {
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
	if err := r.requireLevel(format.Level(c.body)); err != nil {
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
		c.body = format.EncodePermitted(*c.permit, c.body)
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
func (r *Replica) resultOf(res any, t consensus.Timing, err error, w *request.Trace) (fsm.Result, error) {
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
