package assent

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"assent/internal/sqlstate"
)

const (
	callerName       = "assent-caller"
	confirmWait      = 10 * time.Second
	compensationWait = 5 * time.Second
)

// TransactionOption changes one call of Service.Transaction or Service.Consume.
type TransactionOption func(*callerOptions)

type callerOptions struct {
	businessKey string
	timeout     *time.Duration
	isolation   sql.IsolationLevel
	keepSeconds int64
	retry       *time.Duration
}

// BusinessKey sets the text by which operators find the transaction, such as the number of an order.
func BusinessKey(key string) TransactionOption { return func(o *callerOptions) { o.businessKey = key } }

// Timeout sets the time after which a transaction with steps is rolled back, and its requests are cancelled. By
// default that is a minute after its first step.
func Timeout(timeout time.Duration) TransactionOption {
	return func(o *callerOptions) { o.timeout = &timeout }
}

// Isolation sets the isolation level of the caller's own database transaction.
func Isolation(level sql.IsolationLevel) TransactionOption {
	return func(o *callerOptions) { o.isolation = level }
}

func collectOptions(options []TransactionOption) (collected callerOptions) {
	for _, option := range options {
		option(&collected)
	}
	return collected
}

// caller is one call of Transaction, Consume or Run.Call.
type caller[Tx any] struct {
	*transaction
	service      *Service[Tx]
	local        *local[Tx]
	key          rowKey     // of the row that decides
	table        guardTable // which holds that row
	isHandedOver bool       // to a process, whose start replaces the conclusion

	// The run of a process reports the end of its call, in place of a delegation, a conclusion and a rollback.
	isCall       bool
	result       json.RawMessage // of such a call
	isRolledBack bool            // the row will never commit
}

// Transaction runs work in a database transaction, whose commit decides all steps that work calls with its
// context, here and in other services. It contacts the cluster only for a step, or for a joined
// request whose method may change something; see Outside.
//
// If work, a step or the commit fails, the error is an *OutcomeError that matches the cause and ErrRolledBack. It
// matches ErrUnknown instead if any work may have committed. When ctx ends, Transaction no longer waits for the
// cluster, and the compensations follow in the background.
//
// The causes of [ErrUnknown] include a listed service that has responded without joining, and a commit across a restore
// of the cluster. [Client.Status] looks a transaction with steps up by the error's XID. The cluster does not know one
// without a step, so look for its rows instead. Once ctx has ended, the error also matches that of ctx. If there is no
// error, the confirms have normally run.
//
// Transaction is refused within another one, a joined request, a step, a callback or a consumer. It rolls back if a
// step, a request or [Service.Send] is still running when work returns.
func (s *Service[Tx]) Transaction(ctx context.Context, work func(context.Context, Tx) error, options ...TransactionOption) error {
	if isJoined, err := s.joinCheck(ctx, work); isJoined {
		return err
	}
	if outer := findTransaction(ctx); outer != nil && !outer.read().isEnded {
		return errors.New("assent: Transaction cannot run within another transaction or a joined request")
	}
	s.locateEarly(ctx)
	return s.runCaller(ctx, collectOptions(options), localPlan{}, func(ctx context.Context, l *local[Tx]) error { return work(ctx, l.tx) })
}

func (s *Service[Tx]) makeCaller(ctx context.Context, options callerOptions) *caller[Tx] {
	t := &transaction{cluster: s.chooseCluster(ctx), xid: drawID("tx-", 12), isDecidedByCaller: true,
		labels: labels{Owner: s.config.Application, BusinessKey: options.businessKey}}
	if options.timeout != nil {
		t.deadline = time.Now().Add(*options.timeout)
	}
	c := &caller[Tx]{transaction: t, service: s, key: rowKey{t.xid, "caller-" + drawHex(8)}}
	if table := s.guardTable.value.Load(); table != nil && s.site.Load().reachesService.Load() && s.canDecide() {
		c.table = *table
		t.announcement = c.describeQuery()
	}
	return c
}

func (c *caller[Tx]) describeQuery() *announcement {
	s := c.service
	return &announcement{c.key.branch, s.config.URL + callbackPath + callerName, s.makeSigningKey(callerName, c.key.branch), c.table.queryPayload}
}

