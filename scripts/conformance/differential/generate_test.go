package differential

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/protobuf/proto"
)

const (
	// maxKeyBytes is the limit of the stand-in.
	maxKeyBytes = 28 << 10
	// bulkKeys is the number of keys below m/, which the bulk writes fill.
	bulkKeys = 8000
	// bulkBytes bounds the values of one bulk write.
	bulkBytes = 4 << 20
)

// leaseIDs are the leases that keys get. Their times to live are longer than renewEvery.
var leaseIDs = []int64{1, 2, 3, 255, 256, -1, -77, math.MaxInt64, math.MinInt64}

// generator makes random requests, valid and invalid ones. It uses few keys, so that the requests collide.
type generator struct {
	*rand.Rand
	noise  *rand.ChaCha8
	keys   []string
	values [][]byte // big ones, by size
	// The run keeps these revisions up to date.
	newest, compacted int64
	shortLeases       int64
}

func newGenerator(seed [32]byte) *generator {
	noise := rand.NewChaCha8(seed)
	g := &generator{Rand: rand.New(noise), noise: noise, newest: 1}
	g.keys = []string{
		"\x00", "\x00\x00", "\xff", "\xff\xff", "a", "a\x00", "a\x00\x00", "a\x00\x01", "a\x00\xff", "a\x01", "a\xff",
		"a/", "a//", "a/b", "a0", "/", "!badger!head", "b", strings.Repeat("a/", 20),
		"a/" + strings.Repeat("k", 4094), "a/" + strings.Repeat("\x00", maxKeyBytes-2),
	}
	for range pick(g, 0, 20, 100) {
		key := ""
		for range 1 + g.IntN(5) {
			key += pick(g, "a", "a/", "b", "/", "\x00", "\xff", "\x01", "0", "\xfe")
		}
		g.keys = append(g.keys, key)
	}
	// These sizes lie around thresholds of the storage. The values of a pair differ in their last byte.
	const k = 1 << 10
	for _, size := range []int{511, 512, 513, 8 * k, 8*k + 1, 64*k - 1, 64 * k, 64*k + 1, 128 * k, 300 * k} {
		start := bytes.Repeat([]byte("v"), size-1)
		g.values = append(g.values, slices.Concat(start, []byte("v")), slices.Concat(start, []byte("w")))
	}
	return g
}

func pick[T any](g *generator, from ...T) T { return from[g.IntN(len(from))] }

func (g *generator) oneIn(n int) bool { return g.IntN(n) == 0 }

func bulkKey(i int) []byte { return fmt.Appendf(nil, "m/%d/%03d", i/1000, i%1000) }

// successor returns the first key after key.
func successor(key []byte) []byte { return slices.Concat(key, []byte{0}) }

func (g *generator) key() []byte {
	switch {
	case g.oneIn(300):
		return nil
	case g.oneIn(12):
		return bulkKey(g.IntN(bulkKeys))
	}
	return []byte(pick(g, g.keys...))
}

// anySpan returns the bounds of a key, a prefix or a range. The range may be empty or reversed.
func (g *generator) anySpan() (key, end []byte) {
	key = g.key()
	switch g.IntN(12) {
	case 0, 1, 2:
		key = key[:min(len(key), 1+g.IntN(6))]
		return key, []byte(clientv3.GetPrefixRangeEnd(string(key)))
	case 3, 4, 5:
		return key, g.key()
	case 6:
		return key, []byte{0}
	case 7:
		return []byte{0}, []byte(pick(g, "\x00", "c", "c", "a\xff"))
	case 8:
		if g.oneIn(10) { // bounds that are longer than any key
			longEnd := slices.Concat(key, make([]byte, 70_000))
			return slices.Concat(key, make([]byte, 40_000)), pick(g, nil, []byte("c"), longEnd)
		}
		return key, successor(key)
	}
	return key, nil
}

// span is like anySpan, but seldom covers many bulk keys. Such requests are slow, and would delete them too often.
func (g *generator) span() (key, end []byte) {
	for {
		key, end = g.anySpan()
		overlaps := string(key) < "m0" && (string(end) == "\x00" || string(end) > "m/")
		narrow := len(key) > 4 && bytes.HasPrefix(end, key[:5])
		if !overlaps || narrow || g.oneIn(30) {
			return key, end
		}
	}
}

