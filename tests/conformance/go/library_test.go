// Mistakes of an application, and what else the conformance suite cannot cause. ../libraries.py runs these tests.
package main

import (
	"context"
	"database/sql"
	"errors"
	"math"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"assent"
	"assent/assentpgx"
)

var background = context.Background()

// startService returns a service whose pool for steps has one connection, and that pool.
func startService(t *testing.T) (*assent.Service[*sql.Tx], *sql.DB) {
	callers, steps := must(sql.Open("pgx", "")), must(sql.Open("pgx", ""))
	steps.SetMaxOpenConns(1)
	return startServiceWith(t, assent.SQL(assent.PostgreSQL, callers, steps)), steps
}

func startServiceWith[Tx any](t *testing.T, database assent.Database[Tx]) *assent.Service[Tx] {
	server := httptest.NewUnstartedServer(nil)
	service := must(assent.NewService(database, assent.Config{Resource: "shop",
		Endpoints: []string{os.Getenv("NODE_ADDRESS")}, Keys: []string{strings.Repeat("k", 32)}, URL: "http://" + server.Listener.Addr().String()}))
	server.Config.Handler = service.Handler(http.NotFoundHandler())
	server.Start()
	t.Cleanup(server.Close)
	t.Cleanup(service.Close)
	return service
}

func doNothing[A, R any](context.Context, *sql.Tx, assent.Call[A, R]) error { return nil }

func consume(t *testing.T, service *assent.Service[*sql.Tx], work func(context.Context, *sql.Tx) error) error {
	return service.Consume(background, "go", map[string]string{"id": t.Name()}, work)
}

func TestAFirstSendNeedsNoSecondConnection(t *testing.T) {
	service, steps := startService(t)
	err := service.Transaction(background, func(ctx context.Context, tx *sql.Tx) error {
		defer must(steps.Conn(ctx)).Close()
		limited, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		return service.Send(limited, tx, "void:", 1)
	})
	if err != nil {
		t.Error(err)
	}
}

func TestTheMessageOfAStepWaitsWhateverItsContext(t *testing.T) {
	service, _ := startService(t)
	announce := assent.Saga(service, "announce", func(ctx context.Context, tx *sql.Tx, _ int) (hasParent bool, err error) {
		if err := service.Send(ctx, new(sql.Tx), "void:", 1); err == nil {
			t.Error("a step has sent in another transaction")
		}
		var table string
		if err = service.Send(background, tx, "void:", 1, assent.Key("waits")); err == nil {
			err = tx.QueryRow("select table_name from assent_outboxes").Scan(&table)
		}
		if err == nil {
			err = tx.QueryRow("select parent is not null from " + table + " where ordering_key = 'waits'").Scan(&hasParent)
		}
		return hasParent, err
	}, doNothing[int, bool])
	err := service.Transaction(background, func(ctx context.Context, _ *sql.Tx) error {
		hasParent, err := announce(ctx, 1)
		if err == nil && !hasParent {
			err = errors.New("the message does not wait")
		}
		return err
	})
	if err != nil {
		t.Error(err)
	}
}

func TestAStepIsRefusedIfItsCompensationWouldGetLess(t *testing.T) {
	type item struct{ Books, private int }
	service, _ := startService(t)
	echo := assent.Saga(service, "echo", func(_ context.Context, _ *sql.Tx, given item) (item, error) {
		return item{private: given.Books}, nil
	}, doNothing[item, item])
	for given, part := range map[item]string{{0, 2}: "argument", {1, 0}: "result"} {
		err := service.Transaction(background, func(ctx context.Context, _ *sql.Tx) error {
			_, err := echo(ctx, given)
			return err
		})
		if !errors.Is(err, assent.ErrRolledBack) || !strings.Contains(err.Error(), part) {
			t.Error(given, err)
		}
	}
}

func TestAFunctionThatEndsItsTransactionHasAFlaggedOutcome(t *testing.T) {
	service, _ := startService(t)
	end := func(_ context.Context, tx *sql.Tx, statement string) (struct{}, error) {
		_, err := tx.Exec(statement)
		return struct{}{}, err
	}
	step := assent.Saga(service, "end", end, doNothing[string, struct{}])
	for inStep, inCaller := range map[string]string{"select 1": "select 1; commit", "select 1; rollback": "select 1"} {
		err := service.Transaction(background, func(ctx context.Context, tx *sql.Tx) (err error) {
			if _, err = step(ctx, inStep); err == nil {
				_, err = end(ctx, tx, inCaller)
			}
			return err
		})
		failure, ok := errors.AsType[*assent.OutcomeError](err)
		if !ok || !errors.Is(err, assent.ErrUnknown) || must(service.Status(background, failure.XID, time.Minute)).Outcome != "HEURISTIC" {
			t.Error(inStep, inCaller, err)
		}
	}
}

