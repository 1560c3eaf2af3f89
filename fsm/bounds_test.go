package fsm

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"
	"unsafe"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/long"
)

// TestFollowerReplaysBundledEntries delivers a big value, a touch of it and an append to it at once, as to a follower
// that was down.
func TestFollowerReplaysBundledEntries(t *testing.T) {
	t.Parallel()
	value := bytes.Repeat([]byte("0123456789abcdef"), long.Size(5<<13, 5<<16))
	ops := []kv.Op{
		{Kind: kv.OpPut, Key: "k", Value: value}, {Kind: kv.OpTouch, Key: "k", TTL: time.Hour}, {Kind: kv.OpAppend, Key: "k", Value: []byte("+")},
		{Kind: kv.OpTouch, Key: "k", TTL: time.Minute}, {Kind: kv.OpDelete, Key: "k"}, {Kind: kv.OpAppend, Key: "k", Value: []byte("again")},
	}
	leader, follower := newMachine(t), newMachine(t)
	for _, op := range ops {
		leader.mustTxn(op)
	}
	for n := 1; n <= len(ops); n++ { // entries per delivery
		follower = newMachine(t)
		for part := range slices.Chunk(leader.log[1:], n) {
			follower.ApplyBatch(part)
		}
		if got, want := follower.Digest(), leader.Digest(); got != want {
			t.Errorf("%d entries at once: %+v, one by one: %+v", n, got, want)
		}
		if it, _, err := follower.Get("k", 4); err != nil || !bytes.Equal(it.Value, append(value[:len(value):len(value)], '+')) {
			t.Errorf("%d entries at once: %d bytes at revision 4: %v", n, len(it.Value), err)
		}
	}
}

// Only the process that proposed an entry waits for its results, and results can be big.
func TestResultsAreBuiltForTheProposer(t *testing.T) {
	long.Test(t)
	const size = 4 << 20
	m := newMachine(t)
	m.apply(EncodeInit("c", "sett", kv.ClusterSettings{MaxValueBytes: size}))
	m.mustTxn(kv.Op{Kind: kv.OpPut, Key: "big", Value: make([]byte, size)})
	var logs []Log
	for i := range 40 {
		tx := kv.Txn{Then: []kv.Op{put("small", "x"), {Kind: kv.OpGet, Key: "big"}}}
		if i%2 == 1 {
			tx.Once = kv.Idempotency{Key: fmt.Sprint(i)}
		}
		cmd, err := encodeTxn(tx, 0)
		if err != nil {
			t.Fatal(err)
		}
		logs = append(logs, m.entry(0, cmd))
	}
	held := func(results [][]Result) (bytes, unknown int) {
		for _, rs := range results {
			for _, r := range rs {
				switch {
				case r.Err != nil && r.Err.Outcome == kv.OutcomeUnknown:
					unknown++
				case r.Err != nil:
					t.Errorf("%v", r.Err)
				case len(r.Txn.Ops) == 2:
					bytes += len(r.Txn.Ops[1].Item.Value)
				}
			}
		}
		return bytes, unknown
	}
	follower := newMachineOf(t, testOrigin+1)
	follower.ApplyBatch(m.log[1:3])
	if n, unknown := held(follower.ApplyBatch(logs)); n != 0 || unknown != 0 {
		t.Errorf("a follower holds %d bytes of results, %d are unknown", n, unknown)
	}
	n, unknown := held(m.ApplyBatch(logs))
	if n < maxResponseBytes || n > maxResponseBytes+2*size || unknown != len(logs)-n/size {
		t.Errorf("the leader holds %d bytes of results, %d of %d are unknown", n, unknown, len(logs))
	}
	if got, want := follower.dump(), m.dump(); got != want {
		t.Errorf("they differ:\n%s", firstDifference(got, want))
	}
	// The idempotency key still returns the result that was dropped.
	if r, err := m.txn(kv.Txn{Then: []kv.Op{put("small", "x"), {Kind: kv.OpGet, Key: "big"}}, Once: kv.Idempotency{Key: "39"}}); err != nil || !r.Replayed || len(r.Ops[1].Item.Value) != size {
		t.Errorf("%+v", err)
	}
}

