package assent

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"
)

// Plan is a saga whose steps the cluster calls, by HTTP or through a broker. The manual's page on sagas explains the
// fields; Client.Do reaches the others.
type Plan struct {
	XID          string     `json:"xid,omitempty"`
	BusinessType string     `json:"businessType,omitempty"`
	BusinessKey  string     `json:"businessKey,omitempty"`
	TimeoutMs    int64      `json:"timeoutMs,omitempty"`
	OnFailure    string     `json:"onFailure,omitempty"`
	Concurrent   bool       `json:"concurrent,omitempty"`
	Steps        []PlanStep `json:"steps"`
}

// PlanStep is a step of a Plan.
type PlanStep struct {
	Branch        string   `json:"branch,omitempty"`
	ActionURL     string   `json:"actionUrl,omitempty"`
	CompensateURL string   `json:"compensateUrl,omitempty"`
	Payload       any      `json:"payload,omitempty"`
	AcknowledgeMs int64    `json:"acknowledgeMs,omitempty"`
	KeepResult    bool     `json:"keepResult,omitempty"`
	UseResults    []string `json:"useResults,omitempty"`
}

// State is that of a transaction. If it has an Outcome, its Status cannot be taken at face value.
type State struct{ XID, Status, Outcome, Reason string }

// signedPlan lets the receivers of its steps verify the calls.
type signedPlan struct {
	Plan
	SigningKey string `json:"signingKey,omitempty"`
}

// canBeSigned reports whether the calls to a URL may use HTTP.
func canBeSigned(url string) bool {
	scheme, _, _ := strings.Cut(strings.ToLower(url), "://")
	return scheme == "http" || scheme == "https" || scheme == "topic"
}

func (c *Client) needsSignature(plan Plan) bool {
	return len(c.config.Keys) > 0 &&
		slices.ContainsFunc(plan.Steps, func(step PlanStep) bool { return canBeSigned(step.ActionURL) || canBeSigned(step.CompensateURL) })
}

func (c *Client) signPlan(plan Plan, xid string) signedPlan {
	if !c.needsSignature(plan) {
		return signedPlan{Plan: plan}
	}
	return signedPlan{plan, deriveSenderKey(c.config.Keys[0], xid)}
}

// Submit starts a saga, and waits up to wait for its end.
func (c *Client) Submit(ctx context.Context, plan Plan, wait time.Duration) (state State, err error) {
	if plan.XID == "" && c.needsSignature(plan) {
		plan.XID = drawID("saga-", 12)
	}
	err = c.send(ctx, request{method: http.MethodPost, path: "/transaction/saga", wait: wait, body: c.signPlan(plan, plan.XID), data: &state})
	if unknown, ok := errors.AsType[*OutcomeError](err); ok {
		unknown.XID = plan.XID
	}
	return state, err
}

// Status returns the state of a transaction or saga, after waiting up to wait for its end. The error has the code
// TXN_NOT_FOUND if the cluster does not know it, which is so for every caller without a step.
func (c *Client) Status(ctx context.Context, xid string, wait time.Duration) (state State, err error) {
	err = c.readStatus(ctx, "/transaction/status/"+url.PathEscape(xid), wait, &state)
	return state, err
}

// readStatus fails quickly in an outage. It then first asks without waiting, since a wait would outlast the short attempt.
func (c *Client) readStatus(ctx context.Context, path string, wait time.Duration, data any) error {
	r := request{method: http.MethodGet, path: path, data: data, isUrgent: true}
	if outage := &c.site.Load().outage; wait > 0 && outage.isDown() {
		if err := c.send(ctx, r); err != nil && outage.isDown() {
			return err
		}
	}
	r.wait = wait
	return c.send(ctx, r)
}

// Start starts a saga through the outbox, if and only if tx commits, and returns its xid. The plan has none.
func (s *Service[Tx]) Start(ctx context.Context, tx Tx, plan Plan) (string, error) {
	if plan.XID != "" {
		return "", &Error{Code: "INVALID", Message: "the outbox chooses the xid of a saga: set BusinessKey instead"}
	}
	return s.sendRow(ctx, tx, "saga:", plan, nil)
}

// Acknowledgement reports the end of a step that has AcknowledgeMs. Incarnation and Token are those of the step's
// call, if there was one.
type Acknowledgement struct {
	XID         string `json:"xid"`
	Branch      string `json:"branch"`
	Outcome     string `json:"outcome"` // "success", or "failure" if the step has had no effect and never will
	Result      any    `json:"result,omitempty"`
	Error       string `json:"error,omitempty"`
	Op          string `json:"op,omitempty"`
	Incarnation string `json:"incarnation,omitempty"`
	Token       int64  `json:"token,omitempty"`
}

// Acknowledge lets the saga go on.
func (c *Client) Acknowledge(ctx context.Context, acknowledgement Acknowledgement) error {
	return c.Do(ctx, http.MethodPost, "/transaction/acknowledge", acknowledgement, nil)
}
