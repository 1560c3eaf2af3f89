package httpapi_test

import (
	"bufio"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/settkv/sett/httpapi"
	"github.com/settkv/sett/kv"
)

// wantOnNewConn sends the head of a request on a new connection, and checks the status and a part of the body. It retries, because
// a full server waits only a moment for the request.
func wantOnNewConn(t *testing.T, addr, head string, status int, text string) {
	t.Helper()
	eventually(t, fmt.Sprintf("%q gets %d %q", head, status, text), func() bool {
		c := dial(t, addr)
		defer c.Close()
		_, _ = io.WriteString(c, head+"\r\nHost: h\r\n\r\n")
		resp, err := http.ReadResponse(bufio.NewReader(c), nil)
		if err != nil {
			return false
		}
		body, _ := io.ReadAll(resp.Body)
		named := resp.Header.Get("Sett-Node") != "" // the client requires that of a probe
		return resp.StatusCode == status && strings.Contains(string(body), text) && (named || text != "ok\n")
	})
}

func TestFullNodeServesLivezAndKeepsEventSourcesAlive(t *testing.T) {
	t.Parallel()
	addr := sharedFixture(t, func(c *Config) { c.MaxConns = 1 }).listen(t)
	held := dial(t, addr)
	send(t, held, "GET /livez HTTP/1.1\r\nHost: h\r\n\r\n")
	readResponse(t, bufio.NewReader(held))

	wantOnNewConn(t, addr, "GET /livez HTTP/1.1", http.StatusOK, "ok\n")
	wantOnNewConn(t, addr, "GET /livez?verbose HTTP/1.0", http.StatusOK, "[+]live ok\n")
	wantOnNewConn(t, addr, "GET /v1/watch HTTP/1.1\r\nAccept: text/event-stream\r\nCache-Control: no-cache", http.StatusOK, "retry: ")
	for _, head := range []string{"GET /readyz HTTP/1.1", "POST /livez HTTP/1.1", "GET /livez/../v1/kv/a HTTP/1.1", "nonsense"} {
		wantOnNewConn(t, addr, head, http.StatusTooManyRequests, "max-connections")
	}
}

type failedHealth struct{}

func (failedHealth) Live() error       { return kv.Errorf(kv.CodeNotReady, "the disk has failed") }
func (failedHealth) Ready() []kv.Check { return []kv.Check{{Name: "leader", OK: true}} }

func TestFullProbePortServesProbes(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	node := &httpapi.Probed{ID: "n1", Health: failedHealth{}}
	s := httpapi.NewProbeServer(l, func() *httpapi.Probed { return node }, slog.New(slog.DiscardHandler))
	s.KeepSilentConns()
	served := make(chan error, 1)
	go func() { served <- s.Serve() }()
	addr := l.Addr().String()
	for range httpapi.MaxProbeConns {
		defer dial(t, addr).Close()
	}
	wantOnNewConn(t, addr, "GET /metrics HTTP/1.1", http.StatusTooManyRequests, "probe-addr")
	wantOnNewConn(t, addr, "GET /readyz HTTP/1.1", http.StatusOK, "ok\n")
	wantOnNewConn(t, addr, "GET /livez HTTP/1.1", http.StatusServiceUnavailable, "the disk has failed")
	wantOnNewConn(t, addr, "GET /healthz?verbose HTTP/1.1", http.StatusServiceUnavailable, "[+]leader ok")
	if err := s.Close(); err != nil {
		t.Error(err)
	}
	if err := <-served; err != nil {
		t.Error(err)
	}
}
