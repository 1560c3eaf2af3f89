package node

import (
	"math"

	"github.com/settkv/sett/config"
)

// FitDefaults sizes the defaults of l for the memory and the files that a node in this process may use. The Go
// runtime's memory limit must be set before.
func FitDefaults(l *config.Loaded) {
	l.FitMemory(nodeMemoryBytes())
	if f, err := measureFiles(&dataDir{root: l.Config.DataDir}); err == nil { // Open returns these errors
		if conns, err := connsWithin(f.limit, math.MaxInt, f.data); err == nil {
			l.FitOpenFiles(conns)
		}
	}
}
