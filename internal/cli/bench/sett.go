package bench

import (
	"context"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
)

// settStore sends requests through Sett's Go client.
type settStore struct{ c *client.Client }

func (s settStore) put(ctx context.Context, key string, value []byte) error {
	_, err := s.c.Put(ctx, key, value, client.WriteOptions{})
	return err
}

func (s settStore) get(ctx context.Context, key string, level kv.Consistency) error {
	_, _, err := s.c.Get(ctx, key, kv.ReadOptions{Consistency: level})
	return err
}

func (s settStore) putAll(ctx context.Context, items []kv.Item) error {
	if len(items) == 1 { // a transaction has a size limit of its own
		return s.put(ctx, items[0].Key, items[0].Value)
	}
	var t kv.Txn
	for _, item := range items {
		t.Then = append(t.Then, kv.Op{Kind: kv.OpPut, Key: item.Key, Value: item.Value})
	}
	_, err := s.c.Txn(ctx, t)
	return err
}

func (s settStore) deleteRange(ctx context.Context, r kv.Range) error {
	_, err := s.c.DeleteRange(ctx, r, client.DeleteRangeOptions{Paged: true})
	return err
}

func (s settStore) close() { s.c.Close() }
