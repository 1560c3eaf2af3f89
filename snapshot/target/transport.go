package target

import (
	"context"
	"crypto/x509"
	"fmt"
	"net"
	"time"

	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// idleTimeout is the time without a byte in either direction after which a connection to a bucket fails. The S3 client
// itself bounds only the wait for the headers of a response.
const idleTimeout = 2 * time.Minute

type dialFunc = func(ctx context.Context, network, addr string) (net.Conn, error)

// withIdleTimeout wraps dial so that its connections fail when they are idle for idleTimeout.
func withIdleTimeout(dial dialFunc) dialFunc {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		c, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return idleConn{c}, nil
	}
}

// idleConn extends both deadlines on each call, because a read waits for the response during a whole upload.
type idleConn struct{ net.Conn }

func (c idleConn) Read(p []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(idleTimeout)) // if the connection is closed, Read reports it
	return c.Conn.Read(p)
}

func (c idleConn) Write(p []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(idleTimeout)) // if the connection is closed, Write reports it
	return c.Conn.Write(p)
}

// roots returns the system's root certificates, or Mozilla's if there are none, as in Sett's container image.
func roots(system *x509.CertPool) (*x509.CertPool, error) {
	if system != nil && !system.Equal(x509.NewCertPool()) {
		return system, nil
	}
	pool := x509.NewCertPool()
	for root := range bundle.Roots() {
		cert, err := x509.ParseCertificate(root.Certificate)
		if err != nil {
			return nil, fmt.Errorf("parse the bundled root certificates: %w", err)
		}
		pool.AddCertWithConstraint(cert, root.Constraint) // most have none
	}
	return pool, nil
}
