// The package assenttest, and what of processes needs its clock. ../libraries.py gives these tests databases of their own.
package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/trace"

	"assent"
	_ "assent/assentotel"
	"assent/assenttest"
)

const eventsURL = "kafka://events/orders"

// testDatabase is the argument of a subtest.
type testDatabase struct {
	*sql.DB
	service    *assent.Service[*sql.Tx] // without any setting of the cluster
	dataSource string
}

func openDatabase(t *testing.T, dialect assent.Dialect) testDatabase {
	driver, dataSource := "pgx", os.Getenv("FIXTURE_POSTGRESQL")
	if dialect == assent.MySQL {
		driver, dataSource = "mysql", os.Getenv("FIXTURE_MARIADB")
	}
	db := must(sql.Open(driver, dataSource))
	t.Cleanup(func() { db.Close() })
	service := must(assent.NewService(assent.SQL(dialect, db, db), assent.Config{Resource: "shop", Endpoints: []string{}, Keys: []string{}}))
	t.Cleanup(service.Close)
	return testDatabase{db, service, dataSource}
}

func runOnBothDatabases(t *testing.T, test func(*testing.T, testDatabase)) {
	for name, dialect := range map[string]assent.Dialect{"postgresql": assent.PostgreSQL, "mariadb": assent.MySQL} {
		t.Run(name, func(t *testing.T) { test(t, openDatabase(t, dialect)) })
	}
}

func startNode(t *testing.T) (*assent.Service[*sql.Tx], *assenttest.Node) {
	db := openDatabase(t, assent.PostgreSQL)
	return db.service, assenttest.Start(t, db.service, db.dataSource)
}

func checkSuccess(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func checkError(t *testing.T, err error, cause string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), cause) {
		t.Errorf("the error %v does not name %q", err, cause)
	}
}

func checkPayloads(t *testing.T, messages []assenttest.Message, expected ...string) {
	t.Helper()
	var payloads []string
	for _, message := range messages {
		payloads = append(payloads, string(message.Payload))
	}
	if !slices.Equal(payloads, expected) {
		t.Errorf("the payloads are %q instead of %q", payloads, expected)
	}
}

// declareAnnouncement declares a step that sends its argument.
func declareAnnouncement(service *assent.Service[*sql.Tx]) func(context.Context, int) (int, error) {
	return assent.Saga(service, "announce", func(ctx context.Context, tx *sql.Tx, number int) (int, error) {
		return number, service.Send(ctx, tx, eventsURL, number, assent.Key("key"))
	}, doNothing[int, int])
}

func TestEachTestGetsAnEmptyNodeAndItsOwnMessages(t *testing.T) {
	runOnBothDatabases(t, func(t *testing.T, db testDatabase) {
		service, announce := db.service, declareAnnouncement(db.service)
		process := service.Process("late", func(run *assent.Run[*sql.Tx], number int) (time.Duration, error) {
			began := run.Now()
			run.Sleep(72 * time.Hour)
			_, err := run.Call("announce", func(ctx context.Context, _ *sql.Tx, number int) (int, error) { return announce(ctx, number) }, number)
			return run.Now().Sub(began), err
		})
		for range 2 { // with one service, as if TestMain had created it
			t.Run("", func(t *testing.T) {
				node := assenttest.Start(t, service, db.dataSource)
				tx := must(db.Begin())
				checkSuccess(t, errors.Join(process.WithTx(tx).Start(background, "same-id", 7), tx.Commit()))
				checkSuccess(t, service.Transaction(background, func(ctx context.Context, tx *sql.Tx) error {
					_, err := announce(ctx, 1)
					for _, payload := range []any{"text", []byte("text"), []byte{0xff}, nil} {
						err = errors.Join(err, service.Send(ctx, tx, eventsURL, payload, assent.Key("key"), assent.Header("Shop", "north")))
					}
					return errors.Join(err, service.Send(ctx, tx, eventsURL, "unsent", assent.Delay(100*time.Hour)))
				}))
				node.Skip(72 * time.Hour)
				messages := node.Messages()
				checkPayloads(t, messages, "1", `"text"`, "text", "\xff", "", "7")
				if m := messages[1]; m.URL != eventsURL || m.Key != "key" || m.Headers["Shop"] != "north" {
					t.Error(m)
				}
				if state := must(process.Status(background, "same-id", 0)); state.Status != "COMMITTED" || state.Result < 72*time.Hour {
					t.Error(state)
				}
			})
		}
	})
}

func TestARecorderHasOnlyWhatHasCommitted(t *testing.T) {
	runOnBothDatabases(t, func(t *testing.T, db testDatabase) {
		service, announce := db.service, declareAnnouncement(db.service)
		process := service.Process("order", func(*assent.Run[*sql.Tx], int) (int, error) { return 0, nil }).Accept(paid, nil)
		order := func(ctx context.Context, failure error) error {
			return service.Transaction(ctx, func(ctx context.Context, tx *sql.Tx) error {
				_, err := announce(ctx, 1)
				return errors.Join(err, service.Send(ctx, tx, eventsURL, 2, assent.Key("key")), process.Start(ctx, "order-1", 3), failure)
			})
		}
		checkOrder := func(failure error) error {
			_, err := assent.CheckSteps(background, service, func(ctx context.Context, _ *sql.Tx) error {
				_ = order(ctx, failure)
				return nil
			}, func() int { return 0 })
			return err
		}
		checkError(t, order(background, nil), "assenttest.Start")
		checkSuccess(t, checkOrder(nil))

		recorder := assenttest.Record(t, service)
		checkError(t, order(background, nil), "assenttest.Start")
		checkError(t, checkOrder(errors.New("declined")), "declined")
		checkSuccess(t, checkOrder(nil))
		checkSuccess(t, process.Signal(background, "order-1", paid, "card"))
		checkPayloads(t, recorder.Messages(), "1", "2")
		var commands []string
		for _, c := range recorder.Commands() {
			commands = append(commands, c.Verb, c.ID, c.Name, string(c.Value))
		}
		if !slices.Equal(commands, []string{"start", "order-1", "order", "3", "signal", "order-1", "paid", `"card"`}) {
			t.Error(commands)
		}
	})
}

