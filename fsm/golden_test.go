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
	"slices"
	"testing"
	"time"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/fsm/integrity"
	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/fsm/results"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/internal/storage/engine"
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
	out := fmt.Appendf(nil, "txn: %x\n%s\ncompact once: %x\n", cmd, command.Describe(cmd), EncodeCompactOnce(300))
	for _, r := range []Result{goldenNestedResult(), {Err: &kv.Error{Code: kv.CodeNotFound, Outcome: kv.OutcomeNotApplied, Reason: kv.ReasonNoLease, Msg: "no"}}} {
		out = fmt.Appendf(out, "result: %x\n", command.EncodeResult(&r))
		if got, err := command.DecodeResult(command.EncodeResult(&r)); err != nil || !reflect.DeepEqual(got, r) {
			t.Errorf("result %+v, want %+v: %v", got, r, err)
		}
	}
	checkGolden(t, "transactions2.golden", out)
	for n := range cmd {
		if _, err := command.Check(cmd[:n]); err == nil {
			t.Errorf("the first %d bytes of %d are accepted", n, len(cmd))
		}
	}
}

func TestAdditionsOfTheThirdLevelAreGolden(t *testing.T) {
	var out []byte
	for _, cmd := range [][]byte{
		EncodeInit("c-1", "sett", kv.ClusterSettings{MaxRevisionKeys: 200_000}),
		EncodeSettings(kv.SettingsChange{MaxRevisionKeys: new(uint64(200_000))}),
		command.EncodeAlias("alias", command.EncodeOnce(kv.Idempotency{Key: "key"}, 5, EncodeCompact(3))),
		EncodeMember(roster.MemberRecord{ServerID: "s-1", Number: 7}),
		EncodeMember(roster.MemberRecord{ServerID: "s-1", PeerURLs: "http://h:3"}),
		EncodeMember(roster.MemberRecord{ServerID: "s-1", Learner: true}),
		EncodeMember(roster.MemberRecord{ServerID: "s-1", EtcdURL: "http://h:4"}),
		mustEncode(t, numberedIncr("a", 300, 200)),
		command.EncodeOnce(kv.Idempotency{Key: "key"}, 5,
			EncodeBy(request.Author{Name: "ann", Cause: kv.CauseUndo}, EncodeRevoke(7))),
		EncodeInit("c-1", "sett", kv.ClusterSettings{UndoWindow: time.Hour}),
		EncodeSettings(kv.SettingsChange{UndoWindow: new(time.Hour)}),
		EncodeSettings(kv.SettingsChange{UndoWindowBytes: new(uint64(1 << 20))}),
		EncodeAccess(kv.AccessChange{SetPolicy: &kv.Policy{Name: "p", Cluster: []kv.Permission{kv.PermissionAudit}}}),
	} {
		out = fmt.Appendf(out, "%x\n%s\n", cmd, command.Describe(cmd))
	}
	checkGolden(t, "level3.golden", out)
}

func TestAdditionsOfTheFourthLevelAreGolden(t *testing.T) {
	var out []byte
	for _, cmd := range [][]byte{
		command.Restore{Step: command.RestoreAbove, ID: 1, Seq: 2, Rev: 300, SHA256: [32]byte{4}}.Encode(),
		EncodeForgetReplaced(300),
		EncodeErase(), command.EncodeNamedPin("undo", 3, time.Hour),
		EncodeCorrection(time.UnixMilli(1000), time.UnixMilli(2000)), EncodeRestart(time.UnixMilli(3), time.UnixMilli(4)),
		EncodeBackupRecord(BackupRecord{Target: "/backups"}),
	} {
		out = fmt.Appendf(out, "%x\n%s\n", cmd, command.Describe(cmd))
	}
	checkGolden(t, "level4.golden", out)
}

