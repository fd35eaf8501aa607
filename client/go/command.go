package assent

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"
)

// WithTx returns a Process whose Start, Signal and Cancel take effect if and only if tx commits. The context of one of
// the library's transactions does the same, so only a transaction that the application has begun needs it.
func (p *Process[Tx, I, R]) WithTx(tx Tx) *Process[Tx, I, R] {
	changed := *p
	changed.tx = &tx
	return &changed
}

// WithBusinessKey returns a Process whose Start sets the text by which operators and List find the process.
func (p *Process[Tx, I, R]) WithBusinessKey(key string) *Process[Tx, I, R] {
	changed := *p
	changed.businessKey = key
	return &changed
}

// TakeSteps returns a Process whose Start passes the steps of its transaction, in all services, to the process. They are
// then confirmed or compensated with it, as if that transaction were its first call. The start must be the only such one
// in a transaction of Service.Transaction or Service.Consume.
func (p *Process[Tx, I, R]) TakeSteps() *Process[Tx, I, R] {
	changed := *p
	changed.takesSteps = true
	return &changed
}

// Start begins the process with that id, which has up to 120 bytes. A repetition with the same input changes
// nothing. Another input, or an id whose process was undone, gets the code EXISTS; within a transaction, that start is
// parked instead.
func (p *Process[Tx, I, R]) Start(ctx context.Context, id string, input I) error {
	s := p.service
	stored, err := encodeProcessValue("the input of the process "+p.declared.name, input)
	if err == nil {
		err = s.checkCallbacks(ctx)
	}
	if err != nil {
		return err
	}
	accepted, signals := s.listSignals(p.declared), []fields{}
	for _, name := range slices.Sorted(maps.Keys(accepted)) {
		if signal, err := s.describeSignal(p.declared, name); err == nil {
			maps.Copy(signal, accepted[name].labels)
			signals = append(signals, signal)
		}
	}
	body := fields{"name": p.declared.name, "version": p.declared.version, "url": s.config.URL + callbackPath + processName,
		"signingKey": s.makeSigningKey(processName, id), "input": stored, "hasUndo": accepted[""].undo != nil, "signals": signals}
	maps.Copy(body, accepted[""].labels)
	if s.config.Application != "" {
		body["owner"] = s.config.Application
	}
	if key := p.businessKey; key != "" && !isName(key) {
		return errors.New("assent: a business key needs 1 to 128 bytes of UTF-8 without control characters")
	} else if key != "" {
		body["businessKey"] = key
	}
	if p.takesSteps {
		return p.startWithSteps(ctx, id, body)
	}
	return p.submit(ctx, "start", id, body)
}

func (p *Process[Tx, I, R]) startWithSteps(ctx context.Context, id string, body fields) error {
	l := p.service.findLocal(ctx)
	if p.tx != nil {
		found, _ := p.service.locals.Load(p.service.db.Unwrap(*p.tx))
		l, _ = found.(*local[Tx])
	}
	if l == nil || l.role != roleCaller || l.isInCall {
		return errors.New("assent: only a start within Transaction or Consume can take the steps of its transaction")
	}
	if l.monitor.setTakeover(true) {
		return errors.New("assent: another start has taken the steps of this transaction")
	}
	body["takes"] = l.global.xid
	err := p.submit(ctx, "start", id, body)
	l.monitor.setTakeover(err == nil)
	return err
}

// SignalOption changes one call of Process.Signal.
type SignalOption func(*signalOptions)

type signalOptions struct{ id string }

// SignalID makes the signals with the same name and id count once, such as those of a repeated webhook.
func SignalID(id string) SignalOption { return func(o *signalOptions) { o.id = id } }

// Signal gives the process a value, which is kept until the function waits for it.
func (p *Process[Tx, I, R]) Signal[V any](ctx context.Context, id string, signal Signal[V], value V, options ...SignalOption) error {
	var collected signalOptions
	for _, option := range options {
		option(&collected)
	}
	body, err := p.service.describeSignal(p.declared, string(signal))
	if err != nil {
		return err
	}
	if body["value"], err = encodeProcessValue("the value of the signal "+string(signal), value); err != nil {
		return err
	}
	if collected.id != "" {
		if !isName(collected.id) {
			return errors.New("assent: the id of a signal needs 1 to 128 bytes of UTF-8 without control characters")
		}
		body["id"] = collected.id
	}
	return p.submit(ctx, "signal", id, body)
}

// Cancel undoes the process. If its function has already returned or has committed irrevocably, the error has the
// code TXN_DECIDED; within a transaction, the process gets the outcome HEURISTIC instead.
func (p *Process[Tx, I, R]) Cancel(ctx context.Context, id, reason string) error {
	return p.submit(ctx, "cancel", id, fields{"reason": shortenMessage(reason)})
}

// submit writes an outbox row within a transaction, and otherwise sends the request.
func (p *Process[Tx, I, R]) submit(ctx context.Context, verb, id string, body fields) error {
	if !isName(id) || len(id) > maxProcessIDBytes {
		return errors.New("assent: the id of a process needs 1 to 120 bytes of UTF-8 without control characters")
	}
	s, tx := p.service, p.tx
	body["xid"] = id
	if l := s.findLocal(ctx); tx == nil && l != nil {
		tx = &l.tx
	}
	writeRow := func(ctx context.Context, tx Tx) error {
		return s.Send(ctx, tx, processScheme+verb, body, Key(processScheme+id), Independent())
	}
	switch {
	case tx != nil:
		return writeRow(ctx, *tx)
	case ctx.Value(localKey{}) != nil:
		return errors.New("assent: the transaction of this context has ended, or belongs to another service than the process")
	case s.isRecording():
		return s.runLocal(ctx, localPlan{}, func(ctx context.Context, l *local[Tx]) error { return writeRow(ctx, l.tx) })
	}
	return s.send(ctx, request{method: http.MethodPost, path: "/process/" + verb, body: body, isShared: verb == "start"})
}