// Nodes remove deleted keys at different times, so deleted keys must not count towards the limits of a transaction.
func TestDeletedKeysDontCount(t *testing.T) {
	long.Test(t)
	m := newMachine(t)
	for i := range 3 {
		ops := make([]kv.Op, 60_000)
		for j := range ops {
			ops[j] = put(fmt.Sprintf("k%d/%06d", i, j), "v")
		}
		m.mustTxn(ops...)
		m.mustTxn(kv.Op{Kind: kv.OpDeleteRange, Range: kv.PrefixRange("k")})
	}
	m.mustTxn(put("k9", "last"))
	tx := kv.Txn{Then: []kv.Op{put("x", "v")}}
	for range 100 {
		tx.Then = append(tx.Then, kv.Op{Kind: kv.OpRange, Range: kv.PrefixRange("k"), Limit: 10})
	}
	if r, err := m.txn(tx); err != nil || len(r.Ops[100].Items) != 1 {
		t.Errorf("%+v", err)
	}
}

// TestLongestKeys changes and deletes keys of the greatest length with various bytes, because the history escapes some
// bytes.
func TestLongestKeys(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	for _, b := range []string{"\x00", "k", "\xff"} {
		key := strings.Repeat(b, kv.MaxKeyBytesBound)
		m.mustTxn(put(key, "1"))
		m.mustTxn(put(key, "2"))
		if it, _, err := m.Get(key, m.state.Rev-1); err != nil || string(it.Value) != "1" {
			t.Errorf("the past of %d times %q: %q, %v", len(key), b, it.Value, err)
		}
		if r := m.mustTxn(kv.Op{Kind: kv.OpDeleteRange, Range: kv.Range{Start: key, End: key + "\x00"}}); r.Ops[0].Deleted != 1 {
			t.Errorf("%+v", r)
		}
		if _, err := encodeTxn(kv.Txn{Then: []kv.Op{put(key+b, "")}}, 0); !errors.Is(err, kv.ErrTooLarge) {
			t.Errorf("a longer key: %v", err)
		}
	}
	m.restart()
	m.checkDigest()
}

// A transaction that EncodeTxn accepts must be applicable, or it would stop every node. A command holds whole
// milliseconds.
func TestEncodedTransactionsApply(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.mustTxn(put("k", ""))
	for _, ttl := range []time.Duration{1, time.Millisecond - 1, time.Millisecond, time.Millisecond + 1, command.MaxTTL, command.MaxTTL + 1} {
		for _, kind := range []kv.OpKind{kv.OpPut, kv.OpTouch} {
			cmd, err := encodeTxn(kv.Txn{Then: []kv.Op{{Kind: kind, Key: "k", TTL: ttl}}}, 0)
			if err == nil {
				m.apply(cmd)
			}
			if ok := ttl == time.Millisecond || ttl == command.MaxTTL; ok != (err == nil) {
				t.Errorf("kind %v with a ttl of %v: %v", kind, ttl, err)
			}
		}
	}
}

// The outcome of a dropped response is unknown, even if the result contained only an empty value.
func TestDroppedResponseIsNoAbsentKey(t *testing.T) {
	t.Parallel()
	const size = 8 << 20
	m := newMachine(t)
	m.apply(EncodeInit("c", "sett", kv.ClusterSettings{MaxValueBytes: size}))
	m.mustTxn(put("big", strings.Repeat("v", size)), put("empty", ""))
	var logs []Log
	for range maxResponseBytes / size {
		logs = append(logs, m.entry(0, mustTxnCommand(t, put("w", ""), kv.Op{Kind: kv.OpGet, Key: "big"})))
	}
	logs = append(logs, m.entry(0, mustTxnCommand(t, kv.Op{Kind: kv.OpDelete, Key: "empty", Previous: true})))
	results := m.ApplyBatch(logs)
	if r := results[len(logs)-1][0]; r.Err == nil || r.Err.Outcome != kv.OutcomeUnknown {
		t.Errorf("%+v", r)
	}
}

