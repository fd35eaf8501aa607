package assent

import (
	"fmt"
	"time"
)

// Wait returns the value of the oldest signal of that name which the process has not used, and has no time limit.
func (r *Run[Tx]) Wait[V any](signal Signal[V]) V {
	entry := r.wait("wait", string(signal), "", 0)
	return r.decodeValue[V]("the signal "+entry.Name, entry.Value)
}

// WaitFor is Wait with a timeout. The only error matches ErrTimeout.
func (r *Run[Tx]) WaitFor[V any](signal Signal[V], timeout time.Duration) (value V, err error) {
	entry := r.wait("wait", string(signal), "timeoutMs", timeout.Milliseconds())
	if entry.Outcome == "timeout" {
		return value, fmt.Errorf("%w: %s", ErrTimeout, signal)
	}
	return r.decodeValue[V]("the signal "+entry.Name, entry.Value), nil
}

// Sleep lets that time pass.
func (r *Run[Tx]) Sleep(duration time.Duration) {
	r.wait("sleep", "", "timeoutMs", duration.Milliseconds())
}

// SleepUntil waits until the wall clock has reached the date.
func (r *Run[Tx]) SleepUntil(date time.Time) { r.wait("sleep", "", "untilMs", date.UnixMilli()) }

// wait takes the name and the value of the request's limit. The name is empty if there is none.
func (r *Run[Tx]) wait(kind, name, limit string, limitMs int64) JournalEntry {
	r.beginOperation()
	defer r.mu.Unlock()
	if r.position == len(r.journal) {
		body := fields{}
		if kind == "wait" {
			var err error
			if body, err = r.service.describeSignal(r.declared, name); err != nil {
				r.suspend(err.Error())
			}
		}
		if limit != "" {
			body[limit] = max(limitMs, 1)
		}
		var response struct{ Entry *JournalEntry }
		if r.advance(fields{"wait": body}, &response); response.Entry == nil {
			r.stop(nil)
		}
		r.journal = append(r.journal, *response.Entry)
	}
	entry := r.replay(kind, name)
	if limit == "" && entry.Outcome == "timeout" {
		r.suspend(fmt.Sprintf("at position %d the journal has a timeout, but the code waits for %s without one", r.position-1, name))
	}
	r.nowMs.Store(entry.AtMs)
	return entry
}
