// The fixture in Vitest. ./test runs two copies of this file at once, which share their database.
import { recordOutbox, useAssent } from "assent/testing";
import { afterAll, beforeEach, describe, expect, test } from "vitest";

import { openShop } from "./shop.js";

const login = { host: "127.0.0.1", port: Number(process.env.PGPORT), user: process.env.PGUSER, database: process.env.SHARED_DATABASE };
const { service } = await openShop("driver", "postgresql", {}, { login });
const node = await useAssent({ beforeEach, afterAll }, service);
const send = (payload) => service.transaction((tx) => service.send(tx, "kafka://events/orders", payload));

test.each([1, 2, 3])("test %i reads only its own message", async (number) => {
  await send([import.meta.url, number]);
  expect(await node.readMessages()).toMatchObject([{ payload: [import.meta.url, number] }]);
});

describe("without the node", () => {
  const { messages } = recordOutbox({ beforeEach, afterAll }, service);
  test("a message is only recorded", async () => {
    await send("recorded");
    expect([messages, await node.readMessages()]).toMatchObject([[{ payload: "recorded" }], []]);
  });
});
