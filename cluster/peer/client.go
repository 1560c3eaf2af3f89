package peer

import (
	"bufio"
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/settkv/sett/kv"
)

const (
	// deposedGrace is how long a stream still waits for the responses of a deposed leader. A leader that
	// transfers its leadership responds within this time. A frozen or isolated one would let the clients wait
	// until they time out.
	deposedGrace = 500 * time.Millisecond
	// idleAfter is the shortest time after which an unused stream is closed. The longest is twice as long.
	idleAfter = 30 * time.Second
)

var (
	errClosed  = errors.New("this node is shutting down")
	errDeposed = errors.New("another node leads now")
	errIdle    = errors.New("the stream was not used")
	errBehind  = errors.New("the connection to the leader is too slow for the requests that wait for it")
)

// Client sends requests to leaders. It has two streams to each server: one for small requests, and one for big
// ones, which would delay the small ones. Requests to an old leader have streams of their own, so they don't
// disturb those to the new leader. NewClient makes a Client. Its methods are safe for concurrent use.
//
// Invariant (honest outcome): if a request may have left this process and has no response, its outcome is
// unknown. The client sends no request twice.
type Client struct {
	port *Port
	big  *semaphore.Weighted // of bigWindowBytes

	mu      sync.Mutex
	streams map[lane]*leaderStream
	leader  string // server id; "" until it is known
	closed  bool
	wg      sync.WaitGroup // of the streams' goroutines
}

// lane identifies one of the two streams to a server.
type lane struct {
	server string
	big    bool
}

const (
	// bigWindowBytes bounds the big requests in flight and their responses, which are held in memory. A bound of their
	// number would let only so many pass in each round trip.
	bigWindowBytes = 16 << 20
	// maxShareBytes is the most that one request counts for, so that a huge one doesn't hold up all others.
	maxShareBytes = bigWindowBytes / 16
)

// NewClient returns a client without open connections.
func NewClient(p *Port) *Client {
	return &Client{port: p, big: semaphore.NewWeighted(bigWindowBytes), streams: make(map[lane]*leaderStream)}
}

// Request is a request to the leader at To.
type Request struct {
	To   Target
	Body []byte
	// AnswerBytes is the expected size of the response.
	AnswerBytes int64
}

// share returns how much of bigWindowBytes r takes. It is 0 for a small request.
func (r Request) share() int64 {
	if size := max(int64(len(r.Body)), r.AnswerBytes); size > maxSmallBytes {
		return min(size, maxShareBytes)
	}
	return 0
}

// leaderStream is a connection to one leader, with its calls in flight.
type leaderStream struct {
	to     Target
	lane   lane
	ready  chan struct{} // closed once the connection is open or has failed to open
	opened error         // the error of opening, nil if it succeeded; valid once ready is closed
	cancel func()        // cancels the opening
	w      writer

	mu     sync.Mutex
	calls  map[uint64]chan reply
	next   uint64 // the number of the newest call
	seen   uint64 // next, when endIfIdle last looked
	broken error  // why the stream has ended
}

// reply is the result of a call: a response, or an error from the leader or the stream.
type reply struct {
	Answer
	err *kv.Error
}

// Do sends a request and returns the response. The leader gets a deadline a little before that of ctx. The error
// is a *kv.Error with the exact outcome: the leader's own error, kv.CodeNoLeader if nothing was sent, or an
// unknown outcome.
func (c *Client) Do(ctx context.Context, r Request) (Answer, error) {
	share := r.share()
	l := lane{server: r.To.Server, big: share > 0}
	if l.big {
		if c.big.Acquire(ctx, share) != nil {
			return Answer{}, notSent(context.Cause(ctx))
		}
		defer c.big.Release(share)
	}
	return c.send(ctx, l, r)
}

func (c *Client) send(ctx context.Context, l lane, r Request) (Answer, error) {
	s, err := c.stream(l, r.To)
	if err != nil {
		return Answer{}, notSent(err)
	}
	select {
	case <-s.ready:
	case <-ctx.Done():
		return Answer{}, notSent(context.Cause(ctx))
	}
	if s.opened != nil {
		return Answer{}, notSent(s.opened)
	}
	if s.w.waiting() > maxBigBytes {
		return Answer{}, notSent(errBehind)
	}
	budget := maxBudget
	if d, ok := ctx.Deadline(); ok {
		budget = min(budget, time.Until(d))
		budget -= min(budget/10, 100*time.Millisecond)
	}
	id, done, err := s.begin()
	if errors.Is(err, errIdle) {
		return c.send(ctx, l, r) // the stream was just closed because it was idle; use a new one
	}
	if err != nil {
		return Answer{}, notSent(err)
	}
	s.w.calls.Add(1)
	defer s.w.calls.Add(-1)
	if err := s.w.send(func(b []byte) []byte { return appendRequest(b, id, budget, r.Body) }); err != nil {
		s.forget(id)
		return Answer{}, notSent(err)
	}
	select {
	case r := <-done:
		if r.err != nil {
			return Answer{}, r.err
		}
		return r.Answer, nil
	case <-ctx.Done():
		s.forget(id)
		return Answer{}, lost(context.Cause(ctx))
	}
}

