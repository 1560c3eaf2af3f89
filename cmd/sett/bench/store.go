package bench

import (
	"context"
	"math"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
)

// store is a conn that many goroutines can share, and that also changes many keys at once.
type store interface {
	conn
	putAll(ctx context.Context, items []kv.Item) error
	deleteRange(ctx context.Context, r kv.Range) error
}

func (t Target) openStore() (store, error) {
	if t.API.IsEtcd() {
		c, err := DialEtcd(t)
		return etcdStore{c}, err
	}
	c, err := client.New(client.Config{Endpoints: t.Endpoints, Timeout: t.Timeout, Token: t.Token, TLS: t.TLS})
	return settStore{c}, err
}

// DialEtcd returns etcd's Go client for t. It logs nothing.
func DialEtcd(t Target) (*clientv3.Client, error) {
	cfg := clientv3.Config{
		Endpoints: t.Endpoints, TLS: t.TLS, Token: t.Token, DialTimeout: t.timeout(), Logger: zap.NewNop(),
		MaxCallSendMsgSize: math.MaxInt32, // the server decides
	}
	if t.User != "" {
		cfg.Username, cfg.Password, cfg.Token = t.User, t.Token, ""
	}
	return clientv3.New(cfg)
}

// etcdStore sends requests through etcd's Go client.
type etcdStore struct{ c *clientv3.Client }

func (s etcdStore) put(ctx context.Context, key string, value []byte) error {
	_, err := s.c.Put(ctx, key, string(value))
	return err
}

func (s etcdStore) get(ctx context.Context, key string, level kv.Consistency) error {
	var options []clientv3.OpOption
	if level == kv.Stale {
		options = append(options, clientv3.WithSerializable())
	}
	r, err := s.c.Get(ctx, key, options...)
	if err == nil && len(r.Kvs) == 0 {
		return absent(key)
	}
	return err
}

func (s etcdStore) putAll(ctx context.Context, items []kv.Item) error {
	puts := make([]clientv3.Op, len(items))
	for i, item := range items {
		puts[i] = clientv3.OpPut(item.Key, string(item.Value))
	}
	_, err := s.c.Txn(ctx).Then(puts...).Commit()
	return err
}

func (s etcdStore) deleteRange(ctx context.Context, r kv.Range) error {
	_, err := s.c.Delete(ctx, r.Start, clientv3.WithRange(r.End))
	return err
}

func (s etcdStore) close() { _ = s.c.Close() } // all responses have arrived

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
