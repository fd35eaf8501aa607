package main

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"os"
	"strings"
	"time"

	"assent"
)

type script struct {
	ID          string         `json:"id"`
	Script      []operation    `json:"script"`
	UndoActions []action       `json:"undoActions,omitempty"`
	Retired     assent.Removed `json:"retired,omitzero"`
}

type operation struct {
	Op          string      `json:"op"`
	Name        string      `json:"name,omitempty"`
	Actions     []action    `json:"actions,omitempty"`
	Action      action      `json:"action,omitzero"`
	Result      string      `json:"result,omitempty"`
	ResultBytes int         `json:"resultBytes,omitempty"`
	Names       []string    `json:"names,omitempty"`
	Script      []operation `json:"script,omitempty"`
	Cancellable *bool       `json:"cancellable,omitempty"`
	RetryMs     *int64      `json:"retryMs,omitempty"`
	TimeoutMs   *int64      `json:"timeoutMs,omitempty"`
	Ms          int64       `json:"ms,omitempty"`
	UntilMs     int64       `json:"untilMs,omitempty"`
	Catch       bool        `json:"catch,omitempty"`
	Swallow     bool        `json:"swallow,omitempty"`
}

// command is the body of /process, and part of an action.
type command struct {
	XID         string  `json:"xid,omitempty"`
	Input       *script `json:"input,omitempty"`
	Name        string  `json:"name,omitempty"`
	Value       string  `json:"value,omitempty"`
	SignalID    string  `json:"signalId,omitempty"`
	BusinessKey string  `json:"businessKey,omitempty"`
	TakeSteps   bool    `json:"takeSteps,omitempty"`
}

const (
	paid     assent.Signal[string] = "paid"
	approval assent.Signal[string] = "approval"
	nudge    assent.Signal[string] = "nudge"
)

func toDuration(ms int64) time.Duration { return time.Duration(ms) * time.Millisecond }

func (s *shop[Tx]) declareProcess() {
	s.script = s.service.Process("script", func(run *assent.Run[Tx], input script) ([]string, error) {
		return s.runScript(run, input.ID, input.Script)
	}, assent.Version(1))
	s.script.Accept(approval, nil).AcceptHarmless(nudge).Accept(paid, func(ctx context.Context, tx Tx, input script, value string) error {
		return s.record(ctx, tx, action{ID: input.ID}, "refund:"+value)
	}).OnUndo(func(ctx context.Context, tx Tx, input script) error {
		return s.recordAndRun(ctx, tx, request{ID: input.ID, Actions: input.UndoActions}, "unstart")
	})
}

func (s *shop[Tx]) runScript(run *assent.Run[Tx], id string, operations []operation) ([]string, error) {
	texts := []string{}
	var rest []operation
	defer func() { // nothing can catch a stop, but a deferred function can try to go on
		if len(rest) > 0 {
			_, _ = s.runScript(run, id, rest)
		}
	}()
	for i, o := range operations {
		if o.Swallow {
			rest = operations[i+1:]
		}
		text, err := s.runOperation(run, id, o)
		rest = nil
		_, hasFailed := errors.AsType[*assent.CallError](err)
		switch {
		case err == nil:
		case o.Swallow:
			text = "swallowed"
		case o.Catch && hasFailed:
			text = "failed"
		case o.Catch && errors.Is(err, assent.ErrTimeout):
			text = "timeout"
		default:
			return nil, err
		}
		texts = append(texts, text)
	}
	return texts, nil
}

func (s *shop[Tx]) runOperation(run *assent.Run[Tx], id string, o operation) (string, error) {
	switch {
	case o.Op == "call":
		return s.runCall(run, id, o)
	case o.Op == "step":
		return s.runStep(run, o)
	case o.Op == "refuse":
		return "", refusal("the process was told to refuse")
	case o.Op == "wait" && o.TimeoutMs != nil:
		return run.WaitFor(assent.Signal[string](o.Name), toDuration(*o.TimeoutMs))
	case o.Op == "wait" && o.UntilMs != 0:
		return run.WaitUntil(assent.Signal[string](o.Name), time.UnixMilli(o.UntilMs))
	case o.Op == "wait":
		return run.Wait(assent.Signal[string](o.Name)), nil
	case o.Op == "waitAny":
		return waitAny(run, o)
	case o.Op == "commit" && o.Cancellable != nil && !*o.Cancellable:
		run.CommitIrrevocably()
		return "committed", nil
	case o.Op == "commit":
		run.Commit()
		return "committed", nil
	case o.Op == "restart":
		return "", run.Restart(script{ID: id, Script: o.Script})
	case o.Op == "sleep" && o.UntilMs != 0:
		run.SleepUntil(time.UnixMilli(o.UntilMs))
	case o.Op == "sleep":
		run.Sleep(toDuration(o.Ms))
	default:
		return "", errors.New("the process was told to throw")
	}
	return "slept", nil
}

