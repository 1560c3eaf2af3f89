package testcluster

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/httpapi"
	"github.com/settkv/sett/httpapi/gate"
	"github.com/settkv/sett/kv"
)

// routeCase is a request to one route, and what its caller needs for it.
type routeCase struct {
	anybody bool            // the route needs no token
	need    []kv.Permission // the permissions that are just enough; with none, every valid token is
	query   string
	body    string
}

var (
	keyPermissions     = []kv.Permission{kv.PermissionRead, kv.PermissionWrite, kv.PermissionDelete, kv.PermissionWatch}
	clusterPermissions = []kv.Permission{kv.PermissionMembers, kv.PermissionSnapshots, kv.PermissionAuth, kv.PermissionDebug, kv.PermissionAudit}
)

// routeCases has each method of each route. HEAD is as GET. Where a route takes a name, the test sends "nobody", and as a key or a lock "k".
func routeCases(backup, source string) map[string]routeCase {
	need := func(r ...kv.Permission) []kv.Permission { return r }
	members, auth, debug := need(kv.PermissionMembers), need(kv.PermissionAuth), need(kv.PermissionDebug)
	sum := strings.Repeat("ab", 32)
	return map[string]routeCase{
		"GET /v1/kv/":    {need: need(kv.PermissionRead)},
		"PUT /v1/kv/":    {need: need(kv.PermissionWrite), body: "v"},
		"POST /v1/kv/":   {need: need(kv.PermissionWrite), query: "op=append", body: "v"},
		"DELETE /v1/kv/": {need: need(kv.PermissionDelete)},
		"GET /v1/kv":     {need: need(kv.PermissionRead), query: "prefix=k"},
		"PUT /v1/kv":     {need: need(kv.PermissionWrite), query: "key=k", body: "v"},
		"POST /v1/kv":    {need: need(kv.PermissionWrite), body: `{"key":"k","value":"v"}`},
		"DELETE /v1/kv":  {need: need(kv.PermissionDelete), query: "prefix=k"},
		"POST /v1/txn": {need: keyPermissions[:3], body: `{"if":[{"key":"k","exists":true}],"then":[{"put":{"key":"k","value":"v"}}],
			"else":[{"delete":{"key":"k"}}]}`},
		"POST /v1/batch":                        {need: need(kv.PermissionWrite), body: `{"method":"PUT","path":"/v1/kv/k"}`},
		"GET /v1/history":                       {need: need(kv.PermissionRead), query: "key=k"},
		"GET /v1/revision":                      {query: "at=now"},
		"GET /v1/changes":                       {need: need(kv.PermissionRead, kv.PermissionAudit), query: "author=a"},
		"GET /v1/undo":                          {need: need(kv.PermissionRead), query: "since=now&prefix=none"},
		"POST /v1/undo":                         {need: need(kv.PermissionRead), query: "since=now&prefix=none"}, // and write or delete for each key
		"POST /v1/auth/login":                   {anybody: true, body: `{"name":"any","password":"admin"}`},
		"GET /v1/auth/whoami":                   {},
		"GET /v1/watch":                         {need: need(kv.PermissionWatch), query: "prefix=k"},
		"GET /v1/leases":                        {},
		"POST /v1/leases":                       {need: need(kv.PermissionWrite), body: `{"ttl":"1h"}`},
		"GET /v1/leases/{id}":                   {},
		"DELETE /v1/leases/{id}":                {},
		"POST /v1/leases/{id}/renew":            {},
		"GET /v1/locks":                         {},
		"GET /v1/locks/{name}":                  {need: need(kv.PermissionRead)},
		"POST /v1/locks/{name}":                 {need: keyPermissions[:2], query: "lease=1"},
		"DELETE /v1/locks/{name}":               {need: need(kv.PermissionDelete), query: "lease=1"},
		"GET /v1/elections/{name}":              {need: need(kv.PermissionRead)},
		"POST /v1/elections/{name}":             {need: keyPermissions[:2], query: "lease=1"},
		"PUT /v1/elections/{name}":              {need: need(kv.PermissionRead), query: "lease=1"}, // and write, once it has found that the lease leads
		"DELETE /v1/elections/{name}":           {need: need(kv.PermissionDelete), query: "lease=1"},
		"POST /v1/elections/{name}/resign":      {need: need(kv.PermissionDelete), query: "lease=1"},
		"GET /v1/elections/{name}/observe":      {need: need(kv.PermissionRead, kv.PermissionWatch)},
		"GET /v1/queues":                        {},
		"GET /v1/queues/{name}":                 {need: need(kv.PermissionRead)},
		"POST /v1/queues/{name}/add":            {need: need(kv.PermissionWrite)},
		"POST /v1/queues/{name}/take":           {need: keyPermissions[:3], query: "timeout=0&ttl=1h"},
		"POST /v1/queues/{name}/finish":         {need: need(kv.PermissionRead, kv.PermissionDelete), query: "id=a&fence=1"},
		"POST /v1/queues/{name}/release":        {need: need(kv.PermissionRead, kv.PermissionDelete), query: "id=a&fence=1"},
		"POST /v1/queues/{name}/extend":         {need: keyPermissions[:3], query: "id=a&fence=1"},
		"POST /v1/queues/{name}/retry":          {need: keyPermissions[:3], query: "id=a"},
		"POST /v1/compact":                      {need: members, body: `{"revision":1}`},
		"GET /v1/pins":                          {need: members},
		"POST /v1/pins":                         {need: members, body: `{"revision":5,"ttl":"1h"}`},
		"DELETE /v1/pins/{id}":                  {need: members},
		"GET /v1/usage":                         {need: need(kv.PermissionRead), query: "prefix=k/"},
		"GET /v1/top":                           {need: need(kv.PermissionDebug)},
		"GET /v1/quotas":                        {need: members},
		"PUT /v1/quotas":                        {need: members, body: `{"prefix":"k/","keys":1}`},
		"GET /v1/cluster":                       {},
		"POST /v1/cluster/members":              {need: members, body: `{"id":"n1","raft_addr":"n1:70","http_addr":"n1:80"}`},
		"DELETE /v1/cluster/members/{id}":       {need: members},
		"POST /v1/cluster/members/{id}/promote": {need: members},
		"POST /v1/cluster/members/{id}/demote":  {need: members},
		"POST /v1/cluster/init":                 {need: members},
		"POST /v1/cluster/transfer":             {need: members, body: `{"to":"n1"}`},
		"PUT /v1/cluster/settings":              {need: members, body: `{"history_retention":"2h"}`},
		"GET /v1/auth/policies":                 {need: auth},
		"GET /v1/auth/policies/{name}":          {need: auth},
		"PUT /v1/auth/policies/{name}":          {need: auth, body: `{"prefixes":[],"cluster":[]}`},
		"DELETE /v1/auth/policies/{name}":       {need: auth},
		"GET /v1/auth/state":                    {need: auth},
		"GET /v1/auth/tokens":                   {need: auth},
		"GET /v1/auth/tokens/{name}":            {need: auth},
		"PUT /v1/auth/tokens/{name}":            {need: auth, body: `{"policy":"admin","sha256":"` + sum + `"}`},
		"DELETE /v1/auth/tokens/{name}":         {need: auth},
		"POST /v1/auth/enable":                  {need: auth, body: `{"sha256":"` + sum + `"}`},
		"GET /v1/standby":                       {},
		"PUT /v1/standby":                       {need: auth, body: `{"kind":"sett","endpoints":["` + source + `"]}`},
		"POST /v1/standby/switch":               {need: auth, body: `{"step":"check"}`},
		"GET /v1/cluster/restores":              {need: need(kv.PermissionSnapshots)},
		"PUT /v1/cluster/restores":              {need: append(members, kv.PermissionSnapshots), body: `{"version":1}`},
		"GET /v1/status":                        {},
		"GET /v1/snapshot":                      {need: need(kv.PermissionSnapshots)},
		"GET /v1/snapshot/etcd":                 {need: need(kv.PermissionSnapshots)},
		"POST /v1/backup":                       {need: need(kv.PermissionSnapshots)},
		"POST /v1/snapshot":                     {need: members},
		"PUT /v1/snapshot":                      {need: need(kv.PermissionSnapshots), body: backup},
		"GET /v1/standby/source/data":           {need: auth, query: "part=setup"},
		"POST /v1/standby/source/fence":         {need: auth, body: anOrder},
		"GET /livez":                            {anybody: true},
		"GET /readyz":                           {anybody: true},
		"GET /healthz":                          {anybody: true},
		"GET /openapi.yaml":                     {anybody: true},
		"GET /badger/stats":                     {need: debug},
		"GET /metrics":                          {need: debug},
	}
}

