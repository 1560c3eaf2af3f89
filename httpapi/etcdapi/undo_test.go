package etcdapi_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/long"
)

// The history is compacted as Kubernetes does it, and later by the retention.
func TestUndoAfterACompaction(t *testing.T) {
	long.Test(t)
	t.Parallel()
	n, c := start(t)
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	native, err := client.New(client.Config{Endpoints: []string{n.EtcdAddr()}, Timeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	defer native.Close()
	for _, op := range []clientv3.Op{clientv3.OpPut("/registry/pods/shop/web", "pod"), clientv3.OpDelete("/registry/", clientv3.WithPrefix()), clientv3.OpPut("other", "")} {
		if _, err := c.Do(ctx, op); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := c.Compact(ctx, 4); err != nil {
		t.Fatal(err)
	}
	_, got := c.Get(ctx, "other", clientv3.WithRev(3))
	_, hashed := c.HashKV(ctx, n.EtcdAddr(), 3)
	if !errors.Is(got, rpctypes.ErrCompacted) || !errors.Is(hashed, rpctypes.ErrCompacted) {
		t.Errorf("a get and a hash of a compacted revision: %v, %v", got, hashed)
	}
	res, err := native.Undo(ctx, kv.Undo{Selection: kv.Selection{From: 3, Patterns: []string{"/registry/*/shop/*"}, Author: "127.0.0.1"}}, nil)
	if err != nil || res.Returned != 1 || res.Changed() != 1 {
		t.Fatalf("%+v: %v", res, err)
	}
	if r := <-c.Watch(ctx, "/registry/", clientv3.WithPrefix(), clientv3.WithRev(5)); len(r.Events) != 1 || !r.Events[0].IsCreate() || string(r.Events[0].Kv.Value) != "pod" {
		t.Errorf("a watcher sees %v: %v", r.Events, r.Err())
	}

	for _, step := range []struct {
		window time.Duration
		want   string
	}{{time.Hour, "1 5"}, {0, "5 5"}} {
		if _, err := native.ChangeSettings(ctx, kv.SettingsChange{HistoryRetention: new(time.Duration(0)), UndoWindow: &step.window}); err != nil {
			t.Fatal(err)
		}
		for {
			info := n.FSM().Info()
			if fmt.Sprint(info.Oldest, info.Floor) == step.want {
				break
			}
			if n.FSM().WaitApplied(ctx, info.Applied+1) != nil {
				t.Fatalf("with a window of %v, the history begins at %d, and for etcd's clients at %d", step.window, info.Oldest, info.Floor)
			}
		}
	}
}
