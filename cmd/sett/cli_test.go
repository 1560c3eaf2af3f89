package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/settkv/sett/cmd/sett/status"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/faultnet"
	"github.com/settkv/sett/test/long"
)

// result is the result of a command line.
type result struct {
	code        int
	out, stderr string
}

// usualNotes matches the messages of commands that succeed as expected.
var usualNotes = regexp.MustCompile(`^To take this back: |^(sett: (made|wrote|kept|server.pem|no context) .*\n)+$`)

// sett runs a command line in this process.
func sett(t *testing.T, in string, environ []string, args ...string) result {
	t.Helper()
	if !slices.ContainsFunc(environ, func(v string) bool { return strings.HasPrefix(v, "SETT_TIMEOUT=") }) {
		environ = append(slices.Clip(environ), "SETT_TIMEOUT=1m") // for a busy machine
	}
	var out, stderr bytes.Buffer
	a := &app{in: strings.NewReader(in), out: &out, err: &stderr, environ: environ}
	code := a.run(context.Background(), append([]string{}, args...)) // with nil, cobra reads os.Args
	if lines := strings.Count(stderr.String(), "\n"); code != 0 && (lines != 1 || !strings.HasPrefix(stderr.String(), "sett: ")) {
		t.Errorf("%q: want one line of error, got %q", args, stderr.String())
	}
	if code == 0 && stderr.Len() > 0 && !usualNotes.Match(stderr.Bytes()) {
		t.Errorf("%q: standard error of a success: %q", args, stderr.String())
	}
	return result{code, out.String(), stderr.String()}
}

// untilTimeout runs a command line that sends requests until its timeout. A pause of the machine can end a short timeout
// before the first request or during a later one, so the command gets more time if its exit code is not the wanted one.
func untilTimeout(t *testing.T, want int, endpoint, line string) (r result) {
	t.Helper()
	for _, timeout := range []string{"700ms", "3s", "10s"} {
		if r = sett(t, "", []string{"SETT_ENDPOINTS=" + endpoint, "SETT_TIMEOUT=" + timeout}, strings.Fields(line)...); r.code == want {
			break
		}
	}
	return r
}

// fake is a fake node. The name of a key selects its response.
type fake struct {
	*httptest.Server
	mu   sync.Mutex
	last *http.Request // for tests that send one request at a time
	body string
	// unready is the reason why /readyz fails, or "". Tests set it before the first request.
	unready string
	gone    string // the address of the member n2, which refuses connections
}

func newFake(t *testing.T) *fake {
	f := &fake{gone: faultnet.DeadAddr(t)}
	f.Server = httptest.NewServer(http.HandlerFunc(f.serve))
	t.Cleanup(f.Close)
	return f
}

func (f *fake) problem(w http.ResponseWriter, status int, code kv.Code, outcome kv.Outcome) {
	w.Header().Set("Content-Type", "application/problem+json")
	w.WriteHeader(status)
	fmt.Fprintf(w, `{"code":%q,"outcome":%q,"detail":"what\nto do","current_revision":5,"oldest_revision":3}`, code, outcome)
}

