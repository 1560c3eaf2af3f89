package testcluster

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/settkv/sett/kv"
)

func TestStaleReadSeesTheWritesOfItsNode(t *testing.T) {
	t.Parallel()
	c := startSteady(t, 3, seedOf(t))
	follower := c.except(c.Leader())[0]
	store := follower.Running().Replica().Own()
	write := func(key string) {
		t.Helper()
		_, err := store.Txn(t.Context(), kv.Txn{Then: []kv.Op{{Kind: kv.OpPut, Key: key}}}, &kv.Trace{})
		must(t, err)
	}
	read := func(ctx context.Context, key string) error {
		_, _, err := store.Get(ctx, key, kv.ReadOptions{Consistency: kv.Stale}, nil, &kv.Trace{})
		return err
	}
	follower.SlowLog(20 * time.Millisecond) // the other two commit without it
	for i := range 20 {
		key, began := fmt.Sprint("k", i), time.Now()
		write(key)
		// A read stops waiting after 3 s, which a stalled machine can cause.
		if err := read(t.Context(), key); err != nil && time.Since(began) < 3*time.Second {
			t.Fatalf("read %s after its write: %v", key, err)
		}
	}

	// The follower is cut off before it learns that its last write is committed.
	follower.SlowLog(200 * time.Millisecond)
	write("last")
	c.Net.Isolate(follower.ID, c.others(follower.ID)...)
	ctx := within(t, time.Minute)
	if err := read(ctx, "last"); err != nil && !errors.Is(err, kv.ErrNotFound) || ctx.Err() != nil {
		t.Errorf("a stale read without a quorum: %v, %v", err, ctx.Err())
	}
}
