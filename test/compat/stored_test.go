package compat

import (
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"strings"

	"github.com/settkv/sett/internal/feature"
)

// stored describes what fill has put into a cluster.
type stored struct {
	Items, Past           []item
	Pinned                string // the revision of Past
	Settings              string
	Responses             map[string]string // by their paths
	AdminToken, ShopToken string

	lists map[string]string // the output of commands, by their arguments; not in a golden archive
}

// lastingSettings keep the history for decades.
var lastingSettings = strings.Replace(otherSettings, "7h", "800000h", 1)

// fill stores everything that a cluster of any release can store. Only its pin and its idempotency key end soon.
func (c *cluster) fill() (s stored) {
	m := c.Nodes[0]
	s.AdminToken = c.sett("auth", "enable")
	c.useToken(s.AdminToken)
	c.changeSettings(lastingSettings)
	c.sett("policy", "put", "shop", "--allow", "data/=read,write", "--allow", "data/size/=", "--cluster", "debug")
	s.ShopToken = c.sett("token", "create", "shop", "--policy", "shop", "--ttl", "800000h")
	c.putKeys()
	c.sett("put", "full/1", "v")
	c.sett("quota", "set", "full/", "--keys", "1", "--bytes", "1MiB")
	s.Pinned = fmt.Sprint(c.status(m).Revision)
	c.sett("pin", s.Pinned, "--ttl", "1h")
	s.Past = c.export(m, "--revision", s.Pinned)
	c.sett("compact", "3")
	c.sett("del", "data/typed")
	c.sett("incr", "data/counter", "--idempotency-key", "once")
	c.describe(&s)
	return s
}

// describe updates s after a change.
func (c *cluster) describe(s *stored) {
	m := c.Nodes[0]
	s.Items = c.export(m)
	s.Settings = c.settings(m)
	s.lists = map[string]string{}
	for _, args := range []string{"policy list", "policy get shop", "token list", "quota list", "pins", "usage data/"} {
		s.lists[args] = c.sett(strings.Fields(args)...)
	}
	s.Responses = map[string]string{}
	for _, path := range []string{"/v1/auth/policies", "/v1/auth/tokens", "/v1/quotas"} {
		r := c.request(http.MethodGet, m.URL+path, "")
		if !r.OK() {
			c.t.Fatalf("GET %s: %v", path, r)
		}
		s.Responses[path] = string(r.Body)
	}
}

// check compares all that one node holds with s, soon after fill.
func (c *cluster) check(m *member, s stored) {
	c.t.Helper()
	if got := c.sett("incr", "data/counter", "--idempotency-key", "once", "--endpoints", m.URL); got != "4" {
		c.t.Errorf("%s: a retry of the increment returned %s, want 4", m.ID, got)
	}
	for args, want := range s.lists {
		if got := c.sett(append(strings.Fields(args), "--endpoints", m.URL)...); got != want {
			c.t.Errorf("%s: sett %s printed\n%s\nwant\n%s", m.ID, args, got, want)
		}
	}
	c.checkLasting(m, s)
}

// jsonField matches a field whose value is no object and no list of objects.
var jsonField = regexp.MustCompile(`"\w+":("[^"]*"|\w+|\[[^{\]]+\])`)

// checkLasting is check for the parts of s that last for decades.
func (c *cluster) checkLasting(m *member, s stored) {
	t := c.t
	t.Helper()
	c.sameItems(m.ID, c.export(m), s.Items)
	c.sameItems(m.ID+" at the pinned revision", c.export(m, "--revision", s.Pinned), s.Past)
	if got := c.settings(m); got != s.Settings {
		t.Errorf("%s has the settings %s, want %s", m.ID, got, s.Settings)
	}
	for path, want := range s.Responses {
		got := c.request(http.MethodGet, m.URL+path+"?timeout=60s", "")
		for _, field := range jsonField.FindAllString(want, -1) { // a later version may add fields
			if !got.Has(field) {
				t.Errorf("%s: GET %s lacks %s: %v", m.ID, path, field, got)
			}
		}
	}
	for _, r := range []struct {
		method, path, token string
		status              int
		body                string
	}{
		{http.MethodGet, "data/first?", s.ShopToken, http.StatusOK, "1"},
		{http.MethodGet, "data/size/512?", s.ShopToken, http.StatusForbidden, "forbidden"},
		{http.MethodGet, "data/first?", "unknown", http.StatusUnauthorized, ""},
		{http.MethodGet, "data/first?revision=2&", c.token, http.StatusGone, "compacted"},
		{http.MethodPut, "full/2?", c.token, http.StatusInsufficientStorage, "quota"},
	} {
		got := c.request(r.method, m.URL+"/v1/kv/"+r.path+"timeout=60s", "", "Authorization", "Bearer "+r.token)
		if got.Status != r.status || !got.Has(r.body) {
			t.Errorf("%s: %s %s: %+v, want %d with %q", m.ID, r.method, r.path, got, r.status, r.body)
		}
	}
}

// undoOldDelete takes back the delete of fill, which a release of that feature level has applied.
func (c *cluster) undoOldDelete(level int) {
	t := c.t
	t.Helper()
	newest := func() (r struct {
		Revision     uint64
		Author, Time string
	}) {
		change := c.sett("changes", "--match", "data/typed", "--limit", "1", "--output", "json")
		must(t, json.Unmarshal([]byte(change), &r))
		return r
	}
	author := ""
	if level >= feature.Authors {
		author = "admin"
	}
	deleted := newest()
	c.sett("undo", fmt.Sprint(deleted.Revision), "--yes")
	if undone := newest(); deleted.Time == "" || deleted.Author != author || undone.Author != "admin" {
		t.Errorf("the release's delete is %+v, and its undo %+v", deleted, undone)
	}
	want := c.sett("get", "data/typed", "--revision", fmt.Sprint(deleted.Revision-1))
	if got := c.sett("get", "data/typed"); got != want {
		t.Errorf("the key has returned as %q, want %q", got, want)
	}
	got := c.request(http.MethodGet, c.Nodes[0].URL+"/v1/cluster", "")
	if got.Has(`"undo_window":"0s"`) != (level < feature.UndoWindow) {
		t.Errorf("an upgrade has turned the undo window on or off: %+v", got)
	}
}
