package node

import (
	"net"
	"os"
	"slices"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/httpapi/gate"
	"github.com/settkv/sett/internal/health"
	"github.com/settkv/sett/internal/network"
	"github.com/settkv/sett/kv"
)

const onlyLocal = "without tokens, this node serves only its own machine, at a loopback address. " +
	"Require tokens (run sett auth enable --store on that machine, or set secure), " +
	"or set insecure to let everybody who reaches the node read and change all data"

// reach returns the rules by which the gate keeps other machines and web pages out.
func (n *Node) reach() (r gate.Reach) {
	if n.guardsAddresses() {
		r.OtherMachine = n.rejectOtherMachine
	}
	if slices.Contains(n.cfg.AllowedHosts, config.AllHosts) {
		return r
	}
	r.AllowedHosts = n.cfg.AllowedHosts
	// With TLS, a browser checks the name against the certificate.
	if !n.opts.EtcdHosts && (!n.cfg.ServesTLS() || len(r.AllowedHosts) > 0) {
		r.OwnNames = n.ownNames()
	}
	return r
}

// guardsAddresses reports whether the node must reject other machines while requests need no token.
func (n *Node) guardsAddresses() bool {
	return !n.cfg.Insecure && !n.cfg.Secure && n.cfg.TLS.ClientCA == ""
}

// needsTokens reports whether this node serves no client without a token.
func (n *Node) needsTokens() bool { return n.cfg.Secure || n.fsm.Access().Enabled() }

// rejectOtherMachine implements gate.Reach.OtherMachine. It admits only the holder of the cluster secret.
func (n *Node) rejectOtherMachine(token string) error {
	if slices.Contains(n.recovery, kv.HashToken(token)) {
		return nil
	}
	// A node that is behind may yet learn that its cluster requires tokens, so clients must retry.
	behind := func(c kv.Check) bool { return c.Name == "caught-up" && !c.OK }
	if slices.ContainsFunc(n.Replica().Ready(), behind) {
		return kv.NotApplied(kv.CodeNotReady, "this node has not caught up with a cluster yet; %s", onlyLocal)
	}
	return kv.NotApplied(kv.CodeForbidden, onlyLocal)
}

// ownNames returns the host names that the operator has given to this node and to its cluster's members.
func (n *Node) ownNames() []string {
	machine, _ := os.Hostname() // without it, the other names remain
	names := append(configuredHosts(&n.cfg), machine)
	if a, err := network.ParseAddress(n.opts.ClientURL); err == nil {
		names = append(names, a.Host)
	}
	return slices.DeleteFunc(names, func(name string) bool { return name == "" })
}

// exposedPort returns the setting and the address of a port for clients on which the node rejects other machines while
// requests need no token, or "" if it has none.
func (n *Node) exposedPort(ports listeners) string {
	beyondLoopback := func(l net.Listener) bool { return l != nil && !gate.IsLocal(l.Addr().String()) }
	switch {
	case !n.guardsAddresses():
	case beyondLoopback(ports.http):
		return "http-addr " + n.cfg.HTTPAddr
	case beyondLoopback(ports.etcd):
		return "etcd-addr " + n.cfg.EtcdAddr
	}
	return ""
}

// accessCheck returns a failed check while the node listens for other machines and rejects them, and otherwise none.
func (n *Node) accessCheck() []kv.Check {
	if n.exposed == "" || n.needsTokens() {
		return nil
	}
	return []kv.Check{health.Exposed.Of(n.exposed, onlyLocal)}
}

// Ready returns the checks of /readyz.
func (n *Node) Ready() []kv.Check { return n.served().Ready() }
