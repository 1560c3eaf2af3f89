package etcdapi_test

import (
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/node"
	"github.com/settkv/sett/test/testnode"
)

// startNode starts a cluster of one node that serves etcd's API.
func startNode(t testing.TB, change ...func(*config.Config, *node.Options)) *node.Node {
	t.Helper()
	return testnode.Start(t, append(change, func(c *config.Config, _ *node.Options) { c.EtcdAddr, c.EtcdAdvertise = "127.0.0.1:0", "127.0.0.1:0" })...)
}

// steady gives a node the timeouts of production. Each part of a big write must reach Raft within two of them.
func steady(_ *config.Config, o *node.Options) { o.HeartbeatTimeout = time.Second }

// connect returns a client of n. Its ActiveConnection serves the generated clients.
func connect(t testing.TB, n *node.Node, change ...func(*clientv3.Config)) *clientv3.Client {
	t.Helper()
	cfg := clientv3.Config{Endpoints: []string{n.EtcdAddr()}, Logger: zap.NewNop()}
	for _, c := range change {
		c(&cfg)
	}
	c, err := clientv3.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// start is startNode and connect.
func start(t testing.TB, change ...func(*config.Config, *node.Options)) (*node.Node, *clientv3.Client) {
	t.Helper()
	n := startNode(t, change...)
	return n, connect(t, n)
}
