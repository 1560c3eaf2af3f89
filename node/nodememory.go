package node

import (
	"runtime/debug"

	"github.com/pbnjay/memory"
)

// assumedMemoryBytes stands for the machine's memory on systems that don't report it.
const assumedMemoryBytes = 2 << 30

// nodeMemoryBytes returns the memory that the node may use: the Go runtime's memory limit, which the program sets from its
// control group, or the machine's memory if that is less. The guards take their sizes from it.
func nodeMemoryBytes() int64 {
	machine := int64(memory.TotalMemory())
	if machine <= 0 {
		machine = assumedMemoryBytes
	}
	return min(debug.SetMemoryLimit(-1), machine)
}
