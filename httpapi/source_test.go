package httpapi_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/settkv/sett/fsm/role"
)

const (
	anOrder   = `{"source":"a","step":"abort","fence":{"standby":"b","number":1}}`
	orderType = "Content-Type: application/json"
)

func TestBadRequestsOfAStandbyAreRejected(t *testing.T) {
	f := sharedFixture(t)
	rejects := func(method, target, body, want string) {
		a := f.do(t, method, target, body, orderType)
		if a.Code != http.StatusBadRequest || !strings.Contains(a.Body.String(), want) {
			t.Errorf("%s %s: %d %s, want %q", target, body, a.Code, a.Body, want)
		}
	}
	for query, want := range map[string]string{
		"part=all": "the part is", "part=changes": "needs a revision", "part=copy&revision=1": "take a revision",
		"part=setup&known=x": "decimal",
	} {
		rejects(http.MethodGet, role.DataPath+"?"+query, "", want)
	}
	for want, edit := range map[string][2]string{
		"the step is": {"abort", "force"}, "way back": {"abort", "drain"}, "needs the id": {`"b"`, `""`},
		"at least 1": {"1", "0"},
	} {
		rejects(http.MethodPost, role.FencePath, strings.Replace(anOrder, edit[0], edit[1], 1), want)
	}
}
