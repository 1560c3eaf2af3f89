package httpapi_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/settkv/sett/internal/budget"
)

// slowLink is a connection that takes 5 µs to read a byte.
type slowLink struct{ net.Conn }

func (l slowLink) Read(p []byte) (int, error) {
	n, err := l.Conn.Read(p)
	<-time.After(time.Duration(n) * 5 * time.Microsecond)
	return n, err
}

func TestResponsesThatShareASlowLinkAreComplete(t *testing.T) {
	t.Parallel()
	simulate(t, newFixture(t).store.node, func(t *testing.T, s *simulation) {
		s.start(t)
		tr := s.http2()
		defer tr.CloseIdleConnections()
		tr.DialContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
			c, err := s.client.DialContext(ctx, network, addr)
			return slowLink{c}, err
		}
		call := func(method, body string) {
			const url = "http://" + simulatedServer + "/v1/kv/a"
			req, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
			var resp *http.Response
			if err == nil {
				resp, err = tr.RoundTrip(req)
			}
			if err == nil {
				defer resp.Body.Close()
				_, err = io.Copy(io.Discard, resp.Body)
			}
			if err != nil {
				t.Error(err)
			} else if resp.StatusCode > http.StatusCreated {
				t.Error(resp.Status)
			}
		}
		call(http.MethodPut, strings.Repeat("v", 64<<10))
		var wg sync.WaitGroup
		for range 100 { // a piece for each takes 16 s
			wg.Go(func() { call(http.MethodGet, "") })
		}
		wg.Wait()
	})
}

func TestStalledBodyStaysUntilItsMemoryIsNeeded(t *testing.T) {
	t.Parallel()
	simulate(t, sharedFixture(t).store.node, func(t *testing.T, s *simulation) {
		s.start(t)
		const head = "PUT /v1/kv/a?timeout=1m HTTP/1.1\r\nHost: h\r\nContent-Length: 1000000\r\n\r\n"
		send(t, s.dial(t), head+strings.Repeat("v", 600<<10))
		if <-time.After(10 * time.Second); s.budget.Requests.Used() == 0 {
			t.Fatal("the request has ended although nobody needs its memory")
		}
		other := budget.Grant{Account: s.budget.Requests}
		if err := other.Await(t.Context(), 2<<20); err != nil {
			t.Errorf("the request has kept the memory that another one needed: %v", err)
		}
	}, func(c *Config) { c.MaxInflightBytes, c.ProgressTimeout = 2<<20, time.Minute })
}

func TestLongBodiesLeaveMemoryForShortOnes(t *testing.T) {
	t.Parallel()
	simulate(t, newFixture(t).store.node, func(t *testing.T, s *simulation) {
		s.start(t)
		others := budget.Grant{Account: s.budget.Requests}
		others.Add(others.Account.Capacity() / 8 * 7)
		for size, want := range map[int]int{8 << 10: http.StatusCreated, 9 << 10: http.StatusTooManyRequests} {
			c, body := s.dial(t), strings.Repeat("v", size)
			send(t, c, fmt.Sprintf("PUT /v1/kv/a HTTP/1.1\r\nHost: h\r\nContent-Length: %d\r\n\r\n%s", size, body))
			if resp, text := readResponse(t, bufio.NewReader(c)); resp.StatusCode != want {
				t.Errorf("a body of %d bytes: %d %s, want %d", size, resp.StatusCode, text, want)
			}
		}
	})
}
