//go:build linux

package takeover

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/long"
)

func TestStandbyIsNotHandedBack(t *testing.T) {
	long.Test(t)
	source, s := newStandIns(t, 1), newStandIns(t, 1)
	source.start(0)
	s.start(0)
	source.client(0, "")
	s.client(0, "")
	body := fmt.Sprintf(`{"kind":"sett","endpoints":[%q]}`, source.clients[0])
	url := s.clients[0] + "/v1/standby"
	req, err := http.NewRequestWithContext(s.context(), http.MethodPut, url, strings.NewReader(body))
	check.Must(t, err)
	req.Header.Set("Content-Type", "application/json")
	res, err := http.DefaultClient.Do(req)
	if err != nil || res.StatusCode != http.StatusOK {
		t.Fatalf("follow: %v, %v", res, err)
	}
	check.Must(t, res.Body.Close(), s.running[0].Stop())
	s.handBack(0, "error: this cluster is a standby")
	expectFence(t, s.dirs[0], wholeFence)
}
