// What the conformance suite cannot see from outside.
import assert from "node:assert/strict";
import { cpSync, mkdtempDisposableSync, readFileSync } from "node:fs";
import { createServer } from "node:http";
import { once } from "node:events";
import { test } from "node:test";
import { inspect } from "node:util";

import { Client, OutcomeUnknown, Refused, Service } from "assent";
import { runInContext } from "./node_modules/assent/dist/context.js";
import { describeFailure } from "./node_modules/assent/dist/failure.js";
import { deriveKey, deriveSenderKey, signCallback, signQuery, signRequest } from "./node_modules/assent/dist/signature.js";
import { copyJson } from "./node_modules/assent/dist/step.js";

const KEY = "0123456789abcdef0123456789abcdef";
const XID = "tx-6b000000000102030405060708090a0b";
const page = readFileSync(process.env.SPECIFICATION, "utf8");

async function startNode(t, identity, status, code, retryable = false) {
  const node = createServer((_, response) => {
    const error = { code, message: "no", retryable };
    response.writeHead(status, { "assent-cluster": identity }).end(JSON.stringify({ success: false, error }));
  });
  await once(node.listen(0, "127.0.0.1"), "listening");
  t.after(() => node.close().closeAllConnections());
  return `127.0.0.1:${node.address().port}`;
}

test("signatures are those of the specification", () => {
  const [branch, key] = ["step-0011223344556677", deriveKey(KEY, "reserve", "step-0011223344556677")];
  const headers = { "assent-xid": XID, "assent-incarnation": "09cmn1j3f5fjh500", "assent-branch": branch, "assent-op": "cancel", "assent-token": "7" };
  assert.ok(page.includes(`v3=${signCallback(key, "1800000000000", "/assent/steps/reserve", headers, Buffer.from('{"count":2}'))}`));
  const [, form, queryHash] = /Assent-Query: (branch=caller-.*),v1=(\w+)/.exec(page);
  assert.equal(signQuery(KEY, XID, form), queryHash);
  assert.ok(page.includes(deriveSenderKey(KEY, "order-7")));
  assert.ok(page.includes(deriveKey(KEY, "assent-process", "order-7")));
  const rows = [...page.matchAll(/^\| `(\/.*)` \| `([0-9a-f]{64})` \|$/gm)];
  assert.equal(rows.length, 4);
  for (const [, targets, hash] of rows) {
    const invitation = `xid=xa-6b000001ffeeddccbbaa998877665544,parent=${XID},incarnation=,timeoutMs=60000`;
    for (const target of targets.split("`, `")) assert.equal(signRequest(KEY, invitation, "POST", target), hash);
  }
});

test("wrong settings name their cause", () => {
  assert.throws(() => new Client({ endpoints: ["http://node:8080"], token: "secret" }), /https:/);
  assert.throws(() => new Client({ keys: [KEY, "short"] }), /32 characters/);
  assert.throws(() => new Client({ url: "stock:8443" }), /ASSENT_SERVICE_URL/);
});

