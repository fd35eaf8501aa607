// Package hook connects the core to assenttest and assentotel, without adding to its API or its dependencies.
package hook

import (
	"context"
	"net/http"
)

// The functions of a tracing library, which are nil unless assentotel is imported.
var (
	// InjectTrace sets the W3C headers of the context's span, if it has one.
	InjectTrace func(context.Context, http.Header)
	// ExtractTrace gives a context without a span the one of the headers.
	ExtractTrace func(context.Context, http.Header) context.Context
)

// Target is what a test puts in place of a service's cluster.
type Target struct {
	Endpoints          []string
	Key, URL, Resource string
	// RecordingTable, unless it is empty, takes the rows of the outbox. No cluster reads it.
	RecordingTable string
}

// Service is the view that a test has of an assent.Service.
type Service struct {
	Database any // an assent.Database
	Resource string
	// Redirect ends the service's work in the background, and changes its settings until restore is called. Nothing else
	// may use the service during either call.
	Redirect func(Target) (restore func())
}

// Open takes an *assent.Service.
var Open func(service any) Service

// StartSharedGoroutines starts those that last as long as the program, so that none belongs to a bubble of
// testing/synctest.
var StartSharedGoroutines func()
