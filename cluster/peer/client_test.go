package peer

import (
	"context"
	"math"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

func TestRequestsInFlightAreBoundedByTheirSize(t *testing.T) {
	t.Parallel()
	const callers = 200
	for name, c := range map[string]struct {
		request Request
		want    int64
	}{
		"a small response":       {Request{AnswerBytes: maxSmallBytes}, callers},
		"a big response":         {Request{AnswerBytes: 256 << 10}, 64},
		"a big body":             {Request{Body: make([]byte, 128<<10)}, 128},
		"a huge response":        {Request{AnswerBytes: 1 << 40}, 16},
		"a response of any size": {Request{AnswerBytes: math.MaxInt64}, 16},
	} {
		synctest.Test(t, func(t *testing.T) {
			g := newRig(t)
			var arrived atomic.Int64
			release := make(chan struct{})
			c.request.To = g.serve(t, "leader", func(context.Context, []byte) (Answer, error) {
				arrived.Add(1)
				<-release
				return Answer{}, nil
			})
			var calls sync.WaitGroup
			for range callers {
				calls.Go(func() {
					if _, err := g.Do(t.Context(), c.request); err != nil {
						t.Errorf("%s: %v", name, err)
					}
				})
			}
			synctest.Wait()
			if got := arrived.Load(); got != c.want {
				t.Errorf("%s: %d requests are in flight, want %d", name, got, c.want)
			}
			close(release)
			calls.Wait()
		})
	}
}
