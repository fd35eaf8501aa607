// The receiver of messages and saga steps.
package main

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"assent"
)

// makeAction returns the unsigned call of a saga's action.
func makeAction(xid, body string) *http.Request {
	r := httptest.NewRequest(http.MethodPost, "/steps", strings.NewReader(body))
	for name, value := range map[string]string{"Xid": xid, "Branch": "01", "Op": "action", "Token": "1", "Body": "payload"} {
		r.Header.Set("Assent-"+name, value)
	}
	return r
}

func readStatus(receiver http.Handler, r *http.Request) int {
	response := httptest.NewRecorder()
	receiver.ServeHTTP(response, r)
	return response.Code
}

func echoPayload(_ context.Context, _ *sql.Tx, payload any) (any, error) { return payload, nil }

func TestAReceiverTellsAPayloadFromAnEnvelopeByTheHeader(t *testing.T) {
	service, _ := startService(t)
	calls := make(chan string, 8)
	participant := httptest.NewServer(assent.Receive(service, func(_ context.Context, _ *sql.Tx, payload []byte) (int, error) {
		if calls <- string(payload); payload[0] != '{' {
			return 0, assent.ErrRefused
		}
		return 7, nil
	}, func(_ context.Context, _ *sql.Tx, call assent.Call[[]byte, int]) error {
		calls <- fmt.Sprintf("%s %d", call.Argument, call.Result)
		return nil
	}, assent.Unsigned()))
	defer participant.Close()
	const payload = `{"payload":1,"resultKind":"JSON","result":2,"results":{}}`
	saga := fmt.Sprintf(`{"steps": [{"actionUrl": %[1]q, "compensateUrl": %[1]q, "branch": "first", "payload": %s, "keepResult": true},
		{"actionUrl": %[1]q, "payloadBase64": "/wA=", "useResults": ["first"]}]}`, participant.URL, payload)
	var state assent.State
	if err := service.Do(background, http.MethodPost, "/transaction/saga", json.RawMessage(saga), &state); err != nil {
		t.Fatal(err)
	}
	if state = must(service.Status(background, state.XID, time.Minute)); state.Status != "ROLLED_BACK" || len(calls) != 3 {
		t.Fatal(state, len(calls))
	}
	if got := []string{<-calls, <-calls, <-calls}; !slices.Equal(got, []string{payload, "\xff\x00", payload + " 7"}) {
		t.Errorf("%q", got)
	}
	vague := makeAction(t.Name(), payload)
	vague.Header.Del("Assent-Body")
	if status := readStatus(participant.Config.Handler, vague); status != http.StatusBadRequest {
		t.Error(status)
	}
}

func TestAReceiverAcceptsOnlyTheSendersThatItDeclares(t *testing.T) {
	const secret = "the secret of the nodes"
	service, _ := startService(t)
	for i, row := range []struct {
		key     string // that signs the call
		options []assent.ReceiveOption
		status  int
	}{
		{"", nil, http.StatusUnauthorized},
		{secret, nil, http.StatusUnauthorized},
		{"", []assent.ReceiveOption{assent.Unsigned()}, http.StatusOK},
		{secret, []assent.ReceiveOption{assent.Secrets("an earlier secret", secret)}, http.StatusOK},
		{"", []assent.ReceiveOption{assent.Secrets(secret)}, http.StatusUnauthorized},
		{"another secret", []assent.ReceiveOption{assent.Secrets(secret)}, http.StatusUnauthorized},
	} {
		xid, now, hasRun := fmt.Sprint(t.Name(), i), time.Now().UnixMilli(), false
		call := makeAction(xid, "1")
		if row.key != "" {
			hash := hmac.New(sha256.New, []byte(row.key))
			fmt.Fprintf(hash, "%d\nPOST\n/steps\n%s\n\n\n01\naction\n1\n\n1", now, xid)
			call.Header.Set("Assent-Signature", fmt.Sprintf("t=%d,v3=%x", now, hash.Sum(nil)))
		}
		status := readStatus(assent.Receive(service, func(context.Context, *sql.Tx, int) (struct{}, error) {
			hasRun = true
			return struct{}{}, nil
		}, nil, row.options...), call)
		if status != row.status || hasRun != (status == http.StatusOK) {
			t.Error(i, status, hasRun)
		}
	}
}

func TestAnActionDoesNotCommitIfItsResultWouldReadAsARefusal(t *testing.T) {
	service, steps := startService(t)
	receiver := assent.Receive(service, echoPayload, nil, assent.Unsigned())
	for result, mayCommit := range map[string]bool{`"FAILURE"`: false, `{"result":"FAILURE"}`: false, `{"dtm_result":"ONGOING"}`: false,
		`{"state":"FAILURE"}`: true, `["FAILURE"]`: true} {
		status, hasRow := readStatus(receiver, makeAction(result, result)), false
		err := steps.QueryRow("select exists (select from assent_branch where starts_with(xid, $1))", result).Scan(&hasRow)
		if err != nil || hasRow != mayCommit || (status == http.StatusOK) != mayCommit || status == http.StatusConflict {
			t.Error(result, status, hasRow, err)
		}
	}
}

func TestEachDeliveryHasItsOwnStepID(t *testing.T) {
	service, _ := startService(t)
	var ids []string
	note := func(ctx context.Context, _ *sql.Tx) error {
		ids = append(ids, service.StepID(ctx))
		return nil
	}
	receiver := assent.Receive(service, func(ctx context.Context, tx *sql.Tx, _ int) (int, error) { return 0, note(ctx, tx) },
		func(ctx context.Context, tx *sql.Tx, _ assent.Call[int, int]) error { return note(ctx, tx) }, assent.Unsigned())
	compensation := makeAction(t.Name()+"1", "1")
	compensation.Header.Set("Assent-Op", "compensate")
	for _, call := range []*http.Request{makeAction(t.Name()+"1", "1"), compensation, makeAction(t.Name()+"2", "1")} {
		readStatus(receiver, call)
	}
	if err := errors.Join(consume(t, service, note), service.Transaction(background, note)); err != nil || len(ids) != 5 {
		t.Fatal(ids, err)
	}
	if ids[0] != ids[1] || ids[4] != "" || len(slices.Compact(slices.Sorted(slices.Values(ids)))) != 4 {
		t.Error(ids)
	}
}