func (f *fake) serve(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	f.mu.Lock()
	f.last, f.body = r, string(body)
	f.mu.Unlock()
	h := w.Header()
	h.Set("Sett-Revision", "12")
	h.Set("Sett-Node", "n1")
	key, isKey := strings.CutPrefix(r.URL.Path, "/v1/kv/")
	if q := r.URL.Query(); r.URL.Path == "/v1/kv" && q.Has("key") {
		key, isKey = q.Get("key"), true
	}
	write := kv.OutcomeNotApplied
	if r.Method == http.MethodGet {
		write = kv.OutcomeNone
	}
	switch {
	case isKey && key == "absent":
		f.problem(w, 404, kv.CodeNotFound, write)
	case isKey && key == "guarded":
		f.problem(w, 412, kv.CodePreconditionFailed, write)
	case isKey && key == "lost":
		f.problem(w, 504, kv.CodeOutcomeUnknown, kv.OutcomeUnknown)
	case isKey && key == "slow":
		f.problem(w, 504, kv.CodeTimeout, write)
	case isKey && key == "headless":
		f.problem(w, 503, kv.CodeNoLeader, write)
	case isKey && key == "full":
		f.problem(w, 507, kv.CodeDiskFull, write)
	case isKey && key == "big":
		f.problem(w, 413, kv.CodeTooLarge, write)
	case isKey && key == "text":
		f.problem(w, 409, kv.CodeConflict, write)
	case isKey && key == "old":
		f.problem(w, 410, kv.CodeCompacted, write)
	case isKey && key == "odd":
		f.problem(w, 400, kv.CodeInvalidArgument, write)
	case isKey && r.Method == http.MethodGet:
		h.Set("ETag", `"7"`)
		h.Set("Sett-Create-Revision", "5")
		h.Set("Sett-Version", "2")
		h.Set("Content-Type", "text/plain")
		_, _ = io.WriteString(w, "raw\x00bytes")
	case isKey && r.URL.Query().Get("previous") == "1":
		_, _ = io.WriteString(w, `{"key":"k","value":"40","mod_revision":1,"create_revision":1,"version":1}`)
	case isKey && r.URL.Query().Get("op") == "incr":
		_, _ = io.WriteString(w, "42")
	case isKey && r.Method == http.MethodPut && r.Header.Get("If-Match") == "":
		w.WriteHeader(http.StatusCreated)
	case isKey:
		w.WriteHeader(http.StatusNoContent)
	case r.URL.Query().Get("start") == "k":
		_, _ = io.WriteString(w, `{"revision":12,"count":1,"more":false,
			"items":[{"key":"k","value":"v","create_revision":5,"mod_revision":7,"version":2}]}`)
	case r.URL.Path == "/v1/txn":
		_, _ = io.WriteString(w, `{"succeeded":true,"revision":12,"results":[{"get":{"key":"k","value":"v","create_revision":5,"mod_revision":7,"version":2}}]}`)
	case r.URL.Path == "/v1/cluster":
		fmt.Fprintf(w, `{"id":"c1","name":"sett","leader":"n1","term":3,"members":[
			{"id":"n1","voter":true,"role":"leader","state":"alive","http_addr":%q,"raft_addr":"10.0.0.1:7000","applied_index":20,"version":"v1"},
			{"id":"n2","voter":false,"role":"follower","state":"gone","http_addr":%q,"applied_index":18,"lag":2,"install":{"received_bytes":1048576,"total_bytes":3145728}}],
			"settings":{"history_retention":"1h"}}`, r.Host, f.gone)
	case r.URL.Path == "/v1/status":
		_, _ = io.WriteString(w, `{"id":"n1","role":"leader","term":3,"leader":"n1","applied_index":20,"revision":12,"keys":4,"disk":{"data_bytes":2097152},"version":"v1","uptime_s":61}`)
	case r.URL.Path == "/readyz" && f.unready != "":
		w.Header().Set("Content-Type", "application/problem+json")
		w.WriteHeader(http.StatusServiceUnavailable)
		fmt.Fprintf(w, `{"code":%q,"detail":%q}`, kv.CodeNotReady, f.unready)
	case r.URL.Path == "/readyz":
		_, _ = io.WriteString(w, "ok\n")
	case r.URL.Path == "/v1/cluster/members" || strings.HasSuffix(r.URL.Path, "mote"):
		_, _ = io.WriteString(w, `{"id":"n4"}`)
	case strings.HasPrefix(r.URL.Path, "/v1/cluster/members/n1") && r.Method == http.MethodDelete:
		if r.URL.Query().Get("force") == "" {
			f.problem(w, 409, kv.CodeConflict, write)
			return
		}
		w.WriteHeader(http.StatusNoContent)
	case r.URL.Path == "/v1/cluster/transfer":
		_, _ = io.WriteString(w, `{"leader":"n2"}`)
	default:
		f.problem(w, 404, kv.CodeNotFound, write)
	}
}

