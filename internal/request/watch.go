package request

import (
	"context"

	"github.com/settkv/sett/kv"
)

// Watcher is an open watch. Only one goroutine may use it.
type Watcher interface {
	// Revision returns the store's revision when the watch began. It is not older than the cluster's revision at the time
	// of the request. If Watch.From was 0, the watch returns every later change.
	Revision() kv.Revision
	// Next waits for changes, or for Watch.Progress to pass, or for ctx to end. A batch is bounded in size. An error ends
	// the watch. Its code is compacted if the watch fell behind the kept history, no-leader if the node has had no leader
	// for long, and not-ready if the node is stopping or was removed.
	Next(ctx context.Context) (kv.WatchBatch, error)
	Close()
}

// Positioner is a Watcher that tells its position without being woken.
type Positioner interface {
	// Position returns, while Next waits for changes, the revision up to which earlier calls of Next have returned all
	// events. At other times it returns 0. Any goroutine may call it.
	Position() kv.Revision
}
