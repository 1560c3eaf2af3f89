package expiry

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"
	"unique"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/kv"
)

// The limits of the timer's work.
const (
	// longGrace is the time after a change of leader in which no lease with a stored end expires, in milliseconds.
	longGrace = 10_000
	// PageLeases is the number of leases that the timer loads while it holds its lock.
	PageLeases = 1000
	// MaxDue and MaxDueKeys bound one expiry command, because other writes wait while it is applied. The
	// last lease of a command may take it beyond MaxDueKeys. Otherwise a lease with many keys could be starved by
	// smaller ones that become due later.
	MaxDue     = 250
	MaxDueKeys = 1000
	// SweepPeriod is how often, in milliseconds, the timer looks for newly due leases while it has a backlog of overdue
	// ones.
	SweepPeriod = 100
)

type overdueLease struct {
	id  kv.LeaseID
	ttl uint64
}

type timedLease struct {
	ttl, ends, keys uint64
	since           codec.Position
	owner           unique.Handle[string]
	final           bool
	// ending is set once an expiry command for the lease may be in flight. The lease can then no longer be renewed in
	// memory.
	ending bool
}

// LeaseTimer is the leader's memory of when leases end (docs/design/data.md). It is safe for concurrent use.
type LeaseTimer struct {
	Now func() uint64 // the leader's cluster time, which only its monotonic clock advances
	// Read calls a function with the newest commit.
	Read func(func(*mvcc.Image) error) error
	// MaxOwned bounds the leases of one token, so that a client that leaks them leaves some for the others.
	MaxOwned int
	// Renewals counts those that the timer has served.
	Renewals atomic.Uint64

	// mu is held while the table is read into leases, so that the changes of a later commit come after it.
	mu     sync.Mutex
	term   uint64 // 0 unless this node leads
	set    mvcc.DataSet
	start  uint64 // when the term began, or a restore replaced the data set
	leases map[kv.LeaseID]*timedLease
	loaded kv.LeaseID // leases has all ids up to this one, in unsigned order
	next   uint64     // no lease ends before this time
	// owned has the number of leases of each owner.
	owned map[unique.Handle[string]]int
	// overdue is a stack of the leases that were due at the time swept. See sweep for its order.
	overdue []overdueLease
	swept   uint64

	// paused and resumed are the arguments of SetPause.
	paused  bool
	resumed mvcc.Resumption
}

// SetPause stops the time of all leases, or lets it run as of the last resumption.
func (t *LeaseTimer) SetPause(paused bool, resumed mvcc.Resumption) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if paused != t.paused || resumed != t.resumed {
		t.paused, t.resumed = paused, resumed
		t.restart(t.set)
	}
}

// Lead starts the timer for the leader of term, whose clients use the data set. Term 0 stops it.
func (t *LeaseTimer) Lead(term uint64, set mvcc.DataSet) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.term = term
	t.restart(set)
}

func (t *LeaseTimer) restart(set mvcc.DataSet) {
	t.set, t.start, t.leases, t.loaded, t.next = set, t.Now(), map[kv.LeaseID]*timedLease{}, 0, codec.Never
	t.owned, t.overdue = map[unique.Handle[string]]int{}, nil
}

// use restarts the timer if a restore has replaced its data set.
func (t *LeaseTimer) use(set mvcc.DataSet) {
	if set != t.set {
		t.restart(set)
	}
}

// enter returns the entry for a row of the lease table, which it creates or updates.
func (t *LeaseTimer) enter(id kv.LeaseID, row *mvcc.Lease) *timedLease {
	e, l := t.leases[id], t.resumed.Of(row)
	if e == nil || e.since != l.Since {
		grace := uint64(longGrace)
		if l.Short() {
			grace = l.TTL
		}
		e = &timedLease{ttl: l.TTL, ends: max(l.Ends, t.start+grace), since: l.Since, owner: unique.Make(l.Owner), final: l.Final}
		e.final = e.final || t.resumed.Voids(row)
		if t.paused {
			e.ends = codec.Never
		}
		t.remove(id)
		t.leases[id], t.next = e, min(t.next, e.ends)
		t.owned[e.owner]++
	}
	e.keys = l.Keys
	return e
}

func (t *LeaseTimer) remove(id kv.LeaseID) {
	if e := t.leases[id]; e != nil {
		delete(t.leases, id)
		if t.owned[e.owner]--; t.owned[e.owner] == 0 {
			delete(t.owned, e.owner)
		}
	}
}

// Admit rejects a grant to a token that has too many leases. It misses grants in flight, and leases that are not loaded yet.
func (t *LeaseTimer) Admit(owner string) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if owner != "" && t.owned[unique.Make(owner)] >= t.MaxOwned {
		return kv.NotApplied(kv.CodeQuotaExceeded, "the token %q has %d leases already; revoke some, or let keys share a lease", owner, t.MaxOwned)
	}
	return nil
}

