package gossip

import (
	"context"
	"net/netip"
	"strings"
	"testing"
)

func TestChoiceOfOwnAddress(t *testing.T) {
	const own = "10.0.0.1"
	for name, test := range map[string]struct {
		responses []string // each lists the addresses of one lookup
		want      string
	}{
		"no name yet":                {[]string{""}, own},
		"a stale address is left":    {[]string{"10.0.0.9", own}, own},
		"the own one among many":     {[]string{"10.0.0.7 " + own + " 10.0.0.8"}, own},
		"a stale DNS server":         {[]string{own, "10.0.0.9"}, own},
		"NAT":                        {[]string{"", "192.0.2.1"}, "192.0.2.1"},
		"NAT with a new address":     {[]string{"192.0.2.1", "192.0.2.2"}, "192.0.2.2"},
		"NAT with a changing order":  {[]string{"192.0.2.1 192.0.2.2", "192.0.2.2 192.0.2.1"}, "192.0.2.1"},
		"NAT with a failure of DNS ": {[]string{"192.0.2.1", ""}, "192.0.2.1"},
	} {
		o := ownName{bind: netip.MustParseAddr(own)}
		for _, response := range test.responses {
			var ips []netip.Addr
			for ip := range strings.FieldsSeq(response) {
				ips = append(ips, netip.MustParseAddr(ip))
			}
			o.choose(ips)
		}
		if o.ip.String() != test.want {
			t.Errorf("%s: chose %s, want %s", name, o.ip, test.want)
		}
	}
}

func TestOwnNameAtDebiansLoopbackAddressGetsTheRealOne(t *testing.T) {
	inNetwork := netip.MustParseAddr("10.0.0.1")
	g := New(Config{Node: Node{
		Lookup: func(context.Context, string) ([]netip.Addr, error) {
			return []netip.Addr{netip.MustParseAddr(DebianOwnAddr)}, nil
		},
		OwnAddress: func(context.Context) (netip.Addr, error) { return inNetwork, nil },
	}})
	for bind, want := range map[string]string{"0.0.0.0": "10.0.0.1", DebianOwnAddr: DebianOwnAddr} {
		g.own = ownName{host: "host1", bind: netip.MustParseAddr(bind)}
		if ips, err := g.lookupOwn(t.Context()); err != nil || len(ips) != 1 || ips[0].String() != want {
			t.Errorf("listening on %s, it advertises %v: %v", bind, ips, err)
		}
	}
}
