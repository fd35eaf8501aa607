// Package assentotel makes the steps, messages and processes of assent continue the traces of OpenTelemetry. Import it
// once in the program:
//
//	import _ "assent/assentotel"
//
// The context of a compensation, a consumer or a process's call then has the span of the order as its remote parent.
package assentotel

import (
	"context"
	"net/http"

	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"assent/internal/hook"
)

// The cluster knows only the headers of the W3C, so the program's global propagator does not matter.
var propagator propagation.TraceContext

func init() {
	hook.InjectTrace = func(ctx context.Context, header http.Header) {
		propagator.Inject(ctx, propagation.HeaderCarrier(header))
	}
	hook.ExtractTrace = func(ctx context.Context, header http.Header) context.Context {
		if trace.SpanContextFromContext(ctx).IsValid() {
			return ctx
		}
		return propagator.Extract(ctx, propagation.HeaderCarrier(header))
	}
}
