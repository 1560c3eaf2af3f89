package httpapi_test

import (
	"context"
	"sync"
	"testing"

	"github.com/settkv/sett/internal/budget"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
)

// manyPins is a session with more pins than a test can create quickly.
type manyPins struct{ *store }

func (manyPins) Pins(context.Context, kv.ReadOptions, *request.Trace) ([]kv.Pin, error) {
	return make([]kv.Pin, 10_000), nil
}

func TestLongListsAreAdmitted(t *testing.T) {
	t.Parallel()
	f := sharedFixture(t, func(c *Config) {
		c.MaxInflightBytes = 1 << 20
		c.Operations = manyPins{c.Store.(*store)}
	})
	hog := f.budget.Hold("")
	if err := hog.Await(t.Context(), budget.Value{Bytes: 1 << 20, Shared: [32]byte{1}}); err != nil {
		t.Fatal(err)
	}
	runSteps(t, f, []step{{req: "GET /v1/pins?timeout=100ms", status: 429, code: kv.CodeOverloaded}})
	var list sync.WaitGroup
	list.Go(func() { runSteps(t, f, []step{{req: "GET /v1/pins?timeout=1m", status: 200}}) })
	eventually(t, "the list waits", func() bool { return f.budget.Waiting() == 1 })
	runSteps(t, f, []step{{req: "GET /v1/status", status: 200}})
	hog.Release()
	list.Wait()
}
