package json

import (
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/settkv/sett/internal/base/delays"
	"github.com/settkv/sett/kv"
)

func TestGuardFindsADelayedJobInEachFormOfALine(t *testing.T) {
	t.Parallel()
	const (
		delay  = `{"key":"q/_idle/1","value":"","expires_at":"2999-01-01T00:00:00Z"}` + "\n"
		job    = `{"key":"q/_jobs/1","value":"v"}` + "\n"
		binary = `{"key_base64":"cS9fam9icy//","value":"v"}` + "\n"
	)
	long := `"` + strings.Repeat("v", 2*headBytes) + `"`
	for name, c := range map[string]struct {
		lines    string
		rejected bool
	}{
		"an export":          {delay + job, true},
		"no last line feed":  {delay + strings.TrimSpace(job), true},
		"the job first":      {job + delay, true},
		"a ttl":              {`{"key":"q/_idle/1","value":"","ttl":"1h"}` + "\n" + job, true},
		"a binary id":        {delay + binary, true},
		"a long job":         {delay + strings.Replace(job, `"v"`, long, 1), true},
		"a long binary job":  {delay + strings.Replace(binary, `"v"`, long, 1), true},
		"a delay that ended": {strings.Replace(delay, "2999", "1999", 1) + job, false},
		"only a job":         {job + "no JSON /_\n", false},
	} {
		_, err := io.ReadAll(&delayGuard{lines: strings.NewReader(c.lines), check: new(delays.Check)})
		if errors.Is(err, kv.ErrConflict) != c.rejected {
			t.Errorf("%s: %v", name, err)
		}
	}
}
