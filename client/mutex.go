package client

import "context"

// Mutex is a lock with a fair queue, held by the lease of a session. It excludes the locks of etcd's clients that have its name.
// It is safe for concurrent use, and not reentrant: the goroutines of one session take a name one after the other.
type Mutex struct{ claimant }

// Mutex returns the lock name. It sends no request.
func (s *Session) Mutex(name string) *Mutex { return s.Semaphore(name, 1) }

// Semaphore returns a lock that up to limit sessions hold at the same time.
func (s *Session) Semaphore(name string, limit int) *Mutex {
	return &Mutex{claimant{s: s, prefix: locksPath, name: name, limit: limit}}
}

// Lock blocks until the session holds the lock, ctx ends, or the session ends. Config.Timeout does not bound it. It keeps its
// place in the queue if a node fails.
func (m *Mutex) Lock(ctx context.Context) error { return m.acquire(ctx, nil, true) }

// TryLock is like Lock, but returns ErrLocked instead of waiting for other holders.
func (m *Mutex) TryLock(ctx context.Context) error { return m.acquire(ctx, nil, false) }

// Unlock releases the lock. It returns ErrNotHeld if the lock was lost, and must be called then too before the next Lock. If
// the cluster can't be reached, the release goes on in the background.
func (m *Mutex) Unlock(ctx context.Context) error { return m.release(ctx) }
