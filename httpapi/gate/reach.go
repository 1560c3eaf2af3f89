package gate

import (
	"slices"
	"strings"

	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

// CheckAccess names the readiness check of a node that listens for other machines, and rejects them.
const CheckAccess = "access"

// Reach says from where, and under which names, a node serves clients. The zero value serves all.
//
// Invariant (open only at home): the gate applies Reach to each login that has needed no token. So the rule holds for
// every operation of every front end but the probes, and from the moment at which tokens are turned off.
type Reach struct {
	// OtherMachine, if not nil, returns the error for a caller beyond loopback while requests need no token. It returns
	// nil if the caller's token admits it anyway.
	OtherMachine func(token string) error
	// AllowedHosts, if not empty, restricts the host names of all requests.
	AllowedHosts []string
	// OwnNames, if not empty, restricts the host names while requests need no token, because a web page can let its own
	// name point to the node. These names and all IP addresses are then served besides AllowedHosts.
	OwnNames []string
}

// IsLocal reports whether addr is a loopback address, or no IP address at all, as that of a Unix socket.
func IsLocal(addr string) bool {
	ip, ok := parseIP(addr)
	return !ok || ip.IsLoopback()
}

func (q *Request) isLocal() bool {
	return !q.Relayed && IsLocal(q.Remote) && (q.Proxy == "" || IsLocal(q.Proxy))
}

// check returns the error for a request that is out of reach. open is true if requests need no token.
func (r *Reach) check(q *Request, open bool) error {
	if open && r.OtherMachine != nil && !q.isLocal() {
		if err := r.OtherMachine(q.Token); err != nil {
			return err
		}
	}
	restricted := len(r.AllowedHosts) > 0 || open && len(r.OwnNames) > 0
	if q.Host == "" || !restricted || r.serves(Host(q.Host)) {
		return nil
	}
	return kv.NotApplied(kv.CodeForbidden, "this node does not serve the host name %.255q: add it to allowed-hosts",
		Host(q.Host))
}

func (r *Reach) serves(host string) bool {
	same := func(name string) bool {
		return strings.EqualFold(strings.TrimSuffix(name, "."), strings.TrimSuffix(host, "."))
	}
	if _, isIP := parseIP(host); isIP && len(r.OwnNames) > 0 {
		return true
	}
	return slices.ContainsFunc(r.OwnNames, same) || slices.ContainsFunc(r.AllowedHosts, same)
}

// Reaches reports whether the Reach admits r at this moment. It is for a front end that responds before it begins a
// call. Admit decides again.
func (g *Gate) Reaches(r Request) bool {
	b, err := g.cfg.Login(wait.Never, r.Token)
	return g.cfg.Reach.check(&r, err == nil && b.Caller() == "") == nil
}

// checkKeepsReach rejects a change that turns tokens off, if this node would then reject its caller.
func (c *Call) checkKeepsReach(change kv.AccessChange) error {
	if change.Edit == nil || change.Edit.Kind != kv.EditDisable {
		return nil
	}
	if err := c.g.cfg.Reach.check(&c.Request, true); err != nil {
		return kv.NotApplied(kv.CodeConflict, "authentication stays on, because you would be locked out: %s",
			kv.AsError(err).Msg)
	}
	return nil
}
