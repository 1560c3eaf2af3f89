package compat

import (
	"net/http"
)

// deletesByPattern checks that an old node applies the delete of an upgraded node to the matching key only.
func (c *cluster) deletesByPattern(upgraded, old *member) {
	c.t.Helper()
	const query = "/v1/kv?timeout=60s&prefix=pattern/"
	c.sett("put", "pattern/kept", "v")
	c.sett("put", "pattern/gone", "v")
	if r := c.request(http.MethodDelete, upgraded.URL+query+"&match=*gone", ""); !r.OK() {
		c.t.Errorf("a delete with a pattern at %s: %+v", upgraded.ID, r)
	}
	if r := c.request(http.MethodGet, old.URL+query, ""); !r.Has("pattern/kept") || r.Has("pattern/gone") {
		c.t.Errorf("the keys at %s after a delete with a pattern: %+v", old.ID, r)
	}
}
