package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"net/http"
	"strings"
	"sync"
	"time"

	"assent"
)

type action struct {
	Do         string     `json:"do,omitempty"`
	ID         string     `json:"id,omitempty"`
	URL        string     `json:"url,omitempty"`
	SQL        string     `json:"sql,omitempty"`
	Send       string     `json:"send,omitempty"`
	Hook       string     `json:"hook,omitempty"`
	UndoSend   string     `json:"undoSend,omitempty"`
	Revocation bool       `json:"revocation,omitempty"`
	Unkeyed    bool       `json:"unkeyed,omitempty"`
	Outside    bool       `json:"outside,omitempty"`
	Key        string     `json:"key,omitempty"`
	Fail       bool       `json:"fail,omitempty"`
	Refuse     bool       `json:"refuse,omitempty"`
	Ask        string     `json:"ask,omitempty"`
	AskUndo    string     `json:"askUndo,omitempty"`
	Catch      bool       `json:"catch,omitempty"`
	Await      *bool      `json:"await,omitempty"`
	Actions    []action   `json:"actions,omitempty"`
	Steps      []sagaStep `json:"steps,omitempty"`
	command
}

type note struct {
	ID string `json:"id"`
}

type sagaStep struct {
	URL     string `json:"url"`
	Payload action `json:"payload"`
}

type request struct {
	command
	ID, Body, Key, Do                          string
	TimeoutMs, DeadlineMs, KeepSeconds, WaitMs int64
	Actions                                    []action
	Headers                                    map[string]string
}

type shop[Tx any] struct {
	adapter[Tx]
	service      *assent.Service[Tx]
	listed       *http.Client
	callRPC      rpc
	seenKeys     sync.Map
	book         func(context.Context, action) (string, error)
	hold, charge func(context.Context, action) (struct{}, error)
	note         func(context.Context, note) (struct{}, error)
	script       *assent.Process[Tx, script, []string]
}

var errToldToFail = errors.New("the step was told to fail")

// refusal matches assent.ErrRefused, and has no other text than its own.
type refusal string

func (r refusal) Error() string        { return string(r) }
func (r refusal) Is(target error) bool { return target == assent.ErrRefused }

func send(ctx context.Context, client *http.Client, method, url, body string, keys ...string) error {
	outgoing := must(http.NewRequestWithContext(ctx, method, url, strings.NewReader(body)))
	outgoing.Header.Set("Content-Type", "application/json")
	if key := strings.Join(keys, ""); key != "" {
		outgoing.Header.Set("Idempotency-Key", key)
	}
	response, err := client.Do(outgoing)
	if err != nil {
		return err
	}
	if response.Body.Close(); response.StatusCode != http.StatusOK {
		return errors.New(response.Status)
	}
	return nil
}

func (s *shop[Tx]) sendEvent(ctx context.Context, tx Tx, url string, a action, event string) error {
	var options []assent.SendOption
	if !a.Unkeyed {
		options = append(options, assent.Key("journal"))
	}
	if a.Revocation {
		options = append(options, assent.Revocation())
	}
	return s.service.Send(ctx, tx, url, map[string]string{"id": a.ID, "event": event}, options...)
}

func (s *shop[Tx]) record(ctx context.Context, tx Tx, a action, event string) error {
	statement := "insert into journal (id, event) values (?, ?)"
	if s.db.Dialect() == assent.PostgreSQL {
		statement = "insert into journal (id, event) values ($1, $2)"
	}
	_, err := s.db.Unwrap(tx).Run(ctx, assent.Statement{SQL: statement, Args: []any{a.ID, event}})
	if err == nil && a.Send != "" {
		err = s.sendEvent(ctx, tx, a.Send, a, event)
	}
	if err == nil && a.Hook != "" {
		err = send(ctx, http.DefaultClient, http.MethodGet, a.Hook, "")
	}
	return err
}

func (s *shop[Tx]) recordCallback(ctx context.Context, tx Tx, a action, event string) error {
	a.Send = cmp.Or(a.UndoSend, a.Send)
	if err := s.record(ctx, tx, a, event); err != nil || event == "confirm" {
		return err
	}
	return s.ask(ctx, a.AskUndo)
}

// ask stands for a request to a payment provider.
func (s *shop[Tx]) ask(ctx context.Context, url string) error {
	if url == "" {
		return nil
	}
	err := send(ctx, http.DefaultClient, http.MethodGet, url+"?stepId="+s.service.StepID(ctx), "")
	if err != nil && strings.HasPrefix(err.Error(), "409") {
		return refusal("the provider has refused")
	}
	return err
}

