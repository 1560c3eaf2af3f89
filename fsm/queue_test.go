package fsm

import (
	"cmp"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/jobkey"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/long"
)

func enqueue(queue, value string) kv.Op {
	return kv.Op{Kind: kv.OpEnqueue, Key: queue, Value: []byte(value)}
}

func take(queue string) kv.Op { return kv.Op{Kind: kv.OpTake, Key: queue, TTL: time.Hour} }

// withJobs returns a machine whose queue q has n jobs.
func withJobs(t *testing.T, n int) *machine {
	m := newMachine(t)
	m.apply(EncodeLevel(Level))
	for ; n > 0; n -= 1000 {
		m.mustTxn(slices.Repeat([]kv.Op{enqueue("q", "v")}, min(n, 1000))...)
	}
	return m
}

// takeJobs takes n jobs of the queue q in one entry.
func (m *machine) takeJobs(t *testing.T, n int) (jobs []kv.Job) {
	t.Helper()
	for _, r := range m.apply(slices.Repeat([][]byte{mustTxnCommand(t, take("q"))}, n)...) {
		if r.Err != nil {
			t.Fatal(r.Err)
		}
		_, _, id := jobkey.Split(r.Txn.Ops[0].Taken.Key)
		jobs = append(jobs, kv.Job{Queue: "q", ID: id, Fence: r.Txn.Revision})
	}
	return jobs
}

func TestQueueCommandsAreGolden(t *testing.T) {
	m := newMachine(t)
	m.apply(EncodeLevel(feature.Level4))
	m.apply(command.EncodeGrant(7, 0, time.Hour, ""))
	m.mustTxn(put("q/_jobs/0000000000000003", "imported"), put("long/_jobs/"+strings.Repeat("i", 129), ""))
	var out []byte
	for _, ops := range [][]kv.Op{
		{enqueue("q", "a"), {Kind: kv.OpEnqueue, Key: "r", Value: []byte("b"), ContentType: "a/b", TTL: time.Hour}},
		{enqueue("r", "c")}, {take("q")}, {{Kind: kv.OpTake, Key: "q", Value: []byte("worker"), Lease: 7}},
		{take("q")}, {{Kind: kv.OpTake, Key: "q", Lease: 8}}, {take("long")},
		{del("q/_held/0000000000000003"), enqueue("long", "")}, {{Kind: kv.OpTake, Key: "q", Lease: 7, By: 1}},
	} {
		cmd := mustTxnCommand(t, ops...)
		if _, err := command.Check(cmd); err != nil {
			t.Errorf("%s: %v", command.Describe(cmd), err)
		}
		out = fmt.Appendf(out, "%s\n%x\n%q\n", command.Describe(cmd), cmd, command.EncodeResult(&m.apply(cmd)[0]))
	}
	for it := range m.mustTxn(kv.Op{Kind: kv.OpRange, Range: kv.Range{Start: "q"}, Limit: 10}).Items {
		out = fmt.Appendf(out, "%s %q %q version %d lease %d\n", it.Key, it.Value, it.ContentType, it.Version, it.Lease)
	}
	checkGolden(t, "queues.golden", out)
}

func TestTakeMustBeAlone(t *testing.T) {
	alone := []kv.Op{take("q")}
	for _, tx := range []kv.Txn{
		{Then: []kv.Op{del("a"), take("q")}}, {Else: alone}, {Then: []kv.Op{{Kind: kv.OpTxn, Txn: &kv.Txn{Then: alone}}}},
	} {
		if _, err := encodeTxn(tx, 0); err == nil {
			t.Errorf("%+v is accepted", tx)
		}
	}
}

func TestTakeFindsJobsThatReplacedDataHasFreed(t *testing.T) {
	t.Parallel()
	m := withJobs(t, 3)
	first := m.takeJobs(t, 3)[0]
	load := NewRestoreLoad(1, 0, 100)
	check.Must(t, load.Add(&kv.BackupEntry{Item: kv.Item{Key: first.Key(), Version: 1}}))
	m.apply(EncodeRestoreBegin(1, 0), load.Command(), encodeSwitch(1, 1, 2, [32]byte{}))
	if got := m.takeJobs(t, 1)[0]; got.ID != first.ID {
		t.Errorf("after a restore the job is %s, want %s", got.ID, first.ID)
	}

	behind, ahead := withJobs(t, 3), withJobs(t, 3)
	behind.takeJobs(t, 2)
	ahead.mustTxn(del(ahead.takeJobs(t, 2)[0].Claim().Key))
	ahead.snapshot()
	check.Must(t, behind.receive(ahead))
	behind.index = ahead.index
	if got := behind.takeJobs(t, 1)[0]; got.ID != first.ID {
		t.Errorf("after a snapshot the job is %s, want %s", got.ID, first.ID)
	}
}

// takeWork counts the scans, the jobs and the entries of deleted keys that takes have read.
func (m *machine) takeWork() uint64 {
	counters := reflect.ValueOf(m.store.Engine()).Elem().FieldByName("counters")
	return m.taken.steps + counters.FieldByName("passed").FieldByName("v").Uint()
}

