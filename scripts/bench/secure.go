package main

import (
	"context"
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/settkv/sett/cmd/sett/bench"
	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/procs"
)

// measureSecure compares a cluster with secret, TLS and tokens with one that has none of them.
// Both have their leader on the node that a lone client asks.
func measureSecure(ctx context.Context, o options) error {
	data, err := os.MkdirTemp("", "sett-bench")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(data) }() // an error can only leave files in the temporary directory
	secure, err := o.withTLS(ctx, store{name: "secure", path: o.sett}, data)
	if err != nil {
		return err
	}
	return withPair(ctx, [2]store{secure, {name: "open", path: o.sett}}, 3, func(p pair) error {
		if err := p[0].requireTokens(ctx); err != nil {
			return err
		}
		if err := o.prepare(ctx, p[:]...); err != nil {
			return err
		}
		for _, clients := range o.clients {
			for _, op := range []operation{put, getLinearizable} {
				if _, err := o.compare(ctx, p, bench.BareHTTP, workload{op: op, clients: clients}); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

// withTLS returns s with TLS for clients and between nodes. It keeps the certificates and the secret in dir.
func (o options) withTLS(ctx context.Context, s store, dir string) (_ store, err error) {
	s.certs = filepath.Join(dir, "certs")
	secret := filepath.Join(s.certs, "secret")
	for _, args := range [][]string{{"cert", s.certs}, {"secret", "new", "--file", secret}} {
		if _, err := procs.Run(ctx, o.sett, args...); err != nil {
			return s, err
		}
	}
	s.flags = slices.Concat(s.flags, []string{"--cluster-secret-file", secret})
	s.access.TLS, err = blackbox.Trust(filepath.Join(s.certs, "ca.pem"))
	return s, err
}

// requireTokens makes a cluster with TLS require tokens, and keeps the administrator's.
func (c *cluster) requireTokens(ctx context.Context) (err error) {
	if !c.isEtcd {
		c.access.Token, err = c.command(ctx, "auth", "enable", "--timeout", "1m")
		return err
	}
	client, err := bench.DialEtcd(c.target(bench.SharedEtcd))
	if err != nil {
		return err
	}
	defer func() { _ = client.Close() }() // all its writes have ended
	c.access.User, c.access.Token = "root", rand.Text()
	_, added := client.UserAdd(ctx, c.access.User, c.access.Token)
	_, granted := client.UserGrantRole(ctx, c.access.User, "root")
	_, enabled := client.AuthEnable(ctx)
	return errors.Join(added, granted, enabled)
}

// command runs a client command of sett on a cluster with TLS, and returns its output.
func (c *cluster) command(ctx context.Context, args ...string) (string, error) {
	cmd := procs.Command(c.path, append(args, "--endpoints", strings.Join(c.urls(), ","),
		"--cacert", filepath.Join(c.certs, "ca.pem"))...)
	if c.access.Token != "" {
		cmd.Env = append(cmd.Env, "SETT_TOKEN="+c.access.Token)
	}
	out, err := procs.Output(ctx, cmd)
	return strings.TrimSpace(out), err
}
