package httpapi_test

import (
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/settkv/sett/httpapi"
	"github.com/settkv/sett/internal/testing/long"
)

func TestBurstOverHTTP2Succeeds(t *testing.T) {
	for name, tt := range map[string]struct{ conns, calls int }{
		"one connection":        {1, long.Size(2500, 50_000)},
		"more calls than slots": {3, 1500},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, func(c *Config) { c.MaxInflightBytes = 300 * httpapi.WaitingBytes })
			url, value := "http://"+f.listen(t)+"/v1/kv/k", strings.Repeat("v", 1<<10)
			var all sync.WaitGroup
			var failed atomic.Int64
			for range tt.conns {
				var p http.Protocols
				p.SetUnencryptedHTTP2(true)
				// With so small a window, the responses depend on the client's WINDOW_UPDATE frames.
				limits := &http.HTTP2Config{MaxReceiveBufferPerConnection: 64 << 10}
				c := &http.Client{Transport: &http.Transport{Protocols: &p, MaxConnsPerHost: 1, HTTP2: limits}}
				defer c.CloseIdleConnections()
				fetch(t, c, "PUT "+url, value)
				// The test queues the calls, because Go's StrictMaxConcurrentRequests deadlocks within the client.
				streams := make(chan struct{}, 240)
				for i := range tt.calls / tt.conns {
					all.Go(func() {
						streams <- struct{}{}
						defer func() { <-streams }()
						if fetch(t, c, [...]string{"GET ", "PUT "}[i%2]+url, value[:i%2*len(value)])/100 != 2 {
							failed.Add(1)
						}
					})
				}
			}
			if all.Wait(); failed.Load() > 0 {
				t.Errorf("%d of %d calls failed", failed.Load(), tt.calls)
			}
		})
	}
}
