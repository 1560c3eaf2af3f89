package wait

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestTicksAreMultiplesOfThePeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ms = time.Millisecond
		for late, want := range map[time.Duration]time.Duration{0: 500 * ms, ms: 499 * ms, 449 * ms: 51 * ms, 450 * ms: 550 * ms, 499 * ms: 501 * ms} {
			For(t.Context(), UntilTick(time.Second)+late)
			if got := UntilTick(500 * ms); got != want {
				t.Errorf("%v after a tick: %v, want %v", late, got, want)
			}
		}
	})
}
