package tracing_test

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"runtime"
	"strings"
	"testing"
	"time"

	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"

	"github.com/settkv/sett/httpapi/gate"
	"github.com/settkv/sett/httpapi/tracing"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/long"
)

const (
	traceID, parentID = "4bf92f3577b34da6a3ce929d0e0e4736", "00f067aa0ba902b7"
	sampled           = "00-" + traceID + "-" + parentID + "-01"
	unsampled         = "00-" + traceID + "-" + parentID + "-00"
)

var protocols = []string{"http/protobuf", "grpc"}

// rig is a gate with a tracer and without a store.
type rig struct {
	*tracing.Tracer
	gate *gate.Gate
	log  logBuffer
}

func open(t *testing.T, variables ...string) (r *rig, err error) {
	setenv(t, variables...)
	r = &rig{}
	r.Tracer, err = tracing.Open(t.Context(), tracing.Config{NodeID: "n1", Version: "v1.2.3", Logger: r.log.logger()})
	t.Cleanup(r.Close)
	r.gate = gate.New(gate.Config{Tracer: r.Tracer})
	return r, err
}

func mustOpen(t *testing.T, variables ...string) *rig {
	t.Helper()
	r, err := open(t, variables...)
	if err != nil || r.Tracer == nil {
		t.Fatalf("traces are off: %v", err)
	}
	return r
}

func (r *rig) begin(id string, header http.Header) *gate.Call {
	return r.gate.Begin(context.Background(), gate.Request{
		Operation: gate.Operation{Route: "key", Method: http.MethodPut}, ID: id, Remote: "192.0.2.7:4000", Parent: r.gate.TraceContext(header.Values),
	})
}

func exporterGoroutines() int {
	stacks := make([]byte, 4<<20)
	return strings.Count(string(stacks[:runtime.Stack(stacks, true)]), "processQueue(")
}

func TestExportFollowsTheEnvironment(t *testing.T) {
	for _, protocol := range protocols {
		t.Run(protocol, func(t *testing.T) {
			c := startCollector(t, protocol, nil)
			r := mustOpen(t, "OTEL_EXPORTER_OTLP_HEADERS=authorization=Bearer%20abc, x-tenant=7", "OTEL_SERVICE_NAME=config-store",
				"OTEL_RESOURCE_ATTRIBUTES=region=eu%2Cwest", "OTEL_BSP_SCHEDULE_DELAY=1")
			r.begin("a", nil).End()
			<-c.arrived
			r.Close()
			got := c.request(t, "a").resource
			for name, want := range map[string]string{"service.name": "config-store", "service.instance.id": "n1", "service.version": "v1.2.3", "region": "eu,west"} {
				if got[name] != want {
					t.Errorf("%s is %q, want %q", name, got[name], want)
				}
			}
			if c.header.Get("Authorization") != "Bearer abc" || c.header.Get("X-Tenant") != "7" {
				t.Errorf("the collector got the headers %v", c.header)
			}
			if r.Recorded() != 1 || r.Exported() != 1 || strings.Contains(r.log.String(), "abc") {
				t.Errorf("%d spans were recorded and %d exported, want 1; log, which must not have the header:\n%s", r.Recorded(), r.Exported(), &r.log)
			}
		})
	}
}

func TestOnlyTheCommonEndpointGetsAPath(t *testing.T) {
	for variable, want := range map[string]string{"OTEL_EXPORTER_OTLP_ENDPOINT": "/otlp/v1/traces", "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT": "/otlp/"} {
		t.Run(variable, func(t *testing.T) {
			c := startCollector(t, "", nil)
			r := mustOpen(t, variable+"="+c.url+"/otlp/")
			r.begin("a", nil).End()
			r.Close()
			if name := c.request(t, "a").resource["service.name"]; c.path != want || name != "sett" {
				t.Errorf("%s sent to %s, want sett and %s", name, c.path, want)
			}
		})
	}
}

