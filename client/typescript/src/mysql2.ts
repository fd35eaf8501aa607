import type { Pool, PoolConnection, ResultSetHeader, RowDataPacket, TypeCast } from "mysql2/promise";

import {
  checkPools,
  type Connection,
  type Database,
  describeLogin,
  type Isolation,
  type Login,
  type Rows,
} from "./database.js";
import { overrideMembers, Watch } from "./watch.js";

const WATCH = Symbol("watch");
const castToText: TypeCast = (field) => field.string("utf8");
/** The options of the application's pool do not apply to the library's statements. */
const OWN_OPTIONS = { rowsAsArray: false, nestTables: false, namedPlaceholders: false, typeCast: castToText };

type Runner = Record<string, (...given: unknown[]) => Promise<unknown>>;

/** Hexadecimal literals depend neither on the pool's `queryFormat`, nor on the character set or the SQL mode. */
function formatValue(value: unknown): string {
  if (typeof value === "string") return `_utf8mb4 x'${Buffer.from(value).toString("hex")}'`;
  return Buffer.isBuffer(value) ? `x'${value.toString("hex")}'` : String(value);
}

async function runQuery(connection: PoolConnection, statement: string, values: unknown[] = []): Promise<Rows> {
  let position = 0;
  const sql = statement.replaceAll("?", () => formatValue(values[position++]));
  const [result] = await connection.query<RowDataPacket[] | ResultSetHeader>({ sql, ...OWN_OPTIONS });
  return Array.isArray(result) ? { rows: result, count: result.length } : { rows: [], count: result.affectedRows };
}

function guardConnection(connection: PoolConnection, watch: Watch): PoolConnection {
  const guard =
    (target: object, name: string, prepared?: string) =>
    (...given: unknown[]): Promise<unknown> => {
      const first = given[0] as string | { sql?: string };
      const statement = prepared ?? (typeof first === "string" ? first : first.sql);
      return watch.run(statement, async () => (target as Runner)[name]?.(...given));
    };
  const refuse = (): never => {
    throw watch.refuse();
  };
  const reject = (): Promise<never> => Promise.reject(watch.refuse());
  return overrideMembers(connection, {
    query: guard(connection, "query"),
    execute: guard(connection, "execute"),
    async prepare(sql: string | { sql: string }): Promise<unknown> {
      const prepared = (await guard(connection, "prepare")(sql)) as object;
      return overrideMembers(prepared, { execute: guard(prepared, "execute", "") });
    },
    ...Object.fromEntries(
      ["beginTransaction", "commit", "rollback", "reset", "changeUser", "end"].map((name) => [name, reject]),
    ),
    release: refuse,
    destroy: refuse,
    [WATCH]: watch,
  });
}

async function beginTransaction(pool: Pool, isolation?: Isolation): Promise<Connection<PoolConnection>> {
  const connection = await pool.getConnection();
  const runOrDiscard = (statement: string): Promise<unknown> =>
    connection.query(statement).catch((error: unknown) => {
      connection.destroy();
      throw error;
    });
  // After a deadlock, the statements that follow must not commit by themselves.
  await runOrDiscard("set autocommit = 0");
  if (isolation) await runOrDiscard(`set transaction isolation level ${isolation}`);
  const watch = new Watch();
  return {
    tx: guardConnection(connection, watch),
    watch,
    query: (statement, values) => runQuery(connection, statement, values),
    async end(how): Promise<void> {
      if (how === "rollback") await runOrDiscard(how);
      await runOrDiscard("set autocommit = 1"); // this commits
      connection.release();
    },
  };
}

/** Adapts mysql2, for MariaDB or MySQL. Steps and their callbacks run in the second pool. */
export function adaptMysql2(callers: Pool, steps: Pool): Database<PoolConnection> {
  checkPools(callers, steps);
  return {
    dialect: "mysql",
    begin: (pool, isolation) => beginTransaction(pool === "steps" ? steps : callers, isolation),
    async readLogin(): Promise<Login> {
      const connection = await steps.getConnection();
      connection.release();
      return describeLogin(connection);
    },
    resolve: (tx) =>
      Promise.resolve({
        query: (statement, values) => runQuery(tx, statement, values),
        watch: (tx as { [WATCH]?: Watch })[WATCH],
      }),
  };
}
