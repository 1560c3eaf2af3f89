package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/settkv/sett/internal/base/signpost"
	"github.com/settkv/sett/peer"
)

// An address in Config.Join may be that of any port of a node. The port's sign names the Raft address. There the nodes
// check each other's secret, and then the other node names its gossip address.

// resolve returns an address of Config.Join once for each IP address of its host.
func (g *gossip) resolve(ctx context.Context, addr string) ([]signpost.Address, error) {
	var likely []string
	if port := portOf(g.c.cfg.GossipAddr); port != "0" {
		likely = []string{port}
	}
	named, err := signpost.Parse(addr, likely...)
	if err != nil {
		return nil, err
	}
	ips, err := g.lookup(ctx, named.Host)
	hosts := make([]signpost.Address, len(ips))
	for i, ip := range ips {
		hosts[i] = signpost.Address{Host: ip.String(), Ports: named.Ports}
	}
	return hosts, err
}

// meet starts gossip with the node that has any of its ports at the IP:PORT to, and returns its gossip address.
func (g *gossip) meet(ctx context.Context, to string) (gossipAddr string, err error) {
	if g.seesAt(to) {
		return to, nil
	}
	if g.tunnel != nil { // lists in etcd's form have Raft addresses, which need no sign
		if err = g.exchange(to); err == nil {
			return to, nil
		}
	}
	sign, noSign := signpost.Ask(ctx, to, g.c.cfg.Timing.Call)
	switch {
	case noSign == nil && sign.Gossip && g.tunnel == nil:
		err = g.exchange(to)
		if at := g.advertisedBy(sign, to); err == nil && g.seesAt(at) {
			return at, nil
		}
		found, why := g.follow(ctx, to, sign) // gossip gives no reason, but the Raft port does
		if err != nil && closedAtOnce(err) || errors.As(why, new(otherClusterError)) {
			return found, why
		}
		return g.advertisedBy(sign, to), err
	case noSign == nil:
		return g.follow(ctx, to, sign)
	case !errors.Is(noSign, signpost.ErrClosed) && !errors.Is(noSign, signpost.ErrNotSett):
		return "", noSign
	case g.tunnel != nil:
		return "", err
	}
	return g.meetWithoutSign(ctx, to, noSign)
}

// advertisedBy returns the gossip address of the node that has sent sign from to. A node with several addresses may
// advertise another one.
func (g *gossip) advertisedBy(sign signpost.Sign, to string) string {
	if g.seesAt(to) {
		return to
	}
	if sign.RaftAddr == g.c.cfg.RaftAddr && (!isLocal(sign.RaftAddr) || onThisMachine(to)) {
		return g.address()
	}
	p, _ := find(g.alive(), func(p sighting) bool { return p.RaftAddr == sign.RaftAddr })
	return cmp.Or(p.GossipAddr, to)
}

// meetWithoutSign tries to as a gossip address and as a Raft address. Older versions send no sign, and the proxy of a
// service mesh may reject the question.
func (g *gossip) meetWithoutSign(ctx context.Context, to string, noSign error) (gossipAddr string, err error) {
	err = g.exchange(to)
	switch {
	case err == nil:
		return to, nil
	case errors.Is(noSign, signpost.ErrNotSett):
		return "", noSign
	case !closedAtOnce(err):
		return "", err
	}
	id, err := g.c.identify(ctx, to)
	switch {
	case err == nil:
		return id.GossipAddr, g.exchangeWith(id)
	case closedAtOnce(err):
		return "", fmt.Errorf("%w with another cluster-name or cluster-secret", noSign)
	}
	return "", err
}

// follow starts gossip with the node whose port at to has sent sign.
func (g *gossip) follow(ctx context.Context, to string, sign signpost.Sign) (gossipAddr string, err error) {
	if isLocal(sign.RaftAddr) && !onThisMachine(to) {
		return "", errors.New("it " + onlyLocal(sign.RaftAddr))
	}
	id, err := g.c.identify(ctx, sign.RaftAddr)
	switch encrypted := g.c.cfg.Port.Sign().Encrypted; {
	case err == nil:
		return id.GossipAddr, g.exchangeWith(id)
	case sign.Encrypted && !encrypted:
		return "", peer.ErrEncrypted
	case !sign.Encrypted && encrypted:
		return "", peer.ErrPlain
	case errors.Is(err, peer.ErrOtherSecret):
		return "", err
	}
	return "", fmt.Errorf("it responds, but not at its raft address %s: %s", sign.RaftAddr, joinCause(err))
}

