package assentpgx

import (
	"context"
	"errors"
	"strconv"
	"sync"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"assent"
)

const idle = 'I' // the status of a connection without a transaction

// session is a transaction of the library.
type session struct {
	conn    *pgxpool.Conn
	monitor *assent.Monitor
	root    handle

	mu              sync.Mutex // keeps a statement from overlapping with the end
	savepoints      int
	hasLargeObjects bool // they bypass the handle, so pgx itself must see the commit
	hasSentCommit   bool
	isEnded         bool
}

func (s *session) checkOpen() error {
	if s.isEnded {
		return pgx.ErrTxClosed
	}
	if s.conn.Conn().PgConn().TxStatus() == idle {
		return s.monitor.NoteEnd()
	}
	return nil
}

// runChecked calls run unless the transaction has ended, or the statement would end it.
func runChecked[T any](s *session, statement string, run func() (T, error)) (result T, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err = s.checkOpen(); err == nil {
		err = s.monitor.Check(statement)
	}
	if err != nil {
		return result, err
	}
	return run()
}

// handle is the pgx.Tx that the application gets, or one that is nested in it.
type handle struct {
	pgx.Tx
	session   *session
	savepoint string // of a nested one
	isClosed  bool
}

func (h *handle) Begin(ctx context.Context) (pgx.Tx, error) {
	return runChecked(h.session, "", func() (pgx.Tx, error) {
		nested, err := h.Tx.Begin(ctx)
		if err != nil {
			return nil, err
		}
		h.session.savepoints++
		name := "sp_" + strconv.Itoa(h.session.savepoints)
		return &handle{Tx: nested, session: h.session, savepoint: name}, h.session.monitor.Check("savepoint " + name)
	})
}

func (h *handle) Commit(ctx context.Context) error {
	if h.savepoint == "" {
		return h.close(ctx, "commit", refuseEnd)
	}
	return h.close(ctx, "release "+h.savepoint, h.Tx.Commit)
}

func (h *handle) Rollback(ctx context.Context) error {
	if h.savepoint == "" {
		return h.close(ctx, "rollback", refuseEnd)
	}
	return h.close(ctx, "rollback to "+h.savepoint, h.Tx.Rollback)
}

func refuseEnd(context.Context) error {
	return errors.New("assent: only the library ends this transaction")
}

func (h *handle) close(ctx context.Context, statement string, run func(context.Context) error) error {
	if h.isClosed {
		return pgx.ErrTxClosed
	}
	h.isClosed = h.savepoint != ""
	_, err := runChecked(h.session, statement, func() (any, error) { return nil, run(ctx) })
	return err
}

func (h *handle) Exec(ctx context.Context, sql string, args ...any) (pgconn.CommandTag, error) {
	return runChecked(h.session, sql, func() (pgconn.CommandTag, error) { return h.Tx.Exec(ctx, sql, args...) })
}

func (h *handle) Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error) {
	rows, err := runChecked(h.session, sql, func() (pgx.Rows, error) { return h.Tx.Query(ctx, sql, args...) })
	if rows == nil { // programs may leave the error to Rows.Err
		return pgx.FailedBatchResults(&pgx.Batch{}, err).Query()
	}
	return rows, err
}

func (h *handle) QueryRow(ctx context.Context, sql string, args ...any) pgx.Row {
	row, err := runChecked(h.session, sql, func() (pgx.Row, error) { return h.Tx.QueryRow(ctx, sql, args...), nil })
	if err != nil {
		return pgx.FailedBatchResults(&pgx.Batch{}, err).QueryRow()
	}
	return row
}

func (h *handle) SendBatch(ctx context.Context, batch *pgx.Batch) pgx.BatchResults {
	results, err := runChecked(h.session, "", func() (pgx.BatchResults, error) {
		for _, query := range batch.QueuedQueries {
			if err := h.session.monitor.Check(query.SQL); err != nil {
				return nil, err
			}
		}
		return h.Tx.SendBatch(ctx, batch), nil
	})
	if err != nil {
		return pgx.FailedBatchResults(batch, err)
	}
	return results
}

func (h *handle) Prepare(ctx context.Context, name, sql string) (*pgconn.StatementDescription, error) {
	return runChecked(h.session, sql, func() (*pgconn.StatementDescription, error) { return h.Tx.Prepare(ctx, name, sql) })
}

func (h *handle) CopyFrom(ctx context.Context, table pgx.Identifier, columns []string, source pgx.CopyFromSource) (int64, error) {
	return runChecked(h.session, "", func() (int64, error) { return h.Tx.CopyFrom(ctx, table, columns, source) })
}

func (h *handle) LargeObjects() pgx.LargeObjects {
	h.session.mu.Lock()
	defer h.session.mu.Unlock()
	if h.session.isEnded {
		var closed pgx.Batch
		closed.BeginTx(pgx.TxOptions{})
		return pgx.FailedBatchResults(&closed, pgx.ErrTxClosed).Tx().LargeObjects()
	}
	h.session.hasLargeObjects = true
	return h.Tx.LargeObjects()
}
