package assent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"
)

const (
	defaultTimeout = time.Minute
	stepPath       = "/transaction/step"
)

// transaction is the global transaction as a caller, or a request that has joined it, knows it.
type transaction struct {
	cluster           cluster
	xid               string
	requestID         string // of a joined request
	isSafeRequest     bool   // the joined request has a safe method, so its caller may not claim it
	labels            labels
	isDecidedByCaller bool
	monitor           *Monitor      // of a caller
	announcement      *announcement // nil unless the caller announces its query
	queryHeader       string        // of a joined request, which passes it on
	claims            string        // the ids of a joined request and of those before it, each with the token of its copy

	firstStep    sync.Mutex // held while the first step of a joined request is registered
	hasFirstStep bool

	mu sync.Mutex
	progress
}

// labels are the fields of the step that begins a transaction.
type labels struct {
	Owner        string `json:"owner,omitempty"`
	BusinessType string `json:"businessType,omitempty"`
	BusinessKey  string `json:"businessKey,omitempty"`
}

// announcement is the caller's query, as the fields of a registration.
type announcement struct {
	Branch     string          `json:"callerBranch"`
	URL        string          `json:"queryUrl"`
	SigningKey string          `json:"querySigningKey"`
	Payload    json.RawMessage `json:"queryPayload"`
}

// registration is the body of POST /transaction/step.
type registration struct {
	XID                  string   `json:"xid"`
	Branch               string   `json:"branch"`
	Incarnation          string   `json:"incarnation,omitempty"`
	Claims               string   `json:"claims,omitempty"`
	Step                 string   `json:"step,omitempty"`
	CancelURL            string   `json:"cancelUrl,omitempty"`
	ConfirmURL           string   `json:"confirmUrl,omitempty"`
	SigningKey           string   `json:"signingKey,omitempty"`
	Payload              *payload `json:"payload,omitempty"`
	KeepResult           bool     `json:"keepResult,omitempty"`
	TimeoutMs            int64    `json:"timeoutMs,omitempty"`
	TransactionTimeoutMs int64    `json:"transactionTimeoutMs,omitempty"`
	labels
	*announcement
}

// registered is the response to a registration.
type registered struct {
	XID          string `json:"xid"`
	Incarnation  string `json:"incarnation"`
	CallerBranch string `json:"callerBranch"`
	IsInCall     bool   `json:"inCall"` // of a process
}

// progress is what has happened in a transaction.
type progress struct {
	deadline        time.Time // zero until it has begun, unless the application has given one
	incarnation     string
	needsDecision   bool // it has a step, or a response that does not show that nothing has begun
	needsClaims     bool // a request with an unsafe method has left nothing, but another copy of it may
	hasClaimed      bool // the cluster has the claims of the joined request
	mayHaveBegun    bool
	hasBegun        bool
	hasRunStep      bool
	hasConfirms     bool
	hasStoredQuery  bool
	needsDelegation bool // a step or a response has not confirmed the announcement
	isRepeated      bool // the joined request has arrived before
	isHeuristic     bool // work may have committed that no compensation undoes
	isEnded         bool
	running         int      // steps and requests
	requests        int      // so far
	unclaimed       []string // the ids of the requests of which an unseen copy may run a step, including those in flight
	failure         error
	failedStep      failedStep // the first one, here or in a called service
}

// failedStep has no branch unless a registered step has failed.
type failedStep struct {
	branch, message string
	hasRefused      bool
}

func findTransaction(ctx context.Context) *transaction {
	t, _ := ctx.Value(transactionKey{}).(*transaction)
	return t
}

// XID returns the id of the context's transaction, or "". The cluster knows it once a step has run.
func XID(ctx context.Context) string {
	if t := findTransaction(ctx); t != nil {
		return t.xid
	}
	return ""
}

// Outside returns a context whose requests do not join the transaction of ctx. It declares that they run no step: a
// called service refuses any, and the commit then needs no cluster for them.
func Outside(ctx context.Context) context.Context {
	return context.WithValue(ctx, transactionKey{}, nil)
}

// update changes the progress, and returns a copy of it.
func (t *transaction) update(change func(*progress)) progress {
	t.mu.Lock()
	defer t.mu.Unlock()
	change(&t.progress)
	return t.progress
}

func (t *transaction) read() progress { return t.update(func(*progress) {}) }

func (p *progress) fail(err error) {
	if p.failure == nil {
		p.failure = err
	}
}

func (p *progress) noteFailedStep(step failedStep) {
	if p.failedStep.branch == "" {
		p.failedStep = step
	}
}

// describeRollback returns the fields that a rollback and the failure of a process's call have in common.
func (p *progress) describeRollback() fields {
	body := fields{}
	if p.isHeuristic {
		body["outcome"] = "HEURISTIC"
	}
	if p.failedStep.branch != "" {
		body["failedBranch"], body["failure"] = p.failedStep.branch, p.failedStep.message
	}
	return body
}

// noteBegin records that the cluster knows the transaction.
func (p *progress) noteBegin(incarnation string) {
	p.mayHaveBegun, p.hasBegun = true, true
	if p.deadline.IsZero() {
		p.deadline = time.Now().Add(defaultTimeout)
	}
	if p.incarnation == "" {
		p.incarnation = incarnation
	} else if incarnation != "" && incarnation != p.incarnation {
		p.fail(errors.New("assent: the transaction has begun twice: all services must use one cluster and namespace"))
	}
}

