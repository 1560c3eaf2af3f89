package gate_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/settkv/sett/httpapi/gate"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/check"
)

// fill lets calls of the token app wait until the gate rejects one, and returns the others.
func (r rig) fill(wait func(*gate.Call, gate.Session) error) (calls []*gate.Call) {
	r.t.Helper()
	for len(calls) < 5000 {
		call := r.Begin(r.t.Context(), gate.Request{Remote: here, Token: "app"})
		s, err := call.Admit()
		if err == nil {
			err = wait(call, s)
		}
		if codeOf(err) == kv.CodeOverloaded {
			call.End()
			break
		}
		check.Must(r.t, err)
		calls = append(calls, call)
	}
	return calls
}

func TestWaitingCallsFillOnlyTheirOwnAccount(t *testing.T) {
	t.Parallel()
	const memoryBytes, waitsBytes = 24 << 20, 4 << 20
	watch := func(q kv.Watch) func(*gate.Call, gate.Session) error {
		return func(_ *gate.Call, s gate.Session) error {
			w, _, err := s.Watch(t.Context(), q)
			if err == nil {
				w.Close()
			}
			return err
		}
	}
	linger := func(bodyBytes int64) func(*gate.Call, gate.Session) error {
		return func(c *gate.Call, s gate.Session) error {
			c.Force(bodyBytes)
			_, err := s.Linger("app/k", 2, 0)
			return err
		}
	}
	var many kv.Watch
	prefixes := make([]string, 100)
	for i := range prefixes {
		prefixes[i] = fmt.Sprintf("app/%043d/", i)
	}
	many.SetPrefixes(prefixes[0], prefixes[1:]...)
	n, app := startNode(t), kv.PrefixRange("app/")
	for name, tt := range map[string]struct {
		measuredKiB int
		wait        func(*gate.Call, gate.Session) error
	}{
		"watch":        {22, watch(kv.Watch{Range: app})},
		"shared watch": {2, watch(kv.Watch{Range: app, Stream: 1})},
		"long bounds":  {10, watch(kv.Watch{Range: kv.PrefixRange("app/" + strings.Repeat("k", 4000)), Stream: 1})},
		"prefixes":     {48, watch(many)},
		"stars":        {64, watch(kv.Watch{Range: app, Match: kv.Match("app/" + strings.Repeat("*a", 2000))})},
		"lock":         {38, linger(0)},
		"candidate":    {138, linger(100 << 10)},
		"read":         {18, func(_ *gate.Call, s gate.Session) error { return s.ExpectRevision() }},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, n, gate.Config{MemoryBytes: memoryBytes})
			calls := r.fill(tt.wait)
			if taken := len(calls) * tt.measuredKiB << 10; taken > waitsBytes || taken < waitsBytes/2 {
				t.Errorf("%d calls were admitted, which take %d KiB", len(calls), taken>>10)
			}
			if slots, bytes := r.Calls.Used(), r.Budget.Requests.Used(); slots != 0 || bytes != 0 {
				t.Errorf("they hold %d slots and %d bytes of requests", slots, bytes)
			}
			for _, c := range calls {
				c.End()
			}
			if left := r.Conns.Waits.Used(); left != 0 {
				t.Errorf("%d bytes stay counted", left)
			}
		})
	}
	t.Run("others are served", func(t *testing.T) {
		r := newRig(t, n, gate.Config{MemoryBytes: memoryBytes})
		r.fill(watch(kv.Watch{Range: app}))
		const blocking = "/v1/kv/app/k?min_revision=1000&timeout=10ms"
		r.wantHTTP(http.StatusTooManyRequests, "/v1/watch?prefix=app/")
		r.wantHTTP(http.StatusGatewayTimeout, blocking)
		r.fill(func(_ *gate.Call, s gate.Session) error { return s.ExpectRevision() })
		r.wantHTTP(http.StatusTooManyRequests, blocking)
		r.want(ok, "app", "put app/k v")
		r.wantHTTP(http.StatusOK, "/v1/kv/app/k?min_revision=1")
		r.park(r.Watches, "admin", "watch app/")
		if n := len(r.fill(func(*gate.Call, gate.Session) error { return nil })); n < 256 || n > 300 {
			t.Errorf("a full node has admitted %d ordinary calls at once", n)
		}
		r.want(ok, "admin", "status")
	})
}
