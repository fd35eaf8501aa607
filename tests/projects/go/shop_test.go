package shop

import (
	"context"
	"encoding/json"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"assent"
	"assent/assenttest"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// openShop returns a shop whose supplier has sold out, and a function that counts the partner's items.
func openShop(t *testing.T) (*Shop, func() int) {
	pool, err := pgxpool.New(t.Context(), os.Getenv("DATABASE_URL"))
	check(t, err)
	t.Cleanup(pool.Close)
	_, err = pool.Exec(t.Context(), Schema+"; insert into stock values ('supplier', 0), ('partner', 1)")
	check(t, err)
	shop, err := Open(t.Context(), pool)
	check(t, err)
	t.Cleanup(shop.service.Close)
	return shop, func() (items int) {
		check(t, pool.QueryRow(t.Context(), "select items from stock where seller = 'partner'").Scan(&items))
		return items
	}
}

func checkEvents(t *testing.T, messages []assenttest.Message, expected ...string) {
	t.Helper()
	var names []string
	for _, message := range messages {
		var event Event
		check(t, json.Unmarshal(message.Payload, &event))
		names = append(names, event.Name)
	}
	if !slices.Equal(names, expected) {
		t.Fatalf("the events are %q instead of %q", names, expected)
	}
}

func makeOrder(cents int) Order { return Order{"order-1", cents, time.Now().Add(96 * time.Hour)} }

func TestTheCustomerIsRemindedAfterThreeDays(t *testing.T) {
	shop, _ := openShop(t)
	node := assenttest.Start(t, shop.service, os.Getenv("DATABASE_URL"))

	check(t, shop.Place(t.Context(), makeOrder(500)))
	check(t, shop.Pay(t.Context(), "order-1", Payment{"card"}))
	node.Skip(71 * time.Hour)
	checkEvents(t, node.Messages(), "placed")
	node.Skip(time.Hour)
	checkEvents(t, node.Messages(), "placed", "reminded")

	state, err := shop.orders.Status(t.Context(), "order-1", 0)
	if err != nil || state.Status != "COMMITTED" || state.Result != "partner" {
		t.Error(state, err)
	}
}

func TestAnOrderWithoutAnApprovalIsRefunded(t *testing.T) {
	shop, _ := openShop(t)
	node := assenttest.Start(t, shop.service, os.Getenv("DATABASE_URL"))

	check(t, shop.Place(t.Context(), makeOrder(200_000)))
	check(t, shop.Pay(t.Context(), "order-1", Payment{"card"}))
	checkEvents(t, node.Messages(), "placed", "asked")
	node.Skip(72 * time.Hour)
	checkEvents(t, node.Messages(), "placed", "asked", "refunded card", "cancelled")
}

func TestACancellationUndoesEverything(t *testing.T) {
	shop, countItems := openShop(t)
	node := assenttest.Start(t, shop.service, os.Getenv("DATABASE_URL"))

	check(t, shop.Place(t.Context(), makeOrder(200_000)))
	check(t, shop.Pay(t.Context(), "order-1", Payment{"card"}))
	check(t, shop.orders.Signal(t.Context(), "order-1", approval, true))
	if node.WaitIdle(); countItems() != 0 {
		t.Fatal("the partner has not reserved the item")
	}
	check(t, shop.orders.Cancel(t.Context(), "order-1", "the customer has called"))
	if checkEvents(t, node.Messages(), "placed", "asked", "refunded card", "cancelled"); countItems() != 1 {
		t.Error("the partner has not got the item back")
	}
}

func TestAnOrderStartsItsProcess(t *testing.T) {
	shop, _ := openShop(t)
	recorder := assenttest.Record(t, shop.service)

	check(t, shop.Place(t.Context(), makeOrder(500)))
	checkEvents(t, recorder.Messages(), "placed")
	if commands := recorder.Commands(); len(commands) != 1 || commands[0].Verb != "start" || commands[0].ID != "order-1" {
		t.Error(commands)
	}
}

func TestTheCompensationRestoresTheStock(t *testing.T) {
	shop, countItems := openShop(t)

	items, err := assent.CheckSteps(t.Context(), shop.service, func(ctx context.Context, _ pgx.Tx) error {
		_, err := shop.reserve(ctx, "partner")
		return err
	}, countItems)
	if items != 0 || err != nil {
		t.Error(items, err)
	}
}
