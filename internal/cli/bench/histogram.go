package bench

import (
	"math"
	"math/bits"
	"sync/atomic"
	"time"
)

// precision is the number of bits after the leading one that a histogram keeps of a duration. Its error is below 0.4 %.
const precision = 8

// histogram counts durations in constant memory. It is safe for concurrent use.
type histogram struct {
	buckets         [(64 - precision) << precision]atomic.Int64
	count, sum, max atomic.Int64
}

func (h *histogram) add(d time.Duration) {
	n := max(0, int64(d))
	shift := max(0, bits.Len64(uint64(n))-precision-1)
	h.buckets[shift<<precision+int(n>>shift)].Add(1)
	h.count.Add(1)
	h.sum.Add(d.Microseconds()) // nanoseconds would overflow within days
	for old := h.max.Load(); n > old && !h.max.CompareAndSwap(old, n); {
		old = h.max.Load()
	}
}

// quantile returns a duration that a fraction q of the durations did not exceed, or 0 if there are none.
func (h *histogram) quantile(q float64) time.Duration {
	left := int64(math.Ceil(q * float64(h.count.Load())))
	for i := range h.buckets {
		if left -= h.buckets[i].Load(); left <= 0 {
			shift := max(0, i>>precision-1)
			return time.Duration(min(int64(i-shift<<precision+1)<<shift-1, h.max.Load()))
		}
	}
	return time.Duration(h.max.Load())
}

func (h *histogram) mean() time.Duration {
	return time.Duration(h.sum.Load()/max(1, h.count.Load())) * time.Microsecond
}
