package compat

import (
	"net/http"
)

// integerRequests are POST requests with the bounds and comparisons of feature level 4.
var integerRequests = []struct{ path, body string }{
	{"/v1/kv/bounded?op=incr&max=1000&", ""},
	{"/v1/kv/bounded?op=incr&ttl=1h&", ""},
	{"/v1/txn?", `{"then":[{"incr":{"key":"bounded","min":0}}]}`},
	{"/v1/txn?", `{"if":[{"key":"bounded","value":{"ge":0}}],"then":[{"delete":{"key":"bounded"}}]}`},
}

// useIntegers sends integerRequests to a node. They must succeed, and bounds and comparisons must take effect.
func (c *cluster) useIntegers(m *member) {
	c.t.Helper()
	for _, q := range integerRequests {
		if r := c.post(m, q.path+"timeout=60s", q.body); !r.OK() {
			c.t.Errorf("%v at %s: %v", q, m.ID, r)
		}
	}
	key := "stock-" + m.ID
	defer c.sett("del", key)
	for _, q := range []struct{ path, body, want string }{
		{"/v1/kv/" + key + "?op=incr&by=9&ttl=1h&", "", "9"},
		{"/v1/kv/" + key + "?op=incr&max=9&", "", "more than the max"},
		{"/v1/txn?", `{"then":[{"incr":{"key":"` + key + `","by":-10,"min":0}}]}`, "less than the min"},
		{"/v1/txn?", `{"if":[{"key":"` + key + `","value":{"ge":10}}],"then":[{"delete":{"key":"` + key + `"}}]}`,
			`"succeeded":false`},
	} {
		if r := c.post(m, q.path+"timeout=60s", q.body); !r.Has(q.want) {
			c.t.Errorf("%v at %s: %v", q, m.ID, r)
		}
	}
	for _, n := range c.Nodes {
		r := c.request(http.MethodGet, n.URL+"/v1/kv?timeout=60s&prefix="+key, "")
		if !r.Has(`"value":"9"`) || !r.Has(`"expires_at"`) {
			c.t.Errorf("%s at %s: %v", key, n.ID, r)
		}
	}
}
