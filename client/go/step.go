package assent

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"time"
)

const changePath = "/transaction/branch/change"

// Call is what a callback learns about its step. The argument and the result are stored as JSON, and a step
// whose values would lose anything by that is refused. A time.Time keeps its zone. See also Removed.
type Call[A, R any] struct {
	Argument A
	Result   R
	// HasCommitted is false only with AlwaysCompensate, and then there is no result.
	HasCommitted bool
}

// StepOption changes the declaration of a step.
type StepOption func(*stepOptions)

type stepOptions struct {
	names            []string
	alwaysCompensate bool
	timeout          time.Duration
	isolation        sql.IsolationLevel
}

// FormerNames keeps serving the callbacks of transactions that began before the step was renamed.
func FormerNames(names ...string) StepOption {
	return func(o *stepOptions) { o.names = append(o.names, names...) }
}

// AlwaysCompensate also compensates a step that has not committed. A step with an effect outside the database, such
// as a payment, needs that.
func AlwaysCompensate() StepOption { return func(o *stepOptions) { o.alwaysCompensate = true } }

// CallbackTimeout sets how long the cluster waits for one call of a callback.
func CallbackTimeout(timeout time.Duration) StepOption {
	return func(o *stepOptions) { o.timeout = timeout }
}

// StepIsolation sets the isolation level of the step and of its callbacks.
func StepIsolation(level sql.IsolationLevel) StepOption {
	return func(o *stepOptions) { o.isolation = level }
}

// StepID returns a text that is the same in one call of a step and in its callbacks, for use as an idempotency key.
// That also holds for the functions of Receive, HandleStep and Consume. Elsewhere the text is empty.
func (s *Service[Tx]) StepID(ctx context.Context) string {
	switch l := s.findLocal(ctx); {
	case l == nil || l.key.xid == "":
		return ""
	case l.role == roleDelivery || (l.role == roleCaller && !l.isUndo): // other sagas or messages have the same branch
		return "step-" + signLines(l.key.xid, l.key.branch)[:32]
	default:
		return l.key.branch
	}
}

type step[Tx any] struct {
	stepOptions
	keepsResult     bool
	code            uintptr // of the function that calls it
	confirm, cancel storedCallback[Tx]
	try             func(ctx context.Context, tx Tx, argument json.RawMessage) (result json.RawMessage, err error) // for Run.Step
}

// storedCallback takes the JSON of the argument and the result.
type storedCallback[Tx any] func(ctx context.Context, tx Tx, argument, result json.RawMessage, hasCommitted bool) error

type payload struct {
	location
	Argument json.RawMessage `json:"argument"`
}

type storedResult struct {
	Value json.RawMessage `json:"value"`
}

// Saga declares a step that commits at once, and is compensated if its transaction rolls back. Both functions may
// use only their transaction, which the library commits. The compensation is called until it succeeds.
//
// Declare all steps before the service listens. Saga panics if the name is invalid or taken.
//
// The returned function needs the context of [Service.Transaction] or of a joined request, and returns
// [ErrNoTransaction] otherwise. A failed step rolls that transaction back, even if its error is ignored. A step calls
// no other step, and its requests join nothing. The library does not watch other connections, so declare a step that
// writes to another database in a Service of that database.
//
// The argument and the result are copied through encoding/json. The step fails if its copy would lose anything, such as
// an unexported field, or the last digits of a 64-bit number in an any. A time.Time keeps its zone, so every instance
// needs the database of time zones, or the import of time/tzdata.
func Saga[Tx, A, R any](s *Service[Tx], name string, action func(context.Context, Tx, A) (R, error),
	compensate func(context.Context, Tx, Call[A, R]) error, options ...StepOption) func(context.Context, A) (R, error) {
	return TCC(s, name, action, nil, compensate, options...)
}

