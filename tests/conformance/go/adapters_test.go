// What applications do with GORM and with prepared statements.
package main

import (
	"context"
	"database/sql"
	"errors"
	"slices"
	"testing"
	"time"

	"gorm.io/driver/postgres"
	"gorm.io/gorm"

	"assent"
	"assent/assentgorm"
	"conformance/store"
)

type hookedOrder struct {
	ID      int
	Reserve func(context.Context, int) (int, error) `gorm:"-"`
}

type reservation struct{ ID int }

func (o *hookedOrder) AfterCreate(tx *gorm.DB) error {
	_, err := o.Reserve(tx.Statement.Context, o.ID)
	return err
}

func TestAStepOfAHookOfGORMFollowsItsTransaction(t *testing.T) {
	db := must(gorm.Open(postgres.Open(""), &gorm.Config{PrepareStmt: true}))
	if err := db.AutoMigrate(&hookedOrder{}, &reservation{}); err != nil {
		t.Fatal(err)
	}
	service := startServiceWith(t, must(assentgorm.New(db, db)))
	reserve := assent.Saga(service, "reserve", func(_ context.Context, tx *gorm.DB, id int) (int, error) {
		return id, tx.Create(&reservation{id}).Error
	}, func(_ context.Context, tx *gorm.DB, call assent.Call[int, int]) error {
		return tx.Delete(&reservation{call.Argument}).Error
	})
	for id, expected := range map[int]error{1: nil, 2: errors.New("declined")} {
		var xid string
		err := service.Transaction(background, func(ctx context.Context, tx *gorm.DB) error {
			xid = assent.XID(ctx)
			return errors.Join(tx.Create(&hookedOrder{id, reserve}).Error, expected)
		})
		if _, lost := service.Status(background, xid, time.Minute); !errors.Is(err, expected) || lost != nil {
			t.Error(id, err, lost)
		}
	}
	if err := db.Create(&hookedOrder{3, reserve}).Error; !errors.Is(err, assent.ErrNoTransaction) {
		t.Error(err)
	}
	for _, model := range []any{&hookedOrder{}, &reservation{}} {
		var ids []int
		if err := db.Model(model).Pluck("id", &ids).Error; err != nil || !slices.Equal(ids, []int{1}) {
			t.Errorf("%T: %v, %v", model, ids, err)
		}
	}
}

func TestATransactionTakesOnlyItsOwnPreparedStatements(t *testing.T) {
	const insert = "insert into stock values ($1, 0)"
	db := must(sql.Open("pgx", ""))
	service, prepared := startServiceWith(t, assent.SQL(assent.PostgreSQL, db, db)), must(db.Prepare(insert))
	run := func(statement *sql.Stmt, item string) error {
		_, err := statement.Exec(item)
		return err
	}
	for item, work := range map[string]func(context.Context, *sql.Tx) error{
		"by sqlc":    func(ctx context.Context, tx *sql.Tx) error { return store.New(tx).AddItem(ctx, "by sqlc") },
		"by Prepare": func(_ context.Context, tx *sql.Tx) error { return run(must(tx.Prepare(insert)), "by Prepare") },
		"by Stmt":    func(_ context.Context, tx *sql.Tx) error { return run(tx.Stmt(prepared), "by Stmt") },
	} {
		err, isStored := service.Transaction(background, work), false
		lost := db.QueryRow("select exists (select from stock where item = $1)", item).Scan(&isStored)
		if lost != nil || isStored != (item != "by Stmt") || errors.Is(err, assent.ErrRolledBack) == isStored {
			t.Error(item, err, lost)
		}
	}
}
