package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/long"
)

func TestRevisionsAndAttributes(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	r := m.mustTxn(kv.Op{Kind: kv.OpPut, Key: "a", Value: []byte("1"), ContentType: "text/plain"})
	if r.Revision != 2 || !r.Ops[0].Created || r.Ops[0].ModRevision != 2 {
		t.Fatalf("first put: %+v", r)
	}
	if r := m.mustTxn(put("a", "1")); r.Revision != 3 || r.Ops[0].Created {
		t.Fatalf("an identical put is a change: %+v", r)
	}
	it, rev, err := m.Get("a", 0)
	if err != nil || rev != 3 || it.CreateRevision != 2 || it.ModRevision != 3 || it.Version != 2 || it.ContentType != "" {
		t.Fatalf("%+v at %d: %v", it, rev, err)
	}
	if r := m.mustTxn(del("nothing")); r.Revision != 3 || r.Ops[0].Deleted != 0 {
		t.Fatalf("a delete of nothing: %+v", r)
	}
	if r := m.mustTxn(put("n", "x"), del("n")); r.Revision != 3 {
		t.Fatalf("made and deleted in one transaction is no change: %+v", r)
	}
	if r := m.mustTxn(put("a", "x"), put("a", "y"), put("b", "z")); r.Revision != 4 {
		t.Fatalf("%+v", r)
	}
	if it, _, _ := m.Get("a", 0); it.Version != 3 || string(it.Value) != "y" {
		t.Fatalf("several changes are one: %+v", it)
	}
	if r := m.mustTxn(del("a"), put("a", "w")); r.Revision != 5 {
		t.Fatalf("%+v", r)
	}
	if it, _, _ := m.Get("a", 0); it.Version != 4 || it.CreateRevision != 2 {
		t.Fatalf("deleted and made again in one transaction: %+v", it)
	}
	m.mustTxn(del("a"))
	if _, rev, err := m.Get("a", 0); !errors.Is(err, kv.ErrNotFound) || rev != 6 {
		t.Fatalf("%d %v", rev, err)
	}
	m.mustTxn(put("a", "new"))
	if it, _, _ := m.Get("a", 0); it.Version != 1 || it.CreateRevision != 7 {
		t.Fatalf("made again: %+v", it)
	}
	for rev, want := range map[kv.Revision]string{2: "1", 4: "y", 5: "w", 7: "new"} {
		if it, at, err := m.Get("a", rev); err != nil || string(it.Value) != want || at != rev {
			t.Errorf("at %d: %q, %v", rev, it.Value, err)
		}
	}
	if _, _, err := m.Get("a", 8); !errors.Is(err, kv.ErrInvalidArgument) {
		t.Errorf("the future: %v", err)
	}
	m.checkDigest()
}

func TestConditions(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.mustTxn(put("k", "v"))
	m.mustTxn(put("k", "w"))
	cond := func(target kv.CondTarget, op kv.CondOp, n uint64) kv.Cond {
		return kv.Cond{Key: "k", Target: target, Op: op, Number: n}
	}
	for _, c := range []struct {
		name string
		cond kv.Cond
		want bool
	}{
		{"mod equal", cond(kv.CondModRevision, kv.CmpEqual, 3), true},
		{"mod differs", cond(kv.CondModRevision, kv.CmpEqual, 2), false},
		{"mod greater", cond(kv.CondModRevision, kv.CmpGreater, 2), true},
		{"create", cond(kv.CondCreateRevision, kv.CmpLessEqual, 2), true},
		{"version", cond(kv.CondVersion, kv.CmpGreaterEqual, 3), false},
		{"version not", cond(kv.CondVersion, kv.CmpNotEqual, 1), true},
		{"exists", cond(kv.CondExists, kv.CmpEqual, 1), true},
		{"exists not", cond(kv.CondExists, kv.CmpEqual, 0), false},
		{"value", kv.Cond{Key: "k", Target: kv.CondValue, Op: kv.CmpEqual, Value: []byte("w")}, true},
		{"value differs", kv.Cond{Key: "k", Target: kv.CondValue, Op: kv.CmpEqual, Value: []byte("v")}, false},
		{"absent is revision 0", kv.Cond{Key: "x", Target: kv.CondModRevision, Op: kv.CmpEqual}, true},
		{"absent less", kv.Cond{Key: "x", Target: kv.CondVersion, Op: kv.CmpLess, Number: 1}, true},
		{"no value equals absent", kv.Cond{Key: "x", Target: kv.CondValue, Op: kv.CmpEqual}, false},
	} {
		r, err := m.txn(kv.Txn{If: []kv.Cond{c.cond}, Then: []kv.Op{{Kind: kv.OpGet, Key: "k"}}, Else: nil})
		if err != nil || r.Succeeded != c.want || r.Revision != 3 {
			t.Errorf("%s: %+v, %v", c.name, r, err)
		}
		if !c.want && c.cond.Key == "k" && r.FailedRevision != 3 {
			t.Errorf("%s: failed revision %d", c.name, r.FailedRevision)
		}
	}
	r, err := m.txn(kv.Txn{If: []kv.Cond{cond(kv.CondExists, kv.CmpEqual, 0)}, Then: []kv.Op{put("k", "then")}, Else: []kv.Op{put("k", "else")}})
	if err != nil || r.Succeeded || r.Revision != 4 {
		t.Fatalf("%+v, %v", r, err)
	}
	if it, _, _ := m.Get("k", 0); string(it.Value) != "else" {
		t.Fatalf("%q", it.Value)
	}
}

