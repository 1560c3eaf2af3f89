package node

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"os"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/base/input"
)

// reloadInterval is the interval at which the files of the certificates are compared with those in use.
const reloadInterval = 10 * time.Second

// clientTLS has the TLS settings for clients. They follow their files, and open connections keep theirs.
type clientTLS struct {
	cfg  config.TLS
	log  *slog.Logger
	now  atomic.Pointer[tls.Config]
	wake chan struct{}
	seen [3]os.FileInfo // of the files in use
}

// openClientTLS returns nil if clients don't use TLS.
func openClientTLS(cfg config.TLS, log *slog.Logger) (*clientTLS, error) {
	if cfg.Cert == "" {
		return nil, nil
	}
	c := &clientTLS{cfg: cfg, log: log, wake: make(chan struct{}, 1)}
	_, err := c.reload()
	return c, err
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
	for i, path := range []string{c.cfg.Cert, c.cfg.Key, c.cfg.ClientCA} {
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
	cert, err := input.KeyPair(c.cfg.Cert, c.cfg.Key)
	if err != nil {
		return false, fmt.Errorf("tls-cert %s with tls-key %s: %w", c.cfg.Cert, c.cfg.Key, err)
	}
	next := &tls.Config{Certificates: []tls.Certificate{cert}, MinVersion: c.cfg.MinVersion, NextProtos: []string{"h2", "http/1.1"}}
	if c.cfg.ClientCA != "" {
		if next.ClientCAs, err = input.CertPool(c.cfg.ClientCA); err != nil {
			return false, fmt.Errorf("tls-client-ca: %w", err)
		}
		next.ClientAuth = tls.RequireAndVerifyClientCert
	}
	if until := time.Until(cert.Leaf.NotAfter); until < 0 {
		c.log.Warn("the certificate for clients has expired; clients will reject it", "file", c.cfg.Cert, "expired", cert.Leaf.NotAfter)
	}
	c.seen = seen
	c.now.Store(next)
	return true, nil
}

// follow reloads the files when they change, until ctx ends.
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
		changed, err := c.reload()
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
	if n.clientTLS == nil {
		return
	}
	select {
	case n.clientTLS.wake <- struct{}{}:
	default:
	}
}
