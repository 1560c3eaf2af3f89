package fsm

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/fsm/results"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/internal/storage/engine"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/badgertest"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/long"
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

// randomLease returns one of few ids, so that an id is often granted again.
func randomLease(rng *rand.Rand) kv.LeaseID { return []kv.LeaseID{-1, 1, 1, 1 << 40}[rng.IntN(4)] }

// nearRevision returns a revision close to rev, which may be compacted or in the future.
func nearRevision(rng *rand.Rand, rev kv.Revision) kv.Revision {
	return rev + 1 - min(rev, kv.Revision(rng.IntN(8)))
}

func randomQuery(rng *rand.Rand, rev kv.Revision) *kv.Query {
	q := &kv.Query{SortBy: kv.SortTarget(rng.IntN(5)), Count: rng.IntN(2) == 0, CountOnly: rng.IntN(8) == 0}
	for _, r := range []*kv.Revision{&q.Revision, &q.Revision, &q.MinModRevision, &q.MaxModRevision, &q.MinCreateRevision, &q.MaxCreateRevision} {
		if rng.IntN(6) == 0 {
			*r = nearRevision(rng, rev)
		}
	}
	return q
}

// nearInteger returns a number that is mostly within one of the item's value.
func nearInteger(rng *rand.Rand, it kv.Item) int64 {
	n, _ := modelInteger(it)
	return n + []int64{-1000, -1, 0, 0, 1, 1000}[rng.IntN(6)]
}

func randomCounter(rng *rand.Rand, it kv.Item, by int64) *kv.Counter {
	c := &kv.Counter{TTL: time.Duration(rng.IntN(3)) * time.Minute}
	if rng.IntN(2) == 0 {
		c.Min = new(nearInteger(rng, it) + by)
	}
	if rng.IntN(2) == 0 {
		c.Max = new(nearInteger(rng, it) + by)
	}
	return c
}

func randomCond(rng *rand.Rand, o *model) kv.Cond {
	c := kv.Cond{Key: modelKeys[rng.IntN(len(modelKeys))]}
	c.Target, c.Op = kv.CondTarget(1+rng.IntN(7)), kv.CondOp(1+rng.IntN(6))
	switch c.Target {
	case kv.CondExists:
		c.Op, c.Number = kv.CmpEqual, rng.Uint64N(2)
	case kv.CondInteger:
		c.Number = uint64(nearInteger(rng, o.keys[c.Key]))
	case kv.CondVersion:
		c.Number = rng.Uint64N(3)
	case kv.CondLease:
		c.Number = uint64(randomLease(rng)) * rng.Uint64N(2)
	case kv.CondValue: // the key's value, one that differs from it only at the end, or a prefix
		v := o.keys[c.Key].Value
		c.Value = slices.Concat(v[:len(v)-rng.IntN(2)*rng.IntN(1+len(v))], []byte("5")[:rng.IntN(2)])
	default:
		c.Number = uint64(nearRevision(rng, o.rev))
	}
	if rng.IntN(3) == 0 {
		c.Key, c.Range = "", new(randomRange(rng))
	}
	return c
}

// randomBranches returns a transaction with up to depth levels of nested ones.
func randomBranches(rng *rand.Rand, o *model, depth int) kv.Txn {
	tx := kv.Txn{Then: randomBranch(rng, o, depth)}
	if rng.IntN(2) == 0 {
		tx.If, tx.Else = []kv.Cond{randomCond(rng, o), randomCond(rng, o)}[rng.IntN(2):], randomBranch(rng, o, depth)
	}
	return tx
}

func randomOps(rng *rand.Rand) []kv.Op { return randomBranch(rng, newModel(), 0) }

