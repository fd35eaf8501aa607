package main

import (
	"context"
	"log/slog"
	"net/http"
	"os"

	"github.com/dbos-inc/dbos-transact-golang/dbos"
	"github.com/jackc/pgx/v5/pgxpool"
)

type withDBOS struct {
	runtime dbos.Context
	source  *dbos.DataSource
}

// newDBOS gives DBOS the application's own pool, with which it records a step in that step's transaction.
func newDBOS(pool *pgxpool.Pool) coordinator {
	logger := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelError}))
	runtime := must(dbos.NewContext(ctx, dbos.Config{AppName: "shop", SystemDBPool: pool, Logger: logger}))
	return withDBOS{runtime, must(dbos.NewDataSource(runtime, pool))}
}

func (d withDBOS) execute(workflow dbos.Context, statement string, arguments ...any) (bool, error) {
	return dbos.RunAsTransaction(workflow, d.source, func(ctx context.Context, tx dbos.Tx) (bool, error) {
		_, err := tx.Exec(ctx, statement, arguments...)
		return true, err
	})
}

// launch returns a function that runs the workflow to its end.
func (d withDBOS) launch(workflow dbos.Workflow[int, bool]) func(int, ...dbos.WorkflowOption) {
	dbos.RegisterWorkflow(d.runtime, workflow)
	check(dbos.Launch(d.runtime))
	return func(item int, options ...dbos.WorkflowOption) {
		must(must(dbos.RunWorkflow(d.runtime, workflow, item, options...)).GetResult())
	}
}

func (d withDBOS) prepareOrder(hasResults bool) func(int) {
	run := d.launch(func(workflow dbos.Context, item int) (bool, error) {
		for _, c := range changes {
			if !hasResults {
				must(d.execute(workflow, c.statement, item, 1))
				continue
			}
			must(dbos.RunAsTransaction(workflow, d.source, func(ctx context.Context, tx dbos.Tx) (left int64, err error) {
				err = tx.QueryRow(ctx, c.statement+" returning "+c.column, item, 1).Scan(&left)
				return left, err
			}))
		}
		return d.execute(workflow, insert, item)
	})
	return func(item int) { run(item) }
}

// prepareCaller sends the workflow's id as the key of each request, since DBOS repeats a step after a crash.
func (d withDBOS) prepareCaller(urls []string) func(int) {
	client := &http.Client{Transport: newTransport()}
	run := d.launch(func(workflow dbos.Context, item int) (bool, error) {
		key := must(dbos.GetWorkflowID(workflow))
		for _, url := range urls {
			must(dbos.RunAsStep(workflow, func(ctx context.Context) (bool, error) {
				post(ctx, client, url, item, key)
				return true, nil
			}))
		}
		return d.execute(workflow, insert, item)
	})
	return func(item int) { run(item) }
}

// prepareService runs each request once, as a workflow whose id is the request's key.
func (d withDBOS) prepareService(c change) http.Handler {
	run := d.launch(func(workflow dbos.Context, item int) (bool, error) { return d.execute(workflow, c.statement, item, 1) })
	return http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		run(readItem(r), dbos.WithWorkflowID(r.Header.Get("Idempotency-Key")))
	})
}
