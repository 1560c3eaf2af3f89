package fsm

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/engine"
	"github.com/settkv/sett/internal/testing/crash"
	"github.com/settkv/sett/kv"
)

func randomRange(rng *rand.Rand) kv.Range {
	key := func() string { return modelKeys[rng.IntN(len(modelKeys))] }
	switch rng.IntN(4) {
	case 0:
		return kv.PrefixRange(key()[:1])
	case 1:
		return kv.PrefixRange(key())
	case 2:
		return kv.Range{Start: key()}
	}
	return kv.Range{Start: key(), End: key()}
}

func randomOps(rng *rand.Rand) []kv.Op {
	ops := make([]kv.Op, 1+rng.IntN(4))
	for i := range ops {
		op := kv.Op{Key: modelKeys[rng.IntN(len(modelKeys))], Previous: rng.IntN(6) == 0}
		switch rng.IntN(14) {
		case 0, 1, 2:
			op.Kind, op.Value, op.ContentType = kv.OpPut, []byte(strconv.Itoa(rng.IntN(1000))), "t/"+strconv.Itoa(rng.IntN(3))
		case 3:
			// Most values are stored in pieces, and some exceed one transaction of the engine.
			most := 3 * inlineBytes
			if rng.IntN(3) == 0 {
				most = pieceBytes * 4 / 3
			}
			if rng.IntN(40) == 0 {
				most = 3 << 20
			}
			op.Kind, op.Value = kv.OpPut, bytes.Repeat([]byte{byte(rng.Uint32())}, rng.IntN(1+most))
		case 4:
			op.Kind, op.Value, op.TTL = kv.OpPut, []byte("t"), time.Duration(1+rng.IntN(400))*time.Second
			if rng.IntN(3) == 0 { // close to the model's clock
				op.TTL, op.ExpiresAt = 0, timeOf(1_000_000+rng.Uint64N(1_500_000))
			}
		case 5, 6:
			op.Kind = kv.OpDelete
		case 7:
			op.Kind, op.By = kv.OpIncr, rng.Int64N(100)
		case 8:
			op.Kind, op.Value = kv.OpAppend, []byte("+")
			if rng.IntN(4) == 0 { // often up to the end of a piece
				op.Value = bytes.Repeat([]byte{byte(rng.Uint32())}, rng.IntN(4)*pieceBytes/2)
			}
		case 9:
			op.Kind, op.TTL = kv.OpTouch, time.Duration(1+rng.IntN(1000))*time.Second
		case 10:
			op.Kind, op.Previous = kv.OpGet, false
		case 11, 12:
			op = kv.Op{Kind: kv.OpRange, Range: randomRange(rng), Limit: 1 + rng.IntN(8), Reverse: rng.IntN(2) == 0, KeysOnly: rng.IntN(2) == 0}
		case 13:
			op = kv.Op{Kind: kv.OpDeleteRange, Range: randomRange(rng), Limit: rng.IntN(4)}
		}
		ops[i] = op
	}
	return ops
}

// randomTxn returns a random transaction. It may repeat an earlier one, with its idempotency key.
func randomTxn(rng *rand.Rand, before []kv.Txn) kv.Txn {
	if len(before) > 0 && rng.IntN(5) == 0 {
		return before[rng.IntN(len(before))]
	}
	tx := kv.Txn{Then: randomOps(rng)}
	if rng.IntN(3) == 0 {
		tx.If, tx.Else = []kv.Cond{{Key: modelKeys[rng.IntN(len(modelKeys))], Target: kv.CondExists, Op: kv.CmpEqual, Number: rng.Uint64N(2)}}, randomOps(rng)
	}
	if rng.IntN(2) == 0 {
		tx.Once = kv.Once{Key: "key " + strconv.Itoa(rng.IntN(30)), Request: [32]byte{byte(rng.Uint32()), byte(rng.Uint32())}}
	}
	return tx
}

// TestModel runs random operations of every kind against a model, with restarts, crashes, snapshots and installs in
// between. It compares every answer and every kept revision. A second machine then receives the same log in other
// deliveries and with other events in between. It must give the same answers and have the same records, history,
// changes and state. SETT_SEEDS is the number of seeds; SETT_SEED repeats one.
func TestModel(t *testing.T) {
	seeds := 60
	if testing.Short() {
		seeds = 10
	}
	if s := os.Getenv("SETT_SEEDS"); s != "" {
		var err error
		if seeds, err = strconv.Atoi(s); err != nil {
			t.Fatal(err)
		}
	}
	if s := os.Getenv("SETT_SEED"); s != "" {
		seed, err := strconv.ParseUint(s, 10, 64)
		if err != nil {
			t.Fatal(err)
		}
		runModel(t, seed)
		return
	}
	first := rand.Uint64()
	t.Logf("%d seeds from %d", seeds, first)
	for i := range seeds {
		seed := first + uint64(i)
		t.Run(fmt.Sprintf("SETT_SEED=%d", seed), func(t *testing.T) {
			t.Parallel()
			runModel(t, seed)
		})
	}
}

