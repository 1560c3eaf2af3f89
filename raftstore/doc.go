// Package raftstore stores Raft's log and Raft's stable values (term and vote) on disk. It uses BBVA/raft-badger behind
// a thin layer that adds the guarantees below. hashicorp/raft never uses raft-badger directly.
//
// The log and the stable values have a Badger each, log/ and stable/. So a vote never waits behind a big append, and a
// range deletion never touches a stable value. The layer guarantees:
//
//   - Invariant (synced before acknowledged): appends and stable values are on stable storage when the call returns. No
//     setting turns that off.
//   - Invariant (contiguous log): an append that doesn't continue the log is rejected, and a big one is written in
//     parts, in order. Deletions are limited to existing entries and done in chunks, a suffix from its end, so that a
//     crash leaves no hole. A whole log is dropped by one rename.
//   - Invariant (first error is final): after the first I/O error of either database, a write that hangs, or too little
//     free disk space, every call fails. supervisor.Supervisor detects it and calls Config.OnFatal once.
//   - Invariant (one identity, one log): Open verifies all tables and the value log, replays in a recovery open, checks
//     the log for holes (ErrHole) and reads its newest entries back. After ErrHole or ErrCorrupt the node must come
//     back as a new server. An append that a power cut tore is not corruption: it was never acknowledged, and the log
//     ends before it.
//   - An entry is decoded only from bytes that were compared with their checksum. A deletion verifies the blocks that
//     raft-badger reads for it, and that the entries are gone. A corrupt entry makes the store fail and is never
//     returned. The next Open then reads all entries back.
//   - The stable values are stored twice, in Badger and in the file votes, which is written first. A term or a vote
//     that Badger has lost is restored from the file (see stableStore).
//   - First and last index are kept in memory, because finding them in Badger means reading over the tombstones of
//     deleted entries. A cache, bounded in bytes, holds the newest entries for replication.
//   - The supervisor collects the value logs while the store runs, so that disk use stays bounded. Close stops the
//     collection before it closes Badger. raft-badger's own collector is off, because it outlives Close. Its Badger
//     handle is not exported and is read from the struct (see handle).
//
// The format on disk is that of raft-badger: key 0x00+BE64(index) → the raft.Log in msgpack of go-msgpack v0.5.5
// (log/), key 0x01+name → value, numbers as BE64 (stable/). Any raft-badger v1.0.x with Badger v2 opens these
// directories. The file votes lies beside them (format in votes.go). A directory log.deleted-N is a dropped log whose
// removal was interrupted.
//
// The package touches only its own directory, and makes no decisions for Raft.
// The caller checks at start whether the log fits the snapshot and the state
// machine. The package does not implement raft.CommitTrackingLogStore, which must stay off.
//
// The package is not meant as an API. Package node opens and closes the store. Package consensus passes Logs and Stable
// to raft, and calls Full.
//
// [Salvage] reads the intact entries
// of a corrupt log for a recovery. It writes nothing.
package raftstore
