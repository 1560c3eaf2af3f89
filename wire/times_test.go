package wire

import (
	"errors"
	"testing"
	"time"

	"github.com/settkv/sett/kv"
)

func TestExpiryMayBeWrittenAsPythonAndDateWriteIt(t *testing.T) {
	want := time.Date(2030, 3, 1, 13, 5, 0, 0, time.UTC)
	for _, text := range []string{
		"2030-03-01T13:05:00Z", "2030-03-01 14:05:00+01:00", "2030-03-01 13:05:00.000000+00:00",
		"2030-03-01T14:05:00+0100", "2030-03-01 08:05:00-05:00", "Fri Mar  1 13:05:00 UTC 2030",
		"Fri, 01 Mar 2030 14:05:00 +0100", "2030-03-01T14:05:00,000000000+01:00", "@1898600700",
	} {
		var token Token
		if err := Parse([]byte(`{"expires_at":"`+text+`"}`), &token); err != nil || !token.ExpiresAt.Equal(want) {
			t.Errorf("%s: %v, %v", text, token.ExpiresAt, err)
		}
	}
}

// Such a time would depend on the node that reads it.
func TestExpiryNeedsItsDateAndZone(t *testing.T) {
	for _, text := range []string{`"2030-03-01 13:05:00"`, `"2030-03-01"`, `"13:05Z"`, `"10m"`, `"now"`, `1898600700`} {
		if err := Parse([]byte(`{"expires_at":`+text+`}`), new(Token)); !errors.Is(err, kv.ErrInvalidArgument) {
			t.Errorf("%s: %v", text, err)
		}
	}
}