// modelRun is a machine and the model with which it is compared.
type modelRun struct {
	settings kv.ClusterSettings
	t        *testing.T
	rng      *rand.Rand
	m        *machine
	o        *model
	before   []kv.Txn
	// want contains the expected answers to all entries of m.log except the first.
	want [][]Result
	term uint64
	big  []*bigTxn // not complete yet
}

// bigTxn is a transaction that is split over several entries.
type bigTxn struct {
	txn   kv.Txn
	id    uint64
	term  uint64   // term of the first part
	parts [][]byte // parts that are not in the log yet
	seq   uint64
}

func runModel(t *testing.T, seed uint64) {
	r := &modelRun{t: t, rng: rand.New(rand.NewPCG(seed, 1)), m: newMachine(t), o: newModel(), term: 1}
	r.m.tiny(r.rng)
	for range 20 + r.rng.IntN(30) {
		for range 1 + r.rng.IntN(4) {
			r.entry()
		}
		r.deliver(r.m)
		r.event(r.m)
	}
	r.m.checkDigest()
	r.m.checkSpace()
	r.compareHistory()

	// A node that has not proposed the entries returns no results.
	other := newMachineOf(t, testOrigin+r.rng.Uint64N(2))
	other.tiny(r.rng)
	other.log = r.m.log
	for other.index < r.m.index {
		r.deliver(other)
		r.event(other)
	}
	other.checkDigest()
	other.checkSpace()
	if got, want := other.dump(), r.m.dump(); got != want {
		t.Fatalf("the same log has left different states:\n%s", firstDifference(got, want))
	}
}

// tiny returns a random batch size.
func (m *machine) tiny(rng *rand.Rand) {
	m.batch = 1 << (8 + rng.IntN(14))
	m.batchBytes = m.batch
}

// entry adds an entry of several commands to the log, and the model's answers to want.
func (r *modelRun) entry() {
	r.t.Helper()
	var cmds [][]byte
	var want []Result
	o := r.o
	o.advance(uint64(r.rng.IntN(3000)))
	if r.rng.IntN(25) == 0 {
		o.advance(onceKeep / 2) // some outcomes expire
	}
	if r.rng.IntN(40) == 0 {
		r.term++
	}
	if r.rng.IntN(8) == 0 {
		r.part()
		return
	}
	index := uint64(len(r.m.log)) + 1
	for range 1 + r.rng.IntN(5) {
		var cmd []byte
		var res Result
		switch r.rng.IntN(32) {
		case 31:
			cmd, res = r.access()
		case 30:
			c := kv.DirectoryQuota{Directory: modelDirectories[r.rng.IntN(len(modelDirectories))]}
			if r.rng.IntN(3) == 0 {
				c.Quota = kv.Quota{Keys: r.rng.Uint64N(5), Bytes: r.rng.Uint64N(3) * r.rng.Uint64N(100_000)}
			}
			if c.Quota == (kv.Quota{}) {
				delete(o.quotas, c.Directory)
			} else {
				o.quotas[c.Directory] = c.Quota
			}
			cmd, res = EncodeQuota(c), Result{Txn: kv.TxnResult{Succeeded: true, Revision: o.rev}}
		case 25, 26, 27, 28, 29:
			cmd, res = r.restore()
		case 24:
			retention, limit := time.Duration(r.rng.IntN(100))*time.Minute, uint64(8<<20)
			c := kv.SettingsChange{HistoryRetention: &retention}
			if r.rng.IntN(2) == 0 {
				c = kv.SettingsChange{MaxValueBytes: &limit}
			}
			r.settings = c.Apply(r.settings)
			cmd, res = EncodeSettings(c), Result{Txn: kv.TxnResult{Succeeded: true, Revision: o.rev}, Settings: r.settings}
		case 0, 1, 2:
			limit := 1 + r.rng.IntN(3)
			cmd = EncodeExpire(limit)
			n := o.expire(limit)
			res = Result{Txn: kv.TxnResult{Succeeded: true, Revision: o.rev, Ops: []kv.OpResult{{Kind: kv.OpDelete, Deleted: uint64(n)}}}}
		case 3:
			rev := o.rev - min(o.rev-1, kv.Revision(r.rng.IntN(5)))
			cmd, res = EncodeCompact(rev), o.compact(rev)
		case 4, 5:
			cmd, res = r.pin(fmt.Sprintf("pin-%d-%d", index, len(cmds)+1))
		case 6:
			if len(o.pins) == 0 {
				continue
			}
			cmd, res = EncodeUnpin(o.pins[0].ID), Result{Txn: kv.TxnResult{Succeeded: true, Revision: o.rev}}
			o.pins = slices.Clone(o.pins[1:])
		default:
			tx := randomTxn(r.rng, r.before)
			r.before = append(r.before, tx)
			var err error
			if cmd, err = EncodeTxn(tx, o.clock); err != nil {
				r.t.Fatal(err)
			}
			res = o.txn(tx)
		}
		cmds, want = append(cmds, cmd), append(want, res)
		if r.rng.IntN(2) == 0 {
			cmds[len(cmds)-1] = EncodePermitted(PermitAlways, cmd)
		}
		if o.policies["admin"] && r.rng.IntN(8) == 0 { // requests need a token, so this one is skipped
			cmds, want = append(cmds, EncodePermitted(PermitOpen, cmd)), append(want, Result{Err: &kv.Error{Code: kv.CodeNotReady}})
		}
	}
	r.log(encodeBatch(o.clock, testOrigin, cmds), want)
}

