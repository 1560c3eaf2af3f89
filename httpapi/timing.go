package httpapi

import (
	"fmt"
	"time"

	"github.com/settkv/sett/kv"
)

// serverTiming formats the stages as the value of a Server-Timing header, in milliseconds.
func serverTiming(t kv.Trace) string {
	ms := func(d time.Duration) float64 { return d.Seconds() * 1000 }
	return fmt.Sprintf("forward;dur=%.3f, queue;dur=%.3f, replicate;dur=%.3f, apply;dur=%.3f, read;dur=%.3f",
		ms(t.Forward), ms(t.Queue), ms(t.Replicate), ms(t.Apply), ms(t.Read))
}
