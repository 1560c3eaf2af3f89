package httpapi_test

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

// withLeases returns a fixture at revision 1 with the leases a and b.
func withLeases(t *testing.T, change ...func(*Config)) *fixture {
	t.Helper()
	f := newFixture(t, change...)
	runSteps(t, f, []step{
		{req: "POST /v1/leases", body: `{"id":"a","ttl":"1h"}`, status: 201, want: body(`{"id":"000000000000000a","ttl":"1h0m0s"}` + "\n")},
		{req: "POST /v1/leases", body: `{"id":"b","ttl":3600}`, status: 201, has: map[string]string{"Location": "/v1/leases/000000000000000b"}},
	})
	return f
}

func line(s string) *string { return body(s + "\n") }

func TestLeases(t *testing.T) {
	t.Parallel()
	f := withLeases(t)
	const item = `{"key":"k","value":"v","create_revision":2,"mod_revision":2,"version":1,"lease":"000000000000000a"}`
	runSteps(t, f, []step{
		{req: "PUT /v1/kv/k?lease=a", body: "v", status: 201},
		{req: "GET /v1/kv/k", headers: []string{"Accept: application/json"}, status: 200, want: line(item), has: map[string]string{"Sett-Lease": "000000000000000a"}},
		{req: "POST /v1/kv", headers: []string{loadType}, body: `{"key_base64":"/w==","value":"","lease":"a"}`, status: 200},
		// A leased key of an export is skipped.
		{req: "POST /v1/kv", headers: []string{loadType}, body: strings.Replace(item, `"k"`, `"exported"`, 1), status: 200,
			want: line(`{"applied":1,"revision":3,"skipped_leased":1}`)},
		{req: "GET /v1/kv/exported", status: 404, code: kv.CodeNotFound},
		{req: "POST /v1/leases/a/renew", status: 200, want: line(`{"id":"000000000000000a","ttl":"1h0m0s"}`)},
		{req: "POST /v1/leases", status: 400, code: kv.CodeInvalidArgument},
		{req: "POST /v1/leases", body: `{"ttl":"10ms"}`, status: 400, code: kv.CodeInvalidArgument},
		{req: "PUT /v1/kv/k?lease=", status: 400, code: kv.CodeInvalidArgument},
		{req: "PUT /v1/kv/k?lease=a&ttl=1h", status: 400, code: kv.CodeInvalidArgument},
		{req: "GET /v1/leases/unheard-of", status: 404, code: kv.CodeNotFound},
	})
	var l wire.Lease
	if err := wire.Unmarshal(f.do(t, "GET", "/v1/leases/a", "").Body.Bytes(), &l); err != nil || strings.Join(l.Lease().Keys, " ") != "k \xff" || l.KeyCount != 2 || l.Remaining <= 0 {
		t.Errorf("lease a is %+v: %v", l.Lease(), err)
	}
	for query, want := range map[string]wire.LeaseID{"limit=1": 0xa, "after=a": 0xb} {
		var page wire.Leases
		err := wire.Unmarshal(f.do(t, "GET", "/v1/leases?"+query, "").Body.Bytes(), &page)
		if err != nil || len(page.Leases) != 1 || page.Leases[0].ID != want || page.More != (want == 0xa) || page.More && page.Next != want {
			t.Errorf("%s: %+v, %v", query, page, err)
		}
	}
	grant := func() string {
		return f.do(t, "POST", "/v1/leases", `{"ttl":"1h"}`, "Idempotency-Key: g").Body.String()
	}
	if first, retry := grant(), grant(); first != retry || !strings.HasPrefix(first, `{"id":"`) {
		t.Errorf("a grant returned %s, and its retry %s", first, retry)
	}
	runSteps(t, f, []step{
		{req: "DELETE /v1/leases/a", status: 204, has: map[string]string{"Sett-Revision": "4"}},
		{req: "GET /v1/kv/k", status: 404, code: kv.CodeNotFound},
	})
	if p := wantProblem(t, f.do(t, "PUT", "/v1/kv/k?lease=a", "v"), 404, kv.CodeNotFound); p.Err().Reason != kv.ReasonNoLease {
		t.Errorf("a put with an ended lease: %+v", p)
	}
}

