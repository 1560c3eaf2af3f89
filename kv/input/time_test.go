package input

import (
	"strings"
	"testing"
	"time"
	_ "time/tzdata"
)

func TestTime(t *testing.T) {
	now := time.Date(2030, 3, 1, 14, 30, 0, 0, time.FixedZone("", 2*3600))
	for want, texts := range map[string][]string{
		"2030-03-01T12:30:00Z":    {"now", " NOW\r\n", "0s"},
		"2030-03-01T12:20:00Z":    {"10m", "-10m", "10 minutes ago", "14:20", "2030-03-01 14:20", "2030-03-01t12:20z", "12:20 UTC"},
		"2030-03-01T07:05:00Z":    {"9:05", "2030-03-01T08:05:00+01:00", "2030-03-01T08:05:00 01:00", "2030-03-01 03:35:00 -0330", "2030-03-01 08:05+01"},
		"2030-03-01T12:20:01.25Z": {"14:20:01.25", "2030-03-01T12:20:01,250Z"},
		"2030-02-27T22:00:00Z":    {"2030-02-28"},
		"": {"", "8412", "1.5", "1e3", "-5", "25:00", "2030-02-30", "03/01/2030", "2030-03-01 14",
			"14:20 IST", "14:20 11", "0001-01-01", "ago"},
	} {
		for _, text := range texts {
			got, err := Time(text, now)
			if (err != nil) != (want == "") || err == nil && got.UTC().Truncate(time.Millisecond).Format(time.RFC3339Nano) != want {
				t.Errorf("%q is %v, want %q: %v", text, got.UTC(), want, err)
			}
		}
	}
}

func noonIn(t *testing.T, zone string) time.Time {
	t.Helper()
	l, err := time.LoadLocation(zone)
	if err != nil {
		t.Fatal(err)
	}
	return time.Date(2030, 3, 2, 12, 0, 0, 0, l)
}

func TestUsualSpellingsOfATime(t *testing.T) {
	for _, zone := range []string{"UTC", "Europe/Berlin", "America/Chicago", "Asia/Kathmandu", "America/Sao_Paulo"} {
		now := noonIn(t, zone)
		want := now.Add(-22 * time.Hour)
		texts := []string{
			"yesterday 14:00", "Yesterday at 2pm", "2 PM yesterday", "1.3.2030 14:00", "March 1st, 14:00", "22h",
			"Mar 1, 2030, 2:00:00\u202fPM", "1 Mar 2030, 14:00:00", "~2030-03-01 14:00:00", want.String() + " m=+0.1",
			"sett-0f-a1-" + want.UTC().Format("20060102T150405Z") + "_ahead7200s.backup.age",
			want.UTC().Format("20060102T150405.000Z") + "-2-6-setup.backup", want.UTC().Format("20060102T150405Z"),
		}
		for _, layout := range []string{
			time.ANSIC, time.UnixDate, time.RubyDate, time.RFC1123, time.RFC1123Z, time.Stamp, time.DateTime + " MST",
			"2006-01-02T15:04:05.000000Z0700", "2006/01/02 15:04:05", "about 2006-01-02 15:04:05 -07:00",
			"Mon 02 Jan 2006 03:04:05 PM MST", "Mon Jan 2 15:04:05 2006 -0700", "Mon Jan 02 2006 15:04:05 GMT-0700 (Some Time)",
		} {
			texts = append(texts, want.Format(layout))
		}
		for _, text := range texts {
			if got, err := Time(text, now); err != nil || got.UnixMilli() != want.UnixMilli() {
				t.Errorf("%q in %s is %v: %v", text, zone, got, err)
			}
		}
	}
}

func TestTimePeriods(t *testing.T) {
	for _, c := range []struct{ zone, text, want string }{
		{"UTC", "today", "2030-03-02T00:00:00Z 24h0m0s"},
		{"UTC", "12am", "2030-03-02T00:00:00Z 1h0m0s"},
		{"UTC", "Dec 31 noon", "2029-12-31T12:00:00Z 1m0s"},
		{"UTC", "@1798712820", "2026-12-31T10:27:00Z 1s"},
		{"UTC", "11:00:00.000 CET", "2030-03-02T11:00:00+01:00 1ms"},
		{"UTC", "11:00-11:30", "not a range"},
		{"UTC", "yesterday 10:00-11:00", "not a range"},
		{"UTC", "2030-03-01 11:00-11:30", "not a range"},
		{"UTC", "2030-03-01 13:00-14:00", "not a range"},
		{"UTC", "2030-03-01 03:00-05:00", "2030-03-01T03:00:00-05:00 1m0s"},
		{"UTC", "2030-03-01 0:15 -03:30", "2030-03-01T00:15:00-03:30 1m0s"},
		{"UTC", "2030-03-0114:05", "2030-03-01T14:05:00Z 1m0s"},
		{"UTC", "friday 11:00", "want a time"},
		{"UTC", "13pm", "from 00:00 to 23:59"},
		{"UTC", "11:00+25", "no time zone has"},
		{"Europe/Berlin", "2024-10-27", "2024-10-27T00:00:00+02:00 25h0m0s"},
		{"Europe/Berlin", "2024-10-27 02:30 CEST", "2024-10-27T02:30:00+02:00 1m0s"},
		{"Europe/Berlin", "2024-10-27 02:30", "'2024-10-27 02:30:00+02:00' for the first or '2024-10-27 02:30:00+01:00'"},
		{"America/New_York", "2024-11-03 01:30", "01:30:00-04:00' for the first or '2024-11-03 01:30:00-05:00'"},
		{"Europe/Berlin", "2024-03-31 02:30", "does not exist"},
		{"America/Havana", "2024-03-10", "2024-03-10T01:00:00-04:00 23h0m0s"},
	} {
		p, err := TimePeriod(c.text, noonIn(t, c.zone))
		got := p.First.Format(time.RFC3339) + " " + (p.Until(p.First).Sub(p.First) + time.Millisecond).String()
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%q in %s: got %s, want %s", c.text, c.zone, got, c.want)
		}
	}
}

func TestFormattedTimeIsValidWhenSummerTimeEnds(t *testing.T) {
	now := noonIn(t, "America/New_York")
	for hour := range 12 {
		want := time.Date(2024, 11, 3, hour, 30, 0, 0, time.UTC).In(now.Location())
		if got, err := Time(FormatTime(want), now); err != nil || !got.Equal(want) {
			t.Errorf("%s is %v: %v", FormatTime(want), got, err)
		}
	}
}