func (g *generator) value() []byte {
	if g.oneIn(8) {
		return pick(g, g.values[:pick(g, 6, 6, 10, len(g.values))]...)
	}
	return []byte(pick(g, "", "", "\x00", "v", "vv", "w", "\xff", fmt.Sprint(g.IntN(1000))))
}

// revision returns one near the newest or the compacted revision, or an extreme one.
func (g *generator) revision() int64 {
	if g.oneIn(12) {
		return pick[int64](g, 0, 1, 2, -1, math.MaxInt64, math.MinInt64)
	}
	newest, oldest := g.newest, g.compacted
	return max(0, pick(g, newest, newest-1, newest+1, newest+2, newest-g.Int64N(10), newest-g.Int64N(50),
		newest-g.Int64N(300), oldest, oldest+1, oldest-1, oldest+g.Int64N(20)))
}

func (g *generator) put() *pb.PutRequest {
	r := &pb.PutRequest{
		Key: g.key(), Value: g.value(), PrevKv: g.oneIn(2), IgnoreValue: g.oneIn(15), IgnoreLease: g.oneIn(15),
	}
	if r.IgnoreValue && !g.oneIn(10) {
		r.Value = nil
	}
	if g.oneIn(5) && (!r.IgnoreLease || g.oneIn(5)) {
		r.Lease = pick(g, leaseIDs...)
	}
	return r
}

func (g *generator) read() *pb.RangeRequest {
	r := &pb.RangeRequest{KeysOnly: g.oneIn(4), CountOnly: g.oneIn(8), Serializable: g.oneIn(5)}
	r.Key, r.RangeEnd = g.span()
	if r.CountOnly && g.oneIn(2) {
		r.Key, r.RangeEnd = g.anySpan()
	}
	if g.oneIn(2) {
		r.Limit = pick[int64](g, 1, 1, 2, 3, 5, 10, 200, -1, 1<<31, 1<<32+1)
	}
	if g.oneIn(3) {
		r.SortOrder, r.SortTarget = pb.RangeRequest_SortOrder(g.IntN(3)), pb.RangeRequest_SortTarget(g.IntN(5))
	}
	if g.oneIn(500) {
		r.SortOrder = 7 // invalid
	}
	if g.oneIn(4) {
		r.Revision = g.revision()
	}
	for _, bound := range []*int64{&r.MinModRevision, &r.MaxModRevision, &r.MinCreateRevision, &r.MaxCreateRevision} {
		if g.oneIn(14) {
			*bound = g.revision()
		}
	}
	return r
}

// firstPage returns the first request of a paged list of bulk keys.
func (g *generator) firstPage() *pb.RangeRequest {
	return &pb.RangeRequest{
		Key: []byte(pick(g, "m/", "m/1/", "m/2", "\x00")), RangeEnd: []byte(pick(g, "m0", "m/10", "m/3", "\x00")),
		Limit: pick[int64](g, 127, 128, 129, 500, 1000), KeysOnly: !g.oneIn(4),
		Revision: pick(g, 0, g.newest, g.revision()),
	}
}

func (g *generator) remove() *pb.DeleteRangeRequest {
	key, end := g.span()
	return &pb.DeleteRangeRequest{Key: key, RangeEnd: pick(g, nil, end), PrevKv: g.oneIn(2)}
}

func (g *generator) compare() *pb.Compare {
	c := &pb.Compare{Result: pb.Compare_CompareResult(g.IntN(4)), Target: pb.Compare_CompareTarget(g.IntN(5))}
	c.Key, c.RangeEnd = g.span()
	operand := c.Target
	if g.oneIn(30) { // of another target, or none
		operand = pb.Compare_CompareTarget(g.IntN(6))
	}
	switch operand {
	case pb.Compare_VERSION:
		c.TargetUnion = &pb.Compare_Version{Version: g.Int64N(5) - 1}
	case pb.Compare_CREATE:
		c.TargetUnion = &pb.Compare_CreateRevision{CreateRevision: pick(g, 0, g.revision())}
	case pb.Compare_MOD:
		c.TargetUnion = &pb.Compare_ModRevision{ModRevision: pick(g, 0, g.revision())}
	case pb.Compare_VALUE:
		c.TargetUnion = &pb.Compare_Value{Value: pick(g, g.value(), pick(g, g.values...))}
	case pb.Compare_LEASE:
		c.TargetUnion = &pb.Compare_Lease{Lease: pick(g, 0, pick(g, leaseIDs...))}
	}
	return c
}