// Keys without values, and results of operations that return nothing, take memory too.
func TestResponsesWithoutValuesAreBounded(t *testing.T) {
	long.Test(t)
	m := newMachine(t)
	keys := make([]kv.Op, kv.MaxRangeLimit)
	for i := range keys {
		keys[i] = put(fmt.Sprintf("%04x", i), "")
	}
	m.mustTxn(keys...)
	lists := slices.Repeat([]kv.Op{{Kind: kv.OpRange, Limit: len(keys), KeysOnly: true}}, 9)
	for name, ops := range map[string][]kv.Op{"lists": append(lists, put("x", "")), "deletes": slices.Repeat([]kv.Op{del("none")}, 90_000)} {
		cmd := mustTxnCommand(t, ops...)
		var held, most uintptr
		unknown := 0
		for _, r := range m.apply(slices.Repeat([][]byte{cmd}, 20)...) {
			if r.Err != nil && r.Err.Outcome == kv.OutcomeUnknown {
				unknown++
			}
			one := uintptr(cap(r.Txn.Ops)) * unsafe.Sizeof(kv.OpResult{})
			for _, o := range r.Txn.Ops {
				one += uintptr(cap(o.Items)) * unsafe.Sizeof(kv.Item{})
			}
			held, most = held+one, max(most, one)
		}
		if held > maxResponseBytes+most || held < maxResponseBytes/2 || unknown == 0 {
			t.Errorf("%s: the results take %d bytes, %d of 20 are unknown", name, held, unknown)
		}
	}
}

// Keys without values count as returned bytes, because an idempotency key makes the cluster store them.
func TestReturnedBytesIncludeAttributes(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.apply(EncodeInit("c", "sett", kv.ClusterSettings{MaxValueBytes: 1 << 20}))
	ops := make([]kv.Op, 2000)
	for i := range ops {
		ops[i] = kv.Op{Kind: kv.OpPut, Key: fmt.Sprint(i), ContentType: strings.Repeat("t", command.MaxContentTypeBytes)}
	}
	m.mustTxn(ops...)
	for _, keysOnly := range []bool{false, true} {
		if _, err := m.txn(kv.Txn{Then: []kv.Op{put("w", ""), {Kind: kv.OpRange, Limit: len(ops), KeysOnly: keysOnly}}}); !errors.Is(err, kv.ErrTooLarge) {
			t.Errorf("2 MiB of content types, keys only %v: %v", keysOnly, err)
		}
	}
}

// One delivery may hold many small commands with big results. The changes of the batch must not exceed their bound.
func TestDeliveryIsBounded(t *testing.T) {
	long.Test(t)
	m := newMachine(t)
	w, err := m.Watch(kv.Watch{Range: kv.PrefixRange("none")})
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	m.mustTxn(put("big", strings.Repeat("v", mvcc.PieceBytes-1000)))
	b, err := m.newBatch()
	if err != nil {
		t.Fatal(err)
	}
	defer b.close()
	committed := 0
	for i := range 1000 {
		ops := []kv.Op{{Kind: kv.OpGet, Key: "big"}}
		if i >= 500 {
			ops = []kv.Op{{Kind: kv.OpAppend, Key: "big", Value: []byte("x")}}
		}
		cmd, err := encodeTxn(kv.Txn{Then: ops, Once: kv.Idempotency{Key: fmt.Sprint(i)}}, 0)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := b.respond(cmd, false); err != nil {
			t.Fatal(err)
		}
		gathered := int(m.state.ResultBytes) - committed
		if gathered > m.batchBytes+mvcc.PieceBytes {
			t.Fatalf("after %d commands the stored results take %d bytes", i+1, gathered)
		}
		if b.full() {
			if err := b.flush(); err != nil {
				t.Fatal(err)
			}
			committed = int(m.state.ResultBytes)
		}
	}
}

// A batch keeps only the pieces of big values that it will write, because only those count towards its size. A
// transaction with a thousand appends creates the last piece a thousand times.
func TestReplacedPiecesTakeNoMemory(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.mustTxn(put("k", strings.Repeat("v", mvcc.PieceBytes-2000)))
	appends := make([]kv.Op, 1000)
	for i := range appends {
		appends[i] = kv.Op{Kind: kv.OpAppend, Key: "k", Value: []byte("+")}
	}
	big := strings.Repeat("v", 3*mvcc.PieceBytes)
	b, err := m.newBatch()
	if err != nil {
		t.Fatal(err)
	}
	defer b.close()
	for name, ops := range map[string][]kv.Op{
		"appends":             appends,
		"put again":           {put("k", big), put("k", "small")},
		"made and deleted":    {put("new", big), del("new")},
		"appended and failed": {put("k", big), appends[0], {Kind: kv.OpIncr, Key: "k"}},
	} {
		if _, err := b.respond(mustTxnCommand(t, ops...), false); err != nil {
			t.Fatal(err)
		}
		kept := 0
		for _, piece := range b.view.image.Fresh {
			kept += len(piece)
		}
		if kept > b.w.Bytes() {
			t.Errorf("%s: pieces of %d bytes are kept, %d bytes are to be written", name, kept, b.w.Bytes())
		}
	}
}