// Every route asks for a token that may do this. A rejected request changes nothing, and an unauthenticated client learns nothing.
func TestEveryRouteNeedsItsPermission(t *testing.T) {
	t.Parallel()
	c := StartWith(t, 1, seedOf(t), func(n *Node) { n.cfg.SnapshotThreshold = 1 << 20 })
	put(t, c, c.Nodes[0], "k", "v")
	ask := func(token, method, path, body string) Response {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		req := Request{Method: method, Path: path, Header: http.Header{}, Body: body}
		if token != "" {
			req.Header.Set("Authorization", "Bearer "+token)
		}
		switch {
		case path == "/v1/kv":
			req.Header.Set("Content-Type", "application/x-ndjson")
		case strings.HasPrefix(body, "{"):
			req.Header.Set("Content-Type", "application/json")
		}
		resp, err := req.Open(ctx, c.http, c.Nodes[0].url())
		if err != nil {
			t.Fatalf("%s %s: %v", method, path, err)
		}
		defer resp.Body.Close()
		a := Response{Status: resp.StatusCode, Header: resp.Header}
		if !strings.HasPrefix(path, "/v1/watch") && !strings.HasSuffix(path, "/observe") || resp.StatusCode != http.StatusOK { // a watch doesn't end
			if a.Body, err = io.ReadAll(resp.Body); err != nil {
				t.Fatalf("%s %s: %v", method, path, err)
			}
		}
		if path == "/v1/batch" && a.Status == http.StatusOK { // its one call has the status that counts
			must(t, json.Unmarshal(a.Body, &struct{ Status *int }{&a.Status}))
		}
		return a
	}
	admin := func(method, path, body string) string {
		t.Helper()
		a := ask("admin", method, path, body)
		if a.Status >= 300 {
			t.Fatalf("%s %s: %d %s", method, path, a.Status, a.Body)
		}
		return string(a.Body)
	}
	admin("POST", "/v1/auth/enable", fmt.Sprintf(`{"sha256":%q}`, hashOf("admin")))

	// bearerOf returns a token with exactly these permissions. Those on keys are for keys that begin with k.
	bearers := map[string]bool{}
	bearerOf := func(permissions []kv.Permission) string {
		t.Helper()
		var onKeys, onCluster []string
		for _, r := range permissions {
			if slices.Contains(keyPermissions, r) {
				onKeys = append(onKeys, string(r))
			} else {
				onCluster = append(onCluster, string(r))
			}
		}
		name := "may-" + strings.Join(append(slices.Clone(onKeys), onCluster...), "-")
		if !bearers[name] {
			quoted := func(s []string) string { b, _ := json.Marshal(append([]string{}, s...)); return string(b) }
			admin("PUT", "/v1/auth/policies/"+name, fmt.Sprintf(`{"prefixes":[{"prefix":"k","rights":%s}],"cluster":%s}`, quoted(onKeys), quoted(onCluster)))
			admin("PUT", "/v1/auth/tokens/"+name, fmt.Sprintf(`{"policy":%q,"sha256":%q}`, name, hashOf(name)))
			bearers[name] = true
		}
		return name
	}
	// without returns all permissions but one, and those that include it.
	without := func(permission kv.Permission) []kv.Permission {
		return slices.DeleteFunc(slices.Concat(keyPermissions, clusterPermissions), func(r kv.Permission) bool {
			return r == permission || r == kv.PermissionAuth || r == kv.PermissionSnapshots && slices.Contains(keyPermissions, permission)
		})
	}
	bearerOf(nil)
	admin("PUT", "/v1/auth/tokens/expired", fmt.Sprintf(`{"policy":"may-","sha256":%q,"expires_at":"2020-01-01T00:00:00Z"}`, hashOf("expired")))
	admin("PUT", "/v1/auth/tokens/revoked", fmt.Sprintf(`{"policy":"may-","sha256":%q}`, hashOf("revoked")))
	admin("DELETE", "/v1/auth/tokens/revoked", "")

	// The hashes of all data would confirm a guess of a value.
	var status map[string]map[string]any
	_ = json.Unmarshal(ask("may-", "GET", "/v1/status", "").Body, &status) // fails for the fields of other types
	if d := status["digest"]; d["revision"] == nil || d["hash"] != "" || d["content_hash"] != "" {
		t.Errorf("a token without permissions sees the digest %v", d)
	}

	// state is all that a request could have changed.
	state := func() string {
		t.Helper()
		var status, cluster map[string]any
		for path, v := range map[string]*map[string]any{"/v1/status": &status, "/v1/cluster": &cluster} {
			must(t, json.Unmarshal([]byte(admin("GET", path, "")), v))
		}
		for _, m := range cluster["members"].([]any) {
			m := m.(map[string]any)
			maps.DeleteFunc(m, func(k string, _ any) bool { return k != "id" && k != "voter" && k != "role" })
		}
		digest := status["digest"].(map[string]any)
		return fmt.Sprint(status["revision"], status["oldest_revision"], status["term"], status["snapshot_index"], digest["hash"], cluster["members"], cluster["settings"],
			admin("GET", "/v1/pins", ""), admin("GET", "/v1/auth/policies", ""), admin("GET", "/v1/auth/tokens", ""))
	}

	noSource := httptest.NewServer(http.NotFoundHandler())
	defer noSource.Close()
	all := routeCases(admin("GET", "/v1/snapshot", ""), noSource.URL)
	r := c.Nodes[0].Running().Replica()
	routes := httpapi.New(httpapi.Config{ID: "n1", Gate: gate.New(gate.Config{Store: r})}).Routes()
	for _, route := range slices.Sorted(maps.Keys(routes)) {
		path := regexp.MustCompile(`\{[^}]*\}`).ReplaceAllString(strings.Replace(route, "{name:.+}", "k", 1), "nobody")
		if strings.HasSuffix(path, "/") {
			path += "k"
		}
		methods := routes[route]
		if slices.Contains(methods, http.MethodGet) {
			methods = append(methods, http.MethodHead)
		}
		for _, method := range methods {
			name := method + " " + regexp.MustCompile(`:[^}]*\}`).ReplaceAllString(route, "}")
			d, ok := all[strings.Replace(name, http.MethodHead, http.MethodGet, 1)]
			if !ok {
				t.Errorf("%s: this test has no line that says which permission it needs", name)
				continue
			}
			target := path
			if d.query != "" {
				target += "?" + d.query
			}
			if d.anybody {
				if a := ask("", method, target, d.body); a.Status != http.StatusOK {
					t.Errorf("%s without a token: %d %s", name, a.Status, a.Body)
				}
				continue
			}
			var wrong []string
			for _, permission := range d.need {
				wrong = append(wrong, bearerOf(without(permission)))
			}
			enough := bearerOf(d.need)

			before := state()
			none := ask("", method, target, d.body)
			if none.Status != http.StatusUnauthorized {
				t.Errorf("%s without a token: %d %s", name, none.Status, none.Body)
			}
			for _, token := range []string{"unknown", "expired", "revoked"} {
				if got, want := seen(ask(token, method, target, d.body)), seen(none); got != want {
					t.Errorf("%s: the response to a token that is %s differs from that without one:\n%s\n%s", name, token, got, want)
				}
			}
			if s := strings.ReplaceAll(seen(none), "/v1/revision", ""); strings.Contains(s, "Sett-") || strings.Contains(s, "leader") || strings.Contains(s, "revision") {
				t.Errorf("%s tells an unauthenticated client about the cluster:\n%s", name, s)
			}
			for _, token := range wrong {
				if a := ask(token, method, target, d.body); a.Status != http.StatusForbidden {
					t.Errorf("%s for %s: %d %s", name, token, a.Status, a.Body)
				}
			}
			if after := state(); after != before {
				t.Errorf("%s: a rejected request has changed something:\n%s\n%s", name, before, after)
			}

			switch a := ask(enough, method, target, d.body); a.Status {
			case http.StatusBadRequest, http.StatusUnauthorized, http.StatusForbidden, http.StatusTooManyRequests, http.StatusInternalServerError, http.StatusServiceUnavailable:
				t.Errorf("%s for %s: %d %s", name, enough, a.Status, a.Body)
			}
		}
	}
}

// seen returns a response without its id and its time.
func seen(a Response) string {
	id := a.Header.Get("Sett-Request-Id")
	h := a.Header.Clone()
	h.Del("Sett-Request-Id")
	h.Del("Sett-Node")
	h.Del("Date")
	return fmt.Sprint(a.Status, h, strings.ReplaceAll(string(a.Body), id, "ID"))
}
