package config

import (
	"math"
	"slices"

	"github.com/settkv/sett/kv"
)

const (
	// By default max-inflight-bytes is an eighth of the node's memory up to ampleInflightBytes, and at least 1/32. All
	// shares and the calls in flight together take about four times as much.
	ampleInflightBytes = 256 << 20
	// connectionBytes is the node's memory for each connection of the default of max-connections. An idle connection takes
	// at least 20 KiB, as in etcd, and the memory of a node is three quarters of its control group's. So the default
	// rejects no connection that would fit.
	connectionBytes = 15 << 10
	// revisionKeyBytes is the node's memory for each key of max-revision-keys. A transaction may hold a tenth of
	// them in memory, each with about 2 KiB if it has a long name and a value in its record.
	revisionKeyBytes = 512
)

// FitMemory sizes the defaults that depend on the node's memory. It keeps a value that a source sets.
func (l *Loaded) FitMemory(nodeBytes int64) {
	c := &l.Config
	keys := min(nodeBytes/revisionKeyBytes/kv.MaxRevisionKeysFloor*kv.MaxRevisionKeysFloor, kv.MaxRevisionKeysBound)
	inflight := max(min(nodeBytes/8, ampleInflightBytes), nodeBytes/32)
	fit(l, "max-inflight-bytes", &c.MaxInflightBytes, max(c.MaxInflightBytes, inflight))
	fit(l, "max-revision-keys", &c.MaxRevisionKeys, max(c.MaxRevisionKeys, uint64(keys)))
	fit(l, "max-connections", &c.MaxConnections, int(min(max(1, nodeBytes/connectionBytes), math.MaxInt32)))
}

// fit gives a setting the value fitting, unless a source sets it.
func fit[T comparable](l *Loaded, name string, value *T, fitting T) {
	if l.sources[name] == defaultSource && fitting != *value {
		*value, l.sources[name] = fitting, memorySource
	}
}

// FitOpenFiles lowers the default of max-connections to the connections that the limit on open files allows.
func (l *Loaded) FitOpenFiles(conns int) {
	const name = "max-connections"
	isDefault := slices.Contains([]string{defaultSource, memorySource, filesSource}, l.sources[name])
	if isDefault && conns < l.Config.MaxConnections {
		l.Config.MaxConnections, l.sources[name] = conns, filesSource
	}
}
