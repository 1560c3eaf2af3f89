// Package tracing turns the calls of the gate into OpenTelemetry spans, and exports them by OTLP. It is the only package that
// imports OpenTelemetry, and it sets none of that library's globals. The standard OTEL_* variables of the process configure it.
//
// A call is one span, with a child for each stage of its request.Trace. Nodes send each other no trace context: the node that the
// client called reports the leader's stages too.
// A malformed traceparent is ignored.
//
// The package keeps these rules:
//   - Without an endpoint in the environment there is no Tracer, and so no allocation, goroutine or connection.
//   - A call never waits for the collector. Spans that don't fit a bounded queue are dropped.
//   - A span has no key, value, path, token or error message. Error messages can quote keys.
package tracing
