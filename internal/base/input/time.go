package input

import (
	"cmp"
	"errors"
	"regexp"
	"strings"
	"time"
)

// timeText matches an optional date, and an optional time of day with an optional zone, in upper case. The offset of the zone may
// begin with a blank, because that is what an unescaped + becomes in a URL.
var timeText = regexp.MustCompile(`^(\d{4}-\d\d-\d\d)?(?:[T ]*(\d\d?:\d\d)(:\d\d(?:[.,]\d+)?)?(?: *(Z|UTC|GMT)| *([-+ ])(\d\d):?(\d\d)?)?)?$`)

// Time parses a moment: "now", a duration before now (10m, 2h ago), a date with or without a time of day (2030-03-01 14:00,
// RFC 3339), or a time of today (14:02:11). Without a zone it is in that of now. A bare number is rejected, because it could
// be a revision.
func Time(s string, now time.Time) (time.Time, error) {
	s = strings.TrimSpace(s)
	if Word(s) == "now" {
		return now, nil
	}
	if m := timeText.FindStringSubmatch(strings.ToUpper(s)); m != nil && m[1]+m[2] != "" && (m[5] != " " || m[7] != "") {
		return timeOf(m[1], m[2], m[3], now.In(zoneOf(m[4], m[5], m[6], m[7], now.Location())))
	}
	d, err := Duration(strings.TrimSpace(strings.TrimSuffix(strings.TrimPrefix(s, "-"), "ago")))
	if err != nil || strings.Trim(s, "+-0123456789eE._, ") == "" {
		return time.Time{}, errors.New("want a time, such as 14:05 or 2030-03-01T14:05:00Z, or how long ago, such as 10m")
	}
	return now.Add(-d), nil
}

// zoneOf returns the zone with a name or an offset, or local if it has neither.
func zoneOf(name, sign, hours, minutes string, local *time.Location) *time.Location {
	if name == "" && sign == "" {
		return local
	}
	offset, _ := time.ParseDuration(strings.TrimSpace(sign) + "0" + hours + "h0" + minutes + "m") // both are digits or empty
	return time.FixedZone("", int(offset/time.Second))
}

// timeOf joins the parts of a time, each of which may be empty. now has its zone.
func timeOf(date, minute, second string, now time.Time) (time.Time, error) {
	text := cmp.Or(date, now.Format(time.DateOnly)) + " " + cmp.Or(minute, "0:00") + cmp.Or(second, ":00")
	t, err := time.ParseInLocation(time.DateTime, text, now.Location())
	if err != nil || t.Year() < 1970 {
		return time.Time{}, errors.New("want a date from 1970 on as YEAR-MONTH-DAY, and a time from 00:00 to 23:59")
	}
	return t, nil
}
