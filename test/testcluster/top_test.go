package testcluster

import (
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/long"
	"github.com/settkv/sett/wire"
)

// topOf repeats the requests, each at another node, until the top of a token satisfies done.
func topOf(t *testing.T, c *Cluster, token string, requests []Request, done func(kv.Top) bool) (top kv.Top) {
	t.Helper()
	c.Await(time.Minute, "the figures of top", func() error {
		for i, r := range requests {
			c.must(c.Nodes[i%len(c.Nodes)], r, http.StatusOK, http.StatusCreated, http.StatusNoContent)
		}
		var f wire.Top
		a := c.must(c.Nodes[0], Request{Method: "GET", Path: "/v1/top?depth=1", Header: as(token)}, http.StatusOK)
		must(t, wire.Unmarshal(a.Body, &f))
		var err error
		if top, err = f.Top(); err == nil && !done(top) {
			return fmt.Errorf("they are %s", a.Body)
		}
		return err
	})
	return top
}

// kinds describes rows by their names, and by which of their rates are above 0.
func kinds(rows []kv.TopRow) (out []string) {
	for _, r := range rows {
		out = append(out, fmt.Sprintf("%s reads=%v writes=%v bytes=%v", r.Name, r.Reads > 0, r.Writes > 0, r.Bytes > 0))
	}
	slices.Sort(out)
	return out
}

func TestTopCoversAllNodesAndNamesOnlyReadableKeys(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c := startSteady(t, 3, seedOf(t))
	put(t, c, c.Nodes[0], "list/a", "v")
	c.administer("POST", "enable", fmt.Sprintf(`{"sha256":%q}`, hashOf("admin")))
	c.administer("PUT", "policies/shop", `{"prefixes":[{"prefix":"shop/","rights":["read","write"]}],"cluster":["debug"]}`)
	c.administer("PUT", "tokens/web", fmt.Sprintf(`{"policy":"shop","sha256":%q}`, hashOf("web")))
	requests := []Request{
		{Method: "PUT", Path: "/v1/kv/shop/%FF", Body: "v", Header: as("web")},
		{Method: "GET", Path: "/v1/kv/shop/%FF", Header: as("web")},
		{Method: "GET", Path: "/v1/kv?prefix=list/", Header: as("admin")},
		{Method: "POST", Path: "/v1/txn", Header: as("admin"), Body: `{"if":[{"key":"list/a","exists":false}],
			"then":[{"put":{"key":"never/k","value":"v"}}],"else":[{"put":{"key":"secret/k","value":"v"}}]}`},
	}
	shopKey, shop := "shop/\xff reads=true writes=true bytes=true", "shop/ reads=true writes=true bytes=true"
	topOf(t, c, "admin", requests, func(top kv.Top) bool {
		return len(top.Missing) == 0 && slices.Contains(kinds(top.Clients), "web reads=true writes=true bytes=true") &&
			slices.Equal(kinds(top.Keys), []string{"secret/k reads=false writes=true bytes=true", shopKey}) &&
			slices.Equal(kinds(top.Prefixes), []string{"list/ reads=true writes=false bytes=true", "secret/ reads=false writes=true bytes=true", shop})
	})
	top := topOf(t, c, "web", requests, func(top kv.Top) bool { return len(top.Clients) == 2 && slices.Contains(kinds(top.Keys), shopKey) })
	if len(top.Keys) != 1 || len(top.Prefixes) != 1 {
		t.Errorf("a token that may read only shop/ sees %q and %q", kinds(top.Prefixes), kinds(top.Keys))
	}

	must(t, c.Nodes[2].Stop())
	topOf(t, c, "admin", nil, func(top kv.Top) bool { return slices.Equal(top.Missing, []string{c.Nodes[2].ID}) })
}
