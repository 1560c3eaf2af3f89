package cluster

import (
	"strings"
	"testing"

	"github.com/settkv/sett/kv"
)

func TestEqualsServeAndReachAsManyVoters(t *testing.T) {
	t.Parallel()
	stops := []kv.Check{{Name: "running"}}
	for name, c := range map[string]struct {
		fault func(voterReports)
		want  string
	}{
		"no fault":         {func(voterReports) {}, "bc"},
		"the leader stops": {func(v voterReports) { v[0].Checks = stops }, ""},
		"b stops":          {func(v voterReports) { v[1].Checks = stops }, "c"},
		"c is down":        {func(v voterReports) { v[2].Responded = false }, "b"},
		"b can't reach c":  {func(v voterReports) { v[1].Unreached = []string{"c"} }, ""},
	} {
		var v voterReports
		for _, id := range []string{"a", "b", "c"} {
			v = append(v, kv.NodeReport{ServerID: id, Responded: true})
		}
		c.fault(v)
		if got := strings.Join(v.equalsOf("a"), ""); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