// Scripts depend on the exit codes.
func TestExitCodes(t *testing.T) {
	t.Parallel()
	f := newFake(t)
	gone := "http://" + faultnet.DeadAddr(t)
	tests := []struct {
		line string
		code int
	}{
		{"put k v", 0},
		{"get k", 0},
		{"del k", 0},
		{"incr k", 0},
		{"append k v", 0},
		{"members", 0},
		{"status", 1}, // n2 is gone
		{"health", 0},
		{"join --id n4 --raft-addr h:1 --http-addr h:2", 0},
		{"leave --force", 0},
		{"remove n1 --force", 0},
		{"promote n4", 0},
		{"demote n4", 0},
		{"transfer-leader n2", 0},
		{"transfer-leader", 0},

		{"incr text", 1},
		{"put big v", 1},
		{"put full v", 1},
		{"get old", 1},
		{"remove n1", 1},

		{"put", 2},
		{"put a b c", 2},
		{"get", 2},
		{"get a b", 2},
		{"get k --revision x", 2},
		{"get k --consistency strong", 2},
		{"get k --max-staleness soon", 2},
		{"get k --max-staleness 5s", 2},
		{"put k v --no-such-flag", 2},
		{"put k v --ttl soon", 2},
		{"put k v --ttl 0", 2},
		{"put k v --if-match abc", 2},
		{"put k v --if-match 0", 2},
		{"get k --output xml", 2},
		{"snapshot list --output xml", 2},
		{"snapshot verify missing --output xml", 2},
		{"snapshot inspect missing --output xml", 2},
		{"get k --timeout never", 2},
		{"get k --timeout 0", 2},
		{"get k --endpoints ftp://x", 2},
		{"get k --endpoints ,", 2},
		{"get odd", 2},
		{"incr k many", 2},
		{"join --id n4", 2},
		{"leave --endpoints a:1,b:2", 2},
		{"promote", 2},
		{"no-such-command", 2},
		{"node no-such-command", 2},
		{"completion no-such-shell", 2},
		{"dev --nodes 0", 2},
		{"dev --http-base 65536", 2},
		{"serve extra", 2},
		{"serve --raft-addr nowhere", 2},
		{"serve --config /nonexistent.yaml", 2},

		{"get absent", 3},
		{"del absent", 3},
		{"promote", 2},
		{"put guarded v", 4},
		{"del guarded", 4},
		{"get headless", 5},
		{"get slow", 5},
		{"put headless v", 5},
		{"get k --endpoints " + gone, 5},
		{"put k v --endpoints " + gone, 5},
		{"put lost v", 6},
		{"health --endpoints " + gone, 1},
	}
	for _, tt := range tests {
		t.Run(tt.line, func(t *testing.T) {
			t.Parallel()
			var r result
			if tt.code == 5 || tt.code == 6 {
				r = untilTimeout(t, tt.code, f.URL, tt.line)
			} else {
				r = sett(t, "", []string{"SETT_ENDPOINTS=" + f.URL, "SETT_TIMEOUT=1m"}, strings.Fields(tt.line)...)
			}
			if r.code != tt.code {
				t.Errorf("exit code %d, want %d; %s%s", r.code, tt.code, r.out, r.stderr)
			}
		})
	}
}

