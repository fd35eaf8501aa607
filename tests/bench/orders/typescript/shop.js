// Places the orders of the benchmark; ../run.py describes the exchange. The arguments are a coordinator and a variation
// of the order, or a coordinator, "serve" and the number of a called service's step.
import { createServer } from "node:http";
import { createInterface } from "node:readline";

import pg from "pg";

const CHANGES = [
  { name: "reserve", statement: "update stock set count = count - $2 where id = $1", column: "count" },
  { name: "pay", statement: "update account set balance = balance - $2 where id = $1", column: "balance" },
];
const INSERT = "insert into orders (item) values ($1)";
const ITEMS = 1000;

const { DATABASE_PORT, DATABASE_NAME, DATABASE_USER, PORT, SERVICES } = process.env;
const [coordinator, variation, served] = process.argv.slice(2);
const login = { host: "127.0.0.1", port: Number(DATABASE_PORT), database: DATABASE_NAME, user: DATABASE_USER, max: 34 };
const openPool = () => new pg.Pool({ ...login, idleTimeoutMillis: 0 }); // the rows take turns

const listen = (handler) => createServer({ keepAliveTimeout: 0 }, handler).listen(Number(PORT), "127.0.0.1");
const readItem = (request) => Number(request.url.split("=")[1]);

async function post(fetch, url, item, headers) {
  const response = await fetch(`${url}/change?item=${item}`, { method: "POST", headers });
  await response.arrayBuffer();
  if (!response.ok) throw new Error(`${url} has responded with ${response.status}`);
}

async function applyChange(tx, { statement, column }, item) {
  if (variation !== "results") return void (await tx.query(statement, [item, 1]));
  return (await tx.query(`${statement} returning ${column}`, [item, 1])).rows[0][column];
}

async function runTransaction(pool, work) {
  const client = await pool.connect();
  await client.query("begin");
  const result = await work(client);
  await client.query("commit");
  client.release();
  return result;
}

const insertOrder = async (tx, item) => void (await tx.query(INSERT, [item]));

async function preparePlain() {
  const pool = openPool();
  return async (item) => {
    for (const change of CHANGES) await runTransaction(pool, (tx) => applyChange(tx, change, item));
    await runTransaction(pool, (tx) => insertOrder(tx, item));
  };
}

async function prepareAssent() {
  const [{ Service }, { adaptPg }] = await Promise.all([import("./dist/index.js"), import("./dist/pg.js")]);
  const service = new Service(adaptPg(openPool(), openPool()));
  let steps = CHANGES.map((change) => service.declareStep(change.name, {
    action: (tx, item) => applyChange(tx, change, item),
    compensate: (tx, { argument }) => tx.query(change.statement, [argument, -1]),
    keepResult: variation === "results",
  }));
  if (variation === "services") {
    const listed = service.createFetch(SERVICES.split(","));
    steps = SERVICES.split(",").map((url) => (item, tx) => post((target, init) => listed(target, init, tx), url, item));
  }
  listen((request, response) => service.middleware(request, response, async () => {
    await steps[served](readItem(request), request);
    response.end();
  }));
  return (item) => service.transaction(async (tx) => {
    for (const step of steps) await step(item, tx);
    await insertOrder(tx, item);
  });
}

/**
 * DBOS records each step after its commit, so a crash may repeat one. Its data sources prevent that with a further row.
 * A called service runs each request as a workflow whose id is the caller's.
 */
async function prepareDbos() {
  const [{ DBOS }, pool] = [await import("@dbos-inc/dbos-sdk"), openPool()];
  const register = (name, work) => DBOS.registerStep((item) => runTransaction(pool, (tx) => work(tx, item)), { name });
  const registerCall = (url, number) =>
    DBOS.registerStep((item) => post(fetch, url, item, { "idempotency-key": DBOS.workflowID }), { name: `call${number}` });
  const changes = variation === "services" ? SERVICES.split(",").map(registerCall) :
    CHANGES.map((change) => register(change.name, (tx, item) => applyChange(tx, change, item)));
  const steps = variation === "serve" ? [changes[served]] : [...changes, register("insert", insertOrder)];
  const workflow = DBOS.registerWorkflow(async (item) => {
    for (const step of steps) await step(item);
  }, { name: "order" });
  const systemDatabaseUrl = `postgres://${DATABASE_USER}@127.0.0.1:${DATABASE_PORT}/${DATABASE_NAME}`;
  DBOS.setConfig({ name: "shop", systemDatabaseUrl, logLevel: "error", runAdminServer: false });
  await DBOS.launch();
  if (variation === "serve") {
    listen(async (request, response) => {
      await DBOS.withNextWorkflowID(request.headers["idempotency-key"], () => workflow(readItem(request)));
      response.end();
    });
  }
  return workflow;
}

async function measure(order, clients, seconds) {
  const [durations, start] = [[], performance.now()];
  await Promise.all(Array.from({ length: clients }, async () => {
    while (durations.length === 0 || performance.now() - start < seconds * 1000) {
      const begun = performance.now();
      await order(Math.floor(Math.random() * ITEMS));
      durations.push(performance.now() - begun);
    }
  }));
  const elapsed = (performance.now() - start) / 1000;
  return { orders: durations.length, seconds: elapsed, p50Ms: durations.sort((a, b) => a - b)[durations.length >> 1] };
}

const order = await { plain: preparePlain, assent: prepareAssent, dbos: prepareDbos }[coordinator]();
if (variation !== "serve") {
  for await (const line of createInterface({ input: process.stdin })) {
    console.log(JSON.stringify(await measure(order, ...line.split(" ").map(Number))));
  }
  process.exit();
}
