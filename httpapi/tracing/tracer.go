package tracing

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracegrpc"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/sdk/resource"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"

	"github.com/settkv/sett/internal/logging"
)

// flushTimeout bounds the export of the last spans in Close.
const flushTimeout = 2 * time.Second

// Config describes the node. All fields are required.
type Config struct {
	NodeID, Version string
	Logger          *slog.Logger
}

// Tracer is a gate.Tracer that exports its spans. It is safe for concurrent use.
type Tracer struct {
	tracer   trace.Tracer
	queue    sdk.SpanProcessor
	exporter *exporter
	recorded atomic.Int64
}

// Open returns a Tracer as the environment configures it, or nil and no error if traces are off. It does not connect to the
// collector. An error names the variables that are wrong.
func Open(ctx context.Context, cfg Config) (*Tracer, error) {
	to, err := readEnvironment(cfg.Logger)
	if to.url == "" {
		return nil, err
	}
	// Later options override earlier ones.
	node, err := resource.New(ctx, resource.WithTelemetrySDK(), resource.WithAttributes(
		attribute.String("service.name", "sett"), attribute.String("service.version", cfg.Version), attribute.String("service.instance.id", cfg.NodeID),
	), resource.WithFromEnv())
	if err != nil {
		return nil, fmt.Errorf("OTEL_RESOURCE_ATTRIBUTES: %w", err)
	}
	e := &exporter{log: cfg.Logger.With("endpoint", to.url, "protocol", to.protocol), warnings: logging.Limiter{Every: time.Minute}, done: make(chan struct{})}
	if to.protocol == protocolGRPC {
		e.otlp, err = otlptracegrpc.New(ctx, otlptracegrpc.WithEndpointURL(to.url))
	} else {
		e.otlp, err = otlptracehttp.New(ctx, otlptracehttp.WithEndpointURL(to.url))
	}
	if err != nil {
		return nil, fmt.Errorf("export to %s: %w; check the %s* variables", to.url, err, otlpAll)
	}
	t := &Tracer{queue: sdk.NewBatchSpanProcessor(e), exporter: e}
	t.tracer = sdk.NewTracerProvider(sdk.WithResource(node), sdk.WithSpanProcessor(t.queue)).Tracer("github.com/settkv/sett")
	e.log.Info("exporting traces")
	return t, nil
}

// Recorded returns the number of sampled spans that have ended.
func (t *Tracer) Recorded() int64 { return t.recorded.Load() }

// Exported returns the number of spans that the collector has accepted. The rest of Recorded is queued or lost.
func (t *Tracer) Exported() int64 { return t.exporter.exported.Load() }

// Close exports the queued spans for two seconds at most, and drops the rest. It is idempotent, and does nothing if t is nil.
func (t *Tracer) Close() {
	if t == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), flushTimeout)
	defer cancel()
	if t.queue.Shutdown(ctx) != nil {
		_ = t.exporter.otlp.Shutdown(ctx) // ctx has ended, so this aborts the export in flight, which logs its error
	}
	<-t.exporter.done
}

// exporter logs the errors of an OTLP exporter, at a limited rate. The SDK would print each one to standard error.
// It logs one error a minute at most.
type exporter struct {
	otlp     sdk.SpanExporter
	log      *slog.Logger
	warnings logging.Limiter
	exported atomic.Int64
	done     chan struct{} // closed when the queue's goroutine has ended
}

// ExportSpans implements sdk.SpanExporter. It returns no error.
func (e *exporter) ExportSpans(ctx context.Context, spans []sdk.ReadOnlySpan) error {
	if err := e.otlp.ExportSpans(ctx, spans); err == nil {
		e.exported.Add(int64(len(spans)))
	} else if ok, others := e.warnings.Count(""); ok {
		// The error can have the whole body of the collector's response.
		e.log.Warn("could not export traces; check the collector", "error", fmt.Sprintf("%.400s", err), "spans", len(spans), "others", others)
	}
	return nil
}

// Shutdown implements sdk.SpanExporter.
func (e *exporter) Shutdown(ctx context.Context) error {
	defer close(e.done)
	return e.otlp.Shutdown(ctx)
}
