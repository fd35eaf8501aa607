package main

import (
	"context"
	"database/sql"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"assent"
	"assent/assenttest"
)

func TestAMistakeStopsAProcessUntilItIsCorrected(t *testing.T) {
	type run = assent.Run[*sql.Tx]
	callWith := func(r *run, mistake func()) {
		_, _ = r.Call("call", func(context.Context, *sql.Tx, int) (int, error) { mistake(); return 0, nil }, 0)
	}
	mistakes := map[string]func(*run){
		"out of order":    func(*run) { panic("out of order") },
		"within its call": func(r *run) { callWith(r, func() { panic("within its call") }) },
		"within a call":   func(r *run) { callWith(r, func() { r.Sleep(time.Second) }) },
		"Saga or TCC": func(r *run) {
			_, _ = r.Step("step", func(context.Context, int) (int, error) { panic("it has run") }, 0)
		},
		"has no signal":     func(r *run) { r.WaitAny() },
		"type int, and not": func(r *run) { _ = r.Restart(7) },
		"Accept":            func(r *run) { r.Wait(approval) },
		"does not fit its":  func(r *run) { r.Wait(assent.Signal[int](paid)) },
	}
	service, node := startNode(t)
	var isCorrected atomic.Bool
	process := service.Process("mistaken", func(r *run, cause string) (int, error) {
		if !isCorrected.Load() {
			mistakes[cause](r)
		}
		r.Wait(paid)
		return r.Version(), nil
	}, assent.Version(3)).Accept(paid, nil)
	for cause := range mistakes {
		checkSuccess(t, errors.Join(process.Start(background, cause, cause), process.Signal(background, cause, paid, "card")))
	}
	node.Skip(time.Minute, assenttest.AllowFailures)
	for cause := range mistakes {
		if state := must(process.Status(background, cause, 0)); state.Status != "ACTIVE" || !strings.Contains(state.Error, cause) {
			t.Error(cause, state)
		}
	}
	isCorrected.Store(true)
	node.Skip(time.Hour)
	for cause := range mistakes {
		if state := must(process.Status(background, cause, 0)); state.Status != "COMMITTED" || state.Result != 3 {
			t.Error(cause, state)
		}
	}
}

func TestAWaitInAnotherGoroutineHoldsNoCallback(t *testing.T) {
	service, node := startNode(t)
	process := service.Process("parallel", func(run *assent.Run[*sql.Tx], _ int) (value string, _ error) {
		var group sync.WaitGroup
		group.Go(func() { value = run.Wait(paid) })
		group.Wait()
		return value, nil
	}).Accept(paid, nil)
	checkSuccess(t, process.Start(background, "parallel", 0))
	node.WaitIdle()
	if state := must(process.Status(background, "parallel", 0)); state.Status != "ACTIVE" || state.Current.Name != "paid" {
		t.Error(state)
	}
}

func TestStatusWaitsForAStartThatTheClusterLacks(t *testing.T) {
	service, _ := startNode(t)
	process := service.Process("double", func(_ *assent.Run[*sql.Tx], number int) (int, error) { return 2 * number, nil })
	checkSuccess(t, service.Transaction(background, func(ctx context.Context, _ *sql.Tx) error { return process.Start(ctx, "a/b c", 2) }))
	if state, err := process.Status(background, "a/b c", time.Hour); err != nil || state.Result != 4 {
		t.Error(state, err)
	}
}

func TestACommandIsRefusedWhereItCouldNotFollowItsTransaction(t *testing.T) {
	type input struct{ private int }
	service, _ := startNode(t)
	process := service.Process("refused", func(*assent.Run[*sql.Tx], input) (int, error) { return 0, nil })
	step := assent.Saga(service, "start", func(ctx context.Context, _ *sql.Tx, _ int) (int, error) {
		return 0, process.Start(ctx, "id", input{})
	}, doNothing[int, int])
	var ended context.Context
	checkError(t, service.Transaction(background, func(ctx context.Context, _ *sql.Tx) (err error) {
		ended = ctx
		_, err = step(ctx, 0)
		return err
	}), "a step cannot start")
	checkError(t, process.Start(ended, "id", input{}), "has ended")
	checkError(t, process.Start(background, "id", input{1}), ".private")
	checkError(t, process.TakeSteps().Start(background, "id", input{}), "within Transaction")
	checkError(t, service.Transaction(background, func(ctx context.Context, _ *sql.Tx) error {
		checkSuccess(t, process.TakeSteps().Start(ctx, "id", input{}))
		return process.TakeSteps().Start(ctx, "second", input{})
	}), "another start")
	_, err := process.Status(background, "id", 0)
	checkError(t, err, "TXN_NOT_FOUND")
}
