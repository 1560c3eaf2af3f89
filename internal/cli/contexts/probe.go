package contexts

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/url"
	"sync"
	"time"
)

const probeInterval = 100 * time.Millisecond

// Probe finds out whether a cluster has TLS. It sends only handshakes, and so no token.
type Probe struct {
	Trust *tls.Config
	// Retry makes it wait for nodes that don't listen yet.
	Retry bool
}

// FindsPlainText reports whether the first of the endpoints that responds does so without TLS. They have no scheme. It
// returns false if none responds before ctx ends.
func (p Probe) FindsPlainText(ctx context.Context, endpoints []string) (plain bool) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var first sync.Once
	var wg sync.WaitGroup
	for _, endpoint := range endpoints {
		wg.Go(func() {
			if isPlain, responded := p.ask(ctx, endpoint); responded {
				first.Do(func() { plain = isPlain })
				cancel()
			}
		})
	}
	wg.Wait()
	return plain
}

func (p Probe) ask(ctx context.Context, endpoint string) (plain, responded bool) {
	u, err := url.Parse("//" + endpoint)
	if err != nil {
		return false, false // the client reports it
	}
	for {
		plain, responded = p.handshake(ctx, net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "443")))
		if !responded && u.Port() == "" {
			plain, responded = p.handshake(ctx, net.JoinHostPort(u.Hostname(), "80"))
		}
		if responded || !p.Retry {
			return plain, responded
		}
		select {
		case <-ctx.Done():
			return false, false
		case <-time.After(probeInterval):
		}
	}
}

func (p Probe) handshake(ctx context.Context, address string) (plain, responded bool) {
	conn, err := (&tls.Dialer{Config: p.Trust}).DialContext(ctx, "tcp", address)
	if err == nil {
		_ = conn.Close()
		return false, true
	}
	plain = errors.As(err, new(tls.RecordHeaderError))
	alert, _ := errors.AsType[*net.OpError](err)
	rejected := alert != nil && alert.Op == "remote error" || errors.As(err, new(*tls.CertificateVerificationError))
	return plain, plain || rejected
}
