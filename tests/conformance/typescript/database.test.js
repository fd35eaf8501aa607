// Mistakes of an application, and what else the conformance suite cannot cause. ../libraries.py runs these tests.
import assert from "node:assert/strict";
import { AsyncLocalStorage, AsyncResource } from "node:async_hooks";
import { once } from "node:events";
import { createServer } from "node:http";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { getXid, Refused, Service } from "assent";
import { adaptPg } from "assent/pg";
import pg from "pg";

import { GuardTable } from "./node_modules/assent/dist/table.js";

const LIMIT = { timeout: 120_000 };
const doNothing = async () => undefined;

/** The pool for steps has one connection. */
async function startService(t, serve = (_, response) => response.end(), schema = "public") {
  const options = `-c search_path=${schema}`;
  const [callers, steps] = [new pg.Pool({ options }), new pg.Pool({ options, max: 1 })];
  const server = createServer((request, response) => service.middleware(request, response, () => serve(request, response)));
  await once(server.listen(0, "127.0.0.1"), "listening");
  const url = `http://127.0.0.1:${server.address().port}`;
  const service = new Service(adaptPg(callers, steps), { endpoints: [process.env.NODE_ADDRESS], keys: ["k".repeat(32)], url, resource: "shop" });
  t.after(async () => {
    await service.close();
    server.close().closeAllConnections();
    await Promise.all([callers.end(), steps.end()]);
  });
  return { service, callers, steps, url };
}

async function waitUntil(t, condition) {
  while (!(await condition())) await sleep(5, undefined, { signal: t.signal });
}

/** Returns a step that takes one of five books, and a function that counts them. */
async function declareTake({ service, callers }, item) {
  await callers.query("insert into stock values ($1, 5)", [item]);
  const add = (books) => (tx) => tx.query("update stock set books = books + $1 where item = $2", [books, item]);
  const count = async () => (await callers.query("select books from stock where item = $1", [item])).rows[0].books;
  return { take: service.declareStep("take", { action: add(-1), compensate: add(1) }), count };
}

test("the first senders do not wait for a second connection", LIMIT, async (t) => {
  const { service, steps } = await startService(t);
  const send = (tx) => service.send(tx, "void:", 1);
  const held = await steps.connect();
  await Promise.all([service.transaction(send), service.transaction(send)]).finally(() => held.release());
});

test("the guard's statements are prepared, and outlast a reset of the session", LIMIT, async (t) => {
  const shop = await startService(t);
  const { take, count } = await declareTake(shop, "prepared");
  const order = () => shop.service.transaction((tx) => take(null, tx));
  await order().then(order);
  assert.equal((await shop.steps.query("select from pg_prepared_statements")).rowCount, 2);
  await shop.steps.query("discard all");
  await order().then(order);
  assert.equal(await count(), 1);
});

test("a step that waits for its caller's lock ends with the transaction", LIMIT, async (t) => {
  const shop = await startService(t);
  const { take, count } = await declareTake(shop, "locked");
  let xid;
  const order = shop.service.transaction(async (tx) => {
    xid = getXid();
    await tx.query("update stock set books = 0 where item = 'locked'");
    await take(null, tx);
  }, { timeoutMs: 1000 });
  await assert.rejects(order, { name: "RolledBack" });
  await waitUntil(t, async () => (await shop.service.client.request("GET", `/transaction/status/${xid}`)).status === "ROLLED_BACK");
  assert.equal(await count(), 5);
});

test("a step does not commit after its caller's own rollback", LIMIT, async (t) => {
  const shop = await startService(t);
  const { take, count } = await declareTake(shop, "ended");
  const order = shop.service.transaction(async (tx) => {
    await take(null, tx);
    await tx.query("rollback").catch(doNothing);
  });
  await assert.rejects(order, { name: "RolledBack", message: /its own transaction/ });
  await waitUntil(t, async () => (await count()) === 5);
});

test("a callback cannot read a result that was not kept", LIMIT, async (t) => {
  const { service } = await startService(t);
  const results = [];
  const options = { action: async () => 7, compensate: async (_, { result }) => results.push(result) };
  const [kept, lost] = [service.declareStep("kept", { ...options, keepResult: true }), service.declareStep("lost", options)];
  await service.checkSteps((tx) => kept(null, tx), doNothing);
  await assert.rejects(service.checkSteps((tx) => lost(null, tx), doNothing), /keepResult/);
  assert.deepEqual(results, [7]);
});

