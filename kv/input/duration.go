package input

import (
	"errors"
	"math/big"
	"strings"
	"time"
	"unicode"
)

const day = 24 * time.Hour

// durationUnit returns the length of a unit in lower case, or 0 if the unit is unknown.
func durationUnit(unit string) time.Duration {
	switch unit {
	case "ns":
		return time.Nanosecond
	case "us", "µs", "μs": // the micro sign and the Greek letter
		return time.Microsecond
	case "ms", "msec", "millisecond", "milliseconds":
		return time.Millisecond
	case "s", "sec", "secs", "second", "seconds":
		return time.Second
	case "m", "min", "mins", "minute", "minutes":
		return time.Minute
	case "h", "hr", "hrs", "hour", "hours":
		return time.Hour
	case "d", "day", "days":
		return day
	case "w", "week", "weeks":
		return 7 * day
	case "y", "year", "years":
		return 365 * day
	}
	return 0
}

// Duration parses a number of seconds (90, 0.5), or numbers with units (1h30m, 7d, 2 weeks). A day has 24 hours and
// a year 365 days. A duration is never negative. Duration rejects words such as "never", because only the caller
// knows whether that is no time or all time; see Off.
func Duration(s string) (time.Duration, error) {
	// Most requests have a timeout such as 9.75s, and exact arithmetic would be a tenth of a batched read.
	if n, ok := strings.CutSuffix(s, "s"); ok && len(n) < 8 && strings.Trim(n, "0123456789.") == "" && strings.Trim(n, ".") == n {
		if d, err := time.ParseDuration(s); err == nil {
			return d, nil
		}
	}
	// Go programs send this form, such as 1m0s.
	if d, err := time.ParseDuration(s); err == nil && d >= 0 && d.String() == s {
		return d, nil
	}
	s, negative := cutSign(s)
	sum, err := nanoseconds(s)
	if err != nil {
		return 0, err
	}
	switch n := floor(sum); {
	case negative && n.Sign() != 0:
		return 0, rangeError("want a duration that is not negative")
	case !n.IsInt64():
		return 0, rangeError("want a duration of at most 292 years")
	default:
		return time.Duration(n.Int64()), nil
	}
}

// nanoseconds returns the exact length of a duration without a sign.
func nanoseconds(s string) (*big.Rat, error) {
	if n, rest := cutDecimal(s); n != nil && rest == "" {
		return n.Mul(n, big.NewRat(int64(time.Second), 1)), nil
	}
	sum := new(big.Rat)
	for rest := s; ; {
		n, after := cutDecimal(rest)
		rest = strings.TrimLeftFunc(after, unicode.IsLetter)
		unit := after[:len(after)-len(rest)]
		length := durationUnit(strings.ToLower(unit))
		switch {
		case n != nil && unit == "M" && !strings.ContainsAny(s, "hHsS"):
			return nil, errors.New("want m for minutes or d for days: M could be minutes or months")
		case n == nil || length == 0:
			return nil, errors.New("want a duration such as 30s, 1h30m or 7d, or a number of seconds")
		}
		sum.Add(sum, n.Mul(n, big.NewRat(int64(length), 1)))
		if rest = strings.TrimSpace(rest); rest == "" {
			return sum, nil
		}
	}
}
