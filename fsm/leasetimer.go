package fsm

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"
	"unique"

	"github.com/settkv/sett/kv"
)

const (
	// longGrace is the time after a change of leader in which no lease with a stored end expires, in milliseconds.
	longGrace = 10_000
	// leasePage is the number of leases that the timer loads while it holds its lock.
	leasePage = 1000
	// expireLeases and expireLeaseKeys bound one expiry command, because other writes wait while it is applied. The
	// last lease of a command may take it beyond expireLeaseKeys. Otherwise a lease with many keys could be starved by
	// smaller ones that become due later.
	expireLeases    = 250
	expireLeaseKeys = 1000
	// sweepPeriod is how often, in milliseconds, the timer looks for newly due leases while it has a backlog of overdue
	// ones.
	sweepPeriod = 100
	// maxOwnedLeases bounds the leases of one token, so that a client that leaks them leaves some for the others.
	maxOwnedLeases = maxLeases / 2
)

// leaseTimer is the leader's memory of when leases end (ADR 0040). It is not replicated. A term begins with an empty timer,
// which loads the lease table on demand and in the background.
//
// Invariant (no early end): a short lease ends no sooner than its ttl after the start of the timer. A renewal is
// acknowledged only after a quorum has confirmed that no later leader existed when it arrived. The timer of every later
// leader therefore starts after the renewal, and grants the full ttl without knowing of it.
type leaseTimer struct {
	now                func() uint64 // the leader's cluster time, which only its monotonic clock advances
	renewals, expiries atomic.Uint64

	// mu is held while the table is read into leases, so that the changes of a later commit come after it.
	mu     sync.Mutex
	term   uint64 // 0 unless this node leads
	set    dataset
	start  uint64 // when the term began, or a restore replaced the data set
	leases map[kv.LeaseID]*timedLease
	loaded kv.LeaseID // leases has all ids up to this one, in unsigned order
	next   uint64     // no lease ends before this time
	// owned has the number of leases of each owner.
	owned map[unique.Handle[string]]int
	// overdue is a stack of the leases that were due at the time swept. See sweep for its order.
	overdue []overdueLease
	swept   uint64
}

type overdueLease struct {
	id  kv.LeaseID
	ttl uint64
}

// timedLease is a lease in the timer.
type timedLease struct {
	ttl, ends, keys uint64
	since           position
	owner           unique.Handle[string]
	final           bool
	// ending is set once an expiry command for the lease may be in flight. The lease can then no longer be renewed in
	// memory.
	ending bool
}

// TimeLeases starts to time the leases for the leader of term, in constant time. Call it after Lead. Call it with 0 before
// Follow.
func (f *FSM) TimeLeases(term uint64) {
	t := &f.timer
	t.mu.Lock()
	defer t.mu.Unlock()
	t.term = term
	t.restart(f.pub.Load().set)
}

func (t *leaseTimer) restart(set dataset) {
	t.set, t.start, t.leases, t.loaded, t.next = set, t.now(), map[kv.LeaseID]*timedLease{}, 0, never
	t.owned, t.overdue = map[unique.Handle[string]]int{}, nil
}

// use restarts the timer if a restore has replaced its data set.
func (t *leaseTimer) use(set dataset) {
	if set != t.set {
		t.restart(set)
	}
}

// enter returns the entry for a row of the lease table, which it creates or updates.
func (t *leaseTimer) enter(id kv.LeaseID, l *lease) *timedLease {
	e := t.leases[id]
	if e == nil || e.since != l.since {
		grace := uint64(longGrace)
		if l.short() {
			grace = l.ttl
		}
		e = &timedLease{ttl: l.ttl, ends: max(l.ends, t.start+grace), since: l.since, owner: unique.Make(l.owner), final: l.final}
		t.remove(id)
		t.leases[id], t.next = e, min(t.next, e.ends)
		t.owned[e.owner]++
	}
	e.keys = l.keys
	return e
}

func (t *leaseTimer) remove(id kv.LeaseID) {
	if e := t.leases[id]; e != nil {
		delete(t.leases, id)
		if t.owned[e.owner]--; t.owned[e.owner] == 0 {
			delete(t.owned, e.owner)
		}
	}
}

// admit rejects a grant to a token that has too many leases. It misses grants in flight, and leases that are not loaded yet.
func (t *leaseTimer) admit(owner string) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if owner != "" && t.owned[unique.Make(owner)] >= maxOwnedLeases {
		return kv.NotApplied(kv.CodeQuotaExceeded, "the token %q has %d leases already; revoke some, or let keys share a lease", owner, maxOwnedLeases)
	}
	return nil
}

