package fsm

import (
	"crypto/sha256"
	"runtime"
	"sync"
	"unsafe"
	"weak"
)

// sharedBytes is the size from which concurrent readers of a value share its memory.
const sharedBytes = 256 << 10

// sharedValues holds the big values that are being read, by their hash. Hundreds of slow clients can read or watch
// the same key. The garbage collector frees a value when its last reader has finished.
type sharedValues struct {
	mu sync.Mutex
	m  map[[sha256.Size]byte]*sharedValue
}

type sharedValue struct {
	mu    sync.Mutex         // held while the value is read from disk
	first weak.Pointer[byte] // written with both locks held
}

// load returns the value of r. It calls read only if no other reader has the value.
func (s *sharedValues) load(r *record, read func(*record) ([]byte, error)) ([]byte, error) {
	s.mu.Lock()
	v := s.m[r.hash]
	if v == nil {
		v = &sharedValue{}
		if s.m == nil {
			s.m = make(map[[sha256.Size]byte]*sharedValue)
		}
		s.m[r.hash] = v
	}
	s.mu.Unlock()
	v.mu.Lock()
	defer v.mu.Unlock()
	if first := v.first.Value(); first != nil {
		return unsafe.Slice(first, r.size), nil
	}
	b, err := read(r)
	if err != nil {
		s.forget(r.hash)
		return nil, err
	}
	s.mu.Lock()
	v.first = weak.Make(&b[0])
	s.mu.Unlock()
	runtime.AddCleanup(&b[0], s.forget, r.hash)
	return b, nil
}

// forget removes a value that has no reader.
func (s *sharedValues) forget(hash [sha256.Size]byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if v := s.m[hash]; v != nil && v.first.Value() == nil {
		delete(s.m, hash)
	}
}
