package listener

import (
	"encoding/binary"
	"io"
	"slices"
	"sync/atomic"
	"time"
)

const (
	// freeStreams is how many short calls a connection may have in flight without memory from the pool, and maxStreams
	// how many with it. More would not raise the throughput.
	freeStreams = 16
	maxStreams  = 1024
	// httpStreams is what a connection of the HTTP API keeps while it is idle, if half of the pool was free when it
	// began. Many HTTP clients open further connections instead of waiting for a stream.
	httpStreams = 250
	// reviewPeriod is how long a connection keeps an allowance that it doesn't use.
	reviewPeriod = time.Second

	settingBytes      = 6
	settingMaxStreams = 3
	settingsAck       = "\x00\x00\x00\x04\x01\x00\x00\x00\x00"
)

// streamPool holds the streams that connections borrow beyond freeStreams.
type streamPool struct {
	capacity        int64
	lent, borrowers atomic.Int64
}

// allowance is the number of streams that a client may open. The client learns it as SETTINGS_MAX_CONCURRENT_STREAMS
// and queues its other calls, so a burst waits in the client's memory. The allowance grows with demand while the pool has
// memory. Parked streams come on top, so that they can't starve other calls. The ledger's lock guards it.
// The node always reads a client that stays within it, because its responses may depend on a WINDOW_UPDATE (RFC 9113,
// 5.2.2).
type allowance struct {
	pool *streamPool
	most int // the server's own limit; 0 until it has sent its settings
	// least is the number of short calls below which the allowance never falls.
	least int
	// limit is the current allowance, and told the last one that was sent to the client. paid is the number of streams
	// that are accounted for. After a reduction it stays above limit until the client has complied.
	limit, told, paid int
	unacked           int // SETTINGS frames
	parked            int
	peak              int // of short calls since the last review
	borrowed          int64
}

// replaceFirst replaces the limit in the payload of the server's first SETTINGS frame. A second frame would come too late,
// because clients begin their calls after the first.
func (a *allowance) replaceFirst(payload []byte) {
	for setting := range slices.Chunk(payload, settingBytes) {
		if len(setting) == settingBytes && binary.BigEndian.Uint16(setting) == settingMaxStreams {
			a.most = int(min(binary.BigEndian.Uint32(setting[2:]), 1<<30))
			a.limit = min(a.most, a.least)
			a.told, a.unacked = a.limit, 1
			binary.BigEndian.PutUint32(setting[2:], uint32(a.limit))
		}
		if len(setting) == settingBytes && binary.BigEndian.Uint16(setting) == settingWindow {
			binary.BigEndian.PutUint32(setting[2:], StreamWindowBytes) // see UploadWindowBytes
		}
	}
}

// target returns the allowance for a connection with so many short calls. Each borrower gets an equal part of the pool at
// most, and one part stays free for the next.
func (a *allowance) target(calls int) int {
	p := a.pool
	extra := min(4*int64(calls), maxStreams-freeStreams, p.capacity/(p.borrowers.Load()+1), p.capacity-p.lent.Load()+a.borrowed)
	return min(a.most, a.parked+max(a.least, freeStreams+int(extra)))
}

// grow raises the allowance before a connection with so many open streams has used it up.
func (a *allowance) grow(open int) {
	const step = freeStreams / 2
	calls := max(0, open-a.parked)
	a.peak = max(a.peak, calls)
	if a.parked+2*calls+step <= a.limit {
		return
	}
	if target := a.target(calls); target >= min(a.most, a.limit+step) {
		a.limit = target
	}
}

// review lowers the allowance to the recent demand.
func (a *allowance) review(open int) {
	a.limit = min(a.limit, a.target(a.peak))
	a.peak = max(0, open-a.parked)
}

// settle borrows or returns streams.
func (a *allowance) settle(open int, ended bool) {
	a.paid = max(a.paid, a.limit)
	if a.told == a.limit && a.unacked == 0 {
		a.paid = min(a.paid, max(a.limit, open))
	}
	var need int64
	if !ended {
		need = int64(max(0, a.paid-a.parked-freeStreams))
	}
	if need != a.borrowed {
		a.pool.lent.Add(need - a.borrowed)
		a.pool.borrowers.Add(min(1, need) - min(1, a.borrowed))
		a.borrowed = need
	}
}

// announcement returns the SETTINGS frame for a changed allowance, or nil. The caller must send it.
func (a *allowance) announcement() []byte {
	if a.told == a.limit {
		return nil
	}
	a.told = a.limit
	a.unacked++
	frame := []byte{0, 0, settingBytes, frameSettings, 0, 0, 0, 0, 0, 0, settingMaxStreams}
	return binary.BigEndian.AppendUint32(frame, uint32(a.limit))
}

// Park adds a stream that may last as long as its client wants to the allowance of an HTTP/2 connection, until unpark
// is called. The caller must bound the number of such streams. c may be nil.
func (c *Conn) Park() (unpark func()) {
	l := c.http2()
	l.update(func() { l.allowance.parked++ })
	c.adjust((*allowance).grow)
	return func() {
		l.update(func() { l.allowance.parked-- })
		c.adjust((*allowance).grow) // starts the reviews
	}
}

// adjust applies change to the allowance of an HTTP/2 connection, and tells the client. c may be nil.
func (c *Conn) adjust(change func(a *allowance, open int)) {
	l, changed := c.http2(), false
	l.update(func() {
		a := &l.allowance
		if a.most == 0 || l.ended {
			return
		}
		change(a, len(l.streams))
		changed = a.told != a.limit
		if a.limit > a.parked+a.least && l.review == nil {
			l.review = time.AfterFunc(reviewPeriod, c.review)
		}
	})
	if changed {
		c.announce()
	}
}

func (c *Conn) review() {
	c.adjust(func(a *allowance, open int) {
		c.ledger.Load().review = nil
		a.review(open)
	})
}

// announce sends a changed allowance. If a write is in progress or has ended within a frame, it leaves that to Write.
func (c *Conn) announce() {
	l := c.ledger.Load()
	for l.owesAnnouncement() && c.writing.TryLock() {
		if frame := l.takeAnnouncement(); frame != nil {
			_, _ = c.writeFrames(frame) // the server's next write fails too
		}
		c.writing.Unlock()
	}
}

// readFrame is Read for Go's HTTP/2 server, which reads each frame header in a separate call. The client also
// acknowledges the SETTINGS frames that announce inserts, and the server would close a connection with more
// acknowledgements than it expects. So readFrame changes all but the first to a frame type that the server ignores.
func (c *Conn) readFrame(p []byte) (int, error) {
	isHeader := c.frames.in.filled == 0 && len(p) == frameHeaderBytes
	least := min(1, len(p))
	if isHeader {
		least = frameHeaderBytes
	}
	n, err := io.ReadAtLeast(c.Conn, p, least)
	if err := c.count(p[:n]); err != nil {
		return 0, c.fail(err)
	}
	if isHeader && string(p[:n]) == settingsAck {
		if c.acknowledged {
			p[3] = frameUnknown
		}
		c.acknowledged = true
	}
	return n, err
}
