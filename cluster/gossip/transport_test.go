package gossip

import (
	"encoding/binary"
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"time"
)

// Somebody without the secret can't make a node hold much of what he sends to gossip-addr, or many of his connections.
func TestUnauthenticatedGossipTakesLittleMemory(t *testing.T) {
	n := startNode(t, "n1", func(c *Config) {
		c.GossipKeys = [][]byte{make([]byte, 32)}
		c.Timing.Call = time.Minute // memberlist's own time limit must not end the connections
	})
	dial := func() net.Conn {
		t.Helper()
		c, err := net.Dial("tcp", n.Addr())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() })
		if err := c.SetDeadline(time.Now().Add(30 * time.Second)); err != nil {
			t.Fatal(err)
		}
		return c
	}

	const size = 20 << 20                         // the most that memberlist reads
	head := append([]byte{244, 4}, "test\x0a"...) // the cluster's name, and the type of an encrypted message
	message := append(binary.BigEndian.AppendUint32(head, size), make([]byte, size)...)
	if sent, err := dial().Write(message); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("the node took %d bytes of a outsider: %v", sent, err)
	}

	first := dial()
	for range maxStreams {
		dial()
	}
	if _, err := io.ReadAll(first); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("the node holds more than %d connections of outsiders", maxStreams)
	}
}
