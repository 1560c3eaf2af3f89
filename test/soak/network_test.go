//go:build linux

package soak

import (
	"io"
	"math/rand/v2"
	"net"
	"testing"
	"time"

	"github.com/settkv/sett/test/check"
)

func TestHeldDataArrivesAfterItsClientHasClosedTheConnection(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	check.Must(t, err)
	defer listener.Close()
	var network holdback
	client, err := network.dial(t.Context(), "tcp", listener.Addr().String())
	check.Must(t, err)
	server, err := listener.Accept()
	check.Must(t, err)
	defer server.Close()

	io.WriteString(client, "prompt")
	network.begin()
	io.WriteString(client, "la")
	io.WriteString(client, "te")
	client.Close()
	if _, err := client.Read(make([]byte, 1)); err == nil {
		t.Error("the client can read from a closed connection")
	}
	buffer := make([]byte, 100)
	if n, err := server.Read(buffer); string(buffer[:n]) != "prompt" {
		t.Errorf("during the fault the server has read %q, %v", buffer[:n], err)
	}
	if abandoned := network.end(t.Context(), rand.New(rand.NewPCG(1, 1)), time.Millisecond); abandoned != 1 {
		t.Errorf("%d connections were abandoned, want 1", abandoned)
	}
	if rest, err := io.ReadAll(server); string(rest) != "late" || err != nil {
		t.Errorf("after the fault the server has read %q, %v", rest, err)
	}
}