// Committed updates the timer after a commit. table has the leases that the commit changed, and set is the current data
// set after it.
func (t *LeaseTimer) Committed(table *mvcc.LeaseTable, set mvcc.DataSet) {
	if len(table.Slots) == 0 && table.Set == set {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.term == 0 {
		return
	}
	t.use(set)
	now := t.Now()
	for id, s := range table.Slots {
		switch {
		case !s.Dirty:
		case s.Cur == nil:
			t.remove(id)
		default:
			e := t.enter(id, s.Cur)
			if s.Started { // the time of a slow commit doesn't count
				e.ends = max(e.ends, now+e.ttl)
			}
		}
	}
}

// timed returns the timer's entry of a lease, nil if there is no such lease. It is called with the timer's lock held.
func (t *LeaseTimer) timed(id kv.LeaseID) (e *timedLease, err error) {
	if e = t.leases[id]; e != nil || t.loaded == mvcc.LastLease {
		return e, nil
	}
	err = t.Read(func(im *mvcc.Image) error {
		t.use(im.State.Set)
		l, err := t.set.Lease(im.Reader, id)
		if err == nil && l != nil {
			e = t.enter(id, l)
		}
		return err
	})
	return e, err
}

// Load loads the next page of the lease table. If there is none, it reports whether the time of a lease may have run out.
func (t *LeaseTimer) Load() (more, due bool, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.term == 0 || t.loaded == mvcc.LastLease {
		return false, t.next < t.Now(), nil
	}
	err = t.Read(func(im *mvcc.Image) error {
		t.use(im.State.Set)
		n := 0
		err := im.EachLease(t.loaded, func(id kv.LeaseID, l *mvcc.Lease) bool {
			t.enter(id, l)
			t.loaded, n = id, n+1
			return n < PageLeases
		})
		if err == nil && n < PageLeases {
			t.loaded = mvcc.LastLease
		}
		return err
	})
	return true, false, err
}

// Postpone extends leases after a stall that has just ended. If a lease ran out during the stall, or would run out within
// the same time after it, the stall is added to its time, up to a full ttl from now.
func (t *LeaseTimer) Postpone(stall time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now, lost := t.Now(), uint64(stall.Milliseconds())
	for _, e := range t.leases {
		if !e.ending && now <= e.ends+lost && e.ends < now+lost {
			e.ends = max(e.ends, min(e.ends+lost, now+e.ttl))
		}
	}
}

// Due marks the leases for one expiry command. A lease whose end equals the clock may have a fraction of a millisecond left.
func (t *LeaseTimer) Due() (x command.EndLeases, withKeys []kv.LeaseID, more bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	x.Term = t.term
	now, keys := t.Now(), uint64(0)
	if len(t.overdue) == 0 || now >= t.swept+SweepPeriod {
		t.sweep(now)
	}
	for ; len(t.overdue) > 0 && len(x.Leases) < MaxDue && keys < MaxDueKeys; t.overdue = t.overdue[:len(t.overdue)-1] {
		id := t.overdue[len(t.overdue)-1].id
		e := t.leases[id]
		if e == nil || e.ends >= now {
			continue
		}
		e.ending, keys = true, keys+e.keys
		x.Leases = append(x.Leases, command.DueLease{ID: id, Since: e.since})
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
func (t *LeaseTimer) sweep(now uint64) {
	old := len(t.overdue)
	if old == 0 {
		t.overdue, t.swept = nil, 0
	}
	t.next = codec.Never
	for id, e := range t.leases {
		t.next = min(t.next, e.ends)
		if t.swept <= e.ends && e.ends < now {
			t.overdue = append(t.overdue, overdueLease{id, e.ttl})
		}
	}
	slices.SortFunc(t.overdue[old:], func(a, b overdueLease) int { return cmp.Or(cmp.Compare(b.ttl, a.ttl), cmp.Compare(b.id, a.id)) })
	t.swept = now
}

// Serve calls fn with the cluster time, while nothing but ask changes the timer. It fails unless this node leads.
func (t *LeaseTimer) Serve(fn func(now uint64, ask LeaseAsker) error) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.term == 0 {
		return kv.NotApplied(kv.CodeNoLeader, "the leader has just changed; try again")
	}
	now := t.Now()
	return fn(now, func(id kv.LeaseID, renew bool, owns func(string) bool) (byte, kv.Lease, error) {
		l, err := t.timed(id)
		if l == nil {
			return Absent, kv.Lease{}, err
		}
		state := t.answer(l, renew, owns, now)
		ttl := time.Duration(l.ttl) * time.Millisecond
		left := time.Duration(min(l.ttl, l.ends-min(now, l.ends))) * time.Millisecond
		return state, kv.Lease{ID: id, TTL: ttl, Remaining: left, KeyCount: l.keys, Owner: l.owner.Value()}, nil
	})
}

// answer returns the state of the lease l, and renews it if renew is set.
func (t *LeaseTimer) answer(l *timedLease, renew bool, owns func(owner string) bool, now uint64) (state byte) {
	switch {
	case !owns(l.owner.Value()):
		return Foreign
	case !renew:
		return Lives
	case l.final:
		return Final
	case l.ttl > mvcc.MaxShortTTL:
		t.Renewals.Add(1)
		return Logged
	case l.ending:
		return Ending
	}
	t.Renewals.Add(1)
	l.ends = max(l.ends, now+l.ttl)
	return Lives
}

// The states of a lease in a response. The numbers are part of the protocol.
const (
	Lives   = 0
	Logged  = 1
	Absent  = 2
	Foreign = 3
	Final   = 4
	Ending  = 5
	Denied  = 6 // the permit does not hold
	Standby = 7 // the cluster takes no writes; the message follows
)

// LeaseAsker returns the state of a lease for a caller who may use the leases of some owners, and renews it if renew is set.
type LeaseAsker func(id kv.LeaseID, renew bool, owns func(owner string) bool) (state byte, l kv.Lease, err error)
