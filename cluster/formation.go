package cluster

import (
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/settkv/sett/kv"
)

// Formation works like this. A node holds at most one promise. The proposer is the node
// with the lowest server id among those it sees. It makes a cluster id and a configuration
// of exactly N founders, promises itself to it, and asks the other founders for their
// promises. Once it has all of them, it decides: it stores the cluster id as its own. Then
// each founder starts Raft with the same configuration.
//
// Nodes that have a list of the N voters need not wait for all of them. After listedGrace,
// a majority of the list may be the founders. Each node checks a proposal against its own list.
// With sett init, the node that is asked is the proposer; see order.go.
//
// Invariant (one formation): two halves of a cluster never form two clusters. It holds for
// these reasons:
//
//   - A decision needs the durable promises of all its founders, and a node that holds a
//     promise gives no other. So two decided configurations have no founder in common.
//   - Without lists, a configuration has N founders. With fewer than 2N servers there is
//     therefore at most one decided configuration.
//   - A node with a list promises only to founders that are a majority of that list, and any
//     two majorities of a list have a member in common. So nodes with the same list never
//     found two clusters, whatever lists the other nodes have. A node that sees nobody is no
//     majority, and waits. This assumes one server for each entry: like Raft, it does not hold
//     after a founder has lost its disk. Such a node and an absent one are kept from a second
//     cluster only by seeing a member of the first, for which listedGrace leaves them time.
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
	update(fn func(d *durable) error) error
}

// Kinds of formation message.
const (
	msgPromise = "promise" // asks for the target's promise
	msgAbort   = "abort"   // the proposer has aborted the proposal
	msgCommit  = "commit"  // all founders have promised: start Raft
	msgStatus  = "status"  // asks for the state of the proposal
)

