package httpapi_test

import "testing"

func TestImportedJobIsFree(t *testing.T) {
	t.Parallel()
	const export = `{"key":"q/_held/a","value":"w","mod_revision":7,"content_type":"application/vnd.sett.claim"}
{"key":"q/_jobs/a","value":"v","mod_revision":7}
`
	runSteps(t, newFixture(t), []step{
		{req: "POST /v1/kv", headers: []string{loadType}, body: export, status: 200},
		{req: "POST /v1/queues/q/take?timeout=0", status: 200},
	})
}

// An id repeats if the user chooses it.
func TestDeadJobKeepsAnotherWithItsID(t *testing.T) {
	t.Parallel()
	runSteps(t, newFixture(t), []step{
		{req: "PUT /v1/kv/q/_dead/a", body: "old", status: 201},
		{req: "PUT /v1/kv/q/_jobs/a", body: "new", status: 201},
		{req: "POST /v1/queues/q/take?ttl=1h", status: 200},
		{req: "POST /v1/queues/q/release?id=a&fence=4", status: 204},
		{req: "POST /v1/queues/q/take?timeout=0&attempts=1", status: 204},
		{req: "GET /v1/queues/q", status: 200, want: line(`{"waiting":0,"taken":0,"dead":2,"holders":[],` +
			`"delayed":0,"oldest_age_ms":0,"dead_jobs":[{"id":"a"},{"id":"a-6"}]}`)},
		{req: "POST /v1/queues/q/retry?id=a-6", status: 204},
	})
}
