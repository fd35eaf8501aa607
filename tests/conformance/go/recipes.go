//go:build recipes

// The recipes of docs/build/go.md and the other pages. recipes_test.go compares them with the pages, and compiles them.
package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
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

type reserveStep = func(context.Context, int) (struct{}, error)

func DeclareStep(service *assent.Service[pgx.Tx]) reserveStep {
	take := func(ctx context.Context, tx pgx.Tx, books int) (struct{}, error) {
		tag, err := tx.Exec(ctx, "update stock set books = books - $1 where books >= $1", books)
		if err == nil && tag.RowsAffected() == 0 {
			err = fmt.Errorf("out of stock: %w", assent.ErrRefused)
		}
		return struct{}{}, err
	}
	release := func(ctx context.Context, tx pgx.Tx, call assent.Call[int, struct{}]) error {
		_, err := tx.Exec(ctx, "update stock set books = books + $1", call.Argument)
		return err
	}
	reserve := assent.Saga(service, "reserve", take, release)
	return reserve
}

func CallStep(ctx context.Context, service *assent.Service[pgx.Tx], reserve reserveStep) error {
	return service.Transaction(ctx, func(ctx context.Context, tx pgx.Tx) error {
		if _, err := reserve(ctx, 2); err != nil {
			return err
		}
		_, err := tx.Exec(ctx, "insert into orders values (2)")
		return err
	})
}

func CallService(ctx context.Context, service *assent.Service[pgx.Tx], body io.Reader) error {
	transport, err := service.Transport(nil, "https://stock:8443")
	if err != nil {
		return err
	}
	stock := &http.Client{Transport: transport}
	return service.Transaction(ctx, func(ctx context.Context, tx pgx.Tx) error {
		request, err := http.NewRequestWithContext(ctx, "POST", "https://stock:8443/reservations", body)
		if err != nil {
			return err
		}
		response, err := stock.Do(request)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		if response.StatusCode != http.StatusOK {
			return errors.New(response.Status)
		}
		return nil
	})
}

type Receipt struct {
	Number int64
	Cents  int
	Coupon assent.Removed `json:",omitzero"`
}

type paymentProvider interface {
	Charge(ctx context.Context, key string, cents int) error
	RefundIfCharged(ctx context.Context, key string) error
}

func DeclarePayment(service *assent.Service[pgx.Tx], provider paymentProvider) func(context.Context, int) (struct{}, error) {
	pay := assent.Saga(service, "pay", func(ctx context.Context, tx pgx.Tx, cents int) (struct{}, error) {
		if err := provider.Charge(ctx, service.StepID(ctx), cents); err != nil {
			return struct{}{}, err
		}
		_, err := tx.Exec(ctx, "insert into ledger values ($1)", cents)
		return struct{}{}, err
	}, func(ctx context.Context, tx pgx.Tx, call assent.Call[int, struct{}]) error {
		err := provider.RefundIfCharged(ctx, service.StepID(ctx))
		if err == nil && call.HasCommitted {
			_, err = tx.Exec(ctx, "insert into ledger values ($1)", -call.Argument)
		}
		return err
	}, assent.AlwaysCompensate())
	return pay
}

func UseSend(ctx context.Context, service *assent.Service[pgx.Tx], id string) error {
	return service.Transaction(ctx, func(ctx context.Context, tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, "insert into orders values ($1)", id); err != nil {
			return err
		}
		return service.Send(ctx, tx, "kafka://events/orders", map[string]string{"id": id}, assent.Key(id))
	})
}

func UseStart(ctx context.Context, service *assent.Service[pgx.Tx], tx pgx.Tx, reserveURL, releaseURL, id string) (string, error) {
	xid, err := service.Start(ctx, tx, assent.Plan{Steps: []assent.PlanStep{
		{ActionURL: reserveURL, CompensateURL: releaseURL, Payload: id},
	}})
	return xid, err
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
