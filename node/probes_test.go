package node

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/settkv/sett/cluster"
	"github.com/settkv/sett/internal/wait"
)

// watchedPorts gives a node the listener probe for its probe-addr. It calls during when the node opens http-addr, and again
// when it closes it.
type watchedPorts struct {
	*tcpNetwork
	probe  net.Listener
	during func(phase string)
}

const watchedHTTPAddr = "127.0.0.1:00"

func (w watchedPorts) Listen(bind string) (net.Listener, error) {
	if bind == w.probe.Addr().String() {
		return w.probe, nil
	}
	l, err := w.tcpNetwork.Listen(bind)
	if bind != watchedHTTPAddr || err != nil {
		return l, err
	}
	w.during("starting")
	return watchedListener{l, sync.OnceFunc(func() { w.during("shutting down") })}, nil
}

type watchedListener struct {
	net.Listener
	closing func()
}

func (l watchedListener) Close() error {
	l.closing()
	return l.Listener.Close()
}

func TestProbeAddrServesFromStartToShutdown(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	failOn(t, err)
	ask := func(method, path string) (status int, body string) {
		req, err := http.NewRequestWithContext(t.Context(), method, "http://"+l.Addr().String()+path, nil)
		if err != nil {
			return 0, err.Error()
		}
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return 0, err.Error()
		}
		defer resp.Body.Close()
		if strings.HasSuffix(path, "z") && method == http.MethodGet && resp.Header.Get("Sett-Node") != "n1" {
			t.Errorf("%s: no Sett-Node, which the client requires", path)
		}
		b, _ := io.ReadAll(resp.Body)
		return resp.StatusCode, string(b)
	}
	want := func(method, path string, status int, text string) {
		t.Helper()
		if got, body := ask(method, path); got != status || !strings.Contains(body, text) {
			t.Errorf("%s %s: %d %.300s; want %d %q", method, path, got, body, status, text)
		}
	}
	var phases []string
	network := watchedPorts{&tcpNetwork{}, l, func(phase string) {
		phases = append(phases, phase)
		want(http.MethodGet, "/livez", http.StatusOK, "ok")
		want(http.MethodGet, "/readyz", http.StatusServiceUnavailable, phase)
		want(http.MethodGet, "/metrics", http.StatusOK, "\nsett_ready 0\n")
	}}
	cfg := aloneConfig(t)
	freeAddrs(&cfg)
	cfg.HTTPAddr, cfg.ProbeAddr = watchedHTTPAddr, l.Addr().String()
	n, err := Open(t.Context(), cfg, Options{
		Logger: slog.New(slog.DiscardHandler), Network: network, HeartbeatTimeout: 50 * time.Millisecond, Timing: cluster.Timing{Formation: time.Millisecond},
	})
	failOn(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for _, body := ask(http.MethodGet, "/metrics"); !strings.Contains(body, "\nsett_ready 1\n"); _, body = ask(http.MethodGet, "/metrics") {
		if !wait.For(ctx, 5*time.Millisecond) {
			t.Error("the node did not become ready")
			break
		}
	}
	want(http.MethodGet, "/metrics", http.StatusOK, "\nsett_revision ")
	want(http.MethodHead, "/livez", http.StatusOK, "")
	want(http.MethodPut, "/livez", http.StatusMethodNotAllowed, "GET")
	for _, path := range []string{"/v1/kv/k", "/v1/status", "/badger/stats", "/openapi.yaml", "/debug/pprof/"} {
		want(http.MethodGet, path, http.StatusNotFound, "http-addr")
	}
	failOn(t, n.Shutdown(t.Context()))
	if got := strings.Join(phases, ", "); got != "starting, shutting down" {
		t.Errorf("probed while %s", got)
	}
	if err := l.Close(); !errors.Is(err, net.ErrClosed) {
		t.Errorf("probe-addr is open after the shutdown: %v", err)
	}
}
