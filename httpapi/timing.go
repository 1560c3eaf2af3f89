package httpapi

import (
	"strconv"
	"time"

	"github.com/settkv/sett/kv"
)

// serverTiming formats the stages as the value of a Server-Timing header, in milliseconds.
func serverTiming(t kv.Trace) string {
	b := make([]byte, 0, 128)
	for i, stage := range []struct {
		name string
		took time.Duration
	}{{"forward", t.Forward}, {"queue", t.Queue}, {"replicate", t.Replicate}, {"apply", t.Apply}, {"read", t.Read}} {
		if i > 0 {
			b = append(b, ", "...)
		}
		b = append(append(b, stage.name...), ";dur="...)
		b = strconv.AppendFloat(b, stage.took.Seconds()*1000, 'f', 3, 64)
	}
	return string(b)
}
