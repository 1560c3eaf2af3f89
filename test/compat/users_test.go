package compat

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/procs"
)

// The bodies of requests that need feature level 3. The user's password is "secret".
const (
	rangePolicy = `{"ranges":[{"start":"full/1","end":"full/2","rights":["read"]}]}`
	level3User  = `{"user":true,"policies":["shop","range"],"password_hash":"$2a$04$.H5NTT1iX/8rMY2nu1fttesocGizWKuZCoRBFBQ1fvhdfbR9s3ob2"}`
)

// withEtcd returns args and the flag that makes a node of this version serve etcd's API.
func withEtcd(m *member, args []string) []string {
	return append([]string{"--etcd-addr", m.EtcdAddr}, args...)
}

// putAccess sets a policy or a token.
func (c *cluster) putAccess(m *member, path, body, timeout string) blackbox.Response {
	c.t.Helper()
	return c.request(http.MethodPut, m.URL+"/v1/auth/"+path+"?timeout="+timeout, body, "Content-Type", "application/json")
}

// callEtcd calls a method of etcd's gateway. timeout has the form of gRPC, such as 300m or 60S.
func (c *cluster) callEtcd(m *member, path, body, timeout string) blackbox.Response {
	c.t.Helper()
	return c.request(http.MethodPost, "http://"+m.EtcdAddr+"/v3/"+path, body, "Content-Type", "application/json", "Grpc-Timeout", timeout)
}

// newMember returns the body that adds a member which never starts.
func (c *cluster) newMember() string {
	c.t.Helper()
	addrs, err := procs.FreeAddrs(1)
	must(c.t, err)
	c.t.Cleanup(func() { procs.ReleaseAddrs(addrs...) })
	return fmt.Sprintf(`{"peerURLs":["http://%s"]}`, addrs[0])
}

// changeMember repeats a member call while the cluster is unsteady, and returns the id of an added member.
func (c *cluster) changeMember(m *member, action, body string) (id string) {
	c.t.Helper()
	var resp struct{ Member struct{ ID string } }
	must(c.t, blackbox.Await(c.ctx, "member "+action, func(context.Context) error {
		r := c.callEtcd(m, "cluster/member/"+action, body, "60S")
		if !r.OK() {
			return errors.New(r.String())
		}
		return json.Unmarshal(r.Body, &resp)
	}))
	return resp.Member.ID
}

// useUsersAndMembers stores a policy with a range and a user with two policies. It adds two members, and removes one of them.
// The result checks that a node has all of that.
func (c *cluster) useUsersAndMembers(m *member) (check func(*member)) {
	c.t.Helper()
	for _, put := range [][2]string{{"policies/range", rangePolicy}, {"tokens/ann", level3User}} {
		if r := c.putAccess(m, put[0], put[1], "60s"); !r.OK() {
			c.t.Fatalf("PUT %s: %+v", put[0], r)
		}
	}
	removed := c.changeMember(m, "add", c.newMember())
	c.changeMember(m, "remove", fmt.Sprintf(`{"ID":%q}`, removed))
	kept := c.changeMember(m, "add", c.newMember())
	return func(m *member) {
		c.t.Helper()
		if r := c.callEtcd(m, "cluster/member/list", `{"linearizable":true}`, "60S"); !r.Has(kept) || r.Has(removed) {
			c.t.Errorf("%s lists the members %+v, want %s but not %s", m.ID, r, kept, removed)
		}
		var login struct{ Token string }
		r := c.callEtcd(m, "auth/authenticate", `{"name":"ann","password":"secret"}`, "60S")
		if err := json.Unmarshal(r.Body, &login); err != nil || !r.OK() {
			c.t.Fatalf("log in at %s: %+v, %v", m.ID, r, err)
		}
		for key, status := range map[string]int{"data/first": http.StatusOK, "full/1": http.StatusOK, "full/2": http.StatusForbidden} {
			if r := c.request(http.MethodGet, m.URL+"/v1/kv/"+key+"?timeout=60s", "", "Authorization", "Bearer "+login.Token); r.Status != status {
				c.t.Errorf("%s: the user reads %s: %+v, want %d", m.ID, key, r, status)
			}
		}
	}
}
