package httpapi_test

import (
	"regexp"
	"testing"

	"github.com/settkv/sett/kv"
)

// A shell cuts a URL at its first &, so advice must not lead to a delete that needs two parameters.
func TestAdviceForADeleteSurvivesACutURL(t *testing.T) {
	t.Parallel()
	f := sharedFixture(t)
	widens := regexp.MustCompile(`&|\b(all|start|end)=|\btoo\b`)
	for _, query := range []string{
		"", "prefix=", "start=&end=", "match=*.tmp", "prefix=&match=*.tmp", "match=a*&match=b*", "prefix=a&match=",
		"all=true&prefix=", "all=true&match=", "atomic=0",
	} {
		p := wantProblem(t, f.do(t, "DELETE", "/v1/kv?"+query, ""), 400, kv.CodeInvalidArgument)
		if widens.MatchString(p.Detail) {
			t.Errorf("%s: %s", query, p.Detail)
		}
	}
}
