package node

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"github.com/settkv/sett/cluster/gossip"
	"github.com/settkv/sett/internal/health"
	"github.com/settkv/sett/internal/logging"
	"github.com/settkv/sett/internal/network"
	"github.com/settkv/sett/internal/wait"
)

// The name of a new container may be missing from DNS for a while, or still have the address of its predecessor.
const (
	namePause        = 250 * time.Millisecond // between two lookups; it grows after the first minute
	longestNamePause = 5 * time.Second
	nameWarnEvery    = 30 * time.Second
)

// address is a setting and its value.
type address struct{ setting, addr string }

// servedAddrs returns the addresses on which the node serves clients and other nodes.
func (n *Node) servedAddrs() []address {
	return []address{
		{"http-addr", n.cfg.HTTPAddr}, {"raft-addr", n.cfg.RaftAddr},
		{"gossip-addr", n.cfg.GossipAddr}, {"etcd-addr", n.cfg.EtcdAddr},
	}
}

// awaitListenNames blocks until this machine can listen on those hosts of addrs that are names.
func (n *Node) awaitListenNames(ctx context.Context, addrs ...address) error {
	if n.opts.Network != nil {
		return nil // it has its own names
	}
	for _, a := range addrs {
		if err := n.awaitName(ctx, a, tryListen); err != nil {
			return err
		}
	}
	return nil
}

// widenOwnName makes the node listen on all interfaces where a setting has a name with the address 127.0.1.1. Debian
// gives that to the machine's own name, which other machines resolve to its real address. A port for clients is widened
// only if it requires tokens.
func (n *Node) widenOwnName(ctx context.Context) {
	addrs := []*string{&n.cfg.RaftAddr, &n.cfg.GossipAddr}
	if n.cfg.Secure {
		addrs = append(addrs, &n.cfg.HTTPAddr, &n.cfg.EtcdAddr)
	}
	for _, addr := range addrs {
		if !network.IsName(hostOf(*addr)) || n.opts.Network != nil || n.opts.Listeners != nil {
			continue
		}
		ips, _ := net.DefaultResolver.LookupHost(ctx, hostOf(*addr)) // the listener reports an error
		if slices.Contains(ips, gossip.DebianOwnAddr) {
			*addr = net.JoinHostPort("0.0.0.0", network.PortOf(*addr))
		}
	}
}

// tryListen returns an error if host has no address, or one of another machine. It leaves other errors to the real listener.
func tryListen(ctx context.Context, host string) error {
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", net.JoinHostPort(host, "0"))
	if err == nil {
		return l.Close()
	}
	if _, dns := errors.AsType[*net.DNSError](err); dns || errors.Is(err, syscall.EADDRNOTAVAIL) {
		return err
	}
	return ctx.Err()
}

// awaitName blocks until try accepts the host of a, or ctx ends, and logs the cause meanwhile. It returns at once if
// the address has no name.
func (n *Node) awaitName(ctx context.Context, a address, try func(ctx context.Context, host string) error) error {
	host, _, _ := net.SplitHostPort(a.addr) // the listener reports a bad address
	if _, err := netip.ParseAddr(host); host == "" || err == nil {
		return nil
	}
	warnings, start := logging.Limiter{Every: nameWarnEvery}, time.Now()
	for waited := false; ; waited = true {
		err := try(ctx, host)
		switch {
		case err == nil:
			if waited {
				n.log.Info("the name in "+a.setting+" resolves", "name", host)
				n.showNotReady(health.Starting.Of())
			}
			return nil
		case ctx.Err() != nil:
			return ctx.Err()
		case warnings.Allow(""):
			n.log.Warn("waiting for the name in "+a.setting+" to resolve to this machine", "name", host, "error", err)
		}
		n.showNotReady(health.AwaitsName.Of(host, a.setting, err.Error()))
		pause := namePause
		if time.Since(start) > time.Minute {
			pause = longestNamePause
		}
		if !wait.For(ctx, pause) {
			return ctx.Err()
		}
	}
}
