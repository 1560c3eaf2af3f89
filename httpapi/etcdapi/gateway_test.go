package etcdapi_test

import (
	"bufio"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/node"
)

// web is a client of the HTTP side of etcd-addr.
type web struct {
	t      *testing.T
	client *http.Client
	base   string
}

func newWeb(t *testing.T, n *node.Node) web {
	c := &http.Client{Transport: &http.Transport{}}
	t.Cleanup(c.CloseIdleConnections)
	return web{t, c, "http://" + n.EtcdAddr()}
}

// open sends a request such as "GET /version", with headers as pairs of name and value.
func (w web) open(request string, body io.Reader, headers ...string) *http.Response {
	w.t.Helper()
	method, path, _ := strings.Cut(request, " ")
	req, err := http.NewRequestWithContext(withinAMinute(w.t), method, w.base+path, body)
	if err != nil {
		w.t.Fatal(err)
	}
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	req.Host = req.Header.Get("Host")
	resp, err := w.client.Do(req)
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() { _ = resp.Body.Close() })
	return resp
}

// want checks the status of a response, and that its body contains text.
func (w web) want(request, body string, status int, text string, headers ...string) {
	w.t.Helper()
	resp := w.open(request, strings.NewReader(body), headers...)
	got, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != status || !strings.Contains(string(got), text) {
		w.t.Errorf("%s %.60s: %d %.300s (%v), want %d with %s", request, body, resp.StatusCode, got, err, status, text)
	}
}

func TestGatewayResponses(t *testing.T) {
	t.Parallel()
	w := newWeb(t, startNode(t, func(c *config.Config, _ *node.Options) { c.MaxValueBytes, c.MaxRequestBytes = 1<<20, 2<<20 }))
	put := func(size int) string {
		return fmt.Sprintf(`{"key":"Yg==","value":%q}`, base64.StdEncoding.EncodeToString(make([]byte, size)))
	}
	w.want("POST /v3/kv/put", `{"key":"YQ==","value":"MQ==","unknown":[1]}`, 200, `"revision":"2"`)
	for _, version := range []string{"v3", "v3beta", "v3alpha"} {
		w.want("POST /"+version+"/kv/range", `{"key":"YQ==","limit":1}`, 200,
			`"kvs":[{"key":"YQ==","create_revision":"2","mod_revision":"2","version":"1","value":"MQ=="}],"count":"1"}`)
	}
	w.want("POST /v3/kv/put", put(1<<20), 200, `"revision":"3"`)
	w.want("POST /v3/kv/put", put(2<<20), 400, "etcdserver: request is too large")
	w.want("POST /v3/kv/put", `{"key":`, 400, "malformed")
	w.want("POST /v3/kv/put", `{"key":"!"}`, 400, "malformed")
	w.want("POST /v3/kv/put", `{"key":"YQ==","lease":"7"}`, 404,
		`{"error":"etcdserver: requested lease not found","code":5,"message":"etcdserver: requested lease not found"}`)
	w.want("POST /v3/lease/keepalive", `{"ID":"7"} {"ID":"8"}`, 200, `"ID":"8"}}`)
	w.want("POST /v3/watch", `[`, 400, `{"error":{"code":3,"grpc_code":3,"http_code":400,`)
	w.want("POST /v3/maintenance/status", "", 200, `"version":"3.7.`)
	w.want("POST /v3/cluster/member/list", "{}", 200, `"clientURLs":["`+w.base+`"]`)
	w.want("POST /v3/auth/user/add", "{}", 400, "user name is empty")
	w.want("POST /v3/nothing", "{}", 404, "no such path")
	w.want("GET /v3/kv/range", "", 501, "POST")
	w.want("GET /version", "", 200, `{"etcdserver":"3.7.`)
	w.want("GET /health", "", 200, `{"health":"true"`)
	w.want("GET /livez", "", 200, "ok")
	w.want("GET /readyz", "", 200, "ok")
	w.want("GET /v1/kv/a", "", 200, "1")
	w.want("GET /metrics", "", 200, `sett_etcd_request_seconds_count{code="OK",method="KV.Range"} 3`)
}

