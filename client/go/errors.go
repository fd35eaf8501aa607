package assent

import (
	"errors"
	"fmt"
)

var (
	// ErrRolledBack reports that a transaction has not committed and never will, so it may be repeated.
	ErrRolledBack = errors.New("assent: the transaction is rolled back")
	// ErrUnknown reports that a transaction or request may have taken effect, or that a transaction has committed
	// although its steps may not. Do not simply repeat it.
	ErrUnknown = errors.New("assent: the outcome is unknown")
	// ErrNoTransaction reports a step that was called without the context of a transaction or a joined request.
	ErrNoTransaction = errors.New("assent: a step needs the context of Transaction or of a joined request")
	// ErrRefused is what the action of HandleStep or Receive returns, or wraps, to decline its step.
	// A call of a process declines in the same way, also through one of its steps, and the function of a process
	// returns it to undo that process.
	ErrRefused = errors.New("refused")
	// ErrTimeout reports that a process has waited in vain.
	ErrTimeout = errors.New("assent: the signal has not arrived in time")

	errClosed = errors.New("the service is closed")
)

// Error is a refusal by the cluster. The manual lists the codes.
type Error struct {
	Code    string `json:"code"`
	Message string `json:"message"`
	// Retryable reports that the request may succeed later. If the error also matches ErrUnknown, only the same
	// request may be repeated, such as an acknowledgement or a saga with the same XID.
	Retryable bool `json:"retryable"`
	isFinal   bool // the client does not repeat the request
}

func (e *Error) Error() string { return fmt.Sprintf("assent: %s: %s", e.Code, e.Message) }

func hasCode(err error, code string) bool {
	refusal, ok := errors.AsType[*Error](err)
	return ok && refusal.Code == code
}

// OutcomeError matches its cause, and either ErrRolledBack or ErrUnknown. The outcome of the cause, such as that of
// a single request, does not show through.
type OutcomeError struct {
	// XID is that of the transaction, if the error concerns one.
	XID            string
	outcome, cause error
}

func (e *OutcomeError) Error() string {
	if e.outcome == ErrUnknown && e.XID != "" {
		return fmt.Sprintf("%v: %s: %v", e.outcome, e.XID, e.cause)
	}
	return fmt.Sprintf("%v: %v", e.outcome, e.cause)
}

func (e *OutcomeError) As(target any) bool { return errors.As(e.cause, target) }

func (e *OutcomeError) Is(target error) bool {
	if target == ErrRolledBack || target == ErrUnknown {
		return target == e.outcome
	}
	return errors.Is(e.cause, target)
}

// rolledBackError is the cause of a commit that has certainly failed.
type rolledBackError struct{ error }

func (e rolledBackError) Unwrap() error        { return e.error }
func (e rolledBackError) Is(target error) bool { return target == ErrRolledBack }
