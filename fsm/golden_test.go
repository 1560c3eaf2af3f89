package fsm

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"testing"
	"time"

	"github.com/settkv/sett/kv"
)

var update = flag.Bool("update", false, "rewrite the golden files; only for a new format version")

func goldenTxn() kv.Txn {
	return kv.Txn{
		If: []kv.Cond{{Key: "a", Target: kv.CondModRevision, Op: kv.CmpEqual, Number: 7}, {Key: "b\x00", Target: kv.CondValue, Op: kv.CmpEqual, Value: []byte("v")}},
		Then: []kv.Op{
			{Kind: kv.OpPut, Key: "a", Value: []byte("value"), ContentType: "text/plain", TTL: 90 * time.Second, Previous: true},
			{Kind: kv.OpIncr, Key: "n", By: -3}, {Kind: kv.OpAppend, Key: "\xff", Value: []byte{0}}, {Kind: kv.OpTouch, Key: "a", TTL: time.Hour},
			{Kind: kv.OpDelete, Key: "gone"}, {Kind: kv.OpGet, Key: "a"},
			{Kind: kv.OpRange, Range: kv.Range{Start: "a", End: "b"}, Limit: 10, Reverse: true, KeysOnly: true}, {Kind: kv.OpDeleteRange, Range: kv.PrefixRange("p/")},
		},
		Else: []kv.Op{{Kind: kv.OpPut, Key: "else"}},
	}
}

// goldenNestedTxn has everything that the second feature level adds to a transaction.
func goldenNestedTxn() kv.Txn {
	query := &kv.Query{Revision: 5, SortBy: kv.SortValue, MinModRevision: 1, MaxModRevision: 2, MinCreateRevision: 3, MaxCreateRevision: 4, Count: true}
	return kv.Txn{
		If: []kv.Cond{{Range: &kv.Range{Start: "a", End: "b"}, Target: kv.CondValue, Op: kv.CmpLess, Value: []byte("v")}},
		Then: []kv.Op{{Kind: kv.OpPut, Key: "a", Lease: -2, KeepValue: true}, {Kind: kv.OpTxn, Txn: &kv.Txn{
			If:   []kv.Cond{{Key: "a", Target: kv.CondLease, Op: kv.CmpEqual, Number: 7}},
			Then: []kv.Op{{Kind: kv.OpRange, Range: kv.PrefixRange("p/"), Query: query}},
			Else: []kv.Op{{Kind: kv.OpPut, Key: "b", KeepLease: true}, {Kind: kv.OpDeleteRange, Range: kv.PrefixRange("p/"), Previous: true}},
		}}},
	}
}

func goldenNestedResult() Result {
	nested := &kv.TxnResult{Succeeded: true, Ops: []kv.OpResult{{Kind: kv.OpRange, Count: 300, Items: []kv.Item{{Key: "a", Version: 1, Lease: -2}}}}}
	return Result{Txn: kv.TxnResult{Revision: 9, Ops: []kv.OpResult{{Kind: kv.OpTxn, Txn: nested}, {Kind: kv.OpDelete, Deleted: 1}}}}
}

