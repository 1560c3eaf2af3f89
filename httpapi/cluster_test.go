package httpapi_test

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/settkv/sett/httpapi"
	"github.com/settkv/sett/kv"
)

func TestClusterPages(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.store.stats = &kv.StorageStats{
		DatabaseStats: kv.DatabaseStats{LSMBytes: 1, ValueLogBytes: 2, PendingWrites: 3, Reads: 4, Writes: 5, ValueLogsCollected: 6},
		Log:           kv.DatabaseStats{LSMBytes: 7},
	}
	c := f.store.Cluster(t.Context())
	page := f.do(t, "GET", "/v1/cluster", "").Body.String()
	if !regexp.MustCompile(fmt.Sprintf(`^\{"id":%q,"name":"sett","leader":"n1","term":%d,"feature_level":\d+,"members":\[\{"id":"n1",.*\}\],`, c.ID, c.Term) +
		`"settings":\{"history_retention":"1h","history_retention_bytes":0,"max_key_bytes":64,"max_value_bytes":1048576,"max_request_bytes":2097152,"max_revision_keys":100000,"undo_window":"24h","undo_window_bytes":1073741824\}\}\n$`).MatchString(page) {
		t.Errorf("cluster %s", page)
	}
	if w := f.do(t, "POST", "/v1/snapshot", ""); w.Code != 200 || !regexp.MustCompile(`^\{"snapshot_index":[1-9]\d*\}\n$`).Match(w.Body.Bytes()) {
		t.Errorf("snapshot: %d %s", w.Code, w.Body)
	}
	runSteps(t, f, []step{
		{req: "HEAD /v1/cluster", status: 200, want: body("")},
		{req: "PUT /v1/snapshot", body: "not a backup", status: 400, code: kv.CodeInvalidArgument},
		{req: "GET /v1/snapshot?since=0", status: 400, code: kv.CodeInvalidArgument},
		{req: "GET /badger/stats", status: 200, want: body(`{"lsm_size":1,"vlog_size":2,"pending_writes":3,"num_reads":4,"num_writes":5,"vlog_files_collected":6,` +
			`"log":{"lsm_size":7,"vlog_size":0,"pending_writes":0,"num_reads":0,"num_writes":0,"vlog_files_collected":0}}` + "\n")},
	})
	w := f.do(t, "PUT", "/v1/snapshot", backupFile(t))
	restored := fmt.Sprint(f.store.Revision())
	if w.Code != 200 || w.Header().Get("Sett-Revision") != restored || f.store.value("a") != "v-a" {
		t.Errorf("restore at revision %s: %d %v", restored, w.Code, w.Header())
	}
	w = f.do(t, "GET", "/v1/status", "")
	var st kv.Status
	if err := json.Unmarshal(w.Body.Bytes(), &st); err != nil || st.ID != "n1" || w.Header().Get("Sett-Revision") != restored {
		t.Errorf("status %s, %v, revision %s", w.Body, err, w.Header().Get("Sett-Revision"))
	}
}

