// The service of the conformance suite; ../README.md specifies it. It uses Express and pg for PostgreSQL, and Fastify
// and mysql2 for MariaDB.
import { Refused, RolledBack, Service } from "assent";

const { DATABASE_KIND, DATABASE_PORT, DATABASE_NAME, DATABASE_USER, PORT, RESOURCE, SERVICES } = process.env;
const isPostgresql = DATABASE_KIND === "postgresql";
const login = { host: "127.0.0.1", port: Number(DATABASE_PORT), database: DATABASE_NAME, user: DATABASE_USER };

async function openDatabase() {
  if (isPostgresql) {
    const [{ default: pg }, { adaptPg }] = await Promise.all([import("pg"), import("assent/pg")]);
    // Without a listener, node-postgres ends the process when an idle connection breaks.
    const createPool = () => new pg.Pool({ ...login, max: 4 }).on("error", (error) => console.error(error.message));
    return adaptPg(createPool(), createPool());
  }
  const [mysql, { adaptMysql2 }] = await Promise.all([import("mysql2/promise"), import("assent/mysql2")]);
  return adaptMysql2(mysql.createPool({ ...login, connectionLimit: 4 }), mysql.createPool({ ...login, connectionLimit: 4 }));
}

const service = new Service(await openDatabase(), { resource: RESOURCE });
const listed = service.createFetch(SERVICES.split(","));

async function request(url, init) {
  const response = await listed(url, init);
  await response.text();
  if (response.status !== 200) throw new Error(`${url} has responded with ${response.status}`);
}

async function record(tx, { id, send, hook }, event) {
  await tx.query(`insert into journal (id, event) values ${isPostgresql ? "($1, $2)" : "(?, ?)"}`, [id, event]);
  if (send) await service.send(tx, send, { id, event }, { key: "journal" });
  if (hook) await request(hook);
}

const makeAction = (event, makeResult) => async (tx, action) => {
  await record(tx, action, event);
  if (action.fail) throw new Refused("the step fails");
  return makeResult?.(action);
};
const makeCallback = (makeEvent) => (tx, call) => record(tx, call.argument, makeEvent(call));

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

const ACTIONS = {
  book,
  hold,
  charge,
  call: ({ url, actions }) => request(url, { method: "POST", headers: { "content-type": "application/json" }, body: JSON.stringify({ actions }) }),
  send: ({ id, url }, tx) => service.send(tx, url, { id, event: "order" }, { key: "journal" }),
  hook: ({ url }) => request(url),
  sql: ({ sql }, tx) => tx.query(sql),
  fail: () => Promise.reject(new Error("the action fails")),
};

async function runActions(actions, tx) {
  for (const action of actions) {
    await ACTIONS[action.do](action, tx).catch((error) => {
      if (!action.catch) throw error;
    });
  }
}

const ROUTES = {
  "/order": ({ id, actions }) =>
    service.transaction((tx) => record(tx, { id }, "order").then(() => runActions(actions, tx))).then(
      () => ({ outcome: "committed" }),
      (error) => (console.error(error.message), { outcome: error instanceof RolledBack ? "rolled back" : "unknown" }),
    ),
  "/work": ({ actions }) => runActions(actions),
  "/consume": ({ id, headers }) => service.consume("journal", headers, (tx) => record(tx, { id }, "consumed")),
  "/handle": ({ headers, body }) =>
    service.handleStep(headers, body, { action: makeAction("action", () => "done"), compensate: makeCallback(() => "compensation") }),
};

const app = isPostgresql ? (await import("express")).default() : (await import("fastify")).default();
if (isPostgresql) app.use(service.middleware, (await import("express")).json());
else app.addHook("onRequest", service.fastifyHook);
app.get("/health", (_, reply) => reply.send({}));
for (const [path, route] of Object.entries(ROUTES)) {
  app.post(path, ({ body }, reply) =>
    route(body).then(
      (result) => reply.send(result ?? {}),
      (error) => (console.error(error.message), reply.status(path === "/work" ? 422 : 500).send({})),
    ),
  );
}
await app.listen({ host: "127.0.0.1", port: Number(PORT) });
