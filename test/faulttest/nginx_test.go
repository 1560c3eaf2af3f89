package faulttest

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/long"
	"github.com/settkv/sett/test/procs"
)

// program returns the path of the first of names that is installed. Otherwise it skips the test.
func program(t *testing.T, names ...string) string {
	t.Helper()
	for _, name := range names {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	t.Skipf("SKIPPED: this test needs %s, which is not installed", names[0])
	return ""
}

// manualBlocks returns the code blocks of docs/run/proxies.md that are in a language.
func manualBlocks(t *testing.T, language string) (blocks []string) {
	t.Helper()
	page, err := os.ReadFile(filepath.Join("..", "..", "docs", "run", "proxies.md"))
	must(t, err)
	for _, m := range regexp.MustCompile("(?s)```"+language+"\n(.*?)```").FindAllStringSubmatch(string(page), -1) {
		blocks = append(blocks, m[1])
	}
	return blocks
}

// newPlainCluster starts three nodes without TLS and tokens. Each writes its audit log to its data directory's path plus .audit.
func newPlainCluster(t *testing.T, args ...string) *cluster {
	t.Helper()
	c := emptyCluster(t)
	for _, id := range threeIDs {
		n := c.Add(mustBinary(t), id)
		n.AddFlags("--audit-log", n.Dir+".audit")
	}
	c.start(args...)
	return c
}

// nginxClient is a client of a running nginx.
type nginxClient struct {
	t      *testing.T
	url    string
	client *http.Client
}

// clientAddress is the address from which an nginxClient sends. nginx itself sends from 127.0.0.1.
const clientAddress = "127.0.0.2"

// withAddresses returns a configuration of the manual with the URLs of nodes. changes has further texts to replace,
// each followed by its replacement.
func withAddresses(t *testing.T, site string, changes, nodes []string) string {
	t.Helper()
	for i, u := range nodes {
		_, host, _ := strings.Cut(u, "://")
		changes = append(changes, fmt.Sprint("127.0.0.1:", 8080+i), host)
	}
	for old := range slices.Chunk(changes, 2) {
		if !strings.Contains(site, old[0]) {
			t.Fatalf("the configuration lacks %q", old[0])
		}
	}
	return strings.NewReplacer(changes...).Replace(site)
}

// startNginx runs a configuration of the manual, with a free port and with three URLs as the nodes.
func startNginx(t *testing.T, bin, site string, nodes ...string) *nginxClient {
	t.Helper()
	addr, dir := procs.Addrs(t, 1)[0], t.TempDir()
	site = withAddresses(t, site, []string{"listen 8000", "listen " + addr}, nodes)
	conf := "daemon off; master_process off; pid pid; events {} http { access_log off;\n"
	for _, kind := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
		conf += kind + "_temp_path " + kind + ";\n"
	}
	must(t, os.WriteFile(filepath.Join(dir, "conf"), []byte(conf+site+"}"), 0o600))
	procs.Spawn(t, procs.Command(bin, "-p", dir, "-c", "conf", "-g", "error_log stderr;"))
	transport := &http.Transport{DialContext: (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(clientAddress)}}).DialContext}
	t.Cleanup(transport.CloseIdleConnections)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	must(t, blackbox.AwaitReady(ctx, "http://"+addr))
	return &nginxClient{t, "http://" + addr, &http.Client{Transport: transport, Timeout: 3 * time.Minute}}
}

// send sends a request with headers in pairs. Its timeout outlasts an election on a busy machine.
func (p *nginxClient) send(method, path, body string, headers []string) *http.Response {
	p.t.Helper()
	if strings.Contains(path, "?") {
		path += "&timeout=50s"
	} else {
		path += "?timeout=50s"
	}
	r := blackbox.Request{Method: method, Path: path, Header: blackbox.Header(headers...), Body: body}
	resp, err := r.Open(p.t.Context(), p.client, p.url)
	must(p.t, err)
	p.t.Cleanup(func() { _ = resp.Body.Close() })
	return resp
}

// open sends a request, and fails the test unless the response has the status. A request that expects 200 is a read, a
// load or a restore. It is sent again after a temporary failure, because nodes don't repeat the last two after an election.
func (p *nginxClient) open(status int, method, path, body string, headers ...string) *http.Response {
	p.t.Helper()
	resp := p.send(method, path, body, headers)
	for end := time.Now().Add(time.Minute); status == http.StatusOK && isTemporary(resp) && time.Now().Before(end); {
		p.t.Logf("%s %.100s: %s; trying again", method, path, resp.Status)
		wait.For(p.t.Context(), 100*time.Millisecond)
		resp = p.send(method, path, body, headers)
	}
	if resp.StatusCode != status {
		text, _ := io.ReadAll(io.LimitReader(resp.Body, 500))
		p.t.Fatalf("%s %.100s: %d %s, want %d", method, path, resp.StatusCode, text, status)
	}
	return resp
}

