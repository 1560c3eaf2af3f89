package node

// A copy of a data directory has the server id of its original, and Raft can't tell the two processes apart. Both could
// vote in one term, and copies of two of three disks would elect a leader of their own.
//
// Invariant (one identity, one log): a server is a disk at its home. Elsewhere the disk starts no Raft under its id.
//
// The home is the setting of that name, or else the name in join that leads only to the node, or else its advertised
// Raft address. For example, a node at 10.0.0.1:7000 with join host1,host2,host3 has the home host1. It is at home at
// 10.0.0.9:7000 once host1 leads there, and at 10.0.0.1:7000 until then, also while DNS is down.
//
// This file compares places, without I/O. homefile.go stores the home, and away.go waits.

import (
	"cmp"
	"net"
	"net/netip"
	"slices"

	"github.com/settkv/sett/internal/network"
)

// home is the place at which a data directory has last started Raft.
type home struct {
	Setting string `json:"setting,omitempty"`
	// Name is the name in join that has led to the node. If several have, Candidates has them. If none has, it has the
	// unshared ones, because DNS often learns of a new machine only after its node has started.
	Name       string   `json:"name,omitempty"`
	Candidates []string `json:"candidates,omitempty"`
	// InDNS is set if DNS itself has confirmed Name. It then outranks /etc/hosts, which a former machine never updates.
	InDNS bool   `json:"in_dns,omitempty"`
	Addr  string `json:"raft_addr"`
}

func (h home) String() string {
	if name := cmp.Or(h.Setting, h.Name); name != "" {
		return name + " (" + h.Addr + ")"
	}
	return h.Addr
}

// place is where a node is starting.
type place struct {
	setting string
	addr    string   // raft-advertise
	names   []string // the hosts of join that are names
	// ips has the addresses of each host that resolves.
	ips map[string][]netip.Addr
	// inDNS has the names that DNS itself leads to this machine.
	inDNS map[string]bool
	// machine has all addresses of the machine.
	machine []netip.Addr
}

// match says whether a place is the home of a data directory. A higher value is more certain.
type match int

const (
	away match = iota
	// likelyHome means that a copy could look the same. The node starts unless its cluster sees the original.
	likelyHome
	atHome
)

// match compares h with the place p.
func (h home) match(p place) match {
	switch {
	case h.Setting != "" && h.Setting == p.setting:
		return atHome
	case h.Addr == p.addr:
		// The name may have gone to another machine, with a copy of this disk. A shared name proves nothing,
		// because it may list only the nodes that are ready.
		ips := p.ips[h.Name]
		elsewhere := len(ips) > 0 && !shared(ips) && !p.hasAny(ips) && p.reachedBy(h.Name) == away
		if elsewhere && slices.Contains(p.names, h.Name) {
			return away
		}
		return atHome
	case network.PortOf(h.Addr) != network.PortOf(p.addr):
		return away
	}
	best := max(p.reachedBy(h.Name), p.reachedBy(hostOf(h.Addr)))
	for _, name := range h.Candidates {
		best = max(best, min(p.reachedBy(name), likelyHome))
	}
	return best
}

// shared reports whether a name with these addresses may stand for several machines. One can have IPv4 and IPv6.
func shared(ips []netip.Addr) bool {
	return len(ips) > 2 || len(ips) == 2 && ips[0].Is4() == ips[1].Is4()
}

// hasAny reports whether the machine has one of ips.
func (p place) hasAny(ips []netip.Addr) bool {
	return slices.ContainsFunc(ips, func(ip netip.Addr) bool { return slices.Contains(p.machine, ip) })
}

// reachedBy says whether a host leads to p, and to no other machine.
func (p place) reachedBy(host string) match {
	reaches, own := false, p.ips[hostOf(p.addr)]
	for _, ip := range p.ips[host] {
		if !slices.Contains(own, ip) && !slices.Contains(p.machine, ip) {
			return away
		}
		reaches = reaches || !ip.IsLoopback() && slices.Contains(own, ip)
	}
	if reaches {
		return atHome
	}
	return away
}

// asHome returns the home of a directory that starts Raft at p. was is its home so far.
//
// A directory keeps its name if it can. While addresses change, a neighbour's stale name may lead here too, and its own
// name may have a stale second address.
func (p place) asHome(was home) home {
	h := home{Setting: p.setting, Addr: p.addr}
	if p.setting != "" || network.IsName(hostOf(p.addr)) {
		return h
	}
	own := slices.DeleteFunc(slices.Clone(p.names), func(name string) bool { return p.reachedBy(name) == away })
	switch ips := p.ips[was.Name]; {
	case slices.Contains(p.names, was.Name) && (slices.Contains(own, was.Name) || p.hasAny(ips)),
		slices.Contains(p.names, was.Name) && len(ips) == 0 && len(own) == 0: // DNS is down
		h.Name, h.InDNS = was.Name, was.InDNS || p.inDNS[was.Name]
	case len(own) == 1:
		h.Name, h.InDNS = own[0], p.inDNS[own[0]]
	case len(own) > 1:
		h.Candidates = own
	default:
		h.Candidates = slices.DeleteFunc(slices.Clone(p.names), func(name string) bool { return shared(p.ips[name]) })
	}
	return h
}

// namesIn returns the hosts of join that are names. A name that stands alone is the way to the whole cluster, even
// while it leads to one node.
func namesIn(join []string) (names []string) {
	if len(join) < 2 {
		return nil
	}
	for _, addr := range join {
		if a, err := network.ParseAddress(addr); err == nil && network.IsName(a.Host) && !slices.Contains(names, a.Host) {
			names = append(names, a.Host)
		}
	}
	return names
}

func hostOf(addr string) string {
	host, _, _ := net.SplitHostPort(addr) // a bad address has none
	return host
}
