package config

import (
	"errors"
	"net"
	"strings"

	"github.com/settkv/sett/internal/certs"
)

// ServesTLS reports whether the ports for clients use TLS.
func (c *Config) ServesTLS() bool { return c.Secure || c.TLS.Cert != "" }

// listenEverywhere moves the default addresses of a secure node from loopback to all interfaces.
func (l *Loaded) listenEverywhere() {
	c := &l.Config
	addrs := map[string]*string{"http-addr": &c.HTTPAddr, "raft-addr": &c.RaftAddr, "gossip-addr": &c.GossipAddr}
	for name, addr := range addrs {
		if c.Secure && l.sources[name] == defaultSource {
			_, port, _ := net.SplitHostPort(*addr) // a default is valid
			*addr, l.sources[name] = net.JoinHostPort("0.0.0.0", port), "default, from secure"
		}
	}
}

// checkSecure rejects the setting secure without a secret or with settings that split the cluster, and tls-names
// without an effect.
func (l *Loaded) checkSecure() error {
	c := &l.Config
	if c.Secure && len(c.ClusterSecrets) == 0 && c.ClusterSecretFile == "" {
		return l.conflict("secure", "needs a cluster secret: make one with `sett secret new --file cluster.secret`, "+
			"copy the file to all nodes, and set cluster-secret-file to its path")
	}
	if c.Secure && c.BootstrapExpect == 1 && len(c.Join) > 1 {
		return l.conflict("bootstrap-expect", "is 1, so each node of join could form a cluster of its own: "+
			"remove it, and form a new cluster with sett init")
	}
	if len(c.TLSNames) > 0 && withoutAuthority.holds(c) {
		return l.conflict("tls-names", "has no effect, because %s: remove it", withoutAuthority.reason)
	}
	return nil
}

var withoutAuthority = idleness{
	"the node makes its certificate only with secure and without tls-cert",
	func(c *Config) bool { return !c.Secure || c.TLS.Cert != "" },
}

// certifiedHost is the type of a name or an address in a certificate.
var certifiedHost = valueType[string]{"host", func(s string) (string, error) {
	s = strings.Trim(s, "[]")
	if !certs.CanName(s) {
		return "", errors.New("want an IP address, or a name in ASCII such as db.example.com or *.db.example.com, " +
			"without a scheme or a port")
	}
	return s, nil
}, same}
