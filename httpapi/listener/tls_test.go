package listener

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/tls"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestLongHandshakesAreRejected(t *testing.T) {
	server, short := testTLS()
	long := short.Clone()
	long.NextProtos = append(long.NextProtos, slices.Repeat([]string{strings.Repeat("x", 128)}, maxHandshakeBytes/128)...)
	full := serve(t, newListener(server, 1))
	if err := tls.Client(dial(t, full), short).Handshake(); err != nil {
		t.Fatal(err)
	}
	for name, addr := range map[string]string{
		"within the limit of connections": serve(t, newListener(server, 1)),
		"beyond the limit of connections": full,
	} {
		if tls.Client(dial(t, addr), long).Handshake() == nil {
			t.Errorf("%s, the server accepts a long handshake", name)
		}
	}
}

// lateHandshakes does a handshake of TLS 1.3 on raw. The returned function then sends a record of the type handshake.
func lateHandshakes(t *testing.T, raw net.Conn, client *tls.Config) func(p []byte) {
	t.Helper()
	var keys strings.Builder
	client.KeyLogWriter = &keys
	c := tls.Client(raw, client)
	if err := c.Handshake(); err != nil {
		t.Fatal(err)
	}
	if suite := c.ConnectionState().CipherSuite; suite == tls.TLS_CHACHA20_POLY1305_SHA256 {
		t.Skip("SKIPPED: the test needs a CPU with AES")
	} else if suite != tls.TLS_AES_128_GCM_SHA256 {
		t.Fatalf("the test can't encrypt with %s", tls.CipherSuiteName(suite))
	}
	// crypto/tls sends no such message, so the test encrypts the records itself (RFC 8446, 5.2 and 7.3).
	_, line, _ := strings.Cut(keys.String(), "CLIENT_TRAFFIC_SECRET_0 ")
	secret, _ := hex.DecodeString(strings.Fields(line)[1])
	derive := func(label string, n byte) []byte {
		b, _ := hkdf.Expand(sha256.New, secret, string([]byte{0, n, byte(len(label))})+label+"\x00", int(n))
		return b
	}
	block, _ := aes.NewCipher(derive("tls13 key", 16))
	gcm, _ := cipher.NewGCM(block)
	var sent byte
	return func(p []byte) {
		p = append(slices.Clone(p), 22) // the record's type
		header := binary.BigEndian.AppendUint16([]byte{23, 3, 3}, uint16(len(p)+gcm.Overhead()))
		nonce := derive("tls13 iv", 12)
		nonce[11] ^= sent
		sent++
		_, _ = raw.Write(gcm.Seal(slices.Clone(header), nonce, p, header)) // the server may have closed
	}
}

func TestLateHandshakeMessagesAreBounded(t *testing.T) {
	server, client := testTLS()
	raw := dial(t, serve(t, newListener(server, 1)))
	send := lateHandshakes(t, raw, client)
	send([]byte{11, 4, 0, 0}) // announces a certificate of 256 KiB
	for range 5 {
		send(make([]byte, 16<<10))
	}
	wantHangUp(t, raw)
}

func TestUnreadKeyUpdateEndsTheConnection(t *testing.T) {
	server, client := testTLS()
	synctest.Test(t, func(t *testing.T) {
		server.SessionTicketsDisabled = true
		l := newListener(server, 1)
		l.Pool.cfg.ProgressTimeout = 2 * time.Second
		raw, socket := net.Pipe() // has no buffer, like a socket that is full
		defer raw.Close()
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			_, _ = io.Copy(io.Discard, l.newConn(socket, func() {}))
		}()
		lateHandshakes(t, raw, client)([]byte{24, 0, 0, 1, 1}) // a key update that asks for a response
		select {
		case <-ended:
		case <-time.After(15 * time.Second):
			t.Error("the server still waits for the client to read its key update")
		}
	})
}