func TestAHandleOfPgxIsDeadAfterItsTransaction(t *testing.T) {
	pool := must(pgxpool.New(background, ""))
	defer pool.Close()
	service := must(assent.NewService(must(assentpgx.New(background, pool)), assent.Config{}))
	var kept pgx.Tx
	err := service.Consume(background, "go", map[string]string{"id": t.Name()}, func(ctx context.Context, tx pgx.Tx) (err error) {
		kept, err = tx.Begin(ctx)
		return err
	})
	_, written := kept.Exec(background, "select 1")
	rows, _ := kept.Query(background, "select 1")
	if err != nil || !errors.Is(written, pgx.ErrTxClosed) || rows.Next() || !errors.Is(rows.Err(), pgx.ErrTxClosed) {
		t.Error(err, written, rows.Err())
	}
}

func TestTheGuardWorksInEachQueryModeOfPgx(t *testing.T) {
	for _, mode := range []string{"cache_describe", "describe_exec", "exec", "simple_protocol"} {
		pool := must(pgxpool.New(background, "default_query_exec_mode="+mode))
		defer pool.Close()
		service := must(assent.NewService(must(assentpgx.New(background, pool)), assent.Config{}))
		var results []string
		step := assent.Saga(service, "quote", func(_ context.Context, _ pgx.Tx, text string) (string, error) { return text, nil },
			func(_ context.Context, _ pgx.Tx, call assent.Call[string, string]) error {
				results = append(results, call.Result)
				return nil
			})
		_, err := assent.CheckSteps(background, service, func(ctx context.Context, _ pgx.Tx) error {
			_, err := step(ctx, `it's $1 \ é`)
			return err
		}, func() int { return 0 })
		if err != nil || !slices.Equal(results, []string{`it's $1 \ é`}) {
			t.Error(mode, results, err)
		}
	}
}

func TestStepsAndCallersHaveTheirIsolationLevels(t *testing.T) {
	service, _ := startService(t)
	read := func(_ context.Context, tx *sql.Tx, _ int) (level string, err error) {
		err = tx.QueryRow("show transaction_isolation").Scan(&level)
		return level, err
	}
	step := assent.Saga(service, "read", read, doNothing[int, string], assent.StepIsolation(sql.LevelRepeatableRead))
	var levels string
	err := service.Transaction(background, func(ctx context.Context, tx *sql.Tx) error {
		levels = must(step(ctx, 0)) + ", " + must(read(ctx, tx, 0))
		return nil
	}, assent.Isolation(sql.LevelSerializable))
	if err != nil || levels != "repeatable read, serializable" {
		t.Error(levels, err)
	}
}

func TestAReadOnlyCallerCommitsOnlyWithoutAStep(t *testing.T) {
	service, _ := startService(t)
	step := assent.Saga(service, "remote", func(context.Context, *sql.Tx, int) (int, error) { return 0, nil }, doNothing[int, int])
	stock := httptest.NewServer(service.Handler(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/step" {
			must(step(r.Context(), 0))
		}
	})))
	defer stock.Close()
	listed := &http.Client{Transport: must(service.Transport(nil, stock.URL))}
	for path, expected := range map[string]error{"/search": nil, "/step": assent.ErrRolledBack} {
		err := service.Transaction(background, func(ctx context.Context, tx *sql.Tx) error {
			must(tx.Exec("set transaction read only"))
			return send(ctx, listed, http.MethodPost, stock.URL+path, "")
		})
		if !errors.Is(err, expected) {
			t.Error(path, err)
		}
	}
}

func TestATimeoutEndsARequest(t *testing.T) {
	service, _ := startService(t)
	stock := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
	defer stock.Close()
	listed := &http.Client{Transport: must(service.Transport(nil, stock.URL))}
	err := service.Transaction(background, func(ctx context.Context, _ *sql.Tx) error {
		return send(ctx, listed, http.MethodGet, stock.URL, "")
	}, assent.Timeout(100*time.Millisecond))
	if !errors.Is(err, assent.ErrRolledBack) || !errors.Is(err, context.DeadlineExceeded) {
		t.Error(err)
	}
}

func TestCloseWaitsForATransactionAndItsConclusion(t *testing.T) {
	service, _ := startService(t)
	step := assent.Saga(service, "last", func(context.Context, *sql.Tx, int) (int, error) { return 0, nil }, doNothing[int, int])
	xids := make(chan string)
	go service.Transaction(background, func(ctx context.Context, _ *sql.Tx) error {
		xids <- assent.XID(ctx)
		for service.Transaction(background, func(context.Context, *sql.Tx) error { return nil }) == nil { // until Close refuses it
		}
		_, err := step(ctx, 0)
		return err
	})
	xid := <-xids
	service.Close()
	if state, err := service.Status(background, xid, 0); err != nil || state.Status != "COMMITTED" {
		t.Error(state, err)
	}
}