func (s *shop[Tx]) makeStep(event string) func(context.Context, Tx, action) (struct{}, error) {
	return func(ctx context.Context, tx Tx, a action) (struct{}, error) {
		err := s.record(ctx, tx, a, event)
		if err == nil {
			err = s.ask(ctx, a.Ask)
		}
		if err == nil && a.Refuse {
			err = refusal("the step was told to refuse")
		} else if err == nil && a.Fail {
			err = errToldToFail
		}
		return struct{}{}, err
	}
}

// makeAction is makeStep for a message or a saga's action, whose failure is a refusal.
func (s *shop[Tx]) makeAction(event string) func(context.Context, Tx, action) (struct{}, error) {
	return func(ctx context.Context, tx Tx, a action) (struct{}, error) {
		_, err := s.makeStep(event)(ctx, tx, a)
		if err == errToldToFail {
			err = fmt.Errorf("%w: %w", err, assent.ErrRefused)
		}
		return struct{}{}, err
	}
}

func (s *shop[Tx]) makeCallback(event string) func(context.Context, Tx, assent.Call[action, struct{}]) error {
	return func(ctx context.Context, tx Tx, call assent.Call[action, struct{}]) error {
		return s.recordCallback(ctx, tx, call.Argument, event)
	}
}

func (s *shop[Tx]) declareSteps() {
	s.book = assent.Saga(s.service, "book", func(ctx context.Context, tx Tx, a action) (string, error) {
		_, err := s.makeStep("book")(ctx, tx, a)
		return strings.ToUpper(a.ID), err
	}, func(ctx context.Context, tx Tx, call assent.Call[action, string]) error {
		return s.recordCallback(ctx, tx, call.Argument, "unbook:"+call.Result)
	}, assent.FormerNames("reserve"))
	s.hold = assent.TCC(s.service, "hold", s.makeStep("hold"), s.makeCallback("confirm"), s.makeCallback("cancel"))
	s.charge = assent.Saga(s.service, "charge", s.makeStep("charge"), func(ctx context.Context, tx Tx, call assent.Call[action, struct{}]) error {
		return s.recordCallback(ctx, tx, call.Argument, fmt.Sprint("refund:", call.HasCommitted))
	}, assent.AlwaysCompensate())
	s.note = assent.Saga(s.service, "note", func(ctx context.Context, tx Tx, n note) (struct{}, error) {
		return struct{}{}, s.record(ctx, tx, action{ID: n.ID}, "note")
	}, func(ctx context.Context, tx Tx, call assent.Call[note, struct{}]) error {
		return s.record(ctx, tx, action{ID: call.Argument.ID}, "unnote")
	})
}

func (s *shop[Tx]) call(ctx context.Context, a action) error {
	body := map[string]any{"actions": a.Actions}
	if a.Key != "" {
		body["key"] = a.Key
	}
	if a.Outside {
		ctx = assent.Outside(ctx)
	}
	post := func() error {
		return send(ctx, s.listed, http.MethodPost, a.URL, string(must(json.Marshal(body))), a.Key)
	}
	if a.Await == nil || *a.Await {
		return post()
	}
	go func() { _ = post() }()
	return send(ctx, http.DefaultClient, http.MethodGet, a.Hook, "")
}

func (s *shop[Tx]) startSaga(ctx context.Context, tx Tx, steps []sagaStep) error {
	var plan assent.Plan
	for _, step := range steps {
		plan.Steps = append(plan.Steps, assent.PlanStep{ActionURL: step.URL, CompensateURL: step.URL, Payload: step.Payload})
	}
	_, err := s.service.Start(ctx, tx, plan)
	return err
}

func (s *shop[Tx]) runUndone(ctx context.Context, tx Tx, actions []action) error {
	var failure error
	undo := errors.New("the savepoint is rolled back")
	err := s.nest(ctx, tx, func(nested Tx) error {
		failure = s.runActions(ctx, nested, actions)
		return undo
	})
	if !errors.Is(err, undo) {
		return err
	}
	return failure
}

