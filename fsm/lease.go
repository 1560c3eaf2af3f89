package fsm

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/settkv/sett/kv"
)

// grant is the body of cmdGrant.
type grant struct {
	id kv.LeaseID
	// random is set if the client has left the id to the cluster. id is then a random number.
	random bool
	ttl    uint64 // milliseconds
	owner  string
}

// EncodeGrant encodes the command that grants a lease to the token with the name owner. If id is 0, the id is derived from
// the random number seed, and the command is idempotent. The ttl is rounded up to milliseconds. The result's only operation
// has the id as its Number.
func EncodeGrant(id kv.LeaseID, seed uint64, ttl time.Duration, owner string) []byte {
	e := encoder{b: []byte{cmdGrant}}
	e.bool(id == 0)
	if id == 0 {
		id = largeID(seed)
	}
	e.lease(id)
	e.uvarint(uint64(kv.RoundTTL(ttl).Milliseconds()))
	e.string(owner)
	return e.b
}

// largeID returns a positive id of 16 hexadecimal digits that has the lower 62 bits of n.
func largeID(n uint64) kv.LeaseID { return kv.LeaseID(n&math.MaxInt64 | 1<<62) }

func (d *decoder) grant() grant {
	g := grant{random: d.bool(), id: d.lease(), ttl: d.uvarint(), owner: d.string()}
	if g.id == 0 || g.ttl < uint64(kv.MinLeaseTTL.Milliseconds()) || g.ttl > uint64(kv.MaxLeaseTTL.Milliseconds()) || len(g.owner) > maxOwnerBytes {
		d.fail()
	}
	return g
}

func describeGrant(d *decoder) string {
	g := d.grant()
	return fmt.Sprintf("%s for %d ms to %q", g.id, g.ttl, g.owner)
}

// numbered returns a result whose only operation has the Number n.
func numbered(n int64) kv.TxnResult { return kv.TxnResult{Ops: []kv.OpResult{{Number: n}}} }

func (b *batch) grant(g grant) (kv.TxnResult, error) {
	table := &b.view.leases
	s, err := table.slot(g.id)
	for err == nil && s.cur != nil && g.random {
		if s.cur.owner == g.owner && s.cur.ttl == g.ttl && !s.cur.final { // the command was retried
			return b.renew(g.id)
		}
		g.id = largeID(uint64(g.id) + 1)
		s, err = table.slot(g.id)
	}
	if err != nil {
		return kv.TxnResult{}, err
	}
	if s.cur != nil {
		e := kv.NotApplied(kv.CodeConflict, "the lease %s exists already; choose another id, or let the cluster choose one", g.id)
		e.Reason = kv.ReasonLeaseExists
		return kv.TxnResult{}, e
	}
	n, err := table.size()
	if err != nil {
		return kv.TxnResult{}, err
	}
	if n >= maxLeases {
		return kv.TxnResult{}, kv.NotApplied(kv.CodeQuotaExceeded, "the cluster has %d leases already; revoke some, or let keys share a lease", maxLeases)
	}
	b.startLease(s, &lease{ttl: g.ttl, owner: g.owner})
	return numbered(int64(g.id)), nil
}

// startLease makes l the lease of s, with its full time.
func (b *batch) startLease(s *leaseSlot, l *lease) {
	l.start(b.at, b.f.state.clock)
	b.view.leases.replace(s, l)
	b.changed = true
}

func encodeLeaseCommand(kind byte, id kv.LeaseID) []byte {
	e := encoder{b: []byte{kind}}
	e.lease(id)
	return e.b
}

func describeLease(d *decoder) string { return d.lease().String() }

// EncodeRenew encodes the command that renews a lease through the log. It is idempotent.
func EncodeRenew(id kv.LeaseID) []byte { return encodeLeaseCommand(cmdRenew, id) }

func (b *batch) renew(id kv.LeaseID) (kv.TxnResult, error) {
	s, err := b.view.ownLease(id)
	if err != nil {
		return kv.TxnResult{}, err
	}
	if s.cur.final {
		return kv.TxnResult{}, errFinalLease(id)
	}
	b.startLease(s, s.cur)
	return numbered(int64(id)), nil
}

