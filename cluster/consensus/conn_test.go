package consensus

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/cluster/peer"
	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/test/long"
)

// TestGarbageAfterHandshake: a server of the cluster sends malformed messages, some with huge lengths. raft
// must not panic, and must not allocate as much memory as the lengths say.
func TestGarbageAfterHandshake(t *testing.T) {
	simulate(t, func(t *testing.T) {
		tc := newCluster(t, 1, nil)
		tc.leader()
		evil := tc.listen("evil", "evil:1")
		defer func() { _ = evil.Close() }()
		dial := func(patience time.Duration) net.Conn {
			t.Helper()
			c, err := evil.Streams(peer.Raft).Dial(t.Context(), peer.Target{Server: "n0", Addr: "n0:7000"})
			if err != nil {
				t.Fatal(err)
			}
			_ = c.SetDeadline(time.Now().Add(patience))
			return c
		}
		huge := []byte{0xff, 0xff, 0xff, 0xff}
		field := func(name string, value ...byte) []byte {
			b := append([]byte{0, 0x81, 0xa0 | byte(len(name))}, name...) // AppendEntries, a map of one
			return append(b, value...)
		}
		bombs := map[string][]byte{
			"unknown type":      {99, 1, 2, 3},
			"not a map":         {0, 0xc1, 0xc1},
			"long bytes":        field("Leader", append([]byte{0xc6}, huge...)...),
			"long string":       field("Leader", append([]byte{0xdb}, huge...)...),
			"long array":        field("Entries", append([]byte{0xdd}, huge...)...),
			"long map":          append([]byte{0, 0xdf}, huge...),
			"long ext":          field("Leader", append([]byte{0xc9}, append(huge, 5)...)...),
			"long unknown ext":  field("Unknown", append([]byte{0xc9}, append(huge, 5)...)...),
			"long unknown data": field("Unknown", append([]byte{0xc6}, huge...)...),
			"deep":              field("Unknown", bytes.Repeat([]byte{0x91}, 1<<20)...),
		}
		time32 := append([]byte{0x91, 0x81, 0xaa}, "AppendedAt"...)
		bombs["long time"] = field("Entries", append(time32, append([]byte{0xc9}, append(huge, 0xff)...)...)...)
		runtime.GC()
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for name, bomb := range bombs {
			c := dial(long.Size(testHeartbeat/3, 2*time.Second))
			_, _ = c.Write(bomb)
			if _, err := io.Copy(io.Discard, io.LimitReader(c, 1<<20)); err != nil && !errors.Is(err, context.DeadlineExceeded) && !strings.Contains(err.Error(), "timeout") {
				t.Logf("%s: %v", name, err)
			}
			runtime.ReadMemStats(&after)
			if grown := int64(after.TotalAlloc-before.TotalAlloc) >> 20; grown > 64 {
				t.Errorf("%s: %d MiB were allocated", name, grown)
			}
			runtime.ReadMemStats(&before)
			_ = c.Close()
		}
		// The connection is closed if a message exceeds its limit.
		c := dial(testPatience)
		defer func() { _ = c.Close() }()
		_, err := c.Write(field("Leader", append([]byte{0xc6}, huge...)...))
		sent := 0
		for chunk := make([]byte, 1<<20); sent < 64<<20; sent += len(chunk) {
			if _, err = c.Write(chunk); err != nil {
				break
			}
		}
		if err == nil {
			t.Errorf("a message of %d MiB was accepted", sent>>20)
		}
		tc.put("still alive")
	})
}

// TestTCP runs a cluster on real sockets. Two of its nodes advertise a host name.
func TestTCP(t *testing.T) {
	t.Parallel()
	addrs := map[string]string{}
	tc := newEmptyCluster(t, nil)
	tc.tune = func(id string, cfg *Config) {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		addrs[id] = l.Addr().String()
		if id != "n0" {
			_, port, _ := net.SplitHostPort(addrs[id])
			addrs[id] = "localhost:" + port
		}
		port := peer.Open(peer.Config{
			ServerID: id, ClusterID: func() string { return tc.clusterID }, Addr: addrs[id], Listener: l,
			Dial: new(net.Dialer).DialContext, Logger: tc.logger,
		})
		t.Cleanup(func() { _ = port.Close() })
		cfg.Streams = port.Streams(peer.Raft)
	}
	var servers []roster.Server
	for _, id := range []string{"n0", "n1", "n2"} {
		tc.start(id)
		servers = append(servers, roster.Server{ID: id, Addr: addrs[id], Voter: true})
	}
	for _, n := range tc.nodes {
		if err := n.c.Bootstrap(servers); err != nil {
			t.Fatal(err)
		}
	}
	tc.put("x")
	// The clock is real here, so the leader can change at any time.
	tc.until("a leader confirms a read", func() bool {
		_, err := tc.leader().c.ReadIndex(tc.ctx(testPatience))
		return err == nil
	})
	tc.until("all servers have applied the same commands, with x", func() bool {
		want := tc.nodes[0].fsm.applied()
		return slices.Contains(want, "x") && !slices.ContainsFunc(tc.nodes, func(n *testNode) bool { return !slices.Equal(n.fsm.applied(), want) })
	})
}
