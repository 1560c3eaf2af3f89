package etcdimport

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/settkv/sett/kv"
)

const (
	// The number of keys in a page adapts, so that a page has about pageBytes. etcd counts all remaining keys for each page,
	// so small pages are slow.
	firstPageKeys = 100
	maxPageKeys   = 10_000
	pageBytes     = 8 << 20
)

// AllKeys is both etcd's smallest key and, as the end of a range, no end.
const AllKeys = "\x00"

// live reads a running etcd in pages.
type live struct {
	ctx    context.Context
	client *Client
	rev    int64
	page   []*mvccpb.KeyValue
	from   []byte // the start of the next page; nil after the last one
	limit  int64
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
	from := []byte(cmp.Or(start, AllKeys))
	s := newSource(&live{ctx: ctx, client: c, rev: int64(rev), from: from, limit: firstPageKeys}, bounds)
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
		if l.from == nil {
			return nil, nil
		}
		if err := l.readPage(); err != nil {
			return nil, err
		}
	}
	item := l.page[0]
	l.page = l.page[1:]
	return item, nil
}

// readPage reads the next page. If that is too big, it only lowers the limit.
func (l *live) readPage() error {
	res, err := l.get(&pb.RangeRequest{Key: l.from, RangeEnd: []byte(AllKeys), Revision: l.rev, Limit: l.limit})
	switch {
	case status.Code(err) == codes.ResourceExhausted && l.limit > 1:
		l.limit = max(1, l.limit/8)
		return nil
	case err != nil:
		return err
	case res.More && len(res.Kvs) == 0:
		return errors.New("etcd has returned an empty page that is not the last one")
	}
	l.page, l.from = res.Kvs, nil
	if res.More {
		bytes := 1
		for _, item := range l.page {
			bytes += len(item.Key) + len(item.Value)
		}
		l.from = []byte(string(l.page[len(l.page)-1].Key) + "\x00")
		l.limit = max(1, min(int64(len(l.page))*pageBytes/int64(bytes), 4*l.limit, maxPageKeys))
	}
	return nil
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
