package main

import (
	"context"
	"net/http"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"assent"
	"assent/assentpgx"
)

type withAssent struct{ service *assent.Service[pgx.Tx] }

func newAssent(pool *pgxpool.Pool) coordinator {
	return withAssent{must(assent.NewService(must(assentpgx.New(ctx, pool)), assent.Config{}))}
}

func (a withAssent) declareChange(c change) func(context.Context, int) (struct{}, error) {
	return assent.Saga(a.service, c.name, func(ctx context.Context, tx pgx.Tx, item int) (struct{}, error) {
		return struct{}{}, execute(ctx, tx, c.statement, item, 1)
	}, func(ctx context.Context, tx pgx.Tx, call assent.Call[int, struct{}]) error {
		return execute(ctx, tx, c.statement, call.Argument, -1)
	})
}

func (a withAssent) declareStep(c change) func(context.Context, int) {
	step := a.declareChange(c)
	return func(ctx context.Context, item int) { must(step(ctx, item)) }
}

func (a withAssent) declareStepWithResult(c change) func(context.Context, int) {
	query := c.statement + " returning " + c.column
	step := assent.Saga(a.service, c.name, func(ctx context.Context, tx pgx.Tx, item int) (left int64, err error) {
		err = tx.QueryRow(ctx, query, item, 1).Scan(&left)
		return left, err
	}, func(ctx context.Context, tx pgx.Tx, call assent.Call[int, int64]) error {
		return execute(ctx, tx, c.statement, call.Argument, -1)
	})
	return func(ctx context.Context, item int) { must(step(ctx, item)) }
}

func (a withAssent) serveOrder(steps []func(context.Context, int)) func(int) {
	go listen(a.service.Handler(http.NotFoundHandler()))
	return func(item int) {
		check(a.service.Transaction(ctx, func(ctx context.Context, tx pgx.Tx) error {
			for _, step := range steps {
				step(ctx, item)
			}
			return execute(ctx, tx, insert, item)
		}))
	}
}

func (a withAssent) prepareOrder(hasResults bool) func(int) {
	declare := a.declareStep
	if hasResults {
		declare = a.declareStepWithResult
	}
	return a.serveOrder([]func(context.Context, int){declare(changes[0]), declare(changes[1])})
}

func (a withAssent) prepareCaller(urls []string) func(int) {
	client := &http.Client{Transport: must(a.service.Transport(newTransport(), urls...))}
	var calls []func(context.Context, int)
	for _, url := range urls {
		calls = append(calls, func(ctx context.Context, item int) { post(ctx, client, url, item, "") })
	}
	return a.serveOrder(calls)
}

func (a withAssent) prepareService(c change) http.Handler {
	step := a.declareStep(c)
	return a.service.Handler(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { step(r.Context(), readItem(r)) }))
}