func (r *modelRun) log(data []byte, want []Result) {
	r.m.log = append(r.m.log, Log{Index: uint64(len(r.m.log)) + 1, Term: r.term, Data: data})
	r.want = append(r.want, want)
}

// part adds the next part of a split transaction to the log. It may start a new one.
func (r *modelRun) part() {
	r.t.Helper()
	if len(r.big) == 0 || r.rng.IntN(3) == 0 {
		b := &bigTxn{txn: randomTxn(r.rng, nil), id: r.rng.Uint64()}
		b.txn.Once = kv.Once{} // the model does not cover the window of a key here
		cmd, err := EncodeTxn(b.txn, r.o.clock)
		if err != nil {
			r.t.Fatal(err)
		}
		b.parts = slices.Collect(slices.Chunk(cmd, 1+len(cmd)/(1+r.rng.IntN(4))))
		r.big = append(r.big, b)
	}
	i := r.rng.IntN(len(r.big))
	b := r.big[i]
	if b.seq == 0 {
		b.term = r.term
	}
	last := len(b.parts) == 1
	r.log(encodeChunk(entry{stamp: r.o.clock, origin: testOrigin, chunkID: b.id, chunkSeq: b.seq, chunkLast: last, chunk: b.parts[0]}), nil)
	b.parts, b.seq = b.parts[1:], b.seq+1
	if !last {
		return
	}
	r.big = slices.Delete(r.big, i, i+1)
	if b.term == r.term {
		r.want[len(r.want)-1] = []Result{r.o.txn(b.txn)}
	} else { // a new leader does not continue it
		r.want[len(r.want)-1] = []Result{{Err: kv.NotApplied(kv.CodeOverloaded, "")}}
	}
}

