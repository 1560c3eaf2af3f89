package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/settkv/sett/internal/cli/bench"
	"github.com/settkv/sett/internal/testing/blackbox"
	"github.com/settkv/sett/internal/testing/procs"
)

// server is a process of Sett or etcd that can be killed and started again.
type server struct {
	path string
	args []string
	dir  string // of its data
	log  string
	url  string // of Sett's HTTP API
	etcd string // URL of etcd's API
	cmd  *exec.Cmd
}

func (s *server) start() error {
	log, err := os.OpenFile(s.log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer func() { _ = log.Close() }() // the process has its own copy
	s.cmd = exec.Command(s.path, s.args...)
	s.cmd.Stdout, s.cmd.Stderr = log, log
	s.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // Ctrl-C must reach only this program
	return s.cmd.Start()
}

// confine makes the next starts of s happen in a control group with so much memory. The group is below that of the run, which
// is named after the parent of s.dir.
func (s *server) confine(mebibytes int) error {
	run := procs.CgroupOf(filepath.Dir(s.dir))
	if err := run.Create(); err != nil && !errors.Is(err, os.ErrExist) {
		return fmt.Errorf("make a control group, which needs root: %w", err)
	}
	group := filepath.Join(string(run), filepath.Base(s.dir))
	if err := os.Mkdir(group, 0o755); err != nil {
		return err
	}
	// A node reads its limit at its start, so it must begin in the group.
	s.path, s.args = "sh", append([]string{"-c", `echo $$ >"$0/cgroup.procs" && exec "$@"`, group, s.path}, s.args...)
	return procs.Cgroup(group).Limit(mebibytes << 20)
}

func (s *server) kill() {
	_ = s.cmd.Process.Kill() // an error means that it has ended already
	_ = s.cmd.Wait()         // the error reports the kill
}

// store describes how to run Sett or etcd.
type store struct {
	name, path string
	isEtcd     bool
	flags      []string
	memoryMiB  int // of each node's control group; 0 for none
	// access has the TLS settings and the token that clients need.
	access bench.Target
}

// cluster is a store that runs on loopback.
type cluster struct {
	store
	data    string
	servers []*server
}

// start starts a new cluster and waits until each node responds to a linearizable read.
func (s store) start(ctx context.Context, nodes int) (_ *cluster, err error) {
	c := &cluster{store: s}
	if c.data, err = os.MkdirTemp("", "sett-bench"); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			c.stop()
		}
	}()
	servers, err := c.newServers(nodes)
	if err != nil {
		return nil, err
	}
	for _, server := range servers {
		if s.memoryMiB > 0 {
			if err := server.confine(s.memoryMiB); err != nil {
				return nil, err
			}
		}
		if err := server.start(); err != nil {
			return nil, fmt.Errorf("start %s (make bench or make bench-etcd builds it): %w", s.path, err)
		}
		c.servers = append(c.servers, server)
	}
	return c, c.awaitReady(ctx)
}

func (c *cluster) awaitReady(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for _, server := range c.servers {
		t := c.target(bench.HTTP)
		t.Endpoints, t.Timeout = []string{c.endpoint(server, t.API)}, time.Second
		if err := blackbox.Await(ctx, c.name+" is ready", func(ctx context.Context) error { return bench.Check(ctx, t, bench.Load{}) }); err != nil {
			log, _ := os.ReadFile(server.log) // the error is reported without it otherwise
			return fmt.Errorf("%w\n%s", err, log)
		}
	}
	return nil
}

