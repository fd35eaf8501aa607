// The fixture, the helpers without a cluster, and traces. ./test runs these tests with ASSENTD.
import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { execFile } from "node:child_process";
import { randomUUID } from "node:crypto";
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { test } from "node:test";
import { promisify } from "node:util";

import { trace } from "@opentelemetry/api";
import { NodeTracerProvider } from "@opentelemetry/sdk-trace-node";
import { recordOutbox, useAssent } from "assent/testing";

import { startNode } from "./node_modules/assent/dist/development.js";
import { ADAPTER_NAMES } from "./adapters.js";
import { createDatabase, openShop } from "./shop.js";

const DAY = 86_400_000;
const TOPIC = "kafka://events/orders";
const fail = () => Promise.reject(new Error("the order fails"));

/** Lets one test stand for a file: `begin()` runs the hook before a test, and `end()` that after the file. */
function makeHooks(t) {
  const hooks = { beforeEach: (work) => (hooks.begin = work), after: (work) => t.after((hooks.end = work)) };
  return hooks;
}

function setVariable(t, name, value) {
  const before = process.env[name];
  process.env[name] = value;
  t.after(() => (before === undefined ? delete process.env[name] : (process.env[name] = before)));
}

const listPayloads = async (node) => (await node.readMessages()).map(({ payload }) => payload);