// A number that was stored with the newline of echo is rejected. The error names the cause and the remedy.
func TestIncrOfALine(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.apply(EncodeInit("c", "sett", kv.ClusterSettings{MaxValueBytes: 100}))
	m.mustTxn(put("n", "5\n"))
	_, err := m.txn(kv.Txn{Then: []kv.Op{{Kind: kv.OpIncr, Key: "n", By: 1}}})
	if !errors.Is(err, kv.ErrConflict) || !strings.Contains(err.Error(), "it ends in a newline; store it without one") {
		t.Errorf("%v", err)
	}
}

func TestIncrAppendTouch(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.apply(EncodeInit("c", "sett", kv.ClusterSettings{MaxValueBytes: 300 << 10}))
	incr := func(by int64) kv.Op { return kv.Op{Kind: kv.OpIncr, Key: "n", By: by} }
	if r := m.mustTxn(incr(5)); r.Ops[0].Number != 5 || !r.Ops[0].Created {
		t.Fatalf("%+v", r)
	}
	if r := m.mustTxn(incr(-7)); r.Ops[0].Number != -2 {
		t.Fatalf("%+v", r)
	}
	for _, c := range []struct {
		start string
		by    int64
	}{{"x", 1}, {"", 1}, {" 1", 1}, {"1.0", 1}, {strconv.Itoa(math.MaxInt64), 1}, {strconv.Itoa(math.MinInt64), -1}, {"9223372036854775808", 1}, {"-1", math.MinInt64}} {
		m.mustTxn(put("n", c.start))
		before := m.Info().Revision
		if _, err := m.txn(kv.Txn{Then: []kv.Op{put("other", "x"), incr(c.by)}}); !errors.Is(err, kv.ErrConflict) {
			t.Errorf("incr of %q by %d: %v", c.start, c.by, err)
		}
		if m.Info().Revision != before {
			t.Errorf("a failing operation changed something")
		}
	}
	big := bytes.Repeat([]byte("0123456789"), 15_000) // in pieces
	m.mustTxn(kv.Op{Kind: kv.OpPut, Key: "b", Value: big, ContentType: "text/x", TTL: time.Hour})
	m.mustTxn(kv.Op{Kind: kv.OpAppend, Key: "b", Value: []byte("tail")})
	it, _, err := m.Get("b", 0)
	if err != nil || !bytes.Equal(it.Value, append(slices.Clone(big), "tail"...)) || it.ContentType != "text/x" || it.ExpiresAt.IsZero() {
		t.Fatalf("append: %d bytes, %q, %v, %v", len(it.Value), it.ContentType, it.ExpiresAt, err)
	}
	if _, err := m.txn(kv.Txn{Then: []kv.Op{{Kind: kv.OpAppend, Key: "b", Value: bytes.Repeat(big, 1)}}}); err != nil {
		t.Fatal(err)
	}
	if _, err := m.txn(kv.Txn{Then: []kv.Op{{Kind: kv.OpAppend, Key: "b", Value: big}}}); !errors.Is(err, kv.ErrTooLarge) {
		t.Fatalf("beyond max-value-bytes: %v", err)
	}
	if _, err := m.txn(kv.Txn{Then: []kv.Op{{Kind: kv.OpTouch, Key: "absent", TTL: time.Second}}}); !errors.Is(err, kv.ErrNotFound) {
		t.Fatal(err)
	}
	before, _, _ := m.Get("b", 0)
	r := m.mustTxn(kv.Op{Kind: kv.OpTouch, Key: "b", TTL: 2 * time.Hour})
	after, _, err := m.Get("b", 0)
	if err != nil || after.ModRevision != r.Revision || after.Version != before.Version+1 || !after.ExpiresAt.After(before.ExpiresAt) || !bytes.Equal(after.Value, before.Value) {
		t.Fatalf("touch: %v %v", after.ExpiresAt, err)
	}
	m.mustTxn(put("b", "small"))
	if it, _, err := m.Get("b", 0); err != nil || string(it.Value) != "small" || !it.ExpiresAt.IsZero() {
		t.Fatalf("%q %v", it.Value, err)
	}
	if it, _, err := m.Get("b", r.Revision); err != nil || !bytes.Equal(it.Value, after.Value) {
		t.Fatalf("pieces of the past: %v", err)
	}
	m.checkDigest()
	m.restart()
	m.checkDigest()
}

