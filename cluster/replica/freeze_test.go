package replica

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

// A freeze is time in which watch does not run.
func TestRequestsAfterAFreezeCountAsOld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r Replica
		freeze := func(d, want time.Duration) {
			t.Helper()
			wait.For(t.Context(), d)
			if got := r.freezes.waited(); got != want {
				t.Fatalf("after a freeze of %v, a request may have waited %v, want %v", d, got, want)
			}
		}
		freeze(time.Hour, 0) // before the start
		freeze(minFreeze, 0)
		freeze(time.Minute, time.Minute)
		freeze(time.Second, time.Minute+time.Second)
		freeze(kv.OnceWindow, kv.OnceWindow+time.Minute+time.Second)

		if _, err := r.receivedAt(kv.Idempotency{Key: "k"}); !errors.Is(err, kv.ErrNotReady) {
			t.Errorf("a write whose idempotency key may have expired: %v", err)
		}
		if _, err := r.receivedAt(kv.Idempotency{}); err != nil {
			t.Errorf("a write without a key: %v", err)
		}

		go r.freezes.watch(t.Context())
		for _, idle := range []time.Duration{thawTime + time.Second, time.Hour} {
			wait.For(t.Context(), idle)
			if got := r.freezes.waited(); got != 0 {
				t.Errorf("on a node that has run for %v, a request may have waited %v", idle, got)
			}
		}
	})
}
