package faultnet

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"
)

// Network connects the Streams of one test. Make it with New.
type Network struct {
	// Latency is the least delay of every link; Heal keeps it. Set it before the first Listen. A simulated clock needs it: it
	// would not advance while a client sends request after request.
	Latency time.Duration

	mu        sync.Mutex
	rng       *rand.Rand
	links     map[pair]*link
	listeners map[string]*Stream // by address
	conns     map[*conn]int      // number of open ends of each connection, by the dialer's end
	resetRate float64
	changed   chan struct{} // closed and replaced when a link or the listeners change
}

type pair struct{ from, to string }

// link is one direction between two nodes. Guarded by Network.mu.
type link struct {
	blocked       bool
	rejected      bool // dials are refused
	delay, jitter time.Duration
	tamper        func([]byte)
	maxBytes      int // see DropBig; 0 means no limit
}

// New returns a network without faults. A test should print the seed when it fails.
func New(seed uint64) *Network {
	return &Network{
		rng:       rand.New(rand.NewPCG(seed, 0)),
		links:     make(map[pair]*link),
		listeners: make(map[string]*Stream),
		conns:     make(map[*conn]int),
		changed:   make(chan struct{}),
	}
}

func (n *Network) linkLocked(from, to string) *link {
	p := pair{from, to}
	l := n.links[p]
	if l == nil {
		l = &link{}
		n.links[p] = l
	}
	return l
}

// announceLocked wakes all waiting dials and reads, so that they check the links again.
func (n *Network) announceLocked() {
	close(n.changed)
	n.changed = make(chan struct{})
	for c := range n.conns {
		c.in.wake()
		c.out.wake()
	}
}

// Block stops the data from node from to node to. It does not change the other direction.
func (n *Network) Block(from, to string) { n.set(from, to, true) }

// Unblock undoes Block.
func (n *Network) Unblock(from, to string) { n.set(from, to, false) }

func (n *Network) set(from, to string, blocked bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.linkLocked(from, to).blocked = blocked
	n.announceLocked()
}

// Blocked reports whether the direction from node from to node to is blocked.
func (n *Network) Blocked(from, to string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.links[pair{from, to}]
	return l != nil && l.blocked
}

// Partition blocks all links between nodes of different groups and unblocks all other links. Nodes that
// are in no group can reach every node.
func (n *Network) Partition(groups ...[]string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, l := range n.links {
		l.blocked = false
	}
	for i, g := range groups {
		for j, h := range groups {
			if i == j {
				continue
			}
			for _, from := range g {
				for _, to := range h {
					n.linkLocked(from, to).blocked = true
				}
			}
		}
	}
	n.announceLocked()
}

// Isolate blocks both directions between node id and each of the others.
func (n *Network) Isolate(id string, others ...string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, o := range others {
		if o != id {
			n.linkLocked(id, o).blocked = true
			n.linkLocked(o, id).blocked = true
		}
	}
	n.announceLocked()
}

// Reject resets all connections between a and b and refuses new ones until Heal. A firewall can have the
// same effect while both nodes are alive.
func (n *Network) Reject(a, b string) {
	n.mu.Lock()
	n.linkLocked(a, b).rejected = true
	n.linkLocked(b, a).rejected = true
	n.mu.Unlock()
	n.Drop(a, b)
}

// RejectFrom is like Reject, but only for the connections that node from opens.
func (n *Network) RejectFrom(from, to string) {
	n.RejectNew(from, to)
	n.Hangup(from, to)
}

// RejectNew is like RejectFrom, but keeps the open connections, as most firewalls do.
func (n *Network) RejectNew(from, to string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.linkLocked(from, to).rejected = true
}

// DropBig acts like a wrong MTU until Heal. A write of more than maxBytes from node from to node to never arrives, nor
// does later data of its connection.
func (n *Network) DropBig(from, to string, maxBytes int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.linkLocked(from, to).maxBytes = maxBytes
}

// Heal removes all blocks, rejections and delays, and sets the reset rate to 0.
func (n *Network) Heal() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, l := range n.links {
		*l = link{}
	}
	n.resetRate = 0
	n.announceLocked()
}

// SetDelay delays later writes from node from to node to by delay plus a random part of jitter. The data
// still arrives in order.
func (n *Network) SetDelay(from, to string, delay, jitter time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.linkLocked(from, to)
	l.delay, l.jitter = delay, jitter
}

// Tamper calls change with each piece of data that is written from one process to another, until it is called with nil.
// change may change the bytes.
func (n *Network) Tamper(from, to string, change func([]byte)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.linkLocked(from, to).tamper = change
}

// SetResetRate makes each write reset its connection with probability p.
func (n *Network) SetResetRate(p float64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.resetRate = p
}

// ends returns the ends that match, of all connections that have an open end.
func (n *Network) ends(match func(*conn) bool) (found []*conn) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for c := range n.conns {
		found = append(found, c, c.other)
	}
	return slices.DeleteFunc(found, func(c *conn) bool { return !match(c) })
}

