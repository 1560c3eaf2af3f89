package compat

import "net/http"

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

func (c *cluster) wantActive(want bool) {
	c.t.Helper()
	if r := c.request(http.MethodGet, c.Nodes[0].URL+"/readyz?active", ""); r.OK() != want {
		c.t.Errorf("the probe of %s gives %v, want active: %t", c.Nodes[0].URL, r, want)
	}
}
