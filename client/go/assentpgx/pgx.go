// Package assentpgx lets an assent.Service use a pool of pgx.
package assentpgx

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"assent"
	"assent/internal/sqlstate"
)

var isolationLevels = map[sql.IsolationLevel]pgx.TxIsoLevel{
	sql.LevelDefault:         "",
	sql.LevelReadUncommitted: pgx.ReadUncommitted,
	sql.LevelReadCommitted:   pgx.ReadCommitted,
	sql.LevelRepeatableRead:  pgx.RepeatableRead,
	sql.LevelSnapshot:        pgx.RepeatableRead,
	sql.LevelSerializable:    pgx.Serializable,
}

// Database is an assent.Database.
type Database struct{ callers, steps *pgxpool.Pool }

// New opens a second pool for steps, with the settings of the application's.
func New(ctx context.Context, pool *pgxpool.Pool) (*Database, error) {
	steps, err := pgxpool.NewWithConfig(ctx, pool.Config())
	if err != nil {
		return nil, err
	}
	return &Database{pool, steps}, nil
}

// Close closes the second pool.
func (d *Database) Close() { d.steps.Close() }

func (d *Database) Dialect() assent.Dialect { return assent.PostgreSQL }

func (d *Database) GetPoolSize() int { return int(d.callers.Stat().MaxConns()) }

func (d *Database) Unwrap(tx pgx.Tx) assent.Executor {
	if ours, ok := tx.(*handle); ok {
		return executor{&ours.session.root}
	}
	return executor{tx}
}

func (d *Database) Begin(ctx context.Context, options assent.BeginOptions) (pgx.Tx, assent.Session, error) {
	level, isKnown := isolationLevels[options.Isolation]
	if !isKnown {
		return nil, nil, fmt.Errorf("assent: PostgreSQL lacks the isolation level %v", options.Isolation)
	}
	pool := d.steps
	if options.IsCaller {
		pool = d.callers
	}
	// A connection that the server has closed is noticed only by its first statement, and is then discarded.
	for failures := int32(0); ; failures++ {
		conn, err := pool.Acquire(ctx)
		if err != nil {
			return nil, nil, err
		}
		tx, err := begin(ctx, conn.Conn(), pgx.TxOptions{IsoLevel: level}, options.First)
		if err == nil {
			s := &session{conn: conn, monitor: options.Monitor}
			s.root = handle{Tx: tx, session: s}
			return &s.root, s, nil
		}
		isStale := conn.Conn().IsClosed() && ctx.Err() == nil
		conn.Release() // which closes a connection that is in a transaction
		if !isStale || failures >= pool.Stat().MaxConns() {
			return nil, nil, err
		}
	}
}

func begin(ctx context.Context, conn *pgx.Conn, options pgx.TxOptions, first *assent.Statement) (pgx.Tx, error) {
	if first == nil {
		return conn.BeginTx(ctx, options)
	}
	var batch pgx.Batch
	batch.BeginTx(options)
	batch.Queue(first.SQL, first.Args...).Query(func(rows pgx.Rows) error { return readRows(rows, first.Read) })
	results := conn.SendBatch(ctx, &batch)
	return results.Tx(), results.Close()
}

func readRows(rows pgx.Rows, read func(func(...any) error) error) error {
	defer rows.Close()
	for rows.Next() {
		if read == nil {
			continue
		}
		if err := read(rows.Scan); err != nil {
			return err
		}
	}
	return rows.Err()
}

type executor struct{ tx pgx.Tx }

func (e executor) Run(ctx context.Context, statement assent.Statement) (int64, error) {
	if statement.Read == nil {
		tag, err := e.tx.Exec(ctx, statement.SQL, statement.Args...)
		return tag.RowsAffected(), err
	}
	rows, err := e.tx.Query(ctx, statement.SQL, statement.Args...)
	if err != nil {
		return 0, err
	}
	return 0, readRows(rows, statement.Read)
}

// rolledBackError is the cause of a commit that has certainly failed.
type rolledBackError struct{ error }

func (e rolledBackError) Unwrap() error        { return e.error }
func (e rolledBackError) Is(target error) bool { return target == assent.ErrRolledBack }

func (s *session) Commit(ctx context.Context, last *assent.Statement) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	defer s.end(ctx)
	if err := s.checkOpen(); err != nil {
		return err
	}
	if s.conn.Conn().IsClosed() {
		return rolledBackError{pgconn.ErrConnClosed}
	}
	if last != nil && s.hasLargeObjects {
		if _, err := s.root.Tx.Exec(ctx, last.SQL, last.Args...); err != nil {
			return rolledBackError{err}
		}
		last = nil
	}
	if err := ctx.Err(); err != nil {
		return rolledBackError{err}
	}
	err := s.sendCommit(ctx, last)
	s.hasSentCommit = true
	if isRefusal(err) {
		return rolledBackError{err}
	}
	return err
}

// isRefusal takes the response to COMMIT. The session survives only the severity ERROR.
func isRefusal(err error) bool {
	if e, ok := errors.AsType[*pgconn.PgError](err); ok {
		return e.SeverityUnlocalized == "ERROR" && sqlstate.IsRefusal(e)
	}
	return errors.Is(err, pgx.ErrTxCommitRollback)
}

func (s *session) sendCommit(ctx context.Context, last *assent.Statement) error {
	if last == nil {
		return s.root.Tx.Commit(ctx)
	}
	var batch pgx.Batch // after an error, the server skips the rest
	batch.Queue(last.SQL, last.Args...)
	batch.Queue("commit")
	return s.root.Tx.SendBatch(ctx, &batch).Close()
}

func (s *session) Rollback(ctx context.Context) {
	s.mu.Lock()
	defer s.mu.Unlock()
	_ = s.checkOpen()
	s.end(ctx)
}

// end rolls back whatever is open, and releases the connection.
func (s *session) end(ctx context.Context) {
	if s.isEnded {
		return
	}
	if s.isEnded = true; !s.hasSentCommit || s.conn.Conn().PgConn().TxStatus() != idle {
		_ = s.root.Tx.Rollback(ctx)
	}
	s.conn.Release()
}
