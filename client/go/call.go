package assent

import (
	"cmp"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"time"
)

// After this time, a run that has committed a call begins no further one.
const maxRunTime = 3 * time.Second

// RetryFor limits how long a call of a process is repeated after errors other than a refusal. By default it is repeated
// until it succeeds.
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
// The call fails at once if the work, or its first failed step in any service, declines with an error that matches
// ErrRefused. After any other error it is repeated. Call fails only with a *CallError, after the committed steps of the
// attempt have been compensated. The options are Timeout, Isolation and RetryFor.
//
// A panic counts as an error that is repeated. A *CallError has only the text of its cause. The argument is not stored.
func (r *Run[Tx]) Call[A, R any](name string, work func(context.Context, Tx, A) (R, error), argument A,
	options ...TransactionOption) (R, error) {
	return r.decodeOutcome[R](r.call(name, nil, func() fields {
		return r.attemptCall(name, collectOptions(options), func(ctx context.Context, tx Tx) (json.RawMessage, error) {
			result, err := work(ctx, tx, argument)
			if err != nil {
				return nil, err
			}
			return encodeProcessValue("the result of the call "+name, result)
		})
	}))
}

func (r *Run[Tx]) decodeOutcome[R any](entry JournalEntry) (result R, err error) {
	if entry.Outcome == "failure" {
		return result, &CallError{entry.Name, entry.Message, entry.Refused}
	}
	return r.decodeValue[R]("the result of the call "+entry.Name, entry.Value), nil
}

// call stops at a mistake unless the journal has the call. The function returns only if its attempt has committed, with
// the report of that.
func (r *Run[Tx]) call(name string, mistake error, attempt func() (committed fields)) JournalEntry {
	r.beginOperation()
	defer r.mu.Unlock()
	operation := operation{"call", []string{name}}
	if r.position == len(r.journal) {
		if mistake != nil {
			r.suspend(fmt.Sprintf("at position %d, %v", r.position, mistake))
		}
		r.haltCheck(operation)
		if r.committed != nil && (time.Since(r.began) > maxRunTime || r.service.isClosing.Load()) {
			r.stop(nil)
		}
		r.takeSlot()
		r.committed = attempt()
		r.journal = append(r.journal, JournalEntry{Kind: "call", Name: name, Outcome: "result", Value: r.committed["result"].(json.RawMessage)})
	}
	return r.replay(operation)
}

// prepareCall returns the table that will have the call's result.
func (r *Run[Tx]) prepareCall() guardTable {
	table, err := r.service.prepareStep(r.ctx)
	if err == nil {
		err = r.service.checkResultColumn(table)
	}
	if err != nil {
		r.suspend(describeError(err))
	}
	return table
}

// connect begins the local transaction of an attempt before the cluster starts its timeout. Call limit when it has
// done so, and defer release.
func (r *Run[Tx]) connect(isolation sql.IsolationLevel, global *transaction) (l *local[Tx], limit func(time.Time) context.Context, release func()) {
	ctx, cancel := context.WithCancel(r.ctx)
	timer := time.AfterFunc(defaultTimeout, cancel)
	l, err := r.service.beginLocal(ctx, localPlan{role: roleCaller, isolation: isolation, isInCall: true}, global)
	if timer.Stop(); err != nil {
		cancel()
		r.suspend("the call has got no connection to its database: " + describeError(err))
	}
	cancelLimited := func() {}
	limit = func(deadline time.Time) (limited context.Context) {
		limited, cancelLimited = context.WithDeadline(ctx, deadline)
		context.AfterFunc(limited, cancel) // the driver and the ORM have kept ctx
		return limited
	}
	return l, limit, func() {
		_ = r.service.rollBackLocal(r.ctx, l, nil)
		cancelLimited()
		cancel()
	}
}

// addLimits completes the request that begins a call, and returns the call's timeout.
func (o callerOptions) addLimits(body fields) time.Duration {
	timeout := *cmp.Or(o.timeout, new(defaultTimeout))
	if body["timeoutMs"] = max(timeout.Milliseconds(), 1); o.retry != nil {
		body["retryMs"] = max(o.retry.Milliseconds(), 1)
	}
	return timeout
}

func (r *Run[Tx]) attemptCall(name string, options callerOptions, work func(context.Context, Tx) (json.RawMessage, error)) (committed fields) {
	c := r.service.makeCaller(r.ctx, options)
	c.isCall, c.table = true, r.prepareCall()
	query := c.describeQuery()
	query.Payload, _ = json.Marshal(callPayload{c.table.location, true})
	c.announcement = query
	l, limit, release := r.connect(options.isolation, c.transaction)
	defer release()

	body := fields{"name": name, "xid": c.xid, "branch": query.Branch, "queryUrl": query.URL, "signingKey": query.SigningKey, "payload": query.Payload}
	timeout := options.addLimits(body)
	var response struct{ Incarnation string }
	r.advance(fields{"call": body}, &response)
	ctx := limit(c.update(func(p *progress) {
		p.deadline, p.needsDecision, p.hasStoredQuery = time.Now().Add(timeout), true, true
		p.noteBegin(response.Incarnation)
	}).deadline)

	r.runAttempt(c.describeFailure, func() error {
		return c.run(ctx, l, func(ctx context.Context, l *local[Tx]) (err error) {
			defer r.recoverPanic(&err)
			c.result, err = work(ctx, l.tx)
			return err
		})
	})
	return fields{"xid": c.xid, "branch": c.key.branch, "result": c.result}
}

// runAttempt returns only if the work succeeds. Otherwise it ends the run with the request that describe returns.
func (r *Run[Tx]) runAttempt(describe func(error) fields, work func() error) {
	err := errors.New(misuseMessage) // if the work ends the goroutine
	defer func() {
		if err != nil {
			r.logger.Log(r.ctx, chooseLevel(err), "assent: a call of a process has failed", "xid", r.xid, "error", err)
			r.stop(describe(err))
		}
	}()
	err = work()
}

// recoverPanic must be deferred.
func (r *Run[Tx]) recoverPanic(err *error) {
	if value := recover(); value != nil {
		*err = r.notePanic(value)
	}
}

func chooseLevel(err error) slog.Level {
	if errors.Is(err, ErrRefused) {
		return slog.LevelDebug
	}
	return slog.LevelError
}

// describeFailure returns nil if the call may have committed, which its query then decides.
func (c *caller[Tx]) describeFailure(err error) fields {
	if !c.isRolledBack {
		return nil
	}
	if outcome, ok := err.(*OutcomeError); ok {
		err = outcome.cause
	}
	return describeFailedCall(fields{"xid": c.xid, "branch": c.key.branch}, c.read(), err)
}

// describeFailedCall completes the fields that identify an attempt.
func describeFailedCall(failed fields, ended progress, err error) fields {
	maps.Copy(failed, ended.describeRollback())
	isRefused := errors.Is(err, ErrRefused)
	failed["message"], failed["refused"] = describeError(err), isRefused || ended.failedStep.hasRefused
	if _, isMismatch := errors.AsType[codeError](err); ended.failedStep.hasRefused && !isRefused {
		failed["message"] = ended.failedStep.message
	} else if isMismatch && !isRefused {
		failed["stop"] = true
	}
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