func (s *Service[Tx]) runCaller(ctx context.Context, options callerOptions, plan localPlan, work func(context.Context, *local[Tx]) error) error {
	if s.findLocal(ctx) != nil {
		return errors.New("assent: a transaction cannot begin within another one, a step, a callback or a consumer")
	}
	s.activity.begin()
	defer s.activity.end()
	if s.isClosing.Load() {
		return &OutcomeError{outcome: ErrRolledBack, cause: errClosed}
	}
	c := s.makeCaller(ctx, options)
	plan.role, plan.isolation = roleCaller, options.isolation
	l, err := s.beginLocal(ctx, plan, c.transaction)
	if err != nil {
		return &OutcomeError{c.xid, ErrRolledBack, err}
	}
	return c.run(ctx, l, work)
}

// run ends the local transaction.
func (c *caller[Tx]) run(ctx context.Context, l *local[Tx], work func(context.Context, *local[Tx]) error) error {
	c.local, c.monitor = l, l.monitor
	defer func() {
		if l.session != nil {
			_ = c.rollBack(ctx, errPanic)
		}
	}()
	err := work(l.makeScope(ctx), l)
	if ended := c.close(err); err == nil {
		err = ended.failure
	}
	if err = l.closeWork(ctx, err); err == nil {
		err = c.prepareDecision(ctx)
	}
	if err == nil {
		err = ctx.Err()
	}
	if err != nil {
		return c.rollBack(ctx, err)
	}
	return c.commit(ctx)
}

// prepareDecision makes sure that the cluster will follow the local commit.
func (c *caller[Tx]) prepareDecision(ctx context.Context) error {
	c.update(func(p *progress) {
		if p.needsClaims && !p.mayHaveBegun { // the claims begin it, and without work it has no time limit
			p.mayHaveBegun, p.deadline = true, time.Time{}
		}
	})
	known := c.claimRequests(ctx)
	if known.failure != nil || !known.needsDecision {
		return known.failure
	} else if time.Now().After(known.deadline) {
		return errors.New("assent: the timeout of the transaction has passed")
	}
	c.isHandedOver = c.monitor.hasTakeover() && ctx.Value(clusterKey{}) == nil // CheckSteps runs no process
	needsDelegation := (known.needsDelegation && !c.isCall) || c.isHandedOver
	if err := c.insertRow(ctx, !needsDelegation); err != nil || !needsDelegation {
		return err
	}
	return c.delegate(ctx)
}

// insertRow precedes a delegation, so that the cluster's query waits for the row's lock.
func (c *caller[Tx]) insertRow(ctx context.Context, mayTravelWithCommit bool) (err error) {
	s, l := c.service, c.local
	if c.announcement == nil {
		if err = s.checkCallbacks(ctx); err == nil {
			c.table, err = s.locate(ctx)
		}
	}
	if err == nil {
		err = l.runLast(ctx)
	}
	if err != nil {
		return err
	}
	l.last = &Statement{SQL: l.dialect.choose(decidePostgreSQL, decideMySQL), Args: []any{c.key.xid, c.key.branch, c.table.name}}
	if c.isCall {
		l.last.SQL = l.dialect.choose(decideCallPostgreSQL, decideCallMySQL)
		l.last.Args = append(l.last.Args, fmt.Sprintf(`{"value":%s}`, c.result))
	}
	if mayTravelWithCommit {
		return nil
	}
	return c.reviewTable(l.runLast(ctx))
}

// reviewTable returns the error of the row's insert. A restore may have replaced the table that the service knows.
func (c *caller[Tx]) reviewTable(err error) error {
	if sqlstate.Read(err) == nullViolation {
		c.service.guardTable.forget()
	}
	return err
}

