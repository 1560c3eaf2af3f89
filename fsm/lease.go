package fsm

import (
	"crypto/sha256"
	"slices"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/kv"
)

// numberResult returns a result whose only operation has the Number n.
func numberResult(n int64) kv.TxnResult { return kv.TxnResult{Ops: []kv.OpResult{{Number: n}}} }

func (b *batch) grant(g command.Grant) (kv.TxnResult, error) {
	table := &b.view.leases
	s, err := table.Slot(g.ID)
	for err == nil && s.Cur != nil && g.Random {
		if s.Cur.Owner == g.Owner && s.Cur.TTL == g.TTL && !s.Cur.Final { // the command was retried
			return b.renew(g.ID)
		}
		g.ID = command.LargeID(uint64(g.ID) + 1)
		s, err = table.Slot(g.ID)
	}
	if err != nil {
		return kv.TxnResult{}, err
	}
	if s.Cur != nil {
		return kv.TxnResult{}, kv.NotApplied(kv.CodeConflict, "the lease %s exists already; choose another id, "+
			"or let the cluster choose one", g.ID).Because(kv.ReasonLeaseExists)
	}
	n, err := table.Size()
	if err != nil {
		return kv.TxnResult{}, err
	}
	if n >= mvcc.MaxLeases {
		return kv.TxnResult{}, kv.NotApplied(kv.CodeQuotaExceeded, "the cluster has %d leases already; revoke some, or let keys share a lease", mvcc.MaxLeases)
	}
	b.startLease(s, &mvcc.Lease{TTL: g.TTL, Owner: g.Owner})
	return numberResult(int64(g.ID)), nil
}

// startLease makes l the lease of s, with its full time.
func (b *batch) startLease(s *mvcc.LeaseSlot, l *mvcc.Lease) {
	l.Start(b.at, b.f.state.Clock)
	b.view.leases.Replace(s, l)
	b.changed = true
}

func (b *batch) renew(id kv.LeaseID) (kv.TxnResult, error) {
	s, err := b.view.ownLease(id)
	if err != nil {
		return kv.TxnResult{}, err
	}
	if s.Cur.Final {
		return kv.TxnResult{}, errFinalLease(id)
	}
	b.startLease(s, s.Cur)
	return numberResult(int64(id)), nil
}

// errFinalLease returns the error for the renewal of a restored lease that can't be renewed. It has the same reason as
// the error for an expired lease, so that the holder gives up its locks and begins a new session.
func errFinalLease(id kv.LeaseID) *kv.Error {
	return kv.NoLease(id).Restate("the lease %s was restored from a backup and can't be renewed; grant a new one", id)
}

func (b *batch) revoke(id kv.LeaseID) (kv.TxnResult, error) {
	find := b.view.ownLease
	if b.f.state.Level >= feature.Watches {
		find = b.view.ownOrVoidLease
	}
	s, err := find(id)
	if err == nil {
		err = b.endLease(id, s, false)
	}
	return kv.TxnResult{}, err
}

// endLease removes a lease and deletes its keys, in order and in one revision. No limit of a transaction applies. It never
// commits the batch, so a revocation can have an idempotency key.
func (b *batch) endLease(id kv.LeaseID, s *mvcc.LeaseSlot, expired bool) error {
	keys := s.Attached
	if s.Cur.Keys > 0 {
		if err := b.view.image.EachAttached(id, func(key string) error { keys = append(keys, key); return nil }); err != nil {
			return err
		}
	}
	slices.Sort(keys)
	t := beginTxn(&b.f.state, b.view, &kv.Txn{}, &b.f.metadata.settings)
	for _, key := range slices.Compact(keys) {
		o, err := b.view.slot(key)
		if err != nil {
			return err
		}
		if mvcc.LeaseOf(o.next) == id { // else this batch has detached it
			t.slots = append(t.slots, o)
		}
	}
	if !expired && !b.view.caller.mayRevoke(s.Cur.Owner, t.slots) {
		if s.Cur.Owner != "" {
			return kv.NotApplied(kv.CodeForbidden, "a user may revoke the lease %s only if it may write all its keys", id)
		}
		return kv.NotApplied(kv.CodeForbidden, "the lease %s has no owner, so only a token that may write all its keys may revoke it", id)
	}
	for _, o := range t.slots {
		o.next, o.touched, o.expired = nil, true, expired
	}
	b.author.Cause = kv.CauseLeaseEnd
	if _, err := b.settle(t); err != nil {
		return err
	}
	if s.Cur.Keys != 0 {
		return kv.Errorf(kv.CodeCorruption, "the index of the lease %s lacks %d keys", id, int64(s.Cur.Keys))
	}
	s.Attached, b.changed = nil, true
	b.view.leases.Replace(s, nil)
	return nil
}

