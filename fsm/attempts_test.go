package fsm

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/fsm/backupstream"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/jobkey"
	"github.com/settkv/sett/test/check"
)

// attempt lets the author worker take the first job of q and release it. It returns the number of the attempt.
func (m *machine) attempt(t *testing.T) uint64 {
	t.Helper()
	r := m.apply(EncodeBy(request.Author{Name: "worker"}, mustTxnCommand(t, take("q"))))[0]
	if r.Err != nil {
		t.Fatal(r.Err)
	}
	taken := r.Txn.Ops[0].Taken
	if job, _, err := m.Get(taken.Key, 0); err != nil || job.ModRevision != r.Txn.Revision {
		t.Errorf("the job has the revision %d, and the fence is %d: %v", job.ModRevision, r.Txn.Revision, err)
	}
	m.mustTxn(del(strings.Replace(taken.Key, jobkey.Jobs, jobkey.Held, 1)))
	return taken.Attempt
}

func TestOnlyATakeIsAnAttempt(t *testing.T) {
	t.Parallel()
	m := atMorning(t)
	const job = "q/_jobs/a"
	for _, write := range []kv.Op{
		put(job, "1"), put(job, "1"), {Kind: kv.OpIncr, Key: job, By: 1}, {Kind: kv.OpAppend, Key: job},
		{Kind: kv.OpTouch, Key: job, TTL: time.Hour}, {Kind: kv.OpPut, Key: job, KeepValue: true},
	} {
		m.mustTxn(write)
		first := m.attempt(t)
		m.restart()
		if second := m.attempt(t); first != 1 || second != 2 {
			t.Errorf("after a %s the attempts are %d and %d", write.Kind, first, second)
		}
	}
}

func TestTakesDoNotStandInTheWayOfAnUndo(t *testing.T) {
	t.Parallel()
	m := atMorning(t)
	write := func(name, value string) kv.Revision {
		return m.apply(EncodeBy(request.Author{Name: name}, mustTxnCommand(t, put("q/_jobs/a", value))))[0].Txn.Revision
	}
	undo := func(q kv.Undo, wantValue string, wantSkipped int) {
		t.Helper()
		skipped, err := m.takeBack(q)
		if got := m.currentValues()["q/_jobs/a"]; err != nil || got != wantValue || len(skipped) != wantSkipped {
			t.Errorf("the job is %q, and %q were skipped; want %q and %d: %v", got, skipped, wantValue, wantSkipped, err)
		}
	}
	wrong := write("producer", "wrong")
	m.attempt(t)
	m.attempt(t)
	undo(onlyRevision(wrong), "", 0)

	wrong = write("producer", "wrong")
	m.attempt(t)
	write("producer", "worse")
	m.attempt(t)
	undo(kv.Undo{Selection: kv.Selection{From: wrong, Author: "producer"}}, "", 0)

	wrong = write("producer", "wrong")
	write("operator", "corrected")
	m.attempt(t)
	undo(onlyRevision(wrong), "corrected", 1)
}

func TestJournalHasTheAttemptsOfAJobWithoutItsValue(t *testing.T) {
	t.Parallel()
	m := atMorning(t)
	since, value := m.state.Rev, strings.Repeat("v", 100_000)
	m.mustTxn(put("q/_jobs/a", "first"))
	m.mustTxn(put("q/_jobs/a", value))
	const attempts = 600 // their entries fill more than one command of the restore
	for range attempts {
		m.attempt(t)
	}
	journal, err := m.Backups().Open(backupstream.Options{Since: since, Journal: true})
	check.Must(t, err)
	defer journal.Close()
	var entries []kv.BackupEntry
	size := 0
	for journal.Next() {
		e := *journal.Entry()
		e.Item.Value = slices.Clone(e.Item.Value)
		entries, size = append(entries, e), size+len(e.Item.Value)
	}
	if journal.Err() != nil || size > 2*len(value) {
		t.Fatalf("the journal has %d bytes of values: %v", size, journal.Err())
	}
	restored := atMorning(t)
	restored.restoreFrom(entries)
	restored.checkDigest()
	if got := restored.attempt(t); got != attempts+1 || restored.currentValues()["q/_jobs/a"] != value {
		t.Errorf("the restored job has attempt %d, or another value", got)
	}
}

func TestIDsDoNotRepeatInAnotherCluster(t *testing.T) {
	t.Parallel()
	old, next := atMorning(t), atMorning(t)
	next.expireAt(aMorning + 1)
	first, second := old.mustTxn(enqueue("q", "")), next.mustTxn(enqueue("q", ""))
	if a, b := first.Ops[0].JobID(), second.Ops[0].JobID(); first.Revision != second.Revision || a >= b {
		t.Errorf("the revisions %d and %d have the ids %s and %s", first.Revision, second.Revision, a, b)
	}
}

func TestShrinks(t *testing.T) {
	t.Parallel()
	m := atMorning(t)
	job := kv.Job{Queue: "q", ID: m.mustTxn(enqueue("q", strings.Repeat("v", 10_000))).Ops[0].JobID()}
	job.Fence = m.mustTxn(take("q")).Revision
	result := func(size int) kv.Op { return put("result", strings.Repeat("r", size)) }
	for name, c := range map[string]struct {
		tx   kv.Txn
		want bool
	}{
		"a smaller result":     {job.Finish(result(9000)), true},
		"a bigger result":      {job.Finish(result(11_000)), false},
		"an absent key":        {kv.Txn{Then: []kv.Op{del("absent"), result(1)}}, false},
		"a key deleted twice":  {kv.Txn{Then: []kv.Op{del(job.Key()), del(job.Key()), result(15_000)}}, false},
		"a branch not reached": {kv.Txn{Then: []kv.Op{result(1)}, Else: []kv.Op{del(job.Key())}}, false},
	} {
		if got, err := m.Shrinks(&c.tx); got != c.want || err != nil {
			t.Errorf("%s: %v, %v", name, got, err)
		}
	}
	if values := m.currentValues(); len(values) != 2 {
		t.Errorf("the store has %d keys, want the job and its claim", len(values))
	}
}
