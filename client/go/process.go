package assent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"time"
)

const (
	processName       = "assent-process"
	processScheme     = "process:"
	maxProcessIDBytes = 120
	maxWait           = time.Minute // of one request
)

// Signal names an event for which a process can wait, and whose value has the type V:
//
//	const paid assent.Signal[Payment] = "paid"
type Signal[V any] string

// Process starts, signals, cancels and observes the processes of one declaration, whose input has the type I and
// whose result has the type R. Goroutines may share it.
type Process[Tx, I, R any] struct {
	service  *Service[Tx]
	declared *process[Tx]
	tx       *Tx // nil unless WithTx has given one
}

// process is a declaration. Its functions take JSON, and the service's stepsMu protects signals.
type process[Tx any] struct {
	name     string
	version  int
	function func(run *Run[Tx], input json.RawMessage) (result json.RawMessage, err error)
	signals  map[string]acceptedSignal[Tx] // the undo of the start has the name ""
}

type acceptedSignal[Tx any] struct {
	undo       storedCallback[Tx] // may be nil
	isHarmless bool
}

// ProcessOption changes the declaration of a process.
type ProcessOption func(*processOptions)

type processOptions struct{ version int }

// Version sets the number that Run.Version returns in the processes which this code starts. The default is 0.
// An instance runs no process of a higher version than its own.
func Version(version int) ProcessOption { return func(o *processOptions) { o.version = version } }

// Process declares a function that may run for months. The steps of its calls are undone in reverse order if it is
// cancelled, or returns a decision: a *CallError, or an error that matches ErrRefused or ErrTimeout. Any other error, and
// a panic, stops the process until the code is corrected or an operator acts.
//
// The function runs again from its beginning whenever it can go on, and Run then repeats the outcomes of the earlier
// operations. It must therefore depend only on its input and those outcomes, and have effects only within calls.
//
// Declare all processes, with their signals, before the service listens. Process panics if the name is invalid or taken.
func (s *Service[Tx]) Process[I, R any](name string, function func(*Run[Tx], I) (R, error), options ...ProcessOption) *Process[Tx, I, R] {
	var collected processOptions
	for _, option := range options {
		option(&collected)
	}
	declared := &process[Tx]{name: name, version: collected.version, signals: map[string]acceptedSignal[Tx]{}}
	declared.function = func(run *Run[Tx], input json.RawMessage) (json.RawMessage, error) {
		result, err := function(run, run.decodeValue[I]("the input", input))
		if err != nil {
			return nil, err
		}
		return encodeProcessValue("the result of the process "+name, result)
	}
	s.stepsMu.Lock()
	defer s.stepsMu.Unlock()
	if !namePattern.MatchString(name) || s.processes[name] != nil {
		panic(fmt.Sprintf("assent: the name %q of a process is taken, or has more than letters, digits and ._-", name))
	}
	s.processes[name] = declared
	return &Process[Tx, I, R]{service: s, declared: declared}
}

// OnUndo declares the function that undoes what was committed with the start. It runs last when a process is undone,
// also if that has never run. Like the work of Service.Transaction it may call steps and other services, and it is
// repeated until it commits.
func (p *Process[Tx, I, R]) OnUndo(undo func(ctx context.Context, tx Tx, input I) error) *Process[Tx, I, R] {
	return p.declare("", acceptedSignal[Tx]{undo: decodeCall(func(ctx context.Context, tx Tx, call Call[I, struct{}]) error {
		return undo(ctx, tx, call.Argument)
	})})
}

// Accept declares a signal. Its undo runs like that of OnUndo if the process is undone, or ends without having used the
// signal. With a nil undo, an unused signal gives the process the outcome HEURISTIC. Accept panics if the name is invalid
// or taken.
func (p *Process[Tx, I, R]) Accept[V any](signal Signal[V], undo func(ctx context.Context, tx Tx, input I, value V) error) *Process[Tx, I, R] {
	var accepted acceptedSignal[Tx]
	if undo != nil {
		accepted.undo = decodeCall(func(ctx context.Context, tx Tx, call Call[I, V]) error {
			return undo(ctx, tx, call.Argument, call.Result)
		})
	}
	return p.declareSignal(string(signal), accepted)
}

// AcceptHarmless is Accept for a signal that is discarded if it stays unused, such as a second click on an approval.
func (p *Process[Tx, I, R]) AcceptHarmless[V any](signal Signal[V]) *Process[Tx, I, R] {
	return p.declareSignal(string(signal), acceptedSignal[Tx]{isHarmless: true})
}

