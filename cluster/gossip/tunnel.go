package gossip

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/settkv/sett/cluster/peer"
)

const (
	// tunnelIdle is how long a connection for packets stays open without one.
	tunnelIdle = 30 * time.Second
	// tunnelQueue bounds the packets that wait for one node. Further ones are dropped, as UDP drops them.
	tunnelQueue = 64
)

// tunnel is a transport for memberlist that uses the connections of raft-addr. A node that stands in for etcd needs it,
// because it has only one port for other nodes, and no UDP.
//
// A connection carries frames: a length in two bytes, and that many bytes. If the first frame is empty, one of
// memberlist's streams follows it. Otherwise it holds the sender's address, and each further frame is a packet. For
// example, two pings are the frames "10.0.0.1:2380", ping, ping. The responses go to that address, on a connection
// that the other node opens.
//
// A tunnel outlives the memberlists that use it, so Shutdown does nothing. One that only dials needs no close.
type tunnel struct {
	conns   *peer.Streams
	own     atomic.Value // the advertised address, a string
	packets chan *memberlist.Packet
	streams chan net.Conn
	done    chan struct{}
	wg      sync.WaitGroup

	mu     sync.Mutex
	queues map[string]chan []byte // by address; nil after close
}

func openTunnel(conns *peer.Streams) *tunnel {
	return &tunnel{
		conns: conns, packets: make(chan *memberlist.Packet), streams: make(chan net.Conn), done: make(chan struct{}),
		queues: map[string]chan []byte{},
	}
}

// close is idempotent, and accepts a nil tunnel.
func (t *tunnel) close() {
	if t == nil {
		return
	}
	t.mu.Lock()
	if t.queues != nil {
		t.queues = nil
		close(t.done)
	}
	t.mu.Unlock()
	_ = t.conns.Close() // it returns no error
	t.wg.Wait()
}

// FinalAdvertiseAddr implements memberlist.Transport.
func (t *tunnel) FinalAdvertiseAddr(ip string, port int) (net.IP, int, error) {
	addr, err := netip.ParseAddr(ip)
	if err != nil {
		return nil, 0, fmt.Errorf("gossip-advertise: %w", err)
	}
	t.own.Store(netip.AddrPortFrom(addr, uint16(port)).String())
	return addr.AsSlice(), port, nil
}

// PacketCh implements memberlist.Transport.
func (t *tunnel) PacketCh() <-chan *memberlist.Packet { return t.packets }

// StreamCh implements memberlist.Transport.
func (t *tunnel) StreamCh() <-chan net.Conn { return t.streams }

// Shutdown implements memberlist.Transport.
func (*tunnel) Shutdown() error { return nil }

// DialTimeout implements memberlist.Transport.
func (t *tunnel) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	return t.dial(addr, timeout, "")
}

func (t *tunnel) dial(addr string, timeout time.Duration, first string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	c, err := t.conns.Dial(ctx, peer.Target{Addr: addr})
	if err != nil {
		return nil, err
	}
	if _, err := c.Write(frame([]byte(first))); err != nil {
		_ = c.Close()
		return nil, err
	}
	return c, nil
}

// WriteTo implements memberlist.Transport. It never blocks.
func (t *tunnel) WriteTo(packet []byte, addr string) (time.Time, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.queues == nil || len(packet) > math.MaxUint16 {
		return time.Now(), nil
	}
	queue := t.queues[addr]
	if queue == nil {
		queue = make(chan []byte, tunnelQueue)
		t.queues[addr] = queue
		t.wg.Go(func() { t.send(addr, queue) })
	}
	select {
	case queue <- frame(packet):
	default:
	}
	return time.Now(), nil
}

// send writes the frames of queue to one connection, until that fails or is idle. The next packet then starts another send.
func (t *tunnel) send(addr string, queue <-chan []byte) {
	defer func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		delete(t.queues, addr)
	}()
	own, _ := t.own.Load().(string)
	c, err := t.dial(addr, time.Second, own)
	if err != nil {
		return
	}
	defer c.Close()
	ended := make(chan struct{})
	t.wg.Go(func() {
		_, _ = c.Read(make([]byte, 1)) // the other side sends nothing
		close(ended)
	})
	for err == nil {
		select {
		case b := <-queue:
			if err = c.SetWriteDeadline(time.Now().Add(tunnelIdle)); err == nil {
				_, err = c.Write(b)
			}
		case <-time.After(tunnelIdle):
			return
		case <-ended:
			return
		}
	}
}

func (t *tunnel) accept() {
	for {
		c, err := t.conns.Accept()
		if err != nil {
			return
		}
		t.wg.Go(func() { t.receive(c) })
	}
}

// receive passes the stream or the packets of c to memberlist.
func (t *tunnel) receive(c net.Conn) {
	first, err := readFrame(c)
	if err == nil && len(first) == 0 {
		select {
		case t.streams <- c:
			return
		case <-t.done:
		}
	}
	defer c.Close()
	from, err := netip.ParseAddrPort(string(first))
	for err == nil {
		var packet []byte
		if packet, err = readFrame(c); err == nil {
			select {
			case t.packets <- &memberlist.Packet{Buf: packet, From: net.UDPAddrFromAddrPort(from), Timestamp: time.Now()}:
			case <-t.done:
				return
			}
		}
	}
}

func frame(b []byte) []byte {
	return append(binary.BigEndian.AppendUint16(nil, uint16(len(b))), b...)
}

func readFrame(c net.Conn) ([]byte, error) {
	if err := c.SetReadDeadline(time.Now().Add(2 * tunnelIdle)); err != nil {
		return nil, err
	}
	var size [2]byte
	if _, err := io.ReadFull(c, size[:]); err != nil {
		return nil, err
	}
	b := make([]byte, binary.BigEndian.Uint16(size[:]))
	_, err := io.ReadFull(c, b)
	return b, err
}
