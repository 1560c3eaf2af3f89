package peer

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"
)

// The first attempt stands for one whose packets were dropped, or for one on a slow link.
func TestRedialingUsesTheAttemptThatEndsFirst(t *testing.T) {
	for _, winner := range []int64{1, 3} {
		var attempts, running atomic.Int64
		third := make(chan struct{})
		want, _ := net.Pipe()
		p := Open(Config{ServerID: "a", Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
			running.Add(1)
			defer running.Add(-1)
			n := attempts.Add(1)
			if n == 3 {
				close(third)
			}
			if n == winner {
				select {
				case <-third:
					return want, nil
				case <-ctx.Done():
				}
			}
			<-ctx.Done()
			return nil, ctx.Err()
		}}).Redialing(time.Millisecond)
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		got, err := p.connect(ctx, Target{Addr: "b.test:70"})
		if got != want || running.Load() != 0 {
			t.Errorf("attempt %d connects: got %v, %v, and %d attempts still run", winner, got, err, running.Load())
		}
		cancel()
		_ = p.Close()
	}
}
