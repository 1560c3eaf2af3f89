package tracing_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/node"
	"github.com/settkv/sett/test/testnode"
)

// tracedNode is a real node with both front ends. It exports only when it stops.
type tracedNode struct {
	*node.Node
	t   *testing.T
	log logBuffer
}

func startNode(t *testing.T) *tracedNode {
	setenv(t, "OTEL_BSP_SCHEDULE_DELAY=3600000")
	n := &tracedNode{t: t}
	n.Node = testnode.Start(t, func(c *config.Config, o *node.Options) {
		c.EtcdAddr, c.EtcdAdvertise, o.Traces, o.Logger = "127.0.0.1:0", "127.0.0.1:0", true, n.log.logger()
	})
	return n
}

func (n *tracedNode) stop() { must(n.t, n.Shutdown(context.Background())) }

// do sends a request to the HTTP API, or to etcd's gateway if path begins with /v3/. header has names and values in turn.
func (n *tracedNode) do(method, path, body string, header ...string) (http.Header, string) {
	n.t.Helper()
	addr := n.HTTPAddr()
	if strings.HasPrefix(path, "/v3/") {
		addr = n.EtcdAddr()
	}
	req, err := http.NewRequestWithContext(n.t.Context(), method, "http://"+addr+path, strings.NewReader(body))
	must(n.t, err)
	for req.Close = true; len(header) > 0; header = header[2:] {
		req.Header.Set(header[0], header[1])
	}
	resp, err := http.DefaultClient.Do(req)
	must(n.t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	must(n.t, err)
	return resp.Header, string(text)
}

func TestSpansAgreeWithServerTiming(t *testing.T) {
	c := startCollector(t, "", nil)
	n := startNode(t)
	timing := map[string]string{}
	for _, method := range []string{"PUT", "GET"} {
		header, _ := n.do(method, "/v1/kv/a?timing=1", "", "Traceparent", sampled, "Sett-Request-Id", method)
		timing[method] = header.Get("Server-Timing")
	}
	n.do("GET", "/readyz", "", "Traceparent", sampled)
	n.stop()
	for method, header := range timing {
		s := c.request(t, method)
		if s.trace != traceID || s.parent != parentID || s.Name != method+" "+s.attrs["sett.route"] || s.Kind != tracepb.Span_SPAN_KIND_SERVER || s.attrs["sett.revision"] != "int_value:2" {
			t.Errorf("%s has the span %v", method, s.Span)
		}
		took := map[string]float64{}
		for _, stage := range c.children(s) {
			took[stage.Name] = float64(stage.EndTimeUnixNano-stage.StartTimeUnixNano) / 1e6
		}
		stages := regexp.MustCompile(`(\w+);dur=([\d.]+)`).FindAllStringSubmatch(header, -1)
		if len(stages) != 5 || len(took) == 0 {
			t.Errorf("%s has the header %q and the stages %v", method, header, took)
		}
		for _, m := range stages {
			var want float64
			if _, err := fmt.Sscan(m[2], &want); err != nil || max(took[m[1]]-want, want-took[m[1]]) > 0.001 {
				t.Errorf("%s has the stages %v, want %s", method, took, header)
			}
		}
	}
	c.only(t, "a GET, since probes have no span", func(s span) bool { return strings.HasPrefix(s.Name, "GET") })
}

func TestCallsOfABatchJoinTheirOwnTraceOrTheBatch(t *testing.T) {
	c := startCollector(t, "", nil)
	n := startNode(t)
	const other = "0af7651916cd43dd8448eb211c80319c"
	const calls = `{"method":"PUT","path":"/v1/kv/a"}
{"method":"PUT","path":"/v1/kv/b","headers":{"traceparent":"00-` + other + `-` + parentID + `-01"}}
{"method":"GET","path":"/v1/kv/c","headers":{"traceparent":"malformed"}}`
	n.do("POST", "/v1/batch", calls, "Traceparent", sampled, "Sett-Request-Id", "b")
	n.do("POST", "/v1/batch", calls, "Traceparent", unsampled, "Sett-Request-Id", "unsampled")
	n.stop()
	batch := c.request(t, "b")
	for id, want := range map[string][2]string{"b": {traceID, parentID}, "b.0": {traceID, batch.id}, "b.1": {other, parentID}, "b.2": {traceID, batch.id}} {
		if s := c.request(t, id); [2]string{s.trace, s.parent} != want {
			t.Errorf("%s has the trace %s and the parent %s, want %s", id, s.trace, s.parent, want)
		}
	}
	c.only(t, "an id of the unsampled batch", func(s span) bool { return strings.HasPrefix(s.attrs["sett.request_id"], "unsampled") })
}

func TestStepsOfALockAreItsChildren(t *testing.T) {
	c := startCollector(t, "", nil)
	n := startNode(t)
	n.do("POST", "/v1/leases", `{"id":"00000000000000a1","ttl":"1h"}`)
	n.do("POST", "/v1/locks/a?lease=00000000000000a1", "", "Traceparent", sampled)
	n.stop()
	steps := c.children(c.only(t, "the client's parent", func(s span) bool { return s.parent == parentID }))
	if len(steps) == 0 || steps[0].Kind != tracepb.Span_SPAN_KIND_INTERNAL || len(c.children(steps[0])) == 0 {
		t.Errorf("the lock has the children %v, want internal steps with stages", steps)
	}
}

func TestEtcdCallsJoinTheTrace(t *testing.T) {
	c := startCollector(t, "grpc", nil)
	n := startNode(t)
	conn, err := grpc.NewClient(n.EtcdAddr(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	must(t, err)
	_, err = etcdserverpb.NewKVClient(conn).Put(metadata.AppendToOutgoingContext(t.Context(), "traceparent", sampled), &etcdserverpb.PutRequest{Key: []byte("a")})
	must(t, err)
	conn.Close()
	n.do("POST", "/v3/kv/range", `{"key":"YQ=="}`, "Traceparent", sampled)
	n.stop()
	for _, name := range []string{"gRPC KV.Put", "POST KV.Range"} {
		if s := c.only(t, "the name "+name, func(s span) bool { return s.Name == name }); s.trace != traceID || s.parent != parentID || len(c.children(s)) == 0 {
			t.Errorf("%s has the span %v and the stages %v", name, s.Span, c.children(s))
		}
	}
}

func TestSpansHaveNoUserData(t *testing.T) {
	c := startCollector(t, "", nil)
	n := startNode(t)
	requests := [][3]string{
		{"PUT", "/v1/kv/s3cret", "s3cret"}, {"GET", "/v1/kv/s3cret/absent"}, {"GET", "/v1/kv?prefix=s3cret"}, {"GET", "/v1/kv/a?s3cret=1"},
		{"POST", "/v1/txn", `{"s3cret":1}`}, {"GET", "/v1/locks/s3cret"}, {"GET", "/s3cret"}, {"s3cret", "/v1/kv/a"}, {"POST", "/v3/s3cret"},
	}
	for _, r := range requests {
		n.do(r[0], r[1], r[2], "Baggage", "a=s3cret", "User-Agent", "s3cret")
	}
	n.do("PUT", "/v1/kv/a", "", "Authorization", "Bearer s3cret", "Idempotency-Key", "s3cret")
	n.stop()
	roots := 0
	for _, s := range c.spans() {
		if strings.Contains(s.String(), "s3cret") {
			t.Errorf("a span has user data: %v", s.Span)
		}
		if s.parent == "" {
			roots++
		}
	}
	if roots != len(requests)+1 {
		t.Errorf("%d requests have a span, want %d", roots, len(requests)+1)
	}
}

func TestNodeServesWithoutTraces(t *testing.T) {
	const otlp = "OTEL_EXPORTER_OTLP_"
	for variable, logged := range map[string]bool{otlp + "ENDPOINT=": false, otlp + "HEADERS=x": true} {
		t.Run(variable, func(t *testing.T) {
			c := startCollector(t, "", nil)
			setenv(t, variable)
			n := startNode(t)
			n.do("PUT", "/v1/kv/a", "v", "Traceparent", sampled)
			_, metrics := n.do("GET", "/metrics", "")
			if _, value := n.do("GET", "/v1/kv/a", ""); value != "v" || exporterGoroutines() != 0 || strings.Contains(metrics, "sett_trace_") {
				t.Errorf("read %q, want v; %d goroutines export, and there must be no metric of traces", value, exporterGoroutines())
			}
			n.stop()
			if c.conns.Load() != 0 || strings.Contains(n.log.String(), "traces are off") != logged {
				t.Errorf("the collector had %d connections; log:\n%s", c.conns.Load(), &n.log)
			}
		})
	}
}
