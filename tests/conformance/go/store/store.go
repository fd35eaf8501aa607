// Package store stands for a package that sqlc has generated, as far as the manual's recipe uses it.
package store

import (
	"context"
	"database/sql"
)

// Executor is a DB or a transaction.
type Executor interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
}

// Queries runs statements that are not prepared.
type Queries struct{ executor Executor }

// New returns the queries of a DB or a transaction.
func New(executor Executor) *Queries { return &Queries{executor} }

// AddItem inserts a row.
func (q *Queries) AddItem(ctx context.Context, item string) error {
	_, err := q.executor.ExecContext(ctx, "insert into stock values ($1, 0)", item)
	return err
}