func TestTransactionLimit(t *testing.T) {
	long.Test(t)
	m := newMachine(t)
	ops := make([]kv.Op, kv.MaxTouchedKeys+1)
	for i := range ops {
		ops[i] = put(fmt.Sprintf("key-%06d", i), "v")
	}
	if _, err := encodeTxn(kv.Txn{Then: ops}, 0); !errors.Is(err, kv.ErrTooLarge) {
		t.Fatalf("%v", err)
	}
	// At the limit it is one revision, in several parts on disk.
	if r := m.mustTxn(ops[:20_000]...); r.Revision != 2 || len(r.Ops) != 20_000 {
		t.Fatalf("revision %d, %d results", r.Revision, len(r.Ops))
	}
	m.checkDigest()
	m.restart()
	if i := m.Info(); i.Keys != 20_000 || i.Revision != 2 {
		t.Fatalf("%+v", i)
	}
	m.checkDigest()
}

// The size of a transaction's result is bounded, and the bound is lower if the transaction writes.
func TestReturnedValuesAreBounded(t *testing.T) {
	long.Test(t)
	m := newMachine(t)
	m.apply(EncodeInit("c", "sett", kv.ClusterSettings{MaxValueBytes: 8 << 20}))
	var dels, gets []kv.Op
	for i := range 9 {
		key := fmt.Sprint(i)
		m.mustTxn(kv.Op{Kind: kv.OpPut, Key: key, Value: make([]byte, 8<<20)})
		dels = append(dels, kv.Op{Kind: kv.OpDelete, Key: key, Previous: true})
		gets = append(gets, kv.Op{Kind: kv.OpGet, Key: key})
	}
	if _, err := m.View(kv.Txn{Then: gets}, 0, nil); !errors.Is(err, kv.ErrTooLarge) {
		t.Errorf("72 MiB of values read: %v", err)
	}
	if r, err := m.View(kv.Txn{Then: gets[:8]}, 0, nil); err != nil || len(r.Ops) != 8 || len(r.Ops[7].Item.Value) != 8<<20 {
		t.Errorf("64 MiB of values read: %v", err)
	}
	if _, err := m.txn(kv.Txn{Then: dels[:2]}); !errors.Is(err, kv.ErrTooLarge) {
		t.Errorf("16 MiB of previous values: %v", err)
	}
	if r := m.mustTxn(dels[0]); len(r.Ops[0].Previous.Value) != 8<<20 {
		t.Errorf("%+v", r.Ops[0].Deleted)
	}
}