// identify asks the node at a Raft address who it is. The question names no cluster, so nodes of other clusters respond
// too, if they have the secret.
func (c *Cluster) identify(ctx context.Context, raftAddr string) (id identity, err error) {
	port := c.cfg.Port.Anonymous()
	defer port.Close()
	err = c.call(ctx, peer.Target{Addr: raftAddr}, request{path: pathIdentity, port: port}, &id)
	return id, err
}

// differsInTLS reports whether exactly one of this node and the node at addr encrypts its Raft port.
func (c *Cluster) differsInTLS(ctx context.Context, addr string) bool {
	sign, err := signpost.Ask(ctx, addr, c.cfg.Timing.Call)
	return err == nil && sign.Encrypted != c.cfg.Port.Sign().Encrypted
}

// otherClusterError is the failure of an exchange with a member of another cluster.
type otherClusterError struct{ error }

// exchangeWith is exchange for a node that has identified itself.
func (g *gossip) exchangeWith(id identity) error {
	if own := g.c.cfg.ClusterName; id.ClusterName != own {
		return fmt.Errorf("it has the cluster-name %q, and this node has %q", id.ClusterName, own)
	}
	if isLocal(id.GossipAddr) && id.GossipAddr == g.address() && id.ServerID != g.c.cfg.ServerID {
		return errors.New("it " + onlyLocal(id.GossipAddr))
	}
	err := g.exchange(id.GossipAddr)
	if differ(g.c.ClusterID(), id.ClusterID) { // the exchange succeeds if the two have met before their formation
		return otherClusterError{cmp.Or(err, errors.New("it belongs to cluster "+id.ClusterID))}
	}
	if err == nil {
		return nil
	}
	if tunnels := portOf(id.GossipAddr) == portOf(id.RaftAddr); tunnels != (g.tunnel != nil) {
		return errors.New("only one of the two nodes has its gossip-addr equal to its raft-addr; all or none must")
	}
	return fmt.Errorf("at its gossip address %s: %w", id.GossipAddr, err)
}

// exchange exchanges the state of gossip with the node at a gossip address, unless gossip sees a node there.
func (g *gossip) exchange(addr string) error {
	if g.seesAt(addr) {
		return nil
	}
	_, err := g.list().Join([]string{addr})
	if err == nil {
		return nil
	}
	// memberlist's error has several lines, and keeps only the text of its cause.
	return cmp.Or(secretError(err.Error()), errors.New(rootCause(err)))
}

// joinCause words an error of resolve or meet for people.
func joinCause(err error) string {
	switch {
	case errors.Is(err, peer.ErrOtherSecret):
		return "it does not have the same cluster-secret as this node"
	case errors.Is(err, peer.ErrEncrypted):
		return "it encrypts, and this node has no cluster-secret"
	case errors.Is(err, peer.ErrPlain):
		return "it has no cluster-secret, and this node encrypts"
	case errors.Is(err, signpost.ErrNoSign):
		return err.Error() + ": give join its gossip-addr, port 7946 by default"
	case closedAtOnce(err): // gossip does that to a node with another label
		return "it closes the connection, as a node with another cluster-name does"
	case errors.Is(err, context.DeadlineExceeded):
		return cmp.Or(signpost.Unreachable(err), "timed out")
	}
	return cmp.Or(signpost.Unreachable(err), err.Error())
}

// onlyLocal continues a sentence about a node that advertises the loopback address addr.
func onlyLocal(addr string) string {
	return "advertises " + addr + ", which other machines can't reach: " +
		"set its raft-addr and gossip-addr to addresses in the network"
}

func portOf(addr string) string { return addr[strings.LastIndexByte(addr, ':')+1:] }

// isLocal reports whether an advertised address leads each caller to its own machine, as a wildcard does too.
func isLocal(addr string) bool { return signpost.IsLoopback(spelling.Replace(addr)) }

// onThisMachine reports whether an IP:PORT has one of this machine's addresses.
func onThisMachine(addr string) bool {
	at, _ := netip.ParseAddrPort(addr) // a bad address equals none
	everywhere := ownName{bind: netip.IPv4Unspecified()}
	return at.Addr().IsLoopback() || slices.Contains(everywhere.local(), at.Addr())
}