func TestMembers(t *testing.T) {
	t.Parallel()
	f := sharedFixture(t)
	runSteps(t, f, []step{
		{req: "POST /v1/cluster/members", body: `{"id":"n4","raft_addr":"10.0.0.4:7000","http_addr":"[::1]:8080","voter":false}`, status: 201},
		{req: "POST /v1/cluster/members", body: `{"id":"n4","raft_addr":"10.0.0.4:7000","http_addr":"[::1]:8080"}`, status: 200},
		{req: "POST /v1/cluster/members/n4/promote", status: 200},
		{req: "POST /v1/cluster/members/n4/demote", status: 200},
		{req: "POST /v1/cluster/members/n4/demote?force=1", status: 200},
		{req: "DELETE /v1/cluster/members/n4", status: 204, want: body("")},
		{req: "DELETE /v1/cluster/members/n4?force=true", status: 204},
		{req: "POST /v1/cluster/transfer", status: 200, want: body(`{"leader":"n2"}` + "\n")},
		{req: "POST /v1/cluster/transfer", body: `{}`, status: 200},
		{req: "POST /v1/cluster/transfer", body: `{"to":"n3"}`, status: 200, want: body(`{"leader":"n3"}` + "\n")},
	})
	want := "add n4 false,add n4 true,promote n4,demote n4 false,demote n4 true,remove n4 false,remove n4 true,transfer ,transfer ,transfer n3"
	if got := strings.Join(f.store.calls, ","); got != want {
		t.Errorf("calls %s\nwant  %s", got, want)
	}
	f.store.calls = nil
	f.store.failLate = kv.Errorf(kv.CodeConflict, "it would lose the quorum")
	for _, req := range []string{"DELETE /v1/cluster/members/n4", "POST /v1/cluster/members/n4/demote", "POST /v1/cluster/members/n4/promote", "POST /v1/cluster/transfer"} {
		runSteps(t, f, []step{{req: req, status: 409, code: kv.CodeConflict}})
	}
	f.store.calls = nil
	for _, req := range []string{
		"POST /v1/cluster/members/n4/promote?force=1", "DELETE /v1/cluster/members/n4?force=2", "DELETE /v1/cluster/members/a%20b",
		"DELETE /v1/cluster/members/" + strings.Repeat("a", 129), "POST /v1/cluster/members?force=1",
	} {
		runSteps(t, f, []step{{req: req, status: 400, code: kv.CodeInvalidArgument}})
	}
	runSteps(t, f, []step{
		{req: "DELETE /v1/cluster/members/n4", body: `{"force":true}`, status: 400, code: kv.CodeInvalidArgument},
	})
	if len(f.store.calls) != 0 {
		t.Errorf("bad requests did %v", f.store.calls)
	}
}

func TestBadAdminJSON(t *testing.T) {
	t.Parallel()
	const good = `"id":"n4","raft_addr":"h:1","http_addr":"h:2"`
	deep := strings.Repeat("[", 30000)
	bad := map[string][]string{
		"POST /v1/cluster/members": {
			``, ` `, `null`, `[]`, `"x"`, `{`, `{}`, `{` + good, `{` + good + `}x`, `{` + good + `}{}`, `{` + good + `,}`, `{` + good + `,"id":"n5"}`, `{` + good + `,"x":1}`,
			`{` + good + `,"voter":1}`, `{` + good + `,"voter":null}`, `{"ID":"n4","raft_addr":"h:1","http_addr":"h:2"}`, `{"id":"","raft_addr":"h:1","http_addr":"h:2"}`,
			`{"id":"a b","raft_addr":"h:1","http_addr":"h:2"}`, `{"id":7,"raft_addr":"h:1","http_addr":"h:2"}`, `{"id":"n4","raft_addr":"h","http_addr":"h:2"}`,
			`{"id":"n4","raft_addr":"h:0","http_addr":"h:2"}`, `{"id":"n4","raft_addr":":1","http_addr":"h:2"}`, `{"id":"n4","raft_addr":"h:70000","http_addr":"h:2"}`,
			`{"id":"n4","raft_addr":"h:1"}`, "{\"id\":\"\xff\",\"raft_addr\":\"h:1\",\"http_addr\":\"h:2\"}", `{"x":` + deep, deep,
		},
		"POST /v1/cluster/transfer": {`{"to":""}`, `{"to":null}`, `{"to":1}`, `{"from":"x"}`, `x`, `{"to":"a","to":"b"}`},
		"PUT /v1/cluster/settings": {
			``, `[]`, `{"history_retention":true}`, `{"history_retention":"soon"}`, `{"history_retention":"-1h"}`, `{"max_key_bytes":0}`, `{"max_key_bytes":-1}`, `{"max_key_bytes":"4"}`,
			`{"max_key_bytes":1.5}`, `{"max_key_bytes":1e400}`, `{"max_key_bytes":18446744073709551616}`, `{"max_keys":1}`, `{"max_key_bytes":1,"max_key_bytes":2}`, `{"Max_key_bytes":1}`,
			`{"max_key_bytes":32769}`, `{"max_value_bytes":33554433}`, `{"max_request_bytes":67108865}`, `{"history_retention":"876001h"}`, `{"history_retention_bytes":1125899906842625}`,
		},
	}
	for req, bodies := range bad {
		method, target, _ := strings.Cut(req, " ")
		for _, b := range bodies {
			f := sharedFixture(t)
			w := f.do(t, method, target, b)
			p := wantProblem(t, w, 400, kv.CodeInvalidArgument)
			if p.Outcome != kv.OutcomeNotApplied || len(f.store.calls) != 0 {
				t.Errorf("%s %s: outcome %q, did %v", req, b, p.Outcome, f.store.calls)
			}
		}
		f := sharedFixture(t)
		wantProblem(t, f.do(t, method, target, `{"x":"`+strings.Repeat("x", httpapi.MaxAdminBodyBytes)+`"}`), 413, kv.CodeTooLarge)
	}
}

