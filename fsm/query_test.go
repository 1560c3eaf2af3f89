package fsm

import (
	"context"
	"errors"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/long"
)

func nested(t kv.Txn) kv.Op { return kv.Op{Kind: kv.OpTxn, Txn: &t} }

func query(limit int, q kv.Query) kv.Op { return kv.Op{Kind: kv.OpRange, Limit: limit, Query: &q} }

func mustEncode(t testing.TB, tx kv.Txn) []byte {
	t.Helper()
	cmd, err := encodeTxn(tx, 0)
	if err != nil {
		t.Fatal(err)
	}
	return cmd
}

func TestNestingIsBounded(t *testing.T) {
	t.Parallel()
	tx := kv.Txn{Then: []kv.Op{put("a", "1")}}
	for range kv.MaxTxnDepth - 1 {
		tx = kv.Txn{Then: []kv.Op{nested(tx)}}
	}
	r := newMachine(t).apply(mustEncode(t, tx))[0]
	if _, err := command.DecodeResult(command.EncodeResult(&r)); err != nil || r.Txn.Revision != 2 {
		t.Fatalf("%+v: %v", r, err)
	}
	tx = kv.Txn{Else: []kv.Op{nested(tx)}}
	if _, err := encodeTxn(tx, 0); !errors.Is(err, kv.ErrInvalidArgument) {
		t.Errorf("one level too many: %v", err)
	}
	var e codec.Encoder
	command.EncodeTxnBody(&e, &tx)
	if _, err := command.DecodeTxn(&codec.Decoder{Buf: e.Buf}); !errors.Is(err, codec.ErrMalformed) {
		t.Errorf("decoding one level too many: %v", err)
	}
	deeper := Result{Txn: kv.TxnResult{Ops: []kv.OpResult{{Txn: &r.Txn}}}}
	if _, err := command.DecodeResult(command.EncodeResult(&deeper)); !errors.Is(err, codec.ErrMalformed) {
		t.Errorf("decoding a result of one level too many: %v", err)
	}
}

func TestContradictoryOptionsAreRejected(t *testing.T) {
	t.Parallel()
	for want, ops := range map[string][]kv.Op{
		"a lease or a ttl":      {{Kind: kv.OpPut, Key: "a", Lease: 1, TTL: time.Hour}, {Kind: kv.OpPut, Key: "a", KeepLease: true, ExpiresAt: codec.TimeOf(1)}},
		"only a put":            {{Kind: kv.OpIncr, Key: "a", Lease: 1}, {Kind: kv.OpDelete, Key: "a", KeepValue: true}},
		"keeps the lease":       {{Kind: kv.OpPut, Key: "a", Lease: 1, KeepLease: true}},
		"keeps the value":       {{Kind: kv.OpPut, Key: "a", Value: []byte("v"), KeepValue: true}},
		"a query needs a range": {query(-1, kv.Query{}), query(1, kv.Query{SortBy: 9}), {Kind: kv.OpDeleteRange, Query: &kv.Query{}}},
		"operation of its own":  {{Kind: kv.OpTxn}, {Kind: kv.OpGet, Key: "a", Txn: &kv.Txn{}}},
	} {
		for _, op := range ops {
			_, err := encodeTxn(kv.Txn{Then: []kv.Op{nested(kv.Txn{Else: []kv.Op{op}})}}, 0)
			if !errors.Is(err, kv.ErrInvalidArgument) || !strings.Contains(err.Error(), want) {
				t.Errorf("%+v: %v, want %q", op, err, want)
			}
		}
	}
}

// Older versions ignore the flag, and can't decode the reason. All nodes must store the same results.
func TestResultsAtTheFirstLevelAreUnchanged(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	for level, want := range []kv.Reason{"", kv.ReasonFutureRevision} {
		m.apply(EncodeLevel(uint64(level) + 1))
		r := m.mustTxn(put("a", "1"), kv.Op{Kind: kv.OpDeleteRange, Previous: true})
		if e := m.apply(command.EncodePin(99, time.Hour))[0].Err; e.Reason != want || len(r.Ops[1].Items) != level {
			t.Errorf("level %d: reason %q, %+v", level+1, e.Reason, r)
		}
		if _, _, err := m.Get("a", 99); kv.AsError(err).Reason != kv.ReasonFutureRevision {
			t.Errorf("level %d: a read of the future: %v", level+1, err)
		}
	}
}

func TestWriteReadsThePastOfItsOwnDelivery(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	r := m.apply(mustTxnCommand(t, put("a", "old")), mustTxnCommand(t, put("a", "new")), mustTxnCommand(t, del("a"), query(0, kv.Query{Revision: 2})))[2]
	if r.Err != nil || len(r.Txn.Ops[1].Items) != 1 || string(r.Txn.Ops[1].Items[0].Value) != "old" {
		t.Error(showResult(r))
	}
}

