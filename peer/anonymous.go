package peer

import (
	"context"
	"log/slog"
	"net"
	"sync"
	"time"
)

// Anonymous opens a port that dials as p does, but names no cluster, accepts no connections and logs nothing. Nodes of any
// cluster with the same secret tell it who they are. The caller must close it.
func (p *Port) Anonymous() *Port {
	cfg := p.cfg
	cfg.Listener, cfg.ClusterID, cfg.Logger = nil, func() string { return "" }, slog.New(slog.DiscardHandler)
	return Open(cfg)
}

// Redialing is like Anonymous, but the port starts another attempt to connect at each interval, and uses the one that
// ends first. So it soon reaches an address that has dropped packets, which TCP retries only after a second or more.
func (p *Port) Redialing(interval time.Duration) *Port {
	anonymous := p.Anonymous()
	anonymous.cfg.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
		type result struct {
			conn net.Conn
			err  error
		}
		first := make(chan result)
		var wg sync.WaitGroup
		defer wg.Wait()
		attempts, cancel := context.WithCancel(ctx)
		defer cancel()
		for {
			wg.Go(func() {
				conn, err := p.cfg.Dial(attempts, network, addr)
				select {
				case first <- result{conn, err}:
				case <-attempts.Done():
					if err == nil {
						_ = conn.Close()
					}
				}
			})
			select {
			case r := <-first:
				return r.conn, r.err
			case <-ctx.Done():
				return nil, ctx.Err()
			case <-time.After(interval):
			}
		}
	}
	return anonymous
}
