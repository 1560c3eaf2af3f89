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

// nameWait is a wait for the host name in a setting.
type nameWait struct {
	setting, addr string
	// try returns an error while the name is not usable.
	try func(ctx context.Context, host string) error
}

// awaitListenName blocks until this machine can listen on the host of addr, if that is a name.
func (n *Node) awaitListenName(ctx context.Context, setting, addr string) error {
	if n.opts.Network != nil {
		return nil // it has its own names
	}
	return n.awaitName(ctx, nameWait{setting, addr, tryListen})
}

// awaitListenNames calls awaitListenName for the addresses on which the node serves clients and other nodes.
func (n *Node) awaitListenNames(ctx context.Context) error {
	for _, a := range [][2]string{{"http-addr", n.cfg.HTTPAddr}, {"raft-addr", n.cfg.RaftAddr}, {"gossip-addr", n.cfg.GossipAddr}, {"etcd-addr", n.cfg.EtcdAddr}} {
		if err := n.awaitListenName(ctx, a[0], a[1]); err != nil {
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
	_ = n.awaitName(ctx, nameWait{"raft-advertise", n.raftAddr, resolve}) // it fails only at a shutdown
}

// awaitName blocks until w.try succeeds or ctx ends, and logs the cause meanwhile. It returns at once if the address has no
// name.
func (n *Node) awaitName(ctx context.Context, w nameWait) error {
	host, _, _ := net.SplitHostPort(w.addr) // the listener reports a bad address
	if _, err := netip.ParseAddr(host); host == "" || err == nil {
		return nil
	}
	warnings, start := seldom.Limiter{Every: nameWarnEvery}, time.Now()
	for waited := false; ; waited = true {
		err := w.try(ctx, host)
		switch {
		case err == nil:
			if waited {
				n.log.Info("the name in "+w.setting+" resolves", "name", host)
				n.showWait("start", "this node is starting; wait, or use another node")
			}
			return nil
		case ctx.Err() != nil:
			return ctx.Err()
		case warnings.Allow(""):
			n.log.Warn("waiting for the name in "+w.setting+" to resolve to this machine", "name", host, "error", err)
		}
		n.showWait("name", fmt.Sprintf("this node waits for %s, the name in %s, to resolve to this machine: %v; check the setting and DNS", host, w.setting, err))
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
		n.probes.waitFor(check, detail)
	}
}
