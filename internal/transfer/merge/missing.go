package merge

import (
	"bytes"
	"context"
	"errors"
	"iter"
	"time"

	"github.com/settkv/sett/backup/diff"
	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
)

// A transaction that adds missing keys ends at the first of these limits.
const (
	missingKeys  = 500
	missingBytes = 512 << 10
)

// addMissing applies the puts whose keys are absent. It calls taken with the keys that a client has created since the comparison.
func addMissing(ctx context.Context, cl *client.Client, changes iter.Seq2[diff.Change, error], taken func(key string)) error {
	var puts []kv.Op
	size := 0
	for c, err := range changes {
		if err != nil {
			return err
		}
		it := &c.Item
		put := kv.Op{Kind: kv.OpPut, Key: it.Key, Value: bytes.Clone(it.Value), ContentType: it.ContentType}
		if !it.ExpiresAt.IsZero() { // only a bulk load takes a time, and that has no conditions
			put.TTL = min(max(time.Until(it.ExpiresAt), 0).Truncate(time.Second)+time.Second, kv.MaxTTL)
		}
		puts = append(puts, put)
		if size += 2*len(it.Key) + len(it.Value); size >= missingBytes || len(puts) == missingKeys {
			if err := create(ctx, cl, puts, taken); err != nil {
				return err
			}
			puts, size = nil, 0
		}
	}
	return create(ctx, cl, puts, taken)
}

// create applies the puts in one transaction, or else each half of them.
func create(ctx context.Context, cl *client.Client, puts []kv.Op, taken func(key string)) error {
	if len(puts) == 0 {
		return nil
	}
	t := kv.Txn{Then: puts}
	for i := range puts {
		t.If = append(t.If, kv.Cond{Key: puts[i].Key, Target: kv.CondExists, Op: kv.CmpEqual})
	}
	switch res, err := cl.Txn(ctx, t); {
	case errors.Is(err, kv.ErrTooLarge) && len(puts) > 1:
	case err != nil || res.Succeeded:
		return err
	case len(puts) == 1:
		taken(puts[0].Key)
		return nil
	}
	if err := create(ctx, cl, puts[:len(puts)/2], taken); err != nil {
		return err
	}
	return create(ctx, cl, puts[len(puts)/2:], taken)
}
