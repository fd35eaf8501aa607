package assent

import (
	"context"
	"errors"
	"math"
	"net/http"
	"time"
)

func makeHeader(headers map[string]string) http.Header {
	header := http.Header{}
	for name, value := range headers {
		header.Set(name, value)
	}
	return header
}

// KeepFor declares how long the broker may repeat a message of Consume, whose record is pruned after that time.
// By default it is kept for ever.
func KeepFor(retention time.Duration) TransactionOption {
	return func(o *callerOptions) { o.keepSeconds = max(int64(math.Ceil(retention.Seconds())), 0) }
}

// Consume is Transaction with the record that consumer has handled a broker's message. It does nothing if that
// record exists. Acknowledge the message to the broker if it returns nil. Give each handler a constant name of its
// own.
func (s *Service[Tx]) Consume(ctx context.Context, consumer string, headers map[string]string, work func(context.Context, Tx) error,
	options ...TransactionOption) error {
	header := makeHeader(headers)
	key := rowKey{header.Get("Assent-Message-Id"), "consumer:" + consumer}
	if key.xid == "" {
		key.xid = header.Get("Id")
	}
	if !isName(key.xid) || !isName(key.branch) {
		return errors.New("assent: the message needs the header Assent-Message-Id or id, which reveals a repetition, " +
			"with at most 128 bytes; the consumer's name may have 119")
	}
	collected := collectOptions(options)
	return s.consume(continueTrace(ctx, header), key, collected.keepSeconds, collected, work)
}

func (s *Service[Tx]) consume(ctx context.Context, key rowKey, token int64, options callerOptions, work func(context.Context, Tx) error) error {
	if isJoined, err := s.joinCheck(ctx, work); isJoined {
		return err
	}
	return s.runCallerOnce(ctx, options, localPlan{key: key, initial: row{-stateDone, token}}, work)
}

// runCallerOnce runs work unless the plan's row already has the state to which the work leads.
func (s *Service[Tx]) runCallerOnce(ctx context.Context, options callerOptions, plan localPlan, work func(context.Context, Tx) error) error {
	if _, err := s.locate(ctx); err != nil {
		return err
	}
	state := -plan.initial.state
	return s.runCaller(ctx, options, plan, func(ctx context.Context, l *local[Tx]) error {
		if l.found.state == state {
			return nil
		} else if l.found.state != stateNone {
			return errContradicted
		}
		if err := work(ctx, l.tx); err != nil {
			return err
		}
		return l.finish(ctx, state, nil)
	})
}
