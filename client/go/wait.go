package assent

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// AnySignal is a Signal, whatever the type of its value.
type AnySignal interface {
	getName() string
	decode(stored json.RawMessage) (any, error)
}

func (s Signal[V]) getName() string { return string(s) }

func (Signal[V]) decode(stored json.RawMessage) (any, error) {
	var value V
	err := decodeValue(stored, &value, storedForm)
	return value, err
}

// Received is the signal that has ended a wait for several.
type Received struct {
	name  string
	value any
}

// Is reports whether it is that signal.
func (r Received) Is(signal AnySignal) bool { return r.name == signal.getName() }

// Get returns the value if it is that signal, and otherwise the zero value.
func (r Received) Get[V any](signal Signal[V]) (value V) {
	if r.Is(signal) {
		value, _ = r.value.(V)
	}
	return value
}

// Wait returns the value of the oldest signal of that name which the process has not used, and has no time limit.
func (r *Run[Tx]) Wait[V any](signal Signal[V]) V { return r.WaitAny(signal).Get(signal) }

// WaitFor is Wait with a timeout. The only error matches ErrTimeout.
func (r *Run[Tx]) WaitFor[V any](signal Signal[V], timeout time.Duration) (V, error) {
	received, err := r.WaitAnyFor(timeout, signal)
	return received.Get(signal), err
}

// WaitUntil is WaitFor with a date of the wall clock as its limit.
func (r *Run[Tx]) WaitUntil[V any](signal Signal[V], date time.Time) (V, error) {
	received, err := r.WaitAnyUntil(date, signal)
	return received.Get(signal), err
}

// WaitAny takes the oldest unused signal of up to 16 names, and has no time limit. The others stay for later waits.
func (r *Run[Tx]) WaitAny(signals ...AnySignal) Received {
	received, _ := r.receive(signals, nil)
	return received
}

// WaitAnyFor is WaitAny with a timeout. The only error matches ErrTimeout.
func (r *Run[Tx]) WaitAnyFor(timeout time.Duration, signals ...AnySignal) (Received, error) {
	return r.receive(signals, makeTimeout(timeout))
}

// WaitAnyUntil is WaitAnyFor with a date of the wall clock as its limit.
func (r *Run[Tx]) WaitAnyUntil(date time.Time, signals ...AnySignal) (Received, error) {
	return r.receive(signals, makeDeadline(date))
}

// Sleep lets that time pass.
func (r *Run[Tx]) Sleep(duration time.Duration) { r.wait("sleep", nil, makeTimeout(duration)) }

// SleepUntil waits until the wall clock has reached the date.
func (r *Run[Tx]) SleepUntil(date time.Time) { r.wait("sleep", nil, makeDeadline(date)) }

func makeTimeout(timeout time.Duration) fields {
	return fields{"timeoutMs": max(timeout.Milliseconds(), 1)}
}
func makeDeadline(date time.Time) fields { return fields{"untilMs": max(date.UnixMilli(), 1)} }

func (r *Run[Tx]) receive(signals []AnySignal, limit fields) (Received, error) {
	var names []string
	for _, signal := range signals {
		names = append(names, signal.getName())
	}
	if len(names) == 0 {
		r.reportMistake("a wait has no signal")
	}
	entry := r.wait("wait", names, limit)
	if entry.Outcome == "timeout" {
		return Received{}, fmt.Errorf("%w: %s", ErrTimeout, strings.Join(names, " or "))
	}
	value, err := signals[slices.Index(names, entry.Name)].decode(entry.Value)
	if err != nil {
		r.reportMistake(fmt.Sprintf("the signal %s does not fit its type: %v", entry.Name, err))
	}
	return Received{entry.Name, value}, nil
}

// describeWait returns the operation's request.
func (r *Run[Tx]) describeWait(names []string, limit fields) fields {
	var members []fields
	for _, name := range names {
		member, err := r.service.describeSignal(r.declared, name)
		if err != nil {
			r.suspend(err.Error())
		}
		members = append(members, member)
	}
	body := fields{}
	if maps.Copy(body, limit); len(members) == 1 {
		maps.Copy(body, members[0])
	} else if len(members) > 1 {
		body["any"] = members
	}
	return fields{"wait": body}
}

// wait takes no names for a sleep, and a nil limit for a wait without one.
func (r *Run[Tx]) wait(kind string, names []string, limit fields) JournalEntry {
	r.beginOperation()
	defer r.mu.Unlock()
	operation := operation{kind, names}
	if r.position == len(r.journal) {
		r.record(operation, r.describeWait(names, limit))
	}
	entry := r.replay(operation)
	if limit == nil && entry.Outcome == "timeout" {
		r.suspend(fmt.Sprintf("at position %d the journal has a timeout, but the code has %v without one", r.position-1, operation))
	}
	r.nowMs.Store(entry.AtMs)
	return entry
}
