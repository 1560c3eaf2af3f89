package main

import "sync"

// meeting keeps two loads that run together at the same row. Otherwise one would measure while the other rests.
// A nil meeting never waits.
type meeting struct {
	arrived, left chan struct{}
	leaving       sync.Once
}

func newMeeting() *meeting { return &meeting{arrived: make(chan struct{}), left: make(chan struct{})} }

// await waits until the other load calls await too, or has left.
func (m *meeting) await() {
	if m == nil {
		return
	}
	select {
	case m.arrived <- struct{}{}:
	case <-m.arrived:
	case <-m.left:
	}
}

// leave ends all waits.
func (m *meeting) leave() {
	if m != nil {
		m.leaving.Do(func() { close(m.left) })
	}
}
