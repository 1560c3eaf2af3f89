package main

import (
	"context"
	"os"
	"path/filepath"
	"strings"

	"github.com/settkv/sett/internal/cli/bench"
	"github.com/settkv/sett/internal/testing/blackbox"
	"github.com/settkv/sett/internal/testing/procs"
)

// measureSecure compares a cluster with secret, TLS and tokens with one that has none of them.
func measureSecure(ctx context.Context, o options) error {
	data, err := os.MkdirTemp("", "sett-bench")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(data) }() // an error can only leave files in the temporary directory
	certs, secret := filepath.Join(data, "certs"), filepath.Join(data, "secret")
	for _, args := range [][]string{{"cert", certs}, {"secret", "new", "--file", secret}} {
		if _, err := procs.Run(ctx, o.sett, args...); err != nil {
			return err
		}
	}
	ca := filepath.Join(certs, "ca.pem")
	secure := store{name: "secure", path: o.sett, certs: certs, flags: []string{"--cluster-secret-file", secret}}
	if secure.access.TLS, err = blackbox.Trust(ca); err != nil {
		return err
	}
	return withPair(ctx, [2]store{secure, {name: "open", path: o.sett}}, 3, func(p pair) error {
		if p[0].access.Token, err = procs.Run(ctx, o.sett, "auth", "enable", "--endpoints", strings.Join(p[0].urls(), ","), "--timeout", "1m", "--cacert", ca); err != nil {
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
