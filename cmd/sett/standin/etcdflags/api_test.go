package etcdflags

import (
	"strings"
	"testing"
)

func TestFlagsOfTheAPI(t *testing.T) {
	for line, want := range map[string]API{
		"": {},
		"--quota-backend-bytes=-1 --max-request-bytes=2000000 --metrics=basic":                          {},
		"--quota-backend-bytes=8589934592 --max-txn-ops=64 --max-request-bytes=256 --metrics=extensive": {64, 256, 8 << 30, true},
	} {
		if got := translate(t, line).API; got != want {
			t.Errorf("%s: %+v, want %+v", line, got, want)
		}
	}
	for _, name := range []string{"--max-txn-ops", "--quota-backend-bytes"} {
		if _, err := Translate([]string{name, "many"}, nil); err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("%s many: %v", name, err)
		}
	}
}
