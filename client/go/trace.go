package assent

import (
	"context"
	"net/http"

	"assent/internal/hook"
)

var traceHeaders = []string{"traceparent", "tracestate"}

// injectTrace is the default of Config.InjectTrace.
func injectTrace(ctx context.Context, header http.Header) {
	if hook.InjectTrace != nil {
		hook.InjectTrace(ctx, header)
	}
	received, ok := ctx.Value(traceKey{}).(http.Header)
	if !ok || header.Get(traceHeaders[0]) != "" {
		return
	}
	for _, name := range traceHeaders {
		if value := received.Get(name); value != "" {
			header.Set(name, value)
		}
	}
}

// continueTrace returns the context for a callback or a message that has these headers.
func continueTrace(ctx context.Context, header http.Header) context.Context {
	if header.Get(traceHeaders[0]) == "" {
		return ctx
	}
	if hook.ExtractTrace != nil {
		ctx = hook.ExtractTrace(ctx, header)
	}
	return context.WithValue(ctx, traceKey{}, header)
}