// A session that renews its key every second must not use up the retained bytes of the history, nor increase the size
// of the data that the store needs.
func TestTouchedValueCountsOnce(t *testing.T) {
	t.Parallel()
	const size = 1 << 20
	m := newMachine(t)
	m.mustTxn(put("k", strings.Repeat("v", size)))
	for range 100 {
		m.mustTxn(kv.Op{Kind: kv.OpTouch, Key: "k", TTL: time.Hour})
	}
	if needed, written := m.needed(), m.state.Written; needed > size+size/10 || written > size+size/10 {
		t.Errorf("one value of 1 MiB and 50 touches: needed %d bytes, written %d", needed, written)
	}
	m.mustTxn(del("k"))
	if s := m.state; s.Live != 0 || s.History < size || s.History > size+size/10 {
		t.Errorf("after the delete: %d bytes live, history %d", s.Live, s.History)
	}
	m.apply(EncodeCompact(m.state.Rev))
	if _, err := m.Trim(context.Background()); err != nil || m.state.History != 0 {
		t.Errorf("after all was trimmed the history takes %d bytes, %v", m.state.History, err)
	}
}

// Reads of the status must not wait for entries that are being applied, because that may never end on a hung disk.
func TestStatusDoesNotWait(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.mustTxn(put("k", ""))
	want := m.Digest()
	m.mu.Lock() // as ApplyBatch does
	defer m.mu.Unlock()
	reported := make(chan kv.Digest)
	go func() {
		m.Applied()
		reported <- m.Digest()
	}()
	select {
	case got := <-reported:
		if got != want || got.Revision != 2 {
			t.Errorf("%+v, want %+v", got, want)
		}
	case <-time.After(10 * time.Second):
		t.Error("it waits")
	}
}

// Taking a job from the front of a queue skips the jobs that were taken in the same batch, so a batch must end before
// it contains many.
func TestPopsAreCheap(t *testing.T) {
	m := newMachine(t)
	ops := make([]kv.Op, 1000)
	for i := range ops {
		ops[i] = put(fmt.Sprintf("%04d", i), "")
	}
	m.mustTxn(ops...)
	m.batchBytes = math.MaxInt
	b, err := m.newBatch()
	if err != nil {
		t.Fatal(err)
	}
	defer b.close()
	pop := mustTxnCommand(t, kv.Op{Kind: kv.OpDeleteRange, Limit: 1})
	pops := 0
	for ; !b.full() && pops < len(ops); pops++ {
		if _, err := b.respond(pop, false); err != nil {
			t.Fatal(err)
		}
	}
	if pops > 100 {
		t.Errorf("a batch holds %d pops", pops)
	}
}

// A command may have thousands of ranges. Each of them must skip only a few keys that the same delivery has deleted, or
// looked up without finding them.
func TestRangesPassFewAbsentKeys(t *testing.T) {
	t.Parallel()
	ops := func(fn func(key string) kv.Op) (ops []kv.Op) {
		for i := range 1000 {
			ops = append(ops, fn(fmt.Sprintf("q/%04d", i)))
		}
		return ops
	}
	puts := ops(func(key string) kv.Op { return put(key, "v") })
	dels := ops(del)
	look := kv.Op{Kind: kv.OpRange, Range: kv.PrefixRange("q/"), Limit: 1}
	for name, cmds := range map[string][][]kv.Op{
		"deleted":                     {puts, dels, {look}},
		"deleted one by one":          append(append([][]kv.Op{puts}, slices.Collect(slices.Chunk(dels, 1))...), []kv.Op{look}),
		"looked for":                  {dels, {look}},
		"looked for by the same":      {append(dels[:len(dels):len(dels)], look)},
		"made and deleted in one":     {append(puts[:len(puts):len(puts)], dels...), {look}},
		"looked for between two ones": {{look}, dels, {look}},
	} {
		m := newMachine(t)
		b, err := m.newBatch()
		if err != nil {
			t.Fatal(err)
		}
		for _, ops := range cmds {
			if _, err := b.applyEntry(m.entry(0, mustTxnCommand(t, append(ops[:len(ops):len(ops)], put("x", ""))...))); err != nil {
				t.Fatal(err)
			}
		}
		if n := b.view.sorted.Len(); n > maxDeleted+1 {
			t.Errorf("%s: the next range steps over %d keys", name, n)
		}
		b.close()
	}
}

