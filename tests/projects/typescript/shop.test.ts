import assert from "node:assert/strict";
import { after, beforeEach, test } from "node:test";

import { useAssent } from "assent/testing";

import { DAY, placeOrder, pool, purchase, shop } from "./shop.ts";

const node = await useAssent({ beforeEach, after }, shop);

beforeEach(() =>
  pool.query(`drop table if exists orders, stock;
    create table orders (id text primary key); create table stock as select 5 as books`),
);

async function readCounts() {
  return (await pool.query("select count(*)::int as orders, (table stock) as books from orders")).rows[0];
}

test("an order reserves its books, and is announced", async () => {
  await placeOrder({ id: "order-1", books: 2 });
  const messages = await node.readMessages();
  assert.deepEqual(messages.map(({ payload }) => payload), [{ id: "order-1", books: 2 }]);
  assert.deepEqual(await readCounts(), { orders: 1, books: 3 });
});

test("a payment on the last day completes the order", async () => {
  await placeOrder({ id: "order-1", books: 2 });
  await node.skip(2.9 * DAY);
  await purchase.signal("order-1", "paid", "payment-4");
  await node.awaitIdle();
  assert.equal((await purchase.readStatus("order-1")).result, "payment-4");
});

test("an order that is not paid within three days is undone", async () => {
  await placeOrder({ id: "order-1", books: 2 });
  await node.skip(3 * DAY);
  assert.equal((await purchase.readStatus("order-1")).status, "ROLLED_BACK");
  assert.deepEqual(await readCounts(), { orders: 0, books: 5 });
});
