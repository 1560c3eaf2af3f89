package standin

import (
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/settkv/sett/cmd/sett/daemon"
	"github.com/settkv/sett/cmd/sett/standin/etcdflags"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/test/long"
)

// internetSockets counts the sockets of TCP and UDP in this process.
func internetSockets() (n int) {
	for fd := range 4096 {
		switch addr, _ := syscall.Getsockname(fd); addr.(type) {
		case *syscall.SockaddrInet4, *syscall.SockaddrInet6:
			n++
		}
	}
	return n
}

// clientOf returns a client for a Unix socket that speaks HTTP/2, as gRPC does, or HTTP/1.
func clientOf(socket string, http2 bool) *http.Client {
	dial := func(context.Context, string, string) (net.Conn, error) { return net.Dial("unix", socket) }
	var protocols http.Protocols
	protocols.SetHTTP1(!http2)
	protocols.SetUnencryptedHTTP2(http2)
	return &http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true, Protocols: &protocols}}
}

// serveOnUnixSockets runs a member with further flags, and waits until it is ready on the socket "clients".
func serveOnUnixSockets(t *testing.T, flags string) {
	t.Helper()
	t.Chdir(t.TempDir())
	flags += " --listen-client-urls unix://clients --listen-peer-urls unix://localhost:2380"
	plan, err := etcdflags.Translate(strings.Fields(flags), nil)
	if err != nil {
		t.Fatal(err)
	}
	loaded, err := LoadPlan(plan, nil)
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	ended := make(chan error)
	go func() { ended <- Serve(ctx, daemon.Process{Stderr: io.Discard}, plan, loaded) }()
	t.Cleanup(func() {
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	c := clientOf("clients", false)
	for {
		resp, err := c.Get("http://localhost/readyz")
		if err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK {
			break
		}
		if !wait.For(ctx, 20*time.Millisecond) {
			t.Fatalf("the member is not ready: %v", err)
		}
	}
}

func TestHTTPURLsServeNoMoreThanEtcd(t *testing.T) {
	long.Test(t)
	for gateway, ofKeys := range map[string]int{"true": http.StatusOK, "false": http.StatusNotFound} {
		t.Run(gateway, func(t *testing.T) {
			serveOnUnixSockets(t, "--listen-client-http-urls unix://web --enable-grpc-gateway="+gateway)
			for path, want := range map[string]int{
				"/v1/kv?prefix=a": ofKeys, "/health": 200, "/version": 200, "/metrics": 200, "/livez": 200, "/readyz": 200,
			} {
				resp, err := clientOf("web", false).Get("http://localhost" + path)
				if err != nil || resp.Body.Close() != nil || resp.StatusCode != want {
					t.Errorf("%s: got %v (%v), want %d", path, resp, err, want)
				}
			}
			for socket, want := range map[string]string{"clients": "", "web": "12"} { // only a failure is in the headers
				get := strings.NewReader("\x00\x00\x00\x00\x03\x0a\x01a")
				resp, err := clientOf(socket, true).Post("http://localhost/etcdserverpb.KV/Range", "application/grpc", get)
				if err != nil || resp.Body.Close() != nil || resp.Header.Get("Grpc-Status") != want {
					t.Errorf("gRPC on %s: %v, %v", socket, resp, err)
				}
			}
		})
	}
}

func TestMemberOnUnixSocketsOpensNoPort(t *testing.T) {
	before := internetSockets()
	serveOnUnixSockets(t, "--enable-pprof")
	if n := internetSockets() - before; n > 0 {
		t.Errorf("the member has opened %d sockets of TCP or UDP", n)
	}
}