// txn returns a transaction with up to depth levels of nested ones.
func (g *generator) txn(depth int, readOnly bool) *pb.TxnRequest {
	t := &pb.TxnRequest{}
	for range pick(g, 0, 1, 1, 1, 2, 3) {
		t.Compare = append(t.Compare, g.compare())
	}
	for _, branch := range []*[]*pb.RequestOp{&t.Success, &t.Failure} {
		for range pick(g, 0, 1, 2, 2, 3, 5) {
			*branch = append(*branch, g.op(depth, readOnly))
		}
	}
	return t
}

func (g *generator) op(depth int, readOnly bool) *pb.RequestOp {
	switch p := g.IntN(1000); {
	case p == 0:
		return &pb.RequestOp{}
	case p < 200 && depth > 0:
		return &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: g.txn(depth-1, readOnly)}}
	case p < 550 || readOnly:
		return &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: g.read()}}
	case p < 880:
		return putOp(g.put())
	}
	return deleteOp(g.remove())
}

func putOp(r *pb.PutRequest) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: r}}
}

func deleteOp(r *pb.DeleteRangeRequest) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: r}}
}

// bulkWrite returns a transaction that writes up to n bulk keys. Half of each value can be compressed.
func (g *generator) bulkWrite(n int) *pb.TxnRequest {
	t, size := &pb.TxnRequest{}, pick(g, 100, 500, 500, 2000, 8000, 65_000)
	first, stride := g.IntN(bulkKeys), pick(g, 1, 7, 331)
	for i := range min(n, bulkBytes/size) {
		key := bulkKey((first + i*stride) % bulkKeys)
		if g.oneIn(10) {
			t.Success = append(t.Success, deleteOp(&pb.DeleteRangeRequest{Key: key}))
			continue
		}
		value := make([]byte, size+g.IntN(size/16+20))
		_, _ = g.noise.Read(value[:len(value)/2]) // it never fails
		t.Success = append(t.Success, putOp(&pb.PutRequest{Key: key, Value: value}))
	}
	return t
}

// leaseCall returns a request of the Lease service.
func (g *generator) leaseCall() proto.Message {
	id := pick(g, append([]int64{0}, leaseIDs...)...)
	switch p := g.IntN(90); {
	case p < 40: // with the id 0 each server would choose its own
		return &pb.LeaseGrantRequest{ID: pick(g, leaseIDs...), TTL: pick[int64](g, 290, 300, 301, 4000, 9e9, 9e9+1)}
	case p < 42: // such a lease gets no keys, because it expires at any moment
		g.shortLeases++
		return &pb.LeaseGrantRequest{ID: 1000 + g.shortLeases, TTL: pick[int64](g, -5, 0, 1, 2, 3)}
	case p < 57:
		return &pb.LeaseRevokeRequest{ID: id}
	case p < 77:
		return &pb.LeaseTimeToLiveRequest{ID: id, Keys: !g.oneIn(4)}
	case p < 85:
		return &pb.LeaseKeepAliveRequest{ID: id}
	}
	return &pb.LeaseLeasesRequest{}
}

func (g *generator) compaction() *pb.CompactionRequest {
	return &pb.CompactionRequest{Revision: pick(g, g.revision(), max(0, g.newest-g.Int64N(100))), Physical: g.oneIn(2)}
}

func (g *generator) watch() *pb.WatchCreateRequest {
	r := &pb.WatchCreateRequest{
		PrevKv: g.oneIn(2), Fragment: g.oneIn(3), ProgressNotify: g.oneIn(3),
		WatchId: pick[int64](g, 0, 0, 0, 1, 2, 7, -5),
	}
	r.Key, r.RangeEnd = pick(g, g.span, g.span, g.anySpan)()
	if !g.oneIn(3) {
		r.StartRevision = min(g.revision(), g.newest+20) // a stream has no marks until all of its watches have started
	}
	for range pick(g, 0, 0, 0, 1, 1, 2) {
		r.Filters = append(r.Filters, pb.WatchCreateRequest_FilterType(g.IntN(3)))
	}
	return r
}
