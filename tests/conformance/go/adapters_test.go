// What applications do with GORM and with prepared statements, and what databases do to adapters.
package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/lib/pq"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"

	"assent"
	"assent/assentgorm"
	"assent/assentpgx"
	"assent/assenttest"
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

func TestATransactionOfGORMInheritsWhatItsOwnWould(t *testing.T) {
	type tenantItem struct{ Tenant string }
	db := must(gorm.Open(postgres.Open("")))
	checkSuccess(t, errors.Join(db.AutoMigrate(&tenantItem{}), db.Create([]tenantItem{{"ann"}, {"bob"}}).Error))
	scope := func() *gorm.DB { return db.Where("tenant = ?", "ann").Set("user", "ann") }
	for i, handle := range []*gorm.DB{db, scope(), scope().Session(&gorm.Session{}), scope().Session(&gorm.Session{NewDB: true}),
		scope().Session(&gorm.Session{PrepareStmt: true})} {
		var seen []string
		observe := func(tx *gorm.DB) error {
			var items []tenantItem
			user, _ := tx.Get("user")
			err := errors.Join(tx.Find(&items).Error, tx.Session(&gorm.Session{PrepareStmt: true}).Limit(i+2).Find(&items).Error)
			seen = append(seen, fmt.Sprint(items, user))
			return err
		}
		service := must(assent.NewService(must(assentgorm.New(handle, handle)), assent.Config{}))
		for range 2 { // each finds the statements that the other has prepared
			checkSuccess(t, service.Transaction(background, func(_ context.Context, tx *gorm.DB) error { return observe(tx) }))
			checkSuccess(t, handle.Transaction(observe))
		}
		if len(slices.Compact(seen)) != 1 {
			t.Error(i, seen)
		}
	}
}

// adaptStatements returns a function that runs statements as a transaction, and ignores their errors.
func adaptStatements[Tx any](database assent.Database[Tx]) func(statements ...string) error {
	service := must(assent.NewService(database, assent.Config{}))
	return func(statements ...string) error {
		return service.Transaction(background, func(ctx context.Context, tx Tx) error {
			for _, statement := range statements {
				_, _ = database.Unwrap(tx).Run(ctx, assent.Statement{SQL: statement})
			}
			return nil
		})
	}
}

func TestEachAdapterReportsWhatBecameOfItsCommit(t *testing.T) {
	db, pool := must(sql.Open("pgx", "")), must(pgxpool.New(background, ""))
	libpq := sql.OpenDB(must(pq.NewConnector("sslmode=disable")))
	defer pool.Close()
	must(db.Exec(`create table deferred (statement text);
		create function run_deferred() returns trigger language plpgsql as $$ begin execute new.statement; return new; end $$;
		create constraint trigger at_commit after insert on deferred initially deferred for each row execute function run_deferred()`))
	for name, run := range map[string]func(...string) error{
		"pgx":    adaptStatements(must(assentpgx.New(background, pool))),
		"stdlib": adaptStatements(assent.SQL(assent.PostgreSQL, db, db)),
		"lib/pq": adaptStatements(assent.SQL(assent.PostgreSQL, libpq, libpq)),
	} {
		for statement, expected := range map[string]error{
			"select 1/0": assent.ErrRolledBack,
			`insert into deferred values ('do $$ begin raise ''unbalanced''; end $$')`:                    assent.ErrRolledBack,
			`insert into deferred values ('do $$ begin raise statement_completion_unknown; end $$')`:      assent.ErrUnknown,
			`insert into deferred values ('select pg_terminate_backend(pg_backend_pid()), pg_sleep(60)')`: assent.ErrUnknown,
		} {
			if err := run(statement); !errors.Is(err, expected) {
				t.Error(name, statement, err)
			}
		}
	}
}

func TestABeginSurvivesStaleConnections(t *testing.T) {
	const settings, size = "sslmode=disable application_name=stale", 10
	db, libpq := must(sql.Open("pgx", "")), sql.OpenDB(must(pq.NewConnector(settings)))
	pool := must(pgxpool.New(background, settings+" pool_max_conns=10"))
	defer pool.Close()
	libpq.SetMaxIdleConns(size)
	func() {
		for range size {
			defer must(libpq.Conn(background)).Close()
			defer must(pool.Acquire(background)).Release()
		}
	}()
	must(db.Exec("select pg_terminate_backend(pid, 0) from pg_stat_activity where application_name = 'stale'"))
	must(db.Exec("select pg_terminate_backend(pid, 60000) from pg_stat_activity where application_name = 'stale'"))
	checkSuccess(t, adaptStatements(must(assentpgx.New(background, pool)))())
	checkSuccess(t, adaptStatements(assent.SQL(assent.PostgreSQL, libpq, libpq))())
}

func TestTheClusterStoresNoParameterOfAFailedStatement(t *testing.T) {
	const iban = "DE89370400440532013000"
	runOnBothDatabases(t, func(t *testing.T, db testDatabase) {
		must(db.Exec("create table account (iban varchar(40), number int, constraint iban_is_unique unique (iban))"))
		must(db.Exec("insert into account values ('" + iban + "', 1)"))
		node := assenttest.Start(t, db.service, db.dataSource)
		causes := map[string]string{"?, 1": "iban_is_unique", "'', ?": "int"}
		process := db.service.Process("opening", func(run *assent.Run[*sql.Tx], values string) (sql.Result, error) {
			if strings.HasPrefix(db.dataSource, "postgres") {
				values = strings.Replace(values, "?", "$1", 1)
			}
			return run.Call("store", func(_ context.Context, tx *sql.Tx, iban string) (sql.Result, error) {
				return tx.Exec("insert into account values ("+values+")", iban)
			}, iban)
		})
		for values, cause := range causes {
			checkSuccess(t, process.Start(background, cause, values))
			node.WaitIdle(assenttest.AllowFailures)
			if text := must(process.Status(background, cause, 0)).Error; !strings.Contains(text, cause) || strings.Contains(text, iban) {
				t.Error(text)
			}
		}
	})
}
