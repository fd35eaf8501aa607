//go:build gorm

package main

import (
	"context"

	"gorm.io/driver/mysql"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"

	"assent"
	"assent/assentgorm"
)

func openGORM() *gorm.DB {
	if findDialect() == assent.PostgreSQL {
		return must(gorm.Open(postgres.New(postgres.Config{Conn: openSQL()})))
	}
	return must(gorm.Open(mysql.New(mysql.Config{Conn: openSQL()})))
}

func init() {
	start = func() {
		serve(adapter[*gorm.DB]{must(assentgorm.New(openGORM(), openGORM())),
			func(_ context.Context, tx *gorm.DB) error { return tx.Commit().Error },
			func(_ context.Context, tx *gorm.DB, work func(*gorm.DB) error) error { return tx.Transaction(work) }})
	}
}