// message goes from one founder to another.
type message struct {
	Kind      string    `json:"kind"`
	From      string    `json:"from"`     // server id
	Target    string    `json:"target"`   // server id
	Proposer  string    `json:"proposer"` // server id
	ClusterID string    `json:"cluster_id"`
	Founders  []founder `json:"founders"`
	Ordered   bool      `json:"ordered,omitempty"` // by sett init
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

type response struct {
	Kind string `json:"kind"`
	// PromisedTo is the proposer to which the refusing node is already promised.
	PromisedTo string `json:"promised_to,omitempty"`
	Reason     string `json:"reason,omitempty"`
}

// view holds the other nodes that gossip sees alive.
type view struct {
	peers []sighting
	join  joinList
	// reservedBy is the id of a cluster that has a member at this node's address, or "".
	reservedBy string
	// reserver is the name of the node that has said so, if that member also has this node's name.
	reserver string
}

// formed returns a peer that belongs to a cluster, if there is one.
func (v view) formed() (sighting, bool) {
	return find(v.peers, func(p sighting) bool { return p.ClusterID != "" })
}

// yields reports whether this node has no data of etcd, and has seen a peer that has. An empty cluster would serve etcd's
// clients without their keys and logins, also while that peer restarts.
func (f *formation) yields(v view) bool {
	if p, found := find(v.peers, func(p sighting) bool { return p.Takeover && !f.takeover }); found {
		f.etcdPeer = p.Name
	}
	return f.etcdPeer != ""
}

// missedMember returns the name of a node that was seen as a member of a cluster, and not without one since. It may
// only be stopped, as for a recovery, and an empty cluster would take the place of its data. A node counts if join
// leads to it, or if its cluster has reserved this node's address.
func (f *formation) missedMember(v view) string {
	if v.reserver != "" && !slices.Contains(f.members, v.reserver) { // gossip finds it only after seconds
		f.members = append(f.members, v.reserver)
	}
	reserving := slices.DeleteFunc(slices.Clone(v.peers), func(p sighting) bool { return p.ClusterID != v.reservedBy })
	for _, p := range slices.Concat(v.join.nodes, reserving) {
		if p.ClusterID != "" && !slices.Contains(f.members, p.Name) {
			f.members = append(f.members, p.Name)
		}
	}
	f.members = slices.DeleteFunc(f.members, func(name string) bool {
		return name == f.self.Name ||
			slices.ContainsFunc(v.peers, func(p sighting) bool { return p.Name == name && p.ClusterID == "" })
	})
	if len(f.members) == 0 || f.expect < 2 || f.takeover { // the cluster of a takeover is not empty
		return ""
	}
	return f.members[0]
}

// Intervals of formation. Safety does not depend on them.
const (
	settleFor      = 300 * time.Millisecond // the candidates must stay the same for this long before a proposal
	listedGrace    = 4 * time.Second        // the same, if some listed voters are absent; longer than a call may take
	resendEvery    = 500 * time.Millisecond
	giveUpAfter    = 6 * time.Second
	proposePauseLo = 200 * time.Millisecond
	proposePauseHi = 10 * time.Second
)

type formation struct {
	self     founder
	expect   int
	listed   []kv.ListedMember // the expect voters; empty without a list
	eligible bool              // may take part: bootstrap-expect is set, not a nonvoter
	takeover bool              // forms a cluster only with nodes that have data of etcd too
	ledger   ledger
	newID    func() string
	rng      *rand.Rand
	// takesOrders is true if the node may take part in a formation by sett init.
	takesOrders bool

	// The fields below are only in memory. Formation does not need them after a crash.
	proposal   string            // the cluster id to which granted and failures belong
	granted    map[string]bool   // founders that have promised
	failures   map[string]string // by founder: why it has not promised
	giveUp     bool
	deadline   time.Time
	nextSend   time.Time
	nextTry    time.Time // earliest time of the next proposal
	pause      time.Duration
	committed  map[string]bool // founders that have confirmed this node's decision
	announcing bool            // this node decided, and some founders have not confirmed it

	lastView  []founder // the candidates
	viewSince time.Time
	etcdPeer  string   // see yields
	members   []string // see missedMember
	ordered   string   // the cluster id of the proposal for which sett init waits
}

// tick makes the next step and returns the messages to send. Its errors come from the ledger.
func (f *formation) tick(now time.Time, v view) ([]message, error) {
	d := f.ledger.load()
	switch {
	case d.ClusterID != "":
		return f.announceDecision(now, d), nil
	case d.Promise == nil:
		if err := f.propose(now, v); err != nil {
			return nil, err
		}
		if d = f.ledger.load(); d.Promise == nil {
			return nil, nil
		}
		return f.drive(now, v, d)
	case d.Promise.Proposer == f.self.ID:
		return f.drive(now, v, d)
	default:
		return f.ask(now, d), nil
	}
}

// candidates returns the nodes that could form a cluster, this node included, ordered by
// server id. If two share a name or an address, only the one with the lower id counts.
func (f *formation) candidates(v view) []founder {
	all := []founder{f.self}
	for _, p := range v.peers {
		if p.ClusterID == "" && p.Expect == f.expect && p.Takeover == f.takeover && !p.Nonvoter && !p.Removed && !p.Started && !p.Promised && f.lists(p.founder()) {
			all = append(all, p.founder())
		}
	}
	slices.SortFunc(all, func(a, b founder) int { return strings.Compare(a.ID, b.ID) })
	names, addrs := map[string]bool{}, map[string]bool{}
	return slices.DeleteFunc(all, func(x founder) bool {
		clash := names[x.Name] || addrs[x.RaftAddr]
		names[x.Name], addrs[x.RaftAddr] = true, true
		return clash
	})
}

// lists reports whether x may be a founder by this node's list. Without a list, any node may.
func (f *formation) lists(x founder) bool {
	return len(f.listed) == 0 || indexInList(f.listed, x.Name, x.RaftAddr) >= 0
}

// suffice reports whether founders may form a cluster: all that this node expects, or a majority of its list. The members of
// a mere majority must have their listed addresses, because two nodes can have one name.
func (f *formation) suffice(founders []founder) bool {
	if len(f.listed) == 0 {
		return len(founders) == f.expect
	}
	entries := map[int]bool{}
	for _, x := range founders {
		i := indexInList(f.listed, x.Name, x.RaftAddr)
		if i < 0 || entries[i] || len(founders) < f.expect && !leadsTo(f.listed[i].PeerURLs, x.RaftAddr) {
			return false
		}
		entries[i] = true
	}
	return len(entries) >= quorum(f.expect)
}

// peerWithOtherSize returns a listed node that would form a cluster of another size.
// That node may be part of a majority of another list.
func (f *formation) peerWithOtherSize(v view) (sighting, bool) {
	return find(v.peers, func(p sighting) bool {
		return len(f.listed) > 0 && p.Expect != 0 && p.Expect != f.expect && f.lists(p.founder())
	})
}

// propose makes a new configuration and promises this node to it, if this node is the
// lowest of enough candidates.
func (f *formation) propose(now time.Time, v view) error {
	if f.yields(v) || f.missedMember(v) != "" || !f.eligible || now.Before(f.nextTry) {
		return nil
	}
	founders := []founder{f.self}
	if f.expect != 1 {
		if _, formed := v.formed(); formed {
			return nil
		}
		cand := f.candidates(v)
		if !slices.EqualFunc(cand, f.lastView, func(a, b founder) bool { return a.ID == b.ID }) {
			f.lastView, f.viewSince = cand, now
		}
		founders = slices.Clone(cand[:min(len(cand), f.expect)])
		wait := settleFor
		if len(founders) < f.expect {
			if _, found := f.peerWithOtherSize(v); found {
				return nil
			}
			wait = listedGrace
		}
		if !f.suffice(founders) || cand[0].ID != f.self.ID || now.Sub(f.viewSince) < wait {
			return nil
		}
	}
	return f.hold(&promise{Proposer: f.self.ID, ClusterID: f.newID(), Founders: founders})
}

// hold durably replaces this node's promise by p, or ends it if p is nil.
func (f *formation) hold(p *promise) error {
	return f.ledger.update(func(d *durable) error {
		d.Promise = p
		return nil
	})
}

// adopt starts to collect promises for the proposal id, unless it already does. After a
// restart the proposer asks all founders again, and they confirm the promises they hold.
func (f *formation) adopt(now time.Time, id string) {
	if f.proposal == id {
		return
	}
	f.proposal, f.granted, f.failures = id, map[string]bool{f.self.ID: true}, map[string]string{}
	f.giveUp, f.nextSend, f.deadline = false, now, now.Add(giveUpAfter)
}

// drive advances this node's own proposal: it decides, aborts, or retries its requests.
func (f *formation) drive(now time.Time, v view, d *durable) ([]message, error) {
	p := d.Promise
	f.adopt(now, p.ClusterID)
	if !f.mayDecide(p) {
		return f.abort(now, p)
	}
	if f.allGranted(p) {
		return f.decide(now)
	}
	if x, formed := v.formed(); formed && f.expect != 1 {
		f.giveUp = true
		f.failures[x.ServerID] = "it belongs to cluster " + x.ClusterID
	}
	if f.giveUp || now.After(f.deadline) {
		return f.abort(now, p)
	}
	if now.Before(f.nextSend) {
		return nil, nil
	}
	f.nextSend = now.Add(resendEvery)
	return f.messages(msgPromise, p, f.granted), nil
}

func (f *formation) allGranted(p *promise) bool {
	return !slices.ContainsFunc(p.Founders, func(x founder) bool { return !f.granted[x.ID] })
}

// messages returns a message about p for each founder that is not in skip.
func (f *formation) messages(kind string, p *promise, skip map[string]bool) (out []message) {
	for _, to := range p.Founders {
		if !skip[to.ID] {
			out = append(out, message{
				Kind: kind, From: f.self.ID, Target: to.ID, Proposer: p.Proposer, ClusterID: p.ClusterID,
				Founders: p.Founders, Ordered: f.ordered == p.ClusterID,
			})
		}
	}
	return out
}

// decide stores the decision durably. After that the cluster exists.
func (f *formation) decide(now time.Time) ([]message, error) {
	if err := f.ledger.update(keepPromise); err != nil {
		return nil, err
	}
	f.announcing, f.committed, f.nextSend = true, map[string]bool{f.self.ID: true}, now
	return f.announceDecision(now, f.ledger.load()), nil
}

// keepPromise makes the node a member of the cluster that it promised to form.
func keepPromise(d *durable) error {
	d.ClusterID, d.Founders, d.Promise = d.Promise.ClusterID, d.Promise.Founders, nil
	return nil
}

// announceDecision returns the commit messages for founders that have not confirmed the
// decision. After a restart it sends none: the other founders then ask by themselves.
func (f *formation) announceDecision(now time.Time, d *durable) []message {
	if !f.announcing || now.Before(f.nextSend) {
		return nil
	}
	f.nextSend = now.Add(resendEvery)
	out := f.messages(msgCommit, &promise{Proposer: f.self.ID, ClusterID: d.ClusterID, Founders: d.Founders}, f.committed)
	f.announcing = len(out) > 0
	return out
}

// abort durably aborts this node's undecided proposal and returns one message for each
// founder. A founder that misses its message asks later.
func (f *formation) abort(now time.Time, p *promise) ([]message, error) {
	if err := f.hold(nil); err != nil {
		return nil, err
	}
	f.pause = min(max(2*f.pause, proposePauseLo), proposePauseHi)
	f.nextTry = now.Add(time.Duration(f.rng.Int64N(int64(f.pause)) + 1))
	return f.messages(msgAbort, p, map[string]bool{f.self.ID: true}), nil
}

// ask returns the messages that ask the other founders for the state of the proposal to
// which this node is promised.
func (f *formation) ask(now time.Time, d *durable) []message {
	p := d.Promise
	if f.proposal != p.ClusterID {
		f.proposal, f.failures = p.ClusterID, map[string]string{}
		f.granted = nil
		f.nextSend = now.Add(2 * resendEvery) // usually the proposer sends its message first
	}
	if now.Before(f.nextSend) {
		return nil
	}
	f.nextSend = now.Add(2 * resendEvery)
	return f.messages(msgStatus, p, map[string]bool{f.self.ID: true})
}

// handle responds to a message. The response may be sent only if err is nil.
func (f *formation) handle(m message, v view) (response, error) {
	if m.Target != f.self.ID {
		return response{Kind: ansRefused, Reason: "this is server " + f.self.ID}, nil
	}
	switch m.Kind {
	case msgPromise:
		return f.onPromise(m, v)
	case msgAbort:
		return response{Kind: ansDone}, f.release(m.ClusterID, m.From)
	case msgCommit:
		return f.onCommit(m)
	case msgStatus:
		return f.status(m), nil
	}
	return response{Kind: ansRefused, Reason: "unknown message"}, nil
}

func (f *formation) onPromise(m message, v view) (response, error) {
	d := f.ledger.load()
	refuse := func(why string) (response, error) { return response{Kind: ansRefused, Reason: why}, nil }
	switch unfit := f.whyNotFounder(m, v); {
	case d.ClusterID == m.ClusterID && m.ClusterID != "":
		return response{Kind: ansGranted}, nil // already decided
	case d.ClusterID != "":
		return refuse("it belongs to cluster " + d.ClusterID)
	case d.Promise != nil && d.Promise.ClusterID == m.ClusterID && d.Promise.Proposer == m.From:
		return response{Kind: ansGranted}, nil
	case d.Promise != nil:
		return response{Kind: ansRefused, PromisedTo: d.Promise.Proposer, Reason: "it has promised itself to " + d.Promise.proposer().Name}, nil
	case unfit != "":
		return refuse(unfit)
	case m.ClusterID == "" || m.Proposer != m.From || !slices.ContainsFunc(m.Founders, func(x founder) bool { return x.ID == m.From }):
		return refuse("the proposal is malformed")
	case !slices.Contains(m.Founders, f.self):
		return refuse("the proposal has another name or address for it")
	}
	if x, formed := v.formed(); formed {
		return refuse("it sees cluster " + x.ClusterID)
	}
	if f.yields(v) {
		return refuse("it has seen " + f.etcdPeer + ", which has the data of etcd")
	}
	if name := f.missedMember(v); name != "" {
		return refuse("it has seen " + name + " in a cluster")
	}
	p := &promise{Proposer: m.From, ClusterID: m.ClusterID, Founders: slices.Clone(m.Founders)}
	return response{Kind: ansGranted}, f.hold(p)
}

// release gives up this node's promise because its proposer has aborted the proposal.
func (f *formation) release(clusterID, proposer string) error {
	return f.ledger.update(func(d *durable) error {
		if p := d.Promise; p != nil && p.ClusterID == clusterID && p.Proposer == proposer && proposer != f.self.ID {
			d.Promise = nil
		}
		return nil
	})
}

// learn records that the proposal clusterID was decided. It returns false if this node
// neither belongs to that cluster nor holds a promise for it.
func (f *formation) learn(clusterID string) (bool, error) {
	d := f.ledger.load()
	if d.ClusterID == clusterID {
		return true, nil
	}
	if d.Promise == nil || d.Promise.ClusterID != clusterID {
		return false, nil
	}
	return true, f.ledger.update(keepPromise)
}

func (f *formation) onCommit(m message) (response, error) {
	ok, err := f.learn(m.ClusterID)
	if !ok {
		return response{Kind: ansRefused, Reason: "it has made no such promise"}, err
	}
	return response{Kind: ansDone}, err
}

// status returns the state of a proposal. Only the proposer responds "aborted", because
// only the proposer decides. If it neither holds the proposal nor belongs to its cluster,
// it has aborted it.
func (f *formation) status(m message) response {
	d := f.ledger.load()
	switch {
	case m.ClusterID == "":
		return response{Kind: ansUnknown}
	case d.ClusterID == m.ClusterID:
		return response{Kind: ansDecided}
	case d.Promise != nil && d.Promise.ClusterID == m.ClusterID:
		return response{Kind: ansPending}
	case m.Proposer == f.self.ID:
		return response{Kind: ansAborted}
	}
	return response{Kind: ansUnknown}
}

// onResponse handles the response to a message of this node. It may return more messages to send.
func (f *formation) onResponse(now time.Time, m message, a response) ([]message, error) {
	d := f.ledger.load()
	p := d.Promise
	switch m.Kind {
	case msgPromise:
		if p == nil || p.ClusterID != m.ClusterID || p.Proposer != f.self.ID {
			return nil, nil // the proposal is already decided or aborted
		}
		f.adopt(now, p.ClusterID)
		if a.Kind == ansGranted {
			f.granted[m.Target] = true
			delete(f.failures, m.Target)
			if f.allGranted(p) && f.mayDecide(p) {
				return f.decide(now)
			}
			return nil, nil
		}
		f.failures[m.Target] = a.Reason
		// A founder has refused. If it is promised to a proposer with a higher id, keep waiting: that proposer aborts
		// as soon as a founder refuses it in favour of a lower id. Any other refusal is permanent, so give up.
		if a.PromisedTo == "" || a.PromisedTo < f.self.ID {
			f.giveUp = true
		}
	case msgCommit:
		if a.Kind == ansDone && f.announcing {
			f.committed[m.Target] = true
		}
	case msgStatus:
		if p == nil || p.ClusterID != m.ClusterID {
			return nil, nil
		}
		switch {
		case a.Kind == ansDecided:
			_, err := f.learn(m.ClusterID)
			return nil, err
		case a.Kind == ansAborted && m.Target == p.Proposer:
			return nil, f.release(m.ClusterID, p.Proposer)
		}
	}
	return nil, nil
}

// unreachable records why a founder did not respond, for the readiness check.
func (f *formation) unreachable(m message, why string) {
	if f.failures != nil && f.proposal == m.ClusterID {
		f.failures[m.Target] = why
	}
}
