package assent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"reflect"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const misuseMessage = "an operation of the process was used within a call, or by another goroutine"

// Run is one execution of a process's function. Only that function may use it, and neither within a call nor from
// another goroutine.
//
// An operation that cannot go on, such as a wait for a signal that has not arrived, does not return. It ends the run
// with runtime.Goexit, so deferred functions run each time and must not stand for the end of the process.
type Run[Tx any] struct {
	service                 *Service[Tx]
	declared                *process[Tx]
	ctx                     context.Context
	xid, incarnation        string
	version                 int
	startID                 string // with the position and the round, it identifies a call of one step
	round, firstNewPosition int    // the cluster gives only the round of that position
	began                   time.Time
	logger                  *slog.Logger
	check                   *replayCheck  // nil unless the run belongs to Process.Check
	exited                  chan struct{} // gets a value when the function has returned, or an operation has ended its goroutine
	isMisused               atomic.Bool
	nowMs                   atomic.Int64

	mu        sync.Mutex // held during an operation
	journal   []JournalEntry
	position  int    // of the function's next operation
	committed fields // the last call, until the cluster has been told
	last      fields // the request that ends the run
	isStopped bool
	hasSlot   bool
	isBusy    bool // it has stopped for lack of a slot
}

// processCallback is the body of a run or an undo.
type processCallback struct {
	Name, Signal, StartID string
	Version, Round        int
	Input, Value          json.RawMessage
	StartedMs             int64
	Journal               []JournalEntry
}

// ID returns the id with which the process was started.
func (r *Run[Tx]) ID() string { return r.xid }

// Version returns that of the declaration which has started the process, or has last restarted it.
func (r *Run[Tx]) Version() int { return r.version }

// Now returns the time at which the last wait or sleep has ended, or else that of the start or the restart.
// Unlike time.Now, it is the
// same in each run. Its location is UTC, because that of the instances may differ.
func (r *Run[Tx]) Now() time.Time { return time.UnixMilli(r.nowMs.Load()).UTC() }

// Commit makes the work so far final: the confirms of its steps run, and the undos of the start and of the used signals
// are dropped. If the process is undone later, it goes back only to this point.
func (r *Run[Tx]) Commit() { r.commit(true) }

// CommitIrrevocably is Commit, after which the process can no longer be cancelled or undone. If the function then
// returns an error of any kind, the process stops.
func (r *Run[Tx]) CommitIrrevocably() { r.commit(false) }

func (r *Run[Tx]) commit(isCancellable bool) {
	r.beginOperation()
	defer r.mu.Unlock()
	operation := operation{kind: "commit"}
	if r.position == len(r.journal) {
		r.record(operation, fields{"commit": fields{"cancellable": isCancellable}})
	}
	r.replay(operation)
}

// Restart commits like Commit, and begins the function again with that input, an empty journal and the version that this
// code declares. The id and the unused signals stay. The input must have the type of the function's.
//
// Restart does not return. Its result only lets the function end with a return statement.
func (r *Run[Tx]) Restart[I any](input I) error {
	r.beginOperation()
	defer r.mu.Unlock()
	stored, err := encodeProcessValue("the input of the restart", input)
	switch given := reflect.TypeFor[I](); {
	case r.position < len(r.journal):
		r.suspend(r.describeMismatch("restarts"))
	case !given.AssignableTo(r.declared.inputType):
		r.suspend(fmt.Sprintf("at position %d, the input of the restart has the type %v, and not %v", r.position, given, r.declared.inputType))
	case err != nil:
		r.suspend(fmt.Sprintf("at position %d: %v", r.position, err))
	}
	r.stop(fields{"restart": fields{"input": stored, "version": r.declared.version}})
	return nil
}

// operation is one of the function. A wait has the names of its signals, and a sleep or a commit has none.
type operation struct {
	kind  string
	names []string
}

func (o operation) matches(kind, name string) bool {
	return o.kind == kind && (len(o.names) == 0 || slices.Contains(o.names, name))
}

func (o operation) String() string {
	if names := strings.Join(o.names, " or "); names != "" {
		return "the " + o.kind + " " + names
	}
	return "a " + o.kind
}

// record sends a wait or a commit, and returns only if that has ended at once.
func (r *Run[Tx]) record(operation operation, body fields) {
	r.haltCheck(operation)
	var response struct{ Entry *JournalEntry }
	if r.advance(body, &response); response.Entry == nil {
		r.stop(nil)
	}
	r.journal = append(r.journal, *response.Entry)
}