// Every later version must read the data of this one. A change of these bytes requires a new format version.
func TestFormatsAreGolden(t *testing.T) {
	cmd, err := encodeTxn(goldenTxn(), 0)
	if err != nil {
		t.Fatal(err)
	}
	small := mvcc.Record{Create: 3, Mod: 9, Version: 2, ContentType: "text/plain", Expires: 1_700_000_000_000, Size: 5, Value: []byte("value")}
	big := mvcc.Record{Create: 3, Mod: 9, Version: 1, Size: 2*mvcc.PieceBytes + 1, Runs: []mvcc.Run{{Rev: 8, N: 300, First: 0, Count: 1}, {Rev: 9, N: 1, First: 1, Count: 2}}, Chain: mvcc.Chain{1, 2}, Hash: sha256.Sum256([]byte("big")), End: 12}
	st := mvcc.State{Position: codec.Position{Index: 12, Term: 3, Sub: 2}, Rev: 9, Set: 1, Sets: 2, Base: 2, Compact: 4, Clock: 1_700_000_000_000, Level: 1, Keys: 8, Live: 700, Written: 99, Results: 1, ResultBytes: 130, Trimmed: 3, History: 400}
	g := new(integrity.Digest)
	g.Replace("a", nil, &small)
	cp := integrity.Checkpoint{Rev: 9, Digest: *g}
	cpSum := sha256.Sum256(cp.Encode())
	unfinished := &command.Staging{}
	unfinished.Enter(7, 5)
	unfinished.Stage(7, &command.Entry{ChunkID: 11, Chunk: []byte("part")})
	key := command.HashOnce("w")
	o := &results.Record{Request: command.Hash{1, 2, 3}, Decided: 1234, Size: 4, Body: []byte("body")}
	withKey := goldenTxn()
	withKey.Once = kv.Idempotency{Key: "key", Request: sha256.Sum256([]byte("request"))}
	once, err := encodeTxn(withKey, 1_700_000_000_000)
	if err != nil {
		t.Fatal(err)
	}
	until, err := encodeTxn(kv.Txn{Then: []kv.Op{
		{Kind: kv.OpPut, Key: "a", ExpiresAt: codec.TimeOf(1_700_000_000_000)},
	}}, 0)
	if err != nil {
		t.Fatal(err)
	}
	item := kv.Item{Key: "a", Value: []byte("v"), CreateRevision: 1, ModRevision: 2, Version: 2, ContentType: "text/plain", ExpiresAt: codec.TimeOf(1_700_000_000_000)}
	result := Result{Txn: kv.TxnResult{Succeeded: true, Revision: 9, Ops: []kv.OpResult{
		{Kind: kv.OpPut, Created: true, ModRevision: 9, Previous: &item}, {Kind: kv.OpGet, Item: &item, ModRevision: 2}, {Kind: kv.OpRange, Items: []kv.Item{item}, More: true},
		{Kind: kv.OpDeleteRange, Deleted: 3}, {Kind: kv.OpIncr, Number: -5, ModRevision: 9},
	}}}
	rejection := Result{Err: kv.NotApplied(kv.CodeConflict, "no"), Txn: kv.TxnResult{Revision: 8}}
	pinned := Result{Txn: kv.TxnResult{Succeeded: true, Revision: 8}, Pin: kv.Pin{ID: "pin-7-1", Revision: 3, ExpiresAt: codec.TimeOf(99)}}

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
		{"batch", command.EncodeBatch(1_700_000_000_000, 77,
			[][]byte{cmd, EncodeExpire(MaxExpire), EncodeCompact(5), command.EncodePin(3, time.Hour), EncodeUnpin("pin-7-1"),
				EncodeLevel(2)})},
		{"once", once},
		{"pin with a key", command.EncodeOnce(withKey.Once, 1_700_000_000_000, command.EncodePin(3, time.Hour))},
		{"put with the time of its end", until},
		{"chunk", command.EncodeChunk(command.Entry{Stamp: 5, Origin: 77, ChunkID: 0x1122334455667788, ChunkSeq: 3, ChunkLast: true, Chunk: []byte("part")})},
		{"init", EncodeInit("c-1", "sett", kv.ClusterSettings{HistoryRetention: time.Hour, MaxKeyBytes: 4096})},
		{"recover", EncodeRecover("c-2")},
		{"lead", EncodeLead(time.UnixMilli(1_700_000_000_000))},
		{"settings", EncodeSettings(kv.SettingsChange{MaxValueBytes: new(uint64)})},
		{"member", EncodeMember(roster.MemberRecord{ServerID: "s-1", ID: "n1", Removed: true})},
		{"permit", command.EncodePermitted(PermitAlways, EncodeCompact(5))},
		{"access", EncodeAccess(kv.AccessChange{DropToken: "t"})},
		{"quota", command.EncodeQuota(kv.DirectoryQuota{Directory: "a/", Quota: kv.Quota{Keys: 300, Bytes: 7}})},
		{"restore begin", EncodeRestoreBegin(7, 1000)},
		{"restore load", load.Command()},
		{"restore switch", encodeSwitch(7, 1, 9, sha256.Sum256([]byte("file")))},
		{"restore abort", EncodeRestoreAbort(7)},
		{"restore keep", EncodeRestoreKeep(7)},
		{"restore, sha256", restoreSum[:]},
		{"state", st.Encode()},
		{"record", small.Append(nil)},
		{"counter", (&mvcc.Counter{Keys: 300, Bytes: 70_000}).Encode()},
		{"record in pieces, ended", big.Append(nil)},
		{"change block", goldenBlock(t, &st)},
		{"digest, sha256", cpSum[:]},
		{"unfinished commands", unfinished.Encode()},
		{"outcome", o.Encode()},
		{"result", command.EncodeResult(&result)},
		{"error", command.EncodeResult(&rejection)},
		{"pin", command.EncodeResult(&pinned)},
		{"restored", command.EncodeResult(&restoredResult)},
		{"current key", mvcc.DataSet(300).CurrentKey("k/\x00")}, {"counter key", mvcc.DataSet(300).CounterKey("k/")}, {"history key", mvcc.DataSet(3).HistoryKey("k\x00/", 258)}, {"piece key", mvcc.DataSet(3).PieceKey(mvcc.PieceName{Rev: 258, N: 3, I: 1})}, {"block key", mvcc.DataSet(3).BlockKey(258, 1)},
		{"small key", mvcc.MetadataKey(metaSettings)}, {"expiry key", mvcc.DataSet(3).ExpiryKey(258, "k")}, {"outcome key", results.Key(key)}, {"outcome piece key", results.PieceKey(key, 258)},
	} {
		fmt.Fprintf(&out, "%s: %s\n", row.name, hex.EncodeToString(row.b))
	}
	checkGolden(t, "formats.golden", out.Bytes())

	// They can be decoded again.
	replayed, replayedRejection := result, rejection
	replayed.Txn.Replayed, replayedRejection.Txn.Replayed = true, true
	for _, r := range []Result{result, rejection, replayed, replayedRejection, pinned, restoredResult} {
		if got, err := command.DecodeResult(command.EncodeResult(&r)); err != nil || !reflect.DeepEqual(got, r) {
			t.Errorf("result %+v, want %+v: %v", got, r, err)
		}
	}
	if got, err := results.Decode(o.Encode()); err != nil || !reflect.DeepEqual(got, o) {
		t.Errorf("stored result %+v: %v", got, err)
	}
	en, err := command.DecodeEntry(command.EncodeBatch(9, 77, [][]byte{cmd}))
	if err != nil || en.Stamp != 9 || en.Origin != 77 || len(en.Commands) != 1 {
		t.Fatalf("%+v: %v", en, err)
	}
	d := codec.Decoder{Buf: en.Commands[0][1:]}
	if tx, err := command.DecodeTxn(&d); err != nil || fmt.Sprintf("%+v", tx) != fmt.Sprintf("%+v", goldenTxn()) {
		t.Errorf("transaction\n%+v, want\n%+v: %v", tx, goldenTxn(), err)
	}
	for _, r := range []mvcc.Record{small, big} {
		if got, err := mvcc.DecodeRecord(r.Append(nil)); err != nil || !reflect.DeepEqual(*got, r) {
			t.Errorf("record %+v, want %+v: %v", got, r, err)
		}
	}
	if got, err := mvcc.DecodeState(st.Encode()); err != nil || got != st {
		t.Errorf("state %+v: %v", got, err)
	}
	if got, err := integrity.DecodeCheckpoint(cp.Encode()); err != nil || got.Rev != 9 || !got.Digest.Equal(g) {
		t.Errorf("digest: %v", err)
	}
	if got, err := command.DecodeStaging(unfinished.Encode()); err != nil || !reflect.DeepEqual(got, unfinished) {
		t.Errorf("unfinished commands %+v: %v", got, err)
	}
	// Fields that this version does not know are not corruption.
	unknown := small.Append(nil)
	unknown[1] |= 0x80
	if _, err := mvcc.DecodeRecord(unknown); !errors.Is(err, kv.ErrUnknownVersion) {
		t.Errorf("an unknown flag: %v", err)
	}
}