// Badger cannot split a table between two versions of one key, so the history of a key must lie under many keys.
func TestHotKeyMakesNoBigTable(t *testing.T) {
	long.Test(t)
	m, value := newMachine(t), bytes.Repeat([]byte("v"), mvcc.InlineBytes)
	for range 100 {
		m.applyPuts(1000, func() string { return "hot" }, value)
		m.log = nil
	}
	if err := m.store.Engine().Compact(context.Background()); err != nil {
		t.Fatal(err)
	}
	if b := m.biggestTable(); b > 32<<20 {
		t.Errorf("50 MB of history on one key have made a table of %d bytes", b)
	}
}

func (m *machine) biggestTable() (size int64) {
	tables, err := filepath.Glob(filepath.Join(m.dir, "gen-*", "db", "*.sst"))
	if err != nil {
		m.t.Fatal(err)
	}
	for _, t := range tables {
		if info, err := os.Stat(t); err == nil {
			size = max(size, info.Size())
		}
	}
	return size
}

// Transactions that change nothing write nothing, but the keys that they have read still take memory.
func TestNoChangesTakeNoMemory(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	b, err := m.newBatch()
	if err != nil {
		t.Fatal(err)
	}
	defer b.close()
	for i := range 5 {
		ops := make([]kv.Op, 10_000)
		for j := range ops {
			ops[j] = del(fmt.Sprintf("%d/%d", i, j))
		}
		l := m.entry(0, mustTxnCommand(t, ops...))
		if _, err := b.applyEntry(l); err != nil {
			t.Fatal(err)
		}
	}
	if n := len(b.view.slots); n > maxSlots {
		t.Errorf("a batch holds %d keys", n)
	}
}

// On a disk that is nearly full, a delete is admitted by the size of its writes to the write-ahead log and to a table.
func TestDeletedBytes(t *testing.T) {
	long.Test(t)
	for _, size := range []int{0, 400, 100_000} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			m := newMachine(t)
			const keys = 500
			for i := range keys {
				m.mustTxn(put(fmt.Sprintf("key/%04d", i), strings.Repeat("v", size)))
			}
			ops := []kv.Op{{Kind: kv.OpDeleteRange, Range: kv.Range{Start: "key/0100"}}}
			for i := range 100 {
				ops = append(ops, del(fmt.Sprintf("key/%04d", i)))
			}
			want, err := m.DeletedBytes(kv.Txn{Then: ops})
			if err != nil {
				t.Fatal(err)
			}
			_, before := m.store.Engine().Sizes()
			if r := m.mustTxn(ops...); r.Ops[0].Deleted != keys-100 {
				t.Fatalf("%+v", r.Ops[0])
			}
			_, after := m.store.Engine().Sizes()
			if wrote := int64(after - before); want < wrote || want > 3*wrote {
				t.Errorf("reckoned with %d bytes, %d were written", want, wrote)
			}
			limited, err := m.DeletedBytes(kv.Txn{Else: []kv.Op{{Kind: kv.OpDeleteRange, Limit: 10}}})
			if err != nil || limited > 1000 {
				t.Errorf("an empty store: %d, %v", limited, err)
			}
		})
	}
}

