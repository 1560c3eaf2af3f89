package httpapi_test

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/settkv/sett/httpapi"
	"github.com/settkv/sett/kv"
)

// A client that sends its whole body before it reads gets the response that rejects it, over HTTP/1.1 and HTTP/2.
func TestRejectionArrives(t *testing.T) {
	t.Parallel()
	f := fixtureWithLimits(t, 8<<20, 32<<20)
	huge := bytes.Repeat([]byte("v"), 32<<20+1)
	big := huge[:8<<20+1]
	for _, c := range []struct {
		target string
		body   []byte
		status int
	}{
		{"/v1/kv/a", big, http.StatusRequestEntityTooLarge},
		{"/v1/kv/a?foo=1", big[:100000], http.StatusBadRequest},
		{"/v1/kv/a?foo=1", big, http.StatusBadRequest},
		{"/v1/kv/a", huge, http.StatusRequestEntityTooLarge},
	} {
		simulate(t, f.store.node, func(t *testing.T, s *simulation) {
			s.start(t)
			conn := s.dial(t)
			head := fmt.Sprintf("PUT %s HTTP/1.1\r\nHost: h\r\nContent-Length: %d\r\n\r\n", c.target, len(c.body))
			// The client sends its body in pieces and reads the response only afterwards.
			if _, err := io.Copy(conn, io.MultiReader(strings.NewReader(head), bytes.NewReader(c.body))); err != nil {
				t.Fatalf("%s, %d bytes: the client could not send: %v", c.target, len(c.body), err)
			}
			if resp, b := readResponse(t, bufio.NewReader(conn)); resp.StatusCode != c.status {
				t.Errorf("%s, %d bytes: %d %s", c.target, len(c.body), resp.StatusCode, b)
			}

			tr := s.http2()
			req, err := http.NewRequestWithContext(t.Context(), http.MethodPut, "http://"+simulatedServer+c.target, bytes.NewReader(c.body))
			if err != nil {
				t.Fatal(err)
			}
			resp, err := tr.RoundTrip(req)
			if err != nil {
				t.Fatalf("%s, %d bytes over HTTP/2: %v", c.target, len(c.body), err)
			}
			b, err := io.ReadAll(resp.Body)
			_ = resp.Body.Close()
			if err != nil || resp.StatusCode != c.status || !bytes.Contains(b, []byte(`"outcome":"not-applied"`)) {
				t.Errorf("%s, %d bytes over HTTP/2: %d %s: %v", c.target, len(c.body), resp.StatusCode, b, err)
			}
			tr.CloseIdleConnections()
		})
	}
}

// TestRejectionArrivesBeforeReset: a client that sends on after the response over HTTP/2, as curl
// does, gets the whole response without its stream being reset. libcurl drops the response otherwise.
func TestRejectionArrivesBeforeReset(t *testing.T) {
	t.Parallel()
	f := sharedFixture(t)
	load := strings.Repeat(`{"key":"a","value":"some text"}`+"\n", 10000)
	for _, c := range []struct{ method, path, contentType, body string }{
		{"PUT", "/v1/kv/a?foo=1", "text/plain", strings.Repeat("v", 8<<20)}, // more than the window
		{"POST", "/v1/kv", "application/x-ndjson", load + "nonsense\n" + strings.Repeat(load, 25)},
	} {
		simulate(t, f.store.node, func(t *testing.T, s *simulation) {
			s.network.Latency = httpapi.LingerPause / 100 // the server has to wait for the rest of the body
			s.start(t)
			if err := sendAll(s.dial(t), c.method+" "+c.path, c.contentType, c.body); err != nil {
				t.Errorf("%s %s: %v", c.method, c.path, err)
			}
		})
	}
}

// sendAll sends a request over HTTP/2, all of its body regardless of what the server sends, frame by
// frame (RFC 9113). It returns an error if the stream is reset. target is the method and the path.
func sendAll(conn net.Conn, target, contentType, body string) error {
	const data, headers, reset, settings, windowUpdate = 0, 1, 3, 4, 8
	const endStream, ack, endHeaders, initialWindow = 1, 1, 4, 4
	method, path, _ := strings.Cut(target, " ")
	send := func(kind, flags byte, stream uint32, payload string) error {
		b := binary.BigEndian.AppendUint32(nil, uint32(len(payload))<<8|uint32(kind))
		b = binary.BigEndian.AppendUint32(append(b, flags), stream)
		_, err := io.WriteString(conn, string(b)+payload)
		return err
	}
	var block strings.Builder
	for _, h := range [][2]string{{":method", method}, {":scheme", "http"}, {":authority", "h"}, {":path", path}, {"content-type", contentType}} {
		fmt.Fprintf(&block, "\x00%c%s%c%s", len(h[0]), h[0], len(h[1]), h[1]) // not indexed, no Huffman code
	}
	_, err := io.WriteString(conn, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
	err = errors.Join(err, send(settings, 0, 0, ""), send(headers, endHeaders, 1, block.String()))
	window := [2]int{65535, 65535} // what the server takes: on the connection, on the stream
	for err == nil {
		for n := min(window[0], window[1], len(body), 16384); n > 0 && err == nil; n = min(window[0], window[1], len(body), 16384) {
			var flags byte
			if n == len(body) {
				flags = endStream
			}
			err = send(data, flags, 1, body[:n])
			window[0], window[1], body = window[0]-n, window[1]-n, body[n:]
		}
		head := make([]byte, 9)
		if _, err := io.ReadFull(conn, head); err != nil {
			return err
		}
		payload := make([]byte, binary.BigEndian.Uint32(head)>>8)
		if _, err := io.ReadFull(conn, payload); err != nil {
			return err
		}
		kind, flags, stream := head[3], head[4], binary.BigEndian.Uint32(head[5:])
		switch {
		case kind == reset:
			return fmt.Errorf("the stream was reset with %d bytes to send", len(body))
		case kind == data && flags&endStream != 0 && body != "":
			return fmt.Errorf("the response ended with %d bytes to send, so a reset follows", len(body))
		case kind == data && flags&endStream != 0:
			return nil
		case kind == windowUpdate:
			window[stream] += int(binary.BigEndian.Uint32(payload))
		case kind == settings && flags&ack == 0:
			for ; len(payload) >= 6; payload = payload[6:] {
				if binary.BigEndian.Uint16(payload) == initialWindow {
					window[1] += int(binary.BigEndian.Uint32(payload[2:])) - 65535
				}
			}
			err = send(settings, ack, 0, "")
		}
	}
	return err
}

// A precondition that the server can't check is rejected, not ignored.
func TestIfUnmodifiedSinceIsRejected(t *testing.T) {
	t.Parallel()
	f := sharedFixture(t)
	for _, req := range []string{"PUT", "DELETE", "POST"} {
		w := f.do(t, req, "/v1/kv/a", "", "If-Unmodified-Since: Thu, 26 Nov 2020 12:30:28 GMT")
		wantProblem(t, w, 400, kv.CodeInvalidArgument)
	}
}
