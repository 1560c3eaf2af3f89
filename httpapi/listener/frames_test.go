package listener

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"testing"

	"golang.org/x/net/http2/hpack"
)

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

func TestFrameMeterIgnoresPaddingAndPieces(t *testing.T) {
	block := requestFrames(1, 0, slices.Repeat([]string{"cookie", strings.Repeat("c", 1000)}, 20)...)[frameHeaderBytes:]
	rest := frame(frameContinuation, flagEndHeaders, 1, block[100:]) + frame(frameData, 0, 1, "") + frame(frameData, 0, 1, "body")
	want, err := newFrameMeter().measure([]byte(frame(frameHeaders, 0, 1, block[:100]) + rest))
	if err != nil || want < 20*1000 {
		t.Fatalf("%d bytes, %v", want, err)
	}
	padded := frame(frameHeaders, flagPadded|flagPriority, 1, "\x03\x80\x80\x80\x80\x80"+block[:100]+"\x80\x80\x80") + rest
	for seed := range uint64(100) {
		rng, m, got := rand.New(rand.NewPCG(seed, 0)), newFrameMeter(), 0
		for p := []byte(padded); len(p) > 0; {
			n := min(len(p), rng.IntN(20))
			cost, err := m.measure(p[:n])
			if err != nil {
				t.Fatalf("seed %d: %v", seed, err)
			}
			got, p = got+cost, p[n:]
		}
		if got != want {
			t.Fatalf("seed %d: %d bytes, want %d", seed, got, want)
		}
	}
}

// The server survives some malformed frames without decoding them. The meter's table of headers would differ from its own then.
func TestFrameMeterRejectsMalformedHeaders(t *testing.T) {
	for name, frames := range map[string]string{
		"long padding":      frame(frameHeaders, flagPadded, 1, "\xff"),
		"short priority":    frame(frameHeaders, flagPriority, 1, "ab"),
		"lone continuation": frame(frameContinuation, flagEndHeaders, 1, "\x82"),
		"interrupted":       frame(frameHeaders, 0, 1, "\x82") + frame(frameData, 0, 1, ""),
	} {
		if _, err := newFrameMeter().measure([]byte(frames)); err == nil {
			t.Errorf("%s: no error", name)
		}
	}
}

func TestEachAnnouncedTrailerCounts(t *testing.T) {
	names := strings.Repeat("a,", 1000)
	n, err := newFrameMeter().measure([]byte(requestFrames(1, flagEndHeaders, "trailer", names)))
	if plain := headerBytes([]byte("Trailer: " + names)); err != nil || min(n, plain) < 1000*FieldBytes {
		t.Errorf("%d bytes over HTTP/1, %d over HTTP/2: %v", plain, n, err)
	}
}

func TestBodiesCountAgainAfterAnIdleConnectionsShareIsReleased(t *testing.T) {
	socket, _ := net.Pipe()
	c := newListener(nil, 1).newConn(socket, func() {})
	defer c.Close()
	count := func(frames string) {
		t.Helper()
		if err := c.count([]byte(frames)); err != nil {
			t.Fatal(err)
		}
	}
	count(Preface)
	c.UseGRPC()
	const size = 8 << 10
	body := frame(frameData, 0, 1, strings.Repeat("b", size))
	count(requestFrames(1, flagEndHeaders))
	for range 2 * StreamWindowBytes / size {
		count(body)
	}
	c.ledger.Load().send([]byte(frame(frameReset, 0, 1, "\x00\x00\x00\x08")))
	if count(requestFrames(1, flagEndHeaders) + body); c.share.bytes < size {
		t.Errorf("an open stream with a body of %d bytes counts as %d", size, c.share.bytes)
	}
}

func TestLedgerKeepsResetStreamsUntilAHandlerReturns(t *testing.T) {
	memory := &Memory{}
	m := newFrameMeter()
	m.ledger = newLedger(&Pool{})
	m.ledger.memory = memory
	m.ledger.begin()
	frames := requestFrames(10, flagEndHeaders)
	for i := range 10 {
		frames += frame(frameReset, 0, 2*i+1, "\x00\x00\x00\x08")
	}
	if _, err := m.measure([]byte(frames)); err != nil || memory.used.Load() != 10*streamBytes-freeLedgerBytes {
		t.Errorf("%d bytes: %v", memory.used.Load(), err)
	}
	if m.ledger.finish(false); memory.used.Load() != 0 {
		t.Errorf("%d bytes are left", memory.used.Load())
	}
}
