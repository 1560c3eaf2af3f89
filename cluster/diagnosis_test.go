package cluster

import (
	"strings"
	"sync"
	"testing"

	"github.com/settkv/sett/internal/health"
	"github.com/settkv/sett/kv"
)

func TestDiagnosisGivesSafeAdvice(t *testing.T) {
	t.Parallel()
	var (
		up        = examination{voter: true, up: true}
		replica   = examination{up: true}
		down      = examination{voter: true, problem: health.Silent.Of("n3", "n1", "down"), silent: true}
		secret    = examination{voter: true, problem: health.OtherSecret.Of("n2", "n1"), refuses: true}
		recovered = examination{voter: true, problem: health.Recovered.Of("n2", "c2"), cluster: "c2", recovered: true}
		handed    = examination{voter: true, problem: health.HandedBack.Of("n2"), refuses: true}
		foreign   = examination{voter: true, problem: health.Displaced.Of("n2", "x", "c2"), cluster: "c2"}
	)
	type all = []examination
	const startVoters, moveAway = "start or reconnect the missing voters", "move its data directory away"
	for name, test := range map[string]struct {
		findings    all
		want, never string
		replaced    bool
	}{
		"election":  {all{up, up, down}, "2 of 3 voters respond: wait for the election", "recover", false},
		"no quorum": {all{up, down, down}, startVoters, moveAway, false},
		"replicas": {
			all{up, replica, replica, down, down}, "1 of 3 voters respond, and 2 are needed", moveAway, false,
		},
		"other secret":       {all{up, secret, down}, secret.problem.Remedy, "sett node recover", false},
		"other secret, few":  {all{up, secret, down, down, down}, startVoters, moveAway, false},
		"handed back":        {all{up, handed, down}, "sett handback", "sett node recover", false},
		"recovered":          {all{up, recovered, down}, moveAway, startVoters, true},
		"restored":           {all{up, foreign, down}, "If that cluster was restored or recovered", startVoters, false},
		"recovered by error": {all{up, recovered, up}, "wait for the election", moveAway, false},
	} {
		if d := diagnose(test.findings); !strings.Contains(d.text, test.want) || strings.Contains(d.text, test.never) || d.replaced != test.replaced {
			t.Errorf("%s: %+v", name, d)
		}
	}
}

func TestReportsOfRunningAndStoppedNodes(t *testing.T) {
	t.Parallel()
	nodes := form(t, newFakeRaft(), 3)
	nodes[0].ReportWith(func() Report { return Report{Status: kv.Status{Keys: 7}} })
	nodes[2].stop(t)
	var r []kv.NodeReport
	eventually(t, "n2 responds", func() bool { r = nodes[0].Reports(t.Context()); return len(r) == 3 && r[1].Responded })
	if r[0].Status == nil || r[0].Status.Keys != 7 {
		t.Errorf("the asked node: %+v", r[0])
	}
	if r[2].Responded || !strings.HasPrefix(r[2].Problem, "n3 does not respond to n1") {
		t.Errorf("the stopped node: %+v", r[2])
	}
}

func TestEmptiedNodesShareAFinding(t *testing.T) {
	t.Parallel()
	r := newFakeRaft()
	nodes := form(t, r, 3)
	for _, lost := range nodes[1:] {
		lost.crash(t)
		startNode(t, r.another(), lost.cfg.Name, func(c *Config) { c.RaftAddr = lost.cfg.RaftAddr })
	}
	var list []kv.Finding
	eventually(t, "both are known to be empty", func() bool {
		reports := nodes[0].Reports(t.Context())
		list = []kv.Finding{reports[1].Finding, reports[2].Finding}
		return strings.Contains(list[0].Message, "without its data") && strings.Contains(list[1].Message, "without its data")
	})
	if lines := health.Fold(list); len(lines) != 1 || !strings.HasSuffix(lines[0].Message, "(the same for n3)") {
		t.Errorf("%+v", lines)
	}
}

// A node closes the connection without a response if only one side has a secret.
func TestReportNamesTheSecretOfANodeThatClosesConnections(t *testing.T) {
	t.Parallel()
	raft := newFakeRaft()
	nodes := form(t, raft, 3)
	nodes[2].stop(t)
	l, err := raft.net.Listen("n3", nodes[2].cfg.RaftAddr)
	if err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	defer l.Close()
	wg.Go(func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			_, _ = c.Read(make([]byte, 1024))
			_ = c.Close()
		}
	})
	eventually(t, "the report of n3 names the secret", func() bool {
		r := nodes[0].Reports(t.Context())
		return len(r) == 3 && strings.Contains(r[2].Problem, "another cluster-secret")
	})
}

func TestReadinessNamesAnotherSecret(t *testing.T) {
	t.Parallel()
	r := newFakeRaft()
	member := startNode(t, r, "member", func(c *Config) { c.GossipKeys = [][]byte{make([]byte, 32)} })
	joiner := startNode(t, r, "joiner", func(c *Config) { c.GossipKeys = [][]byte{[]byte(strings.Repeat("x", 32))}; joining(member)(c) })
	eventually(t, "the joiner names the cause", func() bool { return detailHas(joiner, false, "does not have the same cluster-secret") })
}
