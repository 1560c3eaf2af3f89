package kv

// The bounds and defaults of a TopQuery.
const (
	MaxTopDepth     = 3
	DefaultTopDepth = 2
	MaxTopLimit     = 100
	DefaultTopLimit = 10
)

// TopQuery asks for the busiest prefixes, keys and clients. The zero value asks for the defaults.
type TopQuery struct {
	// Depth is the number of levels of a prefix. A slash at the start of a key is no level.
	Depth int
	// Limit bounds each list.
	Limit int
	// ByBytes ranks by bytes instead of by reads and writes.
	ByBytes bool
}

// Top describes the recent traffic of a cluster's clients, through all APIs. Each list begins with its busiest row.
type Top struct {
	// Seconds is the longest time over which a node has measured its rates.
	Seconds float64
	// Total has no name. It includes the rows that the lists leave out.
	Total                   TopRow
	Prefixes, Keys, Clients []TopRow
	// Missing names the members whose traffic is not included, because they did not respond or have an older version.
	Missing []string
}

// TopRow has the rates of a prefix, a key or a client, per second. Each operation of a transaction counts as a read or a write.
// Under a heavy load the rates are estimates.
type TopRow struct {
	// Name has 256 bytes at most; a longer one is cut off. The name of a client is that of its token, or else its address.
	Name                 string
	Reads, Writes, Bytes float64
}