func TestOffStartsNothing(t *testing.T) {
	for _, variable := range []string{"OTEL_EXPORTER_OTLP_ENDPOINT=", "OTEL_EXPORTER_OTLP_ENDPOINT= ", "OTEL_SDK_DISABLED=TRUE", "OTEL_TRACES_EXPORTER=none"} {
		t.Run(variable, func(t *testing.T) {
			c := startCollector(t, "", nil)
			r, err := open(t, variable, "OTEL_SERVICE_NAME=a", "OTEL_TRACES_SAMPLER=not checked")
			if r.Tracer != nil || err != nil || exporterGoroutines() != 0 || c.conns.Load() != 0 || r.log.String() != "" {
				t.Errorf("tracer %v, error %v, %d goroutines, %d connections, log %q; want none", r.Tracer, err, exporterGoroutines(), c.conns.Load(), &r.log)
			}
		})
	}
}

func TestCallWithoutTracerAllocatesOnlyItself(t *testing.T) {
	r, header := rig{gate: gate.New(gate.Config{})}, http.Header{"Traceparent": {sampled}, "Tracestate": {"a=1", "b=2"}}
	if n := testing.AllocsPerRun(100, func() {
		c := r.begin("a", header)
		c.Report(http.StatusOK, nil)
		c.End()
	}); n > 1 {
		t.Errorf("a call makes %v allocations, want 1", n)
	}
}

func TestWrongVariableIsNamed(t *testing.T) {
	const otlp = "OTEL_EXPORTER_OTLP_"
	for variable, want := range map[string]string{
		otlp + "ENDPOINT=127.0.0.1:1":                      "must begin with http://",
		otlp + "ENDPOINT=http://":                          "not a URL",
		otlp + "TRACES_ENDPOINT=http://a:s3cret@127.0.0.1": "put credentials in",
		otlp + "HEADERS=a=b,Bearer s3cret":                 "item 2 is not name=value",
		otlp + "TRACES_HEADERS=a=s3cret%":                  "%25",
		otlp + "HEADERS=a=s3cret%0Ab":                      "must not have",
		otlp + "CERTIFICATE=doc.go":                        "no certificate",
		otlp + "CLIENT_KEY=doc.go":                         "a certificate and its key",
	} {
		t.Run(variable, func(t *testing.T) {
			startCollector(t, "", nil)
			r, err := open(t, "OTEL_TRACES_SAMPLER=traceidratio", variable)
			name, _, _ := strings.Cut(variable, "=")
			if r.Tracer != nil || err == nil || !strings.Contains(err.Error(), name) || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "s3cret") {
				t.Errorf("tracer %v and error %v; want only an error with the name and %q, and without the secret", r.Tracer, err, want)
			}
		})
	}
	if r, err := open(t, "OTEL_TRACES_EXPORTER=otlp"); r.Tracer != nil || err == nil {
		t.Errorf("an exporter without an endpoint gives the tracer %v and the error %v", r.Tracer, err)
	}
}

func TestUnknownValueIsLoggedAndTracesGoOn(t *testing.T) {
	const otlp = "OTEL_EXPORTER_OTLP_"
	for variable, want := range map[string]string{
		otlp + "PROTOCOL=http/json":      "http/protobuf, grpc",
		otlp + "TRACES_PROTOCOL=thrift":  "http/protobuf, grpc",
		otlp + "TIMEOUT=10s":             "milliseconds",
		otlp + "COMPRESSION=zstd":        "gzip, none",
		"OTEL_TRACES_EXPORTER=jaeger":    "otlp, none",
		"OTEL_SDK_DISABLED=1":            "true, false",
		"OTEL_TRACES_SAMPLER=sometimes":  "parentbased_traceidratio",
		"OTEL_TRACES_SAMPLER_ARG=10":     "from 0 to 1",
		"OTEL_TRACES_SAMPLER_ARG=NaN":    "from 0 to 1",
		"OTEL_RESOURCE_ATTRIBUTES=a=%ff": "not UTF-8",
		"OTEL_BSP_MAX_QUEUE_SIZE=-1":     "from 1 to",
	} {
		t.Run(variable, func(t *testing.T) {
			startCollector(t, "", nil)
			r := mustOpen(t, "OTEL_TRACES_SAMPLER=traceidratio", variable)
			r.begin("a", nil).End()
			r.Close()
			name, _, _ := strings.Cut(variable, "=")
			if log := r.log.String(); r.Exported() != 1 || !strings.Contains(log, name) || !strings.Contains(log, want) {
				t.Errorf("%d spans were exported; want 1, and the name and %q in the log:\n%s", r.Exported(), want, log)
			}
		})
	}
}

