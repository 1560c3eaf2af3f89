package node

import (
	"log/slog"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/test/check"
)

// placeAt returns the place of a node with join host1,host2,pods. Each record is NAME=IP.
func placeAt(addr string, records ...string) place {
	p := place{addr: addr, names: []string{"host1", "host2", "pods"}, ips: map[string][]netip.Addr{}}
	for _, ip := range []string{"10.0.0.1", "10.0.0.9"} {
		records = append(records, ip+"="+ip)
	}
	for _, r := range records {
		name, ip, _ := strings.Cut(r, "=")
		p.ips[name] = append(p.ips[name], netip.MustParseAddr(ip))
	}
	return p
}

func TestHomeIsTheSettingOrTheNameOrTheAddress(t *testing.T) {
	const old, fresh = "10.0.0.1:7000", "10.0.0.9:7000"
	set := func(setting string, p place) place {
		p.setting = setting
		return p
	}
	byName, byIP := placeAt(old, "host1=10.0.0.1", "host2=10.0.0.2"), place{addr: old}
	inPods := placeAt(old, "pods=10.0.0.1", "pods=10.0.0.2")
	twoFamilies := placeAt(fresh, "host1=10.0.0.9", "host1=fd00::9")
	twoFamilies.machine = twoFamilies.ips["host1"]
	twoNetworks := placeAt(old, "host1=10.2.0.1")
	twoNetworks.machine = twoNetworks.ips["host1"]
	movedFamilies := placeAt(old, "host1=10.0.0.9", "host1=fd00::9")
	for name, c := range map[string]struct {
		was, is place
		want    match
	}{
		"same address":                   {byIP, byIP, atHome},
		"other address":                  {byIP, placeAt(fresh), away},
		"other address, with a new name": {byIP, placeAt(fresh, "host1=10.0.0.9"), away},
		"advertises its name now":        {byIP, placeAt("db:7000", "db=10.0.0.1"), atHome},
		"name has followed":              {byName, placeAt(fresh, "host1=10.0.0.9"), atHome},
		"name has stayed":                {byName, placeAt(fresh, "host1=10.0.0.1"), away},
		"machine of another name":        {byName, placeAt(fresh, "host2=10.0.0.9"), away},
		"other port of the machine":      {byName, placeAt("10.0.0.1:7001", "host1=10.0.0.1"), away},
		"former disk":                    {byName, placeAt(old, "host1=10.0.0.9"), away},
		"former disk, IPv4 and IPv6":     {byName, movedFamilies, away},
		"name is in another network":     {byName, twoNetworks, atHome},
		"DNS is down":                    {byName, placeAt(old), atHome},
		"moved while DNS is down":        {byName, placeAt(fresh), away},
		"name has left join":             {byName, byIP, atHome},
		"copy behind a shared name":      {inPods, placeAt(fresh, "pods=10.0.0.1", "pods=10.0.0.9"), away},
		"shared name lists only a copy":  {inPods, placeAt(fresh, "pods=10.0.0.9"), away},
		"name is shared now":             {byName, placeAt(fresh, "host1=10.0.0.1", "host1=10.0.0.9"), away},
		"name has IPv4 and IPv6":         {byName, twoFamilies, atHome},
		"shared name lists another node": {inPods, placeAt(old, "pods=10.0.0.2"), atHome},
		"shared name lacks the node":     {inPods, placeAt(old, "pods=10.0.0.2", "pods=10.0.0.3"), atHome},
		"name came after the start":      {placeAt(old), placeAt(fresh, "host1=10.0.0.9"), likelyHome},
		"same setting":                   {set("a", byIP), set("a", placeAt(fresh)), atHome},
		"other setting":                  {set("a", byName), set("b", placeAt(fresh, "host1=10.0.0.9")), away},
		"setting is added":               {byIP, set("a", byIP), atHome},
		"setting is added after a move":  {byName, set("a", placeAt(fresh, "host1=10.0.0.9")), atHome},
	} {
		if got := c.was.asHome(home{}).match(c.is); got != c.want {
			t.Errorf("%s: the match is %d, want %d", name, got, c.want)
		}
	}
	if h := placeAt(old).asHome(byName.asHome(home{})); h.Name != "host1" {
		t.Errorf("after a start without DNS, the home is %+v", h)
	}
	if names := namesIn([]string{"sett.example"}); names != nil {
		t.Errorf("the only name in join may become a home: %v", names)
	}
}

