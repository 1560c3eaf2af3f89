package compat

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"os"
)

// restoreWithToken restores a file together with a new policy and its token, which it returns.
func (c *cluster) restoreWithToken(m *member, file string) string {
	c.t.Helper()
	const token = "the-token-of-a-switch"
	backup, err := os.ReadFile(file)
	must(c.t, err)
	access := fmt.Sprintf(`{"policy":{"name":"switched","prefixes":[{"prefix":"data/","rights":["read"]}]}}
{"token":{"name":"switched","policy":"switched","sha256":"%x"}}
{"enable":true}
`, sha256.Sum256([]byte(token)))
	url := fmt.Sprint(m.URL, "/v1/snapshot?access_bytes=", len(access))
	if r := c.request(http.MethodPut, url, access+string(backup)); !r.OK() {
		c.t.Fatalf("restore with a token: %+v", r)
	}
	return token
}

func (c *cluster) hasToken(m *member, token string) {
	c.t.Helper()
	r := c.request(http.MethodGet, m.URL+"/v1/auth/whoami?timeout=60s", "", "Authorization", "Bearer "+token)
	if !r.Has(`"name":"switched"`) {
		c.t.Errorf("the token of a restore: %+v", r)
	}
}