// restore returns a step of a restore, and the expected answer.
func (r *modelRun) restore() ([]byte, Result) {
	o := r.o
	ok := func(done kv.Restored) Result {
		return Result{Txn: kv.TxnResult{Succeeded: true, Revision: o.rev}, Restored: done}
	}
	refused := Result{Txn: kv.TxnResult{Revision: o.rev}, Err: &kv.Error{Code: kv.CodeConflict}}
	last := o.restored
	switch p := o.restore; {
	case r.rng.IntN(12) == 0 && last != nil: // a late repetition
		if r.rng.IntN(2) == 0 {
			return EncodeRestoreBegin(last.id, 0), ok(last.res)
		}
		return EncodeRestoreSwitch(last.id, last.next, 3, [32]byte{}), ok(last.res)
	case p == nil && r.rng.IntN(8) == 0:
		return EncodeRestoreSwitch(r.rng.Uint64()|1, 0, 1, [32]byte{}), refused
	case p == nil:
		p = &modelRestore{id: r.rng.Uint64() | 1, touched: o.clock, keys: map[string]kv.Item{}}
		o.restore = p
		return EncodeRestoreBegin(p.id, 0), ok(kv.Restored{})
	case r.rng.IntN(15) == 0:
		return EncodeRestoreBegin(p.id+1, 0), refused
	case r.rng.IntN(15) == 0:
		p.touched = o.clock
		return EncodeRestoreKeep(p.id), ok(kv.Restored{})
	case r.rng.IntN(15) == 0:
		o.restore = nil
		return EncodeRestoreAbort(p.id), ok(kv.Restored{})
	case r.rng.IntN(15) == 0:
		return NewRestoreLoad(p.id, p.next+1, 0).Command(), refused
	case r.rng.IntN(10) == 0 && p.next > 0: // repeated
		return NewRestoreLoad(p.id, p.next-1, 0).Command(), ok(kv.Restored{})
	case r.rng.IntN(5) == 0:
		rev, sum := o.rev-min(o.rev, 5)+kv.Revision(r.rng.IntN(10)), [32]byte{byte(r.rng.IntN(2))}
		cmd := EncodeRestoreSwitch(p.id, p.next, rev, sum)
		return cmd, ok(o.switchTo(rev, sum))
	default:
		l := NewRestoreLoad(p.id, p.next, 100)
		for range r.rng.IntN(6) {
			it := kv.Item{Key: modelKeys[r.rng.IntN(len(modelKeys))], Value: bytes.Repeat([]byte{byte(r.rng.Uint32())}, r.rng.IntN(3)*r.rng.IntN(pieceBytes))}
			it.Version, it.ContentType = 1+r.rng.Uint64N(5), "t/"+strconv.Itoa(r.rng.IntN(3))
			if r.rng.IntN(3) == 0 {
				it.ExpiresAt = timeOf(o.clock + r.rng.Uint64N(200_000) - 50_000)
			}
			en := kv.BackupEntry{Item: it, Deleted: r.rng.IntN(4) == 0}
			if err := l.Add(&en); err != nil {
				r.t.Fatal(err)
			}
			if en.Deleted || !it.ExpiresAt.IsZero() && millis(it.ExpiresAt) < o.clock {
				delete(p.keys, it.Key)
			} else {
				p.keys[it.Key] = it
			}
		}
		p.next, p.touched = p.next+1, o.clock
		return l.Command(), ok(kv.Restored{})
	}
}

// access returns a change of policies or tokens, and the expected answer.
func (r *modelRun) access() ([]byte, Result) {
	o := r.o
	policy, token := fmt.Sprint("p", r.rng.IntN(3)), fmt.Sprint("t", r.rng.IntN(3))
	var c kv.AccessChange
	var code kv.Code
	switch r.rng.IntN(5) {
	case 4:
		c = kv.AccessChange{Enable: true, SetPolicy: &kv.Policy{Name: "admin", Cluster: []kv.Right{kv.RightAuth}}, SetToken: &kv.Token{Name: "admin", Policy: "admin", Hash: kv.HashToken("admin")}}
		o.policies["admin"], o.tokens["admin"] = true, "admin"
	case 0:
		c.SetPolicy = &kv.Policy{Name: policy, Rules: []kv.Rule{{Prefix: modelKeys[r.rng.IntN(len(modelKeys))], Rights: []kv.Right{kv.RightRead}}}}
		o.policies[policy] = true
	case 1:
		c.DropPolicy = policy
		if slices.Contains(slices.Collect(maps.Values(o.tokens)), policy) {
			code = kv.CodeConflict
		} else {
			delete(o.policies, policy)
		}
	case 2:
		c.SetToken = &kv.Token{Name: token, Policy: policy, Hash: kv.HashToken(token), ExpiresAt: timeOf(r.rng.Uint64N(2) * o.clock)}
		if o.policies[policy] {
			o.tokens[token] = policy
		} else {
			code = kv.CodeInvalidArgument
		}
	case 3:
		c.DropToken = token
		delete(o.tokens, token)
	}
	if code != "" {
		return EncodeAccess(c), Result{Txn: kv.TxnResult{Revision: o.rev}, Err: &kv.Error{Code: code}}
	}
	return EncodeAccess(c), Result{Txn: kv.TxnResult{Succeeded: true, Revision: o.rev}}
}