// isTemporary reports whether a response is a failure that may pass. nginx makes 502 of one that a node sends during an upload.
func isTemporary(resp *http.Response) bool {
	return resp.StatusCode == http.StatusTooManyRequests || resp.StatusCode >= http.StatusBadGateway
}

// do is open for a response that ends. It returns the headers and the body.
func (p *nginxClient) do(status int, method, path, body string, headers ...string) (http.Header, string) {
	p.t.Helper()
	resp := p.open(status, method, path, body, headers...)
	text, err := io.ReadAll(resp.Body)
	must(p.t, err)
	return resp.Header, string(text)
}

func TestNginxOfTheManual(t *testing.T) {
	long.Test(t)
	t.Parallel()
	bin, site := program(t, "nginx", "/usr/sbin/nginx"), manualBlocks(t, "nginx")[0]
	c := newPlainCluster(t, "--insecure", "--trusted-proxies", "127.0.0.1",
		"--max-key-bytes", "28672", "--max-value-bytes", "2MiB")
	nginx := startNginx(t, bin, site, c.URLs()...)
	for _, step := range []struct {
		name string
		run  func(*nginxClient, *cluster)
	}{
		{"watches are not buffered", checkWatchesPass},
		{"large bodies", checkLargeBodies},
		{"odd keys", checkOddKeys},
		{"If-Match behind gzip", checkWeakTag},
		{"the client's address", checkClientAddress},
		{"a write that is sent again", func(p *nginxClient, c *cluster) { checkResentWrite(p.t, bin, site, c) }},
		{"a worker disconnects", func(p *nginxClient, c *cluster) { checkDisconnectPasses(p.t, p.url, c) }},
		{"nodes are down", checkNodesDown},
	} {
		t.Run(step.name, func(t *testing.T) { step.run(&nginxClient{t, nginx.url, nginx.client}, c) })
	}
}

func checkWatchesPass(p *nginxClient, _ *cluster) {
	for _, accept := range []string{"application/x-ndjson", "text/event-stream"} {
		h, _ := p.do(201, "PUT", "/v1/kv/"+accept, "v")
		// The event is there at once, so no election can end the watch before it. A buffer would hold it back for minutes.
		lines := bufio.NewScanner(p.open(200, "GET", "/v1/watch?key="+accept+"&from="+h.Get("Sett-Revision"), "", "Accept", accept).Body)
		for !strings.Contains(lines.Text(), `"type":"put"`) {
			if !lines.Scan() {
				p.t.Fatalf("%s: the watch ended without the event: %v", accept, lines.Err())
			}
		}
	}
}

func checkLargeBodies(p *nginxClient, _ *cluster) {
	value := strings.Repeat("0123456789abcdef", 2<<20/16)
	p.do(201, "PUT", "/v1/kv/large", value)
	_, backup := p.do(200, "GET", "/v1/snapshot", "")
	p.do(200, "PUT", "/v1/snapshot", backup)
	p.do(200, "POST", "/v1/kv", `{"key":"loaded","value":"v"}`+"\n", "Content-Type", "application/x-ndjson")
	if _, got := p.do(200, "GET", "/v1/kv/large", ""); got != value {
		p.t.Errorf("the value came back changed, with %d of %d bytes", len(got), len(value))
	}
}

func checkOddKeys(p *nginxClient, c *cluster) {
	direct := &nginxClient{p.t, c.Nodes[0].URL, p.client}
	stored := func(key, path string) {
		p.do(201, "PUT", path, "v")
		direct.do(200, "GET", "/v1/kv?key="+url.QueryEscape(key), "")
	}
	for _, key := range []string{"a//b", "a/../c", "/lead", "trail/", "%2F", "a b+c?d#e", strings.Repeat("\xff", 28672)} {
		stored(key, "/v1/kv/"+strings.ReplaceAll(url.PathEscape(key), "%2F", "/"))
	}
	for _, key := range []string{"\x00", "../../up"} {
		stored(key, "/v1/kv?key="+url.QueryEscape(key))
	}
}

