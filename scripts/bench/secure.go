package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/settkv/sett/internal/cli/bench"
	"github.com/settkv/sett/internal/testing/blackbox"
)

// measureSecure compares a cluster with secret, TLS and tokens with one that has none of them.
func measureSecure(ctx context.Context, o options) error {
	data, err := os.MkdirTemp("", "sett-bench")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(data) }() // an error can only leave files in the temporary directory
	certs, secret := filepath.Join(data, "certs"), filepath.Join(data, "secret")
	run := func(args ...string) (string, error) {
		cmd := exec.CommandContext(ctx, o.sett, args...)
		out, err := cmd.CombinedOutput()
		if err != nil {
			err = fmt.Errorf("sett %s: %w: %s", strings.Join(args, " "), err, out)
		}
		return string(bytes.TrimSpace(out)), err
	}
	for _, args := range [][]string{{"cert", certs}, {"secret", "new", "--file", secret}} {
		if _, err := run(args...); err != nil {
			return err
		}
	}
	ca := filepath.Join(certs, "ca.pem")
	secure := store{name: "secure", path: o.sett, flags: []string{
		"--cluster-secret-file", secret, "--tls-cert", filepath.Join(certs, "server.pem"), "--tls-key", filepath.Join(certs, "server-key.pem"),
	}}
	if secure.access.TLS, err = blackbox.Trust(ca); err != nil {
		return err
	}
	return withPair(ctx, [2]store{secure, {name: "open", path: o.sett}}, 3, func(p pair) error {
		if p[0].access.Token, err = run("auth", "enable", "--endpoints", strings.Join(p[0].urls(), ","), "--timeout", "1m", "--cacert", ca); err != nil {
			return err
		}
		if err := o.prepare(ctx, p); err != nil {
			return err
		}
		for _, clients := range o.clients {
			for _, op := range []operation{put, getLinearizable} {
				work := workload{op: op, clients: clients}
				if _, err := alternate(ctx, work.String(), o.rounds, mapped(p[:], func(c *cluster) side { return o.side(c.series(bench.BareHTTP, work)) })); err != nil {
					return err
				}
			}
		}
		return nil
	})
}