// committed updates the timer after a commit. table has the leases that the commit changed, and set is the current data
// set after it.
func (t *leaseTimer) committed(table *leaseTable, set dataset) {
	if len(table.slots) == 0 && table.set == set {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.term == 0 {
		return
	}
	t.use(set)
	now := t.now()
	for id, s := range table.slots {
		switch {
		case !s.dirty:
		case s.cur == nil:
			t.remove(id)
		default:
			e := t.enter(id, s.cur)
			if s.started { // the time of a slow commit doesn't count
				e.ends = max(e.ends, now+e.ttl)
			}
		}
	}
}

// timed returns the timer's entry of a lease, nil if there is no such lease. It is called with the timer's lock held.
func (f *FSM) timed(id kv.LeaseID) (e *timedLease, err error) {
	t := &f.timer
	if e = t.leases[id]; e != nil || t.loaded == lastLease {
		return e, nil
	}
	_, err = f.reading(func(im *image) error {
		t.use(im.state.set)
		l, err := t.set.lease(im.r, id)
		if err == nil && l != nil {
			e = t.enter(id, l)
		}
		return err
	})
	return e, err
}

// LeasesDue loads the leases that the timer lacks, and reports whether the time of one may have run out.
func (f *FSM) LeasesDue(ctx context.Context) (due bool, err error) {
	for more := true; more && err == nil && ctx.Err() == nil; {
		more, due, err = f.loadLeases()
	}
	return due, err
}

// loadLeases loads the next page of the lease table, if there is one.
func (f *FSM) loadLeases() (more, due bool, err error) {
	t := &f.timer
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.term == 0 || t.loaded == lastLease {
		return false, t.next < t.now(), nil
	}
	_, err = f.reading(func(im *image) error {
		t.use(im.state.set)
		n := 0
		err := im.eachLease(t.loaded, func(id kv.LeaseID, l *lease) bool {
			t.enter(id, l)
			t.loaded, n = id, n+1
			return n < leasePage
		})
		if err == nil && n < leasePage {
			t.loaded = lastLease
		}
		return err
	})
	return true, false, err
}

// PostponeLeases extends leases after a stall in which this leader could serve no renewal. Call it when the stall ends.
// If a lease ran out during the stall, or would run out within the same time after it, the stall is added to its time,
// up to a full ttl from now.
func (f *FSM) PostponeLeases(stall time.Duration) {
	t := &f.timer
	t.mu.Lock()
	defer t.mu.Unlock()
	now, lost := t.now(), uint64(stall.Milliseconds())
	for _, e := range t.leases {
		if !e.ending && now <= e.ends+lost && e.ends < now+lost {
			e.ends = max(e.ends, min(e.ends+lost, now+e.ttl))
		}
	}
}

// DueLeases is the result of ExpireLeases.
type DueLeases struct {
	// Command ends the leases. It is nil if there are none.
	Command []byte
	// Deletes is a transaction that deletes the same keys as Command. The caller uses it to reserve disk space.
	Deletes kv.Txn
	// More is set if other leases were left for the next call.
	More bool
}

// ExpireLeases returns some of the leases whose time has run out. They can't be renewed in this term any more, and later
// calls return them until they have ended.
func (f *FSM) ExpireLeases() (d DueLeases, err error) {
	x, withKeys, more := f.timer.due()
	if len(x.leases) == 0 {
		return d, nil
	}
	d.Command, d.More = x.encode(), more
	d.Deletes, err = f.deleting(withKeys...)
	return d, err
}

// due marks the leases for one expiry command. A lease whose end equals the clock may have a fraction of a millisecond left.
func (t *leaseTimer) due() (x leaseExpiry, withKeys []kv.LeaseID, more bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	x.term = t.term
	now, keys := t.now(), uint64(0)
	if len(t.overdue) == 0 || now >= t.swept+sweepPeriod {
		t.sweep(now)
	}
	for ; len(t.overdue) > 0 && len(x.leases) < expireLeases && keys < expireLeaseKeys; t.overdue = t.overdue[:len(t.overdue)-1] {
		id := t.overdue[len(t.overdue)-1].id
		e := t.leases[id]
		if e == nil || e.ends >= now {
			continue
		}
		e.ending, keys = true, keys+e.keys
		x.leases = append(x.leases, dueLease{id, e.since})
		if e.keys > 0 {
			withKeys = append(withKeys, id)
		}
	}
	return x, withKeys, len(t.overdue) > 0
}

// sweep updates next, and pushes the leases that have become due since the last sweep onto overdue. They go on top, so
// that they don't wait behind a backlog. Among them the shortest ttl comes first, and equal ttls are sorted by id, so
// that a command reads few blocks of the store. If an expiry command fails, its leases are pushed again only by a sweep
// that finds the stack empty.
func (t *leaseTimer) sweep(now uint64) {
	old := len(t.overdue)
	if old == 0 {
		t.overdue, t.swept = nil, 0
	}
	t.next = never
	for id, e := range t.leases {
		t.next = min(t.next, e.ends)
		if t.swept <= e.ends && e.ends < now {
			t.overdue = append(t.overdue, overdueLease{id, e.ttl})
		}
	}
	slices.SortFunc(t.overdue[old:], func(a, b overdueLease) int { return cmp.Or(cmp.Compare(b.ttl, a.ttl), cmp.Compare(b.id, a.id)) })
	t.swept = now
}

// LeaseQuestion asks the leader about a lease, or to renew it.
type LeaseQuestion struct {
	ID     kv.LeaseID
	Permit Permit
	Renew  bool
}

// LeaseAnswer is the leader's response to a LeaseQuestion.
type LeaseAnswer struct {
	// Lease has no Keys.
	Lease    kv.Lease
	Revision kv.Revision
	// Logged is set if the renewal must go through the log. The lease is not renewed yet; the caller must propose the
	// command of EncodeRenew.
	Logged bool
	Err    error
}

// The states of a lease in a response. The numbers are part of the protocol.
const (
	leaseLives   = 0
	leaseLogged  = 1
	leaseAbsent  = 2
	leaseForeign = 3
	leaseFinal   = 4
	leaseEnding  = 5
	leaseDenied  = 6 // the permit does not hold
)

// EncodeLeaseQuestions encodes a request for AnswerLeases.
func EncodeLeaseQuestions(questions []LeaseQuestion) []byte {
	var e encoder
	for _, q := range questions {
		e.lease(q.ID)
		e.bool(q.Renew)
		e.string(string(q.Permit))
	}
	return e.b
}

// AnswerLeases executes a request of EncodeLeaseQuestions, and writes nothing. This node must have applied a read index that
// it took as leader after the request had arrived.
func (f *FSM) AnswerLeases(request []byte) ([]byte, error) {
	t := &f.timer
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.term == 0 {
		return nil, kv.NotApplied(kv.CodeNoLeader, "the leader has just changed; try again")
	}
	p, now := f.pub.Load(), t.now()
	d, e := decoder{b: request}, encoder{}
	e.uvarint(uint64(p.rev))
	for len(d.b) > 0 {
		q := LeaseQuestion{ID: d.lease(), Renew: d.bool(), Permit: Permit(d.string())}
		if d.err != nil {
			return nil, kv.NotApplied(kv.CodeInvalidArgument, "another node sent a malformed request about leases")
		}
		l, err := f.timed(q.ID)
		if err != nil {
			return nil, err
		}
		state := t.answer(q, l, Access{p.access}, now)
		e.byte(state)
		if state <= leaseLogged {
			e.uvarint(l.ttl, min(l.ttl, l.ends-min(now, l.ends)), l.keys)
			e.string(l.owner.Value())
		}
	}
	return e.b, nil
}

// answer returns the state of the lease l for q, and renews it if q asks for that. l may be nil.
func (t *leaseTimer) answer(q LeaseQuestion, l *timedLease, a Access, now uint64) (state byte) {
	switch {
	case a.CheckPermit(q.Permit, timeOf(now)) != nil:
		return leaseDenied
	case l == nil:
		return leaseAbsent
	case !(caller{a, q.Permit}).owns(l.owner.Value()):
		return leaseForeign
	case !q.Renew:
		return leaseLives
	case l.final:
		return leaseFinal
	case l.ttl > maxShortTTL:
		t.renewals.Add(1)
		return leaseLogged
	case l.ending:
		return leaseEnding
	}
	t.renewals.Add(1)
	l.ends = max(l.ends, now+l.ttl)
	return leaseLives
}

// DecodeLeaseAnswers decodes the response of AnswerLeases to questions. An error with the code not-ready means that the
// question must be asked again.
func DecodeLeaseAnswers(response []byte, questions []LeaseQuestion) ([]LeaseAnswer, error) {
	d := decoder{b: response}
	rev, answers := d.revision(), make([]LeaseAnswer, len(questions))
	for i, q := range questions {
		a := &answers[i]
		a.Revision = rev
		switch state := d.byte(); state {
		case leaseLives, leaseLogged:
			a.Logged = state == leaseLogged
			a.Lease = kv.Lease{
				ID: q.ID, TTL: time.Duration(d.uvarint()) * time.Millisecond, Remaining: time.Duration(d.uvarint()) * time.Millisecond,
				KeyCount: d.uvarint(), Owner: d.string(),
			}
		case leaseAbsent:
			a.Err = kv.NoLease(q.ID)
		case leaseForeign:
			a.Err = ForeignLease(q.ID)
		case leaseFinal:
			a.Err = errFinalLease(q.ID)
		case leaseEnding:
			a.Err = kv.NotApplied(kv.CodeNotReady, "the time of the lease %s has run out, and its end is not committed yet; try again", q.ID)
		case leaseDenied:
			a.Err = errPermit()
		default:
			d.fail()
		}
	}
	return answers, d.end()
}
