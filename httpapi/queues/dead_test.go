package queues_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/httpapi/queues"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/check"
)

func (r *rig) giveUp(job kv.Job, reason string) error {
	return queues.GiveUp(r.t.Context(), r.session(r.t.Context()), job, reason, kv.Idempotency{})
}

func (r *rig) item(key string) kv.Item {
	r.t.Helper()
	it, _, err := r.Get(r.t.Context(), key, kv.ReadOptions{}, nil, &request.Trace{})
	if !errors.Is(err, kv.ErrNotFound) {
		check.Must(r.t, err)
	}
	return it
}

func TestEndOfADelayWakesAWaiter(t *testing.T) {
	r := newRig(t)
	r.add("bad", "good")
	bad := r.want(r.take(t.Context(), queues.Request{}), "bad", 1)
	r.succeeds(queues.Delay(bad, time.Hour))
	r.want(r.take(t.Context(), queues.Request{}), "good", 1)
	if s := r.status(); s.Waiting != 0 || s.Delayed != 1 || s.Taken != 1 || r.succeeds(bad.Finish()) {
		t.Errorf("the status is %+v, or the old fence has finished the job", s)
	}
	done := make(chan outcome, 1)
	r.wait(t.Context(), queues.Request{}, done)
	r.succeeds(kv.Txn{Then: []kv.Op{{Kind: kv.OpTouch, Key: "q/_idle/" + bad.ID, TTL: kv.MinTTL}}})
	r.want(<-done, "bad", 2)
}

func TestDeadJobKeepsItsExpiryAndItsLease(t *testing.T) {
	r := newRig(t)
	ctx := t.Context()
	lease, err := r.session(ctx).Grant(ctx, 0, time.Hour, kv.Idempotency{})
	check.Must(t, err)
	r.succeeds(kv.Txn{Then: []kv.Op{
		{Kind: kv.OpPut, Key: "q/_jobs/a", TTL: time.Hour}, {Kind: kv.OpPut, Key: "q/_jobs/b", Lease: lease.ID},
	}})
	for _, id := range []string{"a", "b"} {
		want := r.item("q/_jobs/" + id)
		same := func(directory string) {
			t.Helper()
			if got := r.item("q" + directory + id); !got.ExpiresAt.Equal(want.ExpiresAt) || got.Lease != want.Lease {
				t.Errorf("%s has %+v, and the job had %+v", directory, got, want)
			}
		}
		job := r.want(r.take(ctx, queues.Request{}), "", 1)
		check.Must(t, r.giveUp(job, "why"))
		same("/_dead/")
		same("/_fail/")
		check.Must(t, queues.Retry(ctx, r.session(ctx), job, kv.Idempotency{}))
		same("/_jobs/")
		if reason := r.item("q/_fail/" + id); reason.Key != "" {
			t.Errorf("the reason %q has outlasted the retry", reason.Value)
		}
		r.want(r.take(ctx, queues.Request{}), "", 1)
	}
}

func TestOnlyTheHolderGivesUpTheValueThatItHasSeen(t *testing.T) {
	r := newRig(t)
	r.put("q/_jobs/a", "old")
	old := r.want(r.take(t.Context(), queues.Request{}), "old", 1)
	r.put("q/_jobs/a", "new")
	check.Must(t, r.giveUp(old, "the old value is bad"))
	job := r.want(r.take(t.Context(), queues.Request{}), "new", 1)
	if err := r.giveUp(old, "again"); kv.AsError(err).Reason != kv.ReasonNotHolder {
		t.Errorf("a worker that has lost the job: %v", err)
	}
	check.Must(t, r.giveUp(job, "so is the new one"))
	if got, want := r.status().DeadJobs, []kv.DeadJob{{ID: "a", Reason: "so is the new one"}}; !slices.Equal(got, want) {
		t.Errorf("the dead jobs are %v, want %v", got, want)
	}
}

func TestRetryAllReturnsEachJobOnce(t *testing.T) {
	r := newRig(t)
	const dead = 1200 // several parts
	var fill kv.Txn
	for i := range dead {
		value := []byte(strings.Repeat("v", i%3*i%7*1000))
		fill.Then = append(fill.Then, kv.Op{Kind: kv.OpPut, Key: fmt.Sprint("q/_dead/", i), Value: value})
	}
	r.succeeds(fill)
	r.put("q/_jobs/7", "another job with this id")
	retry := func(want kv.Retried) {
		t.Helper()
		got, err := queues.RetryAll(t.Context(), r.session(t.Context()), "q", kv.Idempotency{Key: "k"})
		if got != want || err != nil {
			t.Fatalf("%+v, want %+v: %v", got, want, err)
		}
	}
	retry(kv.Retried{Returned: dead - 1, Skipped: 1})
	check.Must(t, r.giveUp(r.want(r.take(t.Context(), queues.Request{}), "", 1), "it has failed again"))
	retry(kv.Retried{Skipped: 1})
	if s := r.status(); s.Waiting != dead-1 || s.Dead != 2 || string(r.item("q/_jobs/7").Value[:7]) != "another" {
		t.Errorf("the status is %+v, or a job was overwritten", s)
	}
}
