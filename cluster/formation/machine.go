package formation

import (
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/settkv/sett/internal/roster"
)

// Raft needs the same first configuration on all its servers, and can't agree on that itself. If two groups of nodes
// each chose one, two clusters would take writes. So the nodes agree first, by promises.
//
// A node holds at most one promise. The proposer is a node that has an order (order.go). It makes a cluster id and a
// configuration of founders, promises itself to it, and asks the other founders for their promises. Once it has all of
// them, it decides: it stores the cluster id as its own. Then each founder starts Raft with the same configuration.
//
// For example, n1 proposes n1, n2 and n3, while n4 proposes n3, n4 and n5. n3 promises to n1, so it refuses n4. n1
// decides, and n4 aborts and releases n5. Later the leader invites n4 and n5.
//
// Invariant (one formation): two halves of a cluster never form two clusters. It holds for
// these reasons:
//
//   - A decision needs the durable promises of all its founders, and a node that holds a
//     promise gives no other. So two decided configurations have no founder in common.
//   - A node objects to founders that are so few that another set could avoid them
//     (objection.go). So at most one configuration is decided.
//   - A founder releases its promise only after the proposer has durably aborted the
//     proposal. The proposer can't decide an aborted proposal, and it never uses the same
//     cluster id again.
//   - A node writes each step to disk before it sends a message about it. After a crash
//     the step is therefore either complete or never happened.
//
// An abort is always safe. The proposer aborts if a founder refuses, or if it misses
// responses for some seconds. A founder that holds a promise keeps asking for the state of
// the proposal. It accepts "decided" from any founder, but "aborted" only from the
// proposer. Lost messages therefore cost only time. If the proposer never comes back, its
// founders wait, and their readiness check names the proposer.
//
// This file is a pure state machine: no I/O, no clock, no goroutine. Its caller sends the
// messages and serializes the calls.

// ledger stores the durable part of formation; State implements it. update returns nil
// only after the change is on stable storage.
type ledger interface {
	load() *durable
	update(fn func(d *durable)) error
}

// Kinds of formation message.
const (
	msgPromise = "promise" // asks for the target's promise
	msgAbort   = "abort"   // the proposer has aborted the proposal
	msgCommit  = "commit"  // all founders have promised: start Raft
	msgStatus  = "status"  // asks for the state of the proposal
)

// Message goes from one founder to another.
type Message struct {
	Kind      string    `json:"kind"`
	From      string    `json:"from"`     // server id
	Target    string    `json:"target"`   // server id
	Proposer  string    `json:"proposer"` // server id
	ClusterID string    `json:"cluster_id"`
	Founders  []Founder `json:"founders"`
	Ordered   bool      `json:"ordered,omitempty"` // always true; nodes of 0.3.0 check it
}

// Responses to a message.
const (
	ansGranted = "granted" // to promise: the target holds this promise
	ansRefused = "refused"
	ansDone    = "done"    // to abort and commit: accepted
	ansDecided = "decided" // to status
	ansPending = "pending" // to status: neither decided nor aborted
	ansAborted = "aborted" // to status, from the proposer only: final
	ansUnknown = "unknown" // to status
)

// Response is the response to a Message.
type Response struct {
	Kind   string `json:"kind"`
	Reason string `json:"reason,omitempty"`
}

// Intervals of formation. Safety does not depend on them.
const (
	resendEvery    = 500 * time.Millisecond
	giveUpAfter    = 6 * time.Second
	proposePauseLo = 200 * time.Millisecond
	proposePauseHi = 10 * time.Second
)

// machine is one node's state in the protocol.
type machine struct {
	self     Founder
	expect   int
	listed   []roster.ListedMember // the expect voters; empty without a list
	eligible bool                  // may be a founder
	takeover bool                  // forms a cluster only with nodes that have data of etcd too
	ledger   ledger
	newID    func() string
	rng      *rand.Rand

	// The fields below are only in memory. Formation does not need them after a crash.
	ordered  string            // the cluster id of this node's proposal, while its order lasts
	granted  map[string]bool   // by server id: the founders that have promised
	failures map[string]string // by name: why a founder has not promised
	deadline time.Time
	nextSend time.Time

	chosen   []Founder // by orderItself
	chosenAt time.Time
	nextTry  time.Time // earliest time for orderItself
	pause    time.Duration

	etcdPeer string   // see remember
	members  []string // see remember
}

