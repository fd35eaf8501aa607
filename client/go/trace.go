package assent

import (
	"context"
	"net/http"
	"strings"

	"assent/internal/hook"
)

const maxTraceBytes = 512 // of one header

var traceHeaders = []string{"traceparent", "tracestate"}

// readTrace returns the headers of the context's trace. Any client can choose their values, so it drops those that
// would fail a request or an outbox row.
func (c *Client) readTrace(ctx context.Context) http.Header {
	header := http.Header{}
	c.config.InjectTrace(ctx, header)
	isInvalid := func(name string) bool {
		value := header.Get(name)
		return len(value) > maxTraceBytes || strings.ContainsFunc(value, func(r rune) bool { return (r < ' ' && r != '\t') || r > '~' })
	}
	if isInvalid("traceparent") {
		clear(header)
	} else if isInvalid("tracestate") {
		header.Del("tracestate")
	}
	return header
}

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
