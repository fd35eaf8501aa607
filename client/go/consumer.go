package assent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
)

func makeHeader(headers map[string]string) http.Header {
	header := http.Header{}
	for name, value := range headers {
		header.Set(name, value)
	}
	return header
}

// Consume runs work in one transaction with the record that consumer has handled a broker's message, unless that
// record exists. Acknowledge the message to the broker if it returns nil. Give each handler a constant name of its
// own.
func (s *Service[Tx]) Consume(ctx context.Context, consumer string, headers map[string]string, work func(context.Context, Tx) error) error {
	header := makeHeader(headers)
	key := rowKey{header.Get("Assent-Message-Id"), "consumer:" + consumer}
	if key.xid == "" {
		key.xid = header.Get("Id")
	}
	if !isName(key.xid) || !isName(key.branch) {
		return errors.New("assent: the message needs the header Assent-Message-Id or id, which reveals a repetition, " +
			"with at most 128 bytes; the consumer's name may have 119")
	}
	if _, err := s.locate(ctx); err != nil {
		return err
	}
	return s.runLocal(ctx, func(ctx context.Context, l *local[Tx]) error {
		if found, err := l.put(ctx, key, row{state: -stateDone}); err != nil || found.state != stateNone {
			return err
		}
		if err := work(ctx, l.tx); err != nil {
			return err
		}
		return l.finish(ctx, key, stateDone)
	})
}

// delivery is a saga's step that has come from a broker.
type delivery struct {
	report       Acknowledgement
	key          rowKey
	payload      json.RawMessage
	hasSucceeded bool // the action of this compensation
	onlyWaited   bool // the step of this compensation has no action, and result was acknowledged
	result       json.RawMessage
}

func (s *Service[Tx]) parseDelivery(header http.Header, body []byte) (d delivery, err error) {
	op, form := header.Get("Assent-Op"), header.Get("Assent-Body")
	d.report = Acknowledgement{XID: readID(header, "Assent-Xid"), Branch: readID(header, "Assent-Branch"), Op: op,
		Incarnation: header.Get("Assent-Incarnation")}
	d.key, d.payload = rowKey{header.Get("Assent-Guard-Key"), d.report.Branch}, body
	d.hasSucceeded = header.Get("Assent-Action") == "SUCCESS"
	d.onlyWaited = header.Get("Assent-Acknowledged") == "true"
	d.report.Token, err = strconv.ParseInt(header.Get("Assent-Token"), 10, 64)
	if err != nil || d.key.xid == "" || (op != "action" && op != "compensate") || (form != "payload" && form != "envelope") {
		return d, errors.New("assent: the message is no step of a saga: it lacks Assent-Op, -Body, -Token or -Guard-Key")
	}
	if namespace := readID(header, "Assent-Namespace"); namespace != s.config.Namespace {
		return d, fmt.Errorf("assent: the step needs a service of the namespace %q", namespace)
	}
	if form == "envelope" {
		var envelope struct{ Payload, Result json.RawMessage }
		err = json.Unmarshal(body, &envelope)
		d.payload, d.result = envelope.Payload, envelope.Result
	}
	return d, err
}

