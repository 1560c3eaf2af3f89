package target

import (
	"context"
	"net"
	"time"
)

// idleLimit is the time without a byte in either direction after which a connection to a bucket fails. The S3 client
// itself bounds only the wait for the headers of a response.
const idleLimit = 2 * time.Minute

type dialFunc = func(ctx context.Context, network, addr string) (net.Conn, error)

// dialBounded returns a function like dial whose connections fail after idleLimit.
func dialBounded(dial dialFunc) dialFunc {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		c, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return boundedConn{c}, nil
	}
}

// boundedConn moves both deadlines with each call, because a read waits for the response during a whole upload.
type boundedConn struct{ net.Conn }

func (c boundedConn) Read(p []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(idleLimit)) // if the connection is closed, Read reports it
	return c.Conn.Read(p)
}

func (c boundedConn) Write(p []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(idleLimit)) // if the connection is closed, Write reports it
	return c.Conn.Write(p)
}
