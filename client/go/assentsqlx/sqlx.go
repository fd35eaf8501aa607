// Package assentsqlx lets an assent.Service use sqlx.
package assentsqlx

import (
	"context"
	"database/sql"

	"github.com/jmoiron/sqlx"

	"assent"
)

// New returns a database whose transactions have the settings of db. Steps run in the pool of steps, which may be
// db if its pool has no limit.
func New(dialect assent.Dialect, db, steps *sqlx.DB) assent.Database[*sqlx.Tx] {
	begin := func(ctx context.Context, pool *sql.DB, options *sql.TxOptions) (*sqlx.Tx, error) {
		configured := *db
		configured.DB = pool
		return configured.BeginTxx(ctx, options)
	}
	return assent.AdaptSQL(dialect, db.DB, steps.DB, begin, func(tx *sqlx.Tx) *sql.Tx { return tx.Tx })
}
