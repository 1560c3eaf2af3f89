package client

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/settkv/sett/kv"
)

// AddOptions are the options of the calls that add a key to a Bucket or a Filter.
type AddOptions struct {
	// TTL is the time after which the key expires and is absent again; 0 means never. The cluster
	// deletes expired keys within about a second.
	TTL time.Duration
	// IdempotencyKey is as in WriteOptions.
	IdempotencyKey string
}

// Bucket is a named map from keys to values. Buckets with different names have no keys in
// common, unless Config.SingleBucket is set. A key is any bytes and can be empty. A Bucket is
// safe for concurrent use.
//
// The cluster stores the value under the key "bucket/NAME/KEY", with "%25" for each "%" and "%2F"
// for each "/" in NAME. So Scan, Watch and DeleteRange can use the prefix "bucket/NAME/". Calls
// return kv.ErrTooLarge if that whole key is longer than the cluster allows.
type Bucket struct {
	c      *Client
	prefix string
}

// Bucket returns the bucket with a name, which can be any text. It sends no request: a bucket
// exists while it has keys.
func (c *Client) Bucket(name string) Bucket { return c.bucket("bucket", name) }

func (c *Client) bucket(kind, name string) Bucket {
	if c.singleBucket {
		name = ""
	}
	// Without the escapes, key "c" of bucket "a/b" would be key "b/c" of bucket "a".
	return Bucket{c, kind + "/" + strings.NewReplacer("%", "%25", "/", "%2F").Replace(name) + "/"}
}

// GetValue returns the value of key, or kv.ErrNotFound if the key is absent.
func (b Bucket) GetValue(ctx context.Context, key []byte) ([]byte, error) {
	item, _, err := b.c.Get(ctx, b.prefix+string(key), kv.ReadOptions{})
	return item.Value, err
}

// AddValue stores value under key and replaces the value and the TTL that the key had.
func (b Bucket) AddValue(ctx context.Context, key, value []byte, o AddOptions) error {
	_, err := b.c.Put(ctx, b.prefix+string(key), value, WriteOptions{TTL: o.TTL, IdempotencyKey: o.IdempotencyKey})
	return err
}

// ExistsKey reports whether the bucket has key, without reading the value.
func (b Bucket) ExistsKey(ctx context.Context, key []byte) (bool, error) {
	exists := kv.Cond{Key: b.prefix + string(key), Target: kv.CondExists, Op: kv.CmpEqual, Number: 1}
	res, err := b.c.View(ctx, kv.Txn{If: []kv.Cond{exists}}, kv.ReadOptions{})
	return res.Succeeded, err
}

// DeleteKey deletes key. It returns nil if the key is absent.
func (b Bucket) DeleteKey(ctx context.Context, key []byte) error {
	_, err := b.c.Delete(ctx, b.prefix+string(key), WriteOptions{})
	if errors.Is(err, kv.ErrNotFound) {
		return nil
	}
	return err
}

// Filter is a named set of keys, such as the URLs that a fleet of crawlers has seen. It is like a
// Bucket without values, and its keys are stored under "filter/NAME/". A Filter and a Bucket with
// the same name have no keys in common.
type Filter struct{ keys Bucket }

// Filter returns the filter with a name, which can be any text. It sends no request.
func (c *Client) Filter(name string) Filter { return Filter{c.bucket("filter", name)} }

// Exists reports whether the filter has key.
func (f Filter) Exists(ctx context.Context, key []byte) (bool, error) {
	return f.keys.ExistsKey(ctx, key)
}

// Add adds key. If the filter has the key already, Add replaces its TTL.
func (f Filter) Add(ctx context.Context, key []byte, o AddOptions) error {
	return f.keys.AddValue(ctx, key, nil, o)
}

// Delete deletes key. It returns nil if the key is absent.
func (f Filter) Delete(ctx context.Context, key []byte) error { return f.keys.DeleteKey(ctx, key) }

// CheckThenAdd adds key if it is absent, and reports whether it existed before. Both are one
// atomic step: of all callers that add the same key, exactly one gets false. A key that exists
// keeps its TTL.
//
// If a response is lost, CheckThenAdd retries the request, and the cluster returns the first
// result again. If the time ends before that, the error has kv.OutcomeUnknown. To learn the
// result, retry the call within kv.OnceWindow with the same AddOptions.IdempotencyKey.
func (f Filter) CheckThenAdd(ctx context.Context, key []byte, o AddOptions) (existed bool, err error) {
	_, err = f.keys.c.Put(ctx, f.keys.prefix+string(key), nil, WriteOptions{IfAbsent: true, TTL: o.TTL, IdempotencyKey: o.IdempotencyKey})
	if errors.Is(err, kv.ErrPreconditionFailed) {
		return true, nil
	}
	return false, err
}
