package node

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"os"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv/input"
)

// reloadInterval is the interval at which the files of the certificates are compared with those in use.
const reloadInterval = 10 * time.Second

// clientTLS has the TLS settings for clients. They follow their files, and open connections keep theirs.
type clientTLS struct {
	cfg config.TLS
	// suites, names and hosts are the lists of config.Config for TLS.
	suites       []uint16
	names, hosts []string
	log          *slog.Logger
	now          atomic.Pointer[tls.Config]
	clientCAs    atomic.Pointer[[]*x509.Certificate]
	unusable     atomic.Bool // the last reload has failed
	wake         chan struct{}
	seen         [4]os.FileInfo // of the files in use
	derived      *derivedTLS    // nil without a cluster secret
}

// openClientTLS returns nil if clients don't use TLS.
func openClientTLS(cfg *config.Config, secrets [][]byte, now func() time.Time, log *slog.Logger) (*clientTLS, error) {
	if !cfg.ServesTLS() {
		return nil, nil
	}
	c := &clientTLS{cfg: cfg.TLS, suites: cfg.TLSCipherSuites, names: cfg.TLSClientNames, hosts: cfg.TLSClientHosts, log: log, wake: make(chan struct{}, 1)}
	var err error
	if len(secrets) > 0 || cfg.Secure {
		c.derived, err = newDerivedTLS(cfg, secrets, now, log)
		if err != nil {
			return nil, err
		}
	}
	_, err = c.reload()
	return c, err
}

// CheckClientTLS returns the error with which Open would reject the TLS files for clients.
func CheckClientTLS(cfg *config.Config) error {
	if !cfg.ServesTLS() {
		return nil
	}
	_, err := (&clientTLS{cfg: cfg.TLS, log: slog.New(slog.DiscardHandler)}).reload()
	return err
}

// server returns the settings for a listener.
func (c *clientTLS) server() *tls.Config {
	if c == nil {
		return nil
	}
	return &tls.Config{
		MinVersion:         c.cfg.MinVersion,
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return c.now.Load(), nil },
	}
}

// reload reads the files if they have changed. After an error the former certificates stay in use.
func (c *clientTLS) reload() (changed bool, err error) {
	seen := c.seen
	changed = c.now.Load() == nil
	for i, path := range []string{c.cfg.Cert, c.cfg.Key, c.cfg.ClientCA, c.cfg.CRL} {
		if path == "" || path == input.Stdin {
			continue
		}
		info, err := os.Stat(path)
		if err != nil {
			return false, fmt.Errorf("read the TLS files: %w", err)
		}
		old := c.seen[i]
		changed = changed || old == nil || !os.SameFile(old, info) || !old.ModTime().Equal(info.ModTime()) || old.Size() != info.Size()
		seen[i] = info
	}
	if !changed {
		return false, nil
	}
	next := &tls.Config{
		MinVersion: c.cfg.MinVersion, MaxVersion: c.cfg.MaxVersion, CipherSuites: c.suites,
		NextProtos: []string{"h2", "http/1.1"},
	}
	if c.derived != nil {
		next.GetCertificate = c.derived.certificate
	}
	if err := c.readOwn(next); err != nil {
		return false, err
	}
	if err := c.verifyClients(next); err != nil {
		return false, err
	}
	c.clientCAs.Store(new(input.Certificates(c.cfg.ClientCA)))
	c.seen = seen
	c.now.Store(next)
	return true, nil
}

// readOwn gives next the certificate of tls-cert, if that is set.
func (c *clientTLS) readOwn(next *tls.Config) error {
	if c.cfg.Cert == "" {
		return nil
	}
	cert, err := input.KeyPair(c.cfg.Cert, c.cfg.Key)
	if err != nil {
		return fmt.Errorf("tls-cert %s with tls-key %s: %w", c.cfg.Cert, c.cfg.Key, err)
	}
	next.Certificates = []tls.Certificate{cert}
	return nil
}

// verifyClients makes next require and check the certificates of clients, if there are authorities for them.
func (c *clientTLS) verifyClients(next *tls.Config) (err error) {
	if c.cfg.ClientCA == "" {
		return nil
	}
	if next.ClientCAs, err = input.CertPool(c.cfg.ClientCA); err != nil {
		return fmt.Errorf("tls-client-ca: %w", err)
	}
	revoked, err := input.ReadRevoked(c.cfg.CRL)
	if err != nil {
		return fmt.Errorf("tls-client-crl: %w", err)
	}
	next.ClientAuth = tls.RequireAndVerifyClientCert
	next.VerifyConnection = func(s tls.ConnectionState) error { // it also runs for a resumed session
		return cmp.Or(revoked.Check(s.PeerCertificates), input.CheckNames(s.PeerCertificates[0], c.names, c.hosts))
	}
	return nil
}

// probeServer returns the settings for probe-addr, which speaks only HTTP/1.1.
func (c *clientTLS) probeServer() *tls.Config {
	cfg := c.server()
	cfg.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) {
		now := c.now.Load().Clone()
		now.NextProtos = []string{"http/1.1"}
		return now, nil
	}
	return cfg
}

// follow reloads the files and the machine's addresses when they change, until ctx ends.
func (c *clientTLS) follow(ctx context.Context) {
	tick := time.NewTicker(reloadInterval)
	defer tick.Stop()
	var last string
	for {
		select {
		case <-tick.C:
		case <-c.wake:
		case <-ctx.Done():
			return
		}
		c.derived.updateNames()
		changed, err := c.reload()
		c.unusable.Store(err != nil)
		text := ""
		switch {
		case err != nil:
			if text = err.Error(); text != last {
				c.log.Warn("the new certificates are unusable; the previous ones stay in use", "error", err)
			}
		case changed:
			c.log.Info("new certificates for clients are in use", "file", c.cfg.Cert)
		}
		last = text
	}
}

// Reload opens the audit log again, and makes the node read the TLS files for clients if they have changed.
func (n *Node) Reload() {
	n.logErr("rotate the audit log", n.audit.open())
	if n.clientTLS != nil {
		wait.Signal(n.clientTLS.wake)
	}
}