func randomBranch(rng *rand.Rand, o *model, depth int) []kv.Op {
	ops := make([]kv.Op, 1+rng.IntN(4))
	for i := range ops {
		op := kv.Op{Key: modelKeys[rng.IntN(len(modelKeys))], Previous: rng.IntN(6) == 0}
		switch rng.IntN(19 + 2*depth) {
		default:
			op = kv.Op{Kind: kv.OpTxn, Txn: new(randomBranches(rng, o, depth-1))}
		case 14, 15:
			op = kv.Op{Kind: kv.OpRange, Range: randomRange(rng), Limit: rng.IntN(4), Reverse: rng.IntN(2) == 0, KeysOnly: rng.IntN(2) == 0, Query: randomQuery(rng, o.rev)}
		case 16, 17, 18:
			_, exists := o.keys[op.Key]
			keeps := exists || rng.IntN(10) == 0
			op.Kind, op.KeepValue, op.KeepLease = kv.OpPut, keeps && rng.IntN(3) == 0, keeps && rng.IntN(3) == 0
			if !op.KeepValue {
				op.Value = []byte(strconv.Itoa(rng.IntN(1000)))
			}
			id := randomLease(rng)
			if _, granted := o.leases[id]; !op.KeepLease && (granted || rng.IntN(10) == 0) {
				op.Lease = id
			}
		case 0, 1, 2:
			op.Kind, op.Value, op.ContentType = kv.OpPut, []byte(strconv.Itoa(rng.IntN(1000))), "t/"+strconv.Itoa(rng.IntN(3))
		case 3:
			// Most values are stored in pieces, and some exceed one transaction of the engine.
			most := 3 * mvcc.InlineBytes
			if rng.IntN(3) == 0 {
				most = mvcc.PieceBytes * 4 / 3
			}
			if rng.IntN(40) == 0 {
				most = 3 << 20
			}
			op.Kind, op.Value = kv.OpPut, bytes.Repeat([]byte{byte(rng.Uint32())}, rng.IntN(1+most))
		case 4:
			op.Kind, op.Value, op.TTL = kv.OpPut, []byte("t"), time.Duration(1+rng.IntN(400))*time.Second
			if rng.IntN(3) == 0 { // close to the model's clock
				op.TTL, op.ExpiresAt = 0, codec.TimeOf(1_000_000+rng.Uint64N(1_500_000))
			}
		case 5, 6:
			op.Kind = kv.OpDelete
		case 7:
			op.Kind, op.By = kv.OpIncr, rng.Int64N(200)-100
			if rng.IntN(2) == 0 {
				op.Counter = randomCounter(rng, o.keys[op.Key], op.By)
			}
		case 8:
			op.Kind, op.Value = kv.OpAppend, []byte("+")
			if rng.IntN(4) == 0 { // often up to the end of a piece
				op.Value = bytes.Repeat([]byte{byte(rng.Uint32())}, rng.IntN(4)*mvcc.PieceBytes/2)
			}
		case 9:
			op.Kind, op.TTL = kv.OpTouch, time.Duration(1+rng.IntN(1000))*time.Second
		case 10:
			op.Kind, op.Previous = kv.OpGet, false
		case 11, 12:
			op = kv.Op{Kind: kv.OpRange, Range: randomRange(rng), Limit: 1 + rng.IntN(8), Reverse: rng.IntN(2) == 0, KeysOnly: rng.IntN(2) == 0}
		case 13:
			op = kv.Op{Kind: kv.OpDeleteRange, Range: randomRange(rng), Limit: rng.IntN(4), Previous: rng.IntN(3) == 0}
		}
		ops[i] = op
	}
	return ops
}

// randomTxn returns a random transaction. It may repeat an earlier one, with its idempotency key.
func randomTxn(rng *rand.Rand, o *model, before []kv.Txn) kv.Txn {
	if len(before) > 0 && rng.IntN(5) == 0 {
		return before[rng.IntN(len(before))]
	}
	tx := randomBranches(rng, o, rng.IntN(3))
	if rng.IntN(2) == 0 {
		tx.Once = kv.Idempotency{Key: "key " + strconv.Itoa(rng.IntN(30)), Request: [32]byte{byte(rng.Uint32()), byte(rng.Uint32())}}
	} else if rng.IntN(2) == 0 { // the numbers follow the revision loosely, so that some repeat and some are below the floor
		number := uint32(o.rev)/2 + rng.Uint32N(6)
		key := sequenceKey(strconv.Itoa(rng.IntN(2)), number, number-min(number, rng.Uint32N(8)))
		tx.Once = kv.Idempotency{Key: key, Request: [32]byte{byte(rng.Uint32()), byte(rng.Uint32())}}
	}
	return tx
}

