//go:build linux

package soak

import (
	"context"
	"math/rand/v2"
	"net"
	"sync"
	"time"

	"github.com/settkv/sett/internal/base/sleep"
)

// holdRequests holds all data that some clients send. They give up and retry, and their retries are held too. When the
// fault ends, new data passes at once, and the held data of each connection follows after a delay of its own. TCP does
// that after an outage, because each connection has its own time for the next retransmission.
func (r *run) holdRequests(_ context.Context, t target) (ending, error) {
	r.holdback.begin()
	return func(ctx context.Context) (string, error) {
		abandoned := r.holdback.end(ctx, t.rng, 1500*time.Millisecond)
		return counted(abandoned, "connections that delivered data after their client had given up"), nil
	}, nil
}

// holdback is a network between clients and nodes that can hold the clients' data. It is safe for concurrent use.
type holdback struct {
	mu      sync.Mutex
	holding bool
	held    []*lateConn
}

// dial connects through the network.
func (h *holdback) dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := (&net.Dialer{}).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return &lateConn{Conn: conn, network: h}, nil
}

func (h *holdback) begin() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.holding = true
}

// holds reports whether the network holds data. It then remembers c for the delivery.
func (h *holdback) holds(c *lateConn) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.holding {
		h.held = append(h.held, c)
	}
	return h.holding
}

// end delivers the held data of each connection at a random moment, and blocks until all is delivered. It returns the
// number of connections that their clients had closed by then.
func (h *holdback) end(ctx context.Context, rng *rand.Rand, within time.Duration) (abandoned int) {
	h.mu.Lock()
	held := h.held
	h.holding, h.held = false, nil
	h.mu.Unlock()
	closed := make(chan bool)
	for _, c := range held {
		delay, linger := between(rng, 0, within), oneOf(rng, 0, within/10)
		go func() {
			sleep.For(ctx, delay)
			closed <- c.deliver(ctx, linger)
		}()
	}
	for range held {
		if <-closed {
			abandoned++
		}
	}
	return abandoned
}

// lateConn is a client's connection through a holdback.
type lateConn struct {
	net.Conn
	network *holdback

	mu     sync.Mutex
	held   []byte
	closed bool
}

func (c *lateConn) Write(data []byte) (int, error) {
	c.mu.Lock()
	switch {
	case c.closed:
		c.mu.Unlock()
		return 0, net.ErrClosed
	case len(c.held) > 0 || len(data) > 0 && c.network.holds(c):
		c.held = append(c.held, data...)
		c.mu.Unlock()
		return len(data), nil
	}
	c.mu.Unlock()
	return c.Conn.Write(data)
}

// Close ends the connection for the client. The node learns of it only after the held data.
func (c *lateConn) Close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	if len(c.held) > 0 {
		return c.SetReadDeadline(time.Now())
	}
	return c.Conn.Close()
}

// deliver sends the held data, and reports whether the client has closed the connection. If so, the node learns of that
// after linger.
func (c *lateConn) deliver(ctx context.Context, linger time.Duration) (closed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	// The node may be paused or gone. Its client then sees a broken connection.
	_ = c.SetWriteDeadline(time.Now().Add(time.Second))
	_, err := c.Conn.Write(c.held)
	_ = c.SetWriteDeadline(time.Time{}) // as above
	c.held = nil
	if c.closed {
		sleep.For(ctx, linger)
	}
	if c.closed || err != nil {
		_ = c.Conn.Close() // as above
	}
	return c.closed && err == nil
}