test("a value that a callback would not get back is refused", () => {
  for (const value of [new Date(), { price: NaN }, [new Map()], 1n, [undefined], { id: Symbol() }, { toJSON: () => 0 }, new (class Money { #cents = 30; })()]) assert.throws(() => copyJson(value, "it"), TypeError);
  assert.deepEqual(copyJson({ list: [1, null, "a"] }, "it"), { list: [1, null, "a"] });
});

test("a step needs a transaction", async () => {
  const step = new Service({ dialect: "postgresql" }, { endpoints: [] }).declareStep("reserve", { action: assert.fail, compensate: assert.fail });
  await assert.rejects(step(1), /needs its caller's tx/);
});

test("endpoints of two clusters are refused, unless one is chosen", async (t) => {
  const endpoints = [await startNode(t, "bb", 403, "FOREIGN"), await startNode(t, "aa", 409, "EXISTS")];
  await assert.rejects(new Client({ endpoints }).submit({ steps: [] }), /belong to the clusters/);
  await assert.rejects(new Client({ endpoints, clusterIdentity: "aa" }).submit({ steps: [] }), { code: "EXISTS" });
});

test("an error says whether it is retryable", async (t) => {
  for (const retryable of [true, false]) {
    const client = new Client({ endpoints: [await startNode(t, "aa", 409, "NEW", retryable)] });
    await assert.rejects(client.submit({ steps: [] }), { code: "NEW", retryable });
  }
  const client = new Client({ endpoints: [await startNode(t, "aa", 502, "")], clusterIdentity: "aa" }); // as a proxy responds
  await assert.rejects(client.request("GET", "/transactions", undefined, { timeoutMs: 1 }), { code: "UNREACHABLE", retryable: true });
});

test("a request that may have run is unknown", async (t) => {
  const client = new Client({ endpoints: [await startNode(t, "aa", 504, "UNKNOWN_OUTCOME")], clusterIdentity: "aa" });
  await assert.rejects(client.request("POST", "/transaction/saga", {}, { timeoutMs: 1, waitMs: 2000 }), OutcomeUnknown);
});

test("only a stored refusal answers for an earlier attempt", async (t) => {
  for (const [status, name] of [[401, "OutcomeUnknown"], [410, "OutcomeUnknown"], [409, "AssentError"]]) {
    const endpoints = [await startNode(t, "aa", 504, "UNKNOWN_OUTCOME"), await startNode(t, "aa", status, "NO")];
    await assert.rejects(new Client({ endpoints }).submit({ steps: [] }), { name });
  }
});

test("a member of a batch is repeated like a request that is sent alone", async (t) => {
  const traces = [];
  const node = createServer(async (request, response) => {
    const { requests } = JSON.parse(Buffer.concat(await request.toArray()));
    traces.push(...(requests ?? [request.headers]).map(({ traceparent, tracestate }) => [traceparent, tracestate].join()));
    const responses = requests?.map(() => ({ status: 307, success: false, error: { code: "NOT_LEADER", message: "no" } }));
    response.end(JSON.stringify({ success: true, data: responses ? { responses } : "alone" }));
  });
  await once(node.listen(0, "127.0.0.1"), "listening");
  t.after(() => node.close().closeAllConnections());
  const states = ["a=1", "a".repeat(513), "a=\n", "a=東"];
  const injectTrace = (headers) => Object.assign(headers, { traceparent: "parent", tracestate: states.pop() });
  const client = new Client({ endpoints: [`127.0.0.1:${node.address().port}`], clusterIdentity: "aa", injectTrace });
  const send = () => client.request("POST", "/transaction/conclude", {}, { purpose: "background" });
  assert.deepEqual(await Promise.all([send(), send(), send(), send()]), Array(4).fill("alone"));
  assert.deepEqual(traces.toSorted(), [...Array(6).fill("parent,"), "parent,a=1", "parent,a=1"]);
});

test("two copies of the library know each other's errors and step ids", async () => {
  using folder = mkdtempDisposableSync("node_modules/copy-");
  cpSync("node_modules/assent", folder.path, { recursive: true });
  const copy = await import(`./${folder.path}/dist/index.js`);
  class SoldOut extends copy.Refused {}
  assert.notEqual(copy.Refused, Refused);
  assert.deepEqual([new SoldOut() instanceof Refused, new Refused() instanceof SoldOut, new Refused() instanceof copy.RolledBack], [true, false, false]);
  assert.equal(runInContext({ local: { step: { key: { branch: "step-1" } } } }, copy.getStepId), "step-1");
});

test("the range of each peer dependency has two ends, and admits the tested version", () => {
  const read = (folder) => JSON.parse(readFileSync(`node_modules/${folder}/package.json`));
  const compare = new Intl.Collator("en", { numeric: true }).compare;
  for (const [name, range] of Object.entries(read("assent").peerDependencies)) {
    const [{ version }, [, lower, upper]] = [read(name), /^>=(\S+) <(\S+)$/.exec(range)];
    assert.ok(compare(lower, version) <= 0 && compare(version, upper) < 0, `${name} ${version} is outside ${range}`);
  }
});

test("a stored error keeps its innermost cause, and loses the values that a database quotes", () => {
  const fromDatabase = (message) => Object.assign(new Error(message), { severity: "ERROR" });
  const long = describeFailure(new Error("x".repeat(600), { cause: new Error("middle", { cause: new Error("innermost") }) }));
  assert.match(long, /^x+: innermost$/);
  assert.equal(describeFailure(fromDatabase('invalid input syntax for type integer: "DE89"')), 'invalid input syntax for type integer: "?"');
  assert.equal(describeFailure(fromDatabase("Incorrect integer value: 'DE89' for column `a` at row 1")), "Incorrect integer value: '?' for column `a` at row 1");
  assert.equal(describeFailure(new Error('the item: "book"')), 'the item: "book"');
});

test("a check of a deployment refuses concealed values", async (t) => {
  const view = { name: "order", status: "ACTIVE", input: "***", journal: [], transactions: [{ xid: "order-1" }], next: null };
  const node = createServer((_, response) => response.end(JSON.stringify({ success: true, data: view })));
  await once(node.listen(0, "127.0.0.1"), "listening");
  const service = new Service({ dialect: "postgresql" }, { endpoints: [`127.0.0.1:${node.address().port}`], clusterIdentity: "aa" });
  t.after(() => service.close().then(() => node.close().closeAllConnections()));
  await assert.rejects(service.declareProcess("order", { run: assert.fail }).check(), /may not read the values/);
});

test("printing a service shows no secret", () => {
  const service = new Service({ dialect: "postgresql" }, { endpoints: [], keys: [KEY], token: "the-token", tls: { key: "the-key" } });
  assert.doesNotMatch(inspect(service, { depth: null }) + JSON.stringify(service), new RegExp(`${KEY}|the-token|the-key`));
});

test("a receiver needs a key, or a declaration", () => {
  const service = new Service({ dialect: "postgresql" }, { endpoints: [], keys: [] });
  assert.throws(() => service.declareReceiver("/events", { action: assert.fail }), /ASSENT_PROPAGATION_KEY/);
  service.declareReceiver("/events", { action: assert.fail, acceptsUnsigned: true });
});
