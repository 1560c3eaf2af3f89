package mvcc

import (
	"runtime"
	"testing"
	"time"
)

func TestSharedValueEndsWithItsLastReader(t *testing.T) {
	var s SharedValues
	read := func(r *Record) ([]byte, error) { return make([]byte, r.Size), nil }
	held := func() int {
		s.mu.Lock()
		defer s.mu.Unlock()
		return len(s.m)
	}
	value, err := s.load(&Record{Size: sharedBytes}, read)
	if err != nil || held() != 1 {
		t.Fatalf("%d values are held: %v", held(), err)
	}
	runtime.KeepAlive(value)
	for end := time.Now().Add(10 * time.Second); held() > 0; runtime.GC() {
		if time.Now().After(end) {
			t.Fatalf("%d values are still held", held())
		}
	}
}
