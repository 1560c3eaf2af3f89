package gate

import (
	"strings"

	"github.com/settkv/sett/kv"
)

// Tracer records calls as the spans of traces. It must be safe for concurrent use, and must not block.
type Tracer interface {
	// Start begins the span of c. within is the span of c.Within, or nil.
	Start(c *Call, within Span) Span
}

// Span is the record of one call.
type Span interface {
	// Respond notes that the work of the call is done, and that its response begins.
	Respond()
	// End ends the span. failure is nil for a success, and status is 0 if the front end has reported none for a failure.
	End(status int, failure *kv.Error)
}

// TraceContext has the values of the W3C headers traceparent and tracestate, as the client sent them.
type TraceContext struct{ Parent, State string }

// TraceContext returns the value for Request.Parent. header returns the values of the request's header with a name in lower case.
// Without a Tracer, it is not called.
func (g *Gate) TraceContext(header func(name string) []string) *TraceContext {
	if g.cfg.Tracer == nil {
		return nil
	}
	parent := header("traceparent")
	if len(parent) != 1 {
		return nil
	}
	return &TraceContext{Parent: parent[0], State: strings.Join(header("tracestate"), ",")}
}

// startSpan gives the call a span, unless the gate has no Tracer or the call is a probe.
func (c *Call) startSpan() {
	if t := c.g.cfg.Tracer; t != nil && !c.Probe {
		var within Span
		if c.Within != nil {
			within = c.Within.span
		}
		c.span = t.Start(c, within)
	}
}