func TestHomeKeepsItsNameAmongStaleRecords(t *testing.T) {
	const addr = "10.0.0.9:7000"
	was := home{Name: "host2", InDNS: true, Addr: "10.0.0.1:7000"}
	for name, records := range map[string][]string{
		"a neighbour's name leads here too": {"host1=10.0.0.9", "host2=10.0.0.9"},
		"the name has a second address":     {"host2=10.0.0.1", "host2=10.0.0.9"},
	} {
		p := placeAt(addr, records...)
		p.machine = p.ips["10.0.0.9"]
		if h := p.asHome(was); h.Name != was.Name || !h.InDNS {
			t.Errorf("%s: the home is %+v", name, h)
		}
	}
	if h := placeAt(addr, "host1=10.0.0.9", "host2=10.0.0.9").asHome(home{}); h.Name != "" || len(h.Candidates) != 2 {
		t.Errorf("two names lead to a new node, and its home is %+v", h)
	}
	if h := placeAt(addr, "host1=10.0.0.9", "host2=10.0.0.2").asHome(was); h.Name != "host1" || h.InDNS {
		t.Errorf("after a confirmed move to host1, the home is %+v", h)
	}
}

func TestMarksOfTheLastReleaseKeepANodeOut(t *testing.T) {
	for _, c := range []struct {
		file, content string
		want          bool
	}{
		{"copy-of-c1", "", true},
		{"copy-of-c0", "", false},
		{clonesName, `{"cluster":"c1","server":"s1","listed":{"s2":"b:1"}}`, true},
		{clonesName, `{"cluster":"c1","server":"s0","listed":{"s2":"b:1"}}`, false},
		{clonesName, `{"cluster":"c1","server":"s1","former_places":[{"addr":"a:1"}]}`, false},
		{clonesName, `{"listed":`, true},
	} {
		f := &dataDir{root: t.TempDir()}
		check.Must(t, os.WriteFile(f.path(c.file), []byte(c.content), 0o600))
		if got := f.wasKeptOut("s1", "c1"); got != c.want {
			t.Errorf("%s with %s: kept out: %t", c.file, c.content, got)
		}
		check.Must(t, f.settleAt(storedHome{Server: "s1"}, "c1"))
		if f.wasKeptOut("s1", "c1") {
			t.Errorf("%s with %s outlasts a new home", c.file, c.content)
		}
	}
}

func TestConfirmedMoveEndsWithTheNextStart(t *testing.T) {
	f := openTestDir(t, t.TempDir())
	if err := ConfirmMove(f.root); err == nil {
		t.Error("a directory without a node has moved")
	}
	id, err := f.identify("n1")
	check.Must(t, err, ConfirmMove(f.root))
	s, err := f.readHome(id.ServerID)
	if err != nil || time.Since(s.Moved) > moveWithin {
		t.Fatalf("after the confirmation: %+v, %v", s, err)
	}
	check.Must(t, f.settleAt(storedHome{Server: id.ServerID, home: home{Addr: "a:1"}}, "c1"))
	if s, err = f.readHome(id.ServerID); err != nil || !s.Moved.IsZero() {
		t.Errorf("after the start: %+v, %v", s, err)
	}
}

// Invariant (one identity, one log): the image of a machine may have a directory that has run, but has no cluster yet.
func TestDirectoryWithoutAClusterIsANewServerElsewhere(t *testing.T) {
	cfg := aloneConfig(t)
	cfg.BootstrapExpect = 0
	cfg.HTTPAddr, cfg.RaftAddr, cfg.GossipAddr = "127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:0"
	serverAt := func(host string) string {
		t.Helper()
		cfg.RaftAdvertise = host + ":0"
		n, err := Open(t.Context(), cfg, Options{Logger: slog.New(slog.DiscardHandler)})
		check.Must(t, err)
		check.Must(t, n.Shutdown(t.Context()))
		return n.ServerID()
	}
	first := serverAt("127.0.0.1")
	if serverAt("127.0.0.1") != first {
		t.Error("a restart at home has made a new server")
	}
	if serverAt("127.0.0.2") == first {
		t.Error("the directory has kept its server id away from its home")
	}
}
