package assent

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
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
//
// With the context of Service.Transaction, of a consumer or of a call, Start, Signal and Cancel write an outbox row.
// They are refused within a step. With any other context, they send their request at once.
type Process[Tx, I, R any] struct {
	service  *Service[Tx]
	declared *process[Tx]
	tx       *Tx // nil unless WithTx has given one

	businessKey string // of a start
	takesSteps  bool
}

// process is a declaration. Its functions take JSON, and the service's stepsMu protects signals.
type process[Tx any] struct {
	name      string
	version   int
	inputType reflect.Type
	function  func(run *Run[Tx], input json.RawMessage) (result json.RawMessage, err error)
	signals   map[string]acceptedSignal[Tx] // the undo of the start has the name ""
}

type acceptedSignal[Tx any] struct {
	undo       storedCallback[Tx] // may be nil
	isHarmless bool
	labels     fields // only the start has them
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
// Inputs, signals and results are copied through JSON like the values of steps, and have at most 64 KiB. A result that
// breaks these rules stops the process. An instance makes as many calls at once as the application's pool has
// connections, or ten if that pool has no limit.
//
// Declare all processes, with their signals, before the service listens. Process panics if the name is invalid or taken.
func (s *Service[Tx]) Process[I, R any](name string, function func(*Run[Tx], I) (R, error), options ...ProcessOption) *Process[Tx, I, R] {
	var collected processOptions
	for _, option := range options {
		option(&collected)
	}
	declared := &process[Tx]{name: name, version: collected.version, inputType: reflect.TypeFor[I](), signals: map[string]acceptedSignal[Tx]{}}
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
	return p.declare("", acceptedSignal[Tx]{labels: labelUndo(undo), undo: decodeCall(func(ctx context.Context, tx Tx, call Call[I, struct{}]) error {
		return undo(ctx, tx, call.Argument)
	})})
}

// Accept declares a signal. Its undo runs like that of OnUndo if the process is undone, or ends without having used the
// signal. With a nil undo, an unused signal gives the process the outcome HEURISTIC. Accept panics if the name is invalid
// or taken.
func (p *Process[Tx, I, R]) Accept[V any](signal Signal[V], undo func(ctx context.Context, tx Tx, input I, value V) error) *Process[Tx, I, R] {
	accepted := acceptedSignal[Tx]{labels: labelType(reflect.TypeFor[V]())}
	if undo != nil {
		maps.Copy(accepted.labels, labelUndo(undo))
		accepted.undo = decodeCall(func(ctx context.Context, tx Tx, call Call[I, V]) error {
			return undo(ctx, tx, call.Argument, call.Result)
		})
	}
	return p.declareSignal(string(signal), accepted)
}

// AcceptHarmless is Accept for a signal that is discarded if it stays unused, such as a second click on an approval.
func (p *Process[Tx, I, R]) AcceptHarmless[V any](signal Signal[V]) *Process[Tx, I, R] {
	return p.declareSignal(string(signal), acceptedSignal[Tx]{isHarmless: true, labels: labelType(reflect.TypeFor[V]())})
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
