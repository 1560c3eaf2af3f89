package locks_test

import (
	"errors"
	"testing"
	"time"

	"github.com/settkv/sett/httpapi/gate"
	"github.com/settkv/sett/httpapi/locks"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
)

// enableTokens creates the tokens a and b, which may not delete. login switches to one of them, and grants it a lease.
func (r *rig) enableTokens() (login func(name string, lease kv.LeaseID)) {
	t := r.t
	rights := []kv.Permission{kv.PermissionRead, kv.PermissionWrite, kv.PermissionWatch}
	token := func(name, policy string) *kv.Token {
		return &kv.Token{Name: name, Policy: policy, Hash: kv.HashToken(name)}
	}
	for _, c := range []kv.AccessChange{
		{SetPolicy: &kv.Policy{Name: "locker", Rules: []kv.Rule{{Prefix: "l/", Rights: rights}}}, SetToken: token("a", "locker")},
		{SetToken: token("b", "locker")},
		{SetPolicy: &kv.Policy{Name: "boss", Cluster: []kv.Permission{kv.PermissionAuth}}, SetToken: token("root", "boss"), Enable: true},
	} {
		if _, err := r.ChangeAccess(t.Context(), c, kv.Idempotency{}, &request.Trace{}); err != nil {
			t.Fatal(err)
		}
	}
	return func(name string, lease kv.LeaseID) {
		s, err := r.replica.Session(t.Context(), name)
		if err != nil {
			t.Fatal(err)
		}
		r.Session = s
		r.must(func(s gate.Session) error {
			_, err := s.Grant(t.Context(), lease, time.Hour, kv.Idempotency{})
			return err
		})
	}
}

func TestTokenThatMayNotDeleteRemovesOnlyItsOwnClaims(t *testing.T) {
	r := newRig(t)
	login := r.enableTokens()
	login("a", 0xa)
	held := r.try(0xa, 1, "")

	login("b", 0xb)
	if _, err := r.acquire(t.Context(), locks.Request{Name: "l", Lease: 0xb, Wait: time.Millisecond}); reasonOf(err) != kv.ReasonLockHeld {
		t.Errorf("after the timeout: %v", err)
	}
	err := r.call(t.Context(), func(s gate.Session) error {
		_, err := locks.Release(t.Context(), s, held, kv.Idempotency{})
		return err
	})
	if !errors.Is(err, kv.ErrForbidden) {
		t.Errorf("the release of another token's claim: %v", err)
	}
	r.wantQueue("a|")

	login("a", 0xc)
	r.release(0xa)
	if again := r.try(0xa, 1, ""); again.Fence <= held.Fence {
		t.Errorf("the fence %d follows %d", again.Fence, held.Fence)
	}
	r.must(func(s gate.Session) error {
		_, err := locks.Release(t.Context(), s, held, kv.Idempotency{}) // it is late
		return err
	})
	r.wantQueue("a|")
}

func TestPatientWaiterLeavesTheQueueOfANodeThatServesNoMoreReads(t *testing.T) {
	r := newRig(t)
	login := r.enableTokens()
	login("a", 0xa)
	r.try(0xa, 1, "")
	login("b", 0xb)
	r.patient = true
	first, retry := r.enqueue(0xb, 1), r.enqueue(0xb, 1)
	first.vanish()
	r.ends(first, "other")
	r.stopping.Store(true)
	r.gate.Drain()
	r.ends(retry, "other")
	r.stopping.Store(false)
	r.wantQueue("a|")
}
