package compat

import (
	"encoding/base64"
	"fmt"
	"net/http"

	"github.com/settkv/sett/test/blackbox"
)

// bigGrants is the number of long ranges with which a role needs feature level 5.
const bigGrants = 25

// grantLong gives the role big its range number i.
func (c *cluster) grantLong(m *member, i int, timeout string) blackbox.Response {
	c.t.Helper()
	bound := func(end string) string {
		return base64.StdEncoding.EncodeToString(fmt.Appendf(nil, "%04000d%s", i, end))
	}
	body := fmt.Sprintf(`{"name":"big","perm":{"key":%q,"range_end":%q}}`, bound("a"), bound("z"))
	return c.callEtcd(m, "auth/role/grant", body, timeout)
}

// makeRole makes the role big, with so many long ranges.
func (c *cluster) makeRole(m *member, grants int) {
	c.t.Helper()
	c.sett("policy", "put", "big")
	for i := 1; i <= grants; i++ {
		if r := c.grantLong(m, i, "60S"); !r.OK() {
			c.t.Fatalf("grant %d: %v", i, r)
		}
	}
}

// hasBigRole checks that a node has the last range of a role that needs feature level 5.
func (c *cluster) hasBigRole(m *member) {
	c.t.Helper()
	if r := c.request(http.MethodGet, m.URL+"/v1/auth/policies/big?timeout=60s", ""); !r.Has(fmt.Sprint(bigGrants, "z")) {
		c.t.Errorf("the big role at %s: %d %.200s", m.ID, r.Status, r.Body)
	}
}
