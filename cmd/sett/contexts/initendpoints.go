package contexts

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/certs"
	"github.com/settkv/sett/internal/network"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
)

// hostPort returns an endpoint without its scheme.
func hostPort(endpoint string) string {
	if _, rest, isURL := strings.Cut(endpoint, "://"); isURL {
		endpoint = rest
	}
	return strings.TrimSuffix(endpoint, "/")
}

// addresses returns the endpoints of a member, with the target's scheme. The host by which join names it comes first,
// because that outlasts the machine.
func (t *InitTarget) addresses(c *FormedCluster, m kv.Member) (list []string) {
	addrs := []string{hostPort(m.HTTPAddr)}
	_, port, err := net.SplitHostPort(addrs[0])
	if d := c.Status.Discovery; err == nil && d != nil && d.Hosts[m.ID] != "" {
		addrs = slices.Compact([]string{net.JoinHostPort(d.Hosts[m.ID], port), addrs[0]})
	}
	for _, addr := range addrs {
		if addr != "" && (!network.IsLoopback(addr) || network.IsLoopback(hostPort(t.Endpoint))) {
			list = append(list, t.scheme()+"://"+addr)
		}
	}
	return list
}

// endpoints returns the target's endpoint, which this machine reaches, and then all those of the members.
func (t *InitTarget) endpoints(c *FormedCluster) []string {
	list := []string{t.Endpoint}
	for _, m := range c.Info.Members {
		for _, e := range t.addresses(c, m) {
			if !slices.Contains(list, e) {
				list = append(list, e)
			}
		}
	}
	return list
}

// oneEach returns usable without the further endpoints of a member.
func (t *InitTarget) oneEach(c *FormedCluster, usable []string) []string {
	owner, listed := map[string]string{}, map[string]bool{}
	for _, m := range c.Info.Members {
		for _, e := range t.addresses(c, m) {
			owner[e] = m.ID
			// With another port, the target is a proxy.
			if m.ID == c.Status.ID && strings.HasSuffix(t.Endpoint, e[strings.LastIndex(e, ":"):]) {
				owner[t.Endpoint] = m.ID
			}
		}
	}
	return slices.DeleteFunc(usable, func(e string) bool {
		again := listed[owner[e]]
		listed[owner[e]] = true
		return again
	})
}

// authorities returns the certificates of the secrets' authorities, and the user's own.
func (t *InitTarget) authorities() ([]byte, error) {
	text, err := certs.DerivedCA(t.Secrets)
	if err != nil || t.Given.CACert == "" {
		return text, err
	}
	own := []byte(t.Given.CACert)
	if !strings.Contains(t.Given.CACert, "-----BEGIN ") {
		own, err = input.Source(input.ReadFile).PEM(t.Given.CACert)
	}
	return append(text, own...), err
}

// verified is usable for a node with a proof. It also returns the CA certificates that an ordinary client needs, or nil
// for those of the system.
func (t *InitTarget) verified(ctx context.Context, endpoints []string) (usable []string, ca []byte, err error) {
	ca, err = t.authorities()
	if err != nil {
		return nil, nil, err
	}
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(ca)
	errs := t.probeAll(ctx, endpoints, pool)
	if cause := errs[0]; !slices.Contains(errs, nil) {
		ca, errs = nil, t.probeAll(ctx, endpoints, nil)
		if !slices.Contains(errs, nil) {
			return nil, nil, fmt.Errorf("clients can verify no node; give --cacert if the nodes have tls-cert, "+
				"or else add this name to their tls-names: %s", withoutAdvice(cause))
		}
	}
	return t.usable(endpoints, errs), ca, nil
}

// usable returns the endpoints for a context, given the errors of their probes. Those that don't respond come last. If
// only the target responds, this machine is outside the nodes' network, and they are left out.
func (t *InitTarget) usable(endpoints []string, errs []error) (list []string) {
	var silent []string
	for i, e := range endpoints {
		switch {
		case errs[i] == nil:
			list = append(list, e)
		case isUnreachable(errs[i]):
			silent = append(silent, e)
		default:
			t.Warn("the context leaves out an address; check tls-names and http-advertise there: " + withoutAdvice(errs[i]))
		}
	}
	if silent != nil && !slices.Contains(errs[1:], nil) {
		t.Warn("the context leaves out " + strings.Join(silent, ", ") + ", which this machine does not reach")
		return list
	}
	return append(list, silent...)
}

func (t *InitTarget) probeAll(ctx context.Context, endpoints []string, roots *x509.CertPool) []error {
	return wait.Each(endpoints, func(_ int, e string) error {
		trust := &tls.Config{RootCAs: roots, Certificates: t.Trust.Certificates, MinVersion: tls.VersionTLS12}
		return probe(ctx, client.Config{Endpoints: []string{e}, TLS: trust})
	})
}