func goldenChanges() []mvcc.Change {
	return []mvcc.Change{
		{KeyChange: mvcc.KeyChange{Kind: kv.EventPut, Rev: 8, Key: "a"}}, {KeyChange: mvcc.KeyChange{Kind: kv.EventDelete, Rev: 9, Key: "b", Replaced: 3}, ReplacedBytes: 70},
		{KeyChange: mvcc.KeyChange{Kind: kv.EventExpire, Rev: 9, Key: "c", Replaced: 7}, ReplacedBytes: 100_050, Ended: []mvcc.Run{{Rev: 5, N: 300, First: 1, Count: 2}, {Rev: 6, N: 1, First: 3, Count: 1}}},
	}
}

// goldenBlock encodes a block of changes and decodes it again.
func goldenBlock(t *testing.T, s *mvcc.State) []byte {
	m := newMachine(t)
	w, err := m.store.Engine().Begin()
	if err != nil {
		t.Fatal(err)
	}
	defer w.Discard()
	var bw mvcc.BlockWriter
	for _, c := range goldenChanges() {
		bw.Add(w, &c, s)
	}
	bw.End(w, 0, false)
	if err := w.Commit(s.Encode()); err != nil {
		t.Fatal(err)
	}
	r, err := m.store.Engine().Read()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	v, _, err := r.Get(mvcc.DataSet(0).BlockKey(9, 0))
	if err != nil {
		t.Fatal(err)
	}
	b, err := mvcc.DecodeBlock(mvcc.DataSet(0).BlockKey(9, 0), v, true)
	if err != nil || b.From != 8 || b.Clock != s.Clock || b.Written != s.Written || !reflect.DeepEqual(b.Changes, goldenChanges()) {
		t.Errorf("change block %+v: %v", b, err)
	}
	return v
}

