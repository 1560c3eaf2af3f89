package finding

import (
	"crypto/x509"
	"fmt"
	"maps"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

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
		if f.Gravity == "" || f.Message == "" || f.Remedy == "" {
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
		ID: "n1", Now: now, NeedsToken: true, Backups: true, Discovery: kv.Discovery{HasJoin: true},
		Ports:   []Port{{Addr: "0.0.0.0:1", TLS: true}, {Setting: PeerPort, Addr: ":2", Verifies: true}, {}},
		Tokens:  []kv.Token{{ExpiresAt: now.Add(-8 * day)}, {ExpiresAt: now.Add(8 * day)}},
		TLS:     TLS{Cert: cert("", 22*day), Advertised: []string{"a:1", ""}},
		Servers: []kv.Server{{Addr: "a:2", Voter: true}, {Addr: "b:2", Voter: true}, {Addr: "c:2", Voter: true}},
	}
}

func TestFindingsOfANode(t *testing.T) {
	trusts := func(list ...*x509.Certificate) func(*Node) { return func(n *Node) { n.TLS.ClientCAs = list } }
	for name, c := range map[string]struct {
		change func(*Node)
		want   string
	}{
		"sound":             {func(*Node) {}, ""},
		"no tokens":         {func(n *Node) { n.NeedsToken = false }, "open-to-network@n1"},
		"only certificates": {func(n *Node) { n.NeedsToken, n.Ports[0].Verifies = false, true }, ""},
		"loopback":          {func(n *Node) { n.NeedsToken, n.Ports[0] = false, Port{Addr: "[::1]:1"} }, ""},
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
	fenced := &[]kv.Finding{New(Fenced, "", "m", "r")}
	for name, c := range map[string]struct {
		change func(reports)
		want   string
	}{
		"sound":     {func(reports) {}, ""},
		"down":      {func(r reports) { r[2] = kv.NodeReport{ID: "n2", Problem: "p"} }, "node-down@n2 voter-gone@n2"},
		"not ready": {func(r reports) { r[1].Checks = []kv.Check{{Name: "leader"}} }, "node-not-ready@n1"},
		"stuck":     {func(r reports) { r[1].Checks = []kv.Check{{Name: kv.CheckServing}} }, "node-cannot-serve@n1"},
		"cuts":      {func(r reports) { r[1].Unreached = []string{"n0", "n2"} }, "link-broken@n1 link-broken@n1"},
		"differs":   {func(r reports) { r[2].Status.Digest.Hash = "b" }, "data-differs@n2"},
		"lags":      {func(r reports) { r[2].Status.Digest = kv.Digest{Revision: 1, Hash: "b"} }, ""},
		"insecure":  {func(r reports) { r[0].Status.Secure = false }, "secure-differs@n0"},
		"unsaved":   {func(r reports) { r[1].Backups = &kv.BackupStatus{} }, "backup-settings-differ@n0"},
		"leader":    {func(r reports) { r[0].Status.Findings = fenced }, "fenced"},
		"follower":  {func(r reports) { r[1].Status.Findings = fenced }, ""},
		"no leader": {func(r reports) {
			r[0].Status.Leader = ""
			r[1].Status.Findings, r[2].Status.Findings = fenced, fenced
		}, "fenced"},
		"older leader": {func(r reports) {
			r[0].Status.Findings, r[1].Status.Findings = nil, &[]kv.Finding{New(TokenEnds, "", "m", "r")}
		}, "token-ends"},
		"older version": {func(r reports) {
			s := r[0].Status
			s.Findings = nil
			s.Disk.Full, s.Backup.Warning = true, "w"
			s.Standby = kv.StandbyState{Phase: kv.StandbyFollowing, Warning: "w"}
		}, "standby-at-risk backup-at-risk@n0 disk-full@n0"},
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
	list := []kv.Finding{New(Fenced, "", "m", "r"), FullDisk(""), New(Open, "", "m", "r"), New(NoTLS, "", "m", "r")}
	wantList(t, WithoutAdvice(list, AllAdvice), "fenced disk-full")
	wantList(t, WithoutAdvice(list, "no-tls", "fenced"), "fenced disk-full open-to-network")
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

func TestReferenceListsEachCodeWithItsGravity(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/findings.md")
	if err != nil {
		t.Fatal(err)
	}
	listed := map[kv.FindingCode]kv.Gravity{}
	for _, row := range regexp.MustCompile("(?m)^\\| `([a-z-]+)` \\| (\\w+) \\|").FindAllSubmatch(page, -1) {
		listed[kv.FindingCode(row[1])] = kv.Gravity(row[2])
	}
	if !maps.Equal(listed, Codes()) {
		t.Errorf("findings.md has\n%v, want\n%v", listed, Codes())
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