// pin creates a pin. It may use an idempotency key that a transaction uses too.
func (r *modelRun) pin(id string) ([]byte, Result) {
	o := r.o
	rev := o.oldest + kv.Revision(r.rng.Uint64N(uint64(o.rev-o.oldest)+1))
	ttl := time.Duration(1+r.rng.IntN(20)) * time.Second
	cmd, once := EncodePin(rev, ttl), kv.Once{}
	if r.rng.IntN(2) == 0 {
		once = kv.Once{Key: "key " + strconv.Itoa(r.rng.IntN(30)), Request: [32]byte{byte(r.rng.IntN(2))}}
		cmd = EncodeOnce(once, o.clock, cmd)
	}
	return cmd, o.do(once, func() Result {
		p := kv.Pin{ID: id, Revision: rev, ExpiresAt: timeOf(o.clock + uint64(ttl/time.Millisecond))}
		o.pins = append(o.pins, p)
		return Result{Txn: kv.TxnResult{Succeeded: true, Revision: o.rev}, Pin: p}
	})
}

// deliver applies some entries of the log at once, at most as many as Raft may, and compares the answers.
func (r *modelRun) deliver(m *machine) {
	r.t.Helper()
	for first := m.index; first == m.index || m == r.m && m.index < uint64(len(m.log)); {
		logs := m.log[m.index:min(m.index+1+r.rng.Uint64N(1<<r.rng.IntN(7)), uint64(len(m.log)))]
		m.index += uint64(len(logs))
		for i, got := range m.ApplyBatch(logs) {
			if m.origin == testOrigin {
				r.compare(logs[i], got)
			}
		}
	}
	if m == r.m && m.Info().Revision != r.o.rev {
		r.t.Fatalf("revision %d, the model is at %d", m.Info().Revision, r.o.rev)
	}
	if a := m.Access(); m == r.m && (len(a.Tokens()) != len(r.o.tokens) || len(a.Policies()) != len(r.o.policies)) {
		r.t.Fatalf("tokens %v and policies %v, the model has %v and %v", a.Tokens(), a.Policies(), r.o.tokens, r.o.policies)
	}
}

func (r *modelRun) compare(l Log, results []Result) {
	r.t.Helper()
	for j, got := range results {
		w := r.want[l.Index-2][j]
		got.Took = 0
		if got.Err != nil && w.Err != nil && got.Err.Code == w.Err.Code && got.Err.Outcome == kv.OutcomeNotApplied {
			got.Err, w.Err = nil, nil
			got.Txn = kv.TxnResult{Revision: got.Txn.Revision, Replayed: got.Txn.Replayed}
		}
		if !reflect.DeepEqual(got, w) {
			r.t.Fatalf("entry %d, command %d: %s\nwant %s", l.Index, j, showResult(got), showResult(w))
		}
	}
}

func showResult(r Result) string {
	s := fmt.Sprintf("%+v", r)
	return s[:min(len(s), 2000)]
}

// event restarts, crashes or otherwise disturbs a machine. The machine's answers must not change.
func (r *modelRun) event(m *machine) {
	switch r.rng.IntN(12) {
	case 0:
		m.restart()
	case 1:
		m.snapshot()
		m.restart()
	case 2:
		m.snapshot()
	case 3:
		m.crash()
	case 4, 5:
		if r.rng.IntN(3) == 0 { // interrupt the trim
			tr := trimmer{f: m.FSM}
			for range r.rng.IntN(5) {
				if _, err := tr.step(); err != nil {
					r.t.Fatal(err)
				}
			}
			return
		}
		if _, err := m.Trim(context.Background()); err != nil {
			r.t.Fatal(err)
		}
		if r.rng.IntN(4) == 0 {
			if err := m.store.Engine().Compact(context.Background()); err != nil {
				r.t.Fatal(err)
			}
		}
	case 6:
		m.install(r.t)
	case 7:
		for range 2 { // one pass for the tables, then one for the keys
			if _, _, err := m.ScrubStep(); err != nil {
				r.t.Fatal(err)
			}
		}
	}
}

// compareScan compares a random scan of a kept revision with the model.
func (r *modelRun) compareScan(rev kv.Revision) {
	r.t.Helper()
	q := kv.Scan{Range: randomRange(r.rng), Reverse: r.rng.IntN(2) == 0}
	if r.rng.IntN(2) == 0 {
		q.Delimiter = "/"
	}
	if q.Range.Empty() {
		return
	}
	want := wantScan(slices.Collect(maps.Keys(r.o.past[rev])), q)
	s, err := r.m.Scan(q, rev)
	if err != nil {
		r.t.Fatal(err)
	}
	defer s.Close()
	var got []string
	for s.Next() {
		if r.rng.IntN(4) == 0 {
			s.opened = time.Time{} // makes the scan continue in a new commit
		}
		if e := s.Entry(); e.CommonPrefix != "" {
			got = append(got, "prefix "+e.CommonPrefix)
		} else if got = append(got, "item "+e.Item.Key); !reflect.DeepEqual(e.Item, r.o.past[rev][e.Item.Key]) {
			r.t.Fatalf("%+v at %d: %+v, want %+v", q, rev, short(e.Item), short(r.o.past[rev][e.Item.Key]))
		}
	}
	if s.Err() != nil || !slices.Equal(got, want) {
		r.t.Fatalf("%+v at %d: %q, want %q: %v", q, rev, got, want, s.Err())
	}
}

