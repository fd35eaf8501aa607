// What the conformance suite cannot see of processes: mistakes in their functions, and the library's types.
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { after, beforeEach, test } from "node:test";

import { CallFailed, Refused, WaitTimedOut } from "assent";
import { useAssent } from "assent/testing";

import { openShop } from "./shop.js";

const DAY = 86_400_000;
const FAILURES = { allowFailures: true };
const { service, book, record, nest, undo, transact, readEvents } = await openShop("driver", "postgresql", { log() {} });
const node = await useAssent({ beforeEach, after }, service);
const doNothing = async () => undefined;

/** The input names the function, which a test may replace. */
const functions = new Map();
const trip = service.declareProcess("trip", { version: 3, signals: { paid: {} }, run: (run, id) => functions.get(id)(run, id) });

async function runToIdle(work) {
  const id = randomUUID();
  functions.set(id, work);
  await trip.start(id, id);
  await node.awaitIdle(60_000, FAILURES);
  return trip.readStatus(id);
}

const MISTAKES = {
  "Promise.all()": [(run, work) => Promise.all([run.call("a", work), run.call("b", work)]), /the call b begins before the call a/],
  "Promise.race()": [(run) => Promise.race([run.wait("paid"), run.sleep(1)]), /a sleep begins before a wait for paid/],
  "a missing await": [(run, work) => (run.call("a", work), run.wait("paid")), /a wait for paid begins before the call a/],
  "forEach()": [(run, work) => ["a"].forEach(async (name) => await run.call(name, work)), /returned without awaiting the call a/],
  "an unknown signal": [(run) => run.wait("unheard"), /declares no signal unheard/],
  "an invalid date": [(run) => run.sleepUntil(new Date("never")), /sleepUntil\(\) needs a finite number/],
  "a result that is not JSON": [async () => new Date(), /the result of the process must be plain JSON/],
  "a typing error": [(run) => run.slepp(1), /has raised TypeError: run.slepp is not a function/],
  "a function that is no step": [(run, work) => run.step("a", work, null), /step\(\) needs a function that declareStep/],
  "a wait with two limits": [(run) => run.wait("paid", { timeoutMs: 1, until: 1 }), /but not both/],
  "a wait for nothing": [(run) => run.waitAny([]), /needs a list of 1 to 16/],
  "a restart that is not JSON": [(run) => run.restart(new Date()), /the input of the restart must be plain JSON/],
  "a wait within a transaction": [(run) => service.transaction(() => run.wait("paid")), /cannot be within a call or another/],
};

for (const [name, [mistake, message]] of Object.entries(MISTAKES)) {
  test(`${name} stops a process until its code is corrected`, async () => {
    const book1 = (run, id) => run.call("book", (tx) => book(id, tx));
    const stopped = await runToIdle((run, id) => book1(run, id).then(() => mistake(run, (tx) => record(tx, id, "wrong"))));
    assert.match(stopped.error, message);
    assert.match(stopped.error, /position 1/);
    assert.deepEqual([stopped.status, stopped.journal.length], ["ACTIVE", 1]);
    functions.set(stopped.xid, book1);
    await node.skip(60_000);
    assert.deepEqual([(await trip.readStatus(stopped.xid)).status, await readEvents(stopped.xid)], ["COMMITTED", ["book"]]);
  });
}

test("an operation within a call fails that call", async () => {
  const state = await runToIdle((run, id) => run.call("outer", (tx) => book(id, tx).then(() => run.sleep(1))));
  assert.match(state.error, /a sleep cannot be within a call/);
  assert.deepEqual([state.journal, await readEvents(state.xid)], [[], ["book", "unbook"]]);
});

test("a stop runs neither catch nor finally", async () => {
  const seen = [];
  const { xid } = await runToIdle(async (run) => {
    try {
      return await run.wait("paid");
    } catch (error) {
      seen.push(error);
    } finally {
      seen.push("finally");
    }
  });
  assert.deepEqual(seen, []);
  assert.equal(await trip.signal(xid, "paid", 'it\'s "?" \\ \0'), "STORED");
  assert.deepEqual([(await trip.readStatus(xid, 60_000)).result, seen], ['it\'s "?" \\ \0', ["finally"]]);
});

test("a replay gets what the first run has got", async () => {
  const seen = [];
  const value = { z: ["it's ? $1 \\ \0", 0.1, 1e20, -1e-7, 2 ** 53], a: null };
  const { xid } = await runToIdle(async (run) => {
    const [first, none] = [await run.call("value", async () => value), await run.call("void", doNothing)];
    seen.push(JSON.stringify([first, none, run.id, run.version, run.nowMs]));
    const second = await run.call("changed", async () => ({ count: 1 }));
    second.count++;
    await run.sleep(DAY);
    return second.count;
  });
  await node.skip(DAY);
  assert.equal((await trip.readStatus(xid)).result, 2);
  assert.deepEqual([seen.length > 1, new Set(seen).size, JSON.parse(seen[0]).slice(0, 4)], [true, 1, [value, null, xid, 3]]);
});

test("a call whose result cannot be recorded does not commit", async () => {
  for (const [result, message] of [[new Date(), /plain JSON/], ["x".repeat(65535), /65536 bytes/], ["\ud800", /surrogate/]]) {
    const state = await runToIdle((run, id) => run.call("bad", (tx) => record(tx, id, "wrong").then(() => result)));
    assert.match(state.error, message);
    assert.deepEqual(await readEvents(state.xid), []);
  }
  assert.equal((await runToIdle((run) => run.call("largest", async () => "x".repeat(65534)))).result.length, 65534);
});

