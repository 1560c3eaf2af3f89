package node

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/settkv/sett/internal/health"
	"github.com/settkv/sett/internal/logging"
	"github.com/settkv/sett/internal/network"
	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/internal/wait"
)

const (
	// awayPause is the pause between two checks of a node that is away from its home.
	awayPause = time.Second
	// resolveWithin bounds the wait for DNS of a node whose address is unchanged.
	resolveWithin = 2 * time.Second
	// slowResolveWithin bounds it for a node that waits anyway. A resolver may need a second server.
	slowResolveWithin = 30 * time.Second
)

// arrival is the start of a node whose stores are open, until it may run Raft.
type arrival struct {
	*Node
	// servers returns the Raft configuration on the disk. That reads much of the log, which a node at home is spared.
	servers   func() ([]roster.Server, error)
	awaySince time.Time

	// The results of the last check:
	stored storedHome
	here   place
	// noRoute says why no address of this machine leads to join. The other results are then unknown.
	noRoute error
}

// settle returns once the node has its address and is at its home, and stores that home. Meanwhile it serves only the
// probes. The caller closes the returned ports, also after an error.
func (n *Node) settle(ctx context.Context, ports listeners) (listeners, error) {
	a := &arrival{Node: n, servers: sync.OnceValues(n.storedServers)}
	m, err := a.check(ctx, resolveWithin)
	if err == nil && m != atHome {
		listeners{raft: ports.raft, etcd: ports.etcd}.close() // others must see this server as dead
		if err = a.wait(ctx, ports.http); err == nil {
			ports, err = n.listen()
		}
	}
	if err == nil {
		err = a.renewIfBlank(ctx)
	}
	if err != nil {
		return ports, err
	}
	n.advertise(ports)
	s := storedHome{Server: n.identity.ServerID, home: a.here.asHome(a.stored.home)}
	return ports, n.dir.settleAt(s, n.state.ClusterID())
}

// renewIfBlank gives a new server id to a directory that has left its home before it had a cluster, as in the image
// of a machine. Its original may become a member. Such a directory has no data, and no reason to wait.
func (a *arrival) renewIfBlank(ctx context.Context) error {
	if a.state.Named() || a.stored.Addr == "" || a.stored.match(a.here) == atHome {
		return nil
	}
	a.closeStores()
	id, err := a.dir.writeIdentity(deletingIdentity(a.cfg.ID, ""))
	if err == nil {
		a.identity, err = a.dir.deleteStores(id)
	}
	if err != nil {
		return err
	}
	return a.openStores(ctx)
}

func (n *Node) storedServers() ([]roster.Server, error) {
	if !n.state.Started() {
		return nil, nil
	}
	s := n.survivor()
	_, last, err := s.Last()
	if err != nil {
		return nil, err
	}
	return s.Servers(last)
}

// check chooses the node's address, for which it waits at most patience, and compares its place with its home.
func (a *arrival) check(ctx context.Context, patience time.Duration) (m match, err error) {
	choosing, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	a.noRoute = a.chooseHost(choosing)
	if a.noRoute != nil {
		return away, nil
	}
	a.stored, err = a.dir.readHome(a.identity.ServerID)
	if err != nil {
		return away, err
	}
	a.here = a.lookAround(ctx, a.stored.home)
	switch {
	case !a.state.Named() || a.state.Removed(): // it has no vote, and has promised none
		return atHome, nil
	case time.Since(a.stored.Moved).Abs() < moveWithin:
		a.log.Warn("an operator has confirmed the move of this data directory", "raft", a.here.addr)
		return atHome, nil
	case a.state.Started() && a.dir.wasKeptOut(a.identity.ServerID, a.state.ClusterID()):
		return away, nil
	case a.stored.match(a.here) == atHome:
		return atHome, nil
	}
	servers, err := a.servers()
	return a.matchAmong(ctx, servers), err
}

// matchAmong is the rest of check, which needs the Raft configuration.
func (a *arrival) matchAmong(ctx context.Context, servers []roster.Server) match {
	var own roster.Server
	othersVote := false
	for _, s := range servers {
		if s.ID == a.identity.ServerID {
			own = s
		} else if s.Voter {
			othersVote = true
		}
	}
	homeless := a.stored.Addr == "" // as after an upgrade
	if homeless {
		a.stored.home = home{Addr: own.Addr, Candidates: a.here.names}
		a.here = a.lookAround(ctx, a.stored.home)
	}
	m := a.stored.match(a.here)
	switch standsIn := a.opts.KeepsAddr != nil; {
	case homeless && own.Addr == "", len(servers) == 1 && own.Voter: // the copy of a single node is another database
		return atHome
	case a.keepsAddr(own.Addr):
		a.here.addr = own.Addr
		return max(m, a.stored.match(a.here))
	case own.Voter && !othersVote,
		homeless && (a.here.setting != "" || network.PortOf(a.here.addr) == "0"),
		standsIn && hostOf(a.stored.Addr) == hostOf(a.here.addr): // members of etcd change their port to get TLS
		return max(m, likelyHome)
	}
	return m
}

