package compat

import (
	"fmt"
	"net/http"

	"github.com/settkv/sett/internal/testing/blackbox"
)

// refusesStandby checks that the node m neither follows nor switches, and names the member old as the cause.
func (c *cluster) refusesStandby(m, old *member, from release) {
	c.t.Helper()
	source := fmt.Sprintf(`{"kind":"sett","endpoints":[%q]}`, old.URL)
	c.awaitRefusal(4, old, from, func() blackbox.Response {
		return c.request(http.MethodPut, m.URL+"/v1/standby?timeout=300ms", source, "Content-Type", "application/json")
	})
	c.awaitRefusal(4, old, from, func() blackbox.Response {
		return c.post(m, "/v1/standby/switch?timeout=300ms", `{"step":"force"}`)
	})
}

// startStandby starts a cluster of one node that follows this one at the URL source.
func (c *cluster) startStandby(bin, source string) (*cluster, *member) {
	c.t.Helper()
	other, m := startSingle(c.t, bin)
	other.token = c.token
	follow := other.command("standby", "follow", "--from", source)
	follow.Env = append(follow.Environ(), "SETT_FROM_TOKEN="+c.token)
	_, err := output(follow)
	must(c.t, err)
	return other, m
}

// switchAwayAndBack switches to a new standby and back. So the cluster applies the commands of both roles, and gets
// the key away with the lease 99 by a replay.
func (c *cluster) switchAwayAndBack(bin string) {
	c.t.Helper()
	other, m := c.startStandby(bin, c.Nodes[0].URL)
	defer other.stop(m)
	other.sett("standby", "switch", "--yes")
	other.mustPost(m, "/v1/leases", `{"id":"98","ttl":"800000h"}`)
	other.mustPost(m, "/v1/leases", `{"id":"99","ttl":"800000h"}`)
	other.mustPost(m, "/v1/txn", `{"then":[{"put":{"key":"away","value":"v","lease":"99"}}]}`)
	other.sett("policy", "put", "away", "--allow", "away=read")
	other.sett("quota", "set", "away/", "--keys", "1")
	c.sett("standby", "switch", "--yes")
}

// wasStandby checks the results of switchAwayAndBack.
func (c *cluster) wasStandby(m *member) {
	c.t.Helper()
	c.mustPost(m, "/v1/leases/98/renew", "") // it has no key, and no renewal since the switch
	c.mustPost(m, "/v1/leases/99/renew", "")
	c.sett("policy", "get", "away")
	if got := c.sett("get", "away"); got != "v" {
		c.t.Errorf("the replayed key has the value %q", got)
	}
}
