package assent

import (
	"context"
	"database/sql"
)

// Dialect is the kind of a database server.
type Dialect int

const (
	PostgreSQL Dialect = iota
	MySQL              // also MariaDB
)

// choose returns the text for the dialect.
func (d Dialect) choose(postgreSQL, mySQL string) string {
	if d == PostgreSQL {
		return postgreSQL
	}
	return mySQL
}

// Database adapts a driver or an ORM whose transactions have the type Tx. SQL and the packages assentpgx, assentgorm
// and assentsqlx provide one, and AdaptSQL helps to write another.
//
// The transaction that a function gets from the library follows these rules:
//
//   - Only the library ends it. Commit, Rollback and their statements in SQL fail, and so does every statement after
//     the end.
//   - If it ends all the same, as through DDL on MariaDB, the error matches [ErrUnknown], and a transaction with steps
//     gets the outcome HEURISTIC.
//   - After a rollback to a savepoint around a step, the transaction can only roll back. Send each statement about a
//     savepoint by itself.
//   - After a deadlock on MariaDB or MySQL, no further statement commits.
type Database[Tx any] interface {
	Dialect() Dialect
	// Begin returns the handle for the application, which must refuse a commit and every statement after the end,
	// and the Session with which the library ends the transaction.
	Begin(ctx context.Context, options BeginOptions) (Tx, Session, error)
	// Unwrap returns comparable values, which are equal for all handles of one transaction and differ otherwise.
	// The application may have begun tx.
	Unwrap(tx Tx) Executor
}

// LimitedDatabase is a Database that knows the size of the application's pool. A service lets that many processes make
// calls at the same time, and otherwise ten.
type LimitedDatabase interface {
	// GetPoolSize returns 0 for a pool without a limit.
	GetPoolSize() int
}

// BeginOptions describe a transaction of the library.
type BeginOptions struct {
	// IsCaller selects the application's pool. All other transactions use a second one, because callers hold their
	// connections while they wait for steps.
	IsCaller  bool
	Isolation sql.IsolationLevel
	// First, unless it is nil, runs before Begin returns. It may travel with BEGIN.
	First *Statement
	// Monitor checks the application's statements. It is nil if there will be none.
	Monitor *Monitor
}

// Statement is one of the library, with the placeholders of the dialect.
type Statement struct {
	SQL  string
	Args []any
	// Read is called with the Scan function of each row. It is nil if the rows do not matter.
	Read func(scan func(...any) error) error
}

// Executor runs statements in one transaction.
type Executor interface {
	// Run returns the number of affected rows if the statement has no Read.
	Run(ctx context.Context, statement Statement) (int64, error)
}

// Session ends a transaction. Both methods release the connection, even if they fail.
type Session interface {
	// Commit first runs last, unless that is nil, and rolls back if it fails. The error matches ErrRolledBack if the
	// transaction has certainly not committed.
	Commit(ctx context.Context, last *Statement) error
	Rollback(ctx context.Context)
}
