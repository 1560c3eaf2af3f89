package target

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestConnectionFailsOnlyWhenIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		defer far.Close()
		go func() { _, _ = io.Copy(io.Discard, far) }()
		c, err := withIdleTimeout(func(context.Context, string, string) (net.Conn, error) { return near, nil })(t.Context(), "", "")
		if err != nil {
			t.Fatal(err)
		}
		read := make(chan error, 1)
		go func() {
			_, err := c.Read(make([]byte, 1))
			read <- err
		}()
		for range 5 {
			select {
			case err := <-read:
				t.Fatalf("the wait for the response ended during the upload: %v", err)
			case <-time.After(idleTimeout / 2):
			}
			if _, err := c.Write([]byte("part")); err != nil {
				t.Fatal(err)
			}
		}
		if err := <-read; !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("read from a silent server: %v", err)
		}
	})
}

// TestDownloadFailsOnlyWhenIdle: during a download the client writes nothing, so each read must move the deadline.
func TestDownloadFailsOnlyWhenIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const parts = 5
		near, far := net.Pipe()
		defer far.Close()
		var server sync.WaitGroup
		defer server.Wait()
		defer near.Close()
		server.Go(func() {
			_, _ = far.Read(make([]byte, 1)) // the client reports every failure
			for range parts {
				<-time.After(idleTimeout / 2)
				_, _ = far.Write([]byte{1})
			}
		})
		c := idleConn{near}
		if _, err := c.Write([]byte{1}); err != nil {
			t.Fatal(err)
		}
		if n, err := io.Copy(io.Discard, c); n != parts || !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("the download ended after %d of %d parts: %v", n, parts, err)
		}
	})
}
