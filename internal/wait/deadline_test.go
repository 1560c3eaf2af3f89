package wait

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestLazyDeadlineEndsLikeAnyOther(t *testing.T) {
	gone := errors.New("the client is gone")
	for _, early := range []bool{false, true} { // whether a child waits before the end
		for want, end := range map[error]func(*DeadlineContext, context.CancelCauseFunc){
			context.DeadlineExceeded: func(*DeadlineContext, context.CancelCauseFunc) { <-time.After(2 * time.Second) },
			context.Canceled:         func(d *DeadlineContext, _ context.CancelCauseFunc) { d.Cancel() },
			gone:                     func(_ *DeadlineContext, cancel context.CancelCauseFunc) { cancel(gone) },
		} {
			synctest.Test(t, func(t *testing.T) {
				parent, cancel := context.WithCancelCause(context.WithValue(t.Context(), valueKey{}, "value"))
				defer cancel(nil)
				d := WithDeadline(parent, time.Now().Add(time.Second))
				if at, ok := d.Deadline(); !ok || !at.Equal(d.at) || d.Value(valueKey{}) != "value" || d.Err() != nil || d.started.Load() {
					t.Errorf("deadline %v, value %v, started %v", at, d.Value(valueKey{}), d.started.Load())
				}
				var ctx context.Context = d
				if early {
					child, stop := context.WithCancel(d)
					defer stop()
					ctx = child
				}
				end(d, cancel)
				if got := context.Cause(ctx); !errors.Is(got, want) {
					t.Errorf("with a child %v: the cause is %v, want %v", early, got, want)
				}
			})
		}
	}
}

type valueKey struct{}
