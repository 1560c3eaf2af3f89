package rolling

import (
	"bytes"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/time/rate"
)

func TestLimitedReadsAtItsRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const perSecond, burst, size = 1000, 100, 5000
		in := &limited{ctx: t.Context(), r: bytes.NewReader(make([]byte, size)), limiter: rate.NewLimiter(perSecond, burst)}
		begun := time.Now()
		n, err := io.Copy(io.Discard, in)
		if took := time.Since(begun).Round(time.Millisecond); err != nil || n != size || took != (size-burst)*time.Second/perSecond {
			t.Errorf("read %d bytes in %s: %v", n, took, err)
		}
	})
}
