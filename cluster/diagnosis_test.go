package cluster

import (
	"strings"
	"sync"
	"testing"

	"github.com/settkv/sett/kv"
)

func TestDiagnosisGivesSafeAdvice(t *testing.T) {
	t.Parallel()
	var (
		up        = finding{voter: true, up: true}
		replica   = finding{up: true}
		down      = finding{voter: true, cause: "n3 is down", remedy: startIt}
		secret    = finding{voter: true, cause: "n2 has another secret", remedy: sameSecret}
		recovered = finding{voter: true, cause: "n2 was recovered", cluster: "c2", recovered: true}
		handed    = finding{voter: true, cause: "n2 has the data of etcd", remedy: finishHandback}
		foreign   = finding{voter: true, cause: "n2 is in c2", cluster: "c2"}
	)
	const startVoters, moveAway = "start or reconnect the missing voters", "move its data directory away"
	for name, test := range map[string]struct {
		findings    []finding
		want, never string
		replaced    bool
	}{
		"election":           {[]finding{up, up, down}, "2 of 3 voters respond: wait for the election", "recover", false},
		"no quorum":          {[]finding{up, down, down}, startVoters, moveAway, false},
		"replicas":           {[]finding{up, replica, replica, down, down}, "1 of 3 voters respond, and 2 are needed", moveAway, false},
		"other secret":       {[]finding{up, secret, down}, sameSecret, "sett node recover", false},
		"other secret, few":  {[]finding{up, secret, down, down, down}, startVoters, moveAway, false},
		"handed back":        {[]finding{up, handed, down}, "sett handback", "sett node recover", false},
		"recovered":          {[]finding{up, recovered, down}, moveAway, startVoters, true},
		"restored":           {[]finding{up, foreign, down}, "If that cluster was restored or recovered", startVoters, false},
		"recovered by error": {[]finding{up, recovered, up}, "wait for the election", moveAway, false},
	} {
		if d := diagnose(test.findings); !strings.Contains(d.text, test.want) || strings.Contains(d.text, test.never) || d.replaced != test.replaced {
			t.Errorf("%s: %+v", name, d)
		}
	}
}

// The nodes of this test have set no report, and respond as older versions do.
func TestReportsOfOlderAndStoppedNodes(t *testing.T) {
	t.Parallel()
	nodes := form(t, newFakeRaft(), 3)
	nodes[0].ReportWith(func() Report { return Report{Status: kv.Status{Keys: 7}} })
	nodes[1].full.Store(true)
	nodes[2].stop(t)
	var r []kv.NodeReport
	eventually(t, "n2 responds", func() bool { r = nodes[0].Reports(t.Context()); return len(r) == 3 && r[1].Responded })
	if r[0].Status == nil || r[0].Status.Keys != 7 {
		t.Errorf("the asked node: %+v", r[0])
	}
	if r[1].Status != nil || len(r[1].Checks) != 1 || r[1].Checks[0].OK {
		t.Errorf("the older node with a full disk: %+v", r[1])
	}
	if r[2].Responded || !strings.HasPrefix(r[2].Problem, "n3 does not respond to n1") {
		t.Errorf("the stopped node: %+v", r[2])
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