func (s *shop[Tx]) runActions(ctx context.Context, tx Tx, actions []action) error {
	for _, a := range actions {
		var err error
		switch a.Do {
		case "book":
			_, err = s.book(ctx, a)
		case "hold":
			_, err = s.hold(ctx, a)
		case "charge":
			_, err = s.charge(ctx, a)
		case "note":
			_, err = s.note(ctx, note{a.ID})
		case "call":
			err = s.call(ctx, a)
		case "rpc":
			err = s.callRPC(ctx, string(must(json.Marshal(a.Actions))))
		case "saga":
			err = s.startSaga(ctx, tx, a.Steps)
		case "savepoint":
			err = s.runUndone(ctx, tx, a.Actions)
		case "commit":
			err = s.commit(ctx, tx)
		case "send":
			err = s.sendEvent(ctx, tx, a.URL, a, "order")
		case "hook":
			err = send(ctx, s.listed, http.MethodGet, a.URL, "")
		case "sql":
			_, err = s.db.Unwrap(tx).Run(ctx, assent.Statement{SQL: a.SQL})
		case "process-start", "process-signal", "process-cancel":
			err = s.runCommand(ctx, strings.TrimPrefix(a.Do, "process-"), a.command)
		case "refuse":
			err = assent.ErrRefused
		default:
			err = errors.New("the action fails")
		}
		if err != nil && !a.Catch {
			return err
		}
	}
	return nil
}

func (s *shop[Tx]) recordAndRun(ctx context.Context, tx Tx, r request, event string) error {
	if err := s.record(ctx, tx, action{ID: r.ID}, event); err != nil {
		return err
	}
	return s.runActions(ctx, tx, r.Actions)
}

func (s *shop[Tx]) order(ctx context.Context, r request) map[string]string {
	var options []assent.TransactionOption
	if r.TimeoutMs > 0 {
		options = append(options, assent.Timeout(time.Duration(r.TimeoutMs)*time.Millisecond))
	}
	if r.DeadlineMs > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, toDuration(r.DeadlineMs))
		defer cancel()
	}
	response := map[string]string{"outcome": "committed"}
	err := s.service.Transaction(ctx, func(ctx context.Context, tx Tx) error {
		response["xid"] = assent.XID(ctx)
		return s.recordAndRun(ctx, tx, r, "order")
	}, options...)
	if failure, ok := errors.AsType[*assent.OutcomeError](err); ok {
		response["xid"] = failure.XID
	}
	if err != nil {
		log.Print(err)
		if response["outcome"] = "unknown"; errors.Is(err, assent.ErrRolledBack) {
			response["outcome"] = "rolled back"
		}
	}
	return response
}

func (s *shop[Tx]) handleStep(ctx context.Context, r request) error {
	return assent.HandleStep(ctx, s.service, r.Headers, []byte(r.Body), func(ctx context.Context, tx Tx, a action) (string, error) {
		_, err := s.makeAction("action")(ctx, tx, a)
		return "done", err
	}, func(ctx context.Context, tx Tx, call assent.Call[action, string]) error {
		return s.record(ctx, tx, call.Argument, "compensation")
	})
}

func (s *shop[Tx]) makeReceiver() http.Handler {
	return assent.Receive(s.service, s.makeAction("received"), s.makeCallback("unreceived"))
}

func (s *shop[Tx]) work(ctx context.Context, r request) error {
	if _, isSeen := s.seenKeys.LoadOrStore(r.Key, true); isSeen && r.Key != "" {
		return nil
	}
	var noTx Tx
	return s.runActions(ctx, noTx, r.Actions)
}

func (s *shop[Tx]) serveRPC(ctx context.Context, actions string) error {
	var r request
	if err := json.Unmarshal([]byte(actions), &r.Actions); err != nil {
		return err
	}
	return s.work(ctx, r)
}

func encodeResponse(value any, err error) (int, string) {
	if err != nil {
		return http.StatusInternalServerError, err.Error()
	}
	return http.StatusOK, string(must(json.Marshal(value)))
}

// serveRoute leaves the body of a success empty where it can, so that the router writes the default status.
func (s *shop[Tx]) serveRoute(r *http.Request) (int, string) {
	var body request
	var err error
	_ = json.NewDecoder(r.Body).Decode(&body)
	ctx, failure := r.Context(), http.StatusInternalServerError
	switch r.URL.Path {
	case "/order":
		return http.StatusOK, string(must(json.Marshal(s.order(ctx, body))))
	case "/process":
		status, response := s.serveProcess(ctx, body)
		return status, string(must(json.Marshal(response)))
	case "/processes":
		return encodeResponse(s.listProcesses(r))
	case "/check-processes":
		return encodeResponse(s.checkProcesses(ctx))
	case "/work", "/work-twice":
		err, failure = s.work(ctx, body), http.StatusUnprocessableEntity
	case "/consume":
		err = s.service.Consume(ctx, "journal", body.Headers, func(ctx context.Context, tx Tx) error {
			return s.recordAndRun(ctx, tx, body, "consumed")
		}, assent.KeepFor(time.Duration(body.KeepSeconds)*time.Second))
	case "/handle":
		err = s.handleStep(ctx, body)
	}
	if err != nil {
		log.Print(err)
		return failure, err.Error()
	}
	return http.StatusOK, ""
}
