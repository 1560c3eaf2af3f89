package httpapi_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/settkv/sett/httpapi"
	"github.com/settkv/sett/internal/budget"
	"github.com/settkv/sett/test/long"
)

// oneConn is a client with one connection of HTTP/2. Its requests wait for a stream, as the server's settings demand.
// Go's StrictMaxConcurrentRequests would deadlock within the client.
type oneConn struct {
	*http.ClientConn
	turn    sync.Mutex
	changed chan struct{}
}

func (c *oneConn) RoundTrip(r *http.Request) (*http.Response, error) {
	c.turn.Lock()
	for c.Reserve() != nil && c.Err() == nil && r.Context().Err() == nil {
		select {
		case <-c.changed:
		case <-time.After(10 * time.Millisecond): // new settings don't call the hook
		}
	}
	c.turn.Unlock()
	return c.ClientConn.RoundTrip(r)
}

// dialHTTP2 returns a client with one connection, whose responses depend on its WINDOW_UPDATE frames.
func dialHTTP2(t *testing.T, addr string) *http.Client {
	t.Helper()
	var p http.Protocols
	p.SetUnencryptedHTTP2(true)
	tr := &http.Transport{Protocols: &p, HTTP2: &http.HTTP2Config{
		MaxReceiveBufferPerConnection: 64 << 10, StrictMaxConcurrentRequests: true,
	}}
	conn, err := tr.NewClientConn(t.Context(), "http", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	c := &oneConn{ClientConn: conn, changed: make(chan struct{}, 1)}
	conn.SetStateHook(func(*http.ClientConn) {
		select {
		case c.changed <- struct{}{}:
		default:
		}
	})
	client := &http.Client{Transport: c}
	fetch(t, client, "GET http://"+addr+"/livez", "") // the settings have arrived after it
	return client
}

// burst makes n calls at once, each of which must succeed.
func burst(t *testing.T, n int, call func(i int) (status int)) {
	t.Helper()
	var all sync.WaitGroup
	var first sync.Once
	for i := range n {
		all.Go(func() {
			if status := call(i); status/100 != 2 {
				first.Do(func() { t.Errorf("call %d of %d: status %d", i, n, status) })
			}
		})
	}
	all.Wait()
}

func TestBurstOverHTTP2Succeeds(t *testing.T) {
	long.Test(t)
	for name, tt := range map[string]struct{ conns, calls int }{
		"one connection":        {1, long.Size(2500, 50_000)},
		"more calls than slots": {20, long.Size(1500, 20_000)},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, func(c *Config) { c.MaxInflightBytes = 300 * httpapi.WaitingBytes })
			f.srv.Conns().Ledgers.Max = 0 // a client that keeps to its allowance needs none
			addr, value := f.listen(t), strings.Repeat("v", 1<<10)
			url, clients := "http://"+addr+"/v1/kv/k", make([]*http.Client, tt.conns)
			for i := range clients {
				clients[i] = dialHTTP2(t, addr)
			}
			fetch(t, clients[0], "PUT "+url, value)
			burst(t, tt.calls, func(i int) int {
				return fetch(t, clients[i/2%tt.conns], [...]string{"GET ", "PUT "}[i%2]+url, value[:i%2*len(value)])
			})
		})
	}
}

// A client sends its first requests before it has the settings, and so beyond its allowance.
func TestFirstRequestsOfNewConnectionsSucceedWithoutSpareMemory(t *testing.T) {
	f := sharedFixture(t)
	f.srv.Conns().Ledgers.Max = 0
	addr := f.listen(t)
	const calls = 100
	first := preface + frame(frameSettings, 0, 0, "") + requestFrames(calls, flagEndHeaders|flagEndStream)
	burst(t, 10, func(int) int {
		c := dial(t, addr)
		send(t, c, first)
		for header, ended := make([]byte, frameHeaderBytes), 0; ended < calls; {
			if _, err := io.ReadFull(c, header); err != nil {
				return 0
			}
			_, _ = io.CopyN(io.Discard, c, int64(binary.BigEndian.Uint32(header)>>8)) // the next read fails, too
			if header[3] <= frameHeaders && header[4]&flagEndStream != 0 {
				ended++
			}
		}
		return http.StatusOK
	})
}

func TestWatchesLeaveTheStreamsOfCallsFree(t *testing.T) {
	t.Parallel()
	addr := sharedFixture(t).listen(t)
	c := dialHTTP2(t, addr)
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	for i := range long.Size(1100, 3000) { // more than the short calls of a connection
		req, _ := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+"/v1/watch?key=quiet", nil)
		resp, err := c.Do(req)
		if err != nil || resp.StatusCode != http.StatusOK {
			t.Fatalf("watch %d: %v, %v", i, resp, err)
		}
		defer resp.Body.Close()
	}
	burst(t, 100, func(int) int { return fetch(t, c, "PUT http://"+addr+"/v1/kv/k", "v") })
}

// The bodies that wait must not fill the window of a connection that other bodies need.
func TestSimultaneousBodiesTakeTurns(t *testing.T) {
	t.Parallel()
	f := newFixture(t, func(c *Config) { c.MaxInflightBytes = 1 << 20 })
	addr, value := f.listen(t), strings.Repeat("v", 300<<10)
	for name, c := range map[string]*http.Client{"HTTP1": {Transport: &http.Transport{}}, "HTTP2": dialHTTP2(t, addr)} {
		t.Run(name, func(t *testing.T) {
			defer c.CloseIdleConnections()
			full := budget.Grant{Account: f.budget.Requests}
			full.Add(1 << 20)
			const calls = 30
			var all sync.WaitGroup
			defer all.Wait()
			defer full.Release()
			all.Go(func() {
				burst(t, calls, func(i int) int {
					if i%3 == 0 {
						body := `{"then":[{"put":{"key":"t","value":"` + value + `"}}]}`
						return fetch(t, c, "POST http://"+addr+"/v1/txn?timeout=1m", body)
					}
					return fetch(t, c, fmt.Sprintf("PUT http://%s/v1/kv/%d?timeout=1m", addr, i), value)
				})
			})
			eventually(t, "all bodies wait", func() bool { return f.budget.Requests.Waiting() == calls })
		})
	}
}

// A batch keeps its memory until its calls have ended, so they must not wait for more.
func TestCallsOfABatchDoNotWaitForTheirBatch(t *testing.T) {
	t.Parallel()
	f := sharedFixture(t, func(c *Config) { c.MaxInflightBytes = 1 << 20 })
	f.budget.Requests = budget.NewAccount(1)
	w := f.do(t, http.MethodPost, "/v1/batch", `{"method":"PUT","path":"/v1/kv/batched?timeout=5s"}`)
	if !strings.Contains(w.Body.String(), `"status":20`) {
		t.Errorf("%d %s", w.Code, w.Body)
	}
}