for (const [index, name] of ADAPTER_NAMES.entries()) {
  for (const kind of index === 0 ? ["postgresql", "mariadb"] : [index % 2 ? "mariadb" : "postgresql"]) {
    test(`the fixture registers the database of ${name} on ${kind}, and isolates tests`, async (t) => {
      const [hooks, { service, login, book, readEvents }] = [makeHooks(t), await openShop(name, kind)];
      const databases = {};
      if (["kysely", "prisma"].includes(name)) {
        await assert.rejects(useAssent(hooks, service), /give useAssent\(\) the option \{ databases/);
        databases[login.database] = `${kind}://${login.user}@127.0.0.1:${login.port}/${login.database}`;
      }
      const node = await useAssent(hooks, service, { databases });
      const order = service.declareProcess("order", {
        async run(run, id) {
          const booked = await run.call("book", (tx) => book(id, tx).then(() => "it's ? é"));
          await run.sleep(3 * DAY);
          await run.call("remind", (tx) => service.send(tx, TOPIC, [id, booked], { key: id }));
        },
      });
      for (const id of ["first", "second"]) {
        await hooks.begin();
        await service.transaction((tx) => order.start("same", id, { tx }));
        await node.skip(3 * DAY - 600_000);
        assert.deepEqual([await listPayloads(node), await readEvents(id)], [[], ["book"]]);
        await node.skip(600_000);
        assert.deepEqual([await listPayloads(node), (await order.readStatus("same")).status], [[[id, "it's ? é"]], "COMMITTED"]);
      }
    });
  }
}

test("a test may move its clock and fake its timers", async (t) => {
  const { service, book, readEvents } = await openShop();
  const node = await useAssent(makeHooks(t), service);
  const order = service.declareProcess("order", { signals: { paid: {} }, run: (run) => run.call("book", (tx) => book("moved", tx)).then(() => run.wait("paid", { timeoutMs: DAY })) });
  t.mock.timers.enable({ now: Date.UTC(2001, 0) });
  await service.transaction((tx) => book("frozen", tx).then(() => order.start("moved", null, { tx })));
  await node.skip(DAY + 600_000);
  t.mock.timers.reset();
  assert.deepEqual([await readEvents("frozen"), await readEvents("moved")], [["book"], ["book", "unbook"]]);
});

test("a wait reports a callback that keeps failing", async (t) => {
  const { service } = await openShop("driver", "postgresql", { log() {} });
  const node = await useAssent(makeHooks(t), service);
  const step = service.declareStep("broken", { action: async () => undefined, compensate: fail });
  await assert.rejects(service.transaction((tx) => step(null, tx).then(fail), { timeoutMs: 1000 }), { name: "RolledBack" });
  await assert.rejects(node.awaitIdle(), /keeps failing.*broken/);
  await assert.rejects(node.skip(365 * DAY), /keeps failing.*broken/);
  await node.skip(1000, { allowFailures: true });
});

test("a later run takes the database over, without the rows of the earlier one", async (t) => {
  const database = await createDatabase();
  for (const payload of [1, 2]) {
    const [hooks, { service }] = [makeHooks(t), await openShop("driver", "postgresql", {}, database)];
    const node = await useAssent(hooks, service);
    await assert.rejects(useAssent(hooks, service), /already in use/);
    await service.transaction((tx) => service.send(tx, TOPIC, payload));
    assert.deepEqual(await listPayloads(node), [payload]);
    await hooks.end();
    await database.execute(`insert into assent_outbox (xid, url, payload) values ('${randomUUID()}', '${TOPIC}', '0')`);
  }
});

test("the fixture uses a given node, but no other kind of node", async (t) => {
  await using given = await startNode();
  const [hooks, { service, book }] = [makeHooks(t), await openShop()];
  setVariable(t, "ASSENTD", "/nonexistent/assentd");
  await assert.rejects(useAssent(hooks, service), /ENOENT; install assent-server, or set ASSENTD/);
  setVariable(t, "ASSENT_TEST_ENDPOINTS", process.env.NODE_ADDRESS);
  await assert.rejects(useAssent(hooks, service), /development node/);
  process.env.ASSENT_TEST_ENDPOINTS = given.endpoints;
  await useAssent(hooks, service);
  await service.transaction((tx) => book("given", tx));
  assert.deepEqual(service.client.settings.endpoints, [`http://${given.endpoints}`]);
  await hooks.end();
});

test("a file without tests ends", async () => {
  const file = `import { Service } from "assent"; import { useAssent } from "assent/testing";
    await useAssent({ beforeEach() {}, after() {} }, new Service({ dialect: "postgresql" })); console.log("started")`;
  const { stdout } = await promisify(execFile)(process.execPath, ["--input-type=module", "-e", file], { timeout: 120_000 });
  assert.equal(stdout, "started\n");
});

test("a step without a node names the fixture", async () => {
  for (const config of [{}, { url: "http://127.0.0.1:9001" }]) {
    const { service, book } = await openShop("driver", "postgresql", { endpoints: [], ...config });
    await assert.rejects(service.transaction((tx) => book("alone", tx)), /useAssent\(\)/);
  }
});

test("the recorder has what has committed, without a cluster", async (t) => {
  const [hooks, { service, transact }] = [makeHooks(t), await openShop("driver", "mariadb", { endpoints: [] })];
  const recording = recordOutbox(hooks, service);
  const order = service.declareProcess("order", { signals: { paid: {} }, run: assert.fail });
  const place = (tx, id) => service.send(tx, TOPIC, { id }, { key: id }).then(() => order.start(id, { books: 2 }, { tx }));
  hooks.begin();
  await assert.rejects(service.transaction((tx) => place(tx, "lost").then(fail)), /the order fails/);
  await service.transaction((tx) => place(tx, "a"));
  await transact((tx) => service.withOutbox(tx, () => place(tx, "b")));
  await order.signal("a", "paid", 7);
  assert.deepEqual(recording, {
    messages: ["a", "b"].map((id) => ({ url: TOPIC, key: id, payload: { id }, headers: {} })),
    processes: [...["a", "b"].map((id) => ({ action: "start", id, name: "order", input: { books: 2 } })), { action: "signal", id: "a", name: "paid", value: 7 }],
  });
  hooks.begin();
  assert.deepEqual(recording, { messages: [], processes: [] });
});

test("checkSteps() accepts code that opens a transaction and sends", async (t) => {
  const [hooks, { service }] = [makeHooks(t), await openShop("driver", "postgresql", { endpoints: [] })];
  const step = service.declareStep("tell", { action: (tx) => service.send(tx, TOPIC, "step"), compensate: (tx) => service.send(tx, TOPIC, "undo", { independent: true }) });
  const place = () => service.transaction((tx) => step(null, tx).then(() => service.send(tx, TOPIC, "order")));
  const check = (work) => service.checkSteps(work, async () => undefined);
  await check(place);
  const { messages } = recordOutbox(hooks, service);
  hooks.begin();
  await check(place);
  assert.deepEqual(messages.map(({ payload }) => payload), ["step", "order"]);
  await assert.rejects(check(() => service.transaction(place)), /cannot run within/);
  await assert.rejects(check(() => service.transaction(fail).catch(place)), /the order fails/);
});

test("a queued request leaves in the context of its sender", async (t) => {
  const [{ service }, sender] = [await openShop("driver", "postgresql", { endpoints: [process.env.NODE_ADDRESS] }), new AsyncLocalStorage()];
  const seen = [];
  const note = ({ request }) => request.path.endsWith("/rollback") && seen.push(sender.getStore());
  subscribe("http.client.request.created", note);
  t.after(() => unsubscribe("http.client.request.created", note));
  const send = (xid) => sender.run(xid, () => service.client.request("POST", "/transaction/rollback", { xid }, { purpose: "transaction" }));
  await Promise.allSettled([send("first"), send("second")]);
  assert.deepEqual([...new Set(seen)], ["first", "second"]);
});

test("a compensation, an event, a consumer and a process continue the trace of OpenTelemetry", async (t) => {
  new NodeTracerProvider().register();
  const { service } = await openShop();
  const [node, seen] = [await useAssent(makeHooks(t), service), {}];
  const note = (name) => async () => void (seen[name] = trace.getActiveSpan()?.spanContext().traceId);
  const step = service.declareStep("traced", { action: async () => undefined, compensate: note("compensation") });
  const order = service.declareProcess("order", { run: note("process") });
  service.declareReceiver("/events", { action: note("receiver") });
  const id = await trace.getTracer("shop").startActiveSpan("order", async (span) => {
    await assert.rejects(service.transaction((tx) => step(null, tx).then(fail)), /the order fails/);
    await service.transaction((tx) => Promise.all([service.send(tx, TOPIC, 1), service.send(tx, `${node.url}/events`, 2), order.start("traced", null, { tx })]));
    return span.spanContext().traceId;
  });
  const { xid, headers } = (await node.readMessages()).find(({ url }) => url === TOPIC);
  await service.consume("traced", { ...headers, id: xid }, note("consumer"));
  assert.deepEqual(seen, { compensation: id, process: id, receiver: id, consumer: id });
});
