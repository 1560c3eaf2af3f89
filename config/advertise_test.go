package config

import (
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
		"10.9.9.9":                    "10.0.2.15",
		"10.0.0.2 10.0.0.7:7946":      "10.0.0.7",
		"127.0.1.1 https://10.0.0.2/": "10.0.0.1",
		"fd00::2":                     "fd00::1",
		"fd00::2 10.0.0.2":            "10.0.0.1",
	} {
		got := towards(own, resolveJoin(strings.Fields(join)), func(to netip.Addr) netip.Addr { return routes[to] })
		if got != ip(want) {
			t.Errorf("with join %q it advertises %s, want %s", join, got, want)
		}
	}
	if got := routeSource(ip("127.0.0.1")); !got.IsLoopback() {
		t.Errorf("the route to this machine begins at %s", got)
	}
}
