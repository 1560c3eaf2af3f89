package peer

import "sync"

// Tasks runs attempts to reach other nodes in the background, at most one for each key at a time. So attempts at a
// silent address neither pile up nor delay the others. The zero value is ready.
type Tasks struct {
	running sync.Map
	wg      sync.WaitGroup
}

// Start runs fn on a goroutine, unless an earlier function with the same key still runs.
func (t *Tasks) Start(key string, fn func()) {
	if _, running := t.running.LoadOrStore(key, true); !running {
		t.wg.Go(func() {
			defer t.running.Delete(key)
			fn()
		})
	}
}

// Wait returns once all functions have returned.
func (t *Tasks) Wait() { t.wg.Wait() }
