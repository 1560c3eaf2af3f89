package locks_test

import (
	"context"
	"errors"
	"testing"

	"github.com/settkv/sett/httpapi/locks"
	"github.com/settkv/sett/kv"
)

func TestCopyOfARequestMeansOnlyTheFirstClaim(t *testing.T) {
	r := newRig(t)
	send := func(key string, want kv.Reason) kv.Claim {
		t.Helper()
		c, err := r.acquire(t.Context(), locks.Request{Name: "l", Lease: 1, Once: kv.Idempotency{Key: key}})
		if reasonOf(err) != want {
			t.Fatalf("request %s: %v, want %q", key, err, want)
		}
		return c
	}
	r.try(2, 1, "")
	send("rejected", kv.ReasonLockHeld)
	r.release(2)
	if first, retry := send("granted", ""), send("granted", ""); first.Fence != retry.Fence {
		t.Errorf("the fence %d became %d", first.Fence, retry.Fence)
	}
	r.release(1)
	for _, queue := range []string{"|", "1|"} {
		send("rejected", kv.ReasonNotHolder)
		send("granted", kv.ReasonNotHolder)
		r.wantQueue(queue)
		r.try(1, 1, "")
	}
}

func TestCopyOfARequestKeepsItsPlaceInASemaphore(t *testing.T) {
	r := newRig(t)
	request := locks.Request{Name: "l", Lease: 1, Limit: 2, Once: kv.Idempotency{Key: "k"}}
	first, err := r.acquire(t.Context(), request)
	retry, again := r.acquire(t.Context(), request)
	if err != nil || again != nil || first.Fence != retry.Fence {
		t.Fatalf("the fence %d became %d: %v, %v", first.Fence, retry.Fence, err, again)
	}
	r.try(2, 2, "")
}

func TestRequestOfAClientThatIsGoneTakesOverNoClaim(t *testing.T) {
	r := newRig(t)
	r.try(1, 1, "")
	waiter := r.enqueue(2, 1)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := r.acquire(ctx, locks.Request{Name: "l", Lease: 2, Wait: locks.Forever}); err == nil || errors.Is(err, kv.ErrConflict) {
		t.Errorf("the late request: %v", err)
	}
	r.release(1)
	r.ends(waiter, "")
}
