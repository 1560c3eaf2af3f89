package replica

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/settkv/sett/kv"
)

func TestProbesShareACheckThatBeginsAfterThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s sharedCheck
		var wg sync.WaitGroup
		var runs, returned atomic.Int64
		began, end := time.Now(), make(chan struct{})
		check := func() kv.Check {
			<-end
			return kv.Check{OK: runs.Add(1) == 1}
		}
		wg.Go(func() { s.join(check) })
		synctest.Wait()
		const probes = 1000
		for range probes {
			wg.Go(func() {
				if s.join(check).OK {
					t.Error("a probe got the result of an earlier check")
				}
				returned.Add(1)
			})
		}
		synctest.Wait()
		if waiting := probes + 1 - returned.Load(); waiting != maxProbeWaiters {
			t.Errorf("%d probes wait", waiting)
		}
		close(end)
		wg.Wait()
		if runs.Load() != 2 || time.Since(began) != probePause || s.waiters != 0 {
			t.Errorf("%d checks in %v of simulated time, and %d waiters are left", runs.Load(), time.Since(began), s.waiters)
		}
	})
}
