// Package consensus owns a node's *raft.Raft. It proposes commands, confirms reads, tracks
// leadership, changes the configuration, schedules snapshots and carries Raft's messages.
//
// It does not know what a command means: package fsm encodes and applies commands (through
// Config.Envelope and Config.FSM), package cluster decides which servers belong to the
// cluster, and package node connects them. It does not forward requests: on a node that does
// not lead, a call that needs the leader fails with kv.CodeNoLeader.
//
// Invariants (docs/develop/invariants.md explains those with a name):
//
//   - No entry exceeds MaxEntryBytes. Proposals in flight are bounded in bytes
//     (Config.MaxInflightBytes), and so is each AppendEntries message. A follower's backlog slows its
//     messages down (backlog.go).
//   - Log for the installer: while a follower installs a snapshot, the leader keeps the log
//     after it (retention.go).
//   - No commit before a quorum: a majority forms without a commit and without the other servers. A follower
//     that has a snapshot's entries gets no snapshot (install.go), a silent sender does not block its receiver
//     (conn.go), and a server votes for candidates that joined while it was down (votes.go).
//     A follower accepts the entries after a snapshot or a truncation (logmatch.go).
//   - Heartbeats in the main loop: only raft's main loop changes the term, the role or the log.
//     While it is busy, the inbox confirms the current leader without it (inbox.go).
//   - One message at a time: one AppendEntries is in flight to each follower (transport.go).
//   - Commit what matches: a message's commit index never exceeds its last entry (transport.go, notice.go).
//   - Candidate before term: a crash within a vote gives no server a vote (votes.go).
//   - Quorum of the voters asked: a candidate whose voters may have changed gives up (votes.go).
//   - Ask before voting: a starting server elects nobody who lacks what another voter knows to be committed (survey.go).
//   - Committed entries stay: a server stops if its leader lacks an entry that it knows to be committed (committed.go).
//   - Confirmed reads: a quorum of voters confirms a read index with messages sent after the read arrived, of which a
//     follower's question is one. The leader has applied an entry of its own term (readgate.go, rounds.go, courier.go).
//   - Honest outcome: only three errors of raft mean "not applied". After any other error the
//     outcome is unknown. Every wait has a deadline (errors.go).
//   - The leader sends an entry while it writes it, and counts itself for the commit only after
//     its own fsync (early.go).
//   - A server stands for election against a leader that looks dead only after a quorum of
//     voters has seen the same (failover.go).
//
// Connections between servers come from package peer. Its handshake rejects messages of other
// clusters and messages for another server. Votes are recorded for server ids, not addresses.
//
// Every method of Consensus is safe for concurrent use. Programs use package client or node, not this one.
package consensus
