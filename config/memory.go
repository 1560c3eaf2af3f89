package config

// inflightShare is the inverse of the share of the node's memory that max-inflight-bytes has by default. All shares and the calls
// in flight together then take about an eighth of the memory, and the biggest list a quarter.
const inflightShare = 32

// FitMemory raises the default of max-inflight-bytes to fit a node with that much memory. It does nothing if a source sets it.
func (l *Loaded) FitMemory(nodeBytes int64) {
	const name = "max-inflight-bytes"
	if fitting := nodeBytes / inflightShare; l.sources[name] == defaultSource && fitting > l.Config.MaxInflightBytes {
		l.Config.MaxInflightBytes, l.sources[name] = fitting, "default, from the node's memory"
	}
}
