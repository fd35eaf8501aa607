import type { Pool, PoolConnection, ResultSetHeader, RowDataPacket, TypeCast } from "mysql2/promise";

import { explainBegin, explainCommit, RESUME_AUTOCOMMIT, suspendAutocommit } from "./boundary.js";
import {
  checkPools,
  type Connection,
  type Database,
  describeLogin,
  type Isolation,
  type Login,
  type Query,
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
  const query: Query = (statement, values) => runQuery(connection, statement, values);
  const discard = (error: unknown): never => {
    connection.destroy();
    throw error;
  };
  const begin = async (): Promise<boolean> => {
    const isSuspended = await suspendAutocommit("mysql", query);
    if (isolation) await query(`set transaction isolation level ${isolation}`);
    if (!isSuspended) await query("start transaction"); // the connection's last user may have left a snapshot
    return isSuspended;
  };
  const isSuspended = await begin().catch(async (error: unknown) => discard(await explainBegin(error, query)));
  const watch = new Watch();
  return {
    tx: guardConnection(connection, watch),
    watch,
    query,
    async end(how): Promise<void> {
      if (how === "rollback") await query(how).catch(discard);
      if (isSuspended || how === "commit")
        await query(isSuspended ? RESUME_AUTOCOMMIT : how).catch(async (error: unknown) =>
          discard(await explainCommit(error, query)),
        );
      connection.release();
    },
  };
}

/** Adapts mysql2, for MariaDB or MySQL. Steps and their callbacks run in the second pool. */
export function adaptMysql2(callers: Pool, steps: Pool): Database<PoolConnection> {
  checkPools(callers, steps);
  return {
    dialect: "mysql",
    poolSize: callers.pool.config.connectionLimit,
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
