//go:build recipes

// The recipes of docs/reference/go.md and the how-to guides. recipes_test.go compares them with the pages, and compiles them.
package main

import (
	"context"
	"database/sql"
	"errors"
	"log/slog"
	"net/http"
	"time"

	"connectrpc.com/connect/v2"
	"github.com/gin-gonic/gin"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jmoiron/sqlx"
	"github.com/labstack/echo/v5"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"gorm.io/gorm"

	"assent"
	"assent/assentconnect"
	"assent/assentgorm"
	"assent/assentgrpc"
	"assent/assentpgx"
	"assent/assentsqlx"
	"conformance/store"
)

func UsePgx(ctx context.Context, pool *pgxpool.Pool) (*assent.Service[pgx.Tx], error) {
	database, err := assentpgx.New(ctx, pool)
	if err != nil {
		return nil, err
	}
	return assent.NewService(database, assent.Config{})
}

func UseSQL(db, stepDB *sql.DB) (*assent.Service[*sql.Tx], error) {
	return assent.NewService(assent.SQL(assent.MySQL, db, stepDB), assent.Config{})
}

func UseSqlx(db, stepDB *sqlx.DB) (*assent.Service[*sqlx.Tx], error) {
	return assent.NewService(assentsqlx.New(assent.PostgreSQL, db, stepDB), assent.Config{})
}

func UseGORM(db, stepDB *gorm.DB) (*assent.Service[*gorm.DB], error) {
	database, err := assentgorm.New(db, stepDB)
	if err != nil {
		return nil, err
	}
	return assent.NewService(database, assent.Config{})
}

func UseSqlc(ctx context.Context, service *assent.Service[*sql.Tx]) error {
	return service.Transaction(ctx, func(ctx context.Context, tx *sql.Tx) error {
		return store.New(tx).AddItem(ctx, "atlas")
	})
}

func UseEcho(service *assent.Service[pgx.Tx], reserve func(context.Context, string) (int, error)) {
	e := echo.New()
	e.Use(echo.WrapMiddleware(service.Handler)) // before the authentication
	e.POST("/items/:name", func(c *echo.Context) error {
		_, err := reserve(c.Request().Context(), c.Param("name"))
		return err
	})
}

func UseGin(service *assent.Service[pgx.Tx], reserve func(context.Context, string) (int, error)) error {
	router := gin.Default()
	router.POST("/items/:name", func(c *gin.Context) {
		if _, err := reserve(c.Request.Context(), c.Param("name")); err != nil {
			c.AbortWithStatus(http.StatusConflict)
		}
	})
	return http.ListenAndServe(":8080", service.Handler(router))
}

func UseGRPC(service *assent.Service[pgx.Tx], tls credentials.TransportCredentials) (*grpc.Server, *grpc.ClientConn, error) {
	server := grpc.NewServer(
		grpc.ChainUnaryInterceptor(assentgrpc.UnaryServerInterceptor(service.Client)),
		grpc.ChainStreamInterceptor(assentgrpc.StreamServerInterceptor(service.Client)))
	stock, err := grpc.NewClient("stock:9090", grpc.WithTransportCredentials(tls),
		grpc.WithChainUnaryInterceptor(assentgrpc.UnaryClientInterceptor(service.Client)),
		grpc.WithChainStreamInterceptor(assentgrpc.StreamClientInterceptor(service.Client)))
	return server, stock, err
}

func UseConnect(service *assent.Service[pgx.Tx]) (*connect.Server, *connect.Client) {
	server := connect.NewServer(assentconnect.ServerInterceptor(service.Client))
	stock := connect.NewClient(assentconnect.NewTransport(http.DefaultClient, "http://stock:8080"),
		assentconnect.ClientInterceptor(service.Client))
	return server, stock
}

func UseReceive(service *assent.Service[pgx.Tx]) {
	http.Handle("POST /paid", assent.Receive(service, func(ctx context.Context, tx pgx.Tx, order int64) (struct{}, error) {
		_, err := tx.Exec(ctx, "insert into shipment values ($1)", order)
		return struct{}{}, err
	}, nil))
}

func UseConsume(ctx context.Context, service *assent.Service[pgx.Tx], headers map[string]string, bill func(context.Context, pgx.Tx) error) error {
	return service.Consume(ctx, "billing", headers, bill, assent.KeepFor(45*24*time.Hour))
}

func UseError(w http.ResponseWriter, err error) {
	var refusal *assent.Error
	if errors.As(err, &refusal) && refusal.Retryable {
		w.WriteHeader(http.StatusServiceUnavailable) // the provider sends its webhook again
	}
}

type chargeStep = func(context.Context, int) (string, error)

func CheckOut(ctx context.Context, service *assent.Service[pgx.Tx], charge chargeStep, id string, cents int) (receipt string, err error) {
	err = service.Transaction(ctx, func(ctx context.Context, tx pgx.Tx) error {
		tag, err := tx.Exec(ctx, "insert into checkout (id) values ($1) on conflict do nothing", id)
		if err != nil {
			return err
		}
		if tag.RowsAffected() == 0 {
			return tx.QueryRow(ctx, "select receipt from checkout where id = $1", id).Scan(&receipt)
		}
		if receipt, err = charge(ctx, cents); err != nil {
			return err
		}
		_, err = tx.Exec(ctx, "update checkout set receipt = $1 where id = $2", receipt, id)
		return err
	})
	return receipt, err
}

func UseBusinessKey(ctx context.Context, service *assent.Service[pgx.Tx], charge chargeStep, id string, cents int) error {
	return service.Transaction(ctx, func(ctx context.Context, tx pgx.Tx) error {
		slog.Info("ordering", "order", id, "xid", assent.XID(ctx))
		_, err := charge(ctx, cents)
		return err
	}, assent.BusinessKey("order-"+id))
}

type Subscription struct {
	Cents int
	Due   time.Time
}

func UseRestart(service *assent.Service[pgx.Tx], charge chargeStep) {
	service.Process("subscription", func(run *assent.Run[pgx.Tx], s Subscription) (struct{}, error) {
		run.SleepUntil(s.Due)
		if _, err := run.Step("charge", charge, s.Cents); err != nil {
			return struct{}{}, err
		}
		s.Due = s.Due.AddDate(0, 1, 0)
		return struct{}{}, run.Restart(s)
	})
}
