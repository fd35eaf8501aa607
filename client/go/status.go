package assent

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"net/url"
	"slices"
	"strings"
	"time"
)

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

// Operation is a call, a wait, a sleep, a commit or a restart.
type Operation struct {
	Kind, Name string
	UntilMs    int64 // the deadline of an open wait or sleep, in Unix time
}

// JournalEntry is an operation that has ended.
type JournalEntry struct {
	Kind, Name string
	Outcome    string // result, failure, signal, timeout or done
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

// ProcessFilter selects processes. An empty field selects all.
type ProcessFilter struct {
	BusinessKey string
	Statuses    []string
	WaitingFor  AnySignal
}

// ListedProcess is a process that List has found.
type ListedProcess struct {
	ID                  string `json:"xid"`
	Status, BusinessKey string
}

// List iterates over the processes of this declaration that the cluster still has, oldest first. It reads them page by
// page, and ends after an error.
func (p *Process[Tx, I, R]) List(ctx context.Context, filter ProcessFilter) iter.Seq2[ListedProcess, error] {
	signal := ""
	if filter.WaitingFor != nil {
		signal = filter.WaitingFor.getName()
	}
	return func(yield func(ListedProcess, error) bool) {
		for after := ""; ; {
			var page struct {
				Transactions []ListedProcess
				Next         string
			}
			query := encodeForm("process", p.declared.name, "order", "oldest", "archive", "false", "limit", "200", "businessKey", filter.BusinessKey,
				"status", strings.Join(filter.Statuses, ","), "signal", signal, "after", after)
			if err := p.service.readStatus(ctx, "/transactions?"+strings.ReplaceAll(query, "+", "%20"), 0, &page); err != nil {
				yield(ListedProcess{}, err)
				return
			}
			for _, listed := range page.Transactions {
				if !yield(listed, nil) {
					return
				}
			}
			if after = page.Next; after == "" {
				return
			}
		}
	}
}
