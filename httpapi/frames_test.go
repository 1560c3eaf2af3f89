package httpapi

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/net/http2/hpack"

	"github.com/settkv/sett/internal/listener"
	"github.com/settkv/sett/kv"
)

// testTLS returns the settings of a server with a certificate for loopback, and those of its clients.
func testTLS() (server, client *tls.Config) {
	s := httptest.NewTLSServer(nil)
	defer s.Close()
	return &tls.Config{Certificates: s.TLS.Certificates, NextProtos: []string{"h2", "http/1.1"}},
		&tls.Config{InsecureSkipVerify: true, NextProtos: []string{"h2", "http/1.1"}}
}

// lockedFixture returns a server that accepts only the token "valid".
func lockedFixture(t *testing.T, change ...func(*Config)) (f *fixture) {
	return newFixture(t, append(change, func(c *Config) {
		c.Login = func(_ context.Context, token string) (Session, error) {
			if token != "valid" {
				return nil, kv.NotApplied(kv.CodeUnauthenticated, "no")
			}
			return f.store, nil
		}
	})...)
}

func frame(kind, flags byte, stream int, payload string) string {
	b := binary.BigEndian.AppendUint32(nil, uint32(len(payload))<<8|uint32(kind))
	return string(binary.BigEndian.AppendUint32(append(b, flags), uint32(stream))) + payload
}

// requestFrames returns n HEADERS frames for /livez. fields are names and values in turn.
func requestFrames(n int, flags byte, fields ...string) string {
	var all strings.Builder
	var block bytes.Buffer
	e := hpack.NewEncoder(&block)
	for i := range n {
		block.Reset()
		for f := range slices.Chunk(append([]string{":method", "GET", ":scheme", "http", ":authority", "h", ":path", "/livez"}, fields...), 2) {
			_ = e.WriteField(hpack.HeaderField{Name: f[0], Value: f[1]})
		}
		all.WriteString(frame(1, flags, 2*i+1, block.String()))
	}
	return all.String()
}

func liveBytes() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // empties the pools
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc + m.StackInuse)
}

func TestStrangersTakeLittleMemoryOverHTTP2(t *testing.T) {
	const whole, unfinished = 5, 1 // flags
	// A window of 0 bytes keeps all answers waiting.
	begin := "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(4, 0, 0, "\x00\x04\x00\x00\x00\x00")
	ping := frame(6, 0, 0, "all read")
	cookies := slices.Repeat([]string{"cookie", strings.Repeat("c", 3500)}, 70)
	var names strings.Builder
	for i := range 4000 {
		fmt.Fprintf(&names, "%x,", i)
	}
	for name, tt := range map[string]struct {
		conns  int
		frames string
	}{
		"requests that the library answers": {2, requestFrames(250, whole, append(cookies, "te", "bad")...) + ping},
		"answers that nobody reads":         {20, requestFrames(250, whole) + ping},
		"announced trailers":                {2, requestFrames(250, whole, "te", "bad", "trailer", names.String())},
		"unfinished headers":                {80, requestFrames(1, whole) + frame(1, unfinished, 3, strings.Repeat("\xa2", 7000))},
		"announced frames":                  {40, frame(0xfa, 0, 0, strings.Repeat("x", 1<<20-1))[:10]},
	} {
		for _, scheme := range []string{"http", "https"} {
			t.Run(name+"/"+scheme, func(t *testing.T) {
				server, client := testTLS()
				f := lockedFixture(t, func(c *Config) {
					if scheme == "https" {
						c.TLS = server
					}
				})
				f.srv.conns.Headers.Max = 2 << 20
				addr := f.listen(t)
				before := liveBytes()
				var all sync.WaitGroup
				for range tt.conns {
					c := dial(t, addr)
					if scheme == "https" {
						c = tls.Client(c, client)
					}
					all.Go(func() {
						_, _ = io.WriteString(c, begin+tt.frames)
						// No frame tells that the server has stopped to read. A slow machine can only make this test pass.
						_ = c.SetReadDeadline(time.Now().Add(300 * time.Millisecond))
						_, _ = io.Copy(io.Discard, c)
					})
				}
				all.Wait()
				took := liveBytes() - before
				t.Logf("%d connections sent %d KiB and take %d KiB", tt.conns, tt.conns*len(tt.frames)>>10, took>>10)
				if took > 16<<20 {
					t.Error("that is too much")
				}
			})
		}
	}
}

func http2Client(t *testing.T) *http.Client {
	var p http.Protocols
	p.SetUnencryptedHTTP2(true)
	c := &http.Client{Transport: &http.Transport{Protocols: &p}}
	t.Cleanup(c.CloseIdleConnections)
	return c
}

// fetch sends a request and returns the status of the answer, or 0 after an error.
func fetch(t *testing.T, c *http.Client, request, body string, headers ...string) int {
	method, url, _ := strings.Cut(request, " ")
	req, _ := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	addHeaders(t, req, headers)
	resp, err := c.Do(req)
	if err != nil {
		t.Log(err)
		return 0
	}
	defer resp.Body.Close()
	_, _ = io.Copy(io.Discard, resp.Body)
	return resp.StatusCode
}

func TestValidTokensNeedNoRoomOfStrangers(t *testing.T) {
	f := lockedFixture(t)
	f.srv.conns.Headers.Max = 0
	f.store.settings.MaxKeyBytes = 4096
	addr := f.listen(t)
	var all sync.WaitGroup
	for _, c := range []*http.Client{http2Client(t), http2Client(t), {Transport: &http.Transport{DisableKeepAlives: true}}} {
		for range 30 {
			all.Go(func() {
				if got := fetch(t, c, "PUT http://"+addr+"/v1/kv/"+strings.Repeat("%FE", 4096), strings.Repeat("\n", 100<<10), "Authorization: Bearer valid"); got/100 != 2 {
					t.Errorf("status %d", got)
				}
			})
		}
	}
	all.Wait()
}

func TestProbesOverHTTP2NeverRunOutOfRoom(t *testing.T) {
	f := lockedFixture(t)
	f.srv.conns.Headers.Max = 4 << 20
	addr, c := f.listen(t), http2Client(t)
	for i := range 500 {
		if got := fetch(t, c, "GET http://"+addr+"/livez", ""); got != http.StatusOK {
			t.Fatalf("probe %d: status %d", i, got)
		}
	}
	eventually(t, "all room is free", func() bool {
		c.CloseIdleConnections()
		return f.srv.conns.Headers.Used() == 0
	})
}

func TestEachAnnouncedTrailerCountsAfterLogin(t *testing.T) {
	r := &http.Request{Trailer: http.Header{}} // the server moves the names there from Header
	for i := range 1000 {
		r.Trailer[fmt.Sprint(i)] = nil
	}
	if n := headerBytes(r); n < 1000*listener.FieldBytes {
		t.Errorf("1000 announced trailers count as %d bytes", n)
	}
}

// Parts of HTTP/2 (RFC 9113).
const (
	preface                                = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
	frameHeaderBytes                       = 9
	frameData, frameHeaders, frameSettings = 0, 1, 4
	flagEndStream, flagEndHeaders          = 1, 4
)