// compareUsage compares what random directories hold with the model.
func (r *modelRun) compareUsage() {
	r.t.Helper()
	q := kv.UsageQuery{Directory: modelDirectories[r.rng.IntN(len(modelDirectories))], Depth: r.rng.IntN(4), Limit: 1 + r.rng.IntN(3)}
	var got, want []kv.Usage
	for more := true; more; more = q.From != "" {
		list, next, rev, err := r.m.Usage(q)
		if err != nil || rev != r.o.rev || next != "" && (len(list) != q.Limit || next <= q.From) {
			r.t.Fatalf("%+v: %v at %d: %v", q, list, rev, err)
		}
		got, q.From = append(got, list...), next
	}
	for _, dir := range modelDirectories {
		if u := usageOf(r.o.keys, dir); u.Keys > 0 && strings.HasPrefix(dir, q.Directory) && strings.Count(dir, "/")-strings.Count(q.Directory, "/") <= q.Depth {
			u.Quota = r.o.quotas[dir]
			want = append(want, u)
		}
	}
	if !slices.Equal(got, want) {
		r.t.Fatalf("%+v: %v, want %v", q, got, want)
	}
}

// compareBackups compares a full backup of revision base, and one of the changes after it up to rev, with the model.
func (r *modelRun) compareBackups(base, rev kv.Revision) {
	r.t.Helper()
	data := map[string]kv.Item{}
	read := func(q kv.BackupQuery) {
		b, err := r.m.Backup(q, "n1")
		if err != nil {
			r.t.Fatal(err)
		}
		defer b.Close()
		seen, last := map[string]bool{}, kv.Revision(0)
		for b.Next() {
			e := b.Entry()
			if seen[e.Item.Key] || e.Item.ModRevision <= q.Since || e.Item.ModRevision > q.Revision || q.Since != 0 && e.Item.ModRevision < last {
				r.t.Fatalf("%+v has %+v, which is out of place", q, short(e.Item))
			}
			seen[e.Item.Key], last = true, e.Item.ModRevision
			if delete(data, e.Item.Key); !e.Deleted {
				it := e.Item
				it.Value = append([]byte{}, it.Value...)
				data[it.Key] = it
			}
			if r.rng.IntN(4) == 0 { // makes the backup continue in a new commit
				switch b := b.(type) {
				case *fullBackup:
					b.opened = time.Time{}
				case *changesBackup:
					b.opened = time.Time{}
				}
			}
		}
		if h := b.Header(); b.Err() != nil || h.Base != q.Since || h.Revision != q.Revision {
			r.t.Fatalf("%+v: header %+v, %v", q, h, b.Err())
		}
	}
	full := kv.BackupQuery{ReadOptions: kv.ReadOptions{Revision: base}}
	read(full)
	read(kv.BackupQuery{Since: base, ReadOptions: kv.ReadOptions{Revision: rev}})
	if want := r.o.past[rev]; !maps.EqualFunc(data, want, func(a, b kv.Item) bool { return reflect.DeepEqual(a, b) }) {
		r.t.Fatalf("backups of %d and %d have %d keys, want %d, or they differ", base, rev, len(data), len(want))
	}
}

// compareHistory reads and scans every kept revision and compares it with the model.
func (r *modelRun) compareHistory() {
	r.t.Helper()
	m, o := r.m, r.o
	for range 5 {
		r.compareUsage()
	}
	for rev := o.oldest; rev <= o.rev; rev++ {
		r.compareScan(rev)
		r.compareBackups(o.oldest+kv.Revision(r.rng.Uint64N(uint64(rev-o.oldest)+1)), rev)
		for _, key := range modelKeys {
			got, _, err := m.Get(key, rev)
			want, exists := o.past[rev][key]
			if !exists {
				if !errors.Is(err, kv.ErrNotFound) {
					r.t.Fatalf("%q at %d: %v, want not-found", key, rev, err)
				}
				continue
			}
			if err != nil || !reflect.DeepEqual(got, want) {
				r.t.Fatalf("%q at %d: %+v, want %+v: %v", key, rev, short(got), short(want), err)
			}
		}
	}
	if o.oldest > 1 {
		var e *kv.Error
		if _, _, err := m.Get("a", o.oldest-1); !errors.As(err, &e) || e.Code != kv.CodeCompacted || e.OldestRevision != o.oldest {
			r.t.Fatalf("below the oldest revision %d: %v", o.oldest, err)
		}
	}
}