func (p *Process[Tx, I, R]) declareSignal(name string, accepted acceptedSignal[Tx]) *Process[Tx, I, R] {
	if !namePattern.MatchString(name) {
		panic(fmt.Sprintf("assent: the name %q of a signal has more than letters, digits and ._-", name))
	}
	return p.declare(name, accepted)
}

func (p *Process[Tx, I, R]) declare(name string, accepted acceptedSignal[Tx]) *Process[Tx, I, R] {
	p.service.stepsMu.Lock()
	defer p.service.stepsMu.Unlock()
	if _, isTaken := p.declared.signals[name]; isTaken {
		panic("assent: the process " + p.declared.name + " declares a signal, or the undo of its start, twice")
	}
	signals := maps.Clone(p.declared.signals) // readers keep the map without the lock
	signals[name] = accepted
	p.declared.signals = signals
	return p
}

// findProcess fails unless this instance may run a process of that name and version.
func (s *Service[Tx]) findProcess(name string, version int) (*process[Tx], error) {
	s.stepsMu.RLock()
	defer s.stepsMu.RUnlock()
	declared := s.processes[name]
	if declared == nil {
		return nil, makeCodeError("this service declares no process %s", name)
	} else if version > declared.version {
		return nil, makeCodeError("the process has the version %d, but this instance declares the version %d", version, declared.version)
	}
	return declared, nil
}

func (s *Service[Tx]) listSignals(declared *process[Tx]) map[string]acceptedSignal[Tx] {
	s.stepsMu.RLock()
	defer s.stepsMu.RUnlock()
	return declared.signals
}

// describeSignal returns the members of a signal that its start, its requests and its waits have in common.
func (s *Service[Tx]) describeSignal(declared *process[Tx], name string) (fields, error) {
	accepted, isDeclared := s.listSignals(declared)[name]
	if !isDeclared || name == "" {
		return nil, fmt.Errorf("assent: the process %s has no signal %q: declare it with Accept", declared.name, name)
	}
	members := fields{"name": name, "hasUndo": accepted.undo != nil}
	if accepted.isHarmless {
		members["harmless"] = true
	}
	return members, nil
}

// WithTx returns a Process whose Start, Signal and Cancel take effect if and only if tx commits. The context of one of
// the library's transactions does the same, so only a transaction that the application has begun needs it.
func (p *Process[Tx, I, R]) WithTx(tx Tx) *Process[Tx, I, R] {
	return &Process[Tx, I, R]{p.service, p.declared, &tx}
}

// Start begins the process with that id, which has up to 120 bytes. A repetition with the same input changes
// nothing. Another input, or an id whose process was undone, gets the code EXISTS; within a transaction, that start is
// parked instead.
func (p *Process[Tx, I, R]) Start(ctx context.Context, id string, input I) error {
	s := p.service
	stored, err := encodeProcessValue("the input of the process "+p.declared.name, input)
	if err == nil {
		err = s.checkCallbacks(ctx)
	}
	if err != nil {
		return err
	}
	accepted, signals := s.listSignals(p.declared), []fields{}
	for _, name := range slices.Sorted(maps.Keys(accepted)) {
		if signal, err := s.describeSignal(p.declared, name); err == nil {
			signals = append(signals, signal)
		}
	}
	body := fields{"name": p.declared.name, "version": p.declared.version, "url": s.config.URL + callbackPath + processName,
		"signingKey": s.makeSigningKey(processName, id), "input": stored, "hasUndo": accepted[""].undo != nil, "signals": signals}
	if s.config.Application != "" {
		body["owner"] = s.config.Application
	}
	return p.submit(ctx, "start", id, body)
}

// SignalOption changes one call of Process.Signal.
type SignalOption func(*signalOptions)

type signalOptions struct{ id string }

// SignalID makes the signals with the same name and id count once, such as those of a repeated webhook.
func SignalID(id string) SignalOption { return func(o *signalOptions) { o.id = id } }

// Signal gives the process a value, which is kept until the function waits for it.
func (p *Process[Tx, I, R]) Signal[V any](ctx context.Context, id string, signal Signal[V], value V, options ...SignalOption) error {
	var collected signalOptions
	for _, option := range options {
		option(&collected)
	}
	body, err := p.service.describeSignal(p.declared, string(signal))
	if err != nil {
		return err
	}
	if body["value"], err = encodeProcessValue("the value of the signal "+string(signal), value); err != nil {
		return err
	}
	if collected.id != "" {
		if !isName(collected.id) {
			return errors.New("assent: the id of a signal needs 1 to 128 bytes of UTF-8 without control characters")
		}
		body["id"] = collected.id
	}
	return p.submit(ctx, "signal", id, body)
}

