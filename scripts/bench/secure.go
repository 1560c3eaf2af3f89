package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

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
	var sides [2]side
	for i, name := range []string{"secure", "open"} {
		dir := filepath.Join(data, name)
		if err := os.Mkdir(dir, 0o700); err != nil {
			return err
		}
		servers, err := newServers(o.sett, dir)
		if err != nil {
			return err
		}
		var urls []string
		var pids []int
		for _, s := range servers {
			if name == "secure" {
				s.url = strings.Replace(s.url, "http:", "https:", 1)
				s.args = append(s.args, "--cluster-secret-file", secret, "--tls-cert", filepath.Join(certs, "server.pem"), "--tls-key", filepath.Join(certs, "server-key.pem"))
			}
			if err := s.start(); err != nil {
				return err
			}
			defer s.kill()
			urls, pids = append(urls, s.url), append(pids, s.cmd.Process.Pid)
		}
		connect := []string{"--endpoints", strings.Join(urls, ","), "--timeout", "1m"}
		var a *access
		if name == "secure" {
			ca := filepath.Join(certs, "ca.pem")
			connect = append(connect, "--cacert", ca)
			a = &access{}
			if a.tls, err = blackbox.Trust(ca); err != nil {
				return err
			}
			a.tls.ServerName = "localhost"
			if a.token, err = run(append([]string{"auth", "enable"}, connect...)...); err != nil {
				return err
			}
			connect = append(connect, "--token", a.token)
		}
		// A lone client asks the first node. It would be faster there in the cluster whose leader that node happens to be.
		if _, err := run(append([]string{"transfer-leader", "node1"}, connect...)...); err != nil {
			return err
		}
		sides[i] = settSide(name, o, urls, pids, a)
	}
	return (comparison{o, sides}).run(ctx)
}
