// Package shop is an application that depends on assent as a user's does. Each order is a process.
package shop

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"assent"
	"assent/assentpgx"
)

// Schema creates the tables of the shop.
const Schema = `
	drop table if exists orders, stock;
	create table orders (id text primary key, state text not null);
	create table stock (seller text primary key, items int not null)`

const eventsURL = "kafka://events/orders"

// Order is the input of a process.
type Order struct {
	ID       string
	Cents    int
	Delivery time.Time
}

// Payment is the value of a signal.
type Payment struct{ Reference string }

// Event is what the shop publishes.
type Event struct{ Order, Name string }

const (
	paid     assent.Signal[Payment] = "paid"
	approval assent.Signal[bool]    = "approval"
)

// Shop has the declarations.
type Shop struct {
	service *assent.Service[pgx.Tx]
	reserve func(ctx context.Context, seller string) (string, error)
	orders  *assent.Process[pgx.Tx, Order, string]
}

// Open takes the settings of assent from the environment.
func Open(ctx context.Context, pool *pgxpool.Pool) (*Shop, error) {
	database, err := assentpgx.New(ctx, pool)
	if err != nil {
		return nil, err
	}
	service, err := assent.NewService(database, assent.Config{Resource: "shop"})
	if err != nil {
		return nil, err
	}
	s := &Shop{service: service, reserve: assent.Saga(service, "reserve", take, release)}
	s.orders = service.Process("order", s.fulfil).
		OnUndo(s.cancel).       // func(ctx, tx, Order) error
		Accept(paid, s.refund). // func(ctx, tx, Order, Payment) error
		AcceptHarmless(approval)
	return s, nil
}

// Place stores the order, announces it and starts its process, all with one commit.
func (s *Shop) Place(ctx context.Context, order Order) error {
	return s.service.Transaction(ctx, func(ctx context.Context, tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, "insert into orders values ($1, 'placed')", order.ID); err != nil {
			return err
		}
		if err := s.publish(ctx, tx, order, "placed"); err != nil {
			return err
		}
		return s.orders.Start(ctx, order.ID, order)
	})
}

// Pay may be repeated, as the webhook of a payment provider is.
func (s *Shop) Pay(ctx context.Context, id string, payment Payment) error {
	return s.orders.Signal(ctx, id, paid, payment, assent.SignalID(payment.Reference))
}

func (s *Shop) fulfil(run *assent.Run[pgx.Tx], order Order) (seller string, err error) {
	if _, err := run.WaitFor(paid, 15*time.Minute); err != nil {
		return "", err // the timeout undoes the order
	}
	if order.Cents > 100_000 {
		if _, err := run.Call("ask", s.askForApproval, order); err != nil {
			return "", err
		}
		if isApproved, err := run.WaitFor(approval, 72*time.Hour); err != nil || !isApproved {
			return "", fmt.Errorf("the order is not approved: %w", assent.ErrRefused)
		}
	}
	seller, err = run.Step("supplier", s.reserve, "supplier") // a declared step
	if errors.Is(err, assent.ErrRefused) {
		seller, err = run.Step("partner", s.reserve, "partner")
	}
	if err != nil {
		return "", err
	}
	run.SleepUntil(order.Delivery.Add(-24 * time.Hour))
	run.CommitIrrevocably() // the parcel is on its way
	_, err = run.Call("remind", s.remind, order)
	return seller, err
}

func take(ctx context.Context, tx pgx.Tx, seller string) (string, error) {
	tag, err := tx.Exec(ctx, "update stock set items = items - 1 where seller = $1 and items > 0", seller)
	if err == nil && tag.RowsAffected() == 0 {
		err = fmt.Errorf("the %s has sold out: %w", seller, assent.ErrRefused)
	}
	return seller, err
}

func release(ctx context.Context, tx pgx.Tx, call assent.Call[string, string]) error {
	_, err := tx.Exec(ctx, "update stock set items = items + 1 where seller = $1", call.Argument)
	return err
}

func (s *Shop) publish(ctx context.Context, tx pgx.Tx, order Order, name string) error {
	return s.service.Send(ctx, tx, eventsURL, Event{order.ID, name}, assent.Key(order.ID))
}

func (s *Shop) askForApproval(ctx context.Context, tx pgx.Tx, order Order) (struct{}, error) {
	return struct{}{}, s.publish(ctx, tx, order, "asked")
}

func (s *Shop) remind(ctx context.Context, tx pgx.Tx, order Order) (struct{}, error) {
	return struct{}{}, s.publish(ctx, tx, order, "reminded")
}

func (s *Shop) refund(ctx context.Context, tx pgx.Tx, order Order, payment Payment) error {
	return s.publish(ctx, tx, order, "refunded "+payment.Reference)
}

func (s *Shop) cancel(ctx context.Context, tx pgx.Tx, order Order) error {
	if _, err := tx.Exec(ctx, "update orders set state = 'cancelled' where id = $1", order.ID); err != nil {
		return err
	}
	return s.publish(ctx, tx, order, "cancelled")
}
