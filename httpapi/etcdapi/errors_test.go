package etcdapi

import (
	"context"
	"errors"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/settkv/sett/kv"
)

func TestWaitForLeaderUntilTheClientsDeadlineIsATimeout(t *testing.T) {
	t.Parallel()
	for left, want := range map[time.Duration]error{-time.Second: rpctypes.ErrGRPCTimeout, time.Hour: rpctypes.ErrGRPCNoLeader} {
		ctx, cancel := context.WithTimeout(t.Context(), left)
		if got := (&exchange{ctx: ctx}).etcdError(kv.NotApplied(kv.CodeNoLeader, "none")); !errors.Is(got, want) {
			t.Errorf("%v before the deadline: %v, want %v", left, got, want)
		}
		cancel()
	}
}
