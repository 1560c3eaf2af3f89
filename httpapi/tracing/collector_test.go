package tracing_test

import (
	"bytes"
	"context"
	"encoding/hex"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	collectorpb "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	commonpb "go.opentelemetry.io/proto/otlp/common/v1"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"github.com/settkv/sett/test/nocloud"
)

func TestMain(m *testing.M) {
	nocloud.Isolate()
	os.Exit(m.Run())
}

// collector is an OTLP collector on loopback.
type collector struct {
	collectorpb.UnimplementedTraceServiceServer
	url     string
	conns   atomic.Int64 // over HTTP
	arrived chan struct{}
	// respond, if not nil, returns the error of an export.
	respond func(context.Context) error

	mu       sync.Mutex
	requests []*collectorpb.ExportTraceServiceRequest
	header   http.Header
	path     string
}

// startCollector starts a collector, and names it in the environment.
func startCollector(t *testing.T, protocol string, respond func(context.Context) error) *collector {
	c := &collector{respond: respond, arrived: make(chan struct{}, 1)}
	if protocol == "grpc" {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		must(t, err)
		s := grpc.NewServer()
		collectorpb.RegisterTraceServiceServer(s, c)
		go s.Serve(l)
		t.Cleanup(s.Stop)
		c.url = "http://" + l.Addr().String()
	} else {
		s := httptest.NewUnstartedServer(c)
		s.Config.ConnState = func(net.Conn, http.ConnState) { c.conns.Add(1) }
		s.Start()
		t.Cleanup(s.Close)
		c.url = s.URL
	}
	setenv(t, "OTEL_EXPORTER_OTLP_ENDPOINT="+c.url, "OTEL_EXPORTER_OTLP_PROTOCOL="+protocol)
	return c
}

func (c *collector) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var req collectorpb.ExportTraceServiceRequest
	body, err := io.ReadAll(r.Body)
	if err == nil {
		err = proto.Unmarshal(body, &req)
	}
	if err == nil {
		err = c.accept(r.Context(), &req, r.Header, r.URL.Path)
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
	}
}

func (c *collector) Export(ctx context.Context, req *collectorpb.ExportTraceServiceRequest) (*collectorpb.ExportTraceServiceResponse, error) {
	md, _ := metadata.FromIncomingContext(ctx)
	header := http.Header{}
	for name, values := range md {
		header.Set(name, values[0])
	}
	return &collectorpb.ExportTraceServiceResponse{}, c.accept(ctx, req, header, "")
}

func (c *collector) accept(ctx context.Context, req *collectorpb.ExportTraceServiceRequest, header http.Header, path string) error {
	select {
	case c.arrived <- struct{}{}:
	default:
	}
	if c.respond != nil {
		if err := c.respond(ctx); err != nil {
			return err
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.requests, c.header, c.path = append(c.requests, req), header, path
	return nil
}

// span is a span that the collector has accepted. Its ids are hexadecimal.
type span struct {
	*tracepb.Span
	trace, id, parent string
	attrs, resource   map[string]string
}

func (c *collector) spans() (list []span) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, req := range c.requests {
		for _, r := range req.ResourceSpans {
			for _, scope := range r.ScopeSpans {
				for _, s := range scope.Spans {
					list = append(list, span{
						Span: s, trace: hex.EncodeToString(s.TraceId), id: hex.EncodeToString(s.SpanId), parent: hex.EncodeToString(s.ParentSpanId),
						attrs: texts(s.Attributes), resource: texts(r.Resource.Attributes),
					})
				}
			}
		}
	}
	return list
}

// texts returns the attributes by name. Those of other types than string have protobuf's text, such as int_value:200.
func texts(attrs []*commonpb.KeyValue) map[string]string {
	m := map[string]string{}
	for _, a := range attrs {
		if m[a.Key] = a.Value.GetStringValue(); m[a.Key] == "" {
			m[a.Key] = strings.ReplaceAll(a.Value.String(), " ", "")
		}
	}
	return m
}

// request returns the only span with a request id.
func (c *collector) request(t *testing.T, id string) span {
	t.Helper()
	return c.only(t, "the request id "+id, func(s span) bool { return s.attrs["sett.request_id"] == id })
}

func (c *collector) only(t *testing.T, what string, matches func(span) bool) span {
	t.Helper()
	var found []span
	for _, s := range c.spans() {
		if matches(s) {
			found = append(found, s)
		}
	}
	if len(found) != 1 {
		t.Fatalf("%d spans have %s, want 1; all spans: %v", len(found), what, c.spans())
	}
	return found[0]
}

func (c *collector) children(parent span) (list []span) {
	for _, s := range c.spans() {
		if s.trace == parent.trace && s.parent == parent.id {
			list = append(list, s)
		}
	}
	return list
}

// logBuffer keeps the lines of a logger.
type logBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *logBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *logBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

func (l *logBuffer) logger() *slog.Logger { return slog.New(slog.NewTextHandler(l, nil)) }

// setenv sets variables that are written as NAME=VALUE.
func setenv(t *testing.T, variables ...string) {
	for _, v := range variables {
		name, value, _ := strings.Cut(v, "=")
		t.Setenv(name, value)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
