package consensus

import (
	"context"
	"sync"
	"time"

	"github.com/settkv/sett/kv"
)

// Rounds lets concurrent reads share a question for a read index. One question is in flight at a time. Readers that
// come meanwhile share the next one. Followers ask the leader, and the leader asks a quorum of voters.
//
// Invariant (confirmed reads): a read uses only the response to a question that was sent after the read came. An
// earlier response may miss writes that the read must see.
type Rounds struct {
	wake  chan struct{} // holds a token while next waits for Run
	ended chan struct{} // closed when Run returns

	mu      sync.Mutex
	current *round // the round in flight, or nil
	next    *round // the round that begins next; nil if no reader waits
}

type round struct {
	readers int
	asked   time.Time     // set when the round begins
	done    chan struct{} // closed once the fields below are set
	index   uint64
	err     error
}

// NewRounds returns Rounds that serve no reader until Run is called.
func NewRounds() *Rounds {
	return &Rounds{wake: make(chan struct{}, 1), ended: make(chan struct{})}
}

// JoinAfter returns the response to the first unfinished question that is sent after a read came, and when it was sent.
// If ctx ends first, the error has the code kv.CodeTimeout.
func (s *Rounds) JoinAfter(ctx context.Context, came time.Time) (index uint64, asked time.Time, err error) {
	r := s.roundAfter(came)
	select {
	case <-r.done:
		return r.index, r.asked, r.err
	case <-ctx.Done():
		return 0, asked, readError(kv.CodeTimeout, context.Cause(ctx), "the read could not be confirmed in time")
	case <-s.ended:
		return 0, asked, readError(kv.CodeNoLeader, errStopping, "this node is shutting down")
	}
}

// roundAfter returns the first unfinished round that begins after came.
func (s *Rounds) roundAfter(came time.Time) *round {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.current != nil && came.Before(s.current.asked) {
		return s.current
	}
	if s.next == nil {
		s.next = &round{done: make(chan struct{})}
		s.wake <- struct{}{} // never blocks, because Run takes the token before the round
	}
	s.next.readers++
	return s.next
}

// Run sends the questions until ctx ends. It calls ask with the number of readers that have waited for the question. It may be called
// once.
func (s *Rounds) Run(ctx context.Context, ask func(readers int) (index uint64, err error)) {
	defer close(s.ended)
	for {
		select {
		case <-s.wake:
		case <-ctx.Done():
		}
		if ctx.Err() != nil {
			return
		}
		s.mu.Lock()
		r := s.next
		s.current, s.next, r.asked = r, nil, time.Now()
		s.mu.Unlock()
		r.index, r.err = ask(r.readers)
		s.mu.Lock()
		s.current = nil
		s.mu.Unlock()
		close(r.done)
	}
}
