package node

import "github.com/settkv/sett/config"

// FitMemory sizes the defaults of l for the memory that a node in this process may use. The Go runtime's memory limit must be set
// before.
func FitMemory(l *config.Loaded) { l.FitMemory(nodeMemoryBytes()) }
