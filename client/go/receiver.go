package assent

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"net/http"
	"strconv"
	"strings"
)

// ReceiveOption changes a receiver.
type ReceiveOption func(*receiveOptions)

type receiveOptions struct {
	secrets         []string
	acceptsUnsigned bool
}

// Secrets also accepts the calls that the nodes have signed with one of these keys of their option branch-secret.
func Secrets(secrets ...string) ReceiveOption {
	return func(o *receiveOptions) { o.secrets = append(o.secrets, secrets...) }
}

// Unsigned declares that only the cluster can reach the receiver, which then verifies no signature.
func Unsigned() ReceiveOption { return func(o *receiveOptions) { o.acceptsUnsigned = true } }

// Receive returns the handler for the cluster's HTTP calls of a message or of a saga's step. It runs the action
// and the compensation at most once each, and only for a sender that has the propagation key. The action declines
// with an error that matches ErrRefused. The action of a message needs no compensation. It is a caller, so it may call
// steps and other services.
//
// The payload is decoded as JSON, unless A is []byte.
//
// The action's result is the response's body. The action fails if the cluster would read that result as FAILURE or
// ONGOING. It gets only its payload, and not the results that its step's UseResults names. See [Secrets] and [Unsigned]
// for other senders.
func Receive[Tx, A, R any](s *Service[Tx], action func(context.Context, Tx, A) (R, error),
	compensate func(context.Context, Tx, Call[A, R]) error, options ...ReceiveOption) http.Handler {
	var collected receiveOptions
	for _, option := range options {
		option(&collected)
	}
	functions := adaptFunctions(action, compensate, hasResult[R]())
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxCallbackBytes))
		if err != nil {
			http.Error(w, "the body is too large, or has not arrived", http.StatusBadRequest)
			return
		}
		if err := s.verifySender(r, body, collected); err != nil {
			http.Error(w, err.Error(), http.StatusUnauthorized)
			return
		}
		d, err := parseCall(r.Header, body)
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		if _, takesBytes := any(*new(A)).([]byte); takesBytes {
			d.payload, _ = json.Marshal([]byte(d.payload))
		}
		ctx := continueTrace(r.Context(), r.Header)
		if r.Header.Get("Assent-Mode") == "MESSAGE" && d.report.Op == "action" {
			d.report.Outcome = "success"
			err = s.consume(ctx, d.key, d.report.Token, callerOptions{}, func(ctx context.Context, tx Tx) error {
				_, err := functions.action(ctx, tx, d.payload)
				return err
			})
		} else {
			err = s.runDelivery(ctx, &d, functions.refuseControlWords())
		}
		s.respondToCall(ctx, w, d, err)
	})
}

func (c *Client) verifySender(r *http.Request, body []byte, options receiveOptions) error {
	if options.acceptsUnsigned {
		return nil
	}
	var derived []string
	for _, key := range c.config.Keys {
		derived = append(derived, deriveSenderKey(key, readID(r.Header, "Assent-Xid")))
	}
	for _, target := range c.listTargets(r) {
		for name, keys := range map[string][]string{"Assent-Sender-Signature": derived, "Assent-Signature": options.secrets} {
			if err := c.verifyCall(name, keys, r, target, body); err != errUnsigned {
				return err
			}
		}
	}
	return errUnsigned
}

// makeScopedKey returns the key that guard-sql.md specifies.
func makeScopedKey(header http.Header) rowKey {
	const maxXIDBytes = 110
	xid, scope := readID(header, "Assent-Xid"), header.Get("Assent-Incarnation")
	if scope == "" {
		hash := fnv.New64a()
		hash.Write([]byte(readID(header, "Assent-Namespace") + "\x1f" + xid))
		scope = fmt.Sprintf("@%016x", hash.Sum64())
	}
	return rowKey{strings.ToValidUTF8(xid[:min(len(xid), maxXIDBytes)], "") + "\x1f" + scope, readID(header, "Assent-Branch")}
}

func parseCall(header http.Header, body []byte) (d delivery, err error) {
	d = readDelivery(header, makeScopedKey(header))
	d.isFenced = true
	d.report.Token, err = strconv.ParseInt("0"+header.Get("Assent-Token"), 10, 64)
	if op := d.report.Op; err != nil || d.report.XID == "" || d.report.Branch == "" || (op != "action" && op != "compensate") {
		return d, errors.New("the call is no message or step of a saga: check Assent-Xid, -Branch, -Op and -Token")
	}
	err = d.readBody(header, body)
	return d, err
}

// refuseControlWords keeps an action from committing if the cluster would read its response as a refusal or a delay.
func (f deliveryFunctions[Tx]) refuseControlWords() deliveryFunctions[Tx] {
	action := f.action
	f.action = func(ctx context.Context, tx Tx, payload json.RawMessage) (json.RawMessage, error) {
		result, err := action(ctx, tx, payload)
		var value any
		_ = json.Unmarshal(result, &value)
		members, _ := value.(map[string]any)
		for _, word := range []any{value, members["result"], members["dtm_result"]} {
			if word == "FAILURE" || word == "ONGOING" {
				return nil, errors.New("assent: the cluster would not take this result for a success: return ErrRefused to decline")
			}
		}
		return result, err
	}
	return f
}

func (c *Client) respondToCall(ctx context.Context, w http.ResponseWriter, d delivery, err error) {
	switch {
	case errors.Is(err, errRowLost):
		http.Error(w, err.Error(), http.StatusGone)
	case errors.Is(err, errContradicted), errors.Is(err, ErrRefused) && !errors.Is(err, ErrUnknown):
		http.Error(w, "the call is refused", http.StatusConflict)
	case err != nil:
		c.config.getLogger().ErrorContext(ctx, "assent: a received call has failed", "op", d.report.Op, "xid", d.report.XID, "error", err)
		http.Error(w, c.describeToCluster("the call", err), http.StatusInternalServerError)
	case d.report.Outcome != "success":
		http.Error(w, cmp.Or(d.report.Error, "the action follows its compensation"), http.StatusConflict)
	default:
		result, _ := d.report.Result.(json.RawMessage)
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write(result)
	}
}