func TestOutput(t *testing.T) {
	t.Parallel()
	f := newFake(t)
	tests := []struct {
		line, in, want string
	}{
		{"get k", "", "raw\x00bytes"},
		{"get k --output raw", "", "raw\x00bytes"},
		{"get k --output json", "", `{"key":"k","value":"v","create_revision":5,"mod_revision":7,"version":2}` + "\n"},
		{"put k v", "", "created at revision 12\n"},
		{"put k v --if-match 5", "", "replaced at revision 12\n"},
		{"put k v --output json", "", `{"revision":12,"created":true}` + "\n"},
		{"put k v --if-match * --output json", "", `{"revision":12,"created":false}` + "\n"},
		{"put k v --output raw", "", "12\n"},
		{"del k", "", "deleted at revision 12\n"},
		{"del k --output json", "", `{"revision":12,"created":false}` + "\n"},
		{"append k v --output json", "", `{"revision":12,"created":false}` + "\n"},
		{"incr k", "", "42\n"},
		{"incr k 2 --output json", "", `{"revision":12,"created":false,"value":42}` + "\n"},
		{"transfer-leader", "", "n2 leads\n"},
		{"remove n1 --force", "", "n1 is no longer a member\n"},
		{"join --id n4 --raft-addr h:1 --http-addr h:2", "", "n4 is a member; it becomes a voter once it has caught up\n"},
		{"members --output raw", "", "n1\tleader\tyes\talive\t20\t0\t\t" + strings.TrimPrefix(f.URL, "http://") + "\t10.0.0.1:7000\t\tv1\t\nn2\tfollower\tno\tgone\t18\t2\t33% of 3.0MiB\t" + f.gone + "\t\t\t\t\n"},
		{"health", "", "ready\n"},
	}
	for _, tt := range tests {
		t.Run(tt.line, func(t *testing.T) {
			r := sett(t, tt.in, []string{"SETT_ENDPOINTS=" + f.URL}, strings.Fields(tt.line)...)
			if r.out != tt.want {
				t.Errorf("got  %q\nwant %q\n%s", r.out, tt.want, r.stderr)
			}
		})
	}
}

func TestArgumentsArrive(t *testing.T) {
	t.Parallel()
	f := newFake(t)
	env := []string{"SETT_ENDPOINTS=" + f.URL, "SETT_OUTPUT=json"}
	if r := sett(t, "from\nstdin\x00", env, "put", "k", "--ttl", "30", "--content-type", "text/x", "--if-absent"); r.code != 0 {
		t.Fatal(r.stderr)
	}
	if f.body != "from\nstdin\x00" || f.last.URL.Query().Get("ttl") != "30s" || f.last.Header.Get("Content-Type") != "text/x" || f.last.Header.Get("If-None-Match") != "*" {
		t.Errorf("put: %q %v %v", f.body, f.last.URL, f.last.Header)
	}
	if r := sett(t, "ignored", env, "put", "k", ""); r.code != 0 || f.body != "" {
		t.Errorf("an empty VALUE: %q, %s", f.body, r.stderr)
	}
	if r := sett(t, "", env, "get", "a//\xff/../b", "--output", "raw"); r.code != 0 || f.last.URL.Query().Get("key") != "a//\xff/../b" {
		t.Errorf("key: %q, %s", f.last.URL, r.stderr)
	}
	for _, args := range [][]string{{"incr", "k", "-5", "--output", "raw"}, {"--output", "raw", "incr", "k", "-6"}} {
		if r := sett(t, "", env, args...); r.code != 0 || !slices.Contains(args, f.last.URL.Query().Get("by")) {
			t.Errorf("%q: incr by %q: %s", args, f.last.URL.RawQuery, r.stderr)
		}
	}
	if r := sett(t, "", env, "put", "k", "--", "-v"); r.code != 0 || f.body != "-v" {
		t.Errorf("a VALUE with a dash: %q, %s", f.body, r.stderr)
	}
	if r := sett(t, "", env, "get", "k", "--consistency", "stale", "--max-staleness", "5s", "--min-revision", "3", "--revision", "2"); r.code != 0 ||
		f.last.URL.Query().Get("consistency")+f.last.URL.Query().Get("max_staleness")+f.last.URL.Query().Get("min_revision")+f.last.URL.Query().Get("revision") != "stale5s32" {
		t.Errorf("get: %v, %s", f.last.URL, r.stderr)
	}
	if r := sett(t, "", env, "join", "--id", "n4", "--raft-addr", "h:1", "--http-addr", "h:2", "--nonvoter"); r.code != 0 || f.body != `{"id":"n4","raft_addr":"h:1","http_addr":"h:2","voter":false}` {
		t.Errorf("join: %s, %s", f.body, r.stderr)
	}
}

