// The service of the conformance suite; ../README.md specifies it. By default it uses Express and pg for PostgreSQL, and
// Fastify and mysql2 for MariaDB.
import { CallFailed, getStepId, getXid, Refused, RolledBack, Service, WaitTimedOut } from "assent";

import { ADAPTER_NAMES, openAdapter } from "./adapters.js";
import { ROUTERS } from "./routers.js";

const { CHANGED_CODE, DATABASE_KIND, DATABASE_PORT, DATABASE_NAME, DATABASE_USER, PORT, RESOURCE, SERVICES, STACK = "" } = process.env;
const login = { host: "127.0.0.1", port: Number(DATABASE_PORT), database: DATABASE_NAME, user: DATABASE_USER };
const choose = (names, otherwise) => STACK.split(",").find((word) => names.includes(word)) ?? otherwise;

const adapter = await openAdapter(choose(ADAPTER_NAMES, "driver"), DATABASE_KIND, login);
const service = new Service(adapter.database, { resource: RESOURCE });
const listed = service.createFetch(SERVICES.split(","));

async function request(url, init, within) {
  const response = await (within ? listed(url, init, within) : fetch(url, init));
  await response.text();
  if (response.status !== 200) throw new Error(`${url} has responded with ${response.status}`);
}

async function record(tx, { id, send, hook, unkeyed }, event, revocation = false) {
  await adapter.record(tx, id, event);
  if (send) await service.send(tx, send, { id, event }, { key: unkeyed ? undefined : "journal", revocation });
  if (hook) await request(hook, {}, tx);
}

async function ask(url, tx) {
  const response = await fetch(`${url}?stepId=${getStepId(tx)}`);
  await response.text();
  if (response.status !== 200) throw new (response.status === 409 ? Refused : Error)(`${url} has responded with ${response.status}`);
}

const makeAction = (event, makeResult, Failure = Error) => async (tx, action) => {
  await record(tx, action, event);
  if (action.ask) await ask(action.ask, tx);
  if (action.refuse) throw new Refused("the step was told to refuse");
  if (action.fail) throw new Failure("the step was told to fail");
  return makeResult?.(action);
};
const makeCallback = (makeEvent) => async (tx, call) => {
  const [{ send, undoSend = send, revocation, askUndo }, event] = [call.argument, makeEvent(call)];
  await record(tx, { ...call.argument, send: undoSend }, event, revocation);
  if (askUndo && event !== "confirm") await ask(askUndo, tx);
};

const book = service.declareStep("book", {
  action: makeAction("book", ({ id }) => id.toUpperCase()),
  compensate: makeCallback(({ result }) => `unbook:${result}`),
  keepResult: true,
  formerNames: ["reserve"],
});
const hold = service.declareStep("hold", {
  action: makeAction("hold"),
  confirm: makeCallback(() => "confirm"),
  compensate: makeCallback(() => "cancel"),
});
const charge = service.declareStep("charge", {
  action: makeAction("charge"),
  compensate: makeCallback(({ hasCommitted }) => `refund:${hasCommitted}`),
  alwaysCompensate: true,
});

const note = service.declareStep("note", { fields: { id: true }, action: makeAction("note"), compensate: makeCallback(() => "unnote") });

service.declareReceiver("/receive", {
  async action(tx, { id, fail }) {
    await record(tx, { id }, "received");
    if (fail) throw new Refused("the step was told to fail");
  },
  compensate: (tx, { argument }) => record(tx, { id: argument.id }, "unreceived"),
});

async function call({ url, actions, key, hook, outside, await: isAwaited = true }, within) {
  const headers = { "content-type": "application/json", ...(key && { "idempotency-key": key }) };
  const response = request(url, { method: "POST", headers, body: JSON.stringify({ actions, key }) }, !outside && within);
  if (isAwaited) return response;
  response.catch((error) => console.error(error.message));
  if (hook) await request(hook);
}

const OPERATIONS = {
  call(run, { name: written, actions = [], retryMs, timeoutMs, result, resultBytes }, id) {
    const name = CHANGED_CODE === "1" && written === "first" ? "second" : written;
    const work = async (tx) => {
      await record(tx, { id }, `call:${name}`);
      await runActions(actions, tx);
      return resultBytes ? "x".repeat(resultBytes) : (result ?? `done:${name}`);
    };
    return run.call(name, work, { retryMs, timeoutMs });
  },
  step: async (run, { name, action, retryMs, timeoutMs }) => (await run.step(name, ACTIONS[action.do], action, { retryMs, timeoutMs })) ?? "stepped",
  wait: (run, { name, timeoutMs, untilMs }) => run.wait(name, { timeoutMs, until: untilMs }),
  waitAny: (run, { names, timeoutMs, untilMs }) => run.waitAny(names, { timeoutMs, until: untilMs }).then(({ name, value }) => `${name}:${value}`),
  commit: (run, { cancellable }) => run.commit({ cancellable }).then(() => "committed"),
  restart: (run, { script }, id) => run.restart({ id, script }),
  sleep: (run, { ms, untilMs }) => (untilMs === undefined ? run.sleep(ms) : run.sleepUntil(untilMs)).then(() => "slept"),
  throw: () => Promise.reject(new Error("the process was told to throw")),
  refuse: () => Promise.reject(new Refused("the process was told to refuse")),
};

