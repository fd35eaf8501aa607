package assent

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// The keys of what a context carries.
type (
	transactionKey struct{} // *transaction: the global one in which steps may run
	localKey       struct{} // *local: the database transaction that the library has begun
	joinKey        struct{} // *JoinedRequest: the request which is being served
	traceKey       struct{} // http.Header: that of the request which is being served
	clusterKey     struct{} // cluster: replaces the real one in CheckSteps
	revealKey      struct{} // **step: gets the declaration of the step that is called
	checkKey       struct{} // bool: the context is that of the work of CheckSteps, which may open a transaction
)

// scope is the context of the application's function. Its transaction is nil in a step or callback.
type scope struct {
	context.Context
	transaction *transaction
	local       any
}

func (s *scope) Value(key any) any {
	switch key.(type) {
	case transactionKey:
		return s.transaction
	case localKey:
		return s.local
	}
	return s.Context.Value(key)
}

// detach returns the context for a clean-up, which must also follow a cancellation.
func detach(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(ctx), 2*requestTimeout)
}

// sleep returns false if the context ends first.
func sleep(ctx context.Context, duration time.Duration) bool {
	timer := time.NewTimer(duration)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// cached holds a value that is loaded when it is first needed. A failure is not remembered. No goroutine waits for
// another's load, which may need the database connection that it holds.
type cached[T any] struct{ value atomic.Pointer[T] }

func (c *cached[T]) get(ctx context.Context, load func(context.Context) (T, error)) (T, error) {
	if known := c.value.Load(); known != nil {
		return *known, nil
	}
	value, err := load(ctx)
	if err == nil {
		c.value.CompareAndSwap(nil, &value)
	}
	return value, err
}

func (c *cached[T]) forget() { c.value.Store(nil) }

// activity counts the work for which Close waits. Unlike a sync.WaitGroup, it lets work begin during the wait.
type activity struct {
	mu      sync.Mutex
	running int
	idle    chan struct{} // exists while somebody waits
}

func (a *activity) begin() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.running++
}

func (a *activity) end() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.running--; a.running == 0 && a.idle != nil {
		close(a.idle)
		a.idle = nil
	}
}

func (a *activity) start(work func()) {
	a.begin()
	go func() {
		defer a.end()
		work()
	}()
}

func (a *activity) wait() {
	a.mu.Lock()
	if a.running > 0 && a.idle == nil {
		a.idle = make(chan struct{})
	}
	idle := a.idle
	a.mu.Unlock()
	if idle != nil {
		<-idle
	}
}
