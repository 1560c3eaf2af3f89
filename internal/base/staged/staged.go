// Package staged lets one goroutine have many writes in flight, so that those of a batch share a log entry.
package staged

import (
	"context"

	"github.com/settkv/sett/kv"
)

// Txn is a transaction that the leader has admitted. Its owner must call Propose and then Result, once each, and from one
// goroutine at a time.
type Txn interface {
	// Propose queues the transaction for the log. It never waits.
	Propose()
	// Await blocks until the proposal or ctx has ended, and reports whether Result would return at once. It cancels nothing.
	Await(ctx context.Context) bool
	// Result waits and retries as for any other transaction, until ctx ends.
	Result(ctx context.Context) (kv.TxnResult, error)
}
