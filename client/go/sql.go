package assent

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
)

// SQL adapts database/sql. Steps run in the second pool, which may be the first one if that has no limit.
//
// A *sql.Tx of the library belongs to a DB of its own, through which the library sees commits and savepoints. Its Stmt
// therefore refuses a statement of the application's DB, with "statement from different database used". Use its
// PrepareContext instead. For sqlc, pass the transaction to the generated New, also with emit_prepared_queries: the
// queries of its Prepare work outside the library's transactions, but their WithTx does not work with those.
func SQL(dialect Dialect, callers, steps *sql.DB) Database[*sql.Tx] {
	begin := func(ctx context.Context, db *sql.DB, options *sql.TxOptions) (*sql.Tx, error) {
		return db.BeginTx(ctx, options)
	}
	return AdaptSQL(dialect, callers, steps, begin, func(tx *sql.Tx) *sql.Tx { return tx })
}

// AdaptSQL is SQL for a library on top of database/sql. The function begin must begin its transaction in the DB and
// with the context that it is given. The function unwrap returns nil if its argument is no transaction.
func AdaptSQL[Tx any](dialect Dialect, callers, steps *sql.DB, begin func(context.Context, *sql.DB, *sql.TxOptions) (Tx, error),
	unwrap func(Tx) *sql.Tx) Database[Tx] {
	return &sqlDatabase[Tx]{dialect, callers, steps, begin, unwrap}
}

type sqlDatabase[Tx any] struct {
	dialect        Dialect
	callers, steps *sql.DB
	begin          func(context.Context, *sql.DB, *sql.TxOptions) (Tx, error)
	unwrap         func(Tx) *sql.Tx
}

func (d *sqlDatabase[Tx]) Dialect() Dialect      { return d.dialect }
func (d *sqlDatabase[Tx]) GetPoolSize() int      { return d.callers.Stats().MaxOpenConnections }
func (d *sqlDatabase[Tx]) Unwrap(tx Tx) Executor { return sqlExecutor{d.unwrap(tx)} }

func (d *sqlDatabase[Tx]) Begin(ctx context.Context, options BeginOptions) (tx Tx, _ Session, err error) {
	session := &sqlSession{loan: loan{pool: d.steps, dialect: d.dialect, monitor: options.Monitor}}
	if options.IsCaller {
		session.pool = d.callers
	} else if d.steps == d.callers && d.steps.Stats().MaxOpenConnections > 0 {
		return tx, nil, errors.New("assent: callers could hold every connection of a limited pool: give the adapter a second pool for steps")
	}
	if tx, err = d.beginLoan(ctx, &session.loan, options.Isolation); err != nil {
		return tx, nil, err
	}
	if session.tx = d.unwrap(tx); options.First != nil {
		if _, err = session.Run(ctx, *options.First); err != nil {
			session.Rollback(ctx)
		}
	}
	return tx, session, err
}

// beginLoan survives stale connections. database/sql does that by opening a new connection for its last attempt, but
// a new connection of the borrower is only the pool's next one. Each failure discards those that it has tried.
func (d *sqlDatabase[Tx]) beginLoan(ctx context.Context, terms *loan, isolation sql.IsolationLevel) (Tx, error) {
	ctx, options := context.WithValue(ctx, loanKey{}, terms), &sql.TxOptions{Isolation: isolation}
	tx, err := d.begin(ctx, openBorrower(), options)
	if errors.Is(err, driver.ErrBadConn) {
		for stale := terms.pool.Stats().OpenConnections; stale >= 0 && errors.Is(err, driver.ErrBadConn); stale-- {
			tx, err = d.begin(ctx, openBorrower(), options)
		}
	}
	return tx, err
}

type sqlExecutor struct{ tx *sql.Tx }

func (e sqlExecutor) Run(ctx context.Context, statement Statement) (int64, error) {
	if e.tx == nil {
		return 0, errors.New("assent: the handle is not that of a database transaction")
	}
	if statement.Read == nil {
		result, err := e.tx.ExecContext(ctx, statement.SQL, statement.Args...)
		if err != nil {
			return 0, err
		}
		return result.RowsAffected()
	}
	rows, err := e.tx.QueryContext(ctx, statement.SQL, statement.Args...)
	if err != nil {
		return 0, err
	}
	defer rows.Close()
	for rows.Next() {
		if err := statement.Read(rows.Scan); err != nil {
			return 0, err
		}
	}
	return 0, rows.Err()
}

type sqlSession struct {
	sqlExecutor
	loan
}

func (s *sqlSession) Rollback(context.Context) { _ = s.tx.Rollback() }

func (s *sqlSession) Commit(ctx context.Context, last *Statement) error {
	if last == nil && s.dialect == PostgreSQL && s.mayHaveFailed.Load() { // its COMMIT would roll back, which drivers report differently
		last = &Statement{SQL: "select 1"}
	}
	if last != nil {
		if _, err := s.Run(ctx, *last); err != nil {
			s.Rollback(ctx)
			return rolledBackError{err}
		}
	}
	s.mayCommit.Store(true)
	err := s.tx.Commit()
	if err == nil {
		return nil
	}
	s.Rollback(ctx)
	if !s.mayHaveCommitted.Load() {
		return rolledBackError{err}
	}
	return err
}