func checkWeakTag(p *nginxClient, _ *cluster) {
	p.do(201, "PUT", "/v1/kv/text", strings.Repeat("text ", 100), "Content-Type", "text/plain")
	h, _ := p.do(200, "GET", "/v1/kv/text", "")
	tag := h.Get("ETag")
	if !strings.HasPrefix(tag, "W/") {
		p.t.Fatalf("nginx did not compress the value: its tag is %s", tag)
	}
	p.do(304, "GET", "/v1/kv/text", "", "If-None-Match", tag)
	p.do(204, "PUT", "/v1/kv/text", "new", "If-Match", tag)
	p.do(412, "PUT", "/v1/kv/text", "newer", "If-Match", tag)
}

// checkClientAddress writes through each node, so two of the writes are forwarded to the leader.
func checkClientAddress(p *nginxClient, c *cluster) {
	asked := map[string]bool{}
	for i := 0; len(asked) < len(c.Nodes); i++ {
		if i == 100 {
			p.t.Fatalf("nginx asks only %v", asked)
		}
		h, _ := p.do(201, "PUT", fmt.Sprint("/v1/kv/audited/", i), "v", "X-Forwarded-For", "192.0.2.1", "Forwarded", "for=192.0.2.1")
		asked[h.Get("Sett-Node")] = true
		log, err := os.ReadFile(c.byID(h.Get("Sett-Node")).Dir + ".audit")
		if want := fmt.Sprintf(`"request_id":%q,"address":%q`, h.Get("Sett-Request-Id"), clientAddress); !strings.Contains(string(log), want) {
			p.t.Fatalf("the audit log of %s lacks %s: %v", h.Get("Sett-Node"), want, err)
		}
	}
}

// checkResentWrite loses the response to a write between the node and nginx.
func checkResentWrite(t *testing.T, bin, site string, c *cluster) {
	target, err := url.Parse(c.Nodes[0].URL)
	must(t, err)
	var lost atomic.Bool
	forward := httputil.NewSingleHostReverseProxy(target)
	lossy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodDelete && !lost.Swap(true) {
			forward.ServeHTTP(httptest.NewRecorder(), r)
			panic(http.ErrAbortHandler)
		}
		forward.ServeHTTP(w, r)
	}))
	t.Cleanup(lossy.Close)
	p := startNginx(t, bin, site, lossy.URL, lossy.URL, lossy.URL)
	p.do(201, "PUT", "/v1/kv/once", "v")
	if h, _ := p.do(204, "DELETE", "/v1/kv/once", ""); h.Get("Sett-Replayed") != "true" {
		t.Errorf("the response is not that of the first attempt: %v", h)
	}
	for range 2 { // the client's own key passes
		p.do(201, "PUT", "/v1/kv/once", "v", "Idempotency-Key", "mine")
	}
}

func checkNodesDown(p *nginxClient, c *cluster) {
	c.Nodes[0].Kill()
	for i := range 2 * len(c.Nodes) {
		path := fmt.Sprint("/v1/kv/down/", i)
		p.do(201, "PUT", path, "v")
		p.do(200, "GET", path, "")
	}
	kill(c.Nodes[1:]...)
	p.do(502, "GET", "/v1/watch", "")
	p.do(502, "GET", "/v1/watch", "", "Accept", "text/event-stream") // as curl asks
	for name, value := range map[string]string{"Cache-Control": "no-cache", "Last-Event-ID": "7"} {
		h, body := p.do(200, "GET", "/v1/watch", "", "Accept", "text/event-stream", name, value)
		if h.Get("Content-Type") != "text/event-stream" || body != "retry: 1000\n\n" {
			p.t.Errorf("an EventSource with %s gets %v %q", name, h, body)
		}
	}
}

func TestNginxOfTheManualWithTLS(t *testing.T) {
	long.Test(t)
	t.Parallel()
	bin, blocks := program(t, "nginx", "/usr/sbin/nginx"), manualBlocks(t, "nginx")
	c := emptyCluster(t)
	n := c.add(mustBinary(t), "n1")
	c.start()
	tls := strings.ReplaceAll(blocks[1], "/etc/sett/ca.pem", os.Getenv("SETT_CACERT"))
	site := strings.NewReplacer("http://sett", "https://sett", "server {\n", "server {\n"+tls).Replace(blocks[0])
	startNginx(t, bin, site, n.URL, n.URL, n.URL).do(201, "PUT", "/v1/kv/k", "v")
}
