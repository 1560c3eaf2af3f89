package httpapi_test

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

func jobCall(target string) string { return `{"method":"POST","path":"/v1/queues/` + target + `"}` }

// auditOfAJob uses a job in each way, and returns the audit log without the fields that differ between two runs.
func auditOfAJob(t *testing.T, inBatches bool) string {
	t.Helper()
	const token = "Authorization: Bearer valid"
	var audit bytes.Buffer
	f := newFixture(t, locked, func(c *Config) { c.Audit = slog.New(slog.NewTextHandler(&audit, nil)) })
	call := func(target string) []byte {
		if inBatches {
			return f.batch(t, []string{jobCall("a%2Fb/" + target)}, token)[0].Body
		}
		return f.do(t, "POST", "/v1/queues/a%2Fb/"+target, "", token).Body.Bytes()
	}
	take := func() string {
		job, err := wire.ParseJob(call("take?timeout=0"))
		if err != nil {
			t.Fatal(err)
		}
		return fmt.Sprintf("?id=%s&fence=%d", job.ID, job.Fence)
	}
	call("add")
	first := take()
	call("extend" + first)
	call("release" + first)
	call("finish" + first)
	call("finish" + take())
	return regexp.MustCompile(`(time|request_id|took)=\S+|[0-9a-f]{16,}`).ReplaceAllString(audit.String(), "")
}

func TestCallsOfAQueueAreAuditedInABatchAsAlone(t *testing.T) {
	t.Parallel()
	got, want := auditOfAJob(t, true), auditOfAJob(t, false)
	if got != want || !strings.Contains(got, "target=/v1/queues/a/b/finish status=204") {
		t.Errorf("in batches:\n%s\nalone:\n%s", got, want)
	}
}

func TestTakeInABatchCannotWait(t *testing.T) {
	t.Parallel()
	got := newFixture(t).batch(t, []string{
		jobCall("q/take?timeout=0"), jobCall("q/take?timeout=1ms"), jobCall("q/take"), jobCall("q/take?timeout=x"),
	})
	wantStatuses(t, got, 204, 400, 400, 400)
}

func TestBatchRejectsOtherRoutesOfQueues(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	for _, target := range []string{"q/retry?all=true", "q", "add", "/add", "q%2Fadd", "q?id=/add"} {
		wantProblem(t, f.do(t, "POST", "/v1/batch", jobCall(target)), 400, kv.CodeInvalidArgument)
	}
}

func TestJobIsAddedOnceAloneAndInABatch(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	alone := f.do(t, "POST", "/v1/queues/q/add", "v", "Idempotency-Key: k")
	r := f.batch(t, []string{`{"method":"POST","path":"/v1/queues/q/add","body":"v","headers":{"Idempotency-Key":"k"}}`})
	if r[0].Status != 201 || string(r[0].Body) != alone.Body.String() || r[0].Headers.Get("Sett-Replayed") != "true" {
		t.Errorf("%+v in a batch, %v alone", r[0], alone)
	}
}

func TestBigJobIsTakenInABatch(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	big := bytes.Repeat([]byte("é\xff"), 100_000)
	f.store.set(kv.Item{Key: "q/_jobs/a", Value: big})
	job, err := wire.ParseJob(f.batch(t, []string{jobCall("q/take?timeout=0")})[0].Body)
	if err != nil || !bytes.Equal(job.Value, big) {
		t.Errorf("got %d of %d bytes, %v", len(job.Value), len(big), err)
	}
}

func TestBatchingWorkersFinishEachJobOnce(t *testing.T) {
	t.Parallel()
	const workers, rounds = 32, 4
	c, err := client.New(client.Config{Endpoints: []string{newFixture(t).listen(t)}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	q, ctx := c.Queue("a b/c"), t.Context()
	var finished sync.Map
	var wg sync.WaitGroup
	for w := range workers {
		wg.Go(func() {
			for i := range rounds {
				_, added := q.Add(ctx, fmt.Append(nil, w, i), client.OnceOptions{})
				job, taken := q.Take(ctx, client.TakeOptions{TTL: time.Hour, Wait: time.Minute})
				err := errors.Join(added, taken, q.Finish(ctx, job))
				if _, again := finished.Swap(string(job.Value), true); err != nil || again {
					t.Errorf("job %q: %v; finished before: %t", job.Value, err, again)
				}
			}
		})
	}
	wg.Wait()
	if s, err := q.Status(ctx, 0); err != nil || s.Waiting+s.Taken != 0 {
		t.Errorf("%+v, %v", s, err)
	}
}
