package assent

// A *sql.Tx shows its statements and its commit only to its driver. The library therefore begins it in a DB of its
// own, whose driver borrows a connection from the application's pool for each transaction, and passes all calls on.

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"sync"
	"sync/atomic"

	"assent/internal/sqlstate"
)

var openBorrower = sync.OnceValue(func() *sql.DB {
	db := sql.OpenDB(borrower{})
	db.SetMaxIdleConns(0) // the end of a transaction returns its connection
	return db
})

type loanKey struct{}

// loan is what a transaction shares with its driver.
type loan struct {
	pool                                       *sql.DB
	dialect                                    Dialect
	monitor                                    *Monitor
	mayCommit, mayHaveCommitted, mayHaveFailed atomic.Bool
}

type borrower struct{}

func (b borrower) Driver() driver.Driver            { return b }
func (b borrower) Open(string) (driver.Conn, error) { return b.Connect(context.Background()) }

func (borrower) Connect(ctx context.Context) (driver.Conn, error) {
	terms, ok := ctx.Value(loanKey{}).(*loan)
	if !ok {
		return nil, errors.New("assent: this DB only begins the library's transactions: use the application's own")
	}
	conn, err := terms.pool.Conn(ctx)
	if err != nil {
		return nil, err
	}
	// The driver's connection is valid only until the function of Raw returns.
	lent, returned, done := make(chan any, 1), make(chan error, 1), make(chan struct{})
	go func() {
		defer close(done)
		defer close(lent)
		defer conn.Close()
		_ = conn.Raw(func(raw any) error {
			lent <- raw
			return <-returned
		})
	}()
	giveBack := func(err error) {
		returned <- err
		<-done
	}
	raw, ok := (<-lent).(contextConn)
	if !ok {
		giveBack(nil)
		return nil, errors.New("assent: the SQL driver lacks BeginTx, PrepareContext, ExecContext or QueryContext")
	}
	return &borrowedConn{contextConn: raw, loan: terms, giveBack: giveBack}, nil
}

type contextConn interface {
	driver.Conn
	driver.ConnBeginTx
	driver.ConnPrepareContext
	driver.ExecerContext
	driver.QueryerContext
}

// borrowedConn is also its own driver.Tx.
type borrowedConn struct {
	contextConn
	*loan
	giveBack func(error)
	tx       driver.Tx
	isClean  bool // the transaction has ended, and the connection is usable
}

// needsManualCommit is true where a deadlock ends the transaction, so that a further statement would commit alone.
func (c *borrowedConn) needsManualCommit() bool { return c.dialect == MySQL && c.monitor != nil }

func (c *borrowedConn) BeginTx(ctx context.Context, options driver.TxOptions) (_ driver.Tx, err error) {
	if c.needsManualCommit() {
		if _, err = c.contextConn.ExecContext(ctx, "set @assent_autocommit = @@autocommit, autocommit = 0", nil); err != nil {
			return nil, err
		}
	}
	c.tx, err = c.contextConn.BeginTx(ctx, options)
	return c, err
}

func (c *borrowedConn) Commit() error {
	if !c.mayCommit.Load() {
		_ = c.Rollback() // database/sql is done with the transaction in any case
		return errOwnCommit
	}
	err := c.tx.Commit()
	c.isClean = err == nil || (sqlstate.IsRefusal(err) && c.isAlive())
	c.mayHaveCommitted.Store(err == nil || !c.isClean)
	return err
}

// isAlive tells a server that has refused a statement from one that has crashed during it.
func (c *borrowedConn) isAlive() bool {
	ctx, cancel := context.WithTimeout(context.Background(), attemptTimeout)
	defer cancel()
	_, err := c.contextConn.ExecContext(ctx, c.dialect.choose("select 1", "rollback"), nil)
	return err == nil
}

func (c *borrowedConn) Rollback() error {
	err := c.tx.Rollback()
	c.isClean = err == nil
	return err
}

func (c *borrowedConn) Close() error {
	if c.isClean && c.needsManualCommit() {
		_, err := c.contextConn.ExecContext(context.Background(), "set autocommit = @assent_autocommit", nil)
		c.isClean = err == nil
	}
	if c.isClean {
		c.giveBack(nil)
	} else {
		c.giveBack(driver.ErrBadConn)
	}
	return nil
}

func (c *borrowedConn) noteError(err error) error {
	if err != nil && err != driver.ErrSkip {
		c.mayHaveFailed.Store(true)
	}
	return err
}

func (c *borrowedConn) ExecContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Result, error) {
	if err := c.monitor.Check(query); err != nil {
		return nil, err
	}
	result, err := c.contextConn.ExecContext(ctx, query, args)
	return result, c.noteError(err)
}

func (c *borrowedConn) QueryContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Rows, error) {
	if err := c.monitor.Check(query); err != nil {
		return nil, err
	}
	rows, err := c.contextConn.QueryContext(ctx, query, args)
	return rows, c.noteError(err)
}

func (c *borrowedConn) PrepareContext(ctx context.Context, query string) (driver.Stmt, error) {
	if err := c.monitor.Check(query); err != nil {
		return nil, err
	}
	c.mayHaveFailed.Store(true) // the errors of the statement bypass this connection
	return c.contextConn.PrepareContext(ctx, query)
}

func (c *borrowedConn) CheckNamedValue(value *driver.NamedValue) error {
	if checker, ok := c.contextConn.(driver.NamedValueChecker); ok {
		return checker.CheckNamedValue(value)
	}
	return driver.ErrSkip
}