// TCC declares a step like Saga, whose confirm is called if its transaction commits.
func TCC[Tx, A, R any](s *Service[Tx], name string, try func(context.Context, Tx, A) (R, error),
	confirm, cancel func(context.Context, Tx, Call[A, R]) error, options ...StepOption) func(context.Context, A) (R, error) {
	if cancel == nil {
		panic("assent: the step " + name + " has no function that undoes it")
	}
	declared := &step[Tx]{stepOptions: stepOptions{names: []string{name}}, keepsResult: hasResult[R](),
		confirm: decodeCall(confirm), cancel: decodeCall(cancel)}
	for _, option := range options {
		option(&declared.stepOptions)
	}
	declared.try = adaptTry(name, try)
	call := func(ctx context.Context, argument A) (result R, err error) {
		t := findTransaction(ctx)
		if t == nil {
			revealStep(ctx, declared)
			return result, ErrNoTransaction
		}
		err = t.runStep(func() error {
			stored, copied, err := encodeValue(argument, storedForm)
			if err != nil {
				return fmt.Errorf("assent: the argument of the step %s: %w", name, err)
			}
			return s.runStep(ctx, t, declared, stored, func(ctx context.Context, tx Tx) (kept json.RawMessage, err error) {
				if result, err = try(ctx, tx, copied); err == nil && declared.keepsResult {
					kept, result, err = encodeResult(result, storedForm)
				}
				return kept, err
			})
		})
		return result, err
	}
	declared.code = reflect.ValueOf(call).Pointer()
	s.declare(declared)
	return call
}

func hasResult[R any]() bool { return reflect.TypeFor[R]().Size() > 0 }

func decodeCall[Tx, A, R any](callback func(context.Context, Tx, Call[A, R]) error) storedCallback[Tx] {
	return decodeCallAs(storedForm, storedForm, callback)
}

func decodeCallAs[Tx, A, R any](argumentForm, resultForm json.Options, callback func(context.Context, Tx, Call[A, R]) error) storedCallback[Tx] {
	if callback == nil {
		return nil
	}
	return func(ctx context.Context, tx Tx, argument, result json.RawMessage, hasCommitted bool) error {
		call := Call[A, R]{HasCommitted: hasCommitted}
		if err := decodeValue(argument, &call.Argument, argumentForm); err != nil {
			return makeCodeError("the stored argument does not fit its type: %w", err)
		}
		if hasCommitted {
			if err := decodeValue(result, &call.Result, resultForm); err != nil {
				return makeCodeError("the stored result or signal does not fit its type: %w", err)
			}
		}
		return callback(ctx, tx, call)
	}
}

func (s *Service[Tx]) describeStep(declared *step[Tx], stored *payload, branch string) *registration {
	name := declared.names[0]
	body := &registration{Branch: branch, Step: name, CancelURL: s.config.URL + callbackPath + name, Payload: stored,
		KeepResult: declared.keepsResult, SigningKey: s.makeSigningKey(name, branch), TimeoutMs: max(declared.timeout.Milliseconds(), 0)}
	if declared.confirm != nil {
		body.ConfirmURL = body.CancelURL
	}
	return body
}

func (s *Service[Tx]) runStep(ctx context.Context, t *transaction, declared *step[Tx], argument json.RawMessage,
	work func(context.Context, Tx) (json.RawMessage, error)) error {
	s.activity.begin()
	defer s.activity.end()
	table, err := s.prepareStep(ctx)
	if err != nil {
		return err
	}
	stored := &payload{table.location, argument}
	key, isInCall, err := t.registerStep(ctx, func(branch string) *registration { return s.describeStep(declared, stored, branch) })
	if err != nil {
		return err
	}
	ctx, cancel := t.limit(ctx) // the step may wait for a lock of its own caller
	defer cancel()
	plan := localPlan{role: roleStep, isolation: declared.isolation, key: key, initial: row{state: -stateDone}, isInCall: isInCall}
	err = s.runLocal(ctx, plan, func(ctx context.Context, l *local[Tx]) error {
		if l.found.state != stateNone {
			return fmt.Errorf("assent: the step %s was cancelled before it could run", declared.names[0])
		}
		result, err := work(ctx, l.tx)
		switch {
		case err != nil:
			return err
		case declared.keepsResult && table.hasResultColumn:
			return l.finish(ctx, stateDone, fmt.Appendf(nil, `{"value":%s}`, result))
		case declared.keepsResult:
			body := fields{"xid": key.xid, "branch": key.branch, "result": storedResult{result}}
			if err := t.cluster.send(ctx, request{method: http.MethodPost, path: changePath, body: body, isUrgent: true}); err != nil {
				return err
			}
		}
		return l.finish(ctx, stateDone, nil)
	})
	if err != nil {
		t.update(func(p *progress) {
			p.noteFailedStep(failedStep{key.branch, describeError(err), errors.Is(err, ErrRefused)})
			p.isHeuristic = p.isHeuristic || errors.Is(err, errEnded)
		})
	}
	return err
}