// workBehind returns the work of 100 takes, half of them of a returned job, in a queue with n other jobs in a state.
func workBehind(t *testing.T, n int, state string) uint64 {
	m := withJobs(t, 1+n+50)
	oldest := m.takeJobs(t, 1)[0]
	for left := n; left > 0 && state != "waiting"; left -= 1000 {
		var deletes []kv.Op
		for _, job := range m.takeJobs(t, min(left, 1000)) {
			deletes = append(deletes, job.Finish().Then...)
		}
		m.log = nil
		if state == "finished" {
			m.mustTxn(deletes...)
		}
	}
	before := m.takeWork()
	for range 50 {
		m.mustTxn(del(oldest.Claim().Key))
		if got := m.takeJobs(t, 2)[0]; got.ID != oldest.ID {
			t.Fatalf("took %s before the returned job %s", got.ID, oldest.ID)
		}
	}
	return m.takeWork() - before
}

// queueDepth returns the number of jobs in a long queue.
func queueDepth(t *testing.T) int {
	n, err := strconv.Atoi(cmp.Or(os.Getenv("SETT_QUEUE_DEPTH"), "10000"))
	check.Must(t, err)
	return n
}

func TestTakeCostsTheSameInALongQueue(t *testing.T) {
	long.Test(t)
	t.Parallel()
	many := queueDepth(t)
	for _, state := range []string{"waiting", "taken", "finished"} {
		short, deep := workBehind(t, 1000, state), workBehind(t, many, state)
		t.Logf("%s: %d steps behind 1000 jobs, %d behind %d", state, short, deep, many)
		if short < 100 || deep > 2*short {
			t.Errorf("%s: the work has grown, or is not counted", state)
		}
	}
}

func TestFirstTakesAfterAStartPassNoTakenJobs(t *testing.T) {
	long.Test(t)
	t.Parallel()
	n := queueDepth(t)
	m := withJobs(t, n)
	var jobs []kv.Job
	for len(jobs) < n {
		jobs, m.log = append(jobs, m.takeJobs(t, min(n-len(jobs), 1000))...), nil
	}
	free := []kv.Job{jobs[0], jobs[10], jobs[11], jobs[13], jobs[n-1]}
	for _, job := range free {
		m.mustTxn(del(job.Claim().Key))
	}
	m.mustTxn(del(jobs[5].Key()), del(jobs[12].Key())) // their claims stay
	m.snapshot()
	installed := withJobs(t, 0)
	check.Must(t, installed.receive(m))
	installed.index = m.index
	began := time.Now()
	m.restart()
	t.Logf("the restart took %v", time.Since(began))
	for after, m := range map[string]*machine{"a start": m, "a snapshot": installed} {
		began := time.Now()
		got := m.takeJobs(t, len(free))
		t.Logf("after %s: %d steps in %v behind %d taken jobs", after, m.taken.steps, time.Since(began), n)
		if !slices.EqualFunc(got, free, func(a, b kv.Job) bool { return a.ID == b.ID }) || m.taken.steps > 30 {
			t.Errorf("after %s: took %v, want %v in a few steps", after, got, free)
		}
	}
}

func TestAddedJobsFollowAllOthers(t *testing.T) {
	t.Parallel()
	m := withJobs(t, 0)
	for _, last := range []string{
		"0000000000000003", "00000000000f0000-00002", "order-7", "z", "zebra", "z00000000000f0000", "~",
		strings.Repeat("語", 50), "\xff\xfe", "\U0010ffffa", "\ud7ffa",
	} {
		m.mustTxn(kv.Op{Kind: kv.OpDeleteRange, Range: kv.PrefixRange("q/")}, put("q/_jobs/"+last, "imported"))
		for range 3 {
			for _, r := range m.mustTxn(enqueue("q", ""), enqueue("q", "")).Ops {
				id := r.JobID()
				if id <= last || len(id) > jobkey.NewIDBytes+5 || utf8.ValidString(last) && !utf8.ValidString(id) {
					t.Errorf("the job after %q has the id %q", last, id)
				}
				last = id
			}
		}
	}
	if id := m.mustTxn(enqueue("r", ""), put("r/_jobs/own", ""), enqueue("r", "")).Ops[2].JobID(); id <= "own" {
		t.Errorf("%s has overtaken a job of the same transaction", id)
	}
	dead := jobkey.ID(jobkey.Serial(m.state.Clock, uint64(m.state.Rev+2)), 0)
	m.mustTxn(put("s/_dead/"+dead, ""), put("r/_jobs/"+strings.Repeat("z", jobkey.MaxIDBytes), ""))
	if id := m.mustTxn(enqueue("s", "")).Ops[0].JobID(); id == dead {
		t.Errorf("the id %s of a dead job was repeated", id)
	}
	if r := m.apply(mustTxnCommand(t, enqueue("r", "")))[0]; r.Err == nil || r.Err.Code != kv.CodeTooLarge {
		t.Errorf("an add that needs too long an id: %+v", r)
	}
}