func TestLockGuardsATransaction(t *testing.T) {
	t.Parallel()
	const held, holder = `{"key":"jobs/x/a","fence":2}`, `{"key":"jobs/x/a","fence":2,"lease":"000000000000000a"}`
	const guarded = `{"if":[` + held + `],"then":[{"incr":{"key":"n"}}]}`
	runSteps(t, withLeases(t), []step{
		{req: "POST /v1/locks/jobs/x?lease=a", status: 200, want: line(held)},
		{req: "GET /v1/locks/jobs%2Fx", status: 200, want: line(`{"holder":` + holder + `,"holders":[` + holder + `],"waiters":[]}`)},
		{req: "POST /v1/txn", body: guarded, status: 200, want: line(`{"succeeded":true,"revision":3,"results":[{"incr":{"value":1}}]}`)},
		{req: "POST /v1/locks/jobs/x?lease=b&timeout=0", status: 409, code: kv.CodeConflict},
		{req: "DELETE /v1/locks/jobs/x?lease=a&fence=3", status: 404, code: kv.CodeNotFound},
		{req: "DELETE /v1/locks/jobs/x?lease=a&fence=2", status: 204},
		{req: "POST /v1/locks/jobs/x?lease=a&timeout=never", status: 200, want: line(`{"key":"jobs/x/a","fence":5}`)},
		{req: "POST /v1/txn", body: guarded, status: 200, want: line(`{"succeeded":false,"revision":5,"results":[]}`)},
		{req: "POST /v1/txn", body: `{"if":[{"key":"free/a","fence":0}]}`, status: 400, code: kv.CodeInvalidArgument},
		{req: "POST /v1/locks/x", status: 400, code: kv.CodeInvalidArgument},
		{req: "POST /v1/locks/x?lease=a&limit=0", status: 400, code: kv.CodeInvalidArgument},
		{req: "POST /v1/locks/x?lease=a&timeout=-1s", status: 400, code: kv.CodeInvalidArgument},
	})
}

func TestCampaignWaitsOverAConnection(t *testing.T) {
	t.Parallel()
	f := withLeases(t, func(c *Config) { c.WatchProgress = time.Hour })
	url := "http://" + f.listen(t) + "/v1/elections/e"
	send := func(ctx context.Context, method, target, value string) (*http.Response, error) {
		r, _ := http.NewRequestWithContext(ctx, method, url+target, strings.NewReader(value))
		return http.DefaultClient.Do(r)
	}
	campaign := func(ctx context.Context) <-chan string {
		done := make(chan string, 1)
		go func() {
			defer close(done)
			if resp, err := send(ctx, "POST", "?lease=b&timeout=never", "two"); err == nil {
				defer resp.Body.Close()
				text, _ := io.ReadAll(resp.Body)
				done <- string(text)
			}
		}()
		eventually(t, "b waits", func() bool { return f.store.value("e/b") == "two" })
		return done
	}
	stream, err := send(t.Context(), "GET", "/observe", "")
	if err != nil {
		t.Fatal(err)
	}
	defer stream.Body.Close()
	runSteps(t, f, []step{{req: "POST /v1/elections/e?lease=a", body: "one", status: 200}})
	ctx, hangUp := context.WithCancel(t.Context())
	campaign(ctx)
	hangUp()
	eventually(t, "b leaves", func() bool { return f.store.value("e/b") == "(none)" })
	done := campaign(t.Context())
	runSteps(t, f, []step{{req: "POST /v1/elections/e/resign?lease=a", status: 204}})
	if got := <-done; got != `{"key":"e/b","fence":5}`+"\n" {
		t.Errorf("the campaign ended with %q", got)
	}
	lines := bufio.NewScanner(stream.Body)
	for _, want := range []string{
		`{"type":"vacant","revision":1}`,
		`{"type":"leader","revision":2,"key":"e/a","value":"one","fence":2,"lease":"000000000000000a"}`,
		`{"type":"leader","revision":6,"key":"e/b","value":"two","fence":5,"lease":"000000000000000b"}`,
	} {
		if lines.Scan(); lines.Text() != want {
			t.Fatalf("observed %s, want %s", lines.Text(), want)
		}
	}
}

func TestAuditConcealsTheNamesOfLocks(t *testing.T) {
	t.Parallel()
	var log bytes.Buffer
	f := withLeases(t, func(c *Config) { c.Audit, c.HashAuditKeys = slog.New(slog.NewJSONHandler(&log, nil)), true })
	runSteps(t, f, []step{
		{req: "POST /v1/locks/secret?lease=a", status: 200},
		{req: "POST /v1/locks/secret?lease=b&timeout=1ms", status: 409, code: kv.CodeConflict},
		{req: "POST /v1/elections/secret/resign?lease=a", status: 204},
	})
	if s := log.String(); strings.Contains(s, "secret") || strings.Count(s, `"/v1/locks/sha256-`) != 2 || strings.Count(s, `"delete sha256-`) != 1 {
		t.Errorf("the audit log:\n%s", s)
	}
}
