package consensus

import (
	"bytes"
	"sync"
	"testing"
	"time"
)

// The times are those of the simulated clock. Two commands at a time would need a round trip for each.
func TestFarLargeCommandsDoNotWaitForEachOther(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		tc := newCluster(t, 3, nil)
		l := tc.farLeader()
		const commands = 16
		began := time.Now()
		var clients sync.WaitGroup
		for i := range byte(commands) {
			clients.Go(func() {
				if _, _, err := l.c.Propose(t.Context(), bytes.Repeat([]byte{i}, MaxEntryBytes)); err != nil {
					t.Error(err)
				}
			})
		}
		clients.Wait()
		if trips := time.Since(began) / farTrip; trips > commands/2 {
			t.Errorf("%d commands took %d round trips", commands, trips)
		}
		tc.sameEverywhere()
	})
}
