package wait

import "time"

// Stopwatch measures a duration for a watchdog. It leaves out most of the time in which the process was paused, for
// example by SIGSTOP or a live migration; the monotonic clock includes that time. The zero Stopwatch starts at the first
// call of Read. It must not be used concurrently.
type Stopwatch struct {
	last  time.Time
	total time.Duration
}

// Read returns the time since the first call. The time between two calls counts as maxGap at most.
func (s *Stopwatch) Read(maxGap time.Duration) time.Duration {
	now := time.Now()
	if !s.last.IsZero() {
		s.total += min(now.Sub(s.last), maxGap)
	}
	s.last = now
	return s.total
}
