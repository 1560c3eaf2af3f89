package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/cmd/sett/status"
	"github.com/settkv/sett/internal/health"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/faultnet"
	"github.com/settkv/sett/test/long"
	"github.com/settkv/sett/wire"
)

// viewer is a fake node with a view of its cluster. Its members advertise addresses at which nothing listens, as containers do for
// their host.
type viewer struct {
	id, cluster, leader string
	members             []string
	removed             bool
	removal             kv.Code // if set, the error of each removal
	ahead               string  // a member with a later revision than the others
	unready             string  // if set, why the node is not ready without a leader
	othersAt            string  // if set, the address of the other members, which don't respond to this one
}

func (v viewer) start(t *testing.T) string {
	status := func(id string) *kv.Status {
		s := &kv.Status{ID: id, ServerID: "s-" + id, Revision: 7, Keys: 3, Version: "v1"}
		if id == v.ahead {
			s.Revision = 8
		}
		return s
	}
	view := wire.ClusterWithHealth{Health: &kv.ClusterHealth{Quorum: v.leader != ""}}
	view.ID, view.Leader, view.Settings = v.cluster, v.leader, wire.NewSettings(kv.ClusterSettings{})
	if v.leader == "" {
		view.Health.Reason = "the voters are gone"
	}
	for _, id := range v.members {
		view.Members = append(view.Members, kv.Member{
			ID: id, ServerID: "s-" + id, HTTPAddr: faultnet.DeadAddr(t), State: kv.StateAlive, Voter: true,
		})
		view.Health.Nodes = append(view.Health.Nodes, kv.NodeReport{
			ID: id, ServerID: "s-" + id, Responded: id != "gone", Status: status(id),
		})
		if i := len(view.Members) - 1; v.othersAt != "" && id != v.id {
			view.Members[i].HTTPAddr = v.othersAt
			view.Health.Nodes[i] = kv.NodeReport{ID: id, ServerID: "s-" + id, Problem: "silent"}
		}
		if n := &view.Health.Nodes[len(view.Members)-1]; !n.Responded {
			n.Finding = health.Intermittent.Of(id)
		}
	}
	if view.Health.Quorum {
		view.Health.Margin = new(kv.NewMargin(view.Health.Nodes, func(string) bool { return true }))
	}
	view.Health.Findings = health.OfCluster(*view.Health)
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Sett-Node", v.id)
		refuse := func(code kv.Code, msg string) {
			p := wire.NewProblem(kv.NotApplied(code, "%s", msg))
			w.Header().Set("Content-Type", wire.ProblemType)
			w.WriteHeader(p.Status)
			_ = json.NewEncoder(w).Encode(p)
		}
		switch path := r.URL.Path; {
		case v.removed:
			refuse(kv.CodeNotReady, "it was removed")
		case path == "/readyz" && v.leader == "":
			refuse(kv.CodeNotReady, cmp.Or(v.unready, "no leader"))
		case path == "/v1/status":
			_ = json.NewEncoder(w).Encode(status(v.id))
		case path == "/v1/cluster":
			_ = json.NewEncoder(w).Encode(view)
		case r.Method == http.MethodDelete && v.removal != "":
			refuse(v.removal, "the removal is refused")
		case path == "/v1/pins":
			refuse(kv.CodeForbidden, "the token lacks the permission members")
		case path == "/v1/snapshot" && r.URL.Query().Get("min_revision") == "8":
			refuse(kv.CodeConflict, "the minimum revision was not reached")
		case path == "/v1/snapshot":
			w.Header().Set("Content-Encoding", "zstd")
			_, _ = backup.WriteCompressed(w, emptyBackup{})
		}
	}))
	t.Cleanup(s.Close)
	return s.URL
}

// settAt runs a command line that may print warnings.
func settAt(t *testing.T, line string, endpoints ...string) result {
	var out, stderr bytes.Buffer
	a := &app{out: &out, err: &stderr, environ: []string{"SETT_TIMEOUT=1m", "SETT_ENDPOINTS=" + strings.Join(endpoints, ",")}}
	code := a.run(t.Context(), strings.Fields(line))
	return result{code, out.String(), stderr.String()}
}

