package listener

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// freeLedgerBytes is how much each connection has beside its allowance and Pool.Ledgers.
	freeLedgerBytes = streamBytes + 2*MaxFrameBytes
	// ordinaryHeaderBytes are the headers that streamBytes includes.
	ordinaryHeaderBytes = 4 << 10
)

// ledger estimates the memory that one connection holds in the HTTP/2 server. Unlike the share of an unauthenticated client, it gives memory
// back: it follows the frames in both directions. It counts streams that the server serves itself, that were rejected, or
// whose last bytes the client doesn't take, and headers and unsent acknowledgements.
type ledger struct {
	memory *Memory

	mu      sync.Mutex
	streams map[uint32]int // the bytes of the headers of each open stream
	open    int            // memory of those streams
	// reset is the memory of the streams that the client has reset. The server may keep them queued until a handler returns.
	reset    int
	admitted int // requests that count for another limit
	block    int // encoded bytes of the current headers, if they span frames
	longest  int // of such blocks; both decoders keep a buffer of that size
	unacked  int // frames
	out      frameCutter
	counts   bool // set between begin and end
	ended    bool
	grpc     atomic.Bool
	taken    atomic.Int64 // from memory

	// The streams within the allowance take nothing from memory.
	allowance allowance
	review    *time.Timer // nil unless a review of the allowance is due
	windows   windows
	backlog   backlog
	continued bool // the server's last frame left headers unfinished

	// waits counts the long headers of a connection with parked streams, because the allowance hides them from memory.
	waits       *Waits
	longHeaders int64

	requests, responses Flow
}

func newLedger(p *Pool) *ledger {
	return &ledger{
		memory: &p.Ledgers, streams: map[uint32]int{}, waits: &p.Waits,
		allowance: allowance{pool: &p.streams}, backlog: backlog{memory: &p.Backlog},
	}
}

// update calls change with the lock held, and then takes or returns memory. l may be nil.
func (l *ledger) update(change func()) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	change()
	l.allowance.settle(len(l.streams), l.ended)
	l.settleBacklogLocked()
	var need, long int64
	if l.allowance.parked > 0 && !l.ended {
		long = int64(l.open - len(l.streams)*streamBytes)
	}
	if long != l.longHeaders {
		l.waits.used.Add(long - l.longHeaders)
		l.longHeaders = long
	}
	if l.counts && !l.ended {
		streams := max(0, l.open+l.reset-(l.admitted+l.allowance.paid)*streamBytes)
		need = max(0, int64(streams+2*l.longest+l.unacked*controlBytes+l.windows.wide*wideningBytes)-freeLedgerBytes)
	}
	if more := need - l.taken.Swap(need); more != 0 {
		l.memory.used.Add(more)
	}
}

// fits reports whether the server may have the last frames that were counted, which take own bytes.
func (l *ledger) fits(own int64) bool {
	return l.taken.Load() <= own || l.memory.used.Load() <= l.memory.Max
}

// onlyParked reports whether the connection has admitted requests, and all of them are parked.
func (l *ledger) onlyParked() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.allowance.parked > 0 && l.admitted <= l.allowance.parked
}

// idle reports whether a gRPC server holds nothing for the frames so far.
func (l *ledger) idle() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.grpc.Load() && l.open+l.reset+l.longest+l.unacked == 0
}

// begin starts to take memory.
func (l *ledger) begin() { l.update(func() { l.counts = true }) }

// end gives all memory back for good.
func (l *ledger) end() {
	l.update(func() {
		l.ended = true
		if l.review != nil {
			l.review.Stop()
		}
	})
}

// betweenFramesLocked reports whether a frame may be inserted into the server's output.
func (l *ledger) betweenFramesLocked() bool { return l.out.filled == 0 && !l.continued }

// owesAnnouncement reports whether takeAnnouncement would return a frame.
func (l *ledger) owesAnnouncement() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return (l.allowance.told != l.allowance.limit || l.windows.due != nil) && l.betweenFramesLocked()
}

