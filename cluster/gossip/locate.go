package gossip

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/settkv/sett/cluster/peer"
	"github.com/settkv/sett/internal/network"
)

// Operators know a node by one address, mostly the URL of its API, but memberlist needs its gossip address. So an
// address in Config.Join may be that of any port of a node. Each port responds to one question with a sign, which names
// the Raft address. There the nodes check each other's secret, and then the other node names its gossip address.
//
// For example, join has http://host2:8080. Its sign says host2:7000, the Identity there says 10.0.0.2:7946, and gossip
// begins with that address.

// PathIdentity is the call by which a node is asked for its Identity.
const PathIdentity = "/identity"

// Identity says who a node is, to a caller that knows only its Raft address.
type Identity struct {
	ServerID    string `json:"server_id"`
	ID          string `json:"id"`
	ClusterID   string `json:"cluster_id"`
	ClusterName string `json:"cluster_name"`
	RaftAddr    string `json:"raft_addr"`
	HTTPAddr    string `json:"http_addr"`
	GossipAddr  string `json:"gossip_addr"`
}

// resolve returns an address of Config.Join once for each IP address of its host.
func (g *Gossip) resolve(ctx context.Context, addr string) ([]network.Address, error) {
	var likely []string
	if port := network.PortOf(g.cfg.GossipAddr); port != "0" {
		likely = []string{port}
	}
	named, err := network.ParseAddress(addr, likely...)
	if err != nil {
		return nil, err
	}
	ips, err := g.lookup(ctx, named.Host)
	hosts := make([]network.Address, len(ips))
	for i, ip := range ips {
		hosts[i] = network.Address{Host: ip.String(), Ports: named.Ports}
	}
	return hosts, err
}

// meet starts gossip with the node that has any of its ports at the IP:PORT to, and returns its gossip address.
func (g *Gossip) meet(ctx context.Context, to string) (gossipAddr string, err error) {
	if g.seesAt(to) {
		return to, nil
	}
	if g.tunnel != nil { // lists in etcd's form have Raft addresses, which need no sign
		if err = g.exchange(to); err == nil {
			return to, nil
		}
	}
	sign, noSign := network.AskSign(ctx, to, g.cfg.Timing.Call)
	switch own := g.cfg.Port.Sign(); {
	case noSign == nil && sign.RaftAddr == own.RaftAddr && sign.ID != own.ID && !peer.IsLocal(sign.RaftAddr):
		return "", fmt.Errorf("it is another node, and advertises %s as this one does: "+
			"give each node its own raft-advertise, gossip-advertise and http-advertise", sign.RaftAddr)
	case noSign == nil && sign.Gossip && g.tunnel == nil:
		err = g.exchange(to)
		if at := g.advertisedBy(sign, to); err == nil && g.seesAt(at) {
			return at, nil
		}
		found, why := g.follow(ctx, to, sign) // gossip gives no reason, but the Raft port does
		if err != nil && peer.ClosedAtOnce(err) || errors.As(why, new(otherClusterError)) {
			return found, why
		}
		return g.advertisedBy(sign, to), err
	case noSign == nil:
		return g.follow(ctx, to, sign)
	case !errors.Is(noSign, network.ErrClosed) && !errors.Is(noSign, network.ErrNotSett):
		return "", noSign
	case g.tunnel != nil:
		return "", err
	}
	if g.exchange(to) != nil { // the proxy of a service mesh may reject the question, and pass gossip
		return "", noSign
	}
	return to, nil
}

// advertisedBy returns the gossip address of the node that has sent sign from to. A node with several addresses may
// advertise another one.
func (g *Gossip) advertisedBy(sign network.Sign, to string) string {
	if g.seesAt(to) {
		return to
	}
	if sign.RaftAddr == g.cfg.Meta().RaftAddr && (!peer.IsLocal(sign.RaftAddr) || onThisMachine(to)) {
		return g.Addr()
	}
	for _, p := range g.Alive() {
		if p.RaftAddr == sign.RaftAddr {
			return p.GossipAddr
		}
	}
	return to
}

