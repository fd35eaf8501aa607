// What each adapter must do, on both databases. ./test runs these tests.
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import { after, describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { Service } from "assent";
import { adaptMysql2 } from "assent/mysql2";
import mysql from "mysql2/promise";
import pg from "pg";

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
await pools.mariadb.query("create table turn (id int primary key, count int) select 1 as id, 0 as count union select 2, 0");

const messages = [];
const sink = createServer((request, response) => response.end(void messages.push(request.url.slice(1))));
await once(sink.listen(0, "127.0.0.1"), "listening");
after(() => sink.close().closeAllConnections());
const addressOf = (id) => `http://127.0.0.1:${sink.address().port}/${id}`;

async function waitUntil(t, condition) {
  while (!(await condition())) await sleep(5, undefined, { signal: t.signal });
}

for (const [kind, pool] of Object.entries(pools)) {
  const isPostgresql = kind === "postgresql";
  const readEvents = async (id) => {
    const result = await pool.query(`select event from journal where id = '${id}' order by position`);
    return (result.rows ?? result[0]).map(({ event }) => event);
  };
  for (const name of ADAPTER_NAMES) {
    describe(`${name} on ${kind}`, async () => {
      const { database, record, run, nest, transact } = await openAdapter(name, kind, logins[kind]);
      const service = new Service(database, { endpoints: [NODE_ADDRESS], resource: isPostgresql ? "shop" : "shop-mariadb" });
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
    await service.checkSteps(() => step(), doNothing);
    assert.deepEqual(results, ["Grüße: ?"]);
    await Promise.all(both.map((pool) => pool.end()));
  }
});
