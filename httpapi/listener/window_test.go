package listener

import (
	"encoding/binary"
	"errors"
	"strings"
	"testing"
)

// newUploader returns an authenticated connection of the HTTP API, whose server has a window of UploadWindowBytes.
func newUploader(t *testing.T, l *Listener) *grpcPeer {
	p := &grpcPeer{t: t, socket: &recorder{}}
	p.Conn = l.newConn(p.socket, func() {})
	t.Cleanup(func() { _ = p.Close() })
	p.receive(Preface)
	p.Authenticate()
	p.send(frame(frameSettings, 0, 0, "\x00\x03\x00\x10\x00\x00"+"\x00\x04\x00\x10\x00\x00"))
	return p
}

// window returns how many bytes the client may send on a stream in all.
func (p *grpcPeer) window(stream uint32) (n int) {
	var c frameCutter
	out := p.socket.out.Bytes()
	for piece, ok := c.cut(&out); ok; piece, ok = c.cut(&out) {
		if piece.kind == frameSettings && len(piece.data) == 2*settingBytes {
			n += int(binary.BigEndian.Uint32(piece.data[settingBytes+2:]))
		} else if piece.kind == frameWindow && piece.stream == stream {
			n += int(binary.BigEndian.Uint32(piece.data))
		}
	}
	return n
}

func bodyFrames(stream, bytes int) string {
	return strings.Repeat(frame(frameData, 0, stream, strings.Repeat("b", MaxFrameBytes)), bytes/MaxFrameBytes)
}

func TestBodiesThatAreReadGetWideWindowsWhileMemoryIsFree(t *testing.T) {
	l := newListener(nil, 1)
	l.Pool.Ledgers.Max = 2 * wideningShare * UploadWindowBytes
	p := newUploader(t, l)
	upload := func(stream, want int) {
		t.Helper()
		p.receive(frame(frameHeaders, flagEndHeaders, stream, "\x82") + bodyFrames(stream, StreamWindowBytes))
		if got := p.window(uint32(stream)); got != StreamWindowBytes {
			t.Errorf("stream %d may send %d bytes before it is read", stream, got)
		}
		p.send(frame(frameWindow, 0, stream, "\x00\x01\x00\x00")) // the handler has read them
		if got := p.window(uint32(stream)) - StreamWindowBytes; got != want {
			t.Errorf("stream %d may send %d more bytes, want %d", stream, got, want)
		}
		p.receive(bodyFrames(stream, want))
	}
	upload(1, UploadWindowBytes)
	upload(3, UploadWindowBytes)
	upload(5, StreamWindowBytes)
	p.send(frame(frameHeaders, flagEndHeaders|flagEndStream, 1, "\x88"))
	upload(7, UploadWindowBytes)
}

func TestClientThatIgnoresItsWindowLosesItsConnection(t *testing.T) {
	p := newUploader(t, newListener(nil, 1))
	frames := frame(frameHeaders, flagEndHeaders, 1, "\x82") + bodyFrames(1, 3*StreamWindowBytes)
	if err := p.count([]byte(frames)); !errors.Is(err, errBeyondWindow) {
		t.Errorf("got %v", err)
	}
}
