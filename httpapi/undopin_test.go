package httpapi_test

import (
	"context"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/check"
)

func TestOnlyAnUndoThatMayHaveWrittenLeavesAPin(t *testing.T) {
	t.Parallel()
	f := fixtureWithLimits(t, 512<<10, 1<<20)
	for _, key := range []string{"a", "b", "c"} {
		f.store.write(putOf(key, strings.Repeat("v", 400<<10))) // two fit into a transaction
	}
	f.store.write(deleteAll)
	pins := func() []kv.Pin {
		list, err := f.store.session.Pins(t.Context(), kv.ReadOptions{}, new(request.Trace))
		check.Must(t, err)
		return list
	}
	refused := kv.NotApplied(kv.CodeQuotaExceeded, "full")
	for _, c := range []struct {
		name   string
		parts  []error
		leaves bool // the client disconnects
		loses  bool // another attempt deletes the pin
		want   int
	}{
		{name: "refused", parts: []error{refused}},
		{name: "client left", parts: []error{kv.NotApplied(kv.CodeTimeout, "cancelled")}, leaves: true},
		{name: "unknown outcome", parts: []error{kv.Unknown(nil, "lost")}, want: 1},
		{name: "refused after an earlier attempt", parts: []error{refused}, want: 1},
		{name: "partly applied beside a refused attempt", parts: []error{errGoOn, refused}, loses: true, want: 1},
		{name: "finished", parts: []error{errGoOn}},
	} {
		ctx, cancel := context.WithCancel(t.Context())
		f.store.onTxn = func(context.Context, kv.Txn) (_ kv.TxnResult, err error) {
			err, c.parts = c.parts[0], c.parts[1:]
			switch held := pins(); {
			case len(held) != 1:
				t.Errorf("%s: the undo writes under the pins %v", c.name, held)
			case c.leaves:
				cancel()
			case c.loses && len(c.parts) == 0:
				runSteps(t, f, []step{{req: "DELETE /v1/pins/" + held[0].ID, status: 204}})
			}
			return kv.TxnResult{}, err
		}
		func() {
			defer func() { _ = recover() }() // a stream that fails aborts its handler
			request := httptest.NewRequestWithContext(ctx, "POST", "/v1/undo?revision=5&timeout=1m", nil)
			f.srv.Handler().ServeHTTP(httptest.NewRecorder(), request)
		}()
		cancel()
		if got := pins(); len(got) != c.want || len(c.parts) > 0 {
			t.Fatalf("%s: the pins are %v, want %d; %d parts were not tried", c.name, got, c.want, len(c.parts))
		}
	}
}
