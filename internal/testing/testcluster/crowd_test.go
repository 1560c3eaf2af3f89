package testcluster

import (
	"bufio"
	"context"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/settkv/sett/internal/testing/faultnet"
)

// crowd opens client connections to a node until the node rejects one. It holds them until stop is called.
func crowd(t *testing.T, clients *faultnet.Stream, n *Node) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	rejected := make(chan struct{})
	var once sync.Once
	var wg sync.WaitGroup
	hold := func() {
		conn, err := clients.DialContext(ctx, "", n.ID+":80")
		if err != nil {
			return
		}
		defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
		defer func() { _ = conn.Close() }()
		_, _ = io.WriteString(conn, "GET /v1/watch HTTP/1.1\r\nHost: x\r\n\r\n")
		r := bufio.NewReader(conn)
		if status, _ := r.ReadString('\n'); strings.Contains(status, " 429 ") {
			once.Do(func() { close(rejected) })
		}
		_, _ = io.Copy(io.Discard, r)
	}
	for range n.cfg.MaxConnections + 20 {
		wg.Go(func() {
			again := time.NewTicker(100 * time.Millisecond) // clients retry, too
			defer again.Stop()
			for ctx.Err() == nil {
				hold()
				<-again.C
			}
		})
	}
	stop = func() {
		cancel()
		wg.Wait()
	}
	select {
	case <-rejected:
	case <-time.After(30 * time.Second):
		stop()
		t.Fatalf("%s accepts any number of connections", n.ID)
	}
	return stop
}

// The HTTP ports of all followers are filled with client connections. Then the connections between the nodes break once,
// and later the leader is lost. The cluster must work as if there were no clients.
func TestClientsCannotDisconnectNodes(t *testing.T) {
	t.Parallel()
	c := startSteady(t, 3, seedOf(t), func(n *Node) { n.cfg.MaxConnections = 50 })
	leader := c.Leader()
	put(t, c, leader, "a", "1")
	clients, err := c.Net.Listen(Client, Client+":crowd")
	must(t, err)
	defer clients.Close()
	c.http.CloseIdleConnections()
	for _, n := range c.except(leader) {
		defer crowd(t, clients, n)()
	}

	ids := c.IDs()
	for i, a := range ids {
		for _, b := range ids[:i] {
			c.Net.Drop(a, b)
		}
	}
	// The leader asks the others for their disk space every two seconds, and acts on the second response.
	often := time.NewTicker(100 * time.Millisecond)
	defer often.Stop()
	for end := time.Now().Add(5 * time.Second); time.Now().Before(end); <-often.C {
		_, err := c.try(within(t, 20*time.Second), leader, Request{Method: http.MethodPut, Path: "/v1/kv/b", Body: "2"})
		must(t, err)
	}

	c.Net.Isolate(leader.ID, append(ids, Client)...)
	began := time.Now()
	c.until(60*time.Second, "a new leader to be ready", func() bool {
		return slices.ContainsFunc(c.except(leader), leadsReady)
	})
	t.Logf("a new leader was ready after %v", time.Since(began).Round(time.Millisecond))
}
