package health

import (
	"crypto/x509"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/kv"
)

const day = 24 * time.Hour

var now = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

// wantList compares the findings with a list of CODE@NODE, and checks that each is complete.
func wantList(t *testing.T, list []kv.Finding, want string) {
	t.Helper()
	var got []string
	for _, f := range list {
		got = append(got, strings.TrimSuffix(string(f.Code)+"@"+f.Node, "@"))
		if f.Gravity == "" || f.Message == "" || f.Remedy == "" || placeholder.MatchString(f.String()) {
			t.Errorf("incomplete: %#v", f)
		}
	}
	if strings.Join(got, " ") != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func cert(key string, left time.Duration) *x509.Certificate {
	return &x509.Certificate{NotAfter: now.Add(left), DNSNames: []string{"a"}, RawSubjectPublicKeyInfo: []byte(key)}
}

func soundNode() Node {
	return Node{
		ID: "n1", Now: now, Backups: true, Discovery: kv.Discovery{HasJoin: true},
		Ports:   []Port{{Addr: "0.0.0.0:1", TLS: true}, {Setting: PeerPort, Addr: ":2", Verifies: true}, {}},
		Tokens:  []kv.Token{{ExpiresAt: now.Add(-8 * day)}, {ExpiresAt: now.Add(8 * day)}},
		TLS:     TLS{Cert: cert("", 22*day), Advertised: []string{"a:1", ""}},
		Servers: []roster.Server{{Addr: "a:2", Voter: true}, {Addr: "b:2", Voter: true}, {Addr: "c:2", Voter: true}},
	}
}

func TestFindingsOfANode(t *testing.T) {
	trusts := func(list ...*x509.Certificate) func(*Node) { return func(n *Node) { n.TLS.ClientCAs = list } }
	for name, c := range map[string]struct {
		change func(*Node)
		want   string
	}{
		"sound":             {func(*Node) {}, ""},
		"loopback":          {func(n *Node) { n.Ports[0] = Port{Addr: "[::1]:1"} }, ""},
		"second port":       {func(n *Node) { n.Ports[2].Addr = ":3" }, "no-tls@n1"},
		"no secret":         {func(n *Node) { n.Ports[1].Verifies = false }, "no-cluster-secret@n1"},
		"token ends":        {func(n *Node) { n.Tokens[1].ExpiresAt = now.Add(7 * day) }, "token-ends"},
		"token has ended":   {func(n *Node) { n.Tokens[0].ExpiresAt = now.Add(-day) }, "token-ends"},
		"certificate ends":  {func(n *Node) { n.TLS.Cert = cert("", 21*day) }, "certificate-ends@n1"},
		"expired":           {func(n *Node) { n.TLS.Cert = cert("", -time.Second) }, "certificate-invalid@n1"},
		"early":             {func(n *Node) { n.TLS.Cert.NotBefore = now.Add(day) }, "certificate-invalid@n1"},
		"peer's lasts":      {func(n *Node) { n.TLS.Peer = cert("", 22*day) }, ""},
		"peer's ends":       {func(n *Node) { n.TLS.Peer = cert("", day) }, "certificate-ends@n1"},
		"peer's expired":    {func(n *Node) { n.TLS.Peer = cert("", -day) }, "certificate-invalid@n1"},
		"other address":     {func(n *Node) { n.TLS.Advertised[1] = "b:1" }, "certificate-lacks-address@n1"},
		"authority ends":    {trusts(cert("a", 99*day), cert("b", day)), "client-ca-ends@n1"},
		"extended":          {trusts(cert("a", 99*day), cert("a", day)), ""},
		"rotated":           {trusts(cert("a", 99*day), cert("b", -day)), ""},
		"authority expired": {trusts(cert("a", -day)), "client-ca-expired@n1"},
		"forms":             {func(n *Node) { n.Discovery.BootstrapExpect = 1 }, "forms-new-cluster@n1"},
		"splits":            {func(n *Node) { n.Discovery = kv.Discovery{BootstrapExpect: 1} }, "splits-cluster@n1"},
		"no member yet":     {func(n *Node) { n.Servers, n.Discovery.BootstrapExpect = nil, 3 }, ""},
		"two voters":        {func(n *Node) { n.Servers[2].Voter = false }, "few-voters"},
		"two hosts":         {func(n *Node) { n.Servers[2].Addr = "b:3" }, "voters-share-host"},
		"no backups":        {func(n *Node) { n.Backups = false }, "no-backup"},
		"in memory":         {func(n *Node) { n.Volumes.Unsafe = "in memory" }, "unsafe-file-system@n1"},
		"one disk":          {func(n *Node) { n.Volumes.HoldBackups = true }, "backup-on-data-disk@n1"},
		"at the quota":      {func(n *Node) { n.AtQuota = true }, "disk-full@n1"},
		"two secrets":       {func(n *Node) { n.Secrets = 2 }, "several-secrets@n1"},
		"full":              {func(n *Node) { n.DiskFull = true }, "disk-full@n1"},
	} {
		t.Run(name, func(t *testing.T) {
			n := soundNode()
			c.change(&n)
			wantList(t, OfNode(n), c.want)
		})
	}
}

func TestManyTokensMakeOneShortFinding(t *testing.T) {
	n := soundNode()
	for i := range 1000 {
		n.Tokens = append(n.Tokens, kv.Token{Name: fmt.Sprint(i), ExpiresAt: now})
	}
	if list := OfNode(n); len(list) != 1 || !strings.HasSuffix(list[0].Message, "995 more") {
		t.Error(list)
	}
}

func TestFindingsOfACluster(t *testing.T) {
	type reports = []kv.NodeReport
	fenced := &[]kv.Finding{FencedByForce.Of("")}
	for name, c := range map[string]struct {
		change func(reports)
		want   string
	}{
		"sound": {func(reports) {}, ""},
		"down": {func(r reports) {
			r[2] = kv.NodeReport{ID: "n2", Finding: Intermittent.Of("n2")}
		}, "node-down@n2 voter-gone@n2"},
		"seceded": {func(r reports) {
			r[2] = kv.NodeReport{ID: "n2", Seceded: true, Finding: Recovered.Of("n2", "c2")}
		}, "several-clusters@n2 voter-gone@n2"},
		"not ready": {func(r reports) { r[1].Checks = []kv.Check{{Name: "leader"}} }, "node-not-ready@n1"},
		"stuck":     {func(r reports) { r[1].Checks = []kv.Check{{Name: kv.CheckServing}} }, "node-cannot-serve@n1"},
		"cuts":      {func(r reports) { r[1].Unreached = []string{"n0", "n2"} }, "link-broken@n1 link-broken@n1"},
		"timeout": {func(r reports) {
			r[1].Unreached, r[1].TimedOut = []string{"n0", "n2"}, []string{"n2"}
		}, "link-broken@n1 link-timeout@n1"},
		"differs":  {func(r reports) { r[2].Status.Digest.Hash = "b" }, "data-differs@n2"},
		"lags":     {func(r reports) { r[2].Status.Digest = kv.Digest{Revision: 1, Hash: "b"} }, ""},
		"insecure": {func(r reports) { r[0].Status.Secure = false }, "secure-differs@n0"},
		"leader":   {func(r reports) { r[0].Status.Findings = fenced }, "fenced"},
		"follower": {func(r reports) { r[1].Status.Findings = fenced }, ""},
		"no leader": {func(r reports) {
			r[0].Status.Leader = ""
			r[1].Status.Findings, r[2].Status.Findings = fenced, fenced
		}, "fenced"},
	} {
		t.Run(name, func(t *testing.T) {
			var h kv.ClusterHealth
			for _, id := range []string{"n0", "n1", "n2"} {
				h.Nodes = append(h.Nodes, kv.NodeReport{ID: id, ServerID: id, Responded: true, Status: &kv.Status{
					Leader: "n0", Secure: true, Digest: kv.Digest{Revision: 2, Hash: "a"}, Findings: &[]kv.Finding{},
				}})
			}
			c.change(h.Nodes)
			h.Margin = new(kv.NewMargin(h.Nodes, func(string) bool { return true }))
			wantList(t, OfCluster(h), c.want)
		})
	}
}

func TestOnlyAdviceCanBeSwitchedOff(t *testing.T) {
	list := []kv.Finding{FencedByForce.Of(""), fullDisk.Of(""), noBackups.Of(""), plainText.Of("", "a")}
	wantList(t, WithoutAdvice(list, AllAdvice), "fenced disk-full")
	wantList(t, WithoutAdvice(list, "no-tls", "fenced"), "fenced disk-full no-backup")
	weakened := []kv.Finding{backupsEnded.Of("", "t")}
	wantList(t, WithoutAdvice(weakened, AllAdvice), "backup-weakened")
	wantList(t, WithoutAdvice(weakened, "backup-weakened"), "")
}

func TestCausesAtTheBackupTargetNeedAPermission(t *testing.T) {
	list := OfBackups(Backups{ID: "n1", ClusterTarget: "hidden", Failure: "hidden"})
	for _, debug := range []bool{false, true} {
		shown := Redact(list, func(p kv.Permission) bool { return debug && p == kv.PermissionDebug })
		wantList(t, shown, "backup-at-risk@n1 backup-settings-differ@n1")
		if strings.Contains(fmt.Sprint(shown), "hidden") != debug {
			t.Errorf("debug is %t: %v", debug, shown)
		}
	}
}

func TestEqualFindingsOfSeveralNodesAreFolded(t *testing.T) {
	old := kv.Finding{Code: NoTLS, Node: "n5", Message: "of an older version"}
	list := Fold([]kv.Finding{
		plainText.Of("n1", ":1"), plainText.Of("n2", ":2"), plainText.Of("n3", ":1"), plainText.Of("n4", ":1"), old, old,
		fullDisk.Of("n1"), atQuota.Of("n2"), voterGone.Of("n1", "n1"), voterGone.Of("n2", "n2"),
	})
	var got []string
	for _, f := range list {
		got = append(got, f.Node)
	}
	const first = "n1 serves clients in plain text on :1 (the same for n3, n4)"
	if strings.Join(got, " ") != "n1 n2 n5 n5 n1 n2 n1 n2" || list[0].Message != first {
		t.Error(list)
	}
}

func TestGroupDoesNotRevealAHiddenCause(t *testing.T) {
	list := []kv.Finding{lacksTarget.Of("n1", "a"), lacksTarget.Of("n1", "b")}
	if shown := Redact(list, func(kv.Permission) bool { return false }); shown[0] != shown[1] {
		t.Errorf("%#v", shown)
	}
}

func TestFaultsBesideAValidCertificate(t *testing.T) {
	for want, spoil := range map[kv.FindingCode]func(*TLS){
		CertEnds:    func(c *TLS) { c.Issuer = cert("", day) },
		CertInvalid: func(c *TLS) { c.Issuer = cert("", -day) },
		TLSUnusable: func(c *TLS) { c.Unusable = true },
	} {
		n := soundNode()
		spoil(&n.TLS)
		if got := OfNode(n); len(got) != 1 || got[0].Code != want {
			t.Errorf("got %v, want %s", got, want)
		}
	}
}
