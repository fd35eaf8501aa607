// A service on a database of its own, for the tests that use the fixture. ../libraries.py provides the servers.
import { randomUUID } from "node:crypto";

import { Refused, Service } from "assent";
import mysql from "mysql2/promise";
import pg from "pg";

import { openAdapter } from "./adapters.js";

const { PGPORT, PGUSER, MARIADB_LOGIN } = process.env;

/** Returns the login of a new database with a journal, and a function that runs SQL there. */
export async function createDatabase(kind = "postgresql") {
  const isPostgresql = kind === "postgresql";
  const server = isPostgresql ? { port: Number(PGPORT), user: PGUSER, password: "not checked" } : JSON.parse(MARIADB_LOGIN);
  const login = { host: "127.0.0.1", ...server, database: `test_${randomUUID().slice(-12)}` };
  const execute = async (sql, database = login.database) => {
    const link = await (isPostgresql ? new pg.Client({ ...login, database }).connect() : mysql.createConnection({ ...login, database }));
    const result = await link.query(sql).finally(() => link.end());
    return result.rows ?? result[0];
  };
  await execute(`create database ${login.database}`, server.database ?? "postgres");
  await execute("create table journal (position serial primary key, id text, event text)");
  return { login, execute };
}

/** `book` is a step that records its events under its argument, and refuses one that begins with "full". */
export async function openShop(adapterName = "driver", kind = "postgresql", config = {}, given = undefined) {
  const { login, execute } = given ?? (await createDatabase(kind));
  const adapter = await openAdapter(adapterName, kind, login);
  const service = new Service(adapter.database, { resource: login.database, ...config });
  const book = service.declareStep("book", {
    async action(tx, id) {
      if (id.startsWith("full")) throw new Refused("no seat is left");
      await adapter.record(tx, id, "book");
    },
    compensate: (tx, { argument }) => adapter.record(tx, argument, "unbook"),
  });
  const readEvents = async (id) => (await execute(`select event from journal where id = '${id}' order by position`)).map(({ event }) => event);
  return { ...adapter, service, book, login, execute, readEvents };
}
