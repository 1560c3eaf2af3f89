package input

import (
	"errors"
	"regexp"
	"strings"
	"time"
)

// maxTimeBytes is above the length of every spelling of a time.
const maxTimeBytes = 200

var (
	errNoTime = errors.New("want a time, such as 14:05 or 2030-03-01T14:05:00Z, or how long ago, such as 10m")
	errRange  = errors.New("want a date from 1970 on as YEAR-MONTH-DAY, and a time from 00:00 to 23:59")

	unixTime = regexp.MustCompile(`^@(\d{1,11})(?:[.,](\d+))?$`)
)

// Period is the day, hour, minute, second or instant that a text names.
type Period struct {
	// First is the beginning. Last is the last millisecond, or First for an instant.
	First, Last time.Time
}

// Until returns the end of the span from since to p. If p begins at since, the span is all of p.
func (p Period) Until(since time.Time) time.Time {
	if p.First.Equal(since) {
		return p.Last
	}
	return p.First
}

// Time returns the beginning of the period that TimePeriod parses.
func Time(s string, now time.Time) (time.Time, error) {
	p, err := TimePeriod(s, now)
	return p.First, err
}

// Instant parses a time that has its date and its zone, so that it means the same everywhere and at any time.
func Instant(s string) (time.Time, error) {
	const day = 24 * 60 * 60
	t, err := time.Parse(time.RFC3339Nano, s)
	if _, offset := t.Zone(); err == nil && -day < offset && offset < day { // all lines of an export
		return t, nil
	}
	t, err = Time(s, time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC))
	elsewhere, _ := Time(s, time.Date(2020, 7, 1, 0, 0, 0, 0, time.FixedZone("", 3600)))
	if err != nil || !t.Equal(elsewhere) {
		return time.Time{}, errors.New("want a date, a time and a zone, such as 2030-03-01T14:05:00Z")
	}
	return t, nil
}

// TimePeriod parses a moment as docs/use/undo.md spells it. Without a zone it is in now's zone, and must
// occur there exactly once. "now" and a duration before now give a [Counted] time. A bare number is rejected,
// because it could be a revision.
func TimePeriod(s string, now time.Time) (Period, error) {
	if len(s) > maxTimeBytes {
		return Period{}, errNoTime
	}
	s = strings.TrimPrefix(strings.Join(strings.Fields(s), " "), "~") // a tilde marks an approximate time
	if Word(s) == "now" {
		return periodOf(Counted(now), 0), nil
	}
	if m := unixTime.FindStringSubmatch(s); m != nil {
		fraction, length := fractionOf(m[2])
		return periodOf(time.Unix(int64(digits(m[1])), int64(fraction)).In(now.Location()), length), nil
	}
	d, err := Duration(strings.TrimSpace(strings.TrimSuffix(strings.TrimPrefix(s, "-"), "ago")))
	if err == nil && strings.Trim(s, "+-0123456789eE._, ") != "" {
		return periodOf(Counted(now.Add(-d)), 0), nil
	}
	return calendarPeriod(strings.ToUpper(s), now)
}

func periodOf(first time.Time, length time.Duration) Period {
	return Period{first, first.Add(max(0, length-time.Millisecond))}
}

// Counted marks t as counted back from the present, as "10m ago" is. Such a time has one reading, even if the clocks
// were corrected since. The mark is one nanosecond past the millisecond. Times have no finer resolution, so it passes
// through every API that takes a time, and a server without corrections ignores it.
func Counted(t time.Time) time.Time { return t.Truncate(time.Millisecond).Add(time.Nanosecond) }
