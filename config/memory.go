package config

import "github.com/settkv/sett/kv"

// inflightShare is the inverse of the share of the node's memory that max-inflight-bytes has by default. All shares and the calls
// in flight together then take about an eighth of the memory, and the biggest list a quarter.
const inflightShare = 32

// revisionKeyBytes is the node's memory for each key of max-revision-keys. The delete of a key with a long name and a
// value in its record holds about 2 KiB.
const revisionKeyBytes = 5 << 10

// FitMemory raises the defaults that depend on the node's memory. It leaves a setting that a source sets.
func (l *Loaded) FitMemory(nodeBytes int64) {
	raiseDefault(l, "max-inflight-bytes", &l.Config.MaxInflightBytes, nodeBytes/inflightShare)
	keys := min(nodeBytes/revisionKeyBytes/kv.MaxRevisionKeysFloor*kv.MaxRevisionKeysFloor, kv.MaxRevisionKeysBound)
	raiseDefault(l, "max-revision-keys", &l.Config.MaxRevisionKeys, uint64(keys))
}

// raiseDefault gives a setting the value fitting if that is higher, unless a source sets it.
func raiseDefault[T int | int64 | uint64](l *Loaded, name string, value *T, fitting T) {
	if l.sources[name] == defaultSource && fitting > *value {
		*value, l.sources[name] = fitting, "default, from the node's memory"
	}
}
