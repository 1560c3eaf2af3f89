package node

import (
	"runtime/debug"

	"github.com/pbnjay/memory"

	"github.com/settkv/sett/config"
)

// FitDefaults sizes the defaults of l for the memory and the files that a node in this process may use. The Go
// runtime's memory limit must be set before.
func FitDefaults(l *config.Loaded) {
	l.FitMemory(nodeMemoryBytes())
	if f, err := measureFiles(&dataDir{root: l.Config.DataDir}); err == nil { // Open returns these errors
		l.FitOpenFiles(f.conns)
	}
}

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
