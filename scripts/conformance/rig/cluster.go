package rig

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	procs "github.com/settkv/sett/scripts/conformance/rig/_procs"
)

// Program returns the path of the server.
func Program(t *testing.T) string {
	t.Helper()
	path := os.Getenv("CONFORMANCE_SERVER")
	if path == "" {
		t.Fatal("CONFORMANCE_SERVER is not set; run make conformance")
	}
	return path
}

// Host returns an address on loopback that no other test uses, so that any port is free there.
func Host() string {
	return fmt.Sprintf("127.%d.%d.%d", 1+rand.N(254), rand.N(256), 1+rand.N(254))
}

// Cluster is a set of servers that began empty.
type Cluster struct {
	// Endpoints has the client URL of each member.
	Endpoints []string
	Client    *clientv3.Client

	t         *testing.T
	env       []string
	flags     [][]string
	processes []*Process
}

// Start starts a cluster of n members, and waits until each serves. env has their variables, each as NAME=VALUE.
func Start(t *testing.T, n int, env ...string) *Cluster {
	t.Helper()
	c := &Cluster{t: t, env: env, processes: make([]*Process, n)}
	var members []string
	for i := range n {
		host, name := Host(), fmt.Sprint("n", i)
		client, peer := "http://"+host+":12379", "http://"+host+":12380"
		c.Endpoints, members = append(c.Endpoints, client), append(members, name+"="+peer)
		c.flags = append(c.flags, []string{
			"--name", name, "--data-dir", t.TempDir(), "--listen-client-urls", client, "--advertise-client-urls", client,
			"--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--watch-progress-notify-interval", "1s",
		})
	}
	for i := range n {
		c.flags[i] = append(c.flags[i], "--initial-cluster", strings.Join(members, ","))
		c.Spawn(i)
	}
	for i := range n {
		c.AwaitReady(i)
	}
	var err error
	c.Client, err = clientv3.New(c.Config())
	Must(t, err)
	t.Cleanup(func() { _ = c.Client.Close() })
	return c
}

// Config returns the configuration of a client of all members.
func (c *Cluster) Config() clientv3.Config {
	return clientv3.Config{Endpoints: c.Endpoints, Logger: zap.NewNop()}
}

// Spawn starts member i, which must not be running. It does not wait until the member serves.
func (c *Cluster) Spawn(i int) {
	cmd := procs.Command(Program(c.t), c.flags[i]...)
	cmd.Env = append(cmd.Env, c.env...)
	c.processes[i] = Spawn(c.t, cmd)
}

// AwaitReady waits until member i has logged that it serves.
func (c *Cluster) AwaitReady(i int) {
	Await(c.t, c.Endpoints[i], func(context.Context) error {
		if !strings.Contains(c.processes[i].Output(), "ready to serve client requests") {
			return errors.New("it has not logged that it is ready")
		}
		return nil
	})
}

// Kill ends member i with SIGKILL.
func (c *Cluster) Kill(i int) { c.processes[i].Kill() }

// Leader waits until a member leads, and returns its index.
func (c *Cluster) Leader() (leader int) {
	Await(c.t, "a leader", func(ctx context.Context) error {
		for i, endpoint := range c.Endpoints {
			if s, err := c.Client.Status(ctx, endpoint); err == nil && s.Leader == s.Header.MemberId {
				leader = i
				return nil
			}
		}
		return errors.New("no member leads")
	})
	return leader
}

// KillLeader kills the leader with SIGKILL. restart starts that member again, and waits until it serves.
func (c *Cluster) KillLeader() (restart func()) {
	leader := c.Leader()
	c.Kill(leader)
	return func() {
		c.Spawn(leader)
		c.AwaitReady(leader)
	}
}
