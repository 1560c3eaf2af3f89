package gossip

import (
	"net"
	"testing"
	"time"

	"github.com/settkv/sett/test/faultnet"
)

// A paused process responds to nothing, but its kernel accepts connections. It will run again, so a copy must not take
// its place.
func TestPausedServerHasNotLeft(t *testing.T) {
	t.Parallel()
	n := startNode(t, "n1", func(c *Config) { c.Timing.Call = 100 * time.Millisecond })
	raft, err := n.net.Listen("n2", "n2.raft:0")
	if err != nil {
		t.Fatal(err)
	}
	defer raft.Close()
	paused, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer paused.Close()
	for addr, want := range map[string]bool{paused.Addr().String(): false, faultnet.DeadAddr(t): true} {
		if left := n.hasLeft(t.Context(), move{server: "n2", from: place{addr, "n2.raft:0"}}); left != want {
			t.Errorf("the server has left %s: %t, want %t", addr, left, want)
		}
	}
}