// TestModel runs random operations of every kind against a model, with restarts, crashes, snapshots and installs in
// between. It compares every result and every kept revision. A second machine then receives the same log in other
// deliveries and with other events in between. It must give the same results and have the same records, history,
// changes and state. SETT_SEEDS is the number of seeds; SETT_SEED repeats one.
func TestModel(t *testing.T) {
	t.Parallel()
	seeds := long.Size(2, 60)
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
	first := long.Seed(t)
	t.Logf("%d seeds from %d", seeds, first)
	for i := range seeds {
		seed := first + uint64(i)
		t.Run(fmt.Sprintf("SETT_SEED=%d", seed), func(t *testing.T) {
			t.Parallel()
			// A parallel subtest stays in memory until its parent ends, and with it all machines of its cleanups.
			t.Run("history", func(t *testing.T) { runModel(t, seed) })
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
	// want contains the expected results to all entries of m.log except the first.
	want   [][]Result
	term   uint64
	big    []*bigTxn // not complete yet
	copies []*modelCopy

	deepRounds int // see sink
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
	deep := seed%deepSeeds == 0 && long.Enabled()
	if deep {
		r.m.configure = func(c *engine.Config) { setHook(c, "tune", badgertest.SmallLevels(256<<(seed/deepSeeds%3))) }
		r.m.restart()
	}
	r.log(command.EncodeBatch(r.o.clock, testOrigin, [][]byte{EncodeLevel(Level)}), []Result{r.o.done()})
	for round, rounds := 0, 20+r.rng.IntN(30); round < rounds || deep && r.deepRounds < minDeepRounds; round++ {
		if deep {
			r.sink(round)
		}
		for range 1 + r.rng.IntN(4) {
			r.entry()
		}
		r.queueEntry()
		r.deliver(r.m)
		r.event(r.m)
		r.compareTimeline()
		r.followCopies()
	}
	r.m.checkDigest()
	r.m.checkSpace()
	r.compareHistory()
	for _, c := range r.copies {
		c.w.Close() // one that still reads its initial keys holds history, on this node alone
	}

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

// In the long test, one seed in deepSeeds has small tables and levels. It goes on until minDeepRounds of its rounds
// have begun with data on the deepest level of the tree.
const (
	deepSeeds     = 5
	minDeepRounds = 10
	maxRounds     = 1000
)

// sink flushes the memtable in every other round, and counts the round if the deepest level is in use.
func (r *modelRun) sink(round int) {
	if round == maxRounds {
		r.t.Fatalf("the deepest level was in use in only %d of %d rounds", r.deepRounds, round)
	}
	if round%2 == 1 {
		check.Must(r.t, r.m.store.Engine().Sync())
	}
	if badgertest.UsesDeepestLevel(r.t, r.m.databaseDir()) {
		r.deepRounds++
	}
}

// databaseDir returns the directory of the current generation's database.
func (m *machine) databaseDir() string {
	return reflect.ValueOf(m.store.Engine()).Elem().FieldByName("cfg").FieldByName("Dir").String()
}

// tiny chooses random sizes for batches, their steps, and the groups of commands that are prepared ahead.
func (m *machine) tiny(rng *rand.Rand) {
	m.batch = 1 << (8 + rng.IntN(14))
	m.step, m.group = 1<<rng.IntN(16), 1+rng.IntN(4)
	m.resize()
}

// entry adds an entry of several commands to the log, and the model's results to want.
func (r *modelRun) entry() {
	r.t.Helper()
	var cmds [][]byte
	var want []Result
	o := r.o
	o.advance(uint64(r.rng.IntN(3000)))
	if r.rng.IntN(25) == 0 {
		o.advance(results.Keep / 2) // some stored results expire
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
		switch r.rng.IntN(40) {
		case 33, 34, 35, 36:
			cmd, res = r.lease(codec.Position{Index: index, Sub: uint64(len(cmds)) + 1})
		case 32:
			rev := nearRevision(r.rng, o.rev)
			cmd, res = EncodeCompactOnce(rev), o.compactOnce(rev)
		case 31:
			cmd, res = r.access()
		case 30:
			c := kv.DirectoryQuota{Directory: modelDirectories[r.rng.IntN(len(modelDirectories))]}
			if r.rng.IntN(3) == 0 {
				c.Quota = kv.Quota{Keys: r.rng.Uint64N(5), Bytes: r.rng.Uint64N(3) * r.rng.Uint64N(100_000)}
			}
			_, had := o.quotas[c.Directory]
			if o.restore != nil && had == (c.Quota == kv.Quota{}) && strings.Count(c.Directory, "/") > kv.MaxDirectoryLevels {
				cmd, res = command.EncodeQuota(c), o.reject(kv.ErrConflict)
				break
			}
			if c.Quota == (kv.Quota{}) {
				delete(o.quotas, c.Directory)
			} else {
				o.quotas[c.Directory] = c.Quota
			}
			cmd, res = command.EncodeQuota(c), Result{Txn: kv.TxnResult{Succeeded: true, Revision: o.rev}}
		case 25, 26, 27, 28, 29:
			cmd, res = r.restore()
		case 24:
			retention, limit := time.Duration(r.rng.IntN(100))*time.Minute, uint64(8<<20)
			c := kv.SettingsChange{HistoryRetention: &retention}
			if r.rng.IntN(2) == 0 {
				c = kv.SettingsChange{MaxValueBytes: &limit, UndoWindow: new(time.Duration(r.rng.IntN(3)) * time.Hour)}
			}
			r.settings = c.Apply(r.settings)
			o.window = r.settings.UndoWindow > 0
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
			tx := randomTxn(r.rng, o, r.before)
			r.before = append(r.before, tx)
			var err error
			if cmd, err = command.EncodeTxn(tx, o.clock, r.author()); err != nil {
				r.t.Fatal(err)
			}
			res = o.txn(tx)
		}
		cmds, want, o.author = append(cmds, cmd), append(want, res), ""
		if r.rng.IntN(2) == 0 {
			cmds[len(cmds)-1] = command.EncodePermitted(PermitAlways, cmd)
		}
		if o.policies["admin"] && r.rng.IntN(8) == 0 { // requests need a token, so this one is skipped
			cmds = append(cmds, command.EncodePermitted(PermitOpen, cmd))
			want = append(want, Result{Err: &kv.Error{Code: kv.CodeNotReady}})
		}
	}
	r.log(command.EncodeBatch(o.clock, testOrigin, cmds), want)
}

// author chooses the author of the next command.
func (r *modelRun) author() request.Author {
	r.o.author = modelAuthors[r.rng.IntN(len(modelAuthors))]
	return request.Author{Name: r.o.author}
}

func (r *modelRun) log(data []byte, want []Result) {
	r.m.log = append(r.m.log, Log{Index: uint64(len(r.m.log)) + 1, Term: r.term, Data: data})
	r.want = append(r.want, want)
}

// part adds the next part of a split transaction to the log. It may start a new one.
func (r *modelRun) part() {
	r.t.Helper()
	if len(r.big) == 0 || r.rng.IntN(3) == 0 {
		b := &bigTxn{txn: randomTxn(r.rng, r.o, nil), id: r.rng.Uint64()}
		b.txn.Once = kv.Idempotency{} // the model does not cover the window of a key here
		cmd, err := encodeTxn(b.txn, r.o.clock)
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
	r.log(command.EncodeChunk(command.Entry{Stamp: r.o.clock, Origin: testOrigin, ChunkID: b.id, ChunkSeq: b.seq, ChunkLast: last, Chunk: b.parts[0]}), nil)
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

// lease returns a command about a lease for the log position at, and the expected result.
func (r *modelRun) lease(at codec.Position) ([]byte, Result) {
	o, id := r.o, randomLease(r.rng)
	since, exists := o.leases[id]
	start := func() Result {
		o.leases[id] = at
		res := o.done()
		res.Txn.Ops = []kv.OpResult{{Number: int64(id)}}
		return res
	}
	switch n := r.rng.IntN(8); {
	case n == 0:
		cmd, once := EncodeBy(r.author(), EncodeRevoke(id)), kv.Idempotency{}
		if r.rng.IntN(2) == 0 {
			once = kv.Idempotency{Key: "revoke " + strconv.Itoa(r.rng.IntN(30))}
			cmd = command.EncodeOnce(once, o.clock, cmd)
		}
		return cmd, o.do(once, func() Result {
			if !exists {
				return o.reject(kv.NoLease(id))
			}
			o.endLease(id)
			return o.done()
		})
	case n <= 2: // the decision may be of an earlier term, or older than a renewal
		x := command.EndLeases{Term: r.term - r.rng.Uint64N(4)/3, Leases: []command.DueLease{{ID: id, Since: codec.Position{Index: since.Index, Sub: since.Sub + r.rng.Uint64N(4)/3}}}}
		if exists && x.Term == r.term && x.Leases[0].Since == since {
			o.endLease(id)
		}
		return x.Encode(), o.done()
	case n == 3 && exists:
		return EncodeRenew(id), start()
	case n == 3:
		return EncodeRenew(id), o.reject(kv.NoLease(id))
	case exists:
		return command.EncodeGrant(id, 0, time.Hour, ""),
			o.reject(&kv.Error{Code: kv.CodeConflict, Reason: kv.ReasonLeaseExists})
	}
	return command.EncodeGrant(id, 0, time.Duration(1+r.rng.IntN(600))*time.Second, ""), start()
}

// restore returns a step of a restore, and the expected result.
func (r *modelRun) restore() ([]byte, Result) {
	o := r.o
	ok := func(done kv.Restored) Result {
		return Result{Txn: kv.TxnResult{Succeeded: true, Revision: o.rev}, Restored: done}
	}
	rejection := Result{Txn: kv.TxnResult{Revision: o.rev}, Err: &kv.Error{Code: kv.CodeConflict}}
	last := o.restored
	switch p := o.restore; {
	case r.rng.IntN(12) == 0 && last != nil: // a late repetition
		if r.rng.IntN(2) == 0 {
			return EncodeRestoreBegin(last.id, 0), ok(last.res)
		}
		return encodeSwitch(last.id, last.next, 3, [32]byte{}), ok(last.res)
	case p == nil && r.rng.IntN(8) == 0:
		return encodeSwitch(r.rng.Uint64()|1, 0, 1, [32]byte{}), rejection
	case p == nil:
		p = &modelRestore{id: r.rng.Uint64() | 1, touched: o.clock, keys: map[string]kv.Item{}}
		o.restore = p
		return EncodeRestoreBegin(p.id, 0), ok(kv.Restored{})
	case r.rng.IntN(15) == 0:
		return EncodeRestoreBegin(p.id+1, 0), rejection
	case r.rng.IntN(15) == 0:
		p.touched = o.clock
		return EncodeRestoreKeep(p.id), ok(kv.Restored{})
	case r.rng.IntN(15) == 0:
		o.restore = nil
		return EncodeRestoreAbort(p.id), ok(kv.Restored{})
	case r.rng.IntN(15) == 0:
		return NewRestoreLoad(p.id, p.next+1, 0).Command(), rejection
	case r.rng.IntN(10) == 0 && p.next > 0: // retried
		return NewRestoreLoad(p.id, p.next-1, 0).Command(), ok(kv.Restored{})
	case r.rng.IntN(5) == 0:
		rev, sum := o.rev-min(o.rev, 5)+kv.Revision(r.rng.IntN(10)), [32]byte{byte(r.rng.IntN(2))}
		cmd := EncodeBy(r.author(), encodeSwitch(p.id, p.next, rev, sum))
		return cmd, ok(o.switchTo(rev, sum))
	default:
		l := NewRestoreLoad(p.id, p.next, 100)
		for range r.rng.IntN(6) {
			it := kv.Item{Key: modelKeys[r.rng.IntN(len(modelKeys))], Value: bytes.Repeat([]byte{byte(r.rng.Uint32())}, r.rng.IntN(3)*r.rng.IntN(mvcc.PieceBytes))}
			it.Version, it.ContentType = 1+r.rng.Uint64N(5), "t/"+strconv.Itoa(r.rng.IntN(3))
			if r.rng.IntN(3) == 0 {
				it.ExpiresAt = codec.TimeOf(o.clock + r.rng.Uint64N(200_000) - 50_000)
			}
			en := kv.BackupEntry{Item: it, Deleted: r.rng.IntN(4) == 0}
			if err := l.Add(&en); err != nil {
				r.t.Fatal(err)
			}
			if en.Deleted || !it.ExpiresAt.IsZero() && codec.Millis(it.ExpiresAt) < o.clock {
				delete(p.keys, it.Key)
			} else {
				p.keys[it.Key] = it
			}
		}
		p.next, p.touched = p.next+1, o.clock
		return l.Command(), ok(kv.Restored{})
	}
}

// access returns a change of policies or tokens, and the expected result.
func (r *modelRun) access() ([]byte, Result) {
	o := r.o
	policy, token := fmt.Sprint("p", r.rng.IntN(3)), fmt.Sprint("t", r.rng.IntN(3))
	var c kv.AccessChange
	var code kv.Code
	switch r.rng.IntN(5) {
	case 4:
		c = kv.AccessChange{Enable: true, SetPolicy: &kv.Policy{Name: "admin", Cluster: []kv.Permission{kv.PermissionAuth}}, SetToken: &kv.Token{Name: "admin", Policy: "admin", Hash: kv.HashToken("admin")}}
		o.policies["admin"], o.tokens["admin"] = true, "admin"
	case 0:
		c.SetPolicy = &kv.Policy{Name: policy, Rules: []kv.Rule{{Prefix: modelKeys[r.rng.IntN(len(modelKeys))], Rights: []kv.Permission{kv.PermissionRead}}}}
		o.policies[policy] = true
	case 1:
		c.DropPolicy = policy
		if slices.Contains(slices.Collect(maps.Values(o.tokens)), policy) {
			code = kv.CodeConflict
		} else {
			delete(o.policies, policy)
		}
	case 2:
		c.SetToken = &kv.Token{Name: token, Policy: policy, Hash: kv.HashToken(token), ExpiresAt: codec.TimeOf(r.rng.Uint64N(2) * o.clock)}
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
	cmd, once := command.EncodePin(rev, ttl), kv.Idempotency{}
	if r.rng.IntN(2) == 0 {
		once = kv.Idempotency{Key: "key " + strconv.Itoa(r.rng.IntN(30)), Request: [32]byte{byte(r.rng.IntN(2))}}
		cmd = command.EncodeOnce(once, o.clock, cmd)
	}
	return cmd, o.do(once, func() Result {
		p := kv.Pin{ID: id, Revision: rev, ExpiresAt: codec.TimeOf(o.clock + uint64(ttl/time.Millisecond))}
		o.pins = append(o.pins, p)
		return Result{Txn: kv.TxnResult{Succeeded: true, Revision: o.rev}, Pin: p}
	})
}

// deliver applies some entries of the log at once, at most as many as Raft may, and compares the results.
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
		if got.Err != nil && w.Err != nil && got.Err.Code == w.Err.Code && got.Err.Reason == w.Err.Reason && (got.Err.Outcome == kv.OutcomeNotApplied) != (w.Err.Code == kv.CodeOutcomeUnknown) {
			got.Err, w.Err = nil, nil
			got.Txn = kv.TxnResult{Revision: got.Txn.Revision, Replayed: got.Txn.Replayed}
		}
		if !reflect.DeepEqual(got, w) {
			r.t.Fatalf("entry %d, command %d: %s\nwant %s", l.Index, j, showResult(got), showResult(w))
		}
	}
}

func showResult(r Result) string {
	s := fmt.Sprintf("%+v, error %v, encoded %q", r, r.Err, command.EncodeResult(&r))
	return s[:min(len(s), 2000)]
}

// event restarts, crashes or otherwise disturbs a machine. The machine's results must not change.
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
