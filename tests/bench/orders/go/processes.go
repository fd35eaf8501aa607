// The rows of ../process_costs.py, which describes their variations.
package main

import (
	"context"
	"crypto/rand"
	"log"
	"net/http"
	"sync"
	"time"

	"github.com/dbos-inc/dbos-transact-golang/dbos"
	"github.com/jackc/pgx/v5"

	"assent"
)

const (
	paid     assent.Signal[int] = "paid"
	patience                    = 10 * time.Minute
	// settling is the time for a function that has reached its wait to record that.
	settling = 30 * time.Millisecond
)

// progress tells a process's starter how far the function has come.
type progress struct {
	waits   chan struct{}
	resumed time.Time
}

var progresses sync.Map // by id

func reportWait(id string) {
	if found, ok := progresses.Load(id); ok {
		select {
		case found.(*progress).waits <- struct{}{}:
		default: // a replay
		}
	}
}

func reportResumption(id string) {
	if found, ok := progresses.Load(id); ok {
		found.(*progress).resumed = time.Now()
	}
}

// startWaiting returns when the new process has reached its wait. Its caller deletes the id from progresses.
func startWaiting(start func(id string)) (string, *progress) {
	id, p := rand.Text(), &progress{waits: make(chan struct{}, 1)}
	progresses.Store(id, p)
	start(id)
	<-p.waits
	return id, p
}

// timeSignal returns the time from the signal to the first statement of the next transaction.
func timeSignal(start, signal, awaitEnd func(id string)) time.Duration {
	id, p := startWaiting(start)
	defer progresses.Delete(id)
	time.Sleep(settling)
	sent := time.Now()
	signal(id)
	awaitEnd(id)
	return p.resumed.Sub(sent)
}

func callStatement(run *assent.Run[pgx.Tx], statement string, arguments ...any) {
	must(run.Call("change", func(ctx context.Context, tx pgx.Tx, _ struct{}) (bool, error) {
		reportResumption(run.ID())
		return true, execute(ctx, tx, statement, arguments...)
	}, struct{}{}))
}

func runProcess(run *assent.Run[pgx.Tx], variation string, positions, item int) {
	switch variation {
	case "three":
		for _, c := range changes {
			callStatement(run, c.statement, item, 1)
		}
		callStatement(run, insert, item)
	case "calls":
		for range positions {
			callStatement(run, insert, item)
		}
	case "sleeps":
		for range positions {
			run.Sleep(time.Millisecond)
		}
	default:
		reportWait(run.ID())
		must(run.WaitFor(paid, 24*time.Hour))
		callStatement(run, insert, item)
	}
}

// declareSteps returns the function of the variation "steps".
func (a withAssent) declareSteps() func(*assent.Run[pgx.Tx], int) {
	store := assent.Saga(a.service, "store", func(ctx context.Context, tx pgx.Tx, item int) (struct{}, error) {
		return struct{}{}, execute(ctx, tx, insert, item)
	}, func(context.Context, pgx.Tx, assent.Call[int, struct{}]) error { return nil })
	steps := []func(context.Context, int) (struct{}, error){a.declareChange(changes[0]), a.declareChange(changes[1]), store}
	return func(run *assent.Run[pgx.Tx], item int) {
		for _, step := range steps {
			must(run.Step("change", step, item))
		}
	}
}

func (a withAssent) prepareProcess(variation string, positions int) timedOrder {
	function := func(run *assent.Run[pgx.Tx], item int) { runProcess(run, variation, positions, item) }
	if variation == "steps" {
		function = a.declareSteps()
	}
	process := a.service.Process("order", func(run *assent.Run[pgx.Tx], item int) (bool, error) {
		function(run, item)
		return true, nil
	}).Accept(paid, nil)
	go listen(a.service.Handler(http.NotFoundHandler()))
	signal := func(id string) { check(process.Signal(ctx, id, paid, 1)) }
	awaitEnd := func(id string) {
		if state := must(process.Status(ctx, id, patience)); state.Status != "COMMITTED" {
			log.Fatalf("the process %s is %s: %s", id, state.Status, state.Error)
		}
	}
	start := func(item int) func(string) { return func(id string) { check(process.Start(ctx, id, item)) } }
	if variation == "signal" {
		return func(item int) time.Duration { return timeSignal(start(item), signal, awaitEnd) }
	}
	return timeWhole(func(item int) {
		if variation == "waiting" {
			id, _ := startWaiting(start(item))
			progresses.Delete(id)
			return
		}
		id := rand.Text()
		start(item)(id)
		awaitEnd(id)
	})
}

func (d withDBOS) prepareProcess(variation string, _ int) timedOrder {
	if variation == "three" || variation == "steps" {
		return timeWhole(d.prepareOrder(false))
	}
	workflow := func(workflow dbos.Context, item int) (bool, error) {
		id := must(dbos.GetWorkflowID(workflow))
		reportWait(id)
		must(dbos.Recv[int](workflow, string(paid), 24*time.Hour))
		return dbos.RunAsTransaction(workflow, d.source, func(ctx context.Context, tx dbos.Tx) (bool, error) {
			reportResumption(id)
			_, err := tx.Exec(ctx, insert, item)
			return true, err
		})
	}
	d.launch(workflow)
	return func(item int) time.Duration {
		var handle dbos.WorkflowHandle[bool]
		return timeSignal(func(id string) { handle = must(dbos.RunWorkflow(d.runtime, workflow, item, dbos.WithWorkflowID(id))) },
			func(id string) { check(dbos.Send(d.runtime, id, 1, string(paid))) }, func(string) { must(handle.GetResult()) })
	}
}