func TestGatewayStreamsInBothDirections(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	w := newWeb(t, n)
	body, requests := io.Pipe()
	defer requests.Close()
	create := func(id int) { go fmt.Fprintf(requests, `{"create_request":{"key":"YQ==","watch_id":%d}}`+"\n", id) }
	create(1)
	lines := bufio.NewScanner(w.open("POST /v3/watch", body).Body)
	want := func(text string) {
		t.Helper()
		if !lines.Scan() || !strings.Contains(lines.Text(), text) {
			t.Fatalf("got %s (%v), want %s", lines.Text(), lines.Err(), text)
		}
	}
	want(`"watch_id":"1","created":true`)
	create(2)
	want(`"watch_id":"2","created":true`)
	w.want("POST /v3/kv/put", `{"key":"YQ=="}`, 200, "")
	want(`"events":[{"kv":{"key":"YQ=="`)
	want(`"events":[{"kv":{"key":"YQ=="`)
	if err := n.Shutdown(withinAMinute(t)); err != nil {
		t.Fatal(err)
	}
	want(`{"error":{"code":14,`)
}

func TestGatewayRejectsOtherHostsAndSites(t *testing.T) {
	t.Parallel()
	const app, put = "https://app.example", `{"key":"YQ=="}`
	w := newWeb(t, startNode(t, func(c *config.Config, _ *node.Options) {
		c.AllowedHosts, c.CORSOrigins = []string{"127.0.0.1"}, []string{app}
	}))
	w.want("POST /v3/kv/put", put, 403, "allowed-hosts", "Host", "other.example")
	w.want("GET /health", "", 200, "true", "Host", "other.example")
	w.want("POST /v3/kv/put", put, 403, "cors-origins", "Origin", "https://other.example")
	w.want("POST /v3/kv/put", put, 403, "cors-origins", "Sec-Fetch-Site", "cross-site")
	w.want("POST /v3/kv/put", put, 200, `"revision":"2"`, "Origin", app)
	preflight := []string{"Origin", app, "Access-Control-Request-Method", "POST"}
	if res := w.open("OPTIONS /v3/kv/put", nil, preflight...); res.StatusCode != http.StatusOK || res.Header.Get("Access-Control-Allow-Origin") != app {
		t.Errorf("the preflight got %s with %v", res.Status, res.Header)
	}
	w.want("OPTIONS /v3/kv/put", "", 403, "allowed-hosts", append(preflight, "Host", "other.example")...)
	w.want("OPTIONS /v3/kv/put", put, 501, "needs the method POST", "Origin", app)
	if got := w.open("GET /version", nil).Header.Get("Vary"); got != "Origin" {
		t.Errorf("Vary is %q, so a cache may serve one origin's response to another", got)
	}
}

func TestGatewayAuditsTheClientOfAProxy(t *testing.T) {
	t.Parallel()
	audit := filepath.Join(t.TempDir(), "audit")
	w := newWeb(t, startNode(t, func(c *config.Config, _ *node.Options) {
		c.AuditLog, c.TrustedProxies = audit, []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}
		c.Insecure = true
	}))
	for client, headers := range map[string][]string{
		"192.0.2.7": {"Forwarded", "for=192.0.2.7"},
		"192.0.2.8": {"X-Forwarded-For", "192.0.2.1, 192.0.2.8"},
		"192.0.2.9": {"X-Forwarded-For", "192.0.2.9", "Grpc-Metadata-X-Forwarded-For", "192.0.2.1"},
	} {
		w.want("POST /v3/kv/put", `{"key":"YQ=="}`, 200, "revision", headers...)
		log, err := os.ReadFile(audit)
		if err != nil || !strings.Contains(string(log), `"address":"`+client+`"`) {
			t.Errorf("%q: the audit log lacks %s (%v):\n%s", headers, client, err, log)
		}
	}
}