func short(it kv.Item) kv.Item {
	it.Value = it.Value[:min(8, len(it.Value))]
	return it
}

// dump returns all data that must be equal on all nodes. It omits the ends of change blocks and the progress of
// trimming. It trims first, so that the rest is comparable.
func (m *machine) dump() string {
	m.t.Helper()
	if _, err := m.Trim(context.Background()); err != nil {
		m.t.Fatal(err)
	}
	im, err := m.read()
	if err != nil {
		m.t.Fatal(err)
	}
	defer im.close()
	var out strings.Builder
	it := im.r.Scan(engine.ScanOptions{})
	defer it.Close()
	for it.Next() {
		k, v := it.Key(), it.Value()
		switch {
		case k[0] == spaceChanges:
			b, err := decodeBlock(k, v, true)
			if err != nil {
				m.t.Fatal(err)
			}
			for _, c := range b.changes {
				if c.rev >= im.state.compact {
					fmt.Fprintf(&out, "%+v\n", c)
				}
			}
		case string(k) != string(smallKey(smallDigest)):
			fmt.Fprintf(&out, "%q %x\n", k, sha256.Sum256(v))
		}
	}
	if err := it.Err(); err != nil {
		m.t.Fatal(err)
	}
	s := im.state
	s.position = position{}
	fmt.Fprintf(&out, "%+v\n%+v", s, m.Digest().Hash)
	return out.String()
}

// checkSpace checks that each piece of a value belongs to a record, that each record has its pieces, and that the
// counters match the data.
func (m *machine) checkSpace() {
	m.t.Helper()
	im, err := m.read()
	if err != nil {
		m.t.Fatal(err)
	}
	defer im.close()
	type piece struct {
		set dataset
		pieceName
	}
	var live, history, staged uint64
	owners, pieces := map[piece]*uint64{}, map[piece]int{}
	holds, counted := map[string]counter{}, map[string]counter{} // what directories hold, by the keys and by the counters
	var restore *restoring
	if v, ok, err := im.r.Get(smallKey(smallRestore)); err != nil {
		m.t.Fatal(err)
	} else if ok {
		if restore, err = decodeRestoring(v); err != nil {
			m.t.Fatal(err)
		}
	}
	it := im.r.Scan(engine.ScanOptions{})
	defer it.Close()
	for it.Next() {
		k, count := it.Key(), &live
		set, rest := splitKey(k)
		switch {
		case set == im.state.set:
		case restore != nil && set == restore.set:
			count = &staged
		default: // not trimmed yet
			continue
		}
		switch k[0] {
		case spaceCounters:
			c := counter{name: string(k)}
			if err := c.decode(it.Value()); err != nil {
				m.t.Fatal(err)
			}
			counted[c.name] = c
			*count += uint64(len(rest)) + counterBytes
			continue
		case spacePieces:
			p, _ := splitPieceKey(k)
			pieces[piece{set, p}] = len(it.Value())
			continue
		case spaceHistory:
			count = &history
		case spaceCurrent:
		default:
			continue
		}
		rec, err := decodeRecord(it.Value())
		if err != nil {
			m.t.Fatal(err)
		}
		key := string(rest)
		if count == &history {
			key, _ = keyOfHistory(k)
		} else {
			for dir := range kv.Directories(key) {
				name := string(set.counterKey(dir))
				c := holds[name]
				holds[name] = counter{name: name, keys: c.keys + 1, bytes: c.bytes + uint64(len(key)) + rec.size}
			}
		}
		*count += rec.cost(key)
		for _, u := range rec.runs {
			for i := range u.count {
				if p := (piece{set, u.piece(i)}); owners[p] != &live { // current records come first
					owners[p] = count
				}
			}
		}
	}
	if err := it.Err(); err != nil {
		m.t.Fatal(err)
	}
	if !maps.Equal(holds, counted) {
		m.t.Fatalf("directories hold %v and are counted as %v", holds, counted)
	}
	for p, count := range owners {
		if pieces[p] == 0 {
			m.t.Fatalf("the piece %+v is missing", p)
		}
		*count += uint64(pieces[p])
		delete(pieces, p)
	}
	if len(pieces) > 0 {
		m.t.Fatalf("no record has the pieces %v", pieces)
	}
	bs := im.readBlocks(0)
	defer bs.close()
	for {
		b, err := bs.next()
		if err != nil {
			m.t.Fatal(err)
		}
		if b == nil {
			break
		}
		for _, c := range b.changes {
			if c.rev > im.state.trimmed {
				history += c.cost() - c.replacedBytes // replacedBytes was counted above
			}
		}
	}
	if restore != nil && restore.live != staged {
		m.t.Fatalf("%d bytes of a restore are counted as %d", staged, restore.live)
	}
	if s := im.state; s.live != live || s.history != history {
		m.t.Fatalf("%d bytes live and %d of history are counted as %d and %d", live, history, s.live, s.history)
	}
}