// A flag overrides the environment.
func TestEndpointsPrecedence(t *testing.T) {
	t.Parallel()
	f := newFake(t)
	r := sett(t, "", []string{"SETT_ENDPOINTS=http://" + f.gone, "SETT_OUTPUT=json"}, "get", "k", "--endpoints", f.URL, "--output", "raw")
	if r.code != 0 || r.out != "raw\x00bytes" {
		t.Errorf("%+v", r)
	}
}

func TestValueTooLong(t *testing.T) {
	long.NoRace(t)
	t.Parallel()
	a := &app{in: io.LimitReader(zeros{}, maxInputBytes+5), out: io.Discard, err: io.Discard}
	if code := a.run(context.Background(), []string{"put", "k", "--endpoints", newFake(t).URL}); code != exitOther {
		t.Errorf("exit code %d", code)
	}
}

type zeros struct{}

func (zeros) Read(p []byte) (int, error) { clear(p); return len(p), nil }

func TestStatusTable(t *testing.T) {
	t.Parallel()
	f := newFake(t)
	env := []string{"SETT_ENDPOINTS=" + f.URL, "SETT_TIMEOUT=1m"}
	r := sett(t, "", env, "status")
	lines := strings.Split(strings.TrimSpace(r.out), "\n")
	if len(lines) != 5 || !strings.HasPrefix(lines[1], "n1  ready") || !strings.Contains(lines[1], "2.0MiB") ||
		!strings.HasPrefix(lines[2], "n2  down  ") ||
		!strings.HasPrefix(lines[4], "n2 is down: cannot connect to ") {
		t.Errorf("%s%s", r.out, r.stderr)
	}
	r = sett(t, "", env, "status", "--output", "json")
	var nodes []status.Node
	if err := json.Unmarshal([]byte(r.out), &nodes); err != nil || len(nodes) != 2 || nodes[0].Keys != 4 ||
		nodes[1].Lag != 2 || nodes[1].Health != "unreachable (gone to the leader)" {
		t.Errorf("%s: %v", r.out, err)
	}
	r = sett(t, "", env, "members", "--output", "json")
	var info struct {
		Leader  string      `json:"leader"`
		Members []kv.Member `json:"members"`
	}
	if err := json.Unmarshal([]byte(r.out), &info); err != nil || info.Leader != "n1" || len(info.Members) != 2 || info.Members[1].State != "gone" {
		t.Errorf("%s: %v", r.out, err)
	}
}

// The member n2 does not respond at its endpoint, and no member has the last endpoint, as after a removal.
func TestSilentEndpoints(t *testing.T) {
	t.Parallel()
	f := newFake(t)
	env := []string{"SETT_ENDPOINTS=" + f.URL + "," + f.gone + "," + faultnet.DeadAddr(t), "SETT_TIMEOUT=1m"}
	r := sett(t, "", env, "status", "--output", "json")
	var nodes []status.Node
	if err := json.Unmarshal([]byte(r.out), &nodes); err != nil || len(nodes) != 3 || nodes[1].ID != "n2" || nodes[2].ID != "" {
		t.Errorf("%s: %v", r.out, err)
	}
	if r := sett(t, "", env, "snapshot", "rolling", t.TempDir()); !strings.Contains(r.stderr, "node n2 does not respond at http://"+f.gone+":") {
		t.Errorf("%+v", r)
	}
}