// replay returns the entry at the function's position, which must exist.
func (r *Run[Tx]) replay(operation operation) JournalEntry {
	entry := r.journal[r.position]
	if !operation.matches(entry.Kind, entry.Name) {
		r.suspend(r.describeMismatch("has " + operation.String()))
	}
	r.position++
	return entry
}

func (r *Run[Tx]) describeMismatch(code string) string {
	entry := r.journal[r.position]
	return fmt.Sprintf("at position %d the journal has %v, but the code %s", r.position, operation{entry.Kind, []string{entry.Name}}, code)
}

// reportMistake is suspend for use after an operation, or before the first.
func (r *Run[Tx]) reportMistake(message string) {
	r.beginOperation()
	defer r.mu.Unlock()
	r.suspend(fmt.Sprintf("at position %d, %s", max(r.position-1, 0), message))
}

func (r *Run[Tx]) decodeValue[V any](subject string, stored json.RawMessage) (value V) {
	if err := decodeValue(stored, &value, storedForm); err != nil {
		r.reportMistake(fmt.Sprintf("%s does not fit its type: %v", subject, err))
	}
	return value
}

// beginOperation takes the lock. It does not return after a stop, which refuses the operations of deferred functions.
func (r *Run[Tx]) beginOperation() {
	if !r.mu.TryLock() {
		r.isMisused.Store(true)
		r.exit()
	}
	if r.isStopped || r.isMisused.Load() {
		r.mu.Unlock()
		r.exit()
	}
}

func (r *Run[Tx]) noteExit() {
	select {
	case r.exited <- struct{}{}:
	default:
	}
}

func (r *Run[Tx]) exit() {
	r.noteExit()
	runtime.Goexit()
}

// setLast decides how the run ends, unless that is known. With a nil request, only a committed call is reported.
func (r *Run[Tx]) setLast(last fields) {
	if !r.isStopped {
		r.isStopped, r.last = true, last
	}
}

// stop does not return.
func (r *Run[Tx]) stop(last fields) {
	r.setLast(last)
	r.exit()
}

// suspend stops the run without recording anything, so that the cluster tries again later.
func (r *Run[Tx]) suspend(message string) { r.stop(makeStop(message)) }

func makeStop(message string) fields {
	return fields{"stop": fields{"message": shortenMessage(message)}}
}

// describeEnd takes the error that the function has returned. Only a decision undoes a process; after a mistake in its
// code, it waits for the correction.
func (r *Run[Tx]) describeEnd(err error) fields {
	if _, isFailedCall := errors.AsType[*CallError](err); isFailedCall || errors.Is(err, ErrRefused) || errors.Is(err, ErrTimeout) {
		return fields{"end": fields{"failure": describeError(err)}}
	}
	r.logger.ErrorContext(r.ctx, "assent: a process has stopped; an error that matches ErrRefused would undo it",
		"xid", r.xid, "error", err)
	return makeStop(describeError(fmt.Errorf("at position %d, the function has returned an error: %w", r.position, err)))
}

// post sends an operation at the journal's end. If that is refused, it may return a request to send in its place.
func (r *Run[Tx]) post(body fields, data any) (replacement fields, err error) {
	body["xid"], body["incarnation"], body["position"] = r.xid, r.incarnation, len(r.journal)
	if r.committed != nil {
		body["committed"] = r.committed
	}
	err = r.service.send(r.ctx, request{method: http.MethodPost, path: "/process/advance", body: body, data: data, isUrgent: true,
		isShared: true})
	switch {
	case hasCode(err, "LIMIT") || hasCode(err, "TOO_LARGE") || hasCode(err, "INVALID"):
		return makeStop(err.Error()), err
	case err != nil && !hasCode(err, "CONFLICT") && !hasCode(err, "TXN_DECIDED"):
		r.logger.WarnContext(r.ctx, "assent: a run of a process has stopped", "xid", r.xid, "error", err)
	}
	r.committed = nil
	return nil, err
}

// advance returns only if the cluster has accepted the operation.
func (r *Run[Tx]) advance(body fields, data any) {
	if replacement, err := r.post(body, data); err != nil {
		r.stop(replacement)
	}
}

