package assent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"time"
)

// After this time, a run that has committed a call begins no further one.
const maxRunTime = 3 * time.Second

// RetryFor sets how long a call of a process is repeated after errors other than a refusal. The default is six hours.
func RetryFor(limit time.Duration) TransactionOption {
	return func(o *callerOptions) { o.retry = &limit }
}

// callPayload is that of a query. The row of a process's call has a result.
type callPayload struct {
	location
	HasResult bool `json:"hasResult"`
}

// Call runs work like Service.Transaction, and returns its result. Exactly one attempt commits; later runs of the
// process get the recorded result, which is copied through JSON. The name identifies the call in the journal.
//
// The work declines with an error that matches ErrRefused, and is repeated after any other. Call fails only with a
// *CallError, after the steps of the attempt have been compensated. The options are Timeout, Isolation and RetryFor.
func (r *Run[Tx]) Call[A, R any](name string, work func(context.Context, Tx, A) (R, error), argument A,
	options ...TransactionOption) (result R, err error) {
	entry := r.call(name, collectOptions(options), func(ctx context.Context, tx Tx) (stored json.RawMessage, err error) {
		result, err := work(ctx, tx, argument)
		if err == nil {
			stored, err = encodeProcessValue("the result of the call "+name, result)
		}
		return stored, err
	})
	if entry.Outcome == "failure" {
		return result, &CallError{name, entry.Message, entry.Refused}
	}
	return r.decodeValue[R]("the result of the call "+name, entry.Value), nil
}

func (r *Run[Tx]) call(name string, options callerOptions, work func(context.Context, Tx) (json.RawMessage, error)) JournalEntry {
	r.beginOperation()
	defer r.mu.Unlock()
	if r.position == len(r.journal) {
		if r.committed != nil && (time.Since(r.began) > maxRunTime || r.service.isClosing.Load()) {
			r.stop(nil)
		}
		c := r.beginCall(name, options)
		r.runCall(c, options, work)
		r.committed = fields{"xid": c.xid, "branch": c.key.branch, "result": c.result}
		r.journal = append(r.journal, JournalEntry{Kind: "call", Name: name, Outcome: "result", Value: c.result})
	}
	return r.replay("call", name)
}

// beginCall returns a caller whose transaction has begun, and has stored its query.
func (r *Run[Tx]) beginCall(name string, options callerOptions) *caller[Tx] {
	s := r.service
	table, err := s.locate(r.ctx)
	if err == nil {
		err = s.checkResultColumn(table)
	}
	if err != nil {
		r.suspend(err.Error())
	}
	if options.timeout == nil {
		options.timeout = new(defaultTimeout)
	}
	c := s.makeCaller(r.ctx, options)
	c.isCall, c.table = true, table
	query := c.describeQuery()
	query.Payload, _ = json.Marshal(callPayload{table.location, true})
	c.announcement = query
	body := fields{"name": name, "xid": c.xid, "branch": query.Branch, "queryUrl": query.URL, "signingKey": query.SigningKey,
		"payload": query.Payload, "timeoutMs": max(options.timeout.Milliseconds(), 1)}
	if options.retry != nil {
		body["retryMs"] = max(options.retry.Milliseconds(), 1)
	}
	var response struct{ Incarnation string }
	r.advance(fields{"call": body}, &response)
	c.update(func(p *progress) {
		p.noteBegin(response.Incarnation)
		p.needsDecision, p.hasStoredQuery = true, true
	})
	return c
}

// runCall returns only if the call has committed.
func (r *Run[Tx]) runCall(c *caller[Tx], options callerOptions, work func(context.Context, Tx) (json.RawMessage, error)) {
	ctx, cancel := c.limit(r.ctx)
	defer cancel()
	err := errors.New(misuseMessage) // if the work ends the goroutine
	defer func() {
		if err == nil {
			return
		}
		r.service.config.getLogger().Log(r.ctx, chooseLevel(err), "assent: a call of a process has failed", "xid", r.xid, "error", err)
		r.stop(c.describeFailure(err))
	}()
	err = c.run(ctx, options, localPlan{}, func(ctx context.Context, l *local[Tx]) (err error) {
		defer func() {
			if value := recover(); value != nil {
				err = r.notePanic(value)
			}
		}()
		c.result, err = work(ctx, l.tx)
		return err
	})
}

func chooseLevel(err error) slog.Level {
	if errors.Is(err, ErrRefused) {
		return slog.LevelDebug
	}
	return slog.LevelError
}

// describeFailure returns nil if the call may have committed, which its query then decides.
func (c *caller[Tx]) describeFailure(err error) fields {
	if c.rollback == nil {
		return nil
	}
	if outcome, ok := err.(*OutcomeError); ok {
		err = outcome.cause
	}
	failed := fields{"xid": c.xid, "branch": c.key.branch, "message": describeError(err), "refused": errors.Is(err, ErrRefused)}
	maps.Copy(failed, c.rollback)
	return fields{"failed": failed}
}

// CallError is the recorded failure of a process's call. It has only the text of the cause, so that it is the same in
// each run. It matches ErrRefused if the call was refused.
type CallError struct {
	Name, Message string
	IsRefused     bool
}

func (e *CallError) Error() string {
	return fmt.Sprintf("assent: the call %s has failed: %s", e.Name, e.Message)
}

func (e *CallError) Is(target error) bool { return e.IsRefused && target == ErrRefused }
