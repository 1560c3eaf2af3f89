package config

import (
	"context"
	"errors"
	"net/netip"
	"strings"
	"testing"
)

func TestAdvertisedAddressLeadsToJoin(t *testing.T) {
	ip := netip.MustParseAddr
	own := []netip.Addr{ip("10.0.2.15"), ip("10.0.0.1"), ip("10.0.0.7"), ip("fd00::1")}
	routes := map[netip.Addr]netip.Addr{ip("10.0.0.2"): own[1], ip("fd00::2"): own[3], ip("127.0.1.1"): ip("127.0.0.1")}
	for join, want := range map[string]string{
		"":                            "10.0.2.15",
		"127.0.0.1":                   "10.0.2.15",
		"10.9.9.9":                    "",
		"127.0.1.1 10.9.9.9":          "",
		"10.0.0.2 10.0.0.7:7946":      "10.0.0.7",
		"127.0.1.1 https://10.0.0.2/": "10.0.0.1",
		"fd00::2":                     "fd00::1",
		"fd00::2 10.0.0.2":            "10.0.0.1",
	} {
		targets, err := resolveJoin(t.Context(), strings.Fields(join))
		got, err := ownAddress(own, targets, err, func(to netip.Addr) netip.Addr { return routes[to] })
		if waits := err != nil; waits != (want == "") || !waits && got != ip(want) {
			t.Errorf("with join %q it advertises %s, want %q: %v", join, got, want, err)
		}
	}
	ownName := []netip.Addr{ip("127.0.1.1")}
	if got, err := ownAddress(own[:1], ownName, errors.New("no such host"), routeSource); err == nil {
		t.Errorf("while only its own name resolves, it advertises %s", got)
	}
	if got := routeSource(ip("127.0.0.1")); !got.IsLoopback() {
		t.Errorf("the route to this machine begins at %s", got)
	}
}

func TestOnlyAddressesFromAWildcardWaitForTheNetwork(t *testing.T) {
	c := Config{RaftAdvertise: "given:70", GossipAdvertise: "172.17.0.1:79", Join: []string{"host2"}}
	c.derived[gossipIndex] = derivedAddr{":79", c.GossipAdvertise}
	ended, cancel := context.WithCancel(t.Context())
	cancel() // no name resolves
	if err := c.ChooseHost(ended); err == nil {
		t.Error("a node goes on although none of its addresses leads to join")
	}
	c.GossipAdvertise = "given:79"
	if err := c.ChooseHost(ended); err != nil {
		t.Errorf("a node with its own addresses waits: %v", err)
	}
}