func (c *caller[Tx]) delegate(ctx context.Context) error {
	query, known := c.describeQuery(), c.read()
	body := fields{"xid": c.xid, "branch": query.Branch, "incarnation": known.incarnation,
		"queryUrl": query.URL, "signingKey": query.SigningKey, "payload": query.Payload}
	if c.isHandedOver {
		body["handOver"] = true
	}
	var delegation struct {
		Status      string
		HasConfirms bool
	}
	limited, cancel := c.limit(ctx)
	defer cancel()
	err := c.cluster.send(limited, request{method: http.MethodPost, path: "/transaction/delegate", body: body, data: &delegation, isUrgent: true})
	if err != nil {
		return err
	}
	if c.service.hastenProbe(); delegation.Status != "PREPARING" {
		return errors.New("assent: the cluster has rolled the transaction back")
	}
	c.update(func(p *progress) { p.hasConfirms = p.hasConfirms || delegation.HasConfirms })
	return nil
}

func (c *caller[Tx]) commit(ctx context.Context) error {
	s, known := c.service, c.read()
	if err := c.reviewTable(s.commitLocal(ctx, c.local)); err != nil {
		if errors.Is(err, ErrRolledBack) || errors.Is(err, errEnded) {
			return c.rollBack(ctx, err)
		}
		if !known.needsDecision {
			return &OutcomeError{c.xid, ErrUnknown, err}
		}
		limited, cancel := detach(ctx)
		defer cancel()
		if hasCommitted, _, unknown := s.queryCaller(limited, c.key, callPayload{location: c.table.location}); unknown != nil {
			return &OutcomeError{c.xid, ErrUnknown, err}
		} else if !hasCommitted {
			return c.rollBack(ctx, err)
		}
	}
	if known.needsDecision && s.site.Load().clusterRow.value.Load() == nil && ctx.Value(clusterKey{}) == nil {
		s.background.start(func() { _, _ = s.recordCluster(s.life) }) // the next order and the pruning try again
	}
	if !known.hasBegun || c.isCall || c.isHandedOver {
		return nil
	}
	var wait time.Duration
	if known.hasConfirms {
		wait = confirmWait
	}
	if err := c.cluster.conclude(ctx, c.key, wait); err != nil {
		return &OutcomeError{c.xid, ErrUnknown, fmt.Errorf("the local transaction has committed, but the cluster cannot vouch for its steps: %w", err)}
	}
	return nil
}

// rollBack is for a transaction whose row cannot commit. It waits for the compensations only until ctx ends.
func (c *caller[Tx]) rollBack(ctx context.Context, cause error) error {
	c.close(cause)
	cause = c.service.rollBackLocal(ctx, c.local, cause)
	ended := c.update(func(p *progress) { p.isHeuristic = p.isHeuristic || errors.Is(cause, errEnded) })
	outcome := ErrRolledBack
	if ended.isHeuristic {
		outcome = ErrUnknown
	}
	if c.isRolledBack = true; ended.mayHaveBegun && !c.isCall {
		c.service.runDetached(ctx, func(ctx context.Context) { c.requestRollback(ctx, ended.describeRollback()) })
	}
	return &OutcomeError{c.xid, outcome, cause}
}

// requestRollback may fail, since the cluster's timeout then does the same.
func (c *caller[Tx]) requestRollback(ctx context.Context, body fields) {
	c.claimRequests(ctx)
	body["xid"], body["reason"], body["callerBranch"] = c.xid, "the caller has failed", c.key.branch
	err := c.cluster.send(ctx, request{method: http.MethodPost, path: "/transaction/rollback", wait: compensationWait, body: body, isUrgent: true})
	if err != nil && !hasCode(err, "TXN_NOT_FOUND") {
		c.service.config.getLogger().WarnContext(ctx, "assent: a rollback is left to the cluster", "xid", c.xid, "error", err)
	}
}

// queryCaller finds the caller's row, or bars it.
func (s *Service[Tx]) queryCaller(ctx context.Context, key rowKey, theirs callPayload) (hasCommitted bool, result json.RawMessage, err error) {
	err = s.runLocal(ctx, localPlan{key: key, initial: row{state: stateBarred}}, func(ctx context.Context, l *local[Tx]) (err error) {
		if hasCommitted = l.found.state == stateDone; !hasCommitted {
			return l.checkLocation(ctx, theirs.location)
		} else if theirs.HasResult {
			result, err = l.readStepResult(ctx)
		}
		return err
	})
	return hasCommitted, result, err
}
