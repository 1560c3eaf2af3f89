package wire

import (
	"time"

	"github.com/settkv/sett/kv"
)

// Deprecated: Use StreamMarker.
type Mark = StreamMarker

// Deprecated: Use kv.MaxTTL.
const MaxTTL = kv.MaxTTL

// Deprecated: Use kv.ParseDuration.
func ParseDuration(v string) (time.Duration, error) { return kv.ParseDuration(v) }

// Deprecated: Use kv.TooLarge.
func TooLarge(what string, limit uint64) *kv.Error { return kv.TooLarge(what, limit) }

// Deprecated: Use kv.Range.Check.
func CheckRange(r kv.Range) error { return r.Check() }