// notePanic logs the stack of a recovered panic.
func (r *Run[Tx]) notePanic(value any) error {
	r.logger.ErrorContext(r.ctx, "assent: a process has panicked", "xid", r.xid, "panic", value, "stack", string(debug.Stack()))
	return fmt.Errorf("%w: %v", errPanic, value)
}

// execute runs the function in a goroutine that its operations may end.
func (r *Run[Tx]) execute(input json.RawMessage) {
	defer r.noteExit()
	defer func() {
		if value := recover(); value != nil { // a mistake in the code is no reason to undo an order
			err := r.notePanic(value)
			r.mu.Lock()
			defer r.mu.Unlock()
			r.setLast(makeStop(fmt.Sprintf("at position %d: %v", r.position, err)))
		}
	}()
	result, err := r.declared.function(r, input)
	r.beginOperation()
	defer r.mu.Unlock()
	switch {
	case r.position < len(r.journal) && err != nil:
		r.setLast(makeStop(r.describeMismatch("fails: " + describeError(err))))
	case r.position < len(r.journal):
		r.setLast(makeStop(r.describeMismatch("returns")))
	case err != nil:
		r.setLast(r.describeEnd(err))
	default:
		r.setLast(fields{"end": fields{"result": result}})
	}
}

// runFunction returns when the end of the run is known. A mismatch keeps the function from running.
func (r *Run[Tx]) runFunction(input json.RawMessage, mismatch error) {
	if mismatch != nil {
		r.setLast(makeStop(mismatch.Error()))
		return
	}
	go r.execute(input)
	<-r.exited
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.isMisused.Load() {
		r.setLast(makeStop(misuseMessage))
	}
	r.setLast(makeStop("the function has ended its goroutine"))
}

// finish sends the last request of the run.
func (r *Run[Tx]) finish() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	defer r.releaseSlot()
	if r.isBusy {
		return errBusy
	}
	last := r.last
	if last == nil && r.committed != nil {
		last = fields{}
	}
	const mostRequests = 2 // one that is refused, and the stop in its place
	for i := 0; last != nil && i < mostRequests; i++ {
		last, _ = r.post(last, nil)
	}
	if last != nil {
		return fmt.Errorf("assent: the cluster refuses the end of the run: %v", last)
	}
	return nil
}

// serveProcess runs the function of a process, or an undo.
func (s *Service[Tx]) serveProcess(ctx context.Context, header http.Header, op string, key rowKey, body []byte) error {
	var given processCallback
	if err := json.Unmarshal(body, &given); err != nil {
		return err
	}
	declared, mismatch := s.findProcess(given.Name, given.Version)
	if op == "compensate" && mismatch != nil {
		return mismatch
	} else if op == "compensate" {
		return s.undoProcess(ctx, declared, key, given)
	} else if op != "callback" {
		return errors.New("assent: a process has no such callback")
	}
	s.activity.begin()
	defer s.activity.end()
	if s.isClosing.Load() {
		return errClosed
	}
	r := s.makeRun(ctx, declared, key.xid, given)
	r.incarnation = header.Get("Assent-Incarnation")
	r.runFunction(given.Input, mismatch)
	return r.finish()
}

func (s *Service[Tx]) makeRun(ctx context.Context, declared *process[Tx], id string, given processCallback) *Run[Tx] {
	r := &Run[Tx]{service: s, declared: declared, ctx: context.WithoutCancel(ctx), xid: id, version: given.Version, startID: given.StartID,
		round: given.Round, firstNewPosition: len(given.Journal), began: time.Now(), logger: s.config.getLogger(),
		exited: make(chan struct{}, 1), journal: given.Journal}
	r.nowMs.Store(given.StartedMs)
	return r
}

// undoProcess runs the undo of a start or a signal once, as a caller.
func (s *Service[Tx]) undoProcess(ctx context.Context, declared *process[Tx], key rowKey, given processCallback) error {
	undo := s.listSignals(declared)[given.Signal].undo
	if undo == nil {
		return makeCodeError("the process %s no longer declares this undo", given.Name)
	}
	plan := localPlan{key: key, initial: row{state: -stateCompensated}, isUndo: true}
	return s.runCallerOnce(ctx, callerOptions{}, plan, func(ctx context.Context, tx Tx) error {
		return undo(ctx, tx, given.Input, given.Value, true)
	})
}