// lookAround returns the node's place, with the addresses of all hosts that a comparison with h needs.
func (n *Node) lookAround(ctx context.Context, h home) place {
	p := place{setting: n.cfg.Home, addr: n.cfg.RaftAdvertise, names: namesIn(n.cfg.Join)}
	p.ips, p.inDNS = map[string][]netip.Addr{}, map[string]bool{}
	stays := p.addr == h.Addr || h.Addr == ""
	named := p.setting != "" && (h.Addr == "" || p.setting == h.Setting) || stays && network.IsName(hostOf(p.addr))
	if named || n.opts.Network != nil {
		return p
	}
	p.machine, _ = network.MachineAddrs() // without them, only the advertised address counts
	if stays {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, resolveWithin)
		defer cancel()
	}
	hosts := slices.Concat([]string{hostOf(p.addr), hostOf(h.Addr), h.Name}, h.Candidates, p.names)
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, host := range slices.Compact(slices.Sorted(slices.Values(hosts))) {
		wg.Go(func() {
			l := p.lookUp(ctx, host, h)
			if l.debian && len(l.ips) == 0 && host == hostOf(p.addr) { // the node listens on all interfaces
				l.ips = p.machine
			}
			mu.Lock()
			defer mu.Unlock()
			p.ips[host], p.inDNS[host] = l.ips, l.inDNS
		})
	}
	wg.Wait()
	return p
}

// wait blocks until the node has an address and is at its home, or has become a new server. It serves the probes on l,
// and closes it.
func (a *arrival) wait(ctx context.Context, l net.Listener) error {
	a.showNotReady(health.ChecksAddress.Of())
	defer a.serveProbes(l)()
	warnings := logging.Limiter{Every: nameWarnEvery}
	for {
		m, err := a.check(ctx, slowResolveWithin)
		var why string
		switch {
		case err != nil || m == atHome:
		case a.noRoute != nil:
			a.awaySince = time.Time{}
			why = fmt.Sprintf("this node waits until an address of its machine leads to join: %v; check the network "+
				"and join, or set raft-advertise and gossip-advertise", a.noRoute)
		default:
			why, err = a.askToStay(ctx, m)
		}
		if err != nil || why == "" {
			return err
		}
		a.showNotReady(health.Away.Of(why))
		if warnings.Allow("") {
			a.log.Warn("this node takes no part in a cluster yet", "why", why)
		}
		if !wait.For(ctx, cmp.Or(a.opts.Timing.JoinMax, awayPause)) {
			return ctx.Err()
		}
	}
}

// askToStay asks the cluster about a node that is not certainly at its home, and makes it a new server when the time
// has come. It returns why the node must wait, or "".
func (a *arrival) askToStay(ctx context.Context, m match) (why string, err error) {
	cfg := a.clusterConfig()
	cfg.ServerID, cfg.Join = a.identity.ServerID, slices.Concat(cfg.Join, a.recordedSeeds())
	standing, missing := a.askStanding(ctx, cfg, a.state.ClusterID())
	if a.awaySince.IsZero() {
		a.awaySince = time.Now()
	}
	// An administrator can confirm a move with etcdctl member update.
	announced := slices.ContainsFunc(standing.PeerURLs, func(url string) bool {
		return strings.HasSuffix(url, "/"+a.here.addr) && a.stored.Addr != a.here.addr && a.stored.Addr != ""
	})
	next := "It joins as a new server, without its data, after replace-after (" + a.cfg.ReplaceAfter.String() + ")"
	switch {
	case ctx.Err() != nil:
		return "", ctx.Err()
	case standing.SeenAt != "":
		next = "The cluster sees the original at " + standing.SeenAt + ": stop this copy, unless that one has just ended"
	case a.stored.Copy: // as a new server it would lock out an original that is only restarting
		next = "It has seen its original run, and never takes its place: stop it, or give it an empty data directory"
	case m == likelyHome || announced:
		return "", nil
	case missing != nil:
		next = "It can't join as a new server yet: " + missing.Error()
	case time.Since(a.awaySince) > a.cfg.ReplaceAfter: // meanwhile DNS may learn the address, or an operator confirm it
		return "", a.becomeNewServer(ctx)
	}
	if standing.Runs && !a.stored.Copy {
		a.stored.Copy = true
		err = a.dir.storeHome(a.stored)
	}
	return fmt.Sprintf("this data directory may be a copy, so the node takes no part in its cluster: %s. %s. "+
		"If the node has moved, and its former disk will never run again, `sett node move --data-dir %s --yes` "+
		"lets it go on with its data", a.doubt(), next, shellWord(a.dir.root)), err
}

// doubt says why the node is not at its home.
func (a *arrival) doubt() string {
	switch {
	case a.dir.wasKeptOut(a.identity.ServerID, a.state.ClusterID()):
		return "another process has run as the same server, and may have taken writes that this one lacks"
	case a.stored.Addr == a.here.addr:
		return "its home is " + a.stored.Name + ", and that name leads to another machine now"
	}
	return fmt.Sprintf("its home is %s, and it runs at %s", a.stored.home, a.here.asHome(home{}))
}

// becomeNewServer moves the data aside. A quorum has confirmed that it can rebuild this node.
func (a *arrival) becomeNewServer(ctx context.Context) error {
	a.log.Warn("this node is away from its home; its data is moved aside, and it comes back as a new server",
		"why", a.doubt(), "server_id", a.identity.ServerID)
	clusterID, seeds := a.state.ClusterID(), a.recordedSeeds()
	a.closeStores()
	if err := a.rebuild(ctx, clusterID); err != nil {
		return err
	}
	return a.state.SetSeeds(seeds) // the members don't know the new address, and the first node has no join
}