// FuzzDecodeEntry decodes arbitrary entries. Apply must never panic, nor allocate more memory than the size of the
// input justifies.
func FuzzDecodeEntry(f *testing.F) {
	cmd, err := encodeTxn(goldenTxn(), 0)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(command.EncodeBatch(1, 2, [][]byte{cmd, EncodeExpire(MaxExpire)}))
	f.Add(command.EncodeBatch(1, 2, [][]byte{mustEncode(f, goldenNestedTxn())}))
	f.Add(command.EncodeBatch(1, 2, [][]byte{mustEncode(f, numberedIncr("a", 300, 200))}))
	f.Add(command.EncodeResult(new(goldenNestedResult())))
	f.Add(command.EncodeChunk(command.Entry{ChunkID: 2, Chunk: []byte("x")}))
	f.Add(append(command.EncodeBatch(0, 0, nil)[:11], 0xff, 0xff, 0xff, 0xff, 0x0f))
	f.Fuzz(func(t *testing.T, b []byte) {
		en, err := command.DecodeEntry(b)
		if err != nil {
			return
		}
		for _, c := range en.Commands {
			if p, err := command.Parse(c); err == nil && p.Numbered && (!p.Keyed || p.Number < p.Floor || p.Number-p.Floor >= request.MaxOpenKeys) {
				t.Fatalf("%+v is accepted", p)
			}
			if len(c) > 0 && (c[0] == command.KindTxn || c[0] == command.KindPastTxn) {
				if tx, err := command.DecodeTxn(&codec.Decoder{Buf: c[1:]}); err == nil {
					again, err := encodeTxn(tx, 0)
					if err != nil {
						t.Fatalf("a decoded transaction does not encode: %v", err)
					}
					if back, err := command.DecodeTxn(&codec.Decoder{Buf: again[1:]}); err != nil || !reflect.DeepEqual(back, tx) {
						t.Fatalf("%+v became %+v: %v", tx, back, err)
					}
				}
			}
		}
		_, _ = mvcc.DecodeBlock(mvcc.DataSet(0).BlockKey(9, 0), b, true)
		_, _ = results.Decode(b)
		_, _ = mvcc.DecodeState(b)
		_, _ = command.DecodeStaging(b)
		if r, err := command.DecodeResult(b); err == nil {
			if back, err := command.DecodeResult(command.EncodeResult(&r)); err != nil || !reflect.DeepEqual(back, r) {
				t.Fatalf("%+v became %+v: %v", r, back, err)
			}
		}
		if r, err := mvcc.DecodeRecord(b); err == nil {
			if back, err := mvcc.DecodeRecord(r.Append(nil)); err != nil || !reflect.DeepEqual(back, r) {
				t.Fatalf("%+v became %+v: %v", r, back, err)
			}
		}
	})
}

