package input

import (
	"testing"
	"time"
)

func TestTime(t *testing.T) {
	now := time.Date(2030, 3, 1, 14, 30, 0, 0, time.FixedZone("", 2*3600))
	for want, texts := range map[string][]string{
		"2030-03-01T12:30:00Z":    {"now", " NOW\r\n", "0s"},
		"2030-03-01T12:20:00Z":    {"10m", "-10m", "10 minutes ago", "14:20", "2030-03-01 14:20", "2030-03-01t12:20z", "12:20 UTC"},
		"2030-03-01T07:05:00Z":    {"9:05", "2030-03-01T08:05:00+01:00", "2030-03-01T08:05:00 01:00", "2030-03-01 03:35:00 -0330", "2030-03-01 08:05+01"},
		"2030-03-01T12:20:01.25Z": {"14:20:01.25", "2030-03-01T12:20:01,250Z"},
		"2030-02-27T22:00:00Z":    {"2030-02-28"},
		"":                        {"", "8412", "1.5", "1e3", "-5", "25:00", "2030-02-30", "03/01/2030", "2030-03-01 14", "14:20 CET", "14:20 11", "0001-01-01", "ago"},
	} {
		for _, text := range texts {
			got, err := Time(text, now)
			if (err != nil) != (want == "") || err == nil && got.UTC().Format(time.RFC3339Nano) != want {
				t.Errorf("%q is %v, want %q: %v", text, got.UTC(), want, err)
			}
		}
	}
}
