package listener

import (
	"bytes"
	"encoding/binary"
	"net"
	"testing"
	"time"
)

// recorder is a socket that keeps the server's output.
type recorder struct {
	net.Conn
	out bytes.Buffer
}

func (r *recorder) Write(p []byte) (int, error)   { return r.out.Write(p) }
func (*recorder) SetReadDeadline(time.Time) error { return nil }
func (*recorder) Close() error                    { return nil }

// grpcPeer is an authenticated gRPC connection. The test plays both its client and its server.
type grpcPeer struct {
	*Conn
	t      *testing.T
	socket *recorder
	open   int
}

func newGRPCPeer(t *testing.T, l *Listener) *grpcPeer {
	p := &grpcPeer{t: t, socket: &recorder{}}
	p.Conn = l.newConn(p.socket, func() {})
	t.Cleanup(func() { _ = p.Close() })
	p.receive(Preface)
	p.UseGRPC()
	p.Authenticate()
	p.ledger.Load().review = time.NewTimer(time.Hour) // the test decides when reviews happen
	p.send(frame(frameSettings, 0, 0, "\x00\x03\x00\x10\x00\x00"))
	p.receive(frame(frameSettings, flagAck, 0, ""))
	return p
}

func (p *grpcPeer) receive(frames string) {
	p.t.Helper()
	if err := p.count([]byte(frames)); err != nil {
		p.t.Fatal(err)
	}
}

func (p *grpcPeer) send(frames string) { _, _ = p.Write([]byte(frames)) } // a recorder never fails

// told returns the last allowance in the output, and the number of SETTINGS frames.
func (p *grpcPeer) told() (limit, frames int) {
	var c frameCutter
	out := p.socket.out.Bytes()
	for piece, ok := c.cut(&out); ok; piece, ok = c.cut(&out) {
		if piece.kind == frameSettings {
			limit, frames = int(binary.BigEndian.Uint32(piece.data[2:])), frames+1
		}
	}
	return limit, frames
}

// fill opens as many streams as the server allows. The server responds to each, but the client takes no response.
func (p *grpcPeer) fill() {
	for limit, _ := p.told(); p.open < limit; limit, _ = p.told() {
		p.receive(frame(frameHeaders, flagEndHeaders, 2*p.open+1, "\x82"))
		p.open++
		p.Admit()
		p.Finish(true)
	}
}

func TestClientsWithinTheirAllowanceAreAlwaysReadAndShareThePool(t *testing.T) {
	l := newListener(nil, 1)
	l.Pool.Ledgers.Max, l.Pool.cfg.ProgressTimeout = 0, 0 // a connection fails if its frames are held back
	const conns = 20
	sum := 0
	for i := range conns {
		p := newGRPCPeer(t, l)
		if p.fill(); p.open < freeStreams || i == 0 && p.open < maxStreams/2 {
			t.Errorf("connection %d may open only %d streams", i, p.open)
		}
		sum += p.open
	}
	if most := int(l.Pool.streams.capacity) + conns*freeStreams; sum > most {
		t.Errorf("%d streams are open, want %d at most", sum, most)
	}
}

func TestStreamsBeyondTheAllowanceNeedMemory(t *testing.T) {
	l := newListener(nil, 1)
	l.Pool.Ledgers.Max, l.Pool.cfg.ProgressTimeout = 1<<20, 0
	p, crowded := newGRPCPeer(t, l), false
	for i := 0; p.count([]byte(frame(frameHeaders, flagEndHeaders, 2*i+1, "\x82"))) == nil; i++ {
		if i > 100 {
			t.Fatal("a client that ignores its allowance opens any number of streams")
		}
		if crowded = p.Crowded(); crowded && i < freeStreams {
			t.Fatalf("call %d is within the allowance, but may not wait", i)
		}
	}
	if !crowded {
		t.Error("frames were held back while its calls could still wait")
	}
}

func TestUnusedAllowanceReturnsOnceTheClientHasAcknowledged(t *testing.T) {
	l := newListener(nil, 1)
	p := newGRPCPeer(t, l)
	p.fill()
	for i := range p.open {
		p.send(frame(frameHeaders, flagEndHeaders|flagEndStream, 2*i+1, "\x88"))
	}
	p.adjust((*allowance).review)
	p.adjust((*allowance).review)
	limit, frames := p.told()
	if limit != freeStreams || l.Pool.streams.lent.Load() == 0 {
		t.Fatalf("before the acknowledgement, the allowance is %d, and %d streams are lent", limit, l.Pool.streams.lent.Load())
	}
	for range frames - 1 {
		p.receive(frame(frameSettings, flagAck, 0, ""))
	}
	if lent, borrowers := l.Pool.streams.lent.Load(), l.Pool.streams.borrowers.Load(); lent != 0 || borrowers != 0 {
		t.Errorf("%d streams stay lent to %d connections", lent, borrowers)
	}
}

func TestAllowanceIsAnnouncedBetweenFramesOnly(t *testing.T) {
	p := newGRPCPeer(t, newListener(nil, 1))
	p.socket.out.Reset()
	headers, rest := frame(frameHeaders, 0, 1, "\x88\x88"), frame(frameContinuation, flagEndHeaders, 1, "\x88")
	p.send(headers[:4])
	for range freeStreams {
		p.Park()
	}
	p.send(headers[4:10])
	p.send(headers[10:])
	p.send(rest)
	if limit, _ := p.told(); !bytes.HasPrefix(p.socket.out.Bytes(), []byte(headers+rest)) || limit <= freeStreams {
		t.Errorf("the output is %q", p.socket.out.Bytes())
	}
}

func TestIdleHTTPConnectionsKeepAtMostHalfOfThePool(t *testing.T) {
	l := newListener(nil, 1)
	for i := range 20 {
		p := &grpcPeer{t: t, socket: &recorder{}}
		p.Conn = l.newConn(p.socket, func() {})
		defer p.Close()
		p.receive(Preface)
		p.send(frame(frameSettings, 0, 0, "\x00\x03\x00\x10\x00\x00"))
		if limit, _ := p.told(); i == 0 && limit != httpStreams || limit < freeStreams {
			t.Errorf("connection %d may open %d streams", i, limit)
		}
	}
	if lent := l.Pool.streams.lent.Load(); lent > l.Pool.streams.capacity/2 {
		t.Errorf("%d of %d streams are lent", lent, l.Pool.streams.capacity)
	}
}