// HandleStep runs the action or the compensation of a saga's step that a broker has delivered, at most once, and
// acknowledges it to the cluster. The action declines with an error that matches ErrRefused. Acknowledge the message
// to the broker if HandleStep returns nil, and otherwise have it delivered again.
func HandleStep[Tx, A, R any](ctx context.Context, s *Service[Tx], headers map[string]string, body []byte,
	action func(context.Context, Tx, A) (R, error), compensate func(context.Context, Tx, Call[A, R]) error) error {
	d, err := s.parseDelivery(makeHeader(headers), body)
	if err != nil {
		return err
	}
	if _, err = s.locate(ctx); err == nil && d.report.Op == "action" {
		err = s.runAction(ctx, &d, func(ctx context.Context, tx Tx) (result json.RawMessage, err error) {
			run := func(ctx context.Context, tx Tx, call Call[A, R]) error {
				value, err := action(ctx, tx, call.Argument)
				if err == nil {
					result, _, err = encodeResult(value)
				}
				return err
			}
			err = decodeCall(run)(ctx, tx, d.payload, nil, false)
			return result, err
		})
	} else if err == nil {
		err = s.runCompensation(ctx, &d, decodeCall(compensate))
	}
	if err != nil {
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
		s.config.Log.Printf("assent: the %s of branch %q of %q is not acknowledged: %v", report.Op, report.Branch, report.XID, err)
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
	s.config.Log.Printf("assent: branch %q of %q has failed, and its saga no longer waits: %v", report.Branch, report.XID, failure)
	if report.Op != "action" {
		return nil
	}
	// No copy may run later, but one may have committed.
	refuse := func(context.Context, Tx) (json.RawMessage, error) { return nil, ErrRefused }
	d.report.Outcome = ""
	if err := s.runAction(ctx, &d, refuse); err != nil || d.report.Outcome != "success" {
		return err
	}
	return s.acknowledgeDelivery(ctx, d.report)
}

func (l *local[Tx]) readResult(ctx context.Context, key rowKey) (json.RawMessage, error) {
	var text *string
	if _, err := l.readRow(ctx, []any{&text}, "select result from assent_branch"+whereKey, key.xid, key.branch); err != nil || text == nil {
		return nil, explainResultColumn(err)
	}
	return json.RawMessage(*text), nil
}

func explainResultColumn(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w; if the column is missing, run: alter table assent_branch add column result text", err)
}

// runAction leaves the outcome of the report empty if the action is too late.
func (s *Service[Tx]) runAction(ctx context.Context, d *delivery, action func(context.Context, Tx) (json.RawMessage, error)) error {
	return s.runLocal(ctx, func(ctx context.Context, l *local[Tx]) error {
		running := row{-stateDone, d.report.Token}
		found, err := l.put(ctx, d.key, running)
		d.report.Token = max(d.report.Token, found.token)
		switch {
		case err != nil:
			return err
		case found.state == stateDone:
			result, err := l.readResult(ctx, d.key)
			d.report.Outcome, d.report.Result = "success", result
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
		result, err := action(ctx, l.tx)
		if errors.Is(err, ErrRefused) { // the row keeps a delayed copy from succeeding
			d.report.Outcome, d.report.Error, l.sentRows = "failure", fmt.Sprintf("%.250s", err.Error()), nil
			if _, err := l.exec(ctx, "rollback to savepoint assent_guard"); err != nil {
				return err
			}
			return l.set(ctx, d.key, row{stateRefused, running.token})
		} else if err != nil {
			return err
		}
		d.report.Outcome, d.report.Result = "success", result
		if _, err := l.exec(ctx, "update assent_branch set result = ?"+whereKey, string(result), d.key.xid, d.key.branch); err != nil {
			return explainResultColumn(err)
		}
		return l.finish(ctx, d.key, stateDone)
	})
}

// compensateWait runs the only call of a step that has waited for an acknowledgement. Its row is that of an action.
func (l *local[Tx]) compensateWait(ctx context.Context, d *delivery, compensate storedCallback[Tx]) error {
	if compensate == nil {
		return errors.New("assent: HandleStep has no compensation")
	}
	if found, err := l.put(ctx, d.key, row{-stateDone, d.report.Token}); err != nil || found.state != stateNone {
		return err
	}
	if err := compensate(ctx, l.tx, d.payload, d.result, true); err != nil {
		return err
	}
	return l.finish(ctx, d.key, stateDone)
}

func (s *Service[Tx]) runCompensation(ctx context.Context, d *delivery, compensate storedCallback[Tx]) error {
	d.report.Outcome = "success"
	return s.runLocal(ctx, func(ctx context.Context, l *local[Tx]) error {
		if d.onlyWaited {
			return l.compensateWait(ctx, d, compensate)
		}
		found, err := l.put(ctx, d.key, row{stateBarred, d.report.Token})
		switch {
		case err != nil:
			return err
		case found.state == stateNone && d.hasSucceeded:
			return errors.New("assent: the action has succeeded, but this database lacks its guard row")
		case found.state == stateRefused:
			return l.set(ctx, d.key, row{stateBarred, d.report.Token})
		case found.state != stateDone:
			return nil
		case compensate == nil:
			return errors.New("assent: HandleStep has no compensation")
		}
		result, err := l.readResult(ctx, d.key)
		if err == nil {
			err = l.set(ctx, d.key, row{-stateCompensated, d.report.Token})
		}
		if err == nil {
			err = compensate(ctx, l.tx, d.payload, result, true)
		}
		if err != nil {
			return err
		}
		return l.finish(ctx, d.key, stateCompensated)
	})
}
