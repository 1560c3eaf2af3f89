package etcdapi

import (
	"io"
	"sync"
	"time"
)

const (
	// probeAck is the frame that acknowledges the ping by which gRPC's clients in Go estimate the bandwidth.
	probeAck = "\x00\x00\x08\x06\x01\x00\x00\x00\x00" + "\x02\x04\x10\x10\x09\x0e\x07\x07"
	// ackDelay is how long probeAck waits for a response.
	ackDelay = 25 * time.Millisecond
	// maxJoinedBytes bounds a write that is copied behind probeAck.
	maxJoinedBytes = 4 << 10
)

// ackJoiner sends probeAck together with the next write, or after ackDelay. A client sends that ping after each response, so a
// connection with one call at a time would otherwise carry two packets to the client for each call. The bytes and their order
// stay the same.
type ackJoiner struct {
	w io.Writer

	mu    sync.Mutex
	held  bool
	timer *time.Timer
}

func (j *ackJoiner) Write(p []byte) (int, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if !j.held {
		if string(p) != probeAck {
			return j.w.Write(p)
		}
		j.held = true
		if j.timer == nil {
			j.timer = time.AfterFunc(ackDelay, j.flush)
		} else {
			j.timer.Reset(ackDelay)
		}
		return len(p), nil
	}
	j.held = false
	j.timer.Stop()
	head := p[:min(len(p), maxJoinedBytes)]
	n, err := j.w.Write(append(append(make([]byte, 0, len(probeAck)+len(head)), probeAck...), head...))
	if err != nil || len(head) == len(p) {
		return max(0, n-len(probeAck)), err
	}
	n, err = j.w.Write(p[len(head):])
	return len(head) + n, err
}

func (j *ackJoiner) flush() {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.held {
		j.held = false
		_, _ = io.WriteString(j.w, probeAck) // the next write fails too
	}
}
