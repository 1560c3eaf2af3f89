package main

import (
	"bufio"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/settkv/sett/internal/certs"
)

// serveNode starts a cluster of one, and returns its process and its HTTP address. It doesn't wait until the node is ready.
func serveNode(t *testing.T, dir string, args ...string) (node *exec.Cmd, addr string) {
	t.Helper()
	node = program(t, append([]string{"serve", "--data-dir", filepath.Join(dir, "data"), "--bootstrap-expect", "1", "--http-addr", "127.0.0.1:0", "--log-format", "json",
		"--raft-addr", "127.0.0.1:0", "--gossip-addr", "127.0.0.1:0"}, args...)...)
	pipe, err := node.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := node.Start(); err != nil {
		t.Fatal(err)
	}
	var log strings.Builder
	started := make(chan string, 1) // closed at the end of the log
	go func() {
		defer close(started)
		for lines := bufio.NewScanner(pipe); lines.Scan(); {
			log.WriteString(lines.Text() + "\n")
			var line struct{ Msg, HTTP string }
			if json.Unmarshal(lines.Bytes(), &line) == nil && line.Msg == "node started" {
				started <- line.HTTP
			}
		}
	}()
	t.Cleanup(func() {
		_ = node.Process.Signal(syscall.SIGTERM)
		<-started
		if err := node.Wait(); err != nil || t.Failed() {
			t.Errorf("%v\n%s", err, log.String())
		}
	})
	if addr = <-started; addr == "" {
		t.Fatal("the node did not start")
	}
	return node, addr
}

// A node serves TLS, wants certificates of clients, and takes new certificates without a restart.
func TestServeTLS(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file := func(name string) string { return filepath.Join(dir, "certs", name) }
	must(t, certs.Make(file(""), []string{"elsewhere.example.com"}))
	node, addr := serveNode(t, dir, "--tls-cert", file("server.pem"), "--tls-key", file("server-key.pem"), "--tls-client-ca", file("ca.pem"))
	run := func(args ...string) (string, error) {
		c := program(t, append(args, "--endpoints", "https://"+addr)...)
		c.Env = append(c.Env, "SETT_CACERT="+file("ca.pem"), "SETT_TIMEOUT=2s")
		out, err := c.CombinedOutput()
		return string(out), err
	}
	await := func(what string, args ...string) {
		t.Helper()
		for deadline := time.Now().Add(30 * time.Second); ; {
			out, err := run(args...)
			if strings.Contains(out, what) {
				return
			}
			if time.Now().After(deadline) {
				t.Fatalf("%v: %v %s, want %q", args, err, out, what)
			}
		}
	}
	with := []string{"--cert", file("client.pem"), "--key", file("client-key.pem")}
	await("cannot validate certificate for 127.0.0.1", append([]string{"health"}, with...)...)
	mustRun(t, "", nil, "cert "+file(""))
	if err := node.Process.Signal(syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	await("ready", append([]string{"health"}, with...)...)
	await("certificate required: use a valid client certificate", "put", "k", "v")
	if r := sett(t, "", nil, "get", "k", "--endpoints", "http://"+addr); !strings.Contains(r.stderr, "https://") {
		t.Errorf("plain text: %+v", r)
	}
	if out, err := run(append([]string{"put", "k", "v", "--timeout", "1m"}, with...)...); err != nil {
		t.Errorf("put: %v %s", err, out)
	}
	if _, err := exec.LookPath("curl"); err != nil {
		return
	}
	out, err := exec.Command("curl", "-sS", "--http2", "-o", os.DevNull, "-w", "%{http_version}", "--cacert", file("ca.pem"), "--cert", file("client.pem"),
		"--key", file("client-key.pem"), "https://"+addr+"/v1/kv/k").CombinedOutput()
	if err != nil || string(out) != "2" {
		t.Errorf("HTTP/2: %v %s", err, out)
	}
}
