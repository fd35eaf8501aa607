// Package assentgorm lets an assent.Service use GORM.
package assentgorm

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"gorm.io/gorm"

	"assent"
)

var dialects = map[string]assent.Dialect{"postgres": assent.PostgreSQL, "mysql": assent.MySQL}

// New returns a database whose transactions have the conditions, values, settings and plugins of db, like those of
// db.Transaction. Steps run in the pool of steps, which may be db if its pool has no limit.
//
// The Transaction method of such a transaction takes a savepoint. A hook may call a step with tx.Statement.Context.
//
// New adds a plugin to db, so call it before other goroutines use db.
func New(db, steps *gorm.DB) (assent.Database[*gorm.DB], error) {
	dialect, isKnown := dialects[db.Name()]
	if !isKnown {
		return nil, fmt.Errorf("assent: the database must be PostgreSQL, MariaDB or MySQL, not %s", db.Name())
	}
	callerPool, err := db.DB()
	if err != nil {
		return nil, err
	}
	stepPool, err := steps.DB()
	if err != nil {
		return nil, err
	}
	if err := db.Use(cacheBypass{}); err != nil && !errors.Is(err, gorm.ErrRegistered) {
		return nil, err
	}
	base := db.Scopes().WithContext(db.Statement.Context) // a copy of what the next statement of db would inherit
	begin := func(ctx context.Context, pool *sql.DB, options *sql.TxOptions) (*gorm.DB, error) {
		libraryPool.Store(pool)
		session := base.WithContext(ctx)
		session.Statement.ConnPool = pool
		tx := session.Begin(options)
		return tx, tx.Error
	}
	return assent.AdaptSQL(dialect, callerPool, stepPool, begin, unwrap), nil
}

func unwrap(db *gorm.DB) *sql.Tx {
	var pool any = db.Statement.ConnPool
	for {
		prepared, ok := pool.(*gorm.PreparedStmtTX)
		if !ok {
			tx, _ := pool.(*sql.Tx)
			return tx
		}
		pool = prepared.Tx
	}
}
