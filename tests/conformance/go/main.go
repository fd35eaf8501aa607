// The service of the conformance suite; ../README.md specifies it. By default it uses pgx for PostgreSQL, and
// database/sql for MariaDB. The words of a stack are build tags, whose files replace the variables below.
package main

import (
	"context"
	"database/sql"
	"errors"
	"log"
	"net"
	"net/http"
	"os"
	"strings"

	_ "github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	_ "github.com/jackc/pgx/v5/stdlib"

	"assent"
	"assent/assentpgx"
)

// adapter has what differs between the kinds of transaction.
type adapter[Tx any] struct {
	db     assent.Database[Tx]
	commit func(context.Context, Tx) error
	// nest runs work in a savepoint, and rolls back to it if work fails.
	nest func(ctx context.Context, tx Tx, work func(Tx) error) error
}

// route returns the status and the body of its response.
type route func(*http.Request) (int, string)

// rpc takes the JSON of the actions.
type rpc func(ctx context.Context, actions string) error

type middleware = func(http.Handler) http.Handler

var (
	start = startDefault
	// makeRouter passes each request through join, and /work-twice a second time.
	makeRouter = makeMux
	// startRPC serves work, and returns the function that calls it.
	startRPC func(client *assent.Client, listener net.Listener, work rpc) rpc
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func findDialect() assent.Dialect {
	if os.Getenv("DATABASE_KIND") == "postgresql" {
		return assent.PostgreSQL
	}
	return assent.MySQL
}

func findAddress() (driver, address string) {
	if findDialect() == assent.PostgreSQL {
		address = os.ExpandEnv("postgres://$DATABASE_USER@127.0.0.1:$DATABASE_PORT/$DATABASE_NAME?sslmode=disable")
		if os.Getenv("BEHIND_POOLER") != "" {
			address += "&default_query_exec_mode=cache_describe"
		}
		return "pgx", address
	}
	return "mysql", os.ExpandEnv("$DATABASE_USER@tcp(127.0.0.1:$DATABASE_PORT)/$DATABASE_NAME")
}

func openSQL() *sql.DB {
	db := must(sql.Open(findAddress()))
	db.SetMaxOpenConns(4)
	return db
}

func nestBySQL[Tx interface {
	ExecContext(context.Context, string, ...any) (sql.Result, error)
}](ctx context.Context, tx Tx, work func(Tx) error) error {
	if _, err := tx.ExecContext(ctx, "savepoint line"); err != nil {
		return err
	}
	failure := work(tx)
	_, err := tx.ExecContext(ctx, "rollback to savepoint line")
	return errors.Join(failure, err)
}

func startDefault() {
	ctx := context.Background()
	if findDialect() == assent.MySQL {
		commit := func(_ context.Context, tx *sql.Tx) error { return tx.Commit() }
		serve(adapter[*sql.Tx]{assent.SQL(assent.MySQL, openSQL(), openSQL()), commit, nestBySQL[*sql.Tx]})
	}
	_, address := findAddress()
	serve(adapter[pgx.Tx]{must(assentpgx.New(ctx, must(pgxpool.New(ctx, address+"&pool_max_conns=4")))),
		func(ctx context.Context, tx pgx.Tx) error { return tx.Commit(ctx) },
		func(ctx context.Context, tx pgx.Tx, work func(pgx.Tx) error) error {
			return pgx.BeginFunc(ctx, tx, work)
		}})
}

func makeMux(join middleware, serve route, receiver http.Handler) http.Handler {
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if status, body := serve(r); body != "" {
			w.WriteHeader(status)
			_, _ = w.Write([]byte(body))
		}
	})
	mux := http.NewServeMux()
	mux.Handle("/", handler)
	mux.Handle("/work-twice", join(handler))
	mux.Handle("/receive", receiver)
	return join(mux)
}

func serve[Tx any](adapter adapter[Tx]) {
	s := &shop[Tx]{adapter: adapter, service: must(assent.NewService(adapter.db, assent.Config{Resource: os.Getenv("RESOURCE")}))}
	s.listed = &http.Client{Transport: must(s.service.Transport(nil, strings.Split(os.Getenv("SERVICES"), ",")...))}
	s.declareSteps()
	s.declareProcess()
	listener := must(net.Listen("tcp", "127.0.0.1:"+os.Getenv("PORT")))
	if startRPC != nil {
		s.callRPC = startRPC(s.service.Client, must(net.Listen("tcp", "127.0.0.1:0")), s.serveRPC)
	}
	log.Fatal(http.Serve(listener, makeRouter(s.service.Handler, s.serveRoute, s.makeReceiver())))
}

func main() { start() }