func (p *progress) noteClaim(id string) {
	p.unclaimed = slices.DeleteFunc(slices.Clone(p.unclaimed), func(other string) bool { return other == id })
}

func (p *progress) countRemainingMs() int64 {
	if p.deadline.IsZero() {
		return defaultTimeout.Milliseconds()
	}
	const most = 999999999
	return min(max(time.Until(p.deadline).Milliseconds(), 1), most)
}

// limit returns a context that ends at the transaction's deadline.
func (t *transaction) limit(ctx context.Context) (context.Context, context.CancelFunc) {
	if deadline := t.read().deadline; !deadline.IsZero() {
		return context.WithDeadline(ctx, deadline)
	}
	return ctx, func() {}
}

// beginWork admits a step or a request, which endWork must follow.
func (p *progress) beginWork() error {
	if p.isEnded {
		return errors.New("assent: the transaction has ended")
	}
	if p.failure != nil {
		return fmt.Errorf("assent: the transaction can only roll back: %w", p.failure)
	}
	p.running++
	return nil
}

func (p *progress) endWork(failure error) {
	p.running--
	p.fail(failure)
}

var errPanic = errors.New("assent: the function has panicked")

// runStep prevents the commit if the step fails or panics.
func (t *transaction) runStep(step func() error) (err error) {
	if t.update(func(p *progress) { err = p.beginWork() }); err != nil {
		return err
	}
	t.monitor.countStep()
	err = errPanic
	defer t.update(func(p *progress) { p.endWork(err) })
	return step()
}

// register adds a branch, which begins the transaction if need be.
func (t *transaction) register(ctx context.Context, body *registration) (response registered, err error) {
	known := t.update(func(p *progress) { p.mayHaveBegun = true })
	if body.XID, body.Incarnation = t.xid, known.incarnation; known.incarnation == "" {
		body.TransactionTimeoutMs, body.labels = known.countRemainingMs(), t.labels
	}
	if !known.hasClaimed {
		body.Claims = t.claims
	}
	if body.Step != "" && !known.hasStoredQuery {
		body.announcement = t.announcement
	}
	err = t.cluster.send(ctx, request{method: http.MethodPost, path: stepPath, body: body, data: &response, isUrgent: true, isShared: true})
	if err == nil && response.XID == "" {
		err = errors.New("assent: the response to a registration has no xid")
	}
	if err == nil {
		t.update(func(p *progress) {
			if p.hasClaimed = true; response.XID == t.xid { // within XA it may be that of an outer transaction
				p.noteBegin(response.Incarnation)
			}
		})
	} else if hasCode(err, "BRANCH_EXISTS") && (body.Step != "" || body.Claims != "") {
		t.update(func(p *progress) { p.isRepeated = true })
	}
	return response, err
}

// registerStep returns the key of the step's guard row, and whether it belongs to a process's call. The first step of
// a joined request has that request's id as its branch, so the cluster refuses a repetition.
func (t *transaction) registerStep(ctx context.Context, describe func(branch string) *registration) (key rowKey, isInCall bool, err error) {
	t.firstStep.Lock()
	if t.requestID == "" || t.hasFirstStep {
		t.firstStep.Unlock()
		key.branch = "step-" + drawHex(8)
	} else {
		defer t.firstStep.Unlock()
		key.branch = t.requestID
		defer func() { t.hasFirstStep = err == nil }()
	}
	ctx, cancel := t.limit(ctx)
	defer cancel()
	body := describe(key.branch)
	response, err := t.register(ctx, body)
	isConfirmed := t.isConfirmedBy(response.CallerBranch)
	t.update(func(p *progress) {
		p.needsDecision, p.hasRunStep = true, true
		p.hasConfirms = p.hasConfirms || body.ConfirmURL != ""
		p.hasStoredQuery = p.hasStoredQuery || isConfirmed
		p.needsDelegation = p.needsDelegation || !isConfirmed
	})
	return rowKey{response.XID, key.branch}, response.IsInCall, err
}

func (t *transaction) isConfirmedBy(callerBranch string) bool {
	return t.announcement != nil && callerBranch == t.announcement.Branch
}

// close refuses further work. Unless the result has a failure, the transaction may commit after claimRequests.
func (t *transaction) close(cause error) progress {
	return t.update(func(p *progress) {
		if p.fail(cause); p.running > 0 {
			p.mayHaveBegun = true
			p.fail(errors.New("assent: a step or request is still running at the end of its transaction"))
		}
		p.isEnded = true
	})
}

// claimRequests keeps the unseen copies of requests from running a step, and fails the transaction if one has. Before
// a rollback, it only makes sure that the cluster has a transaction which stores that rollback.
func (t *transaction) claimRequests(ctx context.Context) progress {
	for _, id := range t.read().unclaimed {
		if known := t.read(); !known.mayHaveBegun || (known.failure != nil && known.hasBegun) {
			break
		}
		if _, err := t.register(ctx, &registration{Branch: id}); err != nil {
			return t.update(func(p *progress) { p.fail(explainClaim(err)) })
		}
		t.update(func(p *progress) { p.noteClaim(id) })
	}
	return t.read()
}

func explainClaim(err error) error {
	if hasCode(err, "BRANCH_EXISTS") {
		return fmt.Errorf("assent: another copy of a request has run a step, which its response does not show: %w", err)
	}
	return fmt.Errorf("assent: the cluster must confirm that no copy of a request has run a step; "+
		"send a request that never runs one with the context of assent.Outside: %w", err)
}