test("a transaction is refused only within an open one", LIMIT, async (t) => {
  const { service } = await startService(t);
  const nest = () => service.transaction(doNothing);
  await assert.rejects(service.transaction(nest), /cannot run within/);
  await assert.rejects(service.consume("typescript", { id: "nested" }, nest), /cannot run within/);
  let [hasEnded, later] = [false];
  await service.transaction(async () => void (later = waitUntil(t, () => hasEnded).then(nest)));
  hasEnded = true;
  await later;
});

test("a listener for the body is within the joined transaction", LIMIT, async (t) => {
  const { service, url } = await startService(t, (request, response) => request.resume().on("end", () => response.end(getXid())));
  await service.transaction(async (tx) => {
    const response = await service.createFetch([url])(url, { method: "POST", body: "x".repeat(1 << 20) }, tx);
    assert.equal(await response.text(), getXid());
  });
});

test("a remote step that fails before its registration prevents the commit", LIMIT, async (t) => {
  const { service, url } = await startService(t, (request, response) => step(NaN, request).catch(() => response.writeHead(500).end()));
  const step = service.declareStep("early", { action: doNothing, compensate: doNothing });
  await assert.rejects(service.transaction((tx) => service.createFetch([url])(url, {}, tx)), { name: "RolledBack" });
});

test("a saga is submitted, or started by a commit", LIMIT, async (t) => {
  const calls = [];
  const { service, url } = await startService(t, (request, response) => response.end(void calls.push(request.headers["assent-xid"])));
  const plan = { steps: [{ actionUrl: url, compensateUrl: url }] };
  const { xid, status } = await service.client.submit(plan, 60_000);
  assert.deepEqual([status, calls], ["COMMITTED", [xid]]);
  const started = await service.transaction((tx) => service.startSaga(tx, plan));
  await waitUntil(t, () => calls.includes(started));
});

test("a transaction that has ended and begun again is unknown", LIMIT, async (t) => {
  const { service } = await startService(t);
  await assert.rejects(service.transaction((tx) => tx.query("select 1; commit; begin")), { name: "OutcomeUnknown" });
});

test("a commit without steps says whether its result is known", LIMIT, async (t) => {
  const { service, callers } = await startService(t);
  const violate = (tx) => tx.query("create temporary table twice (id int unique initially deferred); insert into twice values (1), (1)");
  await assert.rejects(service.transaction(violate), { name: "RolledBack" });
  const disconnect = (tx) => callers.query("select pg_terminate_backend($1, 60000)", [tx.processID]);
  await assert.rejects(service.transaction(disconnect), { name: "OutcomeUnknown", xid: /^tx-/ });
});

test("a failed send that nobody awaits prevents the commit", LIMIT, async (t) => {
  const { service } = await startService(t);
  await assert.rejects(service.transaction(async (tx) => void service.send(tx, "void:", 1n).catch(doNothing)), { name: "RolledBack" });
});

test("a read-only caller may send a POST", LIMIT, async (t) => {
  const { service, url } = await startService(t);
  const fetch = service.createFetch([url]);
  const read = (tx) => tx.query("set transaction read only").then(() => fetch(url, { method: "POST" }, tx));
  assert.equal((await service.transaction(read)).status, 200);
});

test("a caller's row must be in the database of its query", LIMIT, async (t) => {
  const shop = await startService(t);
  const { take, count } = await declareTake(shop, "tenant");
  await shop.service.transaction((tx) => take(null, tx));
  await shop.callers.query("create schema tenant; create table tenant.assent_branch (like assent_branch including all)");
  const order = shop.service.transaction((tx) => tx.query("set local search_path = tenant").then(() => take(null, tx)));
  await assert.rejects(order, { name: "RolledBack", message: /another database/ });
  await waitUntil(t, async () => (await count()) === 4);
});

test("the timeout of a transaction bounds its requests", LIMIT, async (t) => {
  const { service, url } = await startService(t, doNothing);
  await assert.rejects(service.transaction((tx) => service.createFetch([url])(url, {}, tx), { timeoutMs: 50 }), /timeout has passed/);
});