// Cancel undoes the process. If its function has already returned, the error has the code TXN_DECIDED; within a
// transaction, the process gets the outcome HEURISTIC instead.
func (p *Process[Tx, I, R]) Cancel(ctx context.Context, id, reason string) error {
	return p.submit(ctx, "cancel", id, fields{"reason": shortenMessage(reason)})
}

// submit writes an outbox row within a transaction, and otherwise sends the request.
func (p *Process[Tx, I, R]) submit(ctx context.Context, verb, id string, body fields) error {
	if !isName(id) || len(id) > maxProcessIDBytes {
		return errors.New("assent: the id of a process needs 1 to 120 bytes of UTF-8 without control characters")
	}
	s, tx := p.service, p.tx
	body["xid"] = id
	if l := s.findLocal(ctx); tx == nil && l != nil {
		tx = &l.tx
	}
	writeRow := func(ctx context.Context, tx Tx) error {
		return s.Send(ctx, tx, processScheme+verb, body, Key(processScheme+id), Independent())
	}
	switch {
	case tx != nil:
		return writeRow(ctx, *tx)
	case ctx.Value(localKey{}) != nil:
		return errors.New("assent: the transaction of this context has ended, or belongs to another service than the process")
	case s.isRecording():
		return s.runLocal(ctx, localPlan{}, func(ctx context.Context, l *local[Tx]) error { return writeRow(ctx, l.tx) })
	}
	return s.send(ctx, request{method: http.MethodPost, path: "/process/" + verb, body: body, isShared: verb == "start"})
}

// ProcessState is the progress of a process. Its Status is ACTIVE until the function has returned or is
// cancelled, or SUSPENDED while it waits for an operator.
type ProcessState[R any] struct {
	State
	Name    string
	Version int
	Result  R      // once the function has returned it; zero if an operator has finished the process
	Error   string // the last one, such as the failure of a call that will be repeated
	Journal []JournalEntry
	Current *Operation // nil unless a call or a wait is open
}

// Operation is a call, a wait or a sleep.
type Operation struct {
	Kind, Name string
	UntilMs    int64 // the deadline of an open wait or sleep, in Unix time
}

// JournalEntry is an operation that has ended.
type JournalEntry struct {
	Kind, Name string
	Outcome    string // result, failure, signal or timeout
	Value      json.RawMessage
	Message    string // of a failure
	Refused    bool
	AtMs       int64 // the time of the outcome, in Unix time
}

// Status returns the state of the process, after waiting up to wait for its end. The error has the code TXN_NOT_FOUND
// if the cluster does not know it by then. While the cluster is down, Status fails without waiting.
func (p *Process[Tx, I, R]) Status(ctx context.Context, id string, wait time.Duration) (state ProcessState[R], err error) {
	var found struct {
		ProcessState[R]
		Result json.RawMessage
	}
	if err = p.service.awaitProcess(ctx, id, wait, &found); err != nil {
		return state, err
	} else if found.Name != p.declared.name {
		return state, fmt.Errorf("assent: the id %s belongs to the process %s, not to %s", id, found.Name, p.declared.name)
	}
	state = found.ProcessState
	if err = decodeValue(found.Result, &state.Result, observedForm); err != nil {
		err = fmt.Errorf("assent: the result of the process %s does not fit its type: %w", id, err)
	}
	return state, err
}

// awaitProcess also waits for a start whose row the leader has not read yet, and for longer than one request may.
func (c *Client) awaitProcess(ctx context.Context, id string, wait time.Duration, data any) error {
	end := time.Now().Add(wait)
	for pause := time.Millisecond; ; pause = min(2*pause, maxPause) {
		var view json.RawMessage
		var state State
		err := c.readStatus(ctx, "/process/"+url.PathEscape(id), min(time.Until(end), maxWait), &view)
		if err == nil {
			err = json.Unmarshal(view, &state)
		}
		isPending := hasCode(err, "TXN_NOT_FOUND") || (err == nil && !slices.Contains([]string{"COMMITTED", "ROLLED_BACK", "STOPPED"}, state.Status))
		if !isPending || time.Until(end) <= 0 {
			if err != nil {
				return err
			}
			return json.Unmarshal(view, data)
		}
		if !sleep(ctx, min(pause, time.Until(end))) {
			return ctx.Err()
		}
	}
}
