package locks

import (
	"context"
	"errors"
	"time"

	"github.com/settkv/sett/httpapi/gate"
	"github.com/settkv/sett/kv"
)

// carrierTTL is the time to live of the lease of revokeKey. It runs out only if its revocation fails.
const carrierTTL = 10 * time.Second

// Release deletes the key of a claim, whether it holds its lock or waits, and reports whether it existed. The key must
// have c.Fence and c.Lease, each unless it is 0.
func Release(ctx context.Context, s gate.Session, c kv.Claim, once kv.Idempotency) (existed bool, err error) {
	t := kv.Txn{Then: []kv.Op{{Kind: kv.OpDelete, Key: c.Key}}, Once: once}
	if c.Fence != 0 {
		t.If = append(t.If, c.Held())
	}
	if c.Lease != 0 {
		t.If = append(t.If, attached(c))
	}
	existed, err = deleteKey(ctx, s, t)
	if errors.Is(err, kv.ErrForbidden) && c.Fence == 0 && c.Lease != 0 { // a condition needs the permission to read
		existed, err = deleteKey(ctx, s, kv.Txn{Then: t.Then, Once: once})
	}
	_, c.Lease = kv.ParseClaimKey(c.Key)
	if !errors.Is(err, kv.ErrForbidden) || c.Lease == 0 {
		return existed, err
	}
	switch foreign := checkLease(ctx, s, c.Lease); {
	case errors.Is(foreign, kv.ErrNotFound), errors.Is(foreign, kv.ErrForbidden):
		return false, err
	case foreign != nil:
		return false, foreign
	}
	return revokeKey(ctx, s, t, c)
}

// deleteKey executes t, which deletes one key, and reports whether it did.
func deleteKey(ctx context.Context, s gate.Session, t kv.Txn) (deleted bool, err error) {
	res, err := s.Txn(ctx, t)
	return err == nil && res.Succeeded && res.Ops[0].Deleted > 0, err
}

// revokeKey is deleteKey for a token that may write a claim but not delete it. It moves the key to a new lease and
// revokes that, which such a token is permitted to do. The claim's lease must be the caller's own.
func revokeKey(ctx context.Context, s gate.Session, t kv.Txn, claim kv.Claim) (deleted bool, err error) {
	var carrier kv.Lease
	err = s.Step(func(s gate.Session) error {
		carrier, err = s.Grant(ctx, 0, carrierTTL, kv.Idempotency{})
		return err
	})
	if err != nil {
		return false, err
	}
	t.If, t.Then = append(t.If, attached(claim)), []kv.Op{{Kind: kv.OpPut, Key: claim.Key, Lease: carrier.ID}}
	res, err := s.Txn(ctx, t)
	if errors.Is(err, kv.ErrNotFound) { // the client must not conclude that its own lease has ended
		return false, kv.NotApplied(kv.CodeTimeout, "the release took more than %s; retry it", carrierTTL)
	}
	revoked := s.Step(func(s gate.Session) error { return s.Revoke(ctx, carrier.ID, kv.Idempotency{}) })
	if err == nil && res.Succeeded && revoked != nil {
		return true, kv.Unknown(revoked, "the claim is released, but its key may stay for %s", carrierTTL)
	}
	return err == nil && res.Succeeded, err
}
