package etcdapi

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
)

func TestStalledStreamsHaveBoundedWorkersAndHoldUpNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const streams, steps, limit = 20, 1000, 64
		var workers, begun atomic.Int64
		reads := make(chan struct{})
		for range streams {
			stalled := &turns{all: &workers, limit: limit}
			for range steps {
				stalled.add(func() { begun.Add(1); <-reads })
			}
		}
		served := false
		(&turns{all: &workers, limit: limit}).add(func() { served = true })
		if synctest.Wait(); !served || begun.Load() > limit+streams {
			t.Errorf("%d steps have begun, and another stream was served: %t", begun.Load(), served)
		}
		close(reads)
		if synctest.Wait(); begun.Load() != streams*steps || workers.Load() != 0 {
			t.Errorf("%d steps have run, and %d workers are left", begun.Load(), workers.Load())
		}
	})
}