func TestSampler(t *testing.T) {
	for sampler, want := range map[string]string{
		"parentbased_always_on": "root sampled", "parentbased_always_off": "sampled", "parentbased_traceidratio": "sampled",
		"always_on": "root sampled unsampled", "traceidratio": "",
	} {
		t.Run(sampler, func(t *testing.T) {
			c := startCollector(t, "", nil)
			r := mustOpen(t, "OTEL_TRACES_SAMPLER="+sampler, "OTEL_TRACES_SAMPLER_ARG=0")
			r.begin("root", nil).End()
			r.begin("sampled", http.Header{"Traceparent": {sampled}}).End()
			r.begin("unsampled", http.Header{"Traceparent": {unsampled}}).End()
			r.Close()
			var got []string
			for _, s := range c.spans() {
				got = append(got, s.attrs["sett.request_id"])
			}
			if strings.Join(got, " ") != want {
				t.Errorf("exported %q, want %q", got, want)
			}
		})
	}
}

func TestMalformedTraceContextIsIgnored(t *testing.T) {
	c := startCollector(t, "", nil)
	r := mustOpen(t)
	malformed := map[string][]string{
		"empty": {""}, "short": {sampled[:50]}, "upper case": {strings.ToUpper(sampled)}, "version": {"ff" + sampled[2:]}, "binary": {"\xff\x00"},
		"zero trace": {"00-" + strings.Repeat("0", 32) + "-" + parentID + "-01"}, "twice": {sampled, sampled},
	}
	for id, values := range malformed {
		r.begin(id, http.Header{"Traceparent": values}).End()
	}
	long := strings.Repeat("x", 200)
	states := map[string]string{"a=1,b=2": "a=1,b=2", "a=\xff": "", "a=" + long + ",b=" + long + ",c=" + long: ""}
	for state := range states {
		r.begin(strings.ToValidUTF8(state, "?"), http.Header{"Traceparent": {sampled}, "Tracestate": strings.Split(state, ",")}).End()
	}
	r.Close()
	for id := range malformed {
		if s := c.request(t, id); s.trace == traceID || s.parent != "" {
			t.Errorf("%s: the span has the trace %s and the parent %s, want a new trace", id, s.trace, s.parent)
		}
	}
	for state, want := range states {
		if s := c.request(t, strings.ToValidUTF8(state, "?")); s.parent != parentID || s.TraceState != want {
			t.Errorf("%q: the span has the parent %s and the state %q, want %s and %q", state, s.parent, s.TraceState, parentID, want)
		}
	}
}

func TestStagesEndWhereTheResponseBegins(t *testing.T) {
	c := startCollector(t, "", nil)
	r := mustOpen(t)
	call := r.begin("a", nil)
	call.Start = call.Start.Add(-time.Hour)
	call.Trace = request.Trace{Forward: time.Second, Queue: 2 * time.Second, Replicate: 3 * time.Second, Apply: 4 * time.Second}
	before := time.Now()
	call.Report(http.StatusOK, nil)
	after := time.Now()
	call.End()
	r.Close()
	stages := c.children(c.request(t, "a"))
	if len(stages) != 4 {
		t.Fatalf("got the stages %v, want 4", stages)
	}
	at := stages[0].StartTimeUnixNano
	for i, name := range []string{"forward", "queue", "replicate", "apply"} {
		s := stages[i]
		if took := time.Duration(s.EndTimeUnixNano - s.StartTimeUnixNano); s.Name != name || s.StartTimeUnixNano != at || took != time.Duration(i+1)*time.Second {
			t.Errorf("stage %d is %v, want %s of %d s from %d", i, s.Span, name, i+1, at)
		}
		at = s.EndTimeUnixNano
	}
	if end := time.Unix(0, int64(at)); end.Before(before) || end.After(after) {
		t.Errorf("the stages end at %v, want between %v and %v", end, before, after)
	}
}