func TestStatusPrintsReasonsBelowTable(t *testing.T) {
	t.Parallel()
	f := newFake(t)
	const reason = "membership: this node was removed from cluster c1; it comes back when an administrator adds it"
	f.unready = reason
	env := []string{"SETT_ENDPOINTS=" + f.URL, "SETT_TIMEOUT=1m"}
	r := sett(t, "", env, "status")
	lines := strings.Split(r.out, "\n")
	if len(lines) < 5 || !strings.HasPrefix(lines[1], "n1  not ready  ") || strings.Contains(lines[1], reason) || lines[4] != "n1 is not ready: "+reason {
		t.Errorf("%s%s", r.out, r.stderr)
	}
	if r := sett(t, "", env, "status", "--output", "raw"); strings.Contains(r.out, reason) {
		t.Errorf("%s%s", r.out, r.stderr)
	}
	if r := sett(t, "", env, "status", "--output", "json"); !strings.Contains(r.out, `"health":"not ready","reason":"`+reason) {
		t.Errorf("%s%s", r.out, r.stderr)
	}
}

// An empty argument is most likely an unset shell variable. It must not turn a guarded command into an unguarded one.
func TestEmptyArgumentsAreRejected(t *testing.T) {
	t.Parallel()
	f := newFake(t)
	for _, args := range [][]string{
		{"put", "k", "v", "--if-match", ""},
		{"put", "k", "v", "--ttl", ""},
		{"del", "k", "--if-match", ""},
		{"get", "k", "--consistency", "stale", "--max-staleness", ""},
		{"leave", "--id", ""},
		{"transfer-leader", ""},
		{"snapshot", "restore", "file", "--prefix", ""},
		{"snapshot", "save", "file", "--from", ""},
		{"snapshot", "save", "file", "--pass-file", ""},
		{"snapshot", "save", "file", "--key-file", ""},
		{"node", "restore", "file", "--encryption-key-file", ""},
		{"node", "inspect", "--data-dir", ""},
		{"secret", "new", "--file", ""},
		{"node", "recover", "--data-dir", ""},
		{"export", "--prefix", ""},
		{"watch", "--prefix", ""},
		{"watch", "--exec", ""},
	} {
		if r := sett(t, "", []string{"SETT_ENDPOINTS=" + f.URL}, args...); r.code != exitUsage {
			t.Errorf("%q: exit code %d, want %d", args, r.code, exitUsage)
		}
	}
}

// If an argument that begins with a dash is rejected as a flag, the advice in the error must work.
func TestArgumentsWithADash(t *testing.T) {
	t.Parallel()
	f := newFake(t)
	env := []string{"SETT_ENDPOINTS=" + f.URL}
	const dash = " is not a flag of sett, put -- before the arguments, or before a command to run; see "
	for line, want := range map[string]string{
		"put k -5":         "; if -5" + dash + `"sett put --help"`,
		"put k --abc":      `unknown flag: --abc; see "sett put --help"`,
		"get -x":           "; if -x" + dash + `"sett get --help"`,
		"lock x sh -c ls":  "; if -c" + dash + `"sett lock --help"`,
		"status --x":       `unknown flag: --x; see "sett status --help"`,
		"status -x":        `'x' in -x; see "sett status --help"`,
		"ls --limit x a b": `; see "sett ls --help"`,
	} {
		r := sett(t, "", env, strings.Fields(line)...)
		if r.code != exitUsage || !strings.HasSuffix(r.stderr, want+"\n") || !strings.Contains(want, "no flag") && strings.Contains(r.stderr, "no flag") {
			t.Errorf("%s: %d %s", line, r.code, r.stderr)
		}
	}
	if r := sett(t, "", env, "put", "--", "k", "-5"); r.code != 0 || f.body != "-5" {
		t.Errorf("%+v, stored %q", r, f.body)
	}
}

