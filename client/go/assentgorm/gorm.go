// Package assentgorm lets an assent.Service use GORM.
package assentgorm

import (
	"context"
	"database/sql"
	"fmt"

	"gorm.io/gorm"

	"assent"
)

var dialects = map[string]assent.Dialect{"postgres": assent.PostgreSQL, "mysql": assent.MySQL}

// New returns a database whose transactions have the settings and plugins of db. Steps run in the pool of steps,
// which may be db if its pool has no limit.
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
	begin := func(ctx context.Context, pool *sql.DB, options *sql.TxOptions) (*gorm.DB, error) {
		session := db.Session(&gorm.Session{Context: ctx, NewDB: true})
		session.Statement.ConnPool = pool
		tx := session.Begin(options)
		return tx, tx.Error
	}
	return assent.AdaptSQL(dialect, callerPool, stepPool, begin, unwrap), nil
}

func unwrap(db *gorm.DB) *sql.Tx {
	var pool any = db.Statement.ConnPool
	if prepared, ok := pool.(*gorm.PreparedStmtTX); ok {
		pool = prepared.Tx
	}
	tx, _ := pool.(*sql.Tx)
	return tx
}
