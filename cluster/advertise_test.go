package cluster

import (
	"context"
	"errors"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
)

// fakeDNS resolves every name to one address, or to none before set was called.
type fakeDNS struct{ ip atomic.Pointer[netip.Addr] }

func (d *fakeDNS) set(ip string) { d.ip.Store(new(netip.MustParseAddr(ip))) }

func (d *fakeDNS) lookup(context.Context, string) ([]netip.Addr, error) {
	if ip := d.ip.Load(); ip != nil {
		return []netip.Addr{*ip}, nil
	}
	return nil, errors.New("no such host")
}

func TestGossipFollowsItsName(t *testing.T) {
	t.Parallel()
	r, dns := newFakeRaft(), &fakeDNS{}
	first := form(t, r, 1, neverSuspect)[0]
	n := startNode(t, r, "n2", func(c *Config) {
		c.GossipAdvertise, c.Lookup = "n2.test:0", dns.lookup
		neverSuspect(c)
		joining(first)(c)
	})
	eventually(t, "the node says what it waits for", func() bool {
		return strings.Contains(n.log.String(), "waiting for the name in gossip-advertise to resolve")
	})
	eventually(t, "the node is seen without its name", func() bool { return sees(first, n) })
	right := n.GossipAddr()

	dns.set("127.0.0.9") // a former address, on which nothing listens
	eventually(t, "the node takes the address of its name", func() bool { return strings.HasPrefix(n.GossipAddr(), "127.0.0.9:") })
	dns.set("127.0.0.1")
	eventually(t, "the node is back at its own address", func() bool { return n.GossipAddr() == right && sees(first, n) && sees(n, first) })
}

func TestJoinAwaitsItsNames(t *testing.T) {
	t.Parallel()
	r, dns := newFakeRaft(), &fakeDNS{}
	first := form(t, r, 1)[0]
	n := startNode(t, r, "n2", func(c *Config) {
		c.Join, c.Lookup = []string{strings.Replace(first.GossipAddr(), "127.0.0.1", "n1.test", 1)}, dns.lookup
	})
	eventually(t, "the node says what it waits for", func() bool { return strings.Contains(n.log.String(), "waiting for a name in join to resolve") })
	dns.set("127.0.0.1")
	eventually(t, "the node is a member", func() bool { return n.Ready()[0].OK })
}
