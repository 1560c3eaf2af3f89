// Package logging keeps a node's log from blocking or flooding it.
//
// A [Writer] writes the lines of a log to a reader that may stall, such as the pipe of a container runtime. Raft
// and gossip log while they hold locks. So a write that never returned would stop a node that still sends heartbeats.
//
// A [Limiter] limits how often equal messages are logged.
package logging
