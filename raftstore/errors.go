package raftstore

import (
	"errors"

	"github.com/settkv/sett/internal/storage/dbdir"
	"github.com/settkv/sett/internal/storage/supervisor"
)

var (
	// ErrClosed is returned by calls after Close. raft makes such calls during its own shutdown.
	ErrClosed = supervisor.ErrClosed

	// ErrHole means that the log on disk lacks an entry between its first and its last. Acknowledged entries are lost, so
	// the node must not vote under its identity again and must come back as a new server.
	ErrHole = errors.New("raft log has a hole")

	// ErrCorrupt means that files or their content are corrupt, or older than any crash can leave them. The node must
	// come back as a new server, as after ErrHole.
	ErrCorrupt = dbdir.ErrCorrupt

	// ErrNotContiguous means that an append was rejected because it doesn't continue the log. Nothing was written.
	ErrNotContiguous = errors.New("append does not continue the raft log")

	// ErrMiddle means that a deletion was rejected because entries would be left on both sides. Nothing was deleted.
	ErrMiddle = errors.New("deletion in the middle of the raft log")

	// ErrEntryTooBig means that an append was rejected because an entry is over MaxEntryBytes. Nothing was written.
	ErrEntryTooBig = errors.New("raft log entry too big")

	// ErrVotesFormat means that the file votes is intact, and of a format that this version does not know.
	ErrVotesFormat = errors.New("unknown format")

	// ErrNotFound means that the stable store has no such key. raft recognises it by its text.
	ErrNotFound = errors.New("not found")
)
