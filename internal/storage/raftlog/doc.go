// Package raftlog reads the stored form of Raft's log entries: one entry for package raftstore, and the intact entries
// of a corrupt log for a recovery. It writes nothing.
package raftlog
