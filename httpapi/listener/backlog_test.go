package listener

import (
	"context"
	"errors"
	"testing"
)

// queue opens a stream with a full window, whose call waits.
func (p *grpcPeer) queue() (ctx context.Context, done func()) {
	stream := 2*p.open + 1
	p.open++
	p.receive(frame(frameHeaders, flagEndHeaders, stream, "\x82"))
	ctx, done = p.Waiting(p.t.Context())
	p.receive(bodyFrames(stream, StreamWindowBytes))
	return ctx, done
}

func TestFullBacklogStopsOnlyItsConnections(t *testing.T) {
	for name, connect := range map[string]func(*testing.T, *Listener) *grpcPeer{"gRPC": newGRPCPeer, "HTTP": newUploader} {
		t.Run(name, func(t *testing.T) {
			l := newListener(nil, 1)
			l.Pool.Backlog.Max, l.Pool.cfg.ProgressTimeout = StreamWindowBytes/2, 0 // a delayed read fails
			heavy, light := connect(t, l), connect(t, l)
			wait, done := heavy.queue()
			if wait.Err() != nil {
				t.Fatal("a call may not wait in an empty backlog")
			}
			if err := heavy.awaitBacklog(); !errors.Is(err, errNoMemory) || wait.Err() == nil {
				t.Errorf("in a full backlog, the read has the error %v and the wait %v", err, wait.Err())
			}
			done()
			wait, done = light.Waiting(t.Context())
			if err := errors.Join(light.awaitBacklog(), wait.Err()); err != nil {
				t.Errorf("a connection with one small call: %v", err)
			}
			done()
			for i, free := range []func(){
				func() { heavy.send(frame(frameWindow, 0, 1, "\x00\x01\x00\x00")) },
				func() { heavy.send(frame(frameHeaders, flagEndHeaders|flagEndStream, 3, "\x88")) },
				func() { heavy.receive(frame(frameReset, 0, 5, "\x00\x00\x00\x08")) },
				func() { _ = heavy.Close() },
			} {
				free()
				if used := l.Pool.Backlog.Used(); used != 0 {
					t.Fatalf("%d bytes stay counted after step %d", used, i)
				}
				_, done := heavy.queue()
				done()
			}
		})
	}
}

// Five API servers of Kubernetes write big objects as fast as they may, while the node waits for a leader.
func TestFewConnectionsNeverFillTheBacklog(t *testing.T) {
	l := newListener(nil, 1)
	for range 5 {
		p := newGRPCPeer(t, l)
		for limit, _ := p.told(); p.open < limit; limit, _ = p.told() {
			p.queue()
			p.Admit() // raises the allowance
			p.Finish(true)
		}
	}
	if b := &l.Pool.Backlog; b.Used() > b.Max || b.Used() < b.Max/2 {
		t.Errorf("%d of %d bytes are used, want most of them", b.Used(), b.Max)
	}
}
