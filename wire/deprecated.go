package wire

import (
	"time"

	"github.com/settkv/sett/kv"
)

// Mark is another name of StreamMarker.
//
// Deprecated: Use StreamMarker.
type Mark = StreamMarker

// MaxTTL bounds a TTL.
//
// Deprecated: Use kv.MaxTTL.
const MaxTTL = kv.MaxTTL

// ParseDuration parses a duration.
//
// Deprecated: Use kv.ParseDuration.
func ParseDuration(v string) (time.Duration, error) { return kv.ParseDuration(v) }

// TooLarge returns the error for something that exceeds a limit.
//
// Deprecated: Use kv.TooLarge.
func TooLarge(what string, limit uint64) *kv.Error { return kv.TooLarge(what, limit) }

// CheckRange validates r.
//
// Deprecated: Use kv.Range.Check.
func CheckRange(r kv.Range) error { return r.Check() }