func TestOnlyServerFailuresAreErrors(t *testing.T) {
	c := startCollector(t, "", nil)
	r := mustOpen(t)
	for id, failure := range map[string]*kv.Error{"client": kv.NotApplied(kv.CodeNotFound, "no key a"), "server": kv.Unknown(nil, "read the key a")} {
		call := r.begin(id, nil)
		call.Report(0, failure)
		call.End()
	}
	r.Close()
	if s := c.request(t, "client"); s.Status.GetCode() != tracepb.Status_STATUS_CODE_UNSET || s.attrs["error.type"] != "not-found" {
		t.Errorf("a missing key gives %v", s.Span)
	}
	s, want := c.request(t, "server"), map[string]string{
		"sett.route": "key", "sett.request_id": "server", "http.request.method": "PUT", "http.response.status_code": "int_value:504",
		"client.address": "192.0.2.7", "error.type": "outcome-unknown", "sett.outcome": "unknown",
	}
	if s.Status.GetCode() != tracepb.Status_STATUS_CODE_ERROR || s.Status.GetMessage() != "" || !maps.Equal(s.attrs, want) {
		t.Errorf("an unknown outcome gives %v and %v, want an error without a message and %v", s.Status, s.attrs, want)
	}
}

// The exporter's own timeouts are an hour, so a call or a Close that waits for the collector makes this test hang.
func TestStuckCollectorHoldsUpNothing(t *testing.T) {
	long.Test(t)
	for _, protocol := range protocols {
		t.Run(protocol, func(t *testing.T) {
			c := startCollector(t, protocol, func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() })
			r := mustOpen(t, "OTEL_EXPORTER_OTLP_TIMEOUT=3600000", "OTEL_BSP_EXPORT_TIMEOUT=3600000")
			heapAfter := func(calls int) int64 {
				for range calls {
					r.begin("a", nil).End()
				}
				var m runtime.MemStats
				runtime.GC()
				runtime.ReadMemStats(&m)
				return int64(m.HeapAlloc)
			}
			heapAfter(1000)
			<-c.arrived
			if full, later := heapAfter(3000), heapAfter(10_000); later-full > 2<<20 {
				t.Errorf("10 000 more spans keep %d more bytes", later-full)
			}
			if exporterGoroutines() != 1 {
				t.Errorf("%d goroutines export, want 1", exporterGoroutines())
			}
			r.Close()
			if r.Exported() != 0 || strings.Count(r.log.String(), "could not export") != 1 {
				t.Errorf("%d spans were exported, want 0 and one warning:\n%s", r.Exported(), &r.log)
			}
		})
	}
}

func TestFailingCollectorGivesOneShortWarning(t *testing.T) {
	for _, protocol := range protocols {
		t.Run(protocol, func(t *testing.T) {
			c := startCollector(t, protocol, func(context.Context) error { return errors.New(strings.Repeat("bad tenant ", 500)) })
			r := mustOpen(t, "OTEL_BSP_MAX_EXPORT_BATCH_SIZE=1")
			for range 10 {
				r.begin("a", nil).End()
				<-c.arrived
			}
			r.Close()
			if log := r.log.String(); strings.Count(log, "could not export") != 1 || !strings.Contains(log, "bad tenant") || len(log) > 1500 {
				t.Errorf("want one short warning with the cause:\n%s", log)
			}
		})
	}
}
