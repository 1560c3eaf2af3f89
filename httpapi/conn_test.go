package httpapi_test

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/settkv/sett/httpapi"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/long"
)

// rejectedRequest is a request with a body that the server rejects.
type rejectedRequest struct {
	name, target string // target is the method and the path
	headers      []string
	body         string
	status       int
}

// rejectedRequests returns requests that are rejected before their body is read, in the middle of it and at its end. They
// need the limits and the store of newRejecting.
func rejectedRequests() []rejectedRequest {
	load := []string{loadType}
	good := strings.Repeat(`{"key":"a","value":"some text"}`+"\n", 3000)
	lines := func(name, body string, status int) rejectedRequest {
		return rejectedRequest{name: "load: " + name, target: "POST /v1/kv", headers: load, body: body, status: status}
	}
	big := strings.Repeat("v", 300<<10)
	return []rejectedRequest{
		lines("nonsense", "nonsense", 400),
		lines("bad first line", "{\n"+good, 400),
		lines("bad line in the middle", good+`{"key":""}`+"\n"+good, 400),
		lines("bad last line", good+"{", 400),
		lines("bad count", `{"key":"a","value":"1"}`+"\n"+`{"end":true,"count":7}`, 400),
		lines("line after the end", `{"end":true,"count":0}`+"\n"+good, 400),
		lines("line too long", good+`{"key":"a","value":"`+big+`"}`+"\n"+good, 413),
		lines("value too long", `{"key":"a","value":"`+big[:100<<10]+`"}`+"\n"+good, 413),
		lines("disk full", `{"key":"full","value":"1"}`+"\n"+good, 507),
		{"load: outcome unknown", "POST /v1/kv", load, `{"key":"lost","value":"1"}` + "\n" + good, 504},
		{"load: wrong type", "POST /v1/kv", []string{"Content-Type: text/csv"}, good, 400},
		{"load: unknown parameter", "POST /v1/kv?foo=1", load, good, 400},
		{"load: idempotency key", "POST /v1/kv", []string{loadType, "Idempotency-Key: k"}, good, 400},

		{"put: too big", "PUT /v1/kv/a", nil, big, 413},
		{"put: empty key", "PUT /v1/kv/", nil, "v", 400},
		{"put: unknown parameter", "PUT /v1/kv/a?foo=1", nil, big, 400},
		{"put: malformed precondition", "PUT /v1/kv/a", []string{"If-Match: x"}, "v", 400},
		{"put: precondition", "PUT /v1/kv/a", []string{`If-Match: "99999999"`}, "v", 412},
		{"put: disk full", "PUT /v1/kv/full", nil, "v", 507},
		{"put: outcome unknown", "PUT /v1/kv/lost", nil, "v", 504},
		{"get with a body", "GET /v1/kv/a", nil, "v", 400},
		{"delete with a body", "DELETE /v1/kv/a", nil, good, 400},
		{"no such method", "POST /v1/cluster", nil, "v", 405},
		{"no such resource", "POST /nowhere", nil, good, 404},
		{"txn: malformed", "POST /v1/txn", nil, `{"then":[{"fly":{}}]}` + good, 400},
		{"txn: cut short", "POST /v1/txn", nil, `{"then":[`, 400},
		{"txn: too big", "POST /v1/txn", nil, `{"then":["` + big, 413},
		{"settings: too low", "PUT /v1/cluster/settings", nil, `{"max_request_bytes":1}`, 400},
		{"settings: too big", "PUT /v1/cluster/settings", nil, big, 413},
	}
}

// newRejecting returns a fixture that rejects the requests of rejectedRequests. Its store reports a request whose context was
// canceled before the store was called.
func newRejecting(t *testing.T) *fixture {
	f := fixtureWithLimits(t, 64<<10, 200<<10)
	f.store.onTxn = func(ctx context.Context, txn kv.Txn) (kv.TxnResult, error) {
		if err := ctx.Err(); err != nil {
			return kv.TxnResult{}, err
		}
		if len(txn.Then) > 0 {
			switch txn.Then[0].Key {
			case "full":
				return kv.TxnResult{}, kv.NotApplied(kv.CodeDiskFull, "full")
			case "lost":
				return kv.TxnResult{}, kv.Unknown(nil, "lost")
			}
		}
		return kv.TxnResult{}, errGoOn
	}
	return f
}

// randomPieces is a body that arrives in pieces of random length.
type randomPieces struct {
	rnd  *rand.Rand
	rest string
}