const script = service.declareProcess("script", {
  version: 1,
  fields: { id: true, script: true, undoActions: true, retired: "removed" },
  signals: { paid: { undo: (tx, { id }, value) => record(tx, { id }, `refund:${value}`) }, approval: {}, nudge: { harmless: true } },
  undo: (tx, { id, undoActions = [] }) => record(tx, { id }, "unstart").then(() => runActions(undoActions, tx)),
  async run(run, input) {
    const texts = [];
    for (const operation of input.script) {
      try {
        texts.push(await OPERATIONS[operation.op](run, operation, input.id));
      } catch (error) {
        if (operation.swallow) texts.push("swallowed");
        else if (operation.catch && error instanceof CallFailed) texts.push("failed");
        else if (operation.catch && error instanceof WaitTimedOut) texts.push("timeout");
        else throw error;
      }
    }
    return texts;
  },
});

const describeSagaStep = ({ url, payload }) => ({ actionUrl: url, compensateUrl: url, payload });

const ACTIONS = {
  "process-start": ({ xid, input, businessKey, takeSteps }, tx) => script.start(xid, input, { tx, businessKey, takeSteps }),
  "process-signal": ({ xid, name, value, signalId }, tx) => script.signal(xid, name, value, { tx, signalId }),
  "process-cancel": ({ xid }, tx) => script.cancel(xid, { tx }),
  refuse: () => Promise.reject(new Refused("the action refuses")),
  book,
  hold,
  charge,
  note: ({ id }, within) => note({ id }, within),
  call,
  send: ({ id, url }, tx) => service.send(tx, url, { id, event: "order" }, { key: "journal" }),
  saga: ({ steps }, tx) => service.startSaga(tx, { steps: steps.map(describeSagaStep) }),
  nested: ({ steps }, within) => service.client.submit({ parent: getXid(within), steps: steps.map(describeSagaStep) }),
  hook: ({ url }, within) => request(url, {}, within),
  sql: ({ sql }, tx) => adapter.run(tx, sql),
  savepoint: ({ actions }, tx) => adapter.undo(tx, (inner) => runActions(actions, inner)),
  commit: (_, tx) => adapter.commit(tx),
  fail: () => Promise.reject(new Error("the action fails")),
};

/** `within` is a transaction, or the request of a route without one. */
async function runActions(actions, within) {
  for (const action of actions) {
    await ACTIONS[action.do](action, within).catch((error) => {
      if (!action.catch) throw error;
    });
  }
}

async function placeOrder({ id, actions, timeoutMs }) {
  let xid;
  const work = async (tx) => {
    xid = getXid();
    await record(tx, { id }, "order");
    await runActions(actions, tx);
  };
  const outcome = await service.transaction(work, { timeoutMs }).then(
    () => "committed",
    (error) => (console.error(error.message), error instanceof RolledBack ? "rolled back" : "unknown"),
  );
  return { outcome, xid };
}

const seenKeys = new Set();

async function work({ actions, key }, request) {
  if (seenKeys.has(key)) return;
  if (key) seenKeys.add(key);
  await runActions(actions, request);
}

function consume({ id, headers, actions = [], keepSeconds }) {
  return service.consume("journal", headers, (tx) => record(tx, { id }, "consumed").then(() => runActions(actions, tx)), { keepSeconds });
}

function handle({ headers, body }) {
  return service.handleStep(headers, body, { action: makeAction("action", () => "done", Refused), compensate: makeCallback(() => "compensation") });
}

async function steerProcess(body) {
  if (body.do !== "status") return void (await ACTIONS[`process-${body.do}`](body));
  const { status, result, journal } = await script.readStatus(body.xid, body.waitMs);
  return { status, result: result ?? null, position: journal.length };
}

async function listProcesses(query) {
  const filter = { businessKey: query.businessKey || undefined, status: query.status || undefined, waitingFor: query.signal || undefined };
  return Array.fromAsync(script.list(filter), ({ id }) => id);
}

const makeRoute = (route, status) => (body, request) =>
  route(body, request).then(
    (result) => result ?? {},
    (error) => (console.error(error.message), Promise.reject(Object.assign(new Error(error.message), { status }))),
  );
const queries = { "/health": async () => ({}), "/processes": listProcesses, "/check-processes": () => script.check() };
const routes = {
  "/order": makeRoute(placeOrder, 500),
  "/work": makeRoute(work, 422),
  "/work-twice": makeRoute(work, 422),
  "/process": makeRoute(steerProcess, 422),
  "/consume": makeRoute(consume, 500),
  "/handle": makeRoute(handle, 500),
};
await ROUTERS[choose(Object.keys(ROUTERS), DATABASE_KIND === "postgresql" ? "express" : "fastify")](service, routes, queries, Number(PORT));
