package peer

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"testing"
)

// An attempt to connect to an abandoned address would last until its timeout.
func TestMoveInterruptsAttemptsToConnect(t *testing.T) {
	dialing := make(chan struct{})
	p := Open(Config{
		ServerID: "a", ClusterID: func() string { return "X" }, Logger: slog.New(slog.DiscardHandler),
		Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
			dialing <- struct{}{}
			<-ctx.Done()
			return nil, ctx.Err()
		},
	})
	defer p.Close()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	failed := make(chan error, 1)
	go func() {
		_, err := p.connect(ctx, Target{Server: "b", Addr: "b.test:70"})
		failed <- err
	}()
	<-dialing
	p.ResolveAgain("b", netip.Addr{})
	select {
	case <-dialing:
	case err := <-failed:
		t.Fatalf("the name was not dialed again: %v", err)
	}
	p.Moved("b", "elsewhere.test:70")
	if err := <-failed; !errors.Is(err, errMoved) {
		t.Errorf("the attempt ended with %v", err)
	}
}

func TestConnectionToAbandonedAddressOfNameIsClosed(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	p := Open(Config{ServerID: "a", Logger: slog.New(slog.DiscardHandler)})
	defer p.Close()
	socket, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	c := &conn{Conn: socket, socket: socket, port: p, to: Target{Server: "b", Addr: "b.test:70"}}
	if err := p.track(c); err != nil {
		t.Fatal(err)
	}
	p.ResolveAgain("b", netip.MustParseAddr("127.0.0.9"))
	if _, err := c.Write([]byte{0}); err != nil {
		t.Errorf("a connection to another address: %v", err)
	}
	p.ResolveAgain("b", netip.MustParseAddr("127.0.0.1"))
	if _, err := c.Write([]byte{0}); !errors.Is(err, net.ErrClosed) {
		t.Errorf("a connection to the abandoned address: %v", err)
	}
}
