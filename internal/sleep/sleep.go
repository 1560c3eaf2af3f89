// Package sleep waits for a time that a context can cut short, and measures time without the pauses of the process.
package sleep

import (
	"context"
	"time"
)

// For blocks for d and returns true. It returns false if ctx ends first.
func For(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}
