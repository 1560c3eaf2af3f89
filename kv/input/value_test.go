package input

import (
	"errors"
	"math"
	"os"
	"slices"
	"strings"
	"testing"
	"time"
)

// check parses each text of good and bad. bad has a part of the error for each text.
func check[T comparable](t *testing.T, parse func(string) (T, error), good map[string]T, bad map[string]string) {
	t.Helper()
	for text, want := range good {
		if got, err := parse(text); err != nil || got != want {
			t.Errorf("%q: got %v, %v; want %v", text, got, err, want)
		}
	}
	for text, want := range bad {
		if got, err := parse(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, %v; want an error with %q", text, got, err, want)
		}
	}
}

func TestDuration(t *testing.T) {
	check(t, Duration, map[string]time.Duration{
		"0": 0, "90": 90 * time.Second, "010": 10 * time.Second, ".5": time.Second / 2, "1e3": 1000 * time.Second, "+5": 5 * time.Second,
		"7d": 7 * day, "1.5D": 36 * time.Hour, "2 weeks": 14 * day, "1y": 365 * day, "1d12h": 36 * time.Hour,
		" 1H30M\r\n": 90 * time.Minute, "1h 30min": 90 * time.Minute, "500MS": time.Second / 2, "1µs": time.Microsecond,
		time.Duration(math.MaxInt64).String(): math.MaxInt64,
	}, map[string]string{
		"": "such as", "never": "such as", "d": "such as", "1h-5m": "such as", "NaN": "such as", "0x10": "such as",
		"1,5h": "such as",
		"6M":   "months", "1mo": "7d", "1h30": "1h30m", "1 000": "such as", "-1s": "negative", "300y": "at most",
	})
}

func TestSize(t *testing.T) {
	check(t, Size, map[string]int64{
		"0": 0, "010": 10, "12B": 12, "512M": 512e6, "512m": 512e6, "64 MB": 64e6, "8Mi": 8 << 20, "1.5GiB": 3 << 29, "0.1KIB": 102,
		"1.048576e+06": 1 << 20, "9223372036854775807": math.MaxInt64,
	}, map[string]string{
		"": "such as", "MiB": "such as", "1Mbit": "such as", "1.5": "needs a unit", "1.000": "needs a unit",
		"1.000 B": "needs a unit", "1,5G": "such as",
		"-1": "from 0", "8192PiB": "from 0", "0.0001K": "one byte", "1/2G": "such as",
	})
}

func TestNumbersAreDecimal(t *testing.T) {
	check(t, Int, map[string]int64{"010": 10, "08": 8, " -5 ": -5, "+5": 5, "1_000": 1000, "1e+06": 1e6, "-9223372036854775808": math.MinInt64},
		map[string]string{"": "whole", "0x10": "decimal", "0b1": "whole", "1.000": "whole", "1e-1": "whole",
			"1,000": "digits", "--1": "whole", "1e19": "64 bits"})
	check(t, Uint, map[string]uint64{"18446744073709551615": math.MaxUint64}, map[string]string{"-1": "negative", strings.Repeat("9", 1000): "whole"})
	if _, err := Uint("-1"); !errors.Is(err, ErrRange) {
		t.Errorf("got %v, want ErrRange", err)
	}
}

func TestRevision(t *testing.T) {
	check(t, Revision, map[string]uint64{"7": 7, "010": 10, `"7"`: 7, `"7-gzip"`: 7, "W/\"7\"\r": 7},
		map[string]string{"": "revision", `""`: "revision", `"7`: "revision", "-7": "revision", `"7-8"`: "revision", "1e+06": "revision"})
}

func TestWords(t *testing.T) {
	check(t, Bool, map[string]bool{"YES": true, "on": true, " 1\r": true, "T": true, "No": false, "off": false, "FALSE": false},
		map[string]string{"": "true or false", "2": "true or false"})
	if !Off(" Never") || Off("5s") {
		t.Error("Off must accept never and reject a duration")
	}
	if got := List(" a, b ,,c\r\nd\n"); !slices.Equal(got, []string{"a", "b", "c", "d"}) {
		t.Errorf("List: %q", got)
	}
}

func TestPath(t *testing.T) {
	t.Setenv("HOME", "/home/ann")
	t.Chdir(t.TempDir())
	if err := os.MkdirAll("~/old", 0o700); err != nil {
		t.Fatal(err)
	}
	check(t, Path, map[string]string{"~/a/../b/": "/home/ann/a/../b/", "a/~": "a/~", "-": "-", "~/old": "~/old", "~no-such-user": "~no-such-user"},
		map[string]string{"~no-such-user/a": "no user"})
}
