// A shop that reserves books, and gives its customer three days to pay. The variables PG* name its database.
import { Refused, Service, type Signal } from "assent";
import { adaptPg } from "assent/pg";
import pg from "pg";

export const DAY = 86_400_000;
export const pool = new pg.Pool({ allowExitOnIdle: true });
export const shop = new Service(adaptPg(pool, new pg.Pool({ allowExitOnIdle: true })), { resource: "shop" });

interface Order {
  id: string;
  books: number;
}

const reserve = shop.declareStep("reserve", {
  async action(tx, books: number) {
    const { rowCount } = await tx.query("update stock set books = books - $1 where books >= $1", [books]);
    if (rowCount === 0) throw new Refused("out of stock");
  },
  compensate: (tx, { argument }) => tx.query("update stock set books = books + $1", [argument]),
});

export const purchase = shop.declareProcess("purchase", {
  fields: { id: true, books: true },
  signals: { paid: {} as Signal<string> },
  undo: (tx, order: Order) => tx.query("delete from orders where id = $1", [order.id]),
  async run(run, order: Order) {
    await run.step("reserve", reserve, order.books);
    return await run.wait("paid", { timeoutMs: 3 * DAY });
  },
});

export function placeOrder(order: Order): Promise<void> {
  return shop.transaction(async (tx) => {
    await tx.query("insert into orders values ($1)", [order.id]);
    await shop.send(tx, "kafka://events/orders", order);
    await purchase.start(order.id, order, { tx });
  });
}