func (r *randomPieces) Read(p []byte) (int, error) {
	if r.rest == "" {
		return 0, io.EOF
	}
	<-time.After(time.Millisecond) // so a rejection can arrive before the end of the body
	n := copy(p, r.rest[:1+r.rnd.IntN(len(r.rest))])
	r.rest = r.rest[n:]
	return n, nil
}

// rejectedTries is the number of requests that TestConnectionAfterRejection sends over each protocol.
var rejectedTries = long.Size(60, 500)

// The connection of a rejected request either serves the next request or is closed after the response.
func TestConnectionAfterRejection(t *testing.T) {
	t.Parallel()
	seed := long.Seed(t)
	t.Logf("seed %d", seed)
	t.Run("HTTP1", func(t *testing.T) {
		addr, rnd := newRejecting(t).listen(t), rand.New(rand.NewPCG(seed, 1))
		var conn net.Conn
		var r *bufio.Reader
		kept := 0
		for i := range rejectedTries {
			if conn == nil {
				conn = dial(t, addr)
				r = bufio.NewReader(conn)
			}
			all := rejectedRequests()
			c := all[rnd.IntN(len(all))]
			how := fmt.Sprintf("request %d, %s", i, c.name)
			resp := sendRejected(t, rnd, conn, r, &c, &how)
			if resp.StatusCode != c.status {
				t.Fatalf("%s: status %d, want %d", how, resp.StatusCode, c.status)
			}
			if resp.Close {
				_ = conn.(*net.TCPConn).CloseWrite() // the server may wait for a body that won't come
				wantClosed(t, r)
				_ = conn.Close()
				conn = nil
				continue
			}
			kept++
			send(t, conn, "PUT /v1/kv/next HTTP/1.1\r\nHost: h\r\nContent-Length: 1\r\n\r\nv")
			if resp, b := readResponse(t, r); resp.StatusCode >= 300 || resp.Close {
				t.Fatalf("%s: the next request on the connection: %d %s", how, resp.StatusCode, b)
			}
		}
		if kept < rejectedTries/long.Size(20, 5) {
			t.Errorf("only %d of %d connections were kept", kept, rejectedTries)
		}
	})
	t.Run("HTTP2", func(t *testing.T) {
		f, rnd := newRejecting(t), rand.New(rand.NewPCG(seed, 2))
		simulate(t, f.store.node, func(t *testing.T, s *simulation) {
			s.store.onTxn = f.store.onTxn
			s.start(t)
			tr := s.http2()
			dials := countDials(tr, s.client.DialContext)
			defer tr.CloseIdleConnections()
			do := func(how, target string, headers []string, body io.Reader) (int, string) {
				method, path, _ := strings.Cut(target, " ")
				req, err := http.NewRequestWithContext(t.Context(), method, "http://"+simulatedServer+path, body)
				if err != nil {
					t.Fatal(err)
				}
				addHeaders(t, req, headers)
				resp, err := tr.RoundTrip(req)
				if err != nil {
					t.Fatalf("%s: %v", how, err)
				}
				b, err := io.ReadAll(resp.Body)
				_ = resp.Body.Close()
				if err != nil {
					t.Fatalf("%s: %v", how, err)
				}
				return resp.StatusCode, string(b)
			}
			for i := range rejectedTries {
				all := rejectedRequests()
				c := all[rnd.IntN(len(all))]
				how := fmt.Sprintf("request %d, %s", i, c.name)
				var body io.Reader = strings.NewReader(c.body)
				if rnd.IntN(2) == 0 {
					how += ", of unknown length"
					body = &randomPieces{rand.New(rand.NewPCG(seed, uint64(i))), c.body}
				}
				began := time.Now()
				if status, b := do(how, c.target, c.headers, body); status != c.status {
					t.Fatalf("%s: %d %s, want %d", how, status, b, c.status)
				}
				if took := time.Since(began); took >= httpapi.LingerTime {
					t.Errorf("%s: the response took %v", how, took)
				}
				if status, b := do(how, "PUT /v1/kv/next", nil, strings.NewReader("v")); status >= 300 {
					t.Fatalf("%s: the next request on the connection: %d %s", how, status, b)
				}
			}
			if dials.Load() != 1 {
				t.Errorf("%d connections were needed", dials.Load())
			}
		})
	})
}

// countDials makes tr connect with dial, and only if it has no usable connection. Go's transport hands a new connection
// of HTTP/2 to the first request before it pools it. Without a limit, the second request can miss it and dial again.
func countDials(tr *http.Transport, dial func(context.Context, string, string) (net.Conn, error)) *atomic.Int64 {
	dials := new(atomic.Int64)
	tr.MaxConnsPerHost = 1
	tr.DialContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
		dials.Add(1)
		return dial(ctx, network, addr)
	}
	return dials
}

