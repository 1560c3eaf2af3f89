package node

import (
	"math"
	"runtime/debug"
	"testing"
)

// The test is not parallel, because the limit is the process's.
func TestNodeMemoryIsTheRuntimesLimitOrTheMachines(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(math.MaxInt64))
	machine := nodeMemoryBytes()
	if machine < 64<<20 || machine > 1<<50 {
		t.Fatalf("without a limit, the node has %d bytes", machine)
	}
	debug.SetMemoryLimit(machine - 1)
	if got := nodeMemoryBytes(); got != machine-1 {
		t.Errorf("with a limit of %d bytes, the node has %d", machine-1, got)
	}
}
