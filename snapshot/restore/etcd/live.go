package etcd

import (
	"cmp"
	"context"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/settkv/sett/kv"
)

// AllKeys is both etcd's smallest key and, as the end of a range, no end.
const AllKeys = "\x00"

// live reads a running etcd in pages.
type live struct {
	ctx    context.Context
	client *Client
	pager  pager
	page   []*mvccpb.KeyValue
}

// Dial returns the data of a running etcd at its newest revision. Keys and values must fit limits. ctx bounds the whole
// life of the Source.
func Dial(ctx context.Context, cfg Config, limits kv.ClusterSettings) (*Source, error) {
	c, err := NewClient(cfg)
	if err != nil {
		return nil, err
	}
	c.imports = true
	s, err := c.Read(ctx, 0, "")
	if err != nil {
		c.Close()
		return nil, err
	}
	s.limits = limits
	if cfg.WithoutUsers {
		s.auth.Enabled = c.requiresLogin(ctx)
		return s, nil
	}
	err = c.Do(ctx, func(conn *Conn) (err error) {
		s.auth, err = conn.Auth(ctx)
		return err
	})
	if err != nil {
		c.Close()
		return nil, fmt.Errorf("copy users and roles (--without-users leaves them out): %w", err)
	}
	return s, nil
}

// Count returns the number of keys at rev, and that revision. The revision 0 is the newest one.
func (c *Client) Count(ctx context.Context, rev kv.Revision) (uint64, kv.Revision, error) {
	res, err := pb.NewKVClient(c).Range(ctx, &pb.RangeRequest{
		Key: []byte(AllKeys), RangeEnd: []byte(AllKeys), Revision: int64(rev), CountOnly: true,
	})
	return uint64(res.GetCount()), cmp.Or(rev, kv.Revision(res.GetHeader().GetRevision())), err
}

// Read returns the keys at rev from start on, and the current leases, but no users. The revision 0 is the newest one.
// It accepts all keys and values that any cluster can hold. ctx bounds the whole life of the Source.
func (c *Client) Read(ctx context.Context, rev kv.Revision, start string) (*Source, error) {
	keys, rev, err := c.Count(ctx, rev)
	if err != nil {
		return nil, err
	}
	leases, err := c.Leases(ctx)
	if err != nil {
		return nil, err
	}
	l := &live{ctx: ctx, client: c}
	l.pager = pager{
		get: l.get, rev: int64(rev), from: []byte(cmp.Or(start, AllKeys)), limit: firstPageKeys, maxKeys: maxPageKeys(keys),
	}
	s := newSource(l, bounds)
	s.header.Revision, s.header.Keys = rev, keys
	for _, l := range leases {
		s.leases[l.ID] = lease{seconds: int64(l.TTL / time.Second)}
	}
	return s, nil
}

func (l *live) get(r *pb.RangeRequest) (*pb.RangeResponse, error) {
	return pb.NewKVClient(l.client).Range(l.ctx, r)
}

func (l *live) next() (*mvccpb.KeyValue, error) {
	for len(l.page) == 0 {
		if l.pager.from == nil {
			return nil, nil
		}
		page, err := l.pager.next()
		if err != nil {
			return nil, err
		}
		l.page = page
	}
	item := l.page[0]
	l.page = l.page[1:]
	return item, nil
}

// ttl tells a lease that has just ended from a lost one: the end deletes its keys.
func (l *live) ttl(item *mvccpb.KeyValue) (seconds int64, ok bool, err error) {
	seconds, err = l.client.granted(l.ctx, kv.LeaseID(item.Lease))
	if err != nil || seconds > 0 {
		return seconds, true, err
	}
	now, err := l.get(&pb.RangeRequest{Key: item.Key, KeysOnly: true})
	return 0, len(now.GetKvs()) == 0 || now.Kvs[0].ModRevision != item.ModRevision, err
}

func (l *live) newest() (kv.Revision, error) { return Newest(l.ctx, l.client) }

func (l *live) close() {
	if l.client.imports {
		l.client.Close()
	}
}
