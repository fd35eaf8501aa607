package assent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
)

var (
	errRowLost      = errors.New("assent: the action has succeeded, but this database lacks its guard row")
	errContradicted = errors.New("assent: the call contradicts its guard row, or predates the last one")
)

// delivery is a saga's step that has come from a broker, or by HTTP.
type delivery struct {
	report       Acknowledgement
	key          rowKey
	payload      json.RawMessage
	isBinary     bool // the payload need not be JSON
	hasSucceeded bool // the action of this compensation
	onlyWaited   bool // the step of this compensation has no action, and result was acknowledged
	isFenced     bool // a token that is smaller than the row's refuses the call
	result       json.RawMessage
}

// deliveryFunctions are the application's, for JSON.
type deliveryFunctions[Tx any] struct {
	action     func(ctx context.Context, tx Tx, payload json.RawMessage) (json.RawMessage, error)
	compensate storedCallback[Tx]
	// compensateWait takes a result that another service has acknowledged, which may have further fields.
	compensateWait storedCallback[Tx]
	keepsResult    bool
}

func adaptFunctions[Tx, A, R any](action func(context.Context, Tx, A) (R, error), compensate func(context.Context, Tx, Call[A, R]) error,
	keepsResult bool) deliveryFunctions[Tx] {
	adapted := func(ctx context.Context, tx Tx, payload json.RawMessage) (result json.RawMessage, err error) {
		run := func(ctx context.Context, tx Tx, call Call[A, R]) error {
			value, err := action(ctx, tx, call.Argument)
			if err == nil && keepsResult {
				result, _, err = encodeResult(value, sharedForm)
			}
			return err
		}
		err = decodeCallAs(sharedForm, sharedForm, run)(ctx, tx, payload, nil, false)
		return result, err
	}
	return deliveryFunctions[Tx]{adapted, decodeCallAs(sharedForm, storedForm, compensate), decodeCallAs(sharedForm, sharedForm, compensate), keepsResult}
}

func readDelivery(header http.Header, key rowKey) delivery {
	report := Acknowledgement{XID: readID(header, "Assent-Xid"), Branch: key.branch, Op: header.Get("Assent-Op"),
		Incarnation: header.Get("Assent-Incarnation")}
	return delivery{report: report, key: key, hasSucceeded: header.Get("Assent-Action") == "SUCCESS",
		onlyWaited: header.Get("Assent-Acknowledged") == "true"}
}

// readBody relies on the header, because a payload may have the members of an envelope.
func (d *delivery) readBody(header http.Header, body []byte) error {
	switch form := header.Get("Assent-Body"); form {
	case "payload", "binary":
		d.payload, d.isBinary = body, form == "binary"
		return nil
	case "envelope":
		var envelope struct {
			Payload, Result json.RawMessage
			PayloadBase64   []byte
		}
		err := json.Unmarshal(body, &envelope)
		if d.payload, d.result = envelope.Payload, envelope.Result; envelope.PayloadBase64 != nil {
			d.payload, d.isBinary = envelope.PayloadBase64, true
		}
		return err
	}
	return errors.New("assent: this is no call of a saga or a message: its Assent-Body is not payload, binary or envelope")
}

func (s *Service[Tx]) parseDelivery(header http.Header, body []byte) (d delivery, err error) {
	d = readDelivery(header, rowKey{header.Get("Assent-Guard-Key"), readID(header, "Assent-Branch")})
	d.report.Token, err = strconv.ParseInt(header.Get("Assent-Token"), 10, 64)
	if op := d.report.Op; err != nil || d.key.xid == "" || (op != "action" && op != "compensate") {
		return d, errors.New("assent: the message is no step of a saga: it lacks Assent-Op, -Token or -Guard-Key")
	}
	if namespace := readID(header, "Assent-Namespace"); namespace != s.config.Namespace {
		return d, fmt.Errorf("assent: the step needs a service of the namespace %q", namespace)
	}
	if err = d.readBody(header, body); err == nil && d.isBinary {
		err = errors.New("assent: the payload of a step from a broker must be JSON")
	}
	return d, err
}

// HandleStep runs the action or the compensation of a saga's step that a broker has delivered, at most once, and
// acknowledges it to the cluster. The action declines with an error that matches ErrRefused. Acknowledge the message
// to the broker if HandleStep returns nil, and otherwise have it delivered again.
//
// It verifies no signature, so restrict who may write to the queue.
func HandleStep[Tx, A, R any](ctx context.Context, s *Service[Tx], headers map[string]string, body []byte,
	action func(context.Context, Tx, A) (R, error), compensate func(context.Context, Tx, Call[A, R]) error) error {
	header := makeHeader(headers)
	ctx = continueTrace(ctx, header)
	d, err := s.parseDelivery(header, body)
	if err != nil {
		return err
	}
	if err := s.runDelivery(ctx, &d, adaptFunctions(action, compensate, true)); err != nil {
		return s.reportFailure(ctx, d, err)
	}
	return s.acknowledgeDelivery(ctx, d.report)
}

// acknowledgeDelivery returns nil if another delivery of the message would change nothing.
func (s *Service[Tx]) acknowledgeDelivery(ctx context.Context, report Acknowledgement) error {
	if report.Outcome == "" {
		return nil
	}
	err := s.Acknowledge(ctx, report)
	refusal, ok := errors.AsType[*Error](err)
	if ok && refusal.isFinal && refusal.Code != "UNAUTHENTICATED" && refusal.Code != "FORBIDDEN" {
		s.config.getLogger().ErrorContext(ctx, "assent: a step is not acknowledged", "op", report.Op, "branch", report.Branch, "xid", report.XID, "error", err)
		return nil
	}
	return err
}

