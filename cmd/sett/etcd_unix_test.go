//go:build unix

package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/settkv/sett/internal/certs"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/test/long"
	"github.com/settkv/sett/test/procs"
)

func freeURLs(t *testing.T, scheme string, n int) (urls []string) {
	t.Helper()
	for _, addr := range procs.Addrs(t, n) {
		urls = append(urls, fmt.Sprintf("%s://localhost:%d", scheme, procs.Port(addr)))
	}
	return urls
}

// startStandIn starts this program under the name etcd. ready waits for its message to systemd, and stop returns its log.
func startStandIn(t *testing.T, line string) (ready func(), stop func() string) {
	t.Helper()
	socket, expect := listenAsSystemd(t)
	var log bytes.Buffer
	cmd := program(t, strings.Fields(line)...)
	cmd.Args[0], cmd.Stderr = "/usr/bin/etcd", &log
	cmd.Env = append(cmd.Env, "NOTIFY_SOCKET="+socket)
	must(t, cmd.Start())
	stop = func() string {
		if cmd.ProcessState == nil {
			_ = cmd.Process.Signal(syscall.SIGTERM) // Wait reports an early end
			if err := cmd.Wait(); err != nil || t.Failed() {
				t.Errorf("%v\n%s", err, &log)
			}
		}
		return log.String()
	}
	t.Cleanup(func() { stop() })
	return func() { expect("READY=1") }, stop
}

func TestStandInServesEachClientURL(t *testing.T) {
	t.Parallel()
	dir, urls, secure := t.TempDir(), freeURLs(t, "http", 3), freeURLs(t, "https", 2)
	must(t, certs.Make(dir, []string{"localhost"}))
	ready, stop := startStandIn(t, fmt.Sprintf("-data-dir %s/data --cert-file %[1]s/server.pem --key-file %[1]s/server-key.pem --max-wals 5 "+
		"--listen-client-urls %s,%s --listen-peer-urls %s --listen-metrics-urls %s --advertise-client-urls %[2]s", dir, urls[0], strings.Join(secure, ","), urls[1], urls[2]))
	ready()
	if status, body := httpDo(t, "GET", urls[2]+"/health?exclude=NOSPACE&serializable=true", ""); status != 200 || !strings.Contains(body, `"health":"true"`) {
		t.Errorf("kubeadm's probe: %d %s", status, body)
	}
	if _, body := httpDo(t, "POST", urls[0]+"/v3/cluster/member/list", ""); !strings.Contains(body, urls[0]) {
		t.Errorf("the member list lacks %s: %s", urls[0], body)
	}
	if r := sett(t, "", nil, "members", "--endpoints", urls[0]); !strings.Contains(r.out, urls[0]) {
		t.Errorf("Sett's own API is not advertised at %s: %+v", urls[0], r)
	}
	key := strings.Repeat("k", 20000)
	sett(t, "", nil, "put", key, "v", "--endpoints", urls[0])
	for _, url := range secure {
		if r := sett(t, "", nil, "get", key, "--endpoints", url, "--cacert", filepath.Join(dir, "ca.pem")); r.out != "v" {
			t.Errorf("%s: %+v", url, r)
		}
	}
	log := stop()
	for _, line := range []string{"ready to serve client requests", "--max-wals is ignored"} {
		if strings.Count(log, line) != 1 {
			t.Errorf("want %q once in\n%s", line, log)
		}
	}
}

func TestStandInRefusals(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	must(t, os.MkdirAll(filepath.Join(dir, "member", "snap"), 0o700))
	must(t, os.WriteFile(filepath.Join(dir, "member", "snap", "db"), nil, 0o600))
	urls := freeURLs(t, "http", 2)
	for flag, want := range map[string]string{"--name=a": "has no log: give etcd's --wal-dir", "--name=a/b": "for id (from --name)", "--auto-tls": "would protect nothing"} {
		if r := sett(t, "", nil, "etcd", "--data-dir", dir, "--listen-client-urls", urls[0], "--listen-peer-urls", urls[1], flag); r.code == 0 || !strings.Contains(r.stderr, want) {
			t.Errorf("%s: %+v", flag, r)
		}
	}
	if r := sett(t, "", nil, "etcd", "--version"); !strings.HasPrefix(r.out, "etcd Version: 3.") {
		t.Errorf("%+v", r)
	}
}