// follow starts gossip with the node whose port at to has sent sign.
func (g *Gossip) follow(ctx context.Context, to string, sign network.Sign) (gossipAddr string, err error) {
	if peer.IsLocal(sign.RaftAddr) && !onThisMachine(to) {
		return "", errors.New("it " + onlyLocal(sign.RaftAddr))
	}
	id, err := Identify[Identity](ctx, g, sign.RaftAddr)
	switch encrypted := g.cfg.Port.Sign().Encrypted; {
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

// Identify asks the node at a Raft address who it is. The question names no cluster, so nodes of other clusters respond
// too, if they have the secret. T is Identity, or a type that embeds it.
func Identify[T any](ctx context.Context, g *Gossip, raftAddr string) (id T, err error) {
	port := g.cfg.Port.Anonymous()
	defer port.Close()
	ctx, cancel := context.WithTimeout(ctx, g.cfg.Timing.Call)
	defer cancel()
	err = port.Call(ctx, peer.Target{Addr: raftAddr}, PathIdentity, nil, &id)
	return id, err
}

// otherClusterError is the failure of an exchange with a member of another cluster.
type otherClusterError struct{ error }

// exchangeWith is exchange for a node that has identified itself.
func (g *Gossip) exchangeWith(id Identity) error {
	if own := g.cfg.ClusterName; id.ClusterName != own {
		return fmt.Errorf("it has the cluster-name %q, and this node has %q", id.ClusterName, own)
	}
	if peer.IsLocal(id.GossipAddr) && id.GossipAddr == g.Addr() && id.ServerID != g.cfg.ServerID {
		return errors.New("it " + onlyLocal(id.GossipAddr))
	}
	err := g.exchange(id.GossipAddr)
	// The exchange succeeds if the two have met before their formation.
	if own := g.cfg.Meta().ClusterID; own != "" && id.ClusterID != "" && own != id.ClusterID {
		return otherClusterError{cmp.Or(err, errors.New("it belongs to cluster "+id.ClusterID))}
	}
	if err == nil {
		return nil
	}
	if tunnels := network.PortOf(id.GossipAddr) == network.PortOf(id.RaftAddr); tunnels != (g.tunnel != nil) {
		return errors.New("only one of the two nodes has its gossip-addr equal to its raft-addr; all or none must")
	}
	return fmt.Errorf("at its gossip address %s: %w", id.GossipAddr, err)
}

// exchange exchanges the state of gossip with the node at a gossip address, unless gossip sees a node there.
func (g *Gossip) exchange(addr string) error {
	if g.seesAt(addr) {
		return nil
	}
	_, err := g.list().Join([]string{addr})
	if err == nil {
		return nil
	}
	// memberlist's error has several lines, and keeps only the text of its cause.
	return cmp.Or(secretError(err.Error()), errors.New(peer.RootCause(err)))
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
	case errors.Is(err, network.ErrNoSign):
		return err.Error() + ": give join its gossip-addr, port 7946 by default"
	case peer.ClosedAtOnce(err): // gossip does that to a node with another label
		return "it closes the connection, as a node with another cluster-name does"
	case errors.Is(err, context.DeadlineExceeded):
		return cmp.Or(network.Unreachable(err), "timed out")
	}
	return cmp.Or(network.Unreachable(err), err.Error())
}

// WhyUnreachableBy continues a sentence about this node, if the node p can't reach its addresses. Otherwise it
// returns "".
func (g *Gossip) WhyUnreachableBy(p Sighting) string {
	for _, own := range []string{g.cfg.Meta().RaftAddr, g.Addr()} {
		if peer.IsLocal(own) && !onThisMachine(p.GossipAddr) {
			return onlyLocal(own)
		}
	}
	return ""
}

// onlyLocal continues a sentence about a node that advertises the loopback address addr.
func onlyLocal(addr string) string {
	return "advertises " + addr + ", which other machines can't reach: " +
		"set its raft-addr and gossip-addr to addresses in the network"
}

// onThisMachine reports whether an IP:PORT has one of this machine's addresses.
func onThisMachine(addr string) bool {
	at, _ := netip.ParseAddrPort(addr) // a bad address equals none
	own, _ := network.MachineAddrs()
	return at.Addr().IsLoopback() || slices.Contains(own, at.Addr())
}
