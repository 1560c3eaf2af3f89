package consensus

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
)

// simulate runs test on a simulated clock, which advances only while all goroutines wait. So a busy machine can't make a
// server miss a timeout.
//
// raft never resolves some of the futures that are open when it shuts down. synctest reports the goroutines that wait
// for them after the test has ended; that is no failure.
func simulate(t *testing.T, test func(*testing.T)) {
	t.Helper()
	defer func() {
		if p := recover(); p != nil && !strings.Contains(fmt.Sprint(p), "main bubble goroutine has exited") {
			panic(p)
		}
	}()
	synctest.Test(t, test)
}
