package config

import (
	"errors"
	"net/netip"
	"os"
	"strings"
	"testing"
)

func TestAdvertise(t *testing.T) {
	host, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	addrs := func(list ...string) func() ([]netip.Addr, error) {
		return func() ([]netip.Addr, error) {
			var out []netip.Addr
			for _, s := range list {
				out = append(out, netip.MustParseAddr(s))
			}
			return out, nil
		}
	}
	tests := []struct {
		name, bind, given string
		interfaces        func() ([]netip.Addr, error)
		want              string
	}{
		{"bound", "10.0.0.5:80", "", addrs("10.0.0.9"), "10.0.0.5:80"},
		{"given", "0.0.0.0:80", "gate:90", addrs("10.0.0.9"), "gate:90"},
		{"wildcard", "0.0.0.0:80", "", addrs("127.0.0.1", "169.254.0.1", "10.0.0.9", "10.0.0.10"), "10.0.0.9:80"},
		{"no host", ":80", "", addrs("::1", "fe80::1", "fd00::1", "10.0.0.9"), "10.0.0.9:80"},
		{"IPv6", "[::]:80", "", addrs("::1", "fe80::1", "fd00::1"), "[fd00::1]:80"},
		{"loopback only", "0.0.0.0:0", "", addrs("127.0.0.1", "::1"), host + ":0"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			l := &Loaded{sources: map[string]string{}}
			l.Config = Config{ID: "a", HTTPAddr: tt.bind, HTTPAdvertise: tt.given, RaftAddr: "x:1", GossipAddr: "y:2"}
			if err := l.derive(tt.interfaces); err != nil {
				t.Fatal(err)
			}
			if l.Config.HTTPAdvertise != tt.want || l.Config.RaftAdvertise != "x:1" || l.Config.GossipAdvertise != "y:2" {
				t.Errorf("advertises %q, want %q", l.Config.HTTPAdvertise, tt.want)
			}
		})
	}
	l := &Loaded{Config: Config{ID: "a", HTTPAddr: ":1"}, sources: map[string]string{}}
	if err := l.derive(func() ([]netip.Addr, error) { return nil, errors.New("no netlink") }); err == nil {
		t.Error("an unknown address was accepted")
	}
}

// Load ignores the variables that Kubernetes sets. No setting may have such a name.
func TestNoSettingIsIgnored(t *testing.T) {
	for _, s := range table() {
		if ignoredVariable(s.env()) {
			t.Errorf("%s is ignored", s.env())
		}
	}
}

func TestIsLoopback(t *testing.T) {
	for addr, want := range map[string]bool{"localhost": true, "LOCALHOST:7000": true, "[::1]:1": true, "localhost.example:1": false, ":1": false} {
		if IsLoopback(addr) != want {
			t.Errorf("IsLoopback(%q) is not %t", addr, want)
		}
	}
}

func TestRejectedAddressHidesItsPassword(t *testing.T) {
	for _, text := range []string{
		"http://me:hidden@a:1", "me:hidden@a:1", "b:1,https://me:x,/@hidden@a:1", "me:hidden@b,http://you:hidden@a:1",
	} {
		_, err := Load(Sources{Environ: []string{"SETT_JOIN=" + text}})
		if err == nil || strings.Contains(err.Error(), "hidden") || !strings.Contains(err.Error(), "xxxxx@a:1") {
			t.Errorf("%s: %v", text, err)
		}
	}
}