func waitAny[Tx any](run *assent.Run[Tx], o operation) (text string, err error) {
	var signals []assent.AnySignal
	for _, name := range o.Names {
		signals = append(signals, assent.Signal[string](name))
	}
	var received assent.Received
	switch {
	case o.TimeoutMs != nil:
		received, err = run.WaitAnyFor(toDuration(*o.TimeoutMs), signals...)
	case o.UntilMs != 0:
		received, err = run.WaitAnyUntil(time.UnixMilli(o.UntilMs), signals...)
	default:
		received = run.WaitAny(signals...)
	}
	for _, name := range o.Names {
		if signal := assent.Signal[string](name); received.Is(signal) {
			text = name + ":" + received.Get(signal)
		}
	}
	return text, err
}

func (o operation) listOptions() (options []assent.TransactionOption) {
	if o.RetryMs != nil {
		options = append(options, assent.RetryFor(toDuration(*o.RetryMs)))
	}
	if o.TimeoutMs != nil {
		options = append(options, assent.Timeout(toDuration(*o.TimeoutMs)))
	}
	return options
}

func (s *shop[Tx]) runCall(run *assent.Run[Tx], id string, o operation) (string, error) {
	if o.Name == "first" && os.Getenv("CHANGED_CODE") == "1" {
		o.Name = "second"
	}
	return run.Call(o.Name, func(ctx context.Context, tx Tx, r request) (string, error) {
		return cmp.Or(strings.Repeat("x", o.ResultBytes), o.Result, "done:"+o.Name), s.recordAndRun(ctx, tx, r, "call:"+o.Name)
	}, request{ID: id, Actions: o.Actions}, o.listOptions()...)
}

func (s *shop[Tx]) runStep(run *assent.Run[Tx], o operation) (string, error) {
	step := s.charge
	switch o.Action.Do {
	case "book":
		return run.Step(o.Name, s.book, o.Action, o.listOptions()...)
	case "hold":
		step = s.hold
	}
	_, err := run.Step(o.Name, step, o.Action, o.listOptions()...)
	return "stepped", err
}

func (s *shop[Tx]) runCommand(ctx context.Context, verb string, c command) error {
	switch verb {
	case "start":
		process := s.script.WithBusinessKey(c.BusinessKey)
		if c.TakeSteps {
			process = process.TakeSteps()
		}
		return process.Start(ctx, c.XID, *c.Input)
	case "signal":
		return s.script.Signal(ctx, c.XID, assent.Signal[string](c.Name), c.Value, assent.SignalID(c.SignalID))
	}
	return s.script.Cancel(ctx, c.XID, "the process was told to cancel")
}

func (s *shop[Tx]) serveProcess(ctx context.Context, r request) (status int, response map[string]any) {
	var err error
	if response = map[string]any{}; r.Do == "status" {
		var state assent.ProcessState[[]string]
		state, err = s.script.Status(ctx, r.XID, toDuration(r.WaitMs))
		response = map[string]any{"status": state.Status, "result": state.Result, "position": len(state.Journal)}
	} else {
		err = s.runCommand(ctx, r.Do, r.command)
	}
	if err != nil {
		return http.StatusUnprocessableEntity, map[string]any{"error": err.Error()}
	}
	return http.StatusOK, response
}

func (s *shop[Tx]) listProcesses(r *http.Request) ([]string, error) {
	filter := assent.ProcessFilter{BusinessKey: r.FormValue("businessKey"), Statuses: strings.Split(r.FormValue("status"), ",")}
	if name := r.FormValue("signal"); name != "" {
		filter.WaitingFor = assent.Signal[string](name)
	}
	ids := []string{}
	for listed, err := range s.script.List(r.Context(), filter) {
		if err != nil {
			return nil, err
		}
		ids = append(ids, listed.ID)
	}
	return ids, nil
}

func (s *shop[Tx]) checkProcesses(ctx context.Context) ([]map[string]string, error) {
	mismatches, err := s.script.Check(ctx)
	listed := []map[string]string{}
	for _, mismatch := range mismatches {
		listed = append(listed, map[string]string{"id": mismatch.ID, "message": mismatch.Message})
	}
	return listed, err
}