// takeAnnouncement returns the frames for a changed allowance and for widened windows if they may be written at once, or nil.
func (l *ledger) takeAnnouncement() (frame []byte) {
	l.update(func() {
		if l.betweenFramesLocked() {
			frame, l.windows.due = append(l.allowance.announcement(), l.windows.due...), nil
		}
	})
	return frame
}

// limitStreams returns a copy of the server's first write, which begins with its settings, with the first allowance.
func (l *ledger) limitStreams(first []byte) []byte {
	first = slices.Clone(first)
	rest := first
	if p, ok := new(frameCutter).cut(&rest); ok && p.kind == frameSettings {
		l.update(func() {
			a := &l.allowance
			a.least = freeStreams
			if !l.grpc.Load() && a.pool.lent.Load()+httpStreams <= a.pool.capacity/2 {
				a.least = httpStreams
			}
			a.replaceFirst(p.data)
		})
	}
	return first
}

func (l *ledger) finish(admitted bool) {
	l.update(func() {
		l.reset = 0
		if admitted {
			l.admitted--
		}
	})
}

// streamMemory returns the memory of a stream with so many bytes of decoded headers.
func streamMemory(headers int) int { return streamBytes + max(0, headers-ordinaryHeaderBytes) }

// receive counts a piece of a frame from the client. headers is the size of the fields that it completes.
func (l *ledger) receive(p *framePiece, headers int) (err error) {
	l.update(func() {
		l.requests.count(p, len(l.streams))
		switch p.kind {
		case frameHeaders, frameContinuation:
			old, known := l.streams[p.stream]
			if known {
				l.open -= streamMemory(old)
			}
			l.streams[p.stream] = old + headers
			l.open += streamMemory(old + headers)
			if p.kind == frameHeaders && p.at == 0 {
				l.block = 0
			}
			if p.kind == frameContinuation || p.flags&flagEndHeaders == 0 {
				l.block += len(p.data)
				l.longest = max(l.longest, l.block)
			}
		case frameData:
			if _, open := l.streams[p.stream]; open {
				l.windows.receive(p)
			}
		case frameReset:
			l.reset += l.closeLocked(p.stream)
		case frameSettings, framePing:
			if p.last() && p.flags&flagAck == 0 {
				l.unacked++
			} else if p.last() && p.kind == frameSettings {
				l.allowance.unacked = max(0, l.allowance.unacked-1)
			}
		}
		if l.windows.exceeded && !l.grpc.Load() { // gRPC guards and widens its windows itself
			err = errBeyondWindow
		}
	})
	return err
}

// send follows bytes that the server writes.
func (l *ledger) send(b []byte) {
	l.update(func() {
		for p, ok := l.out.cut(&b); ok; p, ok = l.out.cut(&b) {
			l.responses.count(&p, len(l.streams))
			l.continued = (p.kind == frameHeaders || p.kind == frameContinuation) && p.flags&flagEndHeaders == 0
			switch p.kind {
			case frameData, frameHeaders:
				if p.last() && p.flags&flagEndStream != 0 {
					l.closeLocked(p.stream)
				}
			case frameReset:
				l.closeLocked(p.stream)
			case frameWindow:
				free := l.memory.used.Load()+wideningBytes <= l.memory.Max/wideningShare
				l.windows.update(&p, l.counts && free && !l.grpc.Load())
			case frameSettings, framePing:
				if p.last() && p.flags&flagAck != 0 {
					l.unacked = max(0, l.unacked-1)
				}
			}
		}
	})
}

// closeLocked forgets a stream and returns its memory.
func (l *ledger) closeLocked(stream uint32) int {
	headers, known := l.streams[stream]
	if !known {
		return 0
	}
	delete(l.streams, stream)
	l.windows.close(stream)
	l.open -= streamMemory(headers)
	return streamMemory(headers)
}
