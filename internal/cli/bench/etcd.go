package bench

import (
	"context"
	"math"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/settkv/sett/kv"
)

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