// expireLeases ends leases, each in a revision of its own.
//
// Invariant (no early end): the leader decides on an expiry before the command is applied, and the lease may be renewed
// in between. So the command does nothing in a later term, whose leader may have renewed the lease in memory. It also
// skips a lease that another command has renewed, or granted again, since the decision.
func (b *batch) expireLeases(x command.EndLeases) (kv.TxnResult, error) {
	if x.Term != b.at.Term {
		return kv.TxnResult{}, nil
	}
	for _, due := range x.Leases {
		s, err := b.view.leases.Slot(due.ID)
		if err == nil && s.Cur != nil && b.view.resumed.Of(s.Cur).Since == due.Since {
			err = b.endLease(due.ID, s, true)
			b.f.expiredLeases.Add(1)
		}
		if err != nil {
			return kv.TxnResult{}, err
		}
	}
	return kv.TxnResult{}, nil
}

// caller identifies the sender of a command or request by its permit, which has already been checked.
type caller struct {
	access Access
	permit Permit
	level  uint64 // the feature level
}

// token returns the caller's token and its policy. all is set if the caller may use all leases.
func (c caller) token() (t kv.Token, policy kv.Policy, all bool) {
	if c.permit == PermitAlways || !c.access.Enabled() {
		return t, policy, true
	}
	var hash [sha256.Size]byte
	copy(hash[:], c.permit)
	t, policy, _ = c.access.Token(hash)
	return t, policy, policy.Has(kv.PermissionAuth)
}

// owns reports whether the caller may use the leases of owner. A lease has no owner if it was granted without a token,
// or comes from etcd. Any token that may be granted a lease may use such a lease, because its holder is unknown. Users
// share their leases, as in etcd. From the fourth feature level on, they also share those whose owner was deleted.
func (c caller) owns(owner string) bool {
	t, policy, all := c.token()
	if owner == "" {
		return all || t.User || MayLease(&policy)
	}
	holder, exists := c.access.Named(owner)
	return all || t.Name == owner || t.User && (holder.User || !exists && c.level >= feature.OwnerlessLeases)
}

// mayRevoke reports whether the caller may revoke a lease of owner whose keys are slots. It assumes that owns(owner) is
// true. If the lease has no owner, or the caller is a user, the caller needs write permission for all its keys.
func (c caller) mayRevoke(owner string, slots []*slot) bool {
	t, policy, all := c.token()
	return all || owner != "" && !t.User || !slices.ContainsFunc(slots, func(s *slot) bool { return !policy.Allows(s.key, kv.PermissionWrite) })
}

// MayLease reports whether p allows writing some key. A lease is of no use to others.
func MayLease(p *kv.Policy) bool { return p.AllowsSome(kv.PermissionWrite) }

// ForeignLease returns the error for a lease that the caller may not use.
func ForeignLease(id kv.LeaseID) *kv.Error {
	return kv.NotApplied(kv.CodeForbidden, "the lease %s was not granted to this token; only its owner or an administrator may use it", id)
}

// ownLease returns the slot of a lease that exists and that the caller of the current command may use.
func (v *view) ownLease(id kv.LeaseID) (*mvcc.LeaseSlot, error) {
	if s, err := v.leases.Slot(id); err == nil && s.Cur != nil && v.resumed != nil && v.resumed.Voids(s.Cur) {
		return nil, kv.NoLease(id)
	}
	return v.ownOrVoidLease(id)
}

// ownOrVoidLease is like ownLease, and also accepts a lease from before a forced switch.
func (v *view) ownOrVoidLease(id kv.LeaseID) (*mvcc.LeaseSlot, error) {
	s, err := v.leases.Slot(id)
	switch {
	case err != nil:
		return nil, err
	case s.Cur == nil:
		return nil, kv.NoLease(id)
	case !v.caller.owns(s.Cur.Owner):
		return nil, ForeignLease(id)
	}
	return s, nil
}

// checkLeases rejects a transaction that attaches too many keys to a lease. When a lease ends, all its keys must be
// deleted in one revision.
func (t *txn) checkLeases() error {
	type growth struct{ keys, bytes int64 }
	more := map[kv.LeaseID]growth{}
	for _, s := range t.slots {
		if was, is := mvcc.LeaseOf(s.cur), mvcc.LeaseOf(s.next); was != is {
			more[was] = growth{more[was].keys - 1, more[was].bytes - int64(len(s.key))}
			more[is] = growth{more[is].keys + 1, more[is].bytes + int64(len(s.key))}
		}
	}
	for _, s := range t.slots { // not the map, whose order would decide which lease the error names
		id := mvcc.LeaseOf(s.next)
		if id == 0 || id == mvcc.LeaseOf(s.cur) {
			continue
		}
		o, err := t.v.ownLease(id)
		if err != nil {
			return err
		}
		keys, bytes := t.limits.OfLease()
		if int64(o.Cur.Keys)+more[id].keys > keys || int64(o.Cur.KeyBytes)+more[id].bytes > bytes {
			return kv.NotApplied(kv.CodeTooLarge, "the lease %s may have %d keys of %d bytes together at most; grant another lease", id, keys, bytes)
		}
	}
	return nil
}