func TestCheckStepsHidesTheCallersContextFromACompensation(t *testing.T) {
	type tenantKey struct{}
	service, _ := startService(t)
	var tenants []any
	step := assent.Saga(service, "tenant", func(context.Context, *sql.Tx, int) (int, error) { return 7, nil },
		func(ctx context.Context, _ *sql.Tx, call assent.Call[int, int]) error {
			tenants = append(tenants, ctx.Value(tenantKey{}), call.Result)
			return nil
		})
	_, err := assent.CheckSteps(context.WithValue(background, tenantKey{}, "north"), service, func(ctx context.Context, _ *sql.Tx) error {
		_, err := step(ctx, 0)
		return err
	}, func() int { return 0 })
	if err != nil || !slices.Equal(tenants, []any{nil, 7}) {
		t.Error(tenants, err)
	}
}

func TestATransactionIsRefusedOnlyWithinAnOpenOne(t *testing.T) {
	service, _ := startService(t)
	var kept context.Context
	keep := func(ctx context.Context, _ *sql.Tx) error {
		kept = ctx
		return nil
	}
	nest := func(ctx context.Context, _ *sql.Tx) error { return service.Transaction(ctx, keep) }
	if consume(t, service, nest) == nil || service.Transaction(background, nest) == nil || kept != nil {
		t.Error("a nested transaction has run")
	}
	if err := service.Transaction(background, keep); err != nil || service.Transaction(kept, keep) != nil {
		t.Error("the context of an ended transaction is refused", err)
	}
}

func TestARemoteStepThatFailsBeforeItsRegistrationPreventsTheCommit(t *testing.T) {
	service, _ := startService(t)
	step := assent.Saga(service, "early", func(context.Context, *sql.Tx, float64) (int, error) { return 0, nil }, doNothing[float64, int])
	stock := httptest.NewServer(service.Handler(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = step(r.Context(), math.NaN())
	})))
	defer stock.Close()
	listed := &http.Client{Transport: must(service.Transport(nil, stock.URL))}
	err := service.Transaction(background, func(ctx context.Context, _ *sql.Tx) error {
		_ = send(ctx, listed, http.MethodPost, stock.URL, "")
		return nil
	})
	if !errors.Is(err, assent.ErrRolledBack) {
		t.Error(err)
	}
}

func TestASagaIsSubmittedOrStartedByACommit(t *testing.T) {
	service, _ := startService(t)
	calls := make(chan string, 8)
	participant := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { calls <- r.Header.Get("Assent-Xid") }))
	defer participant.Close()
	plan := assent.Plan{Steps: []assent.PlanStep{{ActionURL: participant.URL, CompensateURL: participant.URL}}}
	state, err := service.Submit(background, plan, time.Minute)
	if err != nil || state.Status != "COMMITTED" || <-calls != state.XID {
		t.Fatal(state, err)
	}
	var xid string
	err = service.Transaction(background, func(ctx context.Context, tx *sql.Tx) (err error) {
		xid, err = service.Start(ctx, tx, plan)
		return err
	})
	if err != nil || <-calls != xid {
		t.Error(xid, err)
	}
}

func TestAnOutageHoldsNoTransactionBeyondItsContext(t *testing.T) {
	requests, release := make(chan string, 64), make(chan struct{})
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/transaction/step") {
			requests <- r.URL.Path
			<-release
		} else if strings.HasSuffix(r.URL.Path, "/transaction/rollback") {
			requests <- r.URL.Path
			<-release
			_, _ = w.Write([]byte(`{"success":true}`))
		}
	}))
	defer node.Close()
	db := must(sql.Open("pgx", ""))
	service := must(assent.NewService(assent.SQL(assent.PostgreSQL, db, db), assent.Config{Endpoints: []string{node.URL},
		ClusterIdentity: "silent", Keys: []string{strings.Repeat("k", 32)}, URL: node.URL}))
	defer service.Close()
	defer close(release)
	step := assent.Saga(service, "late", func(context.Context, *sql.Tx, int) (int, error) { return 0, nil }, doNothing[int, int])
	ctx, cancel := context.WithCancel(background)
	go func() {
		<-requests
		cancel()
	}()
	err := service.Transaction(ctx, func(ctx context.Context, _ *sql.Tx) error {
		_, err := step(ctx, 0)
		return err
	})
	if !errors.Is(err, assent.ErrRolledBack) || !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
	// Had Transaction waited for the rollback, all its attempts would have arrived by now.
	if path := <-requests; !strings.HasSuffix(path, "/rollback") || len(requests) > 0 {
		t.Error(path, len(requests))
	}
}