// between returns a's ends of its connections with b.
func (n *Network) between(a, b string) []*conn {
	return n.ends(func(c *conn) bool { return c.out.from == a && c.out.to == b })
}

// Drop resets all connections between a and b and returns their number.
func (n *Network) Drop(a, b string) int {
	hit := n.between(a, b)
	for _, c := range hit {
		c.reset()
	}
	return len(hit)
}

// Hangup closes a's ends of the connections that a has dialed to b. What a wrote before still arrives.
func (n *Network) Hangup(a, b string) {
	for _, c := range n.between(a, b) {
		if c == c.first {
			_ = c.Close()
		}
	}
}

// Mute makes the open connections between a and b lose all further data without an error, as a firewall does that has
// forgotten them. New connections work.
func (n *Network) Mute(a, b string) {
	for _, c := range n.between(a, b) {
		c.in.set(&c.in.muted)
		c.out.set(&c.out.muted)
	}
}

// Connections returns the number of open connections between a and b.
func (n *Network) Connections(a, b string) int { return len(n.between(a, b)) }

// Listen opens a Stream for node id at addr. addr can be any text that no open Stream uses. Close of the
// Stream frees the address.
func (n *Network) Listen(id, addr string) (*Stream, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.listeners[addr] != nil {
		return nil, fmt.Errorf("listen on %s: %w", addr, syscall.EADDRINUSE)
	}
	s := &Stream{net: n, id: id, addr: addr, backlog: make(chan *conn, 64), closed: make(chan struct{})}
	n.listeners[addr] = s
	n.announceLocked()
	return s, nil
}

// Stream is one node's access to the network.
type Stream struct {
	net     *Network
	id      string
	addr    string
	backlog chan *conn
	once    sync.Once
	closed  chan struct{}
}

type address string

func (address) Network() string  { return "faultnet" }
func (a address) String() string { return string(a) }

// Addr returns the address given to Listen.
func (s *Stream) Addr() net.Addr { return address(s.addr) }

// Accept waits for the next connection.
func (s *Stream) Accept() (net.Conn, error) {
	select {
	case c := <-s.backlog:
		return c, nil
	case <-s.closed:
		return nil, net.ErrClosed
	}
}

// Close frees the address and closes all connections of this Stream, as the end of a process would.
func (s *Stream) Close() error {
	s.once.Do(func() {
		s.net.mu.Lock()
		close(s.closed)
		delete(s.net.listeners, s.addr)
		s.net.mu.Unlock()
		for _, c := range s.net.ends(func(c *conn) bool { return c.stream == s }) {
			_ = c.Close()
		}
	})
	return nil
}

// Dial is like DialContext with a timeout. 0 means no timeout.
func (s *Stream) Dial(addr string, timeout time.Duration) (net.Conn, error) {
	ctx := context.Background()
	if timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	return s.DialContext(ctx, "", addr)
}

// DialContext connects to addr. It ignores the name of the network. If a link is blocked, it waits until
// the link is unblocked or ctx ends, as TCP does. If nothing listens at addr, it fails at once.
func (s *Stream) DialContext(ctx context.Context, _, addr string) (net.Conn, error) {
	fail := func(err error) (net.Conn, error) {
		return nil, &net.OpError{Op: "dial", Net: "faultnet", Addr: address(addr), Err: err}
	}
	for {
		c, changed, err := s.tryDial(addr)
		if err != nil {
			return fail(err)
		}
		if c != nil {
			return c, nil
		}
		select {
		case <-changed:
		case <-s.closed:
			return nil, net.ErrClosed
		case <-ctx.Done():
			if errors.Is(ctx.Err(), context.DeadlineExceeded) {
				return fail(os.ErrDeadlineExceeded)
			}
			return fail(ctx.Err())
		}
	}
}

var errBacklog = errors.New("the listener's backlog is full")

// tryDial connects to addr. If a link is blocked, it returns neither a connection nor an error, and the
// caller must try again when the returned channel is closed.
func (s *Stream) tryDial(addr string) (*conn, <-chan struct{}, error) {
	n := s.net
	n.mu.Lock()
	defer n.mu.Unlock()
	target := n.listeners[addr]
	if target == nil || n.linkLocked(s.id, target.id).rejected {
		return nil, nil, syscall.ECONNREFUSED
	}
	if n.linkLocked(s.id, target.id).blocked || n.linkLocked(target.id, s.id).blocked {
		return nil, n.changed, nil
	}
	if n.listeners[s.addr] != s { // s is closed
		return nil, nil, net.ErrClosed
	}
	there, back := newHalf(n, s.id, target.id), newHalf(n, target.id, s.id)
	near, far := newConn(s, back, there), newConn(target, there, back)
	near.first, near.other = near, far
	far.first, far.other = near, near
	select {
	case target.backlog <- far:
	default:
		return nil, nil, errBacklog
	}
	n.conns[near] = 2
	return near, nil, nil
}
