package assent

import (
	"context"
	"database/sql"
	"errors"
	"strconv"
	"strings"
	"sync"

	"assent/internal/sqlstate"
)

// local is a database transaction, with what the guard and the outbox must know about it.
type local[Tx any] struct {
	tx       Tx
	global   *transaction // nil unless it is that of a caller
	dialect  Dialect
	executor Executor
	session  Session  // nil if the application has begun the transaction, and after the end
	monitor  *Monitor // nil if the application runs nothing in it
	localPlan
	found row        // what the put of the plan has found
	last  *Statement // travels with the commit

	mu       sync.Mutex // held during a send
	isEnding bool
	hasSent  bool
	table    string   // of the outbox
	sentRows []string // the xids of the messages that need a position before the commit
}

// localPlan describes a transaction that the library begins.
type localPlan struct {
	role      role
	isolation sql.IsolationLevel
	key       rowKey // unless it is empty, the transaction begins with the put of this row
	initial   row
	isInCall  bool // it is a call of a process, or a step within one
	isUndo    bool // it is a caller that undoes the start or a signal of a process
}

type role int

const (
	roleLibrary role = iota // the application runs nothing in it
	roleCaller              // also a consumer
	roleStep
	roleCompensation
	roleConfirm
	roleDelivery // of a saga's step
)

// adapt replaces each ? by the dialect's placeholder.
func (l *local[Tx]) adapt(statement string) string {
	if l.dialect != PostgreSQL {
		return statement
	}
	parts := strings.Split(statement, "?")
	for i := range parts[:len(parts)-1] {
		parts[i] += "$" + strconv.Itoa(i+1)
	}
	return strings.Join(parts, "")
}

func (l *local[Tx]) exec(ctx context.Context, statement string, args ...any) (int64, error) {
	return l.executor.Run(ctx, Statement{SQL: l.adapt(statement), Args: args})
}

// runLast runs the statement that would travel with the commit.
func (l *local[Tx]) runLast(ctx context.Context) (err error) {
	if last := l.last; last != nil {
		l.last = nil
		_, err = l.executor.Run(ctx, *last)
	}
	return l.explainLast(err)
}

// explainLast recognizes a guard row that has gone, which on PostgreSQL only the application can cause.
func (l *local[Tx]) explainLast(err error) error {
	if err != nil && l.key.xid != "" && sqlstate.Read(err) == divisionByZero {
		return l.monitor.NoteEnd()
	}
	return err
}

// readRow scans the only row into columns, and reports whether there is one.
func (l *local[Tx]) readRow(ctx context.Context, columns []any, statement string, args ...any) (found bool, err error) {
	read := func(scan func(...any) error) error {
		found = true
		return scan(columns...)
	}
	_, err = l.executor.Run(ctx, Statement{l.adapt(statement), args, read})
	return found, err
}

// makeScope returns the context of the application's function, which an ORM also keeps for its hooks.
func (l *local[Tx]) makeScope(ctx context.Context) context.Context { return &scope{ctx, l.global, l} }

// findLocal returns the open transaction in whose function the context was given.
func (s *Service[Tx]) findLocal(ctx context.Context) *local[Tx] {
	if l, ok := ctx.Value(localKey{}).(*local[Tx]); ok {
		if _, isOpen := s.locals.Load(l.executor); isOpen {
			return l
		}
	}
	return nil
}

// beginLocal must be followed by rollBackLocal, unless it fails. Only a caller has a global transaction.
func (s *Service[Tx]) beginLocal(ctx context.Context, plan localPlan, global *transaction) (_ *local[Tx], err error) {
	l := &local[Tx]{dialect: s.db.Dialect(), global: global, localPlan: plan}
	if plan.role != roleLibrary {
		l.monitor = &Monitor{dialect: l.dialect}
	}
	options := BeginOptions{IsCaller: plan.role == roleCaller, Isolation: plan.isolation, Monitor: l.monitor}
	var first putResult
	if plan.key.xid != "" && l.dialect == PostgreSQL {
		options.First = new(first.makeStatement(plan.key, plan.initial))
	}
	if l.tx, l.session, err = s.db.Begin(l.makeScope(ctx), options); err != nil {
		return nil, err
	}
	l.executor = s.db.Unwrap(l.tx)
	s.locals.Store(l.executor, l)
	if l.dialect == MySQL && l.monitor != nil { // after a deadlock, MySQL silently begins a transaction that lacks it
		_, err = l.exec(ctx, "savepoint assent_begin")
	}
	if options.First != nil {
		l.found, err = first.interpret(plan.key)
	} else if err == nil && plan.key.xid != "" {
		l.found, err = l.put(ctx, plan.key, plan.initial)
	}
	if err != nil {
		return nil, s.rollBackLocal(ctx, l, err)
	}
	return l, nil
}

// checkContinuity fails unless the database is still in the transaction that the library has begun.
func (l *local[Tx]) checkContinuity(ctx context.Context, isSuspect bool) error {
	_, err := l.exec(ctx, l.dialect.choose("savepoint assent_end", "release savepoint assent_begin"))
	const noTransaction = "25P01"
	if err != nil && isSuspect && (l.dialect == MySQL || sqlstate.Read(err) == noTransaction) {
		return l.monitor.NoteEnd()
	}
	return err
}

// closeWork follows the application's function, whose error it takes. It returns nil if the transaction may commit.
func (l *local[Tx]) closeWork(ctx context.Context, err error) error {
	if !l.mu.TryLock() {
		return errors.Join(err, errors.New("assent: a Send is still running at the end of its transaction"))
	}
	l.isEnding = true
	l.mu.Unlock()
	isSuspect, failure := l.monitor.read()
	if err == nil {
		err = failure
	}
	// In other roles, the last statement of the guard notices a deadlock.
	if isSuspect || (err == nil && l.dialect == MySQL && l.role == roleCaller) {
		if lost := l.checkContinuity(ctx, isSuspect); err == nil {
			err = lost
		}
	}
	if err != nil {
		return err
	}
	return l.positionMessages(ctx)
}

// rollBackLocal does nothing after a commit. It returns the cause, which matches errEnded if work may have committed.
func (s *Service[Tx]) rollBackLocal(ctx context.Context, l *local[Tx], cause error) error {
	if session := l.session; session != nil {
		l.session = nil
		ctx, cancel := detach(ctx)
		defer cancel()
		session.Rollback(ctx)
		s.locals.Delete(l.executor)
	}
	if _, failure := l.monitor.read(); failure == errEnded && !errors.Is(cause, errEnded) {
		return errors.Join(errEnded, cause)
	}
	return cause
}

func (s *Service[Tx]) commitLocal(ctx context.Context, l *local[Tx]) error {
	if l.hasSent {
		defer s.notifyLeader()
	}
	session := l.session
	l.session = nil
	defer s.locals.Delete(l.executor)
	return l.explainLast(session.Commit(ctx, l.last))
}

// runLocal runs work in a transaction of the pool for steps, and commits unless it fails. The work's context is
// outside any global transaction, so it never waits for a second connection of that pool.
func (s *Service[Tx]) runLocal(ctx context.Context, plan localPlan, work func(context.Context, *local[Tx]) error) (err error) {
	s.activity.begin()
	defer s.activity.end()
	l, err := s.beginLocal(ctx, plan, nil)
	if err != nil {
		return err
	}
	defer func() { err = s.rollBackLocal(ctx, l, err) }()
	if err := l.closeWork(ctx, work(l.makeScope(ctx), l)); err != nil {
		return err
	}
	return s.commitLocal(ctx, l)
}
