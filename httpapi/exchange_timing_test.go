package httpapi

import (
	"testing"
	"time"

	"github.com/settkv/sett/internal/request"
)

func TestServerTimingIsInMilliseconds(t *testing.T) {
	const want = "forward;dur=0.000, queue;dur=0.000, replicate;dur=0.020, apply;dur=0.010, read;dur=1.000"
	if got := serverTiming(request.Trace{Replicate: 20 * time.Microsecond, Apply: 10 * time.Microsecond, Read: time.Millisecond}); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
