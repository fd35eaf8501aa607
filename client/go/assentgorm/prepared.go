package assentgorm

// GORM shares one cache of prepared statements among all sessions, but a statement serves only the transactions of the
// DB that has prepared it. The library's transactions have a DB of their own, so they bypass that cache.

import (
	"database/sql"
	"errors"
	"sync/atomic"

	"gorm.io/gorm"
)

// libraryPool is the DB in which the library begins its transactions.
var libraryPool atomic.Pointer[sql.DB]

type cacheBypass struct{}

func (cacheBypass) Name() string { return "assent:bypass_statement_cache" }

func (b cacheBypass) Initialize(db *gorm.DB) error {
	callbacks := db.Callback()
	return errors.Join(
		callbacks.Create().Before("*").Register(b.Name(), bypassCache),
		callbacks.Query().Before("*").Register(b.Name(), bypassCache),
		callbacks.Update().Before("*").Register(b.Name(), bypassCache),
		callbacks.Delete().Before("*").Register(b.Name(), bypassCache),
		callbacks.Row().Before("*").Register(b.Name(), bypassCache),
		callbacks.Raw().Before("*").Register(b.Name(), bypassCache))
}

func bypassCache(db *gorm.DB) {
	if _, isPrepared := db.Statement.ConnPool.(*gorm.PreparedStmtTX); !isPrepared {
		return
	}
	if tx := unwrap(db); tx != nil {
		plain := gorm.DB{Config: db.Config, Statement: &gorm.Statement{ConnPool: tx}}
		if pool, _ := plain.DB(); pool == libraryPool.Load() {
			db.Statement.ConnPool = tx
		}
	}
}
