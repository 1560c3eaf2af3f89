package input

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// withOffset is the layout of a time that has one meaning in every zone.
const withOffset = "2006-01-02 15:04:05.999999999-07:00"

// zoneHours has the offsets of common names that only one zone uses. CST, IST, BST and PST have several meanings.
var zoneHours = map[string]int{
	"Z": 0, "UTC": 0, "GMT": 0, "WET": 0, "WEST": 1, "CET": 1, "CEST": 2, "EET": 2, "EEST": 3, "MSK": 3, "HKT": 8,
	"JST": 9, "KST": 9, "AEST": 10, "AEDT": 11, "NZST": 12, "NZDT": 13,
	"EDT": -4, "EST": -5, "MDT": -6, "MST": -7, "PDT": -7,
}

// namedZone returns the zone with an abbreviated name. The names that local has around the time wall come first.
func namedZone(name string, wall time.Time, local *time.Location) (*time.Location, error) {
	for _, near := range daysAround(wall, local) {
		if own, offset := near.Zone(); strings.EqualFold(own, name) {
			return time.FixedZone(own, offset), nil
		}
	}
	hours, ok := zoneHours[name]
	switch {
	case !ok:
		return nil, fmt.Errorf("the time zone %s is unknown or ambiguous here; write its offset, as in 14:05+01:00", name)
	case hours == 0:
		return time.UTC, nil
	}
	return time.FixedZone(name, hours*3600), nil
}

// daysAround returns a time before and a time after every instant at which a zone's clocks can show wall.
func daysAround(wall time.Time, zone *time.Location) []time.Time {
	return []time.Time{wall.Add(-wholeDay).In(zone), wall.Add(wholeDay).In(zone)}
}

// instants reads wall, whose fields are in UTC, with each offset that zone has around then. valid has the readings
// at which that offset is in force.
func instants(wall time.Time, zone *time.Location) (all, valid []time.Time) {
	for _, near := range daysAround(wall, zone) {
		_, offset := near.Zone()
		t := wall.Add(-time.Duration(offset) * time.Second).In(zone)
		all = append(all, t)
		if _, actual := t.Zone(); actual == offset {
			valid = append(valid, t)
		}
	}
	return all, slices.CompactFunc(valid, time.Time.Equal)
}

// onlyInstant returns the instant at which the clocks of zone show wall. It fails if there are two, or none.
func onlyInstant(wall time.Time, zone *time.Location) (time.Time, error) {
	all, valid := instants(wall, zone)
	switch len(valid) {
	case 1:
		return valid[0], nil
	case 0:
		return time.Time{}, fmt.Errorf("that local time does not exist, because the clocks skip it; write '%s' or '%s'",
			all[1].Format(withOffset), all[0].Format(withOffset))
	}
	return time.Time{}, fmt.Errorf("that local time is ambiguous, because the clocks show it twice; "+
		"write '%s' for the first or '%s' for the second", valid[0].Format(withOffset), valid[1].Format(withOffset))
}

// startOfDay returns the first instant of a date, also in a zone that skips or repeats midnight.
func startOfDay(date time.Time, zone *time.Location) time.Time {
	all, valid := instants(date, zone)
	return append(valid, all...)[0]
}

// FormatTime formats t to the second in its zone, so that Time accepts it there. It adds the offset only to a time
// that occurs twice.
func FormatTime(t time.Time) string {
	_, offset := t.Zone()
	if _, valid := instants(t.UTC().Add(time.Duration(offset)*time.Second), t.Location()); len(valid) > 1 {
		return t.Truncate(time.Second).Format(withOffset)
	}
	return t.Format(time.DateTime)
}