// errFinalLease returns the error for the renewal of a restored lease that can't be renewed. It has the same reason as
// the error for an expired lease, so that the holder gives up its locks and begins a new session.
func errFinalLease(id kv.LeaseID) *kv.Error {
	e := kv.NoLease(id)
	e.Msg = fmt.Sprintf("the lease %s was restored from a backup and can't be renewed; grant a new one", id)
	return e
}

// EncodeRevoke encodes the command that ends a lease and deletes its keys.
func EncodeRevoke(id kv.LeaseID) []byte { return encodeLeaseCommand(cmdRevoke, id) }

func (b *batch) revoke(id kv.LeaseID) (kv.TxnResult, error) {
	s, err := b.view.ownLease(id)
	if err == nil {
		err = b.endLease(id, s, false)
	}
	return kv.TxnResult{}, err
}

// endLease removes a lease and deletes its keys, in order and in one revision. No limit of a transaction applies. It never
// commits the batch, so a revocation can have an idempotency key.
func (b *batch) endLease(id kv.LeaseID, s *leaseSlot, expired bool) error {
	keys := s.attached
	if s.cur.keys > 0 {
		if err := b.view.image.eachAttached(id, func(key string) error { keys = append(keys, key); return nil }); err != nil {
			return err
		}
	}
	slices.Sort(keys)
	t := b.f.state.begin(b.view, &kv.Txn{}, &b.f.metadata.settings)
	for _, key := range slices.Compact(keys) {
		o, err := b.view.slot(key)
		if err != nil {
			return err
		}
		if leaseOf(o.next) == id { // else this batch has detached it
			t.slots = append(t.slots, o)
		}
	}
	if !expired && !b.view.caller.mayRevoke(s.cur.owner, t.slots) {
		return kv.NotApplied(kv.CodeForbidden, "the lease %s has no owner, so only a token that may write all its keys may revoke it", id)
	}
	for _, o := range t.slots {
		o.next, o.touched, o.expired = nil, true, expired
	}
	if _, err := b.settle(t); err != nil {
		return err
	}
	if s.cur.keys != 0 {
		return kv.Errorf(kv.CodeCorruption, "the index of the lease %s lacks %d keys", id, int64(s.cur.keys))
	}
	s.attached, b.changed = nil, true
	b.view.leases.replace(s, nil)
	return nil
}

// leaseExpiry is the body of cmdEndLeases: the leases whose time has run out for the leader of term.
type leaseExpiry struct {
	term   uint64
	leases []dueLease
}

type dueLease struct {
	id    kv.LeaseID
	since position // see lease.since
}

func (x leaseExpiry) encode() []byte {
	e := encoder{b: encodeNumbers(cmdEndLeases, x.term, uint64(len(x.leases)))}
	for _, l := range x.leases {
		e.lease(l.id)
		e.uvarint(l.since.index, l.since.sub)
	}
	return e.b
}

func (d *decoder) leaseExpiry() leaseExpiry {
	x := leaseExpiry{term: d.uvarint()}
	for range d.count(10) {
		x.leases = append(x.leases, dueLease{d.lease(), position{index: d.uvarint(), sub: d.uvarint()}})
	}
	return x
}

func describeLeaseExpiry(d *decoder) string {
	x := d.leaseExpiry()
	text := fmt.Sprintf("of term %d:", x.term)
	for _, l := range x.leases {
		text += " " + l.id.String()
	}
	return text
}

// expireLeases ends leases, each in a revision of its own.
//
// Invariant (no early end): the leader decides on an expiry before the command is applied, and the lease may be renewed
// in between. So the command does nothing in a later term, whose leader may have renewed the lease in memory. It also
// skips a lease that another command has renewed, or granted again, since the decision.
func (b *batch) expireLeases(x leaseExpiry) (kv.TxnResult, error) {
	if x.term != b.at.term {
		return kv.TxnResult{}, nil
	}
	for _, due := range x.leases {
		s, err := b.view.leases.slot(due.id)
		if err == nil && s.cur != nil && s.cur.since == due.since {
			err = b.endLease(due.id, s, true)
			b.f.timer.expiries.Add(1)
		}
		if err != nil {
			return kv.TxnResult{}, err
		}
	}
	return kv.TxnResult{}, nil
}
