package compat

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/settkv/sett/internal/testing/blackbox"
)

// putKeys writes keys of every shape under the prefix data/, with history.
func (c *cluster) putKeys() {
	c.t.Helper()
	write := func(method, key, query, body string, headers ...string) {
		c.t.Helper()
		if r := c.request(method, c.Nodes[0].URL+"/v1/kv/data/"+url.PathEscape(key)+"?timeout=60s"+query, body, headers...); !r.OK() {
			c.t.Fatalf("%s %q: %+v", method, key, r)
		}
	}
	write(http.MethodPut, "first", "", "1")
	write(http.MethodPut, "empty", "", "")
	write(http.MethodPut, "\x00\xff/binary", "", "\x00\xfe")
	write(http.MethodPut, "typed", "", "{}", "Content-Type", "application/json")
	write(http.MethodPut, "expires", "&ttl=800000h", "one day")
	// The sizes lie around those at which a format stores a value in pieces.
	for _, size := range []int{512, 513, 64 << 10, 64<<10 + 1, 1 << 20} {
		var value strings.Builder
		for i := 0; value.Len() < size; i++ {
			fmt.Fprintf(&value, "%1000d", i)
		}
		write(http.MethodPut, fmt.Sprint("size/", size), "", value.String()[:size])
	}
	write(http.MethodPost, "size/65536", "&op=append", "more")
	write(http.MethodPost, "size/65537", "&op=touch&ttl=800000h", "")
	write(http.MethodPut, "shrunk", "", strings.Repeat("long", 50_000))
	write(http.MethodPut, "shrunk", "", "short")
	for _, key := range []string{"deleted", "again"} {
		write(http.MethodPut, key, "", "old")
		write(http.MethodDelete, key, "", "")
	}
	write(http.MethodPut, "again", "", "new")
	for range 3 {
		write(http.MethodPost, "counter", "&op=incr", "")
	}
}

// item is a key with all its attributes, as sett export prints it.
type item struct {
	Key            string `json:"key"`
	KeyBase64      string `json:"key_base64"`
	Value          string `json:"value"`
	ValueBase64    string `json:"value_base64"`
	ContentType    string `json:"content_type"`
	ExpiresAt      string `json:"expires_at"`
	Lease          string `json:"lease"`
	CreateRevision uint64 `json:"create_revision"`
	ModRevision    uint64 `json:"mod_revision"`
	Version        uint64 `json:"version"`
}

// export returns the keys under data/ that one node has on its own disk. args are more flags of sett export.
func (c *cluster) export(m *member, args ...string) (items []item) {
	c.t.Helper()
	lines := strings.Split(c.sett(append([]string{"export", "--prefix", "data/", "--endpoints", m.URL}, args...)...), "\n")
	for _, line := range lines[1 : len(lines)-1] {
		var it item
		d := json.NewDecoder(strings.NewReader(line))
		d.DisallowUnknownFields() // so that no attribute escapes the comparison
		must(c.t, d.Decode(&it))
		items = append(items, it)
	}
	if len(items) == 0 {
		c.t.Fatalf("%s has no keys", m.ID)
	}
	return items
}

func (c *cluster) sameItems(what string, got, want []item) {
	c.t.Helper()
	for _, it := range want {
		if !slices.Contains(got, it) {
			it.Value = it.Value[:min(len(it.Value), 50)]
			c.t.Errorf("%s: %+v is missing or has changed", what, it)
		}
	}
	if len(got) != len(want) {
		c.t.Errorf("%s: %d keys, want %d", what, len(got), len(want))
	}
}

// settings returns the name and the settings of the cluster, as one node reports them.
func (c *cluster) settings(m *member) string {
	c.t.Helper()
	var info struct {
		Name     string
		Settings struct {
			HistoryRetention      json.RawMessage `json:"history_retention"`
			HistoryRetentionBytes uint64          `json:"history_retention_bytes"`
			MaxKeyBytes           uint64          `json:"max_key_bytes"`
			MaxValueBytes         uint64          `json:"max_value_bytes"`
			MaxRequestBytes       uint64          `json:"max_request_bytes"`
		}
	}
	r := c.request(http.MethodGet, m.URL+"/v1/cluster?timeout=60s", "")
	if err := json.Unmarshal(r.Body, &info); err != nil || info.Settings.MaxKeyBytes == 0 {
		c.t.Fatalf("%+v: %v", r, err)
	}
	text, err := json.Marshal(info)
	must(c.t, err)
	return string(text)
}

// watchUntil watches all keys from a revision on. It returns the response up to the first line with the text end, or up to the
// first event.
func (c *cluster) watchUntil(m *member, from uint64, end string) (text string) {
	c.t.Helper()
	watch := blackbox.Request{Method: http.MethodGet, Path: fmt.Sprint("/v1/watch?prefix=&from=", from)}
	resp, err := watch.Open(c.ctx, oneUse, m.URL)
	must(c.t, err)
	defer resp.Body.Close()
	for lines := bufio.NewScanner(resp.Body); !strings.Contains(text, end) && !strings.Contains(text, `"key"`) && lines.Scan(); {
		text += lines.Text()
	}
	return text
}

// otherSettings differ from all defaults.
const otherSettings = `{"history_retention":"7h","history_retention_bytes":900000000,"max_key_bytes":3000,"max_value_bytes":5000000,"max_request_bytes":20000000}`