// Two nodes with peer certificates form a cluster, a third joins it, and one restarts. Nodes whose certificates have another
// authority, or that have none, get neither into Raft nor into gossip.
func TestStandInClusterWithPeerCertificates(t *testing.T) {
	long.Test(t)
	t.Parallel()
	dir, clients, peers := t.TempDir(), freeURLs(t, "http", 5), freeURLs(t, "https", 5)
	for _, name := range []string{"ours", "theirs"} {
		must(t, certs.Make(filepath.Join(dir, name), []string{"localhost"}))
	}
	line := func(i int, certs, state string) string {
		s := fmt.Sprintf("--name n%d --data-dir %s/%[1]d --listen-client-urls %[3]s --advertise-client-urls %[3]s --listen-peer-urls %s --initial-cluster-state %s "+
			"--initial-cluster n0=%s,n1=%s,n%[1]d=%[4]s",
			i, dir, clients[i], peers[i], state, peers[0], peers[1])
		if certs == "" {
			return strings.ReplaceAll(s, "https:", "http:")
		}
		return s + fmt.Sprintf(" --peer-trusted-ca-file %s/ours/ca.pem --peer-cert-file %[1]s/%s/server.pem --peer-key-file %[1]s/%[2]s/server-key.pem"+
			" --peer-client-cert-file %[1]s/%[2]s/client.pem --peer-client-key-file %[1]s/%[2]s/client-key.pem", dir, certs)
	}
	ready0, stop0 := startStandIn(t, line(0, "ours", "new"))
	ready1, stop1 := startStandIn(t, line(1, "ours", "new"))
	startStandIn(t, line(3, "theirs", "existing"))
	startStandIn(t, line(4, "", "existing"))
	ready0()
	ready1()
	sett(t, "", nil, "put", "k", "v", "--endpoints", clients[0])
	ready2, _ := startStandIn(t, line(2, "ours", "existing"))
	ready2()
	for ctx := t.Context(); ; wait.For(ctx, 20*time.Millisecond) { // n2 must vote before n0 may stop
		if _, body := httpDo(t, "POST", clients[0]+"/v3/cluster/member/list", ""); strings.Contains(body, `"n2"`) && !strings.Contains(body, "isLearner") {
			break
		}
	}
	stop1()
	ready1, stop1 = startStandIn(t, line(1, "ours", "new"))
	ready1()
	for _, url := range clients[:3] {
		if r := sett(t, "", nil, "get", "k", "--endpoints", url); r.out != "v" {
			t.Errorf("%s: %+v", url, r)
		}
	}
	if log := stop0(); !strings.Contains(log, `"node":"n2"`) || strings.Contains(log, `"n3"`) || strings.Contains(log, `"n4"`) {
		t.Errorf("want n2, and neither n3 nor n4, in\n%s", log)
	}
	// Tools that check the health of all members must still find one that is down.
	stop1()
	ready1, _ = startStandIn(t, line(1, "ours", "new"))
	ready1()
	if _, body := httpDo(t, "POST", clients[1]+"/v3/cluster/member/list", ""); !strings.Contains(body, clients[0]) {
		t.Errorf("the member list lacks %s: %s", clients[0], body)
	}
}

func TestStandInWithDataIgnoresStaleFlags(t *testing.T) {
	long.Test(t)
	t.Parallel()
	urls := freeURLs(t, "http", 3)
	peer := strings.Replace(urls[1], "localhost", "127.0.0.1", 1)
	common := fmt.Sprintf("--data-dir %s --listen-client-urls %s --listen-peer-urls %s,%s ", t.TempDir(), urls[0], urls[2], peer)
	stale := common + "--name other --initial-cluster-token new --initial-cluster a=" + strings.Replace(peer, "http", "https", 1)
	if r := sett(t, "", nil, strings.Fields("etcd "+stale)...); r.code == 0 || !strings.Contains(r.stderr, "must both be http") {
		t.Fatalf("the first start with a wrong list: %+v", r)
	}
	ready, stop := startStandIn(t, common+"--name one --initial-advertise-peer-urls "+peer)
	ready()
	sett(t, "", nil, "put", "k", "v", "--endpoints", urls[0])
	stop()
	ready, stop = startStandIn(t, stale)
	ready()
	if r := sett(t, "", nil, "get", "k", "--endpoints", urls[0]); r.out != "v" {
		t.Errorf("%+v", r)
	}
	if _, body := httpDo(t, "POST", urls[0]+"/v3/cluster/member/list", ""); !strings.Contains(body, `"one"`) || !strings.Contains(body, peer) {
		t.Errorf("the member list lacks the stored name or %s: %s", peer, body)
	}
	if log := stop(); !strings.Contains(log, "keeps the name") || !strings.Contains(log, "has no member") {
		t.Errorf("the log does not name the ignored flags:\n%s", log)
	}
}

// The founder loses its data while the others are down. It lists them, so it forms no cluster meanwhile.
func TestStandInFounderRejoinsByItself(t *testing.T) {
	long.Test(t)
	t.Parallel()
	dir, clients, peers := t.TempDir(), freeURLs(t, "http", 3), freeURLs(t, "http", 3)
	start := func(i int, state string) (ready func(), stop func() string) {
		const line = "--name n%d --data-dir %s/%[1]d --listen-client-urls %[3]s --listen-peer-urls %s " +
			"--initial-cluster-state %s --initial-cluster n0=%s,n%[1]d=%[4]s"
		return startStandIn(t, fmt.Sprintf(line, i, dir, clients[i], peers[i], state, peers[0]))
	}
	ready0, stop0 := start(0, "new")
	ready1, stop1 := start(1, "existing")
	ready2, stop2 := start(2, "existing")
	ready0()
	ready1()
	ready2()
	for ctx := t.Context(); ; wait.For(ctx, 20*time.Millisecond) {
		_, body := httpDo(t, "POST", clients[0]+"/v3/cluster/member/list", "")
		if !strings.Contains(body, "isLearner") {
			break
		}
	}
	sett(t, "", nil, "put", "k", "v", "--endpoints", clients[0])
	stop0()
	stop1()
	stop2()
	must(t, os.RemoveAll(filepath.Join(dir, "0")))
	const founder = "--name n0 --data-dir %s/0 --listen-client-urls %s --listen-peer-urls %s " +
		"--initial-cluster n0=%[3]s,n1=%s,n2=%s"
	ready0, _ = startStandIn(t, fmt.Sprintf(founder, dir, clients[0], peers[0], peers[1], peers[2]))
	start(1, "existing")
	start(2, "existing")
	ready0()
	if r := sett(t, "", nil, "get", "k", "--endpoints", clients[0]); r.out != "v" {
		t.Errorf("%+v", r)
	}
}
