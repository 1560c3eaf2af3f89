package client_test

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/faultnet"
)

// patience is the timeout of calls that must not time out.
const patience = time.Minute

// call is a request as a fake node saw it.
type call struct {
	method, path string
	query        map[string]string
	header       http.Header
	body         string
}

// node is a fake node. It handles each call with the next handler of its script, and reuses the
// last handler.
type node struct {
	*httptest.Server
	mu     sync.Mutex
	script []http.HandlerFunc
	calls  []call
}

func newNode(t testing.TB, script ...http.HandlerFunc) *node {
	t.Helper()
	n := &node{script: script}
	n.Server = httptest.NewServer(http.HandlerFunc(n.serve))
	t.Cleanup(n.Close)
	return n
}

func (n *node) serve(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	query := map[string]string{}
	for k, v := range r.URL.Query() {
		query[k] = v[0]
	}
	n.mu.Lock()
	n.calls = append(n.calls, call{r.Method, r.URL.EscapedPath(), query, r.Header, string(body)})
	h := n.script[0]
	if len(n.script) > 1 {
		n.script = n.script[1:]
	}
	n.mu.Unlock()
	w.Header().Set("Sett-Node", "n1")
	h(w, r)
}

// seen returns the calls so far.
func (n *node) seen() []call {
	n.mu.Lock()
	defer n.mu.Unlock()
	return append([]call(nil), n.calls...)
}

// respondWith responds with a status, headers in pairs, and a body.
func respondWith(status int, body string, headers ...string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Sett-Node", "n1")
		for i := 0; i < len(headers); i += 2 {
			w.Header().Set(headers[i], headers[i+1])
		}
		w.WriteHeader(status)
		_, _ = io.WriteString(w, body)
	}
}

// foreign is like respondWith for a server that is not a node.
func foreign(status int, body string, headers ...string) http.HandlerFunc {
	return respondWith(status, body, append(headers, "Sett-Node", "")...)
}

// problem responds with problem+json, as a node does.
func problem(status int, members map[string]any, headers ...string) http.HandlerFunc {
	members["status"] = status
	body, err := json.Marshal(members)
	if err != nil {
		panic(err)
	}
	return respondWith(status, string(body), append(headers, "Content-Type", "application/problem+json")...)
}

func refusal(code kv.Code, status int) http.HandlerFunc {
	return problem(status, map[string]any{"code": code, "detail": "refused", "outcome": kv.OutcomeNotApplied})
}

// breakOff reads the request and then closes the connection.
func breakOff(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }

// hang sends no response and returns when the client has closed the connection.
func hang(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }

// dead returns an endpoint on which nothing listens.
func dead(t testing.TB) string {
	t.Helper()
	return "http://" + faultnet.DeadAddr(t)
}

func dial(t testing.TB, timeout time.Duration, endpoints ...string) *client.Client {
	t.Helper()
	c, err := client.New(client.Config{Endpoints: endpoints, Timeout: timeout})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// newRawNode returns a fake node with one handler, which reads the bodies itself.
func newRawNode(t testing.TB, h http.HandlerFunc) string {
	t.Helper()
	s := httptest.NewServer(h)
	t.Cleanup(s.Close)
	return s.URL
}