func TestMembersBehindUnreachableAddressesAreHealthy(t *testing.T) {
	t.Parallel()
	n1 := viewer{id: "n1", cluster: "c", leader: "n1", members: []string{"n1", "n2", "n3"}}.start(t)
	r := settAt(t, "status --output json", n1)
	var nodes []status.Node
	if err := json.Unmarshal([]byte(r.out), &nodes); err != nil || len(nodes) != 3 {
		t.Fatalf("%+v: %v", r, err)
	}
	for i, n := range nodes {
		if n.ID != fmt.Sprint("n", i+1) || n.Health != status.Ready || n.Keys != 3 {
			t.Errorf("%+v", n)
		}
	}
	for _, line := range []string{"snapshot rolling " + t.TempDir(), "snapshot save --from n2 -"} {
		if r := settAt(t, line, n1); r.code == exitDone || !strings.Contains(r.stderr, "n2 is healthy") || strings.Contains(r.stderr, "remove") {
			t.Errorf("%s: %+v", line, r)
		}
	}
}

func TestBackupFromANodeIsAsNewAsTheOtherMembers(t *testing.T) {
	t.Parallel()
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusGatewayTimeout)
	}))
	t.Cleanup(proxy.Close)
	for _, c := range []struct {
		leader, ahead, othersAt, says string
		succeeds                      bool
	}{
		{"n2", "", "", "", true},
		{"n2", "n2", "", "minimum revision was not reached", false},
		{"", "", "", "n1 is not ready, so its data may be out of date", true},
		{"", "", faultnet.DeadAddr(t), "the data is saved, but may be out of date", false},
		{"", "", proxy.URL, "the data is saved, but may be out of date", false},
		{"n2", "", proxy.URL, "the data is saved, but may be out of date", false},
	} {
		n1 := viewer{id: "n1", cluster: "c", leader: c.leader, members: []string{"n1", "n2", "n3"}}
		n1.ahead, n1.othersAt = c.ahead, c.othersAt
		r := settAt(t, "backup --from n1 -", n1.start(t))
		if (r.code == exitDone) != c.succeeds || !strings.Contains(r.stderr, c.says) {
			t.Errorf("%+v: exit code %d: %s", c, r.code, r.stderr)
		}
	}
}

func TestStatusAndHealthTellTheMargin(t *testing.T) {
	t.Parallel()
	for _, test := range []struct{ members, text, json string }{
		{"n1", "no voter may fail", `{"voters":1,"ready":1,"may_fail":0}`},
		{"n1 n2 n3", "1 more voter may fail", `{"voters":3,"ready":3,"may_fail":1}`},
		{"n1 n2 n3 gone", "no more voters may fail", `{"voters":4,"ready":3,"may_fail":0,"gone":["gone"]}`},
	} {
		n1 := viewer{id: "n1", cluster: "c", leader: "n1", members: strings.Fields(test.members)}.start(t)
		for _, line := range []string{"status", "health --cluster"} {
			r := settAt(t, line, n1)
			gone := strings.Contains(test.members, "gone")
			if (r.code != exitDone) != (gone && line == "status") || !strings.Contains(r.out+r.stderr, test.text) ||
				strings.Contains(r.stderr, "sett remove gone") != gone {
				t.Errorf("%s with %s: %+v", line, test.members, r)
			}
			if r = settAt(t, line+" --output json", n1); !strings.Contains(r.out, `"margin":`+test.json) {
				t.Errorf("%s with %s: %+v", line, test.members, r)
			}
		}
	}
	leaderless := viewer{id: "n1", cluster: "c", members: []string{"n1", "gone"}}.start(t)
	if r := settAt(t, "status", leaderless); strings.Contains(r.stderr, "sett remove") {
		t.Errorf("a removal needs a quorum: %+v", r)
	}
}

func TestRollingNeedsNoPin(t *testing.T) {
	t.Parallel()
	n1 := viewer{id: "n1", cluster: "c", leader: "n1", members: []string{"n1"}}.start(t)
	if r := settAt(t, "snapshot rolling "+t.TempDir(), n1); r.code != exitDone || !strings.Contains(r.out, "n1-7.backup") {
		t.Errorf("%+v", r)
	}
}

