package assent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"runtime"
	"runtime/debug"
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

// Version returns that of the declaration which has started the process.
func (r *Run[Tx]) Version() int { return r.version }

// Now returns the time at which the last wait or sleep has ended, or else that of the start. Unlike time.Now, it is the
// same in each run. Its location is UTC, because that of the instances may differ.
func (r *Run[Tx]) Now() time.Time { return time.UnixMilli(r.nowMs.Load()).UTC() }

// replay returns the entry at the function's position, which must exist.
func (r *Run[Tx]) replay(kind, name string) JournalEntry {
	entry := r.journal[r.position]
	if entry.Kind != kind || entry.Name != name {
		r.suspend(r.describeMismatch("has " + describeOperation(kind, name)))
	}
	r.position++
	return entry
}

func describeOperation(kind, name string) string {
	if name == "" {
		return "a " + kind
	}
	return "the " + kind + " " + name
}

func (r *Run[Tx]) describeMismatch(code string) string {
	entry := r.journal[r.position]
	return fmt.Sprintf("at position %d the journal has %s, but the code %s", r.position, describeOperation(entry.Kind, entry.Name), code)
}

// decodeValue follows an operation, or precedes the first.
func (r *Run[Tx]) decodeValue[V any](subject string, stored json.RawMessage) (value V) {
	if err := decodeValue(stored, &value, storedForm); err != nil {
		r.beginOperation()
		defer r.mu.Unlock()
		r.suspend(fmt.Sprintf("at position %d, %s does not fit its type: %v", max(r.position-1, 0), subject, err))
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
	r.service.config.getLogger().ErrorContext(r.ctx, "assent: a process has stopped; an error that matches ErrRefused would undo it",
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
		r.service.config.getLogger().WarnContext(r.ctx, "assent: a run of a process has stopped", "xid", r.xid, "error", err)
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
	r.service.config.getLogger().ErrorContext(r.ctx, "assent: a process has panicked", "xid", r.xid, "panic", value, "stack", string(debug.Stack()))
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

// finish sends the last request of the run.
func (r *Run[Tx]) finish() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	defer r.releaseSlot()
	if r.isBusy {
		return errBusy
	}
	if r.isMisused.Load() {
		r.setLast(makeStop(misuseMessage))
	}
	r.setLast(makeStop("the function has ended its goroutine"))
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
	r := &Run[Tx]{service: s, declared: declared, ctx: context.WithoutCancel(ctx), xid: key.xid, incarnation: header.Get("Assent-Incarnation"),
		version: given.Version, startID: given.StartID, round: given.Round, firstNewPosition: len(given.Journal), began: time.Now(),
		exited: make(chan struct{}, 1), journal: given.Journal}
	r.nowMs.Store(given.StartedMs)
	if mismatch != nil {
		r.setLast(makeStop(mismatch.Error()))
	} else {
		go r.execute(given.Input)
		<-r.exited
	}
	return r.finish()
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
