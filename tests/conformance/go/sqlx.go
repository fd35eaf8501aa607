//go:build sqlx

package main

import (
	"context"

	"github.com/jmoiron/sqlx"

	"assent/assentsqlx"
)

func init() {
	start = func() {
		driver, _ := findAddress()
		db := assentsqlx.New(findDialect(), sqlx.NewDb(openSQL(), driver), sqlx.NewDb(openSQL(), driver))
		serve(adapter[*sqlx.Tx]{db, func(_ context.Context, tx *sqlx.Tx) error { return tx.Commit() }, nestBySQL[*sqlx.Tx]})
	}
}