// tick makes the next step and returns the messages to send. Its errors come from the ledger.
func (f *machine) tick(now time.Time, v view) ([]Message, error) {
	if d := f.ledger.load(); d.ClusterID == "" && d.Promise == nil {
		f.remember(v)
		if err := f.orderItself(now, v); err != nil {
			return nil, err
		}
	}
	_, formed := v.formed()
	switch p := f.ledger.load().Promise; {
	case p == nil:
		return nil, nil
	case p.Proposer != f.self.ID:
		return f.repeat(now, msgStatus, p, nil), nil
	case f.mayDecide(p):
		return f.decide(p)
	case f.ordered != p.ClusterID || formed || now.After(f.deadline):
		return f.abort(now, p)
	default:
		return f.repeat(now, msgPromise, p, f.granted), nil
	}
}

// hold durably replaces this node's promise by p, or ends it if p is nil.
func (f *machine) hold(p *Promise) error {
	return f.ledger.update(func(d *durable) { d.Promise = p })
}

// mayDecide reports whether this node's own proposal p still has its order, and has all promises.
func (f *machine) mayDecide(p *Promise) bool {
	return f.ordered == p.ClusterID && !slices.ContainsFunc(p.Founders, func(x Founder) bool { return !f.granted[x.ID] })
}

// messages returns a message about p for each other founder that is not in skip.
func (f *machine) messages(kind string, p *Promise, skip map[string]bool) (out []Message) {
	for _, to := range p.Founders {
		if to.ID != f.self.ID && !skip[to.ID] {
			out = append(out, Message{
				Kind: kind, From: f.self.ID, Target: to.ID, Proposer: p.Proposer, ClusterID: p.ClusterID,
				Founders: p.Founders, Ordered: true,
			})
		}
	}
	return out
}

// repeat is like messages, but returns none until resendEvery has passed.
func (f *machine) repeat(now time.Time, kind string, p *Promise, skip map[string]bool) []Message {
	if now.Before(f.nextSend) {
		return nil
	}
	f.nextSend = now.Add(resendEvery)
	return f.messages(kind, p, skip)
}

// decide stores the decision durably. After that the cluster exists. A founder that misses its message asks later.
func (f *machine) decide(p *Promise) ([]Message, error) {
	if err := f.ledger.update(keepPromise); err != nil {
		return nil, err
	}
	return f.messages(msgCommit, p, nil), nil
}

// keepPromise makes the node a member of the cluster that it promised to form.
func keepPromise(d *durable) {
	d.ClusterID, d.Founders, d.Promise = d.Promise.ClusterID, d.Promise.Founders, nil
}

// abort durably aborts this node's undecided proposal and returns one message for each
// founder. A founder that misses its message asks later.
func (f *machine) abort(now time.Time, p *Promise) ([]Message, error) {
	if err := f.hold(nil); err != nil {
		return nil, err
	}
	f.pause = min(max(2*f.pause, proposePauseLo), proposePauseHi)
	f.nextTry = now.Add(time.Duration(f.rng.Int64N(int64(f.pause)) + 1))
	return f.messages(msgAbort, p, nil), nil
}

// handle responds to a message. The response may be sent only if err is nil.
func (f *machine) handle(m Message, v view) (Response, error) {
	if m.Target != f.self.ID {
		return Response{Kind: ansRefused, Reason: "this is server " + f.self.ID}, nil
	}
	switch m.Kind {
	case msgPromise:
		return f.onPromise(m, v)
	case msgAbort:
		return Response{Kind: ansDone}, f.release(m.ClusterID, m.From)
	case msgCommit:
		return f.onCommit(m)
	case msgStatus:
		return f.status(m), nil
	}
	return Response{Kind: ansRefused, Reason: "unknown message"}, nil
}

