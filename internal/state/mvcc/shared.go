package mvcc

import (
	"crypto/sha256"
	"runtime"
	"sync"
	"unsafe"
	"weak"

	"github.com/settkv/sett/internal/base/budget"
)

// sharedBytes is the size from which concurrent readers of a value share its memory.
const sharedBytes = 256 << 10

// SharedValues holds the big values that are being read, by their hash. Hundreds of slow clients can read or watch
// the same key. The garbage collector frees a value when its last reader has finished.
type SharedValues struct {
	mu sync.Mutex
	m  map[[sha256.Size]byte]*sharedValue
}

type sharedValue struct {
	mu    sync.Mutex         // held while the value is read from disk
	first weak.Pointer[byte] // written with both locks held
}

// load returns the value of r. It calls read only if no other reader has the value.
func (s *SharedValues) load(r *Record, read func(*Record) ([]byte, error)) ([]byte, error) {
	s.mu.Lock()
	v := s.m[r.Hash]
	if v == nil {
		v = &sharedValue{}
		if s.m == nil {
			s.m = make(map[[sha256.Size]byte]*sharedValue)
		}
		s.m[r.Hash] = v
	}
	s.mu.Unlock()
	v.mu.Lock()
	defer v.mu.Unlock()
	if first := v.first.Value(); first != nil {
		return unsafe.Slice(first, r.Size), nil
	}
	b, err := read(r)
	if err != nil {
		s.forget(r.Hash)
		return nil, err
	}
	s.mu.Lock()
	v.first = weak.Make(&b[0])
	s.mu.Unlock()
	runtime.AddCleanup(&b[0], s.forget, r.Hash)
	return b, nil
}

// forget removes a value that has no reader.
func (s *SharedValues) forget(hash [sha256.Size]byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if v := s.m[hash]; v != nil && v.first.Value() == nil {
		delete(s.m, hash)
	}
}

// Memory returns what the value of r takes when it is read for a client.
func (r *Record) Memory() budget.Value {
	v := budget.Value{Bytes: int64(r.Size)}
	if r.Size >= sharedBytes {
		v.Shared = r.Hash
	}
	return v
}