// A range delete removes as many keys as its limit allows and no more. Invariant (bounded apply): all ranges of a
// transaction share one bound.
func TestRangeLimits(t *testing.T) {
	long.Test(t)
	m := newMachine(t)
	for i := 0; i < kv.MaxTouchedKeys; i += 20_000 {
		ops := make([]kv.Op, 20_000)
		for j := range ops {
			ops[j] = put(fmt.Sprintf("k%06d", i+j), "v")
		}
		m.mustTxn(ops...)
	}
	all := kv.Op{Kind: kv.OpDeleteRange, Range: kv.PrefixRange("k")}
	m.mustTxn(put("k-one-more", "v"))
	var e *kv.Error
	if _, err := m.txn(kv.Txn{Then: []kv.Op{put("x", "v"), all}}); !errors.As(err, &e) || e.Code != kv.CodeTooLarge || m.Info().Keys != kv.MaxTouchedKeys+1 {
		t.Fatalf("%d keys: %v", m.Info().Keys, err)
	}
	page := all
	page.Limit = 1
	if r := m.mustTxn(page); r.Ops[0].Deleted != 1 || !r.Ops[0].More {
		t.Fatalf("a page: %+v", r.Ops[0])
	}
	reads := make([]kv.Op, 11)
	for i := range reads {
		reads[i] = kv.Op{Kind: kv.OpRange, Range: all.Range, Limit: kv.MaxRangeLimit, KeysOnly: true}
	}
	if _, err := m.txn(kv.Txn{Then: reads}); !errors.As(err, &e) || e.Code != kv.CodeTooLarge {
		t.Fatalf("eleven reads of ten thousand keys: %v", err)
	}
	if r := m.mustTxn(all); r.Ops[0].Deleted != kv.MaxTouchedKeys || m.Info().Keys != 0 {
		t.Fatalf("%+v", r.Ops[0])
	}
	m.checkDigest()
	m.restart()
	m.checkDigest()
}

// A delete loads only values that are stored in their records.
func TestDeleteNeedsNoValues(t *testing.T) {
	long.Test(t)
	m := newMachine(t)
	value := bytes.Repeat([]byte("x"), mvcc.PieceBytes)
	for i := range 10 {
		ops := make([]kv.Op, 100)
		for j := range ops {
			ops[j] = kv.Op{Kind: kv.OpPut, Key: fmt.Sprintf("k%04d", i*100+j), Value: value}
		}
		m.mustTxn(ops...)
	}
	b, err := m.newBatch()
	if err != nil {
		t.Fatal(err)
	}
	defer b.close()
	tx := kv.Txn{Then: []kv.Op{{Kind: kv.OpDeleteRange, Range: kv.PrefixRange("k0")}}}
	for i := range 500 {
		tx.Then = append(tx.Then, del(fmt.Sprintf("k%04d", 500+i)))
	}
	if _, err := beginTxn(&m.state, b.view, &tx, &m.metadata.settings).run(&tx); err != nil {
		t.Fatal(err)
	}
	held := 0
	for _, s := range b.view.slots {
		held += len(s.cur.Value)
	}
	if len(b.view.slots) != 1000 || held != 0 {
		t.Errorf("%d keys, %d bytes of old values held", len(b.view.slots), held)
	}
}

// The cost of an append does not depend on the size of the value.
func TestAppendsSharePieces(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	want := bytes.Repeat([]byte("0123456789"), 800_000)
	first := m.mustTxn(kv.Op{Kind: kv.OpPut, Key: "log", Value: want}).Revision
	var last kv.Revision
	for i := range 64 {
		line := bytes.Repeat([]byte{byte(i)}, 1+i*40)
		want = append(want, line...)
		last = m.mustTxn(kv.Op{Kind: kv.OpAppend, Key: "log", Value: line}).Revision
	}
	if h := m.state.History; h > 64*2*mvcc.PieceBytes {
		t.Errorf("64 small appends to 8 MB have left %d bytes of history", h)
	}
	m.restart()
	for _, c := range []struct {
		rev  kv.Revision
		want []byte
	}{{first, want[:8_000_000]}, {first + 1, want[:8_000_001]}, {last, want}} {
		if it, _, err := m.Get("log", c.rev); err != nil || !bytes.Equal(it.Value, c.want) {
			t.Errorf("revision %d: %d bytes, want %d (%v)", c.rev, len(it.Value), len(c.want), err)
		}
	}
}
