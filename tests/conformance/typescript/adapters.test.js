// What each adapter must do, on both databases. ./test runs these tests.
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import net from "node:net";
import { after, describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { Service } from "assent";
import { adaptMysql2 } from "assent/mysql2";
import mysql from "mysql2/promise";
import pg from "pg";

import { describeFailure } from "./node_modules/assent/dist/failure.js";
import { ADAPTER_NAMES, openAdapter } from "./adapters.js";

const LIMIT = { timeout: 120_000 };
const { PGPORT, PGUSER, PGDATABASE, MARIADB_LOGIN, NODE_ADDRESS } = process.env;
const logins = {
  postgresql: { host: "127.0.0.1", port: Number(PGPORT), user: PGUSER, database: PGDATABASE },
  mariadb: { host: "127.0.0.1", ...JSON.parse(MARIADB_LOGIN) },
};
const pools = { postgresql: new pg.Pool(logins.postgresql), mariadb: mysql.createPool(logins.mariadb) };
const doNothing = async () => undefined;
const fail = () => Promise.reject(new Error("the work fails"));

for (const pool of Object.values(pools)) await pool.query("create table journal (position serial primary key, id text, event text)");
await pools.postgresql.query(`create table later (id int unique initially deferred); create table seat as select 0 as id union select 1;
  alter table journal add constraint one_account exclude (id with =) where (event = 'account')`);
await pools.mariadb.query("alter table journal add account char(64) as (if(event = 'account', id, null)), add constraint one_account unique (account)");
await pools.mariadb.query("create table turn (id int primary key, count int) select 1 as id, 0 as count union select 2, 0");

const messages = [];
const sink = createServer((request, response) => response.end(void messages.push(request.url.slice(1))));
await once(sink.listen(0, "127.0.0.1"), "listening");
after(() => sink.close().closeAllConnections());
const addressOf = (id) => `http://127.0.0.1:${sink.address().port}/${id}`;

async function waitUntil(t, condition) {
  while (!(await condition())) await sleep(5, undefined, { signal: t.signal });
}

/** Returns a login through a proxy, which resets a connection in place of passing on what `cuts()` selects. */
async function startProxy(t, login, cuts) {
  const clients = new Set();
  const proxy = net.createServer((client) => {
    const server = net.connect(login.port, login.host);
    clients.add(client);
    client.on("data", (data) => (cuts(client, data, server) ? client.resetAndDestroy() : server.write(data)));
    client.on("error", doNothing).on("close", () => server.end());
    server.on("error", doNothing).pipe(client);
  });
  await once(proxy.listen(0, "127.0.0.1"), "listening");
  t.after(() => proxy.close().unref());
  return { login: { ...login, port: proxy.address().port }, clients };
}

for (const [kind, pool] of Object.entries(pools)) {
  const isPostgresql = kind === "postgresql";
  const readEvents = async (id) => {
    const result = await pool.query(`select event from journal where id = '${id}' order by position`);
    return (result.rows ?? result[0]).map(({ event }) => event);
  };
  for (const name of ADAPTER_NAMES) {
    describe(`${name} on ${kind}`, async () => {
      const { database, record, run, nest, undo, transact } = await openAdapter(name, kind, logins[kind]);
      const resource = isPostgresql ? "shop" : "shop-mariadb";
      const service = new Service(database, { endpoints: [NODE_ADDRESS], resource });
      after(() => service.close());

      test("a transaction is dead after its end", LIMIT, async () => {
        const [id, kept] = [randomUUID(), []];
        await service.transaction(async (tx) => void kept.push(tx));
        await assert.rejects(service.transaction(async (tx) => fail(kept.push(tx))), { name: "RolledBack" });
        for (const tx of kept) {
          await assert.rejects(async () => record(tx, id, "late"));
          await assert.rejects(service.send(tx, "void:", 1));
        }
        assert.deepEqual(await readEvents(id), []);
      });

      test("a hidden commit makes the outcome unknown", LIMIT, async () => {
        const id = randomUUID();
        const work = (tx) => record(tx, id, "order").then(() => run(tx, "/* hidden */ commit")).then(fail);
        await assert.rejects(service.transaction(work), { name: "OutcomeUnknown" });
        assert.deepEqual(await readEvents(id), ["order"]);
      });

      test("a send follows its transaction, whoever has begun it", LIMIT, async (t) => {
        const [unawaited, nested, lost, own, ordered] = Array.from({ length: 5 }, () => randomUUID());
        await service.transaction(async (tx) => void service.send(tx, addressOf(unawaited), 1));
        await service.transaction((tx) => nest(tx, (inner) => service.send(inner, addressOf(nested), Buffer.from([0, 255]), { key: "k" })));
        await assert.rejects(transact((tx) => service.send(tx, addressOf(lost), 1).then(fail)), /the work fails/);
        await transact((tx) => service.send(tx, addressOf(own), 1));
        await transact((tx) => service.withOutbox(tx, async () => void service.send(tx, addressOf(ordered), 1, { key: "k" })));
        await waitUntil(t, () => [unawaited, nested, own, ordered].every((id) => messages.includes(id)));
        assert.ok(!messages.includes(lost));
      });

      test("a step takes its caller's transaction and an isolation level", LIMIT, async () => {
        // Only a serializable read locks its rows on MariaDB.
        const check = async (tx) => {
          if (isPostgresql) return void (await run(tx, "do $$ begin assert current_setting('transaction_isolation') = 'serializable'; end $$"));
          await run(tx, "do (select count from turn where id = 1)");
          await assert.rejects(pool.query("select * from turn for update nowait"), { errno: 1205 });
        };
        const step = service.declareStep("isolated", { action: check, compensate: check, isolation: "serializable" });
        await service.checkSteps((tx) => nest(tx, (inner) => step(null, inner)), doNothing);
        await service.transaction(check, { isolation: "serializable" });
      });

      test("a nested transaction is a savepoint", LIMIT, async () => {
        const id = randomUUID();
        await service.transaction(async (tx) => {
          await nest(tx, (outer) => record(outer, id, "kept").then(() => undo(outer, (inner) => record(inner, id, "undone"))));
          await record(tx, id, "later");
        });
        assert.deepEqual(await readEvents(id), ["kept", "later"]);
      });

      test("a commit that the database refuses is rolled back", { ...LIMIT, skip: !isPostgresql }, async () => {
        await assert.rejects(service.transaction((tx) => run(tx, "insert into later values (1), (1)")), { name: "RolledBack" });
        const other = await pool.connect();
        const conflict = service.transaction(async (tx) => {
          await run(tx, "update seat set id = id where id = 0 and exists (select from seat where id = 1)");
          await other.query("begin isolation level serializable; update seat set id = id where id = 1 and exists (select from seat where id = 0); commit");
        }, { isolation: "serializable" });
        await assert.rejects(conflict.finally(() => other.release()), { name: "RolledBack", message: /serialize|conflict/i });
      });

      test("a commit without a response is unknown", LIMIT, async (t) => {
        const cuts = (_, data, server) => /\bcommit\0?$|autocommit = 1/i.test(data) && (server.write(data), true);
        const cut = await openAdapter(name, kind, (await startProxy(t, logins[kind], cuts)).login);
        await assert.rejects(new Service(cut.database, { endpoints: [] }).transaction(doNothing), { name: "OutcomeUnknown" });
      });

      test("a begin survives stale connections", LIMIT, async (t) => {
        let stale = new Set();
        const { login, clients } = await startProxy(t, logins[kind], (client) => stale.has(client));
        const [id, cut] = [randomUUID(), await openAdapter(name, kind, login)];
        const shop = new Service(cut.database, { endpoints: [] });
        const step = shop.declareStep("stale", { action: (tx) => cut.record(tx, id, "step"), compensate: doNothing });
        const fill = (pool) => Promise.all([1, 2, 3, 4].map(() => cut.database.begin(pool)));
        for (const connection of (await Promise.all([fill("callers"), fill("steps")])).flat()) await connection.end("rollback");
        await shop.checkSteps((tx) => step(null, tx), doNothing);
        stale = new Set(clients);
        await shop.checkSteps((tx) => step(null, tx), doNothing);
        assert.equal((await readEvents(id)).length, 4);
      });

      test("a stored error names its cause, and no parameter", LIMIT, async () => {
        const iban = randomUUID();
        await service.transaction((tx) => record(tx, iban, "account"));
        const { cause } = await service.transaction((tx) => record(tx, iban, "account")).then(assert.fail, (error) => error);
        for (const error of [cause, new Error("no account", { cause }), new Error(`no account: ${cause.message}`, { cause })]) {
          assert.match(describeFailure(error), /one_account/);
          assert.doesNotMatch(describeFailure(error), new RegExp(iban));
        }
      });

      test("a connection keeps its autocommit", { ...LIMIT, skip: isPostgresql }, async () => {
        const idle = await pool.getConnection();
        await idle.query("set global autocommit = 0");
        try {
          const [id, manual] = [randomUUID(), await openAdapter(name, kind, logins[kind])];
          const shop = new Service(manual.database, { endpoints: [] });
          await shop.transaction((tx) => manual.record(tx, id, "order"));
          await assert.rejects(shop.transaction((tx) => manual.record(tx, id, "lost").then(fail)), { name: "RolledBack" });
          await manual.transact((tx) => manual.run(tx, `insert into journal (id, event) values ('${id}', concat(@@autocommit + 0))`));
          const [rows] = await idle.query(`select event from journal where id = '${id}' order by position`);
          assert.deepEqual(rows.map(({ event }) => event), ["order", "0"]);
        } finally {
          await idle.query("set global autocommit = 1").finally(() => idle.release());
        }
      });

      test("the subscribers of TypeORM belong to the transaction", { ...LIMIT, skip: name !== "typeorm" }, async (t) => {
        const [id, logged, { database, sources }] = [randomUUID(), [], await openAdapter(name, kind, logins[kind])];
        const shop = new Service(database, { endpoints: [NODE_ADDRESS], resource, log: (_, error) => logged.push(error.message) });
        t.after(() => shop.close());
        sources[0].subscribers.push({
          beforeTransactionCommit: ({ manager }) => record(manager, id, "before").then(() => shop.send(manager, addressOf(id), 1, { key: id })),
          afterTransactionCommit: ({ manager }) => run(manager, `insert into journal (id, event) values ('${id}', 'after')`).then(fail),
        });
        await shop.transaction((tx) => record(tx, id, "order"));
        assert.deepEqual([await readEvents(id), logged], [["order", "before", "after"], ["the work fails"]]);
        await waitUntil(t, () => messages.includes(id));
      });

      test("no statement commits alone after a deadlock", { ...LIMIT, skip: isPostgresql }, async () => {
        const [id, other] = [randomUUID(), await pool.getConnection()];
        const lock = (row) => `update turn set count = count + 1 where id = ${row}`;
        await other.query("begin");
        await other.query("insert into journal (id) select 'heavier' from seq_1_to_50"); // so that the other one is the victim
        await other.query(lock(2));
        let waiting;
        const order = service.transaction(async (tx) => {
          await run(tx, lock(1));
          waiting = other.query(lock(1));
          await assert.rejects(run(tx, lock(2)));
          await record(tx, id, "repeated");
        });
        await assert.rejects(order, { name: "RolledBack" });
        await waiting.then(() => other.rollback()).finally(() => other.release());
        assert.deepEqual(await readEvents(id), []);
      });
    });
  }
}

test("the options of a pool do not apply to the library's statements", LIMIT, async () => {
  for (const options of [{ rowsAsArray: true }, { nestTables: true }, { typeCast: () => 0 }, { namedPlaceholders: true }, { queryFormat: (sql) => sql }]) {
    const both = [0, 1].map(() => mysql.createPool({ ...logins.mariadb, ...options }));
    const [service, results] = [new Service(adaptMysql2(...both), { endpoints: [] }), []];
    const step = service.declareStep("kept", { action: async () => "Grüße: ?", compensate: async (_, { result }) => results.push(result), keepResult: true });
    await service.checkSteps((tx) => step(null, tx), doNothing);
    assert.deepEqual(results, ["Grüße: ?"]);
    await Promise.all(both.map((pool) => pool.end()));
  }
});