test("a function catches refusals, failures and timeouts, and reads its clock", async () => {
  const { xid } = await runToIdle(async (run) => {
    const began = run.nowMs;
    const wrap = (cause) => Promise.reject(new Error("the hotel says no", { cause }));
    const refusal = await run.call("hotel", (tx) => book("full", tx).catch(wrap)).catch((error) => error);
    const failure = await run.call("car", () => Promise.reject(new Error("down")), { retryMs: 3000 }).catch((error) => error);
    const timeout = await run.wait("paid", { timeoutMs: DAY }).catch((error) => error);
    await run.sleepUntil(new Date(began + 3 * DAY));
    assert.ok(refusal instanceof CallFailed && failure instanceof CallFailed && timeout instanceof WaitTimedOut);
    return [refusal.isRefused, refusal.reason, failure.isRefused, failure.callName, Math.floor((run.nowMs - began) / DAY)];
  });
  await node.skip(4 * DAY, FAILURES);
  assert.deepEqual((await trip.readStatus(xid)).result, [true, "the hotel says no: no seat is left", false, "car", 3]);
});

test("a stored field of a result or a signal that the code lacks stops the process", async () => {
  const fields = { cents: true, coupon: true };
  const refunds = [];
  const paid = { fields, undo: async (_tx, _input, payment) => refunds.push(payment) };
  const order = service.declareProcess("order", {
    signals: { paid, shipped: { harmless: true } },
    async run(run, waitsFirst) {
      const price = await (waitsFirst ? run.wait("paid") : run.call("price", async () => ({ cents: 1, coupon: 2 }), { fields }));
      await run.wait("shipped");
      throw new Refused(JSON.stringify(price));
    },
  });
  await Promise.all([order.start("by-call", false), order.start("by-signal", true)]);
  await order.signal("by-signal", "paid", { cents: 1, coupon: 2 });
  await node.awaitIdle(60_000);
  delete fields.coupon;
  for (const id of ["by-call", "by-signal"]) await order.signal(id, "shipped", null);
  await node.awaitIdle(60_000, FAILURES);
  for (const id of ["by-call", "by-signal"]) assert.match((await order.readStatus(id)).error, /has the field coupon/);
  fields.coupon = "removed";
  await node.skip(60_000);
  for (const id of ["by-call", "by-signal"]) assert.match((await order.readStatus(id)).reason, /\{"cents":1\}/);
  assert.deepEqual(refunds, [{ cents: 1 }]);
  assert.throws(() => service.declareProcess("both", { signals: { paid: { ...paid, harmless: true } } }), /cannot be harmless/);
});

test("a start takes the steps only if its row commits, and only those of a caller", async () => {
  functions.set("refuse", () => Promise.reject(new Refused("no")));
  const start = (id, tx) => trip.start(id, "refuse", { tx, takeSteps: true });
  await service.transaction((tx) => book("taken", tx).then(() => nest(tx, (inner) => start("taken", inner))));
  await service.transaction((tx) => book("left", tx).then(() => undo(tx, (inner) => start("left", inner))));
  await node.awaitIdle(60_000);
  assert.deepEqual([await readEvents("taken"), await readEvents("left")], [["book", "unbook"], ["book"]]);
  await assert.rejects(service.transaction((tx) => start("a", tx).then(() => start("b", tx))), /only one start/);
  await assert.rejects(start("direct"), /takeSteps needs the tx/);
  assert.match((await runToIdle((run) => run.call("start", (tx) => start("nested", tx)))).error, /takeSteps needs the tx/);
});

test("a start follows the application's own transaction", async () => {
  functions.set("own", doNothing);
  const starts = { given: (tx, id) => trip.start(id, "own", { tx }), within: (tx, id) => service.withOutbox(tx, () => trip.start(id, "own", { tx })) };
  for (const [id, start] of Object.entries(starts)) {
    await assert.rejects(transact((tx) => start(tx, id).then(() => Promise.reject(new Error("undo")))), /undo/);
    await node.awaitIdle(60_000);
    await assert.rejects(trip.readStatus(id), { code: "TXN_NOT_FOUND" });
    await transact((tx) => start(tx, id));
    assert.equal((await trip.readStatus(id)).xid, id);
    await node.awaitIdle(60_000);
    assert.deepEqual([(await trip.readStatus(id)).status, await trip.start(id, "own")], ["COMMITTED", false]);
  }
});

test("a start is refused where it could not follow its transaction", async () => {
  const step = service.declareStep("starter", { action: (tx) => trip.start("in-step", null, { tx }), compensate: doNothing });
  await assert.rejects(service.transaction((tx) => step(null, tx)), /a step cannot start/);
  await assert.rejects(service.transaction(() => trip.start("implicit", null)), /start\(\) needs the option tx/);
  await assert.rejects(transact((tx) => service.withOutbox(tx, () => trip.cancel("implicit"))), /cancel\(\) needs the option tx/);
  functions.set("at-once", doNothing);
  assert.equal(await service.transaction(() => trip.start("at-once", "at-once", { tx: null })), true);
  await assert.rejects(service.transaction(async (tx) => void trip.start("unawaited", new Date(), { tx }).catch(doNothing)), /plain JSON/);
});

test("the status of another process is not taken for one's own", async () => {
  const { xid } = await runToIdle(doNothing);
  await assert.rejects(service.declareProcess("cruise", { run: doNothing }).readStatus(xid), /is a process trip/);
  assert.throws(() => service.declareProcess("trip", { run: doNothing }), /is taken/);
});
