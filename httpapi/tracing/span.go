package tracing

import (
	"context"
	"net/http"
	"net/netip"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"github.com/settkv/sett/httpapi/gate"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

const (
	// maxStateBytes bounds the tracestate that each queued span keeps in memory. It is the least that W3C asks a service to pass on.
	maxStateBytes = 512
	// methodGRPC is the method of the etcd front end's calls over gRPC.
	methodGRPC = "gRPC"
)

// span is the span of one call.
type span struct {
	own       trace.Span
	t         *Tracer
	call      *gate.Call
	responded time.Time
}

// Start implements gate.Tracer. The parent is the client's span if the call names a valid one, and otherwise within.
func (t *Tracer) Start(c *gate.Call, within gate.Span) gate.Span {
	ctx := context.Background()
	if outer, ok := within.(*span); ok {
		ctx = trace.ContextWithSpan(ctx, outer.own)
	}
	if p := c.Parent; p != nil {
		headers := propagation.MapCarrier{"traceparent": p.Parent}
		if len(p.State) <= maxStateBytes {
			headers["tracestate"] = p.State
		}
		ctx = propagation.TraceContext{}.Extract(ctx, headers)
	}
	kind := trace.SpanKindServer
	if within != nil && !trace.SpanContextFromContext(ctx).IsRemote() {
		kind = trace.SpanKindInternal // tools count server spans as requests of their parent's service
	}
	_, own := t.tracer.Start(ctx, method(c)+" "+c.Route, trace.WithSpanKind(kind), trace.WithTimestamp(c.Start))
	return &span{own: own, t: t, call: c}
}

// method returns the call's method unless the client has made it up.
func method(c *gate.Call) string {
	switch c.Method {
	case http.MethodGet, http.MethodHead, http.MethodPut, http.MethodPost, http.MethodDelete, http.MethodPatch, http.MethodOptions, methodGRPC:
		return c.Method
	}
	return "_OTHER"
}

// Respond implements gate.Span.
func (s *span) Respond() { s.responded = time.Now() }

// End implements gate.Span.
func (s *span) End(status int, failure *kv.Error) {
	if !s.own.IsRecording() {
		return
	}
	if s.responded.IsZero() {
		s.Respond()
	}
	if status == 0 && failure != nil {
		status = wire.NewProblem(failure).Status
	}
	if status >= http.StatusInternalServerError { // OpenTelemetry counts the client's mistakes as successes of a server
		s.own.SetStatus(codes.Error, "")
	}
	s.own.SetAttributes(attributes(s.call, status, failure)...)
	s.addStages()
	s.own.End()
	s.t.recorded.Add(1)
}

func attributes(c *gate.Call, status int, failure *kv.Error) []attribute.KeyValue {
	list := append(make([]attribute.KeyValue, 0, 10), attribute.String("sett.route", c.Route), attribute.String("sett.request_id", c.ID))
	if c.Method == methodGRPC {
		list = append(list, attribute.String("rpc.system.name", "grpc"))
	} else {
		list = append(list, attribute.String("http.request.method", method(c)), attribute.Int("http.response.status_code", status))
	}
	if addr, err := netip.ParseAddr(gate.Host(c.Remote)); err == nil {
		list = append(list, attribute.String("client.address", addr.WithZone("").String()))
	}
	if c.Revision != 0 {
		list = append(list, attribute.Int64("sett.revision", int64(c.Revision)))
	}
	if c.Trace.By != "" {
		list = append(list, attribute.String("sett.served_by", c.Trace.By))
	}
	if c.Replayed {
		list = append(list, attribute.Bool("sett.replayed", true))
	}
	if failure != nil {
		list = append(list, attribute.String("error.type", string(failure.Code)))
		if failure.Outcome != kv.OutcomeNone {
			list = append(list, attribute.String("sett.outcome", string(failure.Outcome)))
		}
	}
	return list
}

// addStages adds a child for each stage that took time. Only their durations are measured, some on the leader's clock. So they
// are laid end to end before the response, and an upload or a retry shows as a gap before them.
func (s *span) addStages() {
	w := &s.call.Trace
	stages := [...]struct {
		name string
		took time.Duration
	}{{"forward", w.Forward}, {"queue", w.Queue}, {"replicate", w.Replicate}, {"apply", w.Apply}, {"read", w.Read}}
	at := s.responded
	for _, stage := range stages {
		at = at.Add(-stage.took)
	}
	if at.Before(s.call.Start) {
		at = s.call.Start
	}
	ctx := trace.ContextWithSpan(context.Background(), s.own)
	for _, stage := range stages {
		if stage.took > 0 {
			_, child := s.t.tracer.Start(ctx, stage.name, trace.WithTimestamp(at))
			at = at.Add(stage.took)
			child.End(trace.WithTimestamp(at))
			s.t.recorded.Add(1)
		}
	}
}