func notSent(err error) *kv.Error {
	e := kv.NotApplied(kv.CodeNoLeader, "the leader can't be reached; if this lasts, check the readiness of the nodes: a majority of the voters must be up and connected")
	e.Err = err
	return e
}

func lost(err error) *kv.Error {
	return kv.Unknown(err, "the request was sent to the leader and its response was lost; check whether it was done before trying again, or retry it with its idempotency key")
}

// stream returns the open stream of a lane. If there is none, it starts to open one.
func (c *Client) stream(l lane, to Target) (*leaderStream, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return nil, errClosed
	}
	if s := c.streams[l]; s != nil && s.usable() {
		return s, nil
	}
	ctx, cancel := context.WithCancel(context.Background())
	s := &leaderStream{to: to, lane: l, ready: make(chan struct{}), cancel: cancel, calls: make(map[uint64]chan reply)}
	c.streams[l] = s
	if c.leader != "" && c.leader != to.Server {
		c.depose(s)
	}
	c.wg.Go(func() { c.run(ctx, s) })
	return s, nil
}

// LeaderIs tells the client which server leads. Streams to other servers end after deposedGrace.
func (c *Client) LeaderIs(server string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.leader == server {
		return
	}
	c.leader = server
	for l, s := range c.streams {
		if l.server != server {
			c.depose(s)
		}
	}
}

// depose ends a stream after deposedGrace, unless its server leads again by then.
func (c *Client) depose(s *leaderStream) {
	time.AfterFunc(deposedGrace, func() {
		c.mu.Lock()
		leads := c.leader == s.to.Server
		c.mu.Unlock()
		if !leads {
			s.end(errDeposed)
		}
	})
}

// Close ends all streams. Calls in flight return at once: with no-leader if they were not sent, else with an
// unknown outcome.
func (c *Client) Close() {
	c.mu.Lock()
	c.closed = true
	for _, s := range c.streams {
		s.end(errClosed)
	}
	c.mu.Unlock()
	c.wg.Wait()
}

// run opens a stream and delivers its responses until it ends.
func (c *Client) run(ctx context.Context, s *leaderStream) {
	conn, err := c.port.streams[Requests].Dial(ctx, s.to)
	if err == nil {
		err = s.use(conn)
	}
	if err != nil {
		s.end(err) // before the callers wake up, or their next request would find this stream and get its error
	}
	s.opened = err
	close(s.ready)
	if err == nil {
		s.endIfIdle()
		s.end(s.receive(bufio.NewReaderSize(conn, bufferBytes)))
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.streams[s.lane] == s {
		delete(c.streams, s.lane)
	}
}

// use sets the stream's connection. If the stream has ended already, it closes the connection.
func (s *leaderStream) use(conn net.Conn) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.broken != nil {
		_ = conn.Close()
		return s.broken
	}
	s.w.conn = conn
	return nil
}

// receive delivers responses until the connection breaks.
func (s *leaderStream) receive(r *bufio.Reader) error {
	for {
		n, err := readLength(r)
		if err != nil {
			return err
		}
		b, err := readBody(r, n)
		if err != nil {
			return err
		}
		id, a, rejection, err := parseResponse(b)
		if err != nil {
			return err
		}
		s.mu.Lock()
		done := s.calls[id]
		delete(s.calls, id)
		s.mu.Unlock()
		if done != nil {
			done <- reply{a, rejection}
		}
	}
}

func (s *leaderStream) usable() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.broken == nil
}

// begin registers a call and returns its number and the channel for its reply.
func (s *leaderStream) begin() (uint64, chan reply, error) {
	done := make(chan reply, 1)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.broken != nil {
		return 0, nil, s.broken
	}
	s.next++
	s.calls[s.next] = done
	return s.next, done, nil
}

func (s *leaderStream) forget(id uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.calls, id)
}

// endIfIdle checks the stream every idleAfter. It ends the stream if no call is in flight and none was made
// since the last check.
func (s *leaderStream) endIfIdle() {
	time.AfterFunc(idleAfter, func() {
		s.mu.Lock()
		if len(s.calls) == 0 && s.next == s.seen {
			s.endLocked(errIdle)
		}
		s.seen = s.next
		ended := s.broken != nil
		s.mu.Unlock()
		if !ended {
			s.endIfIdle()
		}
	})
}

// end closes the stream and reports an unknown outcome to its calls in flight. Only the first call has an
// effect.
func (s *leaderStream) end(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.endLocked(err)
}

func (s *leaderStream) endLocked(err error) {
	if s.broken != nil {
		return
	}
	s.broken = err
	s.cancel()
	if s.w.conn != nil {
		_ = s.w.conn.Close()
	}
	for _, done := range s.calls {
		done <- reply{err: lost(err)} // never blocks: the channel is buffered, and each call gets one reply
	}
	s.calls = nil
}
