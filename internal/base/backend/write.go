package backend

import (
	"context"

	"github.com/settkv/sett/kv"
)

// Write is a transaction that has begun. Its owner must call Result once. One goroutine at a time may use it.
//
// Result does all that is left to do. A goroutine with many writes first stages each, and then proposes them together,
// so that they share a log entry.
type Write interface {
	// Stage admits the write for this leader's log, and never waits. It returns nil if the write must wait, be
	// forwarded or be rejected; Result then does so. The owner may call Stage once, before Result.
	Stage() Staged
	// Result waits and retries until ctx ends. If it fails and the result's Revision is not zero, the transaction was
	// decided at that revision.
	Result(ctx context.Context) (kv.TxnResult, error)
}

// Staged is the first attempt of a Write. Its owner must call Propose once, before Write.Result.
type Staged interface {
	// Propose queues the attempt for the log. It never waits.
	Propose()
	// Await blocks until the attempt or ctx has ended, and reports whether Write.Result would return at once. It
	// cancels nothing.
	Await(ctx context.Context) bool
}

// Txn is a staged write with its result. The released replica.Session.Stage returns it, so its name and methods stay.
type Txn interface {
	Staged
	// Result is Write.Result.
	Result(ctx context.Context) (kv.TxnResult, error)
}

// WriteFunc is a Write that can't be staged.
type WriteFunc func(ctx context.Context) (kv.TxnResult, error)

// Stage implements Write.
func (WriteFunc) Stage() Staged { return nil }

// Result implements Write.
func (f WriteFunc) Result(ctx context.Context) (kv.TxnResult, error) { return f(ctx) }
