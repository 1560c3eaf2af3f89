package main

import (
	"bytes"
	"context"
	"net"
	"time"

	"github.com/settkv/sett/internal/wait"
)

// slowLink returns a listener on loopback whose connections lead to addr with that round trip. They end with their nodes.
func slowLink(addr string, roundTrip time.Duration) (net.Listener, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	go func() {
		for caller, err := l.Accept(); err == nil; caller, err = l.Accept() {
			if node, err := net.Dial("tcp", addr); err != nil {
				_ = caller.Close() // the node is not listening yet, and the caller retries
			} else {
				go copyLate(node, caller, roundTrip/2)
				go copyLate(caller, node, roundTrip/2)
			}
		}
	}()
	return l, nil
}

// copyLate copies from src to dst with a delay, and then closes dst. It goes on reading meanwhile, so the delay does not
// limit the bandwidth.
func copyLate(dst, src net.Conn, delay time.Duration) {
	type chunk struct {
		read time.Time
		data []byte
	}
	flight := make(chan chunk, 4096)
	go func() {
		for c := range flight {
			wait.For(context.Background(), delay-time.Since(c.read))
			_, _ = dst.Write(c.data) // if dst is broken, the opposite direction closes src
		}
		_ = dst.Close() // all data has been written
	}()
	buf := make([]byte, 256<<10)
	for n, err := src.Read(buf); err == nil; n, err = src.Read(buf) {
		flight <- chunk{time.Now(), bytes.Clone(buf[:n])}
	}
	close(flight)
}
