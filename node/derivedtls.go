package node

import (
	"crypto/tls"
	"log/slog"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/certs"
	"github.com/settkv/sett/internal/network"
)

// derivedTLS has the certificates for clients that the node makes from its cluster secrets.
type derivedTLS struct {
	issuer     *certs.Issuer
	onlyProof  bool     // tls-cert serves all other clients
	configured []string // the hosts in the settings
	machine    func() []string
	now        func() time.Time
	log        *slog.Logger
}

func newDerivedTLS(cfg *config.Config, secrets [][]byte, now func() time.Time, log *slog.Logger) (*derivedTLS, error) {
	issuer, err := certs.NewIssuer(secrets)
	if err != nil {
		return nil, err
	}
	if now == nil {
		now = time.Now
	}
	d := &derivedTLS{
		issuer: issuer, onlyProof: cfg.TLS.Cert != "", configured: configuredHosts(cfg), machine: certs.MachineHosts,
		now: now, log: log,
	}
	d.updateNames()
	return d, nil
}

// certificate implements tls.Config.GetCertificate.
func (d *derivedTLS) certificate(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	switch {
	case hello.ServerName == certs.ProofName:
		return d.issuer.Proof(), nil
	case d.onlyProof:
		return nil, nil //nolint:nilnil // crypto/tls then takes tls-cert
	}
	return d.issuer.Certificate(d.now())
}

// updateNames makes the certificate follow the machine's name and addresses. d may be nil.
func (d *derivedTLS) updateNames() {
	if d == nil || d.onlyProof {
		return
	}
	if names, changed := d.issuer.SetNames(slices.Concat(d.configured, d.machine())); changed {
		d.log.Info("the certificate for clients has these names; tls-names adds more",
			"names", strings.Join(names, ","))
	}
}

// configuredHosts returns the hosts in cfg by which a client may reach the node. They include all hosts of join: behind
// NAT, or before DNS has its name, a node can't tell which one it is. That gives it no more power, because every node
// has the authority's key.
func configuredHosts(cfg *config.Config) []string {
	hosts := append([]string{"localhost", "127.0.0.1", "::1", cfg.ID}, cfg.TLSNames...)
	for _, addr := range []string{
		cfg.HTTPAddr, cfg.EtcdAddr, cfg.ProbeAddr,
		cfg.HTTPAdvertise, cfg.EtcdAdvertise, cfg.RaftAdvertise, cfg.GossipAdvertise,
	} {
		if host, _, err := net.SplitHostPort(addr); err == nil {
			hosts = append(hosts, host)
		}
	}
	for _, addr := range cfg.Join {
		if at, err := network.ParseAddress(addr); err == nil {
			hosts = append(hosts, at.Host)
		}
	}
	return hosts
}