func TestSettings(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	runSteps(t, f, []step{
		{req: "PUT /v1/cluster/settings", body: `{}`, status: 200, want: body(`{"history_retention":"1h","history_retention_bytes":0,"max_key_bytes":64,"max_value_bytes":1048576,"max_request_bytes":2097152,"max_revision_keys":100000,"undo_window":"24h","undo_window_bytes":1073741824}` + "\n")},
		{req: "PUT /v1/cluster/settings", body: `{"history_retention":"90m","history_retention_bytes":1000,"max_value_bytes":2000}`, status: 200,
			want: body(`{"history_retention":"1h30m","history_retention_bytes":1000,"max_key_bytes":64,"max_value_bytes":2000,"max_request_bytes":2097152,"max_revision_keys":100000,"undo_window":"24h","undo_window_bytes":1073741824}` + "\n")},
		{req: "PUT /v1/cluster/settings", body: `{"history_retention_bytes":0}`, status: 200},
		{req: "PUT /v1/kv/a", body: strings.Repeat("x", 2001), status: 413, code: kv.CodeTooLarge},
	})
	if got := f.store.Settings(); got.HistoryRetention != 90*time.Minute || got.HistoryRetentionBytes != 0 {
		t.Errorf("settings %+v", got)
	}
	// A setting below its minimum could make the cluster unusable.
	for setting, floor := range map[string]int{"max_key_bytes": 64, "max_value_bytes": 64, "max_request_bytes": 1 << 20} {
		body := func(n int) string { return fmt.Sprintf(`{%q:%d}`, setting, n) }
		if p := wantProblem(t, f.do(t, "PUT", "/v1/cluster/settings", body(floor-1)), 400, kv.CodeInvalidArgument); !strings.Contains(p.Detail, fmt.Sprint(floor)) || !strings.Contains(p.Detail, setting) {
			t.Errorf("the floor of %s is not named: %s", setting, p.Detail)
		}
		runSteps(t, f, []step{{req: "PUT /v1/cluster/settings", body: body(floor), status: 200}})
	}
	// Concurrent changes of different settings don't undo each other.
	var wg sync.WaitGroup
	for _, b := range []string{`{"max_key_bytes":100}`, `{"max_value_bytes":200}`, `{"max_request_bytes":3000000}`, `{"history_retention_bytes":400}`} {
		wg.Go(func() {
			if w := f.do(t, "PUT", "/v1/cluster/settings", b); w.Code != 200 {
				t.Errorf("%s: %d", b, w.Code)
			}
		})
	}
	wg.Wait()
	if got := f.store.Settings(); got.MaxKeyBytes != 100 || got.MaxValueBytes != 200 || got.MaxRequestBytes != 3_000_000 || got.HistoryRetentionBytes != 400 {
		t.Errorf("settings %+v", got)
	}
}