func TestCompensationsEventsAndProcessesContinueTheTrace(t *testing.T) {
	service, node := startNode(t)
	span := trace.NewSpanContext(trace.SpanContextConfig{TraceID: trace.TraceID{7}, SpanID: trace.SpanID{1}, TraceFlags: trace.FlagsSampled})
	report := func(ctx context.Context, tx *sql.Tx, subject string) (int, error) {
		if trace.SpanContextFromContext(ctx).TraceID() != span.TraceID() {
			t.Error("the trace has ended before the", subject)
		}
		return 0, service.Send(ctx, tx, eventsURL, []byte(subject), assent.Key("key"))
	}
	step := assent.Saga(service, "step", func(context.Context, *sql.Tx, int) (int, error) { return 0, nil },
		func(ctx context.Context, tx *sql.Tx, _ assent.Call[int, int]) error {
			_, err := report(ctx, tx, "compensation")
			return err
		})
	process := service.Process("traced", func(run *assent.Run[*sql.Tx], _ int) (int, error) { return run.Call("report", report, "call") })
	ctx := trace.ContextWithSpanContext(background, span)
	checkError(t, service.Transaction(ctx, func(ctx context.Context, _ *sql.Tx) error {
		must(step(ctx, 0))
		return errors.New("declined")
	}), "declined")
	checkSuccess(t, service.Transaction(ctx, func(ctx context.Context, _ *sql.Tx) error { return process.Start(ctx, "row", 0) }))
	checkSuccess(t, process.Start(ctx, "request", 0))
	headers := node.Messages()[0].Headers
	headers["id"] = t.Name() + time.Now().String()
	checkSuccess(t, service.Consume(background, "traced", headers, func(ctx context.Context, tx *sql.Tx) error {
		_, err := report(ctx, tx, "consumer")
		return err
	}))
	checkPayloads(t, node.Messages(), "compensation", "call", "call", "consumer")
}

func TestAFrozenClockStopsNoCallback(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // whose clock stands in the year 2000
		service, node := startNode(t)
		announce := declareAnnouncement(service)
		process := service.Process("frozen", func(run *assent.Run[*sql.Tx], number int) (int, error) {
			run.Sleep(72 * time.Hour)
			return run.Call("announce", func(ctx context.Context, _ *sql.Tx, number int) (int, error) { return announce(ctx, number) }, number)
		})
		checkSuccess(t, service.Transaction(background, func(ctx context.Context, _ *sql.Tx) error {
			_, err := announce(ctx, 1)
			return errors.Join(err, process.Start(ctx, "frozen", 2))
		}))
		node.Skip(72 * time.Hour)
		checkPayloads(t, node.Messages(), "1", "2")
	})
}

// failureRecorder keeps the message with which a fixture would fail its test.
type failureRecorder struct {
	testing.TB
	failure error
}

func (r *failureRecorder) Fatalf(format string, args ...any) {
	r.failure = fmt.Errorf(format, args...)
	runtime.Goexit()
}

func TestWaitingReportsACallbackThatKeepsFailing(t *testing.T) {
	db, recorder := openDatabase(t, assent.PostgreSQL), &failureRecorder{TB: t}
	node := assenttest.Start(recorder, db.service, db.dataSource)
	step := assent.Saga(db.service, "broken", func(context.Context, *sql.Tx, int) (int, error) { return 0, nil },
		func(context.Context, *sql.Tx, assent.Call[int, int]) error { return errors.New("a typing error") })
	ctx, cancel := context.WithCancel(background) // so that the caller does not wait for the compensation
	checkError(t, db.service.Transaction(ctx, func(ctx context.Context, _ *sql.Tx) error {
		must(step(ctx, 0))
		cancel()
		return nil
	}), "canceled")
	node.Skip(2*time.Minute, assenttest.AllowFailures)
	for _, wait := range []func(){func() { node.WaitIdle() }, func() { node.Skip(365 * 24 * time.Hour) }} {
		var group sync.WaitGroup
		recorder.failure = nil
		group.Go(wait)
		group.Wait()
		checkError(t, recorder.failure, "a typing error")
	}
}

func TestPackagesTakeTurnsOnOneDatabase(t *testing.T) {
	if os.Getenv("FIXTURE_WORKER") != "" {
		service, node := startNode(t)
		for range 5 {
			checkSuccess(t, service.Transaction(background, func(ctx context.Context, tx *sql.Tx) error { return service.Send(ctx, tx, eventsURL, 1) }))
			node.WaitIdle()
		}
		checkPayloads(t, node.Messages(), "1", "1", "1", "1", "1")
		return
	}
	var workers sync.WaitGroup
	for range 2 {
		workers.Go(func() {
			worker := exec.Command(os.Args[0], "-test.run", t.Name(), "-test.count", "3")
			worker.Env = append(os.Environ(), "FIXTURE_WORKER=1")
			if output, err := worker.CombinedOutput(); err != nil {
				t.Errorf("%v: %s", err, output)
			}
		})
	}
	workers.Wait()
}
