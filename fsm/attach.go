package fsm

import (
	"crypto/sha256"
	"slices"

	"github.com/settkv/sett/internal/state/mvcc"
	"github.com/settkv/sett/kv"
)

// caller identifies the sender of a command or request by its permit, which has already been checked.
type caller struct {
	access Access
	permit Permit
}

// token returns the name and the policy of the caller's token. all is set if the caller may use all leases.
func (c caller) token() (name string, policy kv.Policy, all bool) {
	if c.permit == PermitAlways || !c.access.Enabled() {
		return "", policy, true
	}
	var hash [sha256.Size]byte
	copy(hash[:], c.permit)
	t, policy, _ := c.access.Token(hash)
	return t.Name, policy, policy.Has(kv.PermissionAuth)
}

// owns reports whether the caller may use the leases of owner. A lease has no owner if it was granted without a token,
// or comes from etcd. Any token that may be granted a lease may use such a lease, because its holder is unknown.
func (c caller) owns(owner string) bool {
	name, policy, all := c.token()
	if owner == "" {
		return all || MayLease(&policy)
	}
	return all || name == owner
}

// mayRevoke reports whether the caller may revoke a lease of owner whose keys are slots. It assumes that owns(owner) is
// true. If the lease has no owner, the caller needs write permission for all its keys.
func (c caller) mayRevoke(owner string, slots []*slot) bool {
	_, policy, all := c.token()
	return all || owner != "" || !slices.ContainsFunc(slots, func(s *slot) bool { return !policy.Allows(s.key, kv.PermissionWrite) })
}

// MayLease reports whether p allows writing some key. A lease is of no use to others.
func MayLease(p *kv.Policy) bool {
	return p.Allows("", kv.PermissionWrite) || slices.ContainsFunc(p.Rules, func(r kv.Rule) bool { return p.Allows(r.Prefix, kv.PermissionWrite) })
}

// ForeignLease returns the error for a lease that the caller may not use.
func ForeignLease(id kv.LeaseID) *kv.Error {
	return kv.NotApplied(kv.CodeForbidden, "the lease %s was not granted to this token; only its owner or an administrator may use it", id)
}

// ownLease returns the slot of a lease that exists and that the caller of the current command may use.
func (v *view) ownLease(id kv.LeaseID) (*mvcc.LeaseSlot, error) {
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