// TestDeletedBytesOfManyRanges: a transaction that names a range again and again costs the leader no more work than one
// that Apply accepts.
func TestDeletedBytesOfManyRanges(t *testing.T) {
	t.Parallel()
	const keys = 1000
	m := newMachine(t)
	var puts, ops []kv.Op
	for i := range keys {
		puts = append(puts, put(fmt.Sprintf("key/%04d", i), "v"))
		ops = append(ops, kv.Op{Kind: kv.OpDeleteRange, Range: kv.PrefixRange("key/")})
	}
	m.mustTxn(puts...)
	once, err := m.DeletedBytes(kv.Txn{Then: ops[:1]})
	if err != nil {
		t.Fatal(err)
	}
	many, err := m.DeletedBytes(kv.Txn{Then: ops})
	if err != nil || many > once*(kv.MaxTouchedKeys/keys+1) {
		t.Errorf("it counted %d keys: %v", many/(once/keys), err)
	}
	if _, err := m.txn(kv.Txn{Then: ops}); !errors.Is(err, kv.ErrTooLarge) {
		t.Errorf("the transaction: %v", err)
	}
}

// TestReadsAreAdmittedFirst: a read asks for memory before it reads a value, and reads nothing if there is none.
func TestReadsAreAdmittedFirst(t *testing.T) {
	m := newMachine(t)
	const size = 3 << 20
	m.mustTxn(put("big", strings.Repeat("v", size)))
	asked := 0
	admit := func(bytes int) error {
		asked += bytes
		return kv.Errorf(kv.CodeOverloaded, "no memory is left")
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	if _, _, err := m.FSM.Get("big", 0, admit); !errors.Is(err, kv.ErrOverloaded) || asked != size {
		t.Errorf("get: %v after %d bytes", err, asked)
	}
	asked = 0
	if _, err := m.View(kv.Txn{Then: []kv.Op{{Kind: kv.OpRange, Range: kv.PrefixRange("b"), Limit: 1}}}, 0, admit); !errors.Is(err, kv.ErrOverloaded) || asked < size {
		t.Errorf("view: %v after %d bytes", err, asked)
	}
	runtime.ReadMemStats(&after)
	if took := after.TotalAlloc - before.TotalAlloc; took > size {
		t.Errorf("the reads took %d bytes", took)
	}
}

// Long directories of their own must not multiply what a key takes, because one command can delete 64 MiB of keys.
func TestLongDirectoriesTakeLittle(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	ops, keys := make([]kv.Op, 100), 0
	for i := range ops {
		ops[i] = put(fmt.Sprintf("%04d%s/a/b/c", i, strings.Repeat("x", 4000)), "")
		keys += len(ops[i].Key)
	}
	m.mustTxn(ops...)
	if live := m.Info().LiveBytes; live > uint64(keys)*5/4 {
		t.Errorf("%d bytes of keys take %d bytes", keys, live)
	}
	list, _, _, err := m.Usage(request.UsageQuery{Depth: kv.MaxDirectoryLevels, Limit: 10})
	if err != nil || len(list) != 1 || list[0].Keys != uint64(len(ops)) || list[0].Bytes != uint64(keys) {
		t.Errorf("%d bytes in %d keys are counted as %+v: %v", keys, len(ops), list, err)
	}
}

func TestOneBigResponseTakesNoOtherResponseAway(t *testing.T) {
	t.Parallel()
	const size = 8 << 20
	m := newMachine(t)
	m.apply(EncodeInit("c", "sett", kv.ClusterSettings{MaxValueBytes: size, MaxRevisionKeys: 2_000_000}))
	m.mustTxn(put("big", strings.Repeat("v", size)), put("small", "v"))
	gets := slices.Repeat([]kv.Op{{Kind: kv.OpGet, Key: "big"}}, maxResponseBytes/size)
	big := mustTxnCommand(t, append(gets, put("w", ""))...)
	for i, r := range m.apply(big, mustTxnCommand(t, kv.Op{Kind: kv.OpDelete, Key: "small", Previous: true})) {
		if r.Err != nil {
			t.Errorf("command %d: %v", i, r.Err)
		}
	}
}

func TestBigResultIsEncodedInOneBuffer(t *testing.T) {
	items := slices.Repeat([]kv.Item{{Key: "k", Value: make([]byte, 1<<10), ModRevision: 1 << 40}}, 1000)
	r := Result{Txn: kv.TxnResult{Ops: []kv.OpResult{{Kind: kv.OpRange, Items: items}}}}
	if n := testing.AllocsPerRun(10, func() { command.EncodeResult(&r) }); n > 5 {
		t.Errorf("%v allocations", n)
	}
}
