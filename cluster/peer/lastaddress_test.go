package peer

import (
	"context"
	"log/slog"
	"net"
	"sync/atomic"
	"testing"
)

func TestServerIsReachedWhileItsNameDoesNotResolve(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	cfg := Config{ServerID: "b", Listener: l, Logger: slog.New(slog.DiscardHandler)}
	cfg.ClusterID = func() string { return "X" }
	b := Open(cfg)
	defer b.Close()
	acceptAll(b.streams[Raft])
	var dns atomic.Value
	cfg.ServerID, cfg.Listener = "a", nil
	cfg.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
		switch {
		case addr == l.Addr().String(), dns.Load() == "works":
			// A busy machine may need more than namePatience.
			return new(net.Dialer).DialContext(t.Context(), network, l.Addr().String())
		case dns.Load() == "is silent":
			<-ctx.Done()
		}
		return nil, &net.OpError{Op: "dial", Err: &net.DNSError{Name: addr}}
	}
	a := Open(cfg)
	defer a.Close()
	for _, state := range []string{"works", "refuses", "is silent"} {
		dns.Store(state)
		if _, err := a.streams[Raft].Dial(t.Context(), Target{Server: "b", Addr: "b.test:70"}); err != nil {
			t.Errorf("while DNS %s: %v", state, err)
		}
	}
	dns.Store("refuses")
	if _, err := a.streams[Raft].Dial(t.Context(), Target{Server: "b", Addr: "moved.test:70"}); err == nil {
		t.Error("the address of another name was used")
	}
}