func firstDifference(got, want string) string {
	g, w := strings.Split(got, "\n"), strings.Split(want, "\n")
	for i := range min(len(g), len(w)) {
		if g[i] != w[i] {
			return g[i] + "\nand\n" + w[i]
		}
	}
	return fmt.Sprintf("%d and %d lines", len(g), len(w))
}

// crash continues with a copy of the folder, made while the machine runs. The copy is in the state that a killed
// process leaves.
func (m *machine) crash() {
	m.t.Helper()
	dir := filepath.Join(m.t.TempDir(), "state")
	if err := crash.Copy(m.dir, dir); err != nil {
		m.t.Fatal(err)
	}
	if err := m.store.Close(); err != nil {
		m.t.Fatal(err)
	}
	m.dir = dir
	m.open()
	m.redeliver()
}

// A node that crashed between two commands of an entry must equal the others after it has received the log again.
func TestCrashAtAnyCommand(t *testing.T) {
	oneThread(t)
	first := rand.Uint64()
	for seed := first; seed < first+30; seed++ {
		rng := rand.New(rand.NewPCG(seed, 77))
		a, b := newMachine(t), newMachine(t)
		clock := uint64(1000)
		var logs []Log
		for len(logs) < 40 {
			stamp := clock
			var cmds [][]byte
			for range 1 + rng.IntN(6) {
				clock += rng.Uint64N(900)
				if rng.IntN(20) == 0 {
					clock += onceKeep / 2
				}
				switch rng.IntN(10) {
				case 0:
					cmds = append(cmds, encodeNumbers(cmdLead, clock))
				case 1:
					cmds = append(cmds, EncodeExpire(1+rng.IntN(3)))
				case 2:
					cmds = append(cmds, EncodeCompact(kv.Revision(rng.IntN(100))))
				case 3:
					cmds = append(cmds, EncodePin(kv.Revision(rng.IntN(80)), time.Duration(rng.IntN(5))*time.Second))
				default:
					tx := kv.Txn{Then: randomOps(rng)}
					if rng.IntN(2) == 0 {
						tx.Once.Key = strconv.Itoa(rng.IntN(9))
					}
					cmd, err := EncodeTxn(tx, stamp)
					if err != nil {
						t.Fatal(err)
					}
					cmds = append(cmds, cmd)
				}
			}
			logs = append(logs, a.entry(stamp, cmds...))
		}
		a.ApplyBatch(logs)
		b.log, b.index = a.log, a.index
		at := rng.IntN(len(logs))
		en, err := decodeEntry(logs[at].Data)
		if err != nil {
			t.Fatal(err)
		}
		b.batch = 1 << rng.IntN(12)
		b.batchBytes = b.batch
		cut := rng.IntN(len(en.commands) + 1)
		// An unknown command stops the machine after cut commands, like a crash.
		torn := logs[at]
		torn.Data = encodeBatch(en.stamp, en.origin, append(slices.Clone(en.commands[:cut]), []byte{0xff}))
		b.onFatal = func(error) {}
		b.ApplyBatch(append(slices.Clone(logs[:at]), torn))
		b.crash()
		a.snapshot()
		b.snapshot()
		if got, want := b.dump(), a.dump(); got != want {
			t.Fatalf("seed %d, entry %d command %d: %s", seed, at, cut, firstDifference(got, want))
		}
		b.checkDigest()
		_ = a.store.Close()
		_ = b.store.Close()
	}
}
