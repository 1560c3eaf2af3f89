package cluster

import "sync"

// tasks runs functions in the background, at most one for each key at a time. The zero value is ready.
type tasks struct {
	running sync.Map
	wg      sync.WaitGroup
}

// start runs fn on a goroutine, unless an earlier function with the same key still runs.
func (t *tasks) start(key string, fn func()) {
	if _, running := t.running.LoadOrStore(key, true); !running {
		t.wg.Go(func() {
			defer t.running.Delete(key)
			fn()
		})
	}
}