func TestComparedValuesAreBounded(t *testing.T) {
	long.NoRace(t)
	t.Parallel()
	m := newMachine(t)
	m.mustTxn(put("a", strings.Repeat("v", 1<<20)))
	sorted := query(1, kv.Query{SortBy: kv.SortValue})
	sorted.KeysOnly = true
	cond := kv.Cond{Key: "a", Target: kv.CondValue, Op: kv.CmpGreater} // reads one piece
	for extra, want := range []error{nil, kv.ErrTooLarge} {
		for _, tx := range []kv.Txn{
			{Then: slices.Repeat([]kv.Op{sorted}, command.MaxComparedBytes>>20+extra)}, {If: slices.Repeat([]kv.Cond{cond}, command.MaxComparedBytes/mvcc.PieceBytes+extra)},
		} {
			if _, err := m.txn(tx); !errors.Is(err, want) {
				t.Errorf("%d conditions and %d ranges: %v, want %v", len(tx.If), len(tx.Then), err, want)
			}
		}
	}
}

func TestOnlyAReadSortsMoreKeysThanATransactionMayVisit(t *testing.T) {
	long.Test(t)
	m := newMachine(t)
	for _, prefix := range []string{"a", "b", "c"} {
		m.putNumbered(prefix+"%06d", command.MaxReturnedKeys/3+1)
	}
	tx := kv.Txn{Then: []kv.Op{query(2, kv.Query{SortBy: kv.SortModRevision, Count: true})}}
	tx.Then[0].Reverse = true
	admitted := 0
	r, err := m.View(tx, 0, func(n int) error { admitted += n; return nil })
	if err != nil || r.Ops[0].Count != command.MaxReturnedKeys+2 || r.Ops[0].Items[1].Key != "c000001" || admitted > 2000 {
		t.Errorf("%+v with %d bytes: %v", r, admitted, err)
	}
	if _, err := m.txn(tx); !errors.Is(err, kv.ErrTooLarge) {
		t.Errorf("in a write: %v", err)
	}
	if _, err := m.View(kv.Txn{Then: []kv.Op{query(0, kv.Query{})}}, 0, nil); !errors.Is(err, kv.ErrTooLarge) {
		t.Errorf("returning all keys: %v", err)
	}
	tx.Then[0] = query(1, kv.Query{Revision: 1})
	_, err = m.txn(tx)
	if _, estimateErr := m.ReturnedBytes(&tx); !errors.Is(err, kv.ErrTooLarge) || estimateErr != nil {
		t.Errorf("skipping all keys in a write: %v, and in its estimate: %v", err, estimateErr)
	}
	mustCost(t, m, tx, 0)
}

// The nodes of a cluster trim at different times, so the count must not depend on it.
func TestPastRangeCountsTheKeysThatItSkips(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.mustTxn(put("compacted", ""), put("deleted", ""), put("kept", ""))
	oldest := m.mustTxn(del("compacted")).Revision
	rev := m.mustTxn(del("deleted")).Revision
	m.mustTxn(put("newer", ""), put("passing", ""))
	m.mustTxn(del("passing"))
	m.apply(EncodeCompact(oldest))
	const visited = command.PastCost + 4
	past := query(0, kv.Query{Revision: rev})
	for _, past.Reverse = range []bool{false, true} {
		for extra, want := range []error{nil, kv.ErrTooLarge} {
			filler := slices.Repeat([]kv.Cond{{Key: "kept", Target: kv.CondVersion, Op: kv.CmpGreater}}, command.MaxVisitedKeys-visited+extra)
			if _, err := m.txn(kv.Txn{If: filler, Then: []kv.Op{past}}); !errors.Is(err, want) {
				t.Errorf("reverse %t, %d keys too many: %v", past.Reverse, extra, err)
			}
		}
		if _, err := m.Trim(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
}

func TestReadStopsWhenItsClientLeaves(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.mustTxn(put("a", ""))
	left, cancel := context.WithCancel(t.Context())
	cancel()
	for _, revs := range [][2]kv.Revision{{0, 0}, {1, 0}, {0, 1}} { // at revision 1, the range only skips keys
		tx := kv.Txn{Then: []kv.Op{query(0, kv.Query{Revision: revs[0], CountOnly: true})}}
		if _, err := m.ViewContext(left, tx, revs[1], nil); !errors.Is(err, context.Canceled) {
			t.Errorf("revisions %d: %v", revs, err)
		}
	}
}

func TestEstimatesSeeNestedOperationsAndThePast(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	const size = 100_000
	value := strings.Repeat("v", size)
	m.mustTxn(put("a", value), put("b", value))
	m.mustTxn(del("a"))
	for _, c := range []struct {
		op     kv.Op
		values int64
	}{
		{kv.Op{Kind: kv.OpGet, Key: "b"}, 1},
		{kv.Op{Kind: kv.OpDeleteRange, Previous: true}, 1},
		{query(0, kv.Query{Revision: 2}), 2},
		{query(math.MaxInt, kv.Query{SortBy: kv.SortVersion}), 1},
		{query(0, kv.Query{CountOnly: true}), 0},
	} {
		tx := kv.Txn{Then: []kv.Op{nested(kv.Txn{Else: []kv.Op{c.op}})}}
		returned, err := m.ReturnedBytes(&tx)
		if cost := mustCost(t, m, tx, 0); err != nil || returned/size != c.values || cost.DiskBytes/size != c.values {
			t.Errorf("%s: returns %d bytes and costs %+v: %v", command.Describe(mustEncode(t, tx)), returned, cost, err)
		}
	}
	if c := MaxCost(kv.Txn{Then: []kv.Op{nested(kv.Txn{Else: []kv.Op{put("a", value)}})}}); c.GrowthBytes < size {
		t.Errorf("a nested put costs %+v", c)
	}
}