func TestErrorLines(t *testing.T) {
	t.Parallel()
	f := newFake(t)
	env := []string{"SETT_ENDPOINTS=" + f.URL, "SETT_TIMEOUT=1m"}
	for line, want := range map[string]string{
		"put guarded v":   "sett: what; to do\n",
		"get old":         "sett: what; to do\n",
		"get k --no-flag": "sett: unknown flag: --no-flag; see \"sett get --help\"\n",
		"snapshot save f --rate 1000": "sett: invalid argument \"1000\" for \"--rate\" flag: " +
			"want 262144 bytes per second or more: " +
			"nodes close slower connections; see \"sett snapshot save --help\"\n",
		"dev --data-dir= --nodes 0": "sett: invalid argument \"\" for \"--data-dir\" flag: " +
			"it is empty; give it a value (is a shell variable unset?); see \"sett dev --help\"\n",
		"put k --ttl x v": "sett: invalid argument \"x\" for \"--ttl\" flag: want a duration such as 30s, 1h30m or 7d, " +
			"or a number of seconds; see \"sett put --help\"\n",
		"serve --id a/b":    "sett: bad value \"a/b\" for id (flag --id): want 1 to 128 letters, digits, dots, dashes or underscores\n",
		"get k --output x":  "sett: bad value \"x\" for --output (or SETT_OUTPUT): want table, wide, json or raw\n",
		"get k --timeout x": "sett: bad value \"x\" for --timeout (or SETT_TIMEOUT): want a duration such as 30s, 1h30m or 7d, or a number of seconds\n",
	} {
		if r := sett(t, "", env, strings.Fields(line)...); r.stderr != want {
			t.Errorf("%s: got %q, want %q", line, r.stderr, want)
		}
	}
}

func TestPrintConfigShowsTheDefaultsForTheMemory(t *testing.T) {
	t.Parallel()
	cmd := program(t, "serve", "--print-config")
	cmd.Env = append(cmd.Env, "GOMEMLIMIT=30000KiB")
	out, err := cmd.Output()
	words := strings.Join(strings.Fields(string(out)), " ")
	if err != nil || !strings.Contains(words, "max-connections 2000 default, from") {
		t.Errorf("%v:\n%s", err, out)
	}
}

func TestPrintConfig(t *testing.T) {
	t.Parallel()
	r := sett(t, "", []string{"SETT_RAFT_ADDR=127.0.0.2:7000", "SETT_ENDPOINTS=x"}, "serve", "--id", "n7", "--print-config")
	var rows []string
	for line := range strings.Lines(r.out) {
		rows = append(rows, strings.Join(strings.Fields(line), " "))
	}
	for _, want := range []string{"id n7 flag --id", "raft-addr 127.0.0.2:7000 env SETT_RAFT_ADDR", "log-level info default"} {
		if !slices.Contains(rows, want) {
			t.Errorf("no row %q in\n%s%s", want, r.out, r.stderr)
		}
	}
}

func TestVersionAndCompletion(t *testing.T) {
	t.Parallel()
	if r := sett(t, "", nil, "version"); r.code != 0 || !strings.HasPrefix(r.out, "sett ") {
		t.Errorf("%+v", r)
	}
	for _, shell := range []string{"bash", "zsh", "fish", "powershell"} {
		if r := sett(t, "", nil, "completion", shell); r.code != 0 || !strings.Contains(r.out, "sett") {
			t.Errorf("%s: %d %s", shell, r.code, r.stderr)
		}
	}
	if r := sett(t, "", nil); r.code != 0 || !strings.Contains(r.out, "sett dev") {
		t.Errorf("%+v", r)
	}
}

func TestSecretNew(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "etc", "secret")
	var made []string
	for _, says := range []string{"wrote", "kept"} {
		matching(t)("secret new --file "+path, exitDone, "^sett: "+says+" .*\n$")
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		made = append(made, string(b))
	}
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := program(t, "secret", "new", "--file", path).CombinedOutput(); err == nil {
		t.Errorf("an empty file was kept: %s", out)
	}
	out, err := program(t, "secret", "new").Output()
	if err != nil || made[0] != made[1] || made[0] == string(out) || len(out) != len(made[0]) {
		t.Errorf("%v: %d bytes; the file's content stayed the same: %v", err, len(out), made[0] == made[1])
	}
	if out, err := program(t, "serve", "--print-config", "--cluster-secret", strings.TrimSpace(string(out)), "--raft-addr", "0.0.0.0:7000").CombinedOutput(); err != nil {
		t.Errorf("the secret is refused: %s", out)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