// reportFailure returns the failure while the saga waits for this message.
func (s *Service[Tx]) reportFailure(ctx context.Context, d delivery, failure error) error {
	report := d.report // the text of the application's error may contain business data
	report.Outcome, report.Result, report.Error = "error", nil, "the "+report.Op+" has failed; see the consumer's log"
	if err := s.Acknowledge(ctx, report); !hasCode(err, "CONFLICT") && !hasCode(err, "TXN_DECIDED") && !hasCode(err, "TXN_NOT_FOUND") {
		return failure
	}
	s.config.getLogger().ErrorContext(ctx, "assent: a step has failed, and its saga no longer waits", "branch", report.Branch, "xid", report.XID, "error", failure)
	if report.Op != "action" {
		return nil
	}
	// No copy may run later, but one may have committed.
	refuse := func(context.Context, Tx, json.RawMessage) (json.RawMessage, error) { return nil, ErrRefused }
	d.report.Outcome = ""
	if err := s.runDelivery(ctx, &d, deliveryFunctions[Tx]{action: refuse, keepsResult: true}); err != nil || d.report.Outcome != "success" {
		return err
	}
	return s.acknowledgeDelivery(ctx, d.report)
}

// runDelivery leaves the outcome of the report empty if an action is too late.
func (s *Service[Tx]) runDelivery(ctx context.Context, d *delivery, functions deliveryFunctions[Tx]) error {
	table, err := s.locate(ctx)
	if err != nil {
		return err
	}
	if functions.keepsResult && !d.onlyWaited {
		if err := s.checkResultColumn(table); err != nil {
			return err
		}
	}
	plan, run := localPlan{role: roleDelivery, key: d.key, initial: row{-stateDone, d.report.Token}}, (*local[Tx]).runAction
	if d.report.Op != "action" {
		if d.report.Outcome, run = "success", (*local[Tx]).compensateWait; !d.onlyWaited {
			plan.initial.state, run = stateBarred, (*local[Tx]).compensate
		}
	}
	return s.runLocal(ctx, plan, func(ctx context.Context, l *local[Tx]) error {
		if d.isFenced && d.report.Token != 0 && d.report.Token < l.found.token {
			return errContradicted
		}
		return run(l, ctx, d, functions)
	})
}

func (l *local[Tx]) runAction(ctx context.Context, d *delivery, functions deliveryFunctions[Tx]) error {
	running := l.initial
	d.report.Token = max(d.report.Token, l.found.token)
	switch found := l.found; {
	case found.state == stateDone:
		if d.report.Outcome = "success"; !functions.keepsResult {
			return nil
		}
		result, err := l.readResult(ctx)
		d.report.Result = json.RawMessage(result)
		return err
	case found.state == stateRefused && found.token >= running.token:
		d.report.Outcome, d.report.Error = "failure", "the action was refused"
		return nil
	case found.state == stateRefused:
		if err := l.set(ctx, d.key, running); err != nil {
			return err
		}
	case found.state != stateNone:
		return nil
	}
	if _, err := l.exec(ctx, "savepoint assent_guard"); err != nil {
		return err
	}
	result, err := functions.action(ctx, l.tx, d.payload)
	if errors.Is(err, ErrRefused) { // the row keeps a delayed copy from succeeding
		d.report.Outcome, d.report.Error, l.sentRows = "failure", fmt.Sprintf("%.250s", describeError(err)), nil
		if _, err := l.exec(ctx, "rollback to savepoint assent_guard"); err != nil {
			return err
		}
		return l.set(ctx, d.key, row{stateRefused, running.token})
	} else if err != nil {
		return err
	}
	d.report.Outcome, d.report.Result = "success", result
	return l.finish(ctx, stateDone, result)
}

var errNoCompensation = errors.New("assent: the step was given no compensation")

// compensateWait runs the only call of a step that has waited for an acknowledgement. Its row is that of an action.
func (l *local[Tx]) compensateWait(ctx context.Context, d *delivery, functions deliveryFunctions[Tx]) error {
	if functions.compensate == nil {
		return errNoCompensation
	} else if l.found.state != stateNone {
		return nil
	}
	if err := functions.compensateWait(ctx, l.tx, d.payload, d.result, true); err != nil {
		return err
	}
	return l.finish(ctx, stateDone, nil)
}

func (l *local[Tx]) compensate(ctx context.Context, d *delivery, functions deliveryFunctions[Tx]) (err error) {
	token := max(d.report.Token, l.found.token)
	switch found := l.found.state; {
	case found == stateNone && d.hasSucceeded:
		return errRowLost
	case found == stateRefused:
		return l.set(ctx, d.key, row{stateBarred, token})
	case found == stateConfirmed:
		return errContradicted
	case found != stateDone:
		return nil
	case functions.compensate == nil:
		return errNoCompensation
	}
	var result []byte
	if functions.keepsResult {
		result, err = l.readResult(ctx)
	}
	if err == nil {
		err = l.set(ctx, d.key, row{-stateCompensated, token})
	}
	if err == nil {
		err = functions.compensate(ctx, l.tx, d.payload, result, true)
	}
	if err != nil {
		return err
	}
	return l.finish(ctx, stateCompensated, nil)
}