func TestClusterCommandsUseTheBestEndpoint(t *testing.T) {
	t.Parallel()
	good := viewer{id: "n2", cluster: "new", leader: "n2", members: []string{"n2"}}.start(t)
	for name, first := range map[string]string{
		"dead":        faultnet.DeadAddr(t),
		"removed":     viewer{id: "n1", removed: true}.start(t),
		"waiting":     viewer{id: "n1"}.start(t),
		"left behind": viewer{id: "n1", cluster: "old", members: []string{"n1", "n2", "n3"}}.start(t),
	} {
		for line, want := range map[string]string{"members": "\nn2 ", "status": "\nn2 ", "health --cluster": "1 of 1 members"} {
			r := settAt(t, line, first, good)
			two := name == "left behind"
			if (r.code != exitDone) != (two && line == "status") || !strings.Contains(r.out, want) ||
				strings.Contains(r.out, "n3") || strings.Contains(r.stderr, "two clusters") != two {
				t.Errorf("%s after a %s endpoint: %+v", line, name, r)
			}
		}
	}
}

func TestClusterHealthFails(t *testing.T) {
	long.Test(t)
	t.Parallel()
	leaderless := viewer{id: "n1", cluster: "c", members: []string{"n1", "n2", "n3"}}.start(t)
	for want, endpoints := range map[string][]string{
		"the voters are gone": {faultnet.DeadAddr(t), leaderless},
		"cannot connect":      {faultnet.DeadAddr(t)},
		"both clusters accept writes": {
			viewer{id: "n1", cluster: "a", leader: "n1", members: []string{"n1"}}.start(t),
			viewer{id: "n2", cluster: "b", leader: "n2", members: []string{"n2"}}.start(t),
		},
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			if r := settAt(t, "health --cluster", endpoints...); r.code != exitOther || !strings.Contains(r.stderr, want) {
				t.Errorf("%+v", r)
			}
		})
	}
	if r := settAt(t, "members", leaderless); r.code != exitDone || !strings.Contains(r.stderr, "the voters are gone") {
		t.Errorf("members: %+v", r)
	}
}

func TestStatusFitsATerminal(t *testing.T) {
	t.Parallel()
	for _, id := range []string{"n1", strings.Repeat("long-", 25) + "1"} {
		n := status.Node{Health: status.NotReady, Lag: 1 << 30, Status: kv.Status{
			ID: id, Role: kv.RoleCandidate, Term: 12345, Revision: 1 << 40, Keys: 1 << 30, UptimeS: math.MaxInt32, Version: "v0.0.0-20260102030405-0123456789ab+dirty",
		}}
		var out strings.Builder
		p := printer{app: &app{out: &out}}
		if err := p.printTable(nil, status.Table([]status.Node{n, {Endpoint: "http://a:1", Health: "unreachable (gone to the leader)"}}, terminalWidth)); err != nil {
			t.Fatal(err)
		}
		text := out.String() + wrap(strings.Repeat("a reason ", 40), terminalWidth)
		for line := range strings.SplitSeq(text, "\n") {
			if len(line) > terminalWidth {
				t.Errorf("%d characters: %s", len(line), line)
			}
		}
		for _, want := range []string{"1  ", "not ready", "candidate", "1099511627776", "http://a:1"} {
			if !strings.Contains(text, want) {
				t.Errorf("%q is missing:\n%s", want, text)
			}
		}
	}
	const all = "ID HEALTH ROLE TERM LEADER REVISION KEYS APPLIED COMMIT LAG LIVE HISTORY DATA LOG OTHER FREE UPTIME VERSION LEVEL ENDPOINT"
	r := settAt(t, "status", viewer{id: "n1"}.start(t))
	if header, _, _ := strings.Cut(r.out, "\n"); strings.Join(strings.Fields(header), " ") != all {
		t.Errorf("in a pipe: %+v", r)
	}
}

func TestTextsHideThePasswordOfAnEndpoint(t *testing.T) {
	t.Parallel()
	n1 := viewer{id: "n1", cluster: "c", leader: "n1", members: []string{"n1"}}.start(t)
	other := viewer{id: "m1", cluster: "d", leader: "m1", members: []string{"m1"}}.start(t)
	var endpoints []string
	for _, address := range []string{n1, other, "http://" + faultnet.DeadAddr(t)} {
		endpoints = append(endpoints, strings.Replace(address, "://", "://bob:hunter2@", 1))
	}
	for _, line := range []string{"status --output wide", "health"} {
		r := settAt(t, line, endpoints...)
		if text := r.out + r.stderr; strings.Contains(text, "hunter2") || !strings.Contains(text, "bob:xxxxx@") {
			t.Errorf("%s: %+v", line, r)
		}
	}
}
