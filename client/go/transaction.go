package assent

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"sync"
	"time"
)

const defaultTimeout = time.Minute

// transaction is the global transaction as a caller, or a request that has joined it, knows it.
type transaction struct {
	cluster           cluster
	xid               string
	requestID         string     // of a joined request
	labels            url.Values // the fields of the step that begins it
	isDecidedByCaller bool

	firstStep sync.Mutex // held while the first step of a joined request is registered
	isClaimed bool

	mu sync.Mutex
	progress
}

// progress is what has happened in a transaction.
type progress struct {
	deadline     time.Time // zero until it has begun, unless the application has given one
	incarnation  string
	mayHaveBegun bool
	hasRunStep   bool
	isRepeated   bool // the joined request has arrived before
	isHeuristic  bool // a service that has not joined may have committed
	isEnded      bool
	running      int      // steps and requests
	requests     int      // so far
	unvoted      []string // the ids of the requests without a vote to commit
	failure      error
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

// noteBegin records that the cluster knows the transaction.
func (p *progress) noteBegin(incarnation string) {
	p.mayHaveBegun = true
	if p.deadline.IsZero() {
		p.deadline = time.Now().Add(defaultTimeout)
	}
	if p.incarnation == "" {
		p.incarnation = incarnation
	} else if incarnation != "" && incarnation != p.incarnation {
		p.fail(errors.New("assent: the transaction has begun twice: all services must use one cluster and namespace"))
	}
}

func (p *progress) countRemainingMs() int64 {
	if p.deadline.IsZero() {
		return defaultTimeout.Milliseconds()
	}
	const most = 999999999
	return min(max(time.Until(p.deadline).Milliseconds(), 1), most)
}

// run runs a step or a request. Its failure, or a panic, prevents the commit.
func (t *transaction) run(work func() error) error {
	before := t.update(func(p *progress) { p.running++ })
	err := errors.New("assent: a step has panicked")
	defer t.update(func(p *progress) {
		p.running--
		p.fail(err)
	})
	if before.isEnded {
		err = errors.New("assent: the transaction has ended")
	} else if before.failure != nil {
		err = fmt.Errorf("assent: the transaction can only roll back: %w", before.failure)
	} else {
		err = work()
	}
	return err
}

// register adds a branch, which begins the transaction if need be. It returns the xid of the branch's guard row.
func (t *transaction) register(ctx context.Context, branch string, body fields) (string, error) {
	known := t.update(func(p *progress) { p.mayHaveBegun = true })
	body["xid"], body["branch"] = t.xid, branch
	if known.incarnation != "" {
		body["incarnation"] = known.incarnation
	} else {
		body["transactionTimeoutMs"] = known.countRemainingMs()
		for _, name := range []string{"owner", "businessType", "businessKey"} {
			if value := t.labels.Get(name); value != "" {
				body[name] = value
			}
		}
	}
	var owner struct{ XID, Incarnation string }
	if err := t.cluster.send(ctx, http.MethodPost, "/transaction/step", 0, body, &owner); err != nil {
		return "", err
	}
	if owner.XID == t.xid { // within XA it may be that of an outer transaction
		t.update(func(p *progress) { p.noteBegin(owner.Incarnation) })
	}
	return owner.XID, nil
}

// registerStep gives the first step of a joined request that request's id, so the cluster refuses a repetition.
func (t *transaction) registerStep(ctx context.Context, describe func(branch string) fields) (key rowKey, err error) {
	t.firstStep.Lock()
	if t.requestID == "" || t.isClaimed {
		t.firstStep.Unlock()
		key.branch = "step-" + drawHex(8)
	} else {
		defer t.firstStep.Unlock()
		key.branch = t.requestID
		defer func() { t.isClaimed = err == nil }()
	}
	key.xid, err = t.register(ctx, key.branch, describe(key.branch))
	t.update(func(p *progress) {
		p.hasRunStep = true
		p.isRepeated = p.isRepeated || hasCode(err, "BRANCH_EXISTS")
	})
	return key, err
}

// end refuses further work. Unless the result has a failure, the transaction may commit.
func (t *transaction) end(ctx context.Context) progress {
	ended := t.update(func(p *progress) {
		if p.isEnded = true; p.running > 0 {
			p.fail(errors.New("assent: a step or request is still running at the end of its transaction"))
		}
	})
	if isKnown := ended.incarnation != ""; (isKnown && ended.failure != nil) || (!isKnown && !ended.mayHaveBegun) {
		return ended
	}
	// No copy of these requests may run a step. This also begins the transaction, so that its rollback is stored.
	for _, id := range ended.unvoted {
		if _, err := t.register(ctx, id, fields{}); err != nil {
			return t.update(func(p *progress) { p.fail(fmt.Errorf("assent: a failed request may have run a step: %w", err)) })
		}
	}
	return t.read()
}
