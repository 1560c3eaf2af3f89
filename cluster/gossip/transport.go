package gossip

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"

	"github.com/hashicorp/memberlist"

	"github.com/settkv/sett/internal/network"
)

const (
	// maxStreams bounds the accepted streams of gossip. A new one replaces the oldest, so that silent senders can't block
	// others.
	maxStreams = 32
	// streamBytes bounds what one of them may send. The state of 500 nodes fits.
	streamBytes = 512 << 10
)

// transport is memberlist's transport with bounds for accepted streams. memberlist has no limit on their number, and reads
// up to 20 MiB of each into memory before it checks whether the sender has the secret.
type transport struct {
	*memberlist.NetTransport
	sign     func() network.Sign
	accepted chan net.Conn
	closing  chan struct{}
	close    sync.Once
	wg       sync.WaitGroup

	mu   sync.Mutex
	open []*stream // the oldest first
}

// listenGossip opens the ports of conf and makes memberlist use them.
func listenGossip(conf *memberlist.Config, sign func() network.Sign) (*transport, error) {
	t := &transport{sign: sign, accepted: make(chan net.Conn), closing: make(chan struct{})}
	var err error
	for range 10 { // a free port of TCP may be in use for UDP
		t.NetTransport, err = memberlist.NewNetTransport(&memberlist.NetTransportConfig{
			BindAddrs: []string{conf.BindAddr}, BindPort: conf.BindPort, Logger: conf.Logger,
		})
		if err == nil || conf.BindPort != 0 {
			break
		}
	}
	if err != nil {
		return nil, err
	}
	if conf.BindPort == 0 {
		conf.BindPort = t.GetAutoBindPort()
		conf.AdvertisePort = conf.BindPort
	}
	conf.Transport = t
	t.wg.Go(t.run)
	return t, nil
}

// StreamCh implements memberlist.Transport.
func (t *transport) StreamCh() <-chan net.Conn { return t.accepted }

// Shutdown implements memberlist.Transport. It is idempotent.
func (t *transport) Shutdown() error {
	err := t.NetTransport.Shutdown() // waits until run has taken the last stream
	t.close.Do(func() { close(t.closing) })
	t.wg.Wait()
	return err
}

func (t *transport) run() {
	for {
		select {
		case c := <-t.NetTransport.StreamCh():
			s := t.track(c)
			select {
			case t.accepted <- s:
			case <-t.closing:
				_ = s.Close()
			}
		case <-t.closing:
			return
		}
	}
}

func (t *transport) track(c net.Conn) *stream {
	s := &stream{Conn: c, t: t, left: streamBytes}
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.open) == maxStreams {
		_ = t.open[0].Conn.Close() // its reader gets an error
		t.open = slices.Delete(t.open, 0, 1)
	}
	t.open = append(t.open, s)
	return s
}

// stream is an accepted stream. Only one goroutine may read it.
type stream struct {
	net.Conn
	t    *transport
	left int // bytes that may still come
}

var (
	errLongStream = errors.New("the other side sent more than the state of a cluster")
	errSignSent   = fmt.Errorf("sent the sign: %w", net.ErrClosed) // logBridge doesn't warn of a closed connection
)

// Read implements net.Conn.
func (s *stream) Read(p []byte) (int, error) {
	if s.left == 0 {
		return 0, errLongStream
	}
	n, err := s.Conn.Read(p[:min(len(p), s.left)])
	if s.left == streamBytes && network.AsksForSign(p[:n]) {
		sign := s.t.sign()
		sign.Gossip = true
		sign.Send(s.Conn)
		_ = s.Close()
		return 0, errSignSent
	}
	s.left -= n
	return n, err
}

// Close implements net.Conn.
func (s *stream) Close() error {
	s.t.mu.Lock()
	s.t.open = slices.DeleteFunc(s.t.open, func(o *stream) bool { return o == s })
	s.t.mu.Unlock()
	return s.Conn.Close()
}
