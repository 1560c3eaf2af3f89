//go:build linux

package soak

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

const (
	// linkDelay is half of a round trip between two sites.
	linkDelay  = 40 * time.Millisecond
	switchPath = "/v1/standby/switch"
)

// link is the slow network to the nodes of both sites. It can hold the messages of a switch, so that a kill hits a
// known phase on a machine of any speed. It is safe for concurrent use.
type link struct {
	transport *http.Transport
	copies    atomic.Int64 // requests for a copy of all keys

	mu    sync.Mutex
	traps map[message]*trap
}

// message is a request for a step of a switch, or the response that reports its success.
type message struct {
	path     string
	step     kv.SwitchStep
	response bool
}

// trap holds all messages of one kind, and so their retries too.
type trap struct {
	sprung, released chan struct{}
	// Both may be called again.
	spring, release func()
}

func newLink() *link {
	return &link{
		transport: &http.Transport{DialContext: dialFar, MaxIdleConnsPerHost: 16, DisableCompression: true},
		traps:     map[message]*trap{},
	}
}

// serve returns a URL that leads to a node until ctx ends.
func (l *link) serve(ctx context.Context, n *node) (string, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	server := &http.Server{Handler: &httputil.ReverseProxy{
		Rewrite:   func(r *httputil.ProxyRequest) { r.SetURL(&url.URL{Scheme: "http", Host: n.HTTPAddr}) },
		Transport: l, FlushInterval: -1, ErrorLog: slog.NewLogLogger(slog.DiscardHandler, slog.LevelError),
		// A network sends no response of its own: the connection breaks.
		ErrorHandler: func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) },
	}}
	go func() { _ = server.Serve(listener) }()            // it reports Close
	context.AfterFunc(ctx, func() { _ = server.Close() }) // the run is over
	return "http://" + listener.Addr().String(), nil
}

// hold holds the messages of a kind until the trap is released.
func (l *link) hold(m message) *trap {
	t := &trap{sprung: make(chan struct{}), released: make(chan struct{})}
	t.spring, t.release = sync.OnceFunc(func() { close(t.sprung) }), sync.OnceFunc(func() { close(t.released) })
	l.mu.Lock()
	defer l.mu.Unlock()
	l.traps[m] = t
	return t
}

// pass blocks while a trap holds m.
func (l *link) pass(m message) {
	l.mu.Lock()
	t := l.traps[m]
	l.mu.Unlock()
	if t != nil {
		t.spring()
		<-t.released
	}
}

// RoundTrip forwards a request. An order to the source arrives late if its sender has died or given up.
func (l *link) RoundTrip(req *http.Request) (*http.Response, error) {
	if req.URL.Path == "/v1/cluster" && req.Header.Get(role.LevelHeader) != "" {
		// With the members' own addresses, the standby would bypass the link.
		body := io.NopCloser(strings.NewReader(`{"code":"forbidden"}`))
		return &http.Response{StatusCode: http.StatusForbidden, Header: http.Header{}, Body: body}, nil
	}
	if req.URL.Query().Get("part") == string(role.PartCopy) {
		l.copies.Add(1)
	}
	if req.Method != http.MethodPost {
		return l.transport.RoundTrip(req)
	}
	var body bytes.Buffer
	var asked kv.Switch // an order has the same field for its step
	if _, err := body.ReadFrom(req.Body); err != nil {
		return nil, err
	}
	if err := json.Unmarshal(body.Bytes(), &asked); err != nil {
		return nil, err
	}
	ctx, m := req.Context(), message{path: req.URL.Path, step: asked.Step}
	l.pass(m)
	if ctx.Err() != nil && m.path == role.FencePath {
		ctx = context.WithoutCancel(ctx)
		wait.For(ctx, rand.N(2*time.Second))
	}
	req = req.WithContext(ctx)
	req.Body = io.NopCloser(&body)
	resp, err := l.transport.RoundTrip(req)
	if err == nil && resp.StatusCode == http.StatusOK {
		m.response = true
		l.pass(m)
	}
	return resp, err
}

// dialFar returns a connection whose data takes linkDelay in each direction.
func dialFar(ctx context.Context, network, address string) (net.Conn, error) {
	wait.For(ctx, 2*linkDelay) // the handshake
	far, err := (&net.Dialer{}).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	near, middle := net.Pipe()
	go relay(far, middle)
	go relay(middle, far)
	return near, nil
}

// relay copies data with a delay until from ends, and then closes to.
func relay(to io.WriteCloser, from io.Reader) {
	type packet struct {
		due  time.Time
		data []byte
	}
	inFlight := make(chan packet, 64)
	go func() {
		defer close(inFlight)
		for buffer := make([]byte, 16<<10); ; {
			n, err := from.Read(buffer)
			if err != nil {
				return
			}
			inFlight <- packet{time.Now().Add(linkDelay), bytes.Clone(buffer[:n])}
		}
	}()
	defer to.Close()
	for p := range inFlight {
		<-time.After(time.Until(p.due))
		_, _ = to.Write(p.data) // after a failure, the other direction closes from
	}
}