test("a compensation in checkSteps() lacks the caller's context", LIMIT, async (t) => {
  const [{ service }, tenant] = [await startService(t), new AsyncLocalStorage()];
  const check = async () => assert.equal(tenant.getStore(), "berlin");
  const step = service.declareStep("local", { action: check, compensate: check });
  await assert.rejects(tenant.run("berlin", () => service.checkSteps((tx) => step(null, tx), doNothing)), { actual: undefined });
});

test("a step and a request join the transaction that they are given, in any context", LIMIT, async (t) => {
  const shop = await startService(t, (request, response) => take(null, request).then(() => response.end()));
  const [{ take, count }, fetch] = [await declareTake(shop, "context"), shop.service.createFetch([shop.url])];
  const [queue, done] = [Promise.withResolvers(), Promise.withResolvers()];
  const failing = shop.service.transaction(async () => {
    queue.resolve(AsyncResource.bind((job) => job()));
    await done.promise;
    await assert.rejects(take(null), /the step take needs its caller's tx/);
    await assert.rejects(fetch(shop.url), /a request to http.* needs its caller's tx/);
    throw new Error("the card is declined");
  });
  const runQueued = await queue.promise;
  await shop.service.transaction((tx) => runQueued(() => Promise.all([take(null, tx), fetch(shop.url, { method: "POST" }, tx)])));
  done.resolve();
  await assert.rejects(failing, /the card is declined/);
  assert.equal(await count(), 3);
});

test("a callback fails on a stored field that its code does not know", LIMIT, async (t) => {
  const [{ service }, seen] = [await startService(t), []];
  const fields = { lines: { item: true, shelf: true } };
  let deploy = doNothing;
  const step = service.declareStep("lines", { fields, action: async () => deploy(), compensate: async (_, { argument }) => seen.push(argument) });
  const check = (line) => service.checkSteps((tx) => step({ lines: [line] }, tx), doNothing);
  await assert.rejects(check({ item: 1, colour: 2 }), /the argument of the step lines has the field lines.colour/);
  deploy = () => delete fields.lines.shelf;
  await assert.rejects(check({ item: 1, shelf: 2 }), /the stored argument has the field lines.shelf/);
  fields.lines.shelf = true;
  deploy = () => (fields.lines.shelf = "removed");
  await check({ item: 1, shelf: 2 });
  assert.deepEqual(seen, [{ lines: [{ item: 1 }] }]);
});

test("a caller returns at its deadline while no node responds", LIMIT, async (t) => {
  const silent = createServer(doNothing);
  await once(silent.listen(0, "127.0.0.1"), "listening");
  const pools = [new pg.Pool(), new pg.Pool()];
  for (const clusterIdentity of ["", "0123456789abcdef"]) {
    const config = { endpoints: [`127.0.0.1:${silent.address().port}`], clusterIdentity, keys: ["k".repeat(32)], url: "http://127.0.0.1:1", log() {} };
    const service = new Service(adaptPg(...pools), config);
    const step = service.declareStep("late", { action: assert.fail, compensate: assert.fail });
    await service.transaction(doNothing); // it connects
    const order = service.transaction((tx) => step(null, tx), { timeoutMs: 100 }).catch(({ name }) => name);
    // An attempt at a node lasts five seconds. Timers fire in their order under any load.
    assert.equal(await Promise.race([order, sleep(4000, "still waiting")]), "RolledBack");
  }
  silent.close().closeAllConnections();
});

test("the handler of a GET claims its own POST, since nobody claims the GET", LIMIT, async (t) => {
  const stock = await startService(t, (request, response) => take(null, request).then(() => response.end()));
  const { take, count } = await declareTake(stock, "behind a GET");
  // The first copy runs the step, and the second is refused.
  const repeat = (url, init) => fetch(url, init).then(() => new Response(null, { status: 409, headers: { "assent-begun": "false" } }));
  const { service, url } = await startService(t, (request, response) =>
    service.createFetch([stock.url], repeat)(stock.url, { method: "POST" }, request).then(() => response.end()));
  await assert.rejects(service.transaction((tx) => service.createFetch([url])(url, {}, tx)), { name: "RolledBack" });
  await waitUntil(t, async () => (await count()) === 5);
});

test("a streamed response does not hide a step", LIMIT, async (t) => {
  const shop = await startService(t, async (request, response) => {
    const early = request.url === "/early" && take(null, request).catch(doNothing);
    response.write("the first part");
    await (early || take(null, request).catch(doNothing));
    response.end();
  });
  const [{ take, count }, fetch] = [await declareTake(shop, "streamed"), shop.service.createFetch([shop.url])];
  for (const path of ["/early", "/late"])
    await assert.rejects(shop.service.transaction(async (tx) => (await fetch(shop.url + path, { method: "POST" }, tx)).text()), { name: "RolledBack" });
  assert.equal(await count(), 5);
});

test("a gateway passes on the vote of a request that it forwards", LIMIT, async (t) => {
  const stock = await startService(t, (request, response) => take(null, request).then(() => response.end()));
  const { take, count } = await declareTake(stock, "forwarded");
  const { service, url } = await startService(t, async ({ headers }, response) => {
    const forwarded = await fetch(stock.url, { method: "POST", headers: Object.entries(headers).filter(([name]) => name.startsWith("assent-")) });
    response.writeHead(forwarded.status, [...forwarded.headers].filter(([name]) => name.startsWith("assent-")).flat()).end();
  });
  const xid = await service.transaction((tx) => service.createFetch([url])(url, { method: "POST" }, tx).then(() => getXid(tx)));
  assert.deepEqual([(await service.client.readStatus(xid, 30_000)).status, await count()], ["COMMITTED", 4]);
});

test("close() waits for a running transaction and its conclusion", LIMIT, async (t) => {
  const shop = await startService(t);
  const { take } = await declareTake(shop, "closed");
  let xid;
  const order = shop.service.transaction((tx) => take(null, tx).then(() => (xid = getXid())));
  await shop.service.close();
  assert.match((await shop.service.client.readStatus(xid)).status, /^COMMIT/);
  await order;
  await assert.rejects(shop.service.transaction(doNothing), /closed/);
});

test("a consumer's row is pruned only after its retention", LIMIT, async (t) => {
  // Other tests, those of Go too, leave rows of further clusters in the shared table, and each prevents its pruning.
  const { service, callers, steps } = await startService(t, undefined, "pruned");
  await callers.query("create schema pruned");
  for (const [id, keepSeconds] of [["always"], ["long", 2 ** 40], ["short", 60]]) await service.consume("kept", { id }, doNothing, { keepSeconds });
  await callers.query("update assent_branch set update_time = '2001-01-01' where branch = 'consumer:kept' or branch like 'cluster %'");
  await new GuardTable(adaptPg(callers, steps), service.client).prune(t.signal);
  const { rows } = await callers.query("select xid from assent_branch where branch = 'consumer:kept' order by xid");
  assert.deepEqual(rows, [{ xid: "always" }, { xid: "long" }]);
});

test("a receiver tells a payload from an envelope by the header", LIMIT, async (t) => {
  const { service, url } = await startService(t);
  const calls = [];
  service.declareReceiver("/steps", {
    async action(_, payload, results) {
      calls.push([payload, results]);
      if (Buffer.isBuffer(payload)) throw new Refused("no");
      return 7;
    },
    compensate: async (_, { argument, result }) => calls.push([argument, result]),
  });
  const payload = { payload: 1, resultKind: "JSON", result: 2, results: { first: 3 } };
  const urls = { actionUrl: `${url}/steps`, compensateUrl: `${url}/steps` };
  const steps = [{ ...urls, branch: "first", payload, keepResult: true }, { ...urls, payloadBase64: "/wA=", useResults: ["first"] }];
  const { xid } = await service.client.submit({ steps });
  await waitUntil(t, async () => (await service.client.request("GET", `/transaction/status/${xid}`)).status === "ROLLED_BACK");
  assert.deepEqual(calls, [[payload, {}], [Buffer.from([255, 0]), { first: 7 }], [payload, 7]]);

  service.declareReceiver("/open", { action: assert.fail, acceptsUnsigned: true });
  const headers = { "assent-xid": xid, "assent-branch": "third", "assent-op": "action" };
  const response = await fetch(`${url}/open`, { method: "POST", headers, body: "1" });
  assert.deepEqual([response.status, /Assent-Body/.test(await response.text())], [400, true]);
});
