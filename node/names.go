package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"syscall"
	"time"

	"github.com/settkv/sett/internal/base/seldom"
	"github.com/settkv/sett/internal/base/sleep"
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

// watchRaftName logs for as long as the name in raft-advertise does not resolve, because no leader can reach the node until
// then. The other nodes resolve the name for each connection.
func (n *Node) watchRaftName(ctx context.Context) {
	resolve := func(ctx context.Context, host string) error {
		_, err := net.DefaultResolver.LookupHost(ctx, host)
		return err
	}
	_ = n.awaitName(ctx, address{"raft-advertise", n.raftAddr}, resolve) // it fails only at a shutdown
}

// awaitName blocks until try accepts the host of a, or ctx ends, and logs the cause meanwhile. It returns at once if
// the address has no name.
func (n *Node) awaitName(ctx context.Context, a address, try func(ctx context.Context, host string) error) error {
	host, _, _ := net.SplitHostPort(a.addr) // the listener reports a bad address
	if _, err := netip.ParseAddr(host); host == "" || err == nil {
		return nil
	}
	warnings, start := seldom.Limiter{Every: nameWarnEvery}, time.Now()
	for waited := false; ; waited = true {
		err := try(ctx, host)
		switch {
		case err == nil:
			if waited {
				n.log.Info("the name in "+a.setting+" resolves", "name", host)
				n.showWait("start", "this node is starting; wait, or use another node")
			}
			return nil
		case ctx.Err() != nil:
			return ctx.Err()
		case warnings.Allow(""):
			n.log.Warn("waiting for the name in "+a.setting+" to resolve to this machine", "name", host, "error", err)
		}
		n.showWait("name", fmt.Sprintf("this node waits for %s, the name in %s, to resolve to this machine: %v; check the setting and DNS", host, a.setting, err))
		pause := namePause
		if time.Since(start) > time.Minute {
			pause = longestNamePause
		}
		if !sleep.For(ctx, pause) {
			return ctx.Err()
		}
	}
}

// showWait shows on probe-addr why the node is not ready, unless it has started and has checks of its own.
func (n *Node) showWait(check, detail string) {
	if n.replica.Load() == nil {
		n.showNotReady(check, detail)
	}
}