func checkGolden(t *testing.T, name string, got []byte) {
	t.Helper()
	path := filepath.Join("testdata", name)
	if *update {
		if err := os.WriteFile(path, got, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if want, err := os.ReadFile(path); err != nil || !bytes.Equal(got, want) {
		t.Errorf("the formats have changed; they are\n%s\nand were\n%s\n%v", got, want, err)
	}
}

func TestTransactionsOfTheSecondLevelAreGolden(t *testing.T) {
	cmd := mustEncode(t, goldenNestedTxn())
	out := fmt.Appendf(nil, "txn: %x\n%s\ncompact once: %x\n", cmd, describeCommand(cmd), EncodeCompactOnce(300))
	for _, r := range []Result{goldenNestedResult(), {Err: &kv.Error{Code: kv.CodeNotFound, Outcome: kv.OutcomeNotApplied, Reason: kv.ReasonNoLease, Msg: "no"}}} {
		out = fmt.Appendf(out, "result: %x\n", EncodeResult(&r))
		if got, err := DecodeResult(EncodeResult(&r)); err != nil || !reflect.DeepEqual(got, r) {
			t.Errorf("result %+v, want %+v: %v", got, r, err)
		}
	}
	checkGolden(t, "transactions2.golden", out)
	for n := range cmd {
		if _, err := Check(cmd[:n]); err == nil {
			t.Errorf("the first %d bytes of %d are accepted", n, len(cmd))
		}
	}
}

func TestAdditionsOfTheThirdLevelAreGolden(t *testing.T) {
	var out []byte
	for _, cmd := range [][]byte{
		EncodeInit("c-1", "sett", kv.ClusterSettings{MaxRevisionKeys: 200_000}),
		EncodeSettings(kv.SettingsChange{MaxRevisionKeys: new(uint64(200_000))}),
		EncodeAlias("alias", EncodeOnce(kv.Idempotency{Key: "key"}, 5, EncodeCompact(3))),
	} {
		if level := CommandLevel(cmd); level != thirdLevel {
			t.Errorf("%s needs level %d", describeCommand(cmd), level)
		}
		out = fmt.Appendf(out, "%x\n%s\n", cmd, describeCommand(cmd))
	}
	checkGolden(t, "level3.golden", out)
}

// Every later version must read the data of this one. A change of these bytes requires a new format version.
func TestFormatsAreGolden(t *testing.T) {
	cmd, err := EncodeTxn(goldenTxn(), 0)
	if err != nil {
		t.Fatal(err)
	}
	small := record{create: 3, mod: 9, version: 2, contentType: "text/plain", expires: 1_700_000_000_000, size: 5, value: []byte("value")}
	big := record{create: 3, mod: 9, version: 1, size: 2*pieceBytes + 1, runs: []run{{8, 300, 0, 1}, {9, 1, 1, 2}}, chain: chain{1, 2}, hash: sha256.Sum256([]byte("big")), end: 12}
	st := state{position: position{12, 3, 2}, rev: 9, set: 1, sets: 2, base: 2, compact: 4, clock: 1_700_000_000_000, level: 1, keys: 8, live: 700, written: 99, results: 1, resultBytes: 130, trimmed: 3, history: 400}
	g := new(digest)
	g.add("a", &small)
	cp := checkpoint{9, *g}
	cpSum := sha256.Sum256(cp.encode())
	unfinished := newStaging()
	unfinished.enter(7, 5)
	unfinished.stage(7, &entry{chunkID: 11, chunk: []byte("part")})
	key := hashOnce("w")
	o := &storedResult{request: onceHash{1, 2, 3}, decided: 1234, size: 4, body: []byte("body")}
	withKey := goldenTxn()
	withKey.Once = kv.Idempotency{Key: "key", Request: sha256.Sum256([]byte("request"))}
	once, err := EncodeTxn(withKey, 1_700_000_000_000)
	if err != nil {
		t.Fatal(err)
	}
	until, err := EncodeTxn(kv.Txn{Then: []kv.Op{{Kind: kv.OpPut, Key: "a", ExpiresAt: timeOf(1_700_000_000_000)}}}, 0)
	if err != nil {
		t.Fatal(err)
	}
	item := kv.Item{Key: "a", Value: []byte("v"), CreateRevision: 1, ModRevision: 2, Version: 2, ContentType: "text/plain", ExpiresAt: timeOf(1_700_000_000_000)}
	result := Result{Txn: kv.TxnResult{Succeeded: true, Revision: 9, Ops: []kv.OpResult{
		{Kind: kv.OpPut, Created: true, ModRevision: 9, Previous: &item}, {Kind: kv.OpGet, Item: &item, ModRevision: 2}, {Kind: kv.OpRange, Items: []kv.Item{item}, More: true},
		{Kind: kv.OpDeleteRange, Deleted: 3}, {Kind: kv.OpIncr, Number: -5, ModRevision: 9},
	}}}
	rejection := Result{Err: kv.NotApplied(kv.CodeConflict, "no"), Txn: kv.TxnResult{Revision: 8}}
	pinned := Result{Txn: kv.TxnResult{Succeeded: true, Revision: 8}, Pin: kv.Pin{ID: "pin-7-1", Revision: 3, ExpiresAt: timeOf(99)}}

	load := NewRestoreLoad(7, 0, 0)
	if err := errors.Join(load.Add(&kv.BackupEntry{Item: item}), load.Add(&kv.BackupEntry{Item: kv.Item{Key: "gone"}, Deleted: true})); err != nil {
		t.Fatal(err)
	}
	restoreSum := sha256.Sum256((&restoring{id: 7, set: 2, next: 3, touched: 4, keys: 5, live: 6, values: 7, digest: *g}).encode())
	restoredResult := Result{Txn: kv.TxnResult{Succeeded: true, Revision: 8}, Restored: kv.Restored{Revision: 8, Keys: 2, SHA256: restoreSum, Repeated: true}}

	var out bytes.Buffer
	for _, row := range []struct {
		name string
		b    []byte
	}{
		{"batch", encodeBatch(1_700_000_000_000, 77, [][]byte{cmd, EncodeExpire(MaxExpire), EncodeCompact(5), EncodePin(3, time.Hour), EncodeUnpin("pin-7-1"), EncodeLevel(2)})},
		{"once", once},
		{"pin with a key", EncodeOnce(withKey.Once, 1_700_000_000_000, EncodePin(3, time.Hour))},
		{"put with the time of its end", until},
		{"chunk", encodeChunk(entry{stamp: 5, origin: 77, chunkID: 0x1122334455667788, chunkSeq: 3, chunkLast: true, chunk: []byte("part")})},
		{"init", EncodeInit("c-1", "sett", kv.ClusterSettings{HistoryRetention: time.Hour, MaxKeyBytes: 4096})},
		{"recover", EncodeRecover("c-2")},
		{"lead", EncodeLead(time.UnixMilli(1_700_000_000_000))},
		{"settings", EncodeSettings(kv.SettingsChange{MaxValueBytes: new(uint64)})},
		{"member", EncodeMember(kv.MemberRecord{ServerID: "s-1", ID: "n1", Removed: true})},
		{"permit", EncodePermitted(PermitAlways, EncodeCompact(5))},
		{"access", EncodeAccess(kv.AccessChange{DropToken: "t"})},
		{"quota", EncodeQuota(kv.DirectoryQuota{Directory: "a/", Quota: kv.Quota{Keys: 300, Bytes: 7}})},
		{"restore begin", EncodeRestoreBegin(7, 1000)},
		{"restore load", load.Command()},
		{"restore switch", EncodeRestoreSwitch(7, 1, 9, sha256.Sum256([]byte("file")))},
		{"restore abort", EncodeRestoreAbort(7)},
		{"restore keep", EncodeRestoreKeep(7)},
		{"restore, sha256", restoreSum[:]},
		{"state", st.encode()},
		{"record", encodeRecord(&small)},
		{"counter", (&counter{keys: 300, bytes: 70_000}).encode()},
		{"record in pieces, ended", encodeRecord(&big)},
		{"change block", goldenBlock(t, &st)},
		{"digest, sha256", cpSum[:]},
		{"unfinished commands", unfinished.encode()},
		{"outcome", o.encode()},
		{"result", EncodeResult(&result)},
		{"error", EncodeResult(&rejection)},
		{"pin", EncodeResult(&pinned)},
		{"restored", EncodeResult(&restoredResult)},
		{"current key", dataset(300).currentKey("k/\x00")}, {"counter key", dataset(300).counterKey("k/")}, {"history key", dataset(3).historyKey("k\x00/", 258)}, {"piece key", dataset(3).pieceKey(pieceName{258, 3, 1})}, {"block key", dataset(3).blockKey(258, 1)},
		{"small key", metadataKey(metaSettings)}, {"expiry key", dataset(3).expiryKey(258, "k")}, {"outcome key", resultKey(key)}, {"outcome piece key", resultPieceKey(key, 258)},
	} {
		fmt.Fprintf(&out, "%s: %s\n", row.name, hex.EncodeToString(row.b))
	}
	checkGolden(t, "formats.golden", out.Bytes())

	// They can be decoded again.
	replayed, replayedRejection := result, rejection
	replayed.Txn.Replayed, replayedRejection.Txn.Replayed = true, true
	for _, r := range []Result{result, rejection, replayed, replayedRejection, pinned, restoredResult} {
		if got, err := DecodeResult(EncodeResult(&r)); err != nil || !reflect.DeepEqual(got, r) {
			t.Errorf("result %+v, want %+v: %v", got, r, err)
		}
	}
	if got, err := decodeStoredResult(o.encode()); err != nil || !reflect.DeepEqual(got, o) {
		t.Errorf("stored result %+v: %v", got, err)
	}
	en, err := decodeEntry(encodeBatch(9, 77, [][]byte{cmd}))
	if err != nil || en.stamp != 9 || en.origin != 77 || len(en.commands) != 1 {
		t.Fatalf("%+v: %v", en, err)
	}
	d := decoder{b: en.commands[0][1:]}
	if tx, err := decodeTxn(&d); err != nil || fmt.Sprintf("%+v", tx) != fmt.Sprintf("%+v", goldenTxn()) {
		t.Errorf("transaction\n%+v, want\n%+v: %v", tx, goldenTxn(), err)
	}
	for _, r := range []record{small, big} {
		if got, err := decodeRecord(encodeRecord(&r)); err != nil || !reflect.DeepEqual(*got, r) {
			t.Errorf("record %+v, want %+v: %v", got, r, err)
		}
	}
	if got, err := decodeState(st.encode()); err != nil || got != st {
		t.Errorf("state %+v: %v", got, err)
	}
	if got, err := decodeCheckpoint(cp.encode()); err != nil || got.rev != 9 || !got.digest.equal(g) {
		t.Errorf("digest: %v", err)
	}
	if got, err := decodeStaging(unfinished.encode()); err != nil || !reflect.DeepEqual(got, unfinished) {
		t.Errorf("unfinished commands %+v: %v", got, err)
	}
	// Fields that this version does not know are not corruption.
	unknown := encodeRecord(&small)
	unknown[1] |= 0x80
	if _, err := decodeRecord(unknown); !errors.Is(err, kv.ErrUnknownVersion) {
		t.Errorf("an unknown flag: %v", err)
	}
}

func goldenChanges() []change {
	return []change{
		{kind: kv.EventPut, rev: 8, key: "a"}, {kind: kv.EventDelete, rev: 9, key: "b", replaced: 3, replacedBytes: 70},
		{kind: kv.EventExpire, rev: 9, key: "c", replaced: 7, replacedBytes: 100_050, ended: []run{{5, 300, 1, 2}, {6, 1, 3, 1}}},
	}
}

// goldenBlock encodes a block of changes and decodes it again.
func goldenBlock(t *testing.T, s *state) []byte {
	m := newMachine(t)
	w, err := m.store.Engine().Begin()
	if err != nil {
		t.Fatal(err)
	}
	defer w.Discard()
	var bw blockWriter
	for _, c := range goldenChanges() {
		bw.add(w, &c, s)
	}
	bw.end(w, 0, false)
	if err := w.Commit(s.encode()); err != nil {
		t.Fatal(err)
	}
	r, err := m.store.Engine().Read()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	v, _, err := r.Get(dataset(0).blockKey(9, 0))
	if err != nil {
		t.Fatal(err)
	}
	b, err := decodeBlock(dataset(0).blockKey(9, 0), v, true)
	if err != nil || b.from != 8 || b.clock != s.clock || b.written != s.written || !reflect.DeepEqual(b.changes, goldenChanges()) {
		t.Errorf("change block %+v: %v", b, err)
	}
	return v
}

// FuzzDecodeEntry decodes arbitrary entries. Apply must never panic, nor allocate more memory than the size of the
// input justifies.
func FuzzDecodeEntry(f *testing.F) {
	cmd, err := EncodeTxn(goldenTxn(), 0)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(encodeBatch(1, 2, [][]byte{cmd, EncodeExpire(MaxExpire)}))
	f.Add(encodeBatch(1, 2, [][]byte{mustEncode(f, goldenNestedTxn())}))
	f.Add(EncodeResult(new(goldenNestedResult())))
	f.Add(encodeChunk(entry{chunkID: 2, chunk: []byte("x")}))
	f.Add([]byte{entryVersion, entryBatch, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff, 0xff, 0xff, 0x0f})
	f.Fuzz(func(t *testing.T, b []byte) {
		en, err := decodeEntry(b)
		if err != nil {
			return
		}
		for _, c := range en.commands {
			if len(c) > 0 && (c[0] == cmdTxn || c[0] == cmdPastTxn) {
				if tx, err := decodeTxn(&decoder{b: c[1:]}); err == nil {
					again, err := EncodeTxn(tx, 0)
					if err != nil {
						t.Fatalf("a decoded transaction does not encode: %v", err)
					}
					if back, err := decodeTxn(&decoder{b: again[1:]}); err != nil || !reflect.DeepEqual(back, tx) {
						t.Fatalf("%+v became %+v: %v", tx, back, err)
					}
				}
			}
		}
		_, _ = decodeBlock(dataset(0).blockKey(9, 0), b, true)
		_, _ = decodeStoredResult(b)
		_, _ = decodeState(b)
		_, _ = decodeStaging(b)
		if r, err := DecodeResult(b); err == nil {
			if back, err := DecodeResult(EncodeResult(&r)); err != nil || !reflect.DeepEqual(back, r) {
				t.Fatalf("%+v became %+v: %v", r, back, err)
			}
		}
		if r, err := decodeRecord(b); err == nil {
			if back, err := decodeRecord(encodeRecord(r)); err != nil || !reflect.DeepEqual(back, r) {
				t.Fatalf("%+v became %+v: %v", r, back, err)
			}
		}
	})
}