func TestUsersAreGolden(t *testing.T) {
	const password = "$2a$04$abcdefghijklmnopqrstuuabcdefghijklmnopqrstuvwxyz01234"
	rule := kv.RangeRule{Range: kv.Range{Start: "a", End: "\xff"}, Rights: []kv.Permission{kv.PermissionRead}}
	var out []byte
	for _, c := range []kv.AccessChange{
		{SetPolicy: &kv.Policy{Name: "p", Ranges: []kv.RangeRule{rule}}},
		{SetPolicy: &kv.Policy{Name: "system:p"}},
		{SetToken: &kv.Token{Name: "a@b", Policy: "p"}},
		{SetToken: new(kv.Token{Name: "t"}.WithPolicies("q", "p"))},
		{SetToken: &kv.Token{Name: "u", User: true, Password: password, Hash: [32]byte{7}}, KeepSecret: true},
		{Edit: &kv.AccessEdit{Kind: kv.EditAddUser, Token: "u", Password: password, Hash: [32]byte{7}}},
		{Edit: &kv.AccessEdit{Kind: kv.EditGrantRange, Policy: "p", Rule: rule}},
		{Edit: &kv.AccessEdit{Kind: kv.EditDisable}},
	} {
		cmd := EncodeAccess(c)
		text := command.Describe(cmd)
		if _, err := command.Check(cmd); err != nil || bytes.Contains([]byte(text), []byte("$2a")) {
			t.Errorf("%s: %v", text, err)
		}
		out = fmt.Appendf(out, "%q\n", cmd)
	}
	checkGolden(t, "users.golden", out)
}

func TestSequencesAndSharesAreGolden(t *testing.T) {
	m, permits := machineWithTokens(t, "a")
	big := numberedIncr("a", 9, 7)
	big.Then = slices.Repeat(big.Then, 100)
	for _, tx := range []kv.Txn{numberedIncr("a", 6, 6), big, numberedIncr("a", 7, 7)} {
		m.ApplyBatch([]Log{m.entry(2_000_000_000_000, command.EncodePermitted(permits["a"], mustEncode(t, tx)))})
	}
	im, err := m.read()
	if err != nil {
		t.Fatal(err)
	}
	defer im.Close()
	it := im.Reader.Scan(engine.ScanOptions{})
	defer it.Close()
	var out []byte
	for it.Next() {
		if text, err := results.Describe(it.Key(), it.Value()); text != "" {
			out = fmt.Appendf(out, "%x %x\n%s %v\n", it.Key(), it.Value(), text, err)
		}
	}
	checkGolden(t, "sequences.golden", out)
}
