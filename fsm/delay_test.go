package fsm

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/jobkey"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/long"
)

// aMorning is a cluster time in 2027.
const aMorning = 1_800_000_000_000

func delayed(queue string, d time.Duration) kv.Op {
	op := enqueue(queue, "later")
	op.Delay = d
	return op
}

// expireAt applies one expiry command at a cluster time, and returns the number of deleted keys.
func (m *machine) expireAt(ms uint64) uint64 {
	return m.ApplyBatch([]Log{m.entry(ms, EncodeExpire(MaxExpire))})[0][0].Txn.Ops[0].Deleted
}

// atMorning returns an empty machine whose clock is at aMorning.
func atMorning(t testing.TB) *machine {
	m := newMachine(t)
	m.apply(EncodeLevel(Level))
	m.expireAt(aMorning)
	return m
}

// nextJob takes a job of the queue q, and returns its id or "".
func (m *machine) nextJob() string {
	m.t.Helper()
	res, err := m.txn(kv.Txn{Then: []kv.Op{take("q")}})
	if err != nil && kv.AsError(err).Reason == kv.ReasonNoJob {
		return ""
	}
	check.Must(m.t, err)
	_, _, id := jobkey.Split(res.Ops[0].Taken.Key)
	return id
}

// restoreFrom replaces the data by entries, in commands of 1000.
func (m *machine) restoreFrom(entries []kv.BackupEntry) {
	id, seq := m.index+1, uint64(0)
	m.apply(EncodeRestoreBegin(id, 0))
	for some := range slices.Chunk(entries, 1000) {
		load := NewRestoreLoad(id, seq, 0)
		for i := range some {
			check.Must(m.t, load.Add(load.AddTake(&some[i])))
		}
		m.apply(load.Command())
		seq++
	}
	if r := m.apply(encodeSwitch(id, seq, 1, [32]byte{byte(id)}))[0]; r.Err != nil {
		m.t.Fatal(r.Err)
	}
}

func TestCommandsOfFailingJobsAreGolden(t *testing.T) {
	m := atMorning(t)
	var out []byte
	for _, ops := range [][]kv.Op{
		{delayed("q", time.Minute), enqueue("q", "a")}, {put("q/_jobs/own", "1")}, {put("q/_jobs/own", "2")},
		{take("q")}, {{Kind: kv.OpTake, Key: "q", TTL: time.Hour, MaxAttempts: 1}}, {take("q")}, {enqueue("a/b/c", "")},
	} {
		cmd := mustTxnCommand(t, ops...)
		out = fmt.Appendf(out, "%s\n%x\n%q\n", command.Describe(cmd), cmd, command.EncodeResult(&m.apply(cmd)[0]))
	}
	load := NewRestoreLoad(1, 0, 0)
	for _, e := range m.backupEntries(t, 0, 0) {
		if e.Item.IsClaim() { // as in a journal
			e.Item.Version = 3
		}
		check.Must(t, load.Add(load.AddTake(&e)))
		out = fmt.Appendf(out, "%s version %d, put as %d\n", e.Item.Key, e.Item.Version, e.Item.PutVersion)
	}
	out = fmt.Appendf(out, "%x\n%v\n", load.Command(), m.metadata.deepQueues)
	checkGolden(t, "delays.golden", out)
}

func TestDelayedJobDoesNotComeEarly(t *testing.T) {
	t.Parallel()
	m := atMorning(t)
	added := m.mustTxn(delayed("q", time.Minute), enqueue("q", "now")).Ops
	if got := m.nextJob(); got != added[1].JobID() {
		t.Fatalf("took %q, want the job behind the delayed one", got)
	}
	m.mustTxn(del("q/_jobs/" + added[1].JobID()))
	for _, event := range []func(){func() {}, m.restart, func() { m.restoreFrom(m.backupEntries(t, 0, 0)) }} {
		event()
		m.expireAt(aMorning + 60_000)
		if got := m.nextJob(); got != "" {
			t.Fatalf("took %s before its time", got)
		}
	}
	m.expireAt(aMorning + 60_001)
	if got := m.nextJob(); got != added[0].JobID() {
		t.Errorf("took %q, want the job that is due", got)
	}
}

// A node of 0.2.0 ignores such a key, and must choose the same job.
func TestDelayCountsOnlyFromItsLevel(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.apply(EncodeLevel(feature.Level4))
	m.mustTxn(put("q/_idle/a", ""), put("q/_jobs/a", "1"), put("q/_idle/b", ""), put("q/_jobs/b", ""))
	m.mustTxn(put("q/_jobs/a", "2"))
	want := kv.Taken{Key: "q/_jobs/a", Attempt: 2}
	if got := *m.mustTxn(take("q")).Ops[0].Taken; got != want {
		t.Errorf("took %+v, want %+v", got, want)
	}
	m.apply(EncodeLevel(Level))
	m.mustTxn(del("q/_held/a"), del("q/_idle/a"))
	want.Attempt++ // a stored job keeps its attempts
	if got := *m.mustTxn(take("q")).Ops[0].Taken; got != want || m.nextJob() != "" {
		t.Errorf("took %+v, want %+v and no other", got, want)
	}
}

