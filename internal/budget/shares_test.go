package budget

import "testing"

// full returns the memory that clients hold when all shares are full.
func (s Shares) full() int64 {
	n := s.Headers + s.Ledgers + s.Backlog + s.Streams + s.Workers + s.Runs
	n += s.Waits * 38 / 32 // connections may exceed it
	n += s.Inflight / 4    // the batches of renewals
	b := New(s.Inflight)
	for _, a := range []*Account{b.Requests, b.Streams, b.small, b.streamed, b.values} {
		n += a.Capacity()
	}
	return n
}

func TestSharesAddUpToLessThanTheNodeHas(t *testing.T) {
	t.Parallel()
	const stores = 128 << 20 // with their caches and memtables full
	for container := int64(256 << 20); container <= 256<<30; container *= 2 {
		runtime := container / 4 * 3
		if n := SharesOf(runtime).full(); n > runtime || n+stores > container || n < container/3 {
			t.Errorf("in a container of %d MiB, the shares take %d MiB", container>>20, n>>20)
		}
	}
}
