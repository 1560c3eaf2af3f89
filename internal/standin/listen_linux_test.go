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

	"github.com/settkv/sett/internal/base/sleep"
	"github.com/settkv/sett/internal/cli/daemon"
	"github.com/settkv/sett/internal/standin/etcdflags"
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

func TestMemberOnUnixSocketsOpensNoPort(t *testing.T) {
	t.Chdir(t.TempDir())
	const flags = "--listen-client-urls unix://clients --listen-peer-urls unix://localhost:2380 --enable-pprof"
	plan, err := etcdflags.Translate(strings.Fields(flags), nil)
	if err != nil {
		t.Fatal(err)
	}
	loaded, err := LoadPlan(plan, nil)
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	before, ended := internetSockets(), make(chan error)
	go func() { ended <- Serve(ctx, daemon.Process{Stderr: io.Discard}, plan, loaded) }()
	defer func() {
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}()
	dial := func(context.Context, string, string) (net.Conn, error) { return net.Dial("unix", "clients") }
	c := http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
	for {
		resp, err := c.Get("http://localhost/readyz")
		if err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK {
			break
		}
		if !sleep.For(ctx, 20*time.Millisecond) {
			t.Fatalf("the member is not ready: %v", err)
		}
	}
	if n := internetSockets() - before; n > 0 {
		t.Errorf("the member has opened %d sockets of TCP or UDP", n)
	}
}
