package assent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
)

// Step makes a call that consists of one step, such as a request to a payment provider. The function must be one that
// Saga or TCC has returned for this service.
//
// Unlike within Call, all attempts have the same StepID and the argument of the first, and nothing is compensated
// between them. The step is cancelled only if the call fails or the process is undone. In all else, Step is like Call,
// and a running process may change from one to the other. The options are Timeout and RetryFor.
func (r *Run[Tx]) Step[A, R any](name string, step func(context.Context, A) (R, error), argument A, options ...TransactionOption) (R, error) {
	declared := r.service.identifyStep(step)
	stored, _, mistake := encodeValue(argument, storedForm)
	if declared == nil {
		mistake = errors.New("a call of one step needs a function that Saga or TCC has returned for this service")
	}
	return r.decodeOutcome[R](r.call(name, mistake, func() fields { return r.attemptStep(name, collectOptions(options), declared, stored) }))
}

// revealStep reports a step's declaration to identifyStep, if that is its caller.
func revealStep[Tx any](ctx context.Context, declared *step[Tx]) {
	if revealed, ok := ctx.Value(revealKey{}).(**step[Tx]); ok {
		*revealed = declared
	}
}

// identifyStep returns nil for another function than a step of the service, and does not run it. Several steps have the
// same code, so only a call without a transaction tells them apart.
func (s *Service[Tx]) identifyStep[A, R any](function func(context.Context, A) (R, error)) (revealed *step[Tx]) {
	if s.hasStepWithCode(reflect.ValueOf(function).Pointer()) {
		_, _ = function(context.WithValue(context.Background(), revealKey{}, &revealed), *new(A))
	}
	if revealed == nil || s.findStep(revealed.names[0]) != revealed {
		return nil
	}
	return revealed
}

func (s *Service[Tx]) hasStepWithCode(code uintptr) bool {
	s.stepsMu.RLock()
	defer s.stepsMu.RUnlock()
	for _, declared := range s.steps {
		if declared.code == code {
			return true
		}
	}
	return false
}

// adaptTry lets a step take the argument that an earlier attempt has registered.
func adaptTry[Tx, A, R any](name string, try func(context.Context, Tx, A) (R, error)) func(context.Context, Tx, json.RawMessage) (json.RawMessage, error) {
	return func(ctx context.Context, tx Tx, stored json.RawMessage) (json.RawMessage, error) {
		var argument A
		if err := decodeValue(stored, &argument, storedForm); err != nil {
			return nil, makeCodeError("the stored argument of the step %s does not fit its type: %w", name, err)
		}
		result, err := try(ctx, tx, argument)
		if err != nil {
			return nil, err
		}
		return encodeProcessValue("the result of the step "+name, result)
	}
}

// stepAttempt is the response to the operation step. Its Payload is nil unless an earlier attempt has registered one.
type stepAttempt struct {
	CallXID string
	Attempt int
	Payload *payload
}

func (r *Run[Tx]) describeStepCall(name string, declared *step[Tx], stored *payload) fields {
	round := 0
	if r.position == r.firstNewPosition {
		round = r.round
	}
	step := r.service.describeStep(declared, stored, fmt.Sprintf("step-%s-%d-%d", r.startID, r.position, round))
	body := fields{"name": name, "branch": step.Branch, "step": step.Step, "cancelUrl": step.CancelURL, "signingKey": step.SigningKey,
		"payload": step.Payload, "keepResult": step.KeepResult}
	if step.ConfirmURL != "" {
		body["confirmUrl"] = step.ConfirmURL
	}
	if step.TimeoutMs > 0 {
		body["callbackTimeoutMs"] = step.TimeoutMs
	}
	return body
}

// attemptStep needs no caller, because the step's own guard row decides. The step takes its connection after the
// request, so that its row can travel with BEGIN; a timeout costs it no compensation.
func (r *Run[Tx]) attemptStep(name string, options callerOptions, declared *step[Tx], argument json.RawMessage) (committed fields) {
	location := r.prepareCall().location
	stored := &payload{location, argument}
	body := r.describeStepCall(name, declared, stored)
	timeout := options.addLimits(body)
	var response stepAttempt
	if r.advance(fields{"step": body}, &response); response.Payload != nil {
		stored = response.Payload
	}
	ctx, cancel := context.WithTimeout(r.ctx, timeout)
	defer cancel()
	key := rowKey{response.CallXID, body["branch"].(string)}

	report, isCommitting := fields{"xid": key.xid, "branch": key.branch, "attempt": response.Attempt}, false
	describe := func(err error) fields {
		ended := progress{isHeuristic: errors.Is(err, errEnded)}
		if !isCommitting || errors.Is(err, ErrRolledBack) {
			ended.failedStep = failedStep{branch: key.branch, message: describeError(err)}
		}
		return describeFailedCall(report, ended, err)
	}
	var result json.RawMessage
	r.runAttempt(describe, func() error {
		plan := localPlan{role: roleStep, isolation: declared.isolation, key: key, initial: row{state: -stateDone}, isInCall: true}
		return r.service.runLocal(ctx, plan, func(ctx context.Context, l *local[Tx]) (err error) {
			defer r.recoverPanic(&err)
			if stored.location != location {
				return makeCodeError("the step has begun in the database %v, but this service uses %v", stored.location, location)
			}
			result, err = l.runStepOnce(ctx, declared, stored.Argument)
			isCommitting = err == nil
			return err
		})
	})
	report["result"] = result
	return report
}

// runStepOnce returns the result of an earlier attempt that has committed.
func (l *local[Tx]) runStepOnce(ctx context.Context, declared *step[Tx], argument json.RawMessage) (json.RawMessage, error) {
	if l.found.state == stateDone || l.found.state == stateConfirmed {
		return l.readStepResult(ctx)
	} else if l.found.state != stateNone {
		return nil, fmt.Errorf("assent: the step %s was cancelled before it could run", declared.names[0])
	}
	result, err := declared.try(ctx, l.tx, argument)
	if err != nil {
		return nil, err
	}
	return result, l.finish(ctx, stateDone, fmt.Appendf(nil, `{"value":%s}`, result))
}