func (f *machine) onPromise(m Message, v view) (Response, error) {
	d := f.ledger.load()
	refuse := func(why string) (Response, error) { return Response{Kind: ansRefused, Reason: why}, nil }
	switch {
	case d.ClusterID == m.ClusterID && m.ClusterID != "":
		return Response{Kind: ansGranted}, nil // already decided
	case d.ClusterID != "":
		return refuse("it belongs to cluster " + d.ClusterID)
	case d.Promise != nil && d.Promise.ClusterID == m.ClusterID && d.Promise.Proposer == m.From:
		return Response{Kind: ansGranted}, nil
	case d.Promise != nil:
		return refuse("it has promised itself to " + d.Promise.proposer().Name)
	case f.expect == 0 && !v.join.Given:
		return refuse("it has no join; give it one, or run sett init with its address")
	case m.ClusterID == "" || m.Proposer != m.From ||
		!slices.ContainsFunc(m.Founders, func(x Founder) bool { return x.ID == m.From }):
		return refuse("the proposal is malformed")
	case !slices.Contains(m.Founders, f.self):
		return refuse("the proposal has another name or address for it")
	}
	if why := f.objection(v, m.Founders); why != "" {
		return refuse(why)
	}
	p := &Promise{Proposer: m.From, ClusterID: m.ClusterID, Founders: slices.Clone(m.Founders)}
	return Response{Kind: ansGranted}, f.hold(p)
}

// release gives up this node's promise because its proposer has aborted the proposal.
func (f *machine) release(clusterID, proposer string) error {
	return f.ledger.update(func(d *durable) {
		if p := d.Promise; p != nil && p.ClusterID == clusterID && p.Proposer == proposer && proposer != f.self.ID {
			d.Promise = nil
		}
	})
}

// learn records that the proposal clusterID was decided. It returns false if this node
// neither belongs to that cluster nor holds a promise for it.
func (f *machine) learn(clusterID string) (bool, error) {
	d := f.ledger.load()
	if d.ClusterID == clusterID {
		return true, nil
	}
	if d.Promise == nil || d.Promise.ClusterID != clusterID {
		return false, nil
	}
	return true, f.ledger.update(keepPromise)
}

func (f *machine) onCommit(m Message) (Response, error) {
	ok, err := f.learn(m.ClusterID)
	if !ok {
		return Response{Kind: ansRefused, Reason: "it has made no such promise"}, err
	}
	return Response{Kind: ansDone}, err
}

// status returns the state of a proposal. Only the proposer responds "aborted", because
// only the proposer decides. If it neither holds the proposal nor belongs to its cluster,
// it has aborted it.
func (f *machine) status(m Message) Response {
	d := f.ledger.load()
	switch {
	case m.ClusterID == "":
		return Response{Kind: ansUnknown}
	case d.ClusterID == m.ClusterID:
		return Response{Kind: ansDecided}
	case d.Promise != nil && d.Promise.ClusterID == m.ClusterID:
		return Response{Kind: ansPending}
	case m.Proposer == f.self.ID:
		return Response{Kind: ansAborted}
	}
	return Response{Kind: ansUnknown}
}

// onResponse handles the response to a message of this node. It may return more messages to send.
func (f *machine) onResponse(m Message, a Response) ([]Message, error) {
	switch p := f.ledger.load().Promise; {
	case p == nil || p.ClusterID != m.ClusterID: // the proposal is already decided or aborted
	case a.Kind == ansDecided:
		_, err := f.learn(m.ClusterID)
		return nil, err
	case a.Kind == ansAborted && m.Target == p.Proposer:
		return nil, f.release(m.ClusterID, p.Proposer)
	case m.Kind != msgPromise || f.ordered != m.ClusterID:
	case a.Kind == ansGranted:
		f.granted[m.Target] = true
		delete(f.failures, FindFounder(p.Founders, m.Target).Name)
		if f.mayDecide(p) {
			return f.decide(p)
		}
	default:
		f.noteFailure(m, a.Reason)
		f.withdraw(m.ClusterID)
	}
	return nil, nil
}

// noteFailure records why the target of m has not promised.
func (f *machine) noteFailure(m Message, why string) {
	if f.ordered == m.ClusterID {
		f.failures[FindFounder(m.Founders, m.Target).Name] = why
	}
}

// whyNotAgreed returns why the founders of this node's last proposal have not promised, as clauses to append.
func (f *machine) whyNotAgreed() (text string) {
	for _, name := range slices.Sorted(maps.Keys(f.failures)) {
		text += "; " + name + ": " + f.failures[name]
	}
	return text
}