// inThousands applies the operations that ops returns for the numbers below n. It returns the longest transaction.
func (m *machine) inThousands(n int, ops func(i int) []kv.Op) (longest time.Duration) {
	for from := 0; from < n; from += 1000 {
		var all []kv.Op
		for i := from; i < min(from+1000, n); i++ {
			all = append(all, ops(i)...)
		}
		began := time.Now()
		m.mustTxn(all...)
		longest, m.log = max(longest, time.Since(began)), nil
	}
	return longest
}

// delayJobs adds n jobs that are due at random times between one and two hours from aMorning.
func (m *machine) delayJobs(queue string, n int, rng *rand.Rand) (longest time.Duration) {
	return m.inThousands(n, func(int) []kv.Op {
		return []kv.Op{delayed(queue, time.Hour+time.Duration(rng.IntN(3_600_000))*time.Millisecond)}
	})
}

func TestTakePassesNoDelayedJobs(t *testing.T) {
	long.Test(t)
	t.Parallel()
	n, seed := queueDepth(t), long.Seed(t)
	idle := func(id int) kv.Op { return kv.Op{Kind: kv.OpPut, Key: fmt.Sprint("q/_idle/", id), TTL: time.Hour} }
	job := func(id int) kv.Op { return put(fmt.Sprint("q/_jobs/", id), "") }
	for name, fill := range map[string]func(m *machine, rng *rand.Rand){
		"added": func(m *machine, rng *rand.Rand) { m.delayJobs("q", n, rng) },
		"put with random ids": func(m *machine, rng *rand.Rand) {
			m.inThousands(n, func(int) []kv.Op { id := rng.Int(); return []kv.Op{job(id), idle(id)} })
		},
		"imported": func(m *machine, _ *rand.Rand) {
			m.inThousands(n, func(i int) []kv.Op { return []kv.Op{idle(1e7 + i)} })
			m.inThousands(n, func(i int) []kv.Op { return []kv.Op{job(1e7 + i)} })
		},
		"after a start": func(m *machine, rng *rand.Rand) {
			m.delayJobs("q", n, rng)
			m.snapshot()
			m.restart()
		},
		"restored": func(m *machine, rng *rand.Rand) {
			other := atMorning(t)
			other.delayJobs("q", n, rng)
			m.restoreFrom(other.backupEntries(t, 0, 0))
		},
	} {
		m := atMorning(t)
		fill(m, rand.New(rand.NewPCG(seed, 0)))
		want, ranges := m.mustTxn(enqueue("q", "")).Ops[0].JobID(), m.taken.ranges
		before := m.taken.steps
		// A queue that is not known as crowded yet may leave its first transactions to the take.
		if got := m.nextJob(); got != want || m.taken.steps-before > 2100 || ranges == nil {
			t.Errorf("%s: took %q after %d steps behind %d jobs, want %q", name, got, m.taken.steps-before, n, want)
		}
	}
}

func TestEndsOfDelaysCostNoLongRange(t *testing.T) {
	t.Parallel()
	m := atMorning(t)
	m.inThousands(3000, func(int) []kv.Op { return []kv.Op{delayed("q", time.Hour), delayed("r", time.Second)} })
	m.nextJob()
	m.taken.bytes += 2*maxTakenBytes - 200<<10 // the 3000 pieces of r's range don't fit beside this
	tree := m.taken.ranges
	for m.expireAt(aMorning+2000) > 0 {
		m.log = nil
	}
	before := m.taken.steps
	if got := m.nextJob(); got != "" || m.taken.ranges != tree || m.taken.steps-before > 10 {
		t.Errorf("took %q after %d steps; the cache was kept: %v", got, m.taken.steps-before, m.taken.ranges == tree)
	}
}

// BenchmarkDelayedJobs compares takes behind a million delayed jobs with those behind a thousand. It also reports the
// longest command, for which all other writes wait, while the jobs are added, while they are taken, and at their end.
func BenchmarkDelayedJobs(b *testing.B) {
	const takes = 2000
	ms := func(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }
	rng := rand.New(rand.NewPCG(1, 1))
	few, many := atMorning(b), atMorning(b)
	few.delayJobs("q", 1000, rng)
	b.ReportMetric(ms(many.delayJobs("q", 1_000_000, rng)), "longest-add-ms")
	var took [2][]time.Duration
	for range takes {
		for i, m := range []*machine{few, many} {
			job := kv.Job{Queue: "q", ID: m.mustTxn(enqueue("q", "")).Ops[0].JobID()}
			began := time.Now()
			got := m.nextJob()
			took[i], job.Fence = append(took[i], time.Since(began)), m.state.Rev
			if res, err := m.txn(job.Finish()); got != job.ID || !res.Succeeded {
				b.Fatalf("took %q, want %q: %v", got, job.ID, err)
			}
		}
	}
	slices.Sort(took[0])
	slices.Sort(took[1])
	b.ReportMetric(float64(took[1][takes/2])/float64(took[0][takes/2]), "take-ratio")
	b.ReportMetric(ms(took[1][takes-1]), "longest-take-ms")
	began := time.Now()
	_, _, err := many.CountJobs(b.Context(), "q")
	check.Must(b, err)
	b.ReportMetric(ms(time.Since(began)), "count-ms")
	var longest time.Duration
	for deleted := uint64(1); deleted > 0; many.log = nil {
		began := time.Now()
		deleted = many.expireAt(aMorning + 3*3_600_000)
		longest = max(longest, time.Since(began))
	}
	b.ReportMetric(ms(longest), "longest-end-ms")
}