// sendRejected sends c over HTTP/1.1, in a random one of the ways in which clients send a body, and returns the response. It
// adds the way to how.
func sendRejected(t *testing.T, rnd *rand.Rand, conn net.Conn, r *bufio.Reader, c *rejectedRequest, how *string) *http.Response {
	t.Helper()
	body := []byte(c.body)
	headers := slices.Clone(c.headers)
	if rnd.IntN(2) == 0 {
		*how += ", chunked"
		headers = append(headers, "Transfer-Encoding: chunked")
		var chunks bytes.Buffer
		for rest := c.body; rest != ""; {
			n := 1 + rnd.IntN(len(rest))
			fmt.Fprintf(&chunks, "%x\r\n%s\r\n", n, rest[:n])
			rest = rest[n:]
		}
		chunks.WriteString("0\r\n\r\n")
		body = chunks.Bytes()
	} else {
		headers = append(headers, fmt.Sprint("Content-Length: ", len(c.body)))
	}
	ask := rnd.IntN(4) == 0
	if ask {
		*how += ", asked for"
		headers = append(headers, "Expect: 100-continue")
	}
	head := c.target + " HTTP/1.1\r\nHost: h\r\n" + strings.Join(headers, "\r\n") + "\r\n\r\n"
	if ask {
		send(t, conn, head)
		if resp, _ := readResponse(t, r); resp.StatusCode != http.StatusContinue {
			return resp
		}
	} else {
		body = append([]byte(head), body...)
	}
	// The client sends everything before it reads the response.
	for pieces := rnd.IntN(3); len(body) > 0; pieces-- {
		n := len(body)
		if pieces > 0 {
			n = 1 + rnd.IntN(n)
		}
		if _, err := conn.Write(body[:n]); err != nil {
			t.Fatalf("%s: the client could not send all: %v", *how, err)
		}
		body = body[n:]
	}
	resp, err := http.ReadResponse(r, nil)
	if err != nil {
		t.Fatalf("%s: no response: %v", *how, err)
	}
	if _, err := io.Copy(io.Discard, resp.Body); err != nil {
		t.Fatalf("%s: the response was cut off: %v", *how, err)
	}
	_ = resp.Body.Close()
	return resp
}

// lateListener makes connections on which the first bytes are noticed late, as on a busy machine.
type lateListener struct {
	net.Listener
	late time.Duration
}

func (l lateListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	return &lateConn{Conn: c, late: l.late}, err
}

type lateConn struct {
	net.Conn
	late time.Duration
}

func (c *lateConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	<-time.After(c.late)
	c.late = 0
	return n, err
}

// TestFirstRequestAtTheLastMoment: a request that comes when the time for its headers is nearly
// over is served, not taken for a malformed one.
func TestFirstRequestAtTheLastMoment(t *testing.T) {
	t.Parallel()
	const timeout = time.Second
	simulate(t, newFixture(t).store.node, func(t *testing.T, s *simulation) {
		s.serve(t, lateListener{s.open(t, simulatedServer), timeout + 100*time.Millisecond})
		conn := s.dial(t)
		send(t, conn, "PUT /v1/kv/a HTTP/1.1\r\nHost: h\r\nContent-Length: 1\r\n\r\nv")
		if resp, b := readResponse(t, bufio.NewReader(conn)); resp.StatusCode != http.StatusCreated {
			t.Errorf("%d %s", resp.StatusCode, b)
		}
	}, func(c *Config) { c.HeaderTimeout = timeout })
}

// The server can't end a stream while the socket is full.
func TestHTTP2ClientThatReadsNothingLosesItsConnection(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.store.write(kv.Op{Kind: kv.OpPut, Key: "k", Value: make([]byte, 1<<20)})
	simulate(t, f.store.node, func(t *testing.T, s *simulation) {
		s.start(t)
		send(t, s.dial(t), getOverHTTP2("/v1/kv/k", 1<<30))
		if <-time.After(time.Second); s.budget.ResponseBytes() == 0 {
			t.Fatal("the response doesn't wait for its client")
		}
		if <-time.After(time.Minute); s.budget.ResponseBytes() != 0 || s.srv.Conns().Open() != 0 {
			t.Errorf("%d connections hold %d bytes", s.srv.Conns().Open(), s.budget.ResponseBytes())
		}
	})
}
