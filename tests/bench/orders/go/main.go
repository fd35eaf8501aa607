// Places the orders of the benchmark; ../run.py describes the exchange. The arguments are a coordinator and a
// variation of the order, or a coordinator, "serve" and the number of a called service's step. For a process, they are
// a coordinator, a variation and a number of positions.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"math/rand"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

const (
	insert = "insert into orders (item) values ($1)"
	items  = 1000
)

// A change is the statement of a step, which takes an item and an amount, and the column that it may return.
type change struct{ name, statement, column string }

var changes = []change{
	{"reserve", "update stock set count = count - $2 where id = $1", "count"},
	{"pay", "update account set balance = balance - $2 where id = $1", "balance"},
}

// A coordinator prepares its parts of a program.
type coordinator interface {
	// prepareOrder returns the order whose steps run in this process.
	prepareOrder(hasResults bool) func(item int)
	// prepareCaller returns the order whose steps run in these services.
	prepareCaller(urls []string) func(item int)
	prepareService(c change) http.Handler
	prepareProcess(variation string, positions int) timedOrder
}

// A timedOrder returns the duration of the part that counts.
type timedOrder func(item int) time.Duration

var ctx = context.Background()

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func execute(ctx context.Context, tx pgx.Tx, statement string, arguments ...any) error {
	_, err := tx.Exec(ctx, statement, arguments...)
	return err
}

func listen(handler http.Handler) {
	check(http.ListenAndServe("127.0.0.1:"+os.Getenv("PORT"), handler))
}

// newTransport keeps a connection for each concurrent order.
func newTransport() *http.Transport { return &http.Transport{MaxIdleConnsPerHost: 32} }

func post(ctx context.Context, client *http.Client, url string, item int, key string) {
	request := must(http.NewRequestWithContext(ctx, http.MethodPost, fmt.Sprint(url, "/change?item=", item), nil))
	if key != "" {
		request.Header.Set("Idempotency-Key", key)
	}
	response := must(client.Do(request))
	if check(response.Body.Close()); response.StatusCode != http.StatusOK {
		log.Fatal(response.Status)
	}
}

func readItem(r *http.Request) int { return must(strconv.Atoi(r.URL.Query().Get("item"))) }

func preparePlain(pool *pgxpool.Pool) func(int) {
	return func(item int) {
		for _, c := range changes {
			check(pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error { return execute(ctx, tx, c.statement, item, 1) }))
		}
		check(pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error { return execute(ctx, tx, insert, item) }))
	}
}

func timeWhole(order func(int)) timedOrder {
	return func(item int) time.Duration {
		begun := time.Now()
		order(item)
		return time.Since(begun)
	}
}

func measure(order timedOrder, clients int, seconds float64) map[string]any {
	var group sync.WaitGroup
	durations, start := make([][]time.Duration, clients), time.Now()
	for client := range clients {
		group.Go(func() {
			for len(durations[client]) == 0 || time.Since(start).Seconds() < seconds {
				durations[client] = append(durations[client], order(rand.Intn(items)))
			}
		})
	}
	group.Wait()
	elapsed, all := time.Since(start), slices.Concat(durations...)
	slices.Sort(all)
	return map[string]any{"orders": len(all), "seconds": elapsed.Seconds(), "p50Ms": all[len(all)/2].Seconds() * 1000}
}

// prepare does not return in a called service.
func prepare(pool *pgxpool.Pool, name, variation string) timedOrder {
	if name == "plain" {
		return timeWhole(preparePlain(pool))
	}
	c := map[string]func(*pgxpool.Pool) coordinator{"assent": newAssent, "dbos": newDBOS}[name](pool)
	switch variation {
	case "serve":
		listen(c.prepareService(changes[must(strconv.Atoi(os.Args[3]))]))
	case "services":
		return timeWhole(c.prepareCaller(strings.Split(os.Getenv("SERVICES"), ",")))
	case "order", "results":
		return timeWhole(c.prepareOrder(variation == "results"))
	}
	return c.prepareProcess(variation, must(strconv.Atoi(os.Args[3])))
}

func main() {
	address := os.ExpandEnv("postgres://$DATABASE_USER@127.0.0.1:$DATABASE_PORT/$DATABASE_NAME?pool_max_conns=34")
	order := prepare(must(pgxpool.New(ctx, address)), os.Args[1], os.Args[2])
	for {
		var clients int
		var seconds float64
		_, err := fmt.Scan(&clients, &seconds)
		if err == io.EOF {
			return
		}
		check(err)
		check(json.NewEncoder(os.Stdout).Encode(measure(order, clients, seconds)))
	}
}
