// Package faultnet is an in-memory network with faults that a test controls: partitions for each
// direction between two nodes, delays and reset connections. It is for clusters that run inside one
// test process. Each node listens and dials through Streams, for its clients and for the other nodes.
// Gossip does not use it.
//
// It behaves like TCP over a network that loses packets. While a direction is blocked, its data waits;
// afterwards it arrives completely and in order. Connections survive a partition unless one side closes
// them. A response in flight at the start of a partition may therefore arrive after its end. Such an old
// response must not confirm a leader.
//
// Jitter and resets are random and depend on the seed given to New. The timing depends on the real clock
// and the scheduler, so the same seed does not retry a run exactly.
//
// The package is for tests only and does not depend on Raft. All methods are safe for concurrent use.
package faultnet
