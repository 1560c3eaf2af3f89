package httpapi_test

import (
	"strings"
	"testing"

	"github.com/settkv/sett/kv"
)

// queueSteps uses a queue in each way, on the result of withLeases.
func queueSteps() []step {
	const q, id = "POST /v1/queues/q/", "a"
	const name = `{"id":"` + id + `","key":"q/_jobs/` + id + `"`
	const noDelay = `,"delayed":0,"oldest_age_ms":0,"dead_jobs":`
	const value = `,"content_type":"text/plain","value_base64":"/w=="}`
	keyed := []string{"Content-Type: text/plain", "Idempotency-Key: add"}
	return []step{
		{req: q + "take?timeout=0", status: 204},
		{req: q + "take?timeout=1ms", status: 204},
		{req: "PUT /v1/kv?key=q/_jobs/a", headers: keyed[:1], body: "\xff", status: 201},
		{req: q + "take?lease=a&worker=w", status: 200,
			want: line(name + `,"claim":"q/_held/` + id + `","fence":3,"attempt":1` + value)},
		{req: "GET /v1/queues/q", status: 200, want: line(`{"waiting":0,"taken":1,"dead":0,"holders":[{"id":"` + id +
			`","worker":"w","fence":3,"attempt":1,"lease":"000000000000000a"}]` + noDelay + `[]}`)},
		{req: "DELETE /v1/leases/a", status: 204},
		{req: q + "take?lease=a", status: 404, code: kv.CodeNotFound},
		{req: q + "finish?fence=3&id=" + id, status: 409, code: kv.CodeConflict},
		{req: q + "take?attempts=2&ttl=1h", status: 200},
		{req: q + "extend?fence=5&ttl=2h&id=" + id, status: 204},
		{req: "GET /v1/queues/q?limit=1", status: 200},
		{req: q + "release?fence=5&id=" + id, status: 204},
		{req: q + "take?attempts=2&timeout=0", status: 204},
		{req: "GET /v1/queues/q", status: 200,
			want: line(`{"waiting":0,"taken":0,"dead":1,"holders":[]` + noDelay + `[{"id":"a"}]}`)},
		{req: q + "retry?id=" + id, headers: []string{"Idempotency-Key: retry"}, status: 204},
		{req: q + "retry?id=" + id, headers: []string{"Idempotency-Key: retry"}, status: 204},
		{req: q + "retry?id=" + id, status: 404, code: kv.CodeNotFound},
		{req: q + "take?attempts=1&ttl=1h", status: 200,
			want: line(name + `,"claim":"q/_held/` + id + `","fence":11,"attempt":1` + value)},
		{req: q + "finish?fence=11&id=" + id, status: 204},

		{req: "PUT /v1/kv?key=q/_jobs/a", body: "v", status: 201},
		{req: q + "take", status: 200},
		{req: q + "release?fence=14&dead=true&reason=no+such+user&id=a", status: 204},
		{req: q + "release?fence=14&dead=true&id=a", status: 409, code: kv.CodeConflict},
		{req: "GET /v1/queues/q", status: 200,
			want: line(`{"waiting":0,"taken":0,"dead":1,"holders":[]` + noDelay + `[{"id":"a","reason":"no such user"}]}`)},
		{req: q + "retry?all=true", status: 200, want: line(`{"returned":1,"skipped":0}`)},
		{req: q + "take", status: 200},
		{req: q + "release?fence=17&delay=1h&id=a", status: 204},
		{req: q + "finish?fence=17&id=a", status: 409, code: kv.CodeConflict},
		{req: q + "add?delay=1h&ttl=2h", headers: keyed, body: "v", status: 201},
		{req: q + "add?delay=1h&ttl=2h", headers: keyed, body: "v", status: 201},
		{req: "POST /v1/txn", headers: []string{"Content-Type: application/json"}, status: 200,
			body: `{"then":[{"enqueue":{"queue":"q","value":"","delay":"1h"}},` +
				`{"enqueue":{"queue":"r","value":"","ttl":"1h","delay":60}}]}`},
		{req: q + "take?timeout=0", status: 204},
		{req: "GET /v1/queues?limit=1", status: 200,
			want: line(`{"queues":[{"name":"q","waiting":0,"delayed":3,"taken":0,"dead":0,"oldest_age_ms":0}],"more":true}`)},
		{req: "GET /v1/queues?after=q", status: 200,
			want: line(`{"queues":[{"name":"r","waiting":0,"delayed":1,"taken":0,"dead":0,"oldest_age_ms":0}],"more":false}`)},
		{req: "GET /v1/queues?prefix=s", status: 200, want: line(`{"queues":[],"more":false}`)},
		{req: "GET /v1/queues/q%2Fdead", status: 200, want: line(`{"waiting":0,"taken":0,"dead":0,"holders":[]` + noDelay +
			`[]}`)},
	}
}

func TestQueue(t *testing.T) {
	t.Parallel()
	steps := queueSteps()
	for _, bad := range []string{
		"q//add", "q/_jobs/add", strings.Repeat("q", 257) + "/add", "q/take?ttl=1h&lease=b", "q/take?ttl=never",
		"q/take?attempts=0", "q/take?worker=" + strings.Repeat("w", 129), "q/finish?id=a", "q/finish?id=a&fence=0",
		"q/release?fence=3", "q/retry", "q/retry?all=true&id=a", "q/add?delay=-1s", "q/add?delay=", "q/add?delay=1h&ttl=1h",
		"q/release?id=a&fence=3&reason=r", "q/release?id=a&fence=3&dead=true&delay=1s",
		"q/release?id=a&fence=3&dead=true&reason=" + strings.Repeat("r", 1025),
	} {
		steps = append(steps, step{req: "POST /v1/queues/" + bad, status: 400, code: kv.CodeInvalidArgument})
	}
	runSteps(t, withLeases(t), append(steps,
		step{req: "POST /v1/queues/" + strings.Repeat("q", 40) + "/add", status: 413, code: kv.CodeTooLarge},
		step{req: "POST /v1/queues/q/ack", status: 405, code: kv.CodeMethodNotAllowed}))
}

func TestQueueAtItsQuotaCanBeEmptied(t *testing.T) {
	t.Parallel()
	runSteps(t, newFixture(t), []step{
		{req: "PUT /v1/quotas", body: `{"prefix":"q/","keys":1}`, status: 204},
		{req: "POST /v1/queues/q/add", status: 201},
		{req: "POST /v1/queues/q/add", status: 507, code: kv.CodeQuotaExceeded},
		{req: "POST /v1/queues/q/take?timeout=0", status: 200},
	})
}

func TestUndoReturnsAFinishedJobWithoutItsClaim(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	runSteps(t, f, []step{
		{req: "PUT /v1/kv/q/_jobs/own", status: 201},
		{req: "POST /v1/queues/q/take?ttl=1h", status: 200},
		{req: "POST /v1/queues/q/finish?id=own&fence=3", status: 204},
		{req: "POST /v1/undo?revision=4&partial=1", status: 200},
		{req: "POST /v1/queues/q/take?timeout=0", status: 200},
		// The claim of a deleted job hides no other job.
		{req: "DELETE /v1/kv/q/_jobs/own", status: 204},
		{req: "POST /v1/queues/q/add", status: 201},
	})
	const want = `{"waiting":1,"taken":0,"dead":0,"holders":[],`
	if got := f.do(t, "GET", "/v1/queues/q", "").Body.String(); !strings.HasPrefix(got, want) {
		t.Errorf("the status is %s", got)
	}
}