// closeWhileStopping closes a new connection of l, and returns the bytes that its client reads after the handshake.
func closeWhileStopping(t *testing.T, l *Listener, client *tls.Config, reads bool) []byte {
	t.Helper()
	l.TLS.SessionTicketsDisabled, l.Stopping = true, func() bool { return true }
	raw, socket := net.Pipe() // has no buffer, like a socket that is full
	defer raw.Close()
	c, got := l.newConn(socket, func() {}), make(chan []byte, 1)
	go func() {
		var last []byte
		if tls.Client(raw, client).Handshake() == nil && reads {
			last, _ = io.ReadAll(raw)
		}
		got <- last
	}()
	if err := c.secure(); err != nil {
		t.Fatal(err)
	}
	_ = c.Close() // it fails if the client doesn't read
	return <-got
}

func TestStoppingServerSendsTheCloseAlert(t *testing.T) {
	server, client := testTLS()
	client.MaxVersion = tls.VersionTLS12 // later versions hide the type of a record
	synctest.Test(t, func(t *testing.T) {
		const alert = 21
		if got := closeWhileStopping(t, newListener(server, 1), client, true); len(got) == 0 || got[0] != alert {
			t.Errorf("the client reads %q", got)
		}
	})
}

func TestClientsThatTakeNoAlertDelayAStopByASecondAtMost(t *testing.T) {
	server, client := testTLS()
	synctest.Test(t, func(t *testing.T) {
		l, began := newListener(server, 1), time.Now()
		for range 50 {
			closeWhileStopping(t, l, client, false)
		}
		if took := time.Since(began); took > time.Second {
			t.Errorf("the stop took %v", took)
		}
	})
}

// tappedConn keeps the bytes that were read from it.
type tappedConn struct {
	net.Conn
	got []byte
}

func (c *tappedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.got = append(c.got, p[:n]...)
	return n, err
}

// TestErrorsOfTLSAreFinal: the HTTP server drops an error that comes within a line, and TLS 1.2 can be read on after it has
// rejected a handshake message. Each line of a request could then add 16 KiB to its buffer.
func TestErrorsOfTLSAreFinal(t *testing.T) {
	server, client := testTLS()
	var keys strings.Builder
	client.KeyLogWriter, client.MaxVersion = &keys, tls.VersionTLS12
	client.CipherSuites = []uint16{tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256}
	raw := &tappedConn{Conn: dial(t, serve(t, newListener(server, 1)))}
	if err := tls.Client(raw, client).Handshake(); err != nil {
		t.Fatal(err)
	}
	// The keys and records of RFC 5246, 6.3, and RFC 5288.
	logged := strings.Fields(keys.String())
	clientRandom, _ := hex.DecodeString(logged[1])
	secret, _ := hex.DecodeString(logged[2])
	mac := func(parts ...[]byte) []byte {
		h := hmac.New(sha256.New, secret)
		h.Write(slices.Concat(parts...))
		return h.Sum(nil)
	}
	serverRandom := raw.got[11:43]
	seed := slices.Concat([]byte("key expansion"), serverRandom, clientRandom)
	block, _ := aes.NewCipher(mac(mac(seed), seed)[:16])
	gcm, _ := cipher.NewGCM(block)
	salt, sent := mac(mac(mac(seed)), seed)[:4], uint64(0)
	record := func(kind byte, p []byte) []byte {
		sent++
		seq := binary.BigEndian.AppendUint64(nil, sent)
		header := func(n int) []byte { return binary.BigEndian.AppendUint16([]byte{kind, 3, 3}, uint16(n)) }
		body := gcm.Seal(slices.Clone(seq), slices.Concat(salt, seq), p, slices.Concat(seq, header(len(p))))
		return append(header(len(body)), body...)
	}
	const alert, handshake, data = 21, 22, 23
	warning, line := []byte{1, 90}, "GET /livez HTTP/1.1\r\nHost: h"
	for range 10 {
		_, _ = raw.Write(slices.Concat(record(data, []byte(line)), record(alert, warning), record(handshake, make([]byte, 16<<10))))
		line = "a:b"
	}
	wantHangUp(t, raw)
}

func wantHangUp(t *testing.T, c net.Conn) {
	t.Helper()
	_ = c.SetReadDeadline(time.Now().Add(10 * time.Second))
	if _, err := io.Copy(io.Discard, c); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Error("the server holds the handshake messages and waits for more")
	}
}
