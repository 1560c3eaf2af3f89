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

	"github.com/settkv/sett/internal/base/jobkey"
	"github.com/settkv/sett/internal/state/command"
	"github.com/settkv/sett/internal/testing/check"
	"github.com/settkv/sett/internal/testing/long"
	"github.com/settkv/sett/kv"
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
		_, _, id := jobkey.Split(r.Txn.Ops[0].Item.Key)
		jobs = append(jobs, kv.Job{Queue: "q", ID: id, Fence: r.Txn.Revision})
	}
	return jobs
}

func TestQueueCommandsAreGolden(t *testing.T) {
	m := withJobs(t, 0)
	m.apply(EncodeGrant(7, 0, time.Hour, ""))
	m.mustTxn(put("q/_jobs/0000000000000003", "imported"), put("long/_jobs/"+strings.Repeat("i", 129), ""))
	var out []byte
	for _, ops := range [][]kv.Op{
		{enqueue("q", "a"), {Kind: kv.OpEnqueue, Key: "r", Value: []byte("b"), ContentType: "a/b", TTL: time.Hour}},
		{enqueue("r", "c")}, {take("q")}, {{Kind: kv.OpTake, Key: "q", Value: []byte("worker"), Lease: 7}},
		{take("q")}, {{Kind: kv.OpTake, Key: "q", Lease: 8}}, {take("long")},
	} {
		cmd := mustTxnCommand(t, ops...)
		if _, err := Check(cmd); err != nil || CommandLevel(cmd) != command.FourthLevel {
			t.Errorf("%s has the level %d: %v", command.Describe(cmd), CommandLevel(cmd), err)
		}
		out = fmt.Appendf(out, "%s\n%x\n%q\n", command.Describe(cmd), cmd, EncodeResult(&m.apply(cmd)[0]))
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
		if _, err := EncodeTxn(tx, 0); err == nil {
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
	m.apply(EncodeRestoreBegin(1, 0), load.Command(), EncodeRestoreSwitch(1, 1, 2, [32]byte{}))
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

// SETT_QUEUE_DEPTH is the number of jobs in the long queues.
func TestTakeCostsTheSameInALongQueue(t *testing.T) {
	long.Test(t)
	t.Parallel()
	many, err := strconv.Atoi(cmp.Or(os.Getenv("SETT_QUEUE_DEPTH"), "10000"))
	check.Must(t, err)
	for _, state := range []string{"waiting", "taken", "finished"} {
		short, deep := workBehind(t, 1000, state), workBehind(t, many, state)
		t.Logf("%s: %d steps behind 1000 jobs, %d behind %d", state, short, deep, many)
		if short < 100 || deep > 2*short {
			t.Errorf("%s: the work has grown, or is not counted", state)
		}
	}
}
