package testcluster

import (
	"context"
	"testing"
	"time"
)

// Raft must stop and the stores must close even if requests have used up the time of the shutdown.
func TestShutdownClosesTheStoresAfterItsDeadline(t *testing.T) {
	t.Parallel()
	n := Start(t, 1, seedOf(t)).Nodes[0]
	ctx, cancel := context.WithDeadline(t.Context(), time.Now())
	defer cancel()
	if err := n.Running().Shutdown(ctx); err != nil {
		t.Error(err)
	}
}
