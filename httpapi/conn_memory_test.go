package httpapi_test

import (
	"bufio"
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

	"github.com/settkv/sett/httpapi/listener"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/long"
	"github.com/settkv/sett/test/testnode"
)

// testTLS returns the settings of a server with a certificate for loopback, and those of its clients.
func testTLS() (server, client *tls.Config) {
	s := httptest.NewTLSServer(nil)
	defer s.Close()
	return &tls.Config{Certificates: s.TLS.Certificates, NextProtos: []string{"h2", "http/1.1"}},
		&tls.Config{InsecureSkipVerify: true, NextProtos: []string{"h2", "http/1.1"}}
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

func TestUnauthenticatedClientsTakeLittleMemoryOverHTTP2(t *testing.T) {
	const whole, unfinished = 5, 1 // flags
	// A window of 0 bytes keeps all responses waiting.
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
		"requests that the library rejects": {2, requestFrames(250, whole, append(cookies, "te", "bad")...) + ping},
		"responses that nobody reads":       {20, requestFrames(250, whole) + ping},
		"announced trailers":                {2, requestFrames(250, whole, "te", "bad", "trailer", names.String())},
		"unfinished headers":                {80, requestFrames(1, whole) + frame(1, unfinished, 3, strings.Repeat("\xa2", 7000))},
		"announced frames":                  {40, frame(0xfa, 0, 0, strings.Repeat("x", 1<<20-1))[:10]},
	} {
		for _, scheme := range long.Size([]string{"http"}, []string{"http", "https"}) {
			t.Run(name+"/"+scheme, func(t *testing.T) {
				server, client := testTLS()
				f := sharedFixture(t, locked, func(c *Config) {
					if scheme == "https" {
						c.TLS = server
					}
				})
				f.srv.Conns().Headers.Max = 2 << 20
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
						_ = c.SetReadDeadline(time.Now().Add(long.Size(150*time.Millisecond, 300*time.Millisecond)))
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

// fetch sends a request and returns the status of the response, or 0 after an error.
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

func TestValidTokensNeedNoHeaderMemory(t *testing.T) {
	t.Parallel()
	f := fixtureOf(t, testnode.Start(t), locked)
	f.srv.Conns().Headers.Max = 0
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

func TestProbesOverHTTP2NeverRunOutOfMemory(t *testing.T) {
	t.Parallel()
	f := sharedFixture(t, locked)
	f.srv.Conns().Headers.Max = 4 << 20
	addr, c := f.listen(t), http2Client(t)
	for i := range 500 {
		if got := fetch(t, c, "GET http://"+addr+"/livez", ""); got != http.StatusOK {
			t.Fatalf("probe %d: status %d", i, got)
		}
	}
	eventually(t, "all memory is free", func() bool {
		c.CloseIdleConnections()
		return f.srv.Conns().Headers.Used() == 0
	})
}

func TestEachAnnouncedTrailerCountsAfterLogin(t *testing.T) {
	t.Parallel()
	r := &http.Request{Trailer: http.Header{}} // the server moves the names there from Header
	for i := range 1000 {
		r.Trailer[fmt.Sprint(i)] = nil
	}
	if n := listener.RequestHeaderBytes(r); n < 1000*listener.FieldBytes {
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

// getOverHTTP2 returns the first bytes of a connection that gets a short path, with that window for the response.
func getOverHTTP2(path string, window uint32) string {
	const frameWindow, getWithoutTLS, host = 8, "\x82\x86", "\x01\x01h"
	size := string(binary.BigEndian.AppendUint32(nil, window))
	block := getWithoutTLS + host + string([]byte{4, byte(len(path))}) + path
	return preface + frame(frameSettings, 0, 0, "\x00\x04"+size) + frame(frameWindow, 0, 0, size) +
		frame(frameHeaders, flagEndHeaders|flagEndStream, 1, block)
}

func TestValidTokensTakeLittleMemoryOverHTTP2(t *testing.T) {
	const whole = flagEndHeaders | flagEndStream
	// A window of 0 bytes keeps all responses waiting. The first request shows the token.
	begin := preface + frame(frameSettings, 0, 0, "\x00\x04\x00\x00\x00\x00")
	login := requestFrames(1, whole, "authorization", "Bearer valid")
	rest := func(flags byte, fields ...string) string {
		first := len(requestFrames(1, flags, fields...))
		all := requestFrames(249, flags, fields...)
		// Only the first request fills the table of headers, so it gets a new stream instead of being left out.
		return frame(frameHeaders, flags, 3, all[frameHeaderBytes:first]) + all[first:][len(requestFrames(2, flags, fields...))-first:]
	}
	cookies := slices.Repeat([]string{"cookie", strings.Repeat("c", 3500)}, 70)
	upload := rest(flagEndHeaders, "te", "bad")
	upload = upload[:frameHeaderBytes+int(upload[2])] + strings.Repeat(frame(frameData, 0, 3, strings.Repeat("b", listener.MaxFrameBytes)), 60)
	for name, tt := range map[string]struct {
		conns  int
		frames string
	}{
		"long headers that the server rejects": {2, rest(whole, append(cookies, "te", "bad")...)},
		"responses that nobody reads":          {20, rest(whole)},
		"bodies that nobody reads":             {30, upload},
	} {
		t.Run(name, func(t *testing.T) {
			f := sharedFixture(t, locked)
			f.store.write(kv.Op{Kind: kv.OpDelete, Key: "k"})
			f.srv.Conns().Ledgers.Max = 2 << 20
			addr := f.listen(t)
			before := liveBytes()
			var all sync.WaitGroup
			for range tt.conns {
				c := dial(t, addr)
				defer c.Close()
				send(t, c, begin+login)
				for header := make([]byte, frameHeaderBytes); header[3] != frameHeaders; {
					if _, err := io.ReadFull(c, header); err != nil {
						t.Fatal(err)
					}
					_, _ = io.CopyN(io.Discard, c, int64(binary.BigEndian.Uint32(header)>>8)) // the next read fails, too
				}
				all.Go(func() {
					// No frame tells that the server has read everything. A slow machine can only make this test pass.
					_ = c.SetDeadline(time.Now().Add(long.Size(200*time.Millisecond, 500*time.Millisecond)))
					_, _ = io.WriteString(c, tt.frames)
					_, _ = io.Copy(io.Discard, c)
				})
			}
			all.Wait()
			took := liveBytes() - before
			t.Logf("%d connections take %d KiB", tt.conns, took>>10)
			if took > 28<<20 { // the allowances of two connections have 16 MiB
				t.Error("that is too much")
			}
			if got := fetch(t, http2Client(t), "PUT http://"+addr+"/v1/kv/k", strings.Repeat("v", 500<<10), "Authorization: Bearer valid"); got != http.StatusCreated {
				t.Errorf("another client: status %d", got)
			}
		})
	}
}

// Without any shared memory, a connection still serves many requests at once, and its ledger returns to nothing.
func TestLedgerGivesEverythingBack(t *testing.T) {
	t.Parallel()
	f := sharedFixture(t, locked)
	f.srv.Conns().Ledgers.Max = 0
	addr, c := f.listen(t), http2Client(t)
	var all sync.WaitGroup
	for range 40 {
		all.Go(func() {
			for range long.Size(1, 5) {
				for _, r := range [][2]string{{"PUT", strings.Repeat("v", 100<<10)}, {"GET", ""}} {
					if got := fetch(t, c, r[0]+" http://"+addr+"/v1/kv/k", r[1], "Authorization: Bearer valid"); got/100 != 2 {
						t.Errorf("%s: status %d", r[0], got)
						return
					}
				}
			}
		})
	}
	all.Wait()
	eventually(t, "all memory is free", func() bool { return f.srv.Conns().Ledgers.Used() == 0 })
}

// Long headers of many clients have bounded memory. Those with short headers are served meanwhile.
func TestLongHeadersHaveBoundedMemory(t *testing.T) {
	t.Parallel()
	f := sharedFixture(t)
	f.srv.Conns().Headers.Max = 40 << 10
	addr := f.listen(t)
	big := "GET /livez HTTP/1.1\r\nHost: h\r\nX: " + strings.Repeat("x", 40<<10)
	first, second := dial(t, addr), dial(t, addr)
	send(t, first, big)
	for f.srv.Conns().Headers.Used() < int64(len(big)-16<<10) {
		runtime.Gosched()
	}
	_, _ = io.WriteString(second, big) // the server may close the connection first
	if n, err := io.Copy(io.Discard, second); n > 0 || err != nil && strings.Contains(err.Error(), "i/o timeout") {
		t.Errorf("more headers than fit: %d bytes, %v", n, err)
	}
	for _, rest := range []string{"\r\n\r\n", big + "\r\n\r\n"} { // the second request has the memory of the first
		send(t, first, rest)
		if resp, b := readResponse(t, bufio.NewReader(first)); resp.StatusCode != http.StatusOK {
			t.Errorf("%s %s", resp.Status, b)
		}
	}
	if err := first.Close(); err != nil {
		t.Fatal(err)
	}
	for f.srv.Conns().Headers.Used() != 0 {
		runtime.Gosched()
	}
}

// The same holds for requests that share a connection of HTTP/2, also if their headers are compressed.
func TestLongHeadersHaveBoundedMemoryHTTP2(t *testing.T) {
	t.Parallel()
	f := sharedFixture(t)
	f.srv.Conns().Headers.Max = 60 << 10
	begun, goOn := make(chan struct{}), make(chan struct{})
	f.store.onTxn = func(context.Context, kv.Txn) (kv.TxnResult, error) {
		begun <- struct{}{}
		<-goOn
		return kv.TxnResult{}, errGoOn
	}
	var p http.Protocols
	p.SetUnencryptedHTTP2(true)
	tr := &http.Transport{Protocols: &p}
	defer tr.CloseIdleConnections()
	addr := f.listen(t)
	do := func(method, path string, headers int) error {
		req, err := http.NewRequestWithContext(t.Context(), method, "http://"+addr+path, nil)
		if err != nil {
			t.Fatal(err)
		}
		for range headers {
			req.Header.Add("X", "y")
		}
		resp, err := tr.RoundTrip(req)
		if err != nil {
			return err
		}
		return resp.Body.Close()
	}
	if err := do(http.MethodGet, "/livez", 1); err != nil { // the connection is authenticated after it
		t.Fatal(err)
	}
	const many = 450 // about 60 KB
	first := make(chan error)
	go func() { first <- do(http.MethodPut, "/v1/kv/a", many) }()
	<-begun
	if err := do(http.MethodGet, "/livez", many); err == nil {
		t.Error("more headers than fit were accepted")
	}
	if err := do(http.MethodGet, "/livez", 1); err != nil {
		t.Errorf("short headers: %v", err)
	}
	close(goOn)
	if err := <-first; err != nil {
		t.Errorf("the first request: %v", err)
	}
	for f.srv.Conns().Headers.Used() != 0 {
		runtime.Gosched()
	}
	if err := do(http.MethodGet, "/livez", many); err != nil {
		t.Errorf("after the first request: %v", err)
	}
}

// Bodies over HTTP/2 need no memory for headers, and a connection that only sends frames doesn't use up the memory of others.
func TestBodiesNeedNoHeaderMemory(t *testing.T) {
	t.Parallel()
	f := sharedFixture(t)
	f.srv.Conns().Headers.Max = listener.MaxHeaderBytes
	addr := f.listen(t)
	idle := dial(t, addr)
	unknown := "\x00\x40\x00\xfa\x00\x00\x00\x00\x00" + strings.Repeat("x", 16<<10) // a frame of an unknown type
	ping := "\x00\x00\x08\x06\x00\x00\x00\x00\x00all read"
	send(t, idle, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00"+strings.Repeat(unknown, 64)+ping)
	for r, got := bufio.NewReader(idle), ""; !strings.HasSuffix(got, "all read"); {
		b, err := r.ReadByte()
		if err != nil {
			t.Fatal(err)
		}
		got += string(b)
	}
	var p http.Protocols
	p.SetUnencryptedHTTP2(true)
	tr := &http.Transport{Protocols: &p}
	defer tr.CloseIdleConnections()
	for i := range long.Size(10, 50) {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPut, "http://"+addr+"/v1/kv/a", strings.NewReader(strings.Repeat("v", 250<<10)))
		if err != nil {
			t.Fatal(err)
		}
		resp, err := tr.RoundTrip(req)
		if err != nil {
			t.Fatalf("upload %d: %v", i, err)
		}
		if err := resp.Body.Close(); err != nil {
			t.Fatal(err)
		}
	}
}
