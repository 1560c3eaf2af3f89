package etcd

import (
	"bytes"
	"cmp"
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/settkv/sett/kv"
)

const (
	// A page has at most smallPageKeys, which are 48 MiB of etcd's biggest values by default. Only if that would take
	// more than enoughPages round trips, it may have up to bigPageKeys, like a page of Kubernetes.
	smallPageKeys = 32
	bigPageKeys   = 500
	enoughPages   = 500
	// firstPageKeys and pageBytes keep pages of big values below those bounds.
	firstPageKeys = 8
	pageBytes     = 8 << 20
	// widePages is the number of pages in a range from which counting its keys is a big part of etcd's work.
	widePages = 16
)

// pager reads the keys of one revision in pages that cost etcd little memory and CPU.
//
// etcd builds a whole page in memory, and a request can limit only its number of keys. Values of 1 MiB may follow
// values of 10 bytes, so the small values of one page never justify a page beyond maxKeys.
//
// For each page, etcd also counts all keys up to the end of the range. With an open end, a million keys in 2 000 pages
// would make it count a billion. So while many keys remain, the pager narrows the range by one byte of the last key:
// after /pods/a17 it asks for the rest of the prefix "/", then of "/p", and so on. At the end of a prefix it returns to
// a wider one.
//
// Invariant (no gaps): each page starts directly after the last key that was read, and only a page with an open end
// is the last one. etcd's counts affect only the cost.
type pager struct {
	get            func(*pb.RangeRequest) (*pb.RangeResponse, error)
	rev            int64
	from           []byte // the start of the next page; nil after the last one
	limit, maxKeys int64
	read           int64 // keys so far
	// wider has an element for each byte of the prefix of from to which the range is narrowed. wider[n] is the value of
	// read at the end of the prefix of n bytes.
	wider []int64
}

// maxPageKeys returns the bound of a page for an etcd with that many keys.
func maxPageKeys(keys uint64) int64 {
	return int64(min(max(keys/enoughPages, smallPageKeys), bigPageKeys))
}

// next returns the next page. It may be empty although it is not the last one.
func (p *pager) next() ([]*mvccpb.KeyValue, error) {
	end := cmp.Or(kv.PrefixEnd(string(p.from[:len(p.wider)])), AllKeys)
	res, err := p.get(&pb.RangeRequest{Key: p.from, RangeEnd: []byte(end), Revision: p.rev, Limit: p.limit})
	switch {
	case status.Code(err) == codes.ResourceExhausted && p.limit > 1:
		p.limit = max(1, p.limit/8)
		return nil, nil
	case err != nil:
		return nil, err
	case res.More && len(res.Kvs) == 0:
		return nil, errors.New("etcd has returned an empty page that is not the last one")
	case len(res.Kvs) > 0 && !bytes.HasPrefix(res.Kvs[len(res.Kvs)-1].Key, p.from[:len(p.wider)]):
		return nil, errors.New("etcd has returned a key outside the requested range")
	}
	readAtEnd := p.read + res.Count
	p.advance(res.Kvs)
	switch {
	case !res.More && end == AllKeys:
		p.from = nil
	case !res.More:
		p.widen()
	case res.Count > widePages*p.maxKeys && sharePrefix(res.Kvs, len(p.wider)+1):
		p.wider = append(p.wider, readAtEnd)
	}
	return res.Kvs, nil
}

// advance moves past a page, and sizes the next one.
func (p *pager) advance(page []*mvccpb.KeyValue) {
	if len(page) == 0 {
		return
	}
	size := int64(1)
	for _, item := range page {
		size += int64(len(item.Key) + len(item.Value))
	}
	p.from = []byte(string(page[len(page)-1].Key) + "\x00")
	p.read += int64(len(page))
	p.limit = max(1, min(int64(len(page))*pageBytes/size, 4*p.limit, p.maxKeys))
}

// widen returns to the longest prefix that has more keys.
func (p *pager) widen() {
	n := len(p.wider) - 1
	for n > 0 && p.wider[n] <= p.read {
		n--
	}
	p.wider = p.wider[:n]
}

// sharePrefix reports whether all keys of a page have the same first n bytes.
func sharePrefix(page []*mvccpb.KeyValue, n int) bool {
	first, last := page[0].Key, page[len(page)-1].Key
	return len(first) >= n && bytes.HasPrefix(last, first[:n])
}
