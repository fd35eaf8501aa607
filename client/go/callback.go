package assent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
)

const (
	callbackPath     = "/assent/steps/"
	maxCallbackBytes = 8 << 20
)

// readID decodes the header of an xid or a branch.
func readID(header http.Header, name string) string {
	if header.Get("Assent-Encoding") == "percent" {
		if decoded, err := url.PathUnescape(header.Get(name)); err == nil {
			return decoded
		}
	}
	return header.Get(name)
}

// verifyCallback verifies the registered path, whatever a proxy has made of it. An operator may have corrected the
// URL to another of the step's names, which keeps the key.
func (s *Service[Tx]) verifyCallback(name string, names []string, r *http.Request, body []byte) error {
	var derived []string
	subject := readID(r.Header, "Assent-Branch")
	if name == processName {
		subject = readID(r.Header, "Assent-Xid")
	}
	for _, key := range s.config.Keys {
		for _, registered := range names {
			derived = append(derived, deriveKey(key, registered, subject))
		}
	}
	base, err := parseBaseURL(s.config.URL)
	if err != nil {
		return errUnsigned
	}
	return s.verifyCall("Assent-Signature", derived, r, base.EscapedPath()+callbackPath+name, body)
}

func writeJSON(w http.ResponseWriter, status int, body fields) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body)
}

func (s *Service[Tx]) serveCallback(w http.ResponseWriter, r *http.Request, name string) {
	if name == probeName {
		writeJSON(w, http.StatusOK, fields{"service": s.nameService()})
		return
	}
	declared, names := s.findStep(name), []string{name}
	if declared != nil {
		names = declared.names
	}
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxCallbackBytes))
	if err == nil {
		err = s.verifyCallback(name, names, r, body)
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusUnauthorized)
		return
	}
	ctx := continueTrace(r.Context(), r.Header)
	key, op := rowKey{readID(r.Header, "Assent-Xid"), readID(r.Header, "Assent-Branch")}, r.Header.Get("Assent-Op")
	isDone, hasUndone := true, false
	var result json.RawMessage
	switch {
	case name == callerName && op == "query":
		var theirs callPayload
		if err = json.Unmarshal(body, &theirs); err == nil {
			isDone, result, err = s.queryCaller(ctx, key, theirs)
		}
	case name == processName:
		hasUndone, err = op == "compensate", s.serveProcess(ctx, r.Header, op, key, body)
	case declared == nil:
		err = makeCodeError("this service has no step %s: declare it, or list it in FormerNames", name)
	default:
		hasUndone, err = s.runCallback(ctx, declared, op, key, body)
	}
	if err == nil && hasUndone {
		w.Header().Set("Assent-Work", "undone")
	} else if err == nil && op == "cancel" {
		w.Header().Set("Assent-Work", "none")
	}
	switch {
	case err == errBusy:
		http.Error(w, err.Error(), http.StatusTooManyRequests)
	case err != nil:
		s.config.getLogger().ErrorContext(ctx, "assent: a callback has failed", "op", op, "step", name, "xid", key.xid, "error", err)
		http.Error(w, s.describeToCluster(describeCallback(name, op), err), http.StatusInternalServerError)
	case result != nil:
		writeJSON(w, http.StatusOK, fields{"step": "done", "result": storedResult{result}})
	case isDone:
		writeJSON(w, http.StatusOK, fields{"step": "done"})
	default:
		writeJSON(w, http.StatusConflict, fields{"step": "absent"})
	}
}

func describeCallback(name, op string) string {
	if name == processName {
		return "the function"
	}
	return "the " + op + " of the step " + name
}

// parseCallback returns a nil result if the call has none.
func parseCallback(body []byte) (stored payload, result json.RawMessage, err error) {
	var envelope struct {
		Payload    payload
		ResultKind string
		Result     *storedResult
	}
	if err := json.Unmarshal(body, &envelope); err != nil || envelope.ResultKind == "" {
		return stored, nil, json.Unmarshal(body, &stored)
	}
	if envelope.Result != nil {
		result = envelope.Result.Value
	}
	return envelope.Payload, result, nil
}

// readStepResult returns the result that the step has left in its row.
func (l *local[Tx]) readStepResult(ctx context.Context) (json.RawMessage, error) {
	var stored storedResult
	text, err := l.readResult(ctx)
	if err == nil && text != nil {
		err = json.Unmarshal(text, &stored)
	}
	if stored.Value == nil {
		return nil, errors.Join(errors.New("assent: the step has committed, but neither this call nor its row has its result"), err)
	}
	return stored.Value, nil
}

// runCallback runs a callback once. It reports whether a compensation has committed, now or before.
func (s *Service[Tx]) runCallback(ctx context.Context, declared *step[Tx], op string, key rowKey, body []byte) (hasUndone bool, err error) {
	stored, result, err := parseCallback(body)
	if err != nil {
		return false, err
	}
	callback, role, state := declared.cancel, roleCompensation, stateCompensated
	if op == "confirm" && declared.confirm != nil {
		callback, role, state = declared.confirm, roleConfirm, stateConfirmed
	} else if op != "cancel" {
		return false, errors.New("assent: the step has no such callback")
	}
	plan := localPlan{role: role, isolation: declared.isolation, key: key, initial: row{state: stateBarred}}
	err = s.runLocal(ctx, plan, func(ctx context.Context, l *local[Tx]) (err error) {
		found := l.found.state
		hasUndone = role == roleCompensation && (found == stateCompensated || found == stateDone || (found == stateNone && declared.alwaysCompensate))
		switch {
		case found == state || (found == stateBarred && role == roleCompensation):
			return nil
		case found == stateNone && role == roleCompensation:
			if err := l.checkLocation(ctx, stored.location); err != nil || !declared.alwaysCompensate {
				return err
			}
		case found != stateDone:
			return fmt.Errorf("assent: the call contradicts the state %d of its guard row", found)
		case declared.keepsResult && result == nil:
			result, err = l.readStepResult(ctx)
		}
		if err == nil && state == stateConfirmed {
			err = l.lockConfirms(ctx, key.xid)
		}
		if err == nil {
			err = l.set(ctx, key, row{state: -state})
		}
		if err == nil {
			err = callback(ctx, l.tx, stored.Argument, result, found == stateDone)
		}
		if err != nil {
			return err
		}
		return l.finish(ctx, state, nil)
	})
	return hasUndone, err
}

// lockConfirms makes the confirms of one transaction take turns, since the cluster may call them in parallel.
func (l *local[Tx]) lockConfirms(ctx context.Context, xid string) (err error) {
	if l.dialect == PostgreSQL {
		_, err = l.exec(ctx, "select pg_advisory_xact_lock(hashtext('assent confirms'), hashtext(?))", xid)
	} else {
		_, err = l.exec(ctx, putMySQL, xid, "!confirms", stateConfirmed, 0)
	}
	return err
}
