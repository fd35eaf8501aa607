import type { Watch } from "./watch.js";

export const ISOLATIONS = ["read uncommitted", "read committed", "repeatable read", "serializable"] as const;

export type Isolation = (typeof ISOLATIONS)[number];
/** "mysql" includes MariaDB. */
export type Dialect = "postgresql" | "mysql";
/** Steps need a pool of their own, because callers hold their connections while they wait for steps. */
export type PoolName = "callers" | "steps";

export interface Rows {
  rows: Record<string, unknown>[];
  /** The number of affected rows. */
  count: number;
}

/** Runs a statement of the library, with `?` for each value. */
export type Query = (statement: string, values?: unknown[]) => Promise<Rows>;

/** An open transaction of a driver or an ORM. */
export interface Connection<Tx> {
  /** What the application's functions get. */
  tx: Tx;
  /** What the adapter has seen of the statements of those functions. */
  watch?: Watch;
  query: Query;
  /** Runs the ORM's hooks that precede a commit. They count as a part of the application's function. */
  flush?: () => Promise<void>;
  /**
   * Ends the transaction and releases the connection, even if it fails. The library calls it once. A commit that fails
   * throws `CommitFailed` if its outcome is known.
   */
  end(how: "commit" | "rollback"): Promise<void>;
  /** Replaces `end()`: it runs a last statement, and commits in the same round trip unless that fails. */
  commitAfter?: (statement: string, values: unknown[]) => Promise<void>;
}

/** What a node needs to connect to the database. */
export interface Login {
  address: string;
  database: string | undefined;
  user: string | undefined;
  password: string | undefined;
}

/**
 * Adapts a driver or an ORM. `assent/pg` and the other entry points provide one.
 *
 * The transaction that a function gets from the library follows these rules:
 *
 * - The library ends it. A `COMMIT`, `ROLLBACK`, `BEGIN` or `release()` by the function is refused, and rolls the
 *   transaction back. Every statement after the function's end is refused too.
 * - If the function ends it in another way, as DDL does on MariaDB, the caller gets `OutcomeUnknown`. A transaction
 *   with steps is then flagged as `HEURISTIC`.
 * - A nested transaction is a savepoint. After a rollback to a savepoint around a step, here or in another service, the
 *   transaction can only roll back.
 */
export interface Database<Tx> {
  dialect: Dialect;
  /** The connections of the pool for callers, and so the processes that make calls at once. By default it is 10. */
  poolSize?: number | undefined;
  /** In the pool for steps, the first statement is always one of the library. */
  begin(pool: PoolName, isolation?: Isolation): Promise<Connection<Tx>>;
  /** For a nested transaction, or one of the application. It has a `watch` if the library has begun the outermost. */
  resolve?(tx: Tx): Promise<{ query: Query; watch?: Watch | undefined }>;
  /** Lets the fixture of a test register the database. */
  readLogin?: (() => Promise<Login>) | undefined;
}

export function formatAddress(host: string, port: number): string {
  if (host.startsWith("/")) return host;
  return host.includes(":") && !host.startsWith("[") ? `[${host}]:${port}` : `${host}:${port}`;
}

/** Reads the login of a connected client of pg, or of a connection of mysql2. */
export function describeLogin(connection: object): Login {
  type Fields = Omit<Login, "address"> & { host: string; port: number; socketPath?: string; config?: Fields };
  const { host, port, socketPath, database, user, password } = (connection as Fields).config ?? (connection as Fields);
  const address = socketPath ?? formatAddress(host, port);
  return { address, database, user, password: typeof password === "string" ? password : undefined };
}

export function checkPools(callers: object, steps: object): void {
  if (callers === steps)
    throw new TypeError("callers could hold every connection of the pool: open a second one for steps");
}

/** Gives the application's functions an object of its own, such as a repository, in place of the transaction. */
export function wrapDatabase<Tx, Wrapped>(database: Database<Tx>, wrap: (tx: Tx) => Wrapped): Database<Wrapped> {
  return {
    dialect: database.dialect,
    poolSize: database.poolSize,
    readLogin: database.readLogin,
    async begin(pool, isolation): Promise<Connection<Wrapped>> {
      const connection = await database.begin(pool, isolation);
      try {
        return { ...connection, tx: wrap(connection.tx) };
      } catch (error) {
        await connection.end("rollback");
        throw error;
      }
    },
  };
}

/** Replaces each `?` by $1, $2 and so on, if the dialect needs that. */
export function numberValues(dialect: Dialect, statement: string): string {
  let position = 0;
  return dialect === "postgresql" ? statement.replaceAll("?", () => `$${++position}`) : statement;
}

/** Drivers differ in whether a text with a binary collation is a string. */
export function readText(value: unknown): string {
  if (value instanceof Uint8Array) return Buffer.from(value).toString();
  if (typeof value !== "string") throw new TypeError("the driver has returned a row that the library cannot read");
  return value;
}