func (c *cluster) newServers(nodes int) ([]*server, error) {
	const httpPort, etcdPort, peerPort, gossipPort, portsOfNode = 0, 1, 2, 3, 4
	ports, err := procs.FreePorts(portsOfNode * nodes)
	if err != nil {
		return nil, err
	}
	address := func(node, kind int) string { return "127.0.0.1:" + strconv.Itoa(ports[node*portsOfNode+kind]) }
	name := func(node int) string { return "node" + strconv.Itoa(node+1) }
	scheme := "http://"
	if c.access.TLS != nil {
		scheme = "https://"
	}
	var gossip, peers []string
	for i := range nodes {
		gossip, peers = append(gossip, address(i, gossipPort)), append(peers, name(i)+"=http://"+address(i, peerPort))
	}
	servers := make([]*server, nodes)
	for i := range servers {
		dir := filepath.Join(c.data, name(i))
		s := &server{path: c.path, dir: dir, log: dir + ".log", url: scheme + address(i, httpPort), etcd: scheme + address(i, etcdPort)}
		s.args = []string{
			"serve", "--id", name(i), "--data-dir", dir, "--bootstrap-expect", strconv.Itoa(nodes), "--join", strings.Join(gossip, ","),
			"--http-addr", address(i, httpPort), "--etcd-addr", address(i, etcdPort), "--raft-addr", address(i, peerPort), "--gossip-addr", gossip[i],
		}
		if c.isEtcd {
			s.args = []string{"-name", name(i), "-data-dir", dir, "-initial-cluster", strings.Join(peers, ","), "-client", s.etcd, "-peer", "http://" + address(i, peerPort)}
		}
		s.args = append(s.args, c.flags...)
		servers[i] = s
	}
	return servers, nil
}

// stop kills the nodes and removes their data. An error can only leave temporary files.
func (c *cluster) stop() {
	for _, s := range c.servers {
		s.kill()
		for _, name := range []string{"raft", "state"} { // in memory mode, links to directories in memory
			if target, err := os.Readlink(filepath.Join(s.dir, name)); err == nil {
				_ = os.RemoveAll(target)
			}
		}
	}
	_ = procs.CgroupOf(c.data).Remove()
	_ = os.RemoveAll(c.data)
}

func (c *cluster) pids() []int {
	return mapped(c.servers, func(s *server) int { return s.cmd.Process.Pid })
}

func (c *cluster) urls() []string { return c.target(bench.HTTP).Endpoints }

func (c *cluster) endpoint(s *server, api bench.API) string {
	if c.isEtcd || api.IsEtcd() {
		return s.etcd
	}
	return s.url
}

// target returns the way to c through api. For etcd, its Go client stands in for Sett's APIs: with shared connections for
// Sett's Go client, and with a connection for each client for HTTP.
func (c *cluster) target(api bench.API) bench.Target {
	t := c.access
	switch {
	case !c.isEtcd || api.IsEtcd():
		t.API = api
	case api == bench.Go:
		t.API = bench.SharedEtcd
	default:
		t.API = bench.Etcd
	}
	t.Endpoints = mapped(c.servers, func(s *server) string { return c.endpoint(s, api) })
	return t
}

// sortLeaderFirst moves the leader to the front of c.servers. A lone client asks the first node, and is faster at the leader.
func (c *cluster) sortLeaderFirst(ctx context.Context) error {
	client, err := bench.DialEtcd(c.target(bench.SharedEtcd))
	if err != nil {
		return err
	}
	defer func() { _ = client.Close() }() // it has only read
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	return blackbox.Await(ctx, c.name+" has a leader", func(ctx context.Context) error {
		i := slices.IndexFunc(c.servers, func(s *server) bool { return leads(ctx, client, s) })
		if i < 0 {
			return errors.New("no node leads")
		}
		c.servers[0], c.servers[i] = c.servers[i], c.servers[0]
		return nil
	})
}

func leads(ctx context.Context, client *clientv3.Client, s *server) bool {
	status, err := client.Status(ctx, s.etcd)
	return err == nil && status.Leader == status.Header.MemberId
}

// pair has the two clusters of a comparison. Ratios are the first by the second.
type pair [2]*cluster

// withPair calls measure with a new cluster of each store.
func withPair(ctx context.Context, stores [2]store, nodes int, measure func(pair) error) error {
	var p pair
	for i, s := range stores {
		c, err := s.start(ctx, nodes)
		if err != nil {
			return err
		}
		defer c.stop()
		p[i] = c
	}
	return measure(p)
}

func mapped[T, U any](list []T, f func(T) U) []U {
	out := make([]U, len(list))
	for i, v := range list {
		out[i] = f(v)
	}
	return out
}
