import { explainBegin, explainCommit } from "./boundary.js";
import {
  checkPools,
  type Connection,
  type Database,
  type Dialect,
  type Isolation,
  numberValues,
  type Query,
} from "./database.js";
import { holdTransaction } from "./orm.js";
import { Watch } from "./watch.js";

interface Builder<Tx> {
  setIsolationLevel(isolation: Isolation): Builder<Tx>;
  execute(work: (tx: Tx) => Promise<unknown>): Promise<unknown>;
}

/** An instance of Kysely. */
export interface Kysely<Tx> {
  transaction(): Builder<Tx>;
  connection(): { execute(work: (db: Pick<Kysely<Tx>, "transaction">) => Promise<void>): Promise<unknown> };
}

interface Result {
  rows: Record<string, unknown>[];
  numAffectedRows?: bigint;
}

/** Kysely's `DatabaseConnection`, which all views of a transaction share, such as those of `withSchema()`. */
interface Link {
  executeQuery: (query: { sql: string }, ...rest: unknown[]) => Promise<Result>;
}

/** The methods that return another view of a transaction. */
const VIEWS = [
  "withPlugin",
  "withoutPlugins",
  "withSchema",
  "withTables",
  "$extendTables",
  "$omitTables",
  "$pickTables",
];

const watches = new WeakMap<Link, Watch>();

function useLink<T>(tx: unknown, work: (link: Link) => Promise<T>): Promise<T> {
  type Provider = { getExecutor(): { provideConnection(consumer: typeof work): Promise<T> } };
  return (tx as Provider).getExecutor().provideConnection(work);
}

/** The library's statements do not pass the application's plugins, which may rename columns. */
function buildQuery(dialect: Dialect, execute: Link["executeQuery"]): Query {
  return async (statement, parameters = []) => {
    const sql = numberValues(dialect, statement);
    const query = { kind: "RawNode", sqlFragments: [sql], parameters: [] };
    const compiled = { sql, parameters, query, queryId: { queryId: "assent" } };
    const { rows, numAffectedRows } = await execute(compiled);
    return { rows, count: Number(numAffectedRows ?? rows.length) };
  };
}

/** Kysely's transaction refuses `transaction()`. This gives it, and its views, one that uses a savepoint. */
function allowNesting<Tx>(tx: Tx, run: Query, savepoints = { count: 0 }): Tx {
  const refuseSetting = (): never => {
    throw new TypeError("a nested transaction has the isolation level and the access mode of the outermost");
  };
  const execute = async <T>(work: (tx: Tx) => Promise<T>): Promise<T> => {
    const savepoint = `savepoint assent_nested_${++savepoints.count}`;
    await run(savepoint);
    try {
      const result = await work(tx);
      await run(`release ${savepoint}`);
      return result;
    } catch (error) {
      await run(`rollback to ${savepoint}`);
      throw error;
    }
  };
  const methods = tx as Record<string, (...given: unknown[]) => unknown>;
  for (const name of VIEWS) {
    const makeView = methods[name]?.bind(tx);
    if (makeView) methods[name] = (...given): unknown => allowNesting(makeView(...given), run, savepoints);
  }
  methods.transaction = (): unknown => ({ execute, setIsolationLevel: refuseSetting, setAccessMode: refuseSetting });
  return tx;
}

/** Runs a statement in its turn among those of the application. */
function buildQueuedQuery(dialect: Dialect, tx: unknown): Query {
  return buildQuery(dialect, (query) => useLink(tx, (link) => link.executeQuery(query)));
}

function beginTransaction<Tx>(dialect: Dialect, db: Kysely<Tx>, isolation?: Isolation): Promise<Connection<Tx>> {
  return holdTransaction(dialect, (hold, explain) =>
    db.connection().execute(async (connection) => {
      const [link, watch] = [await useLink(connection, (found) => Promise.resolve(found)), new Watch()];
      const original = link.executeQuery;
      const execute = original.bind(link);
      const query = buildQuery(dialect, execute);
      const lend = async (tx: Tx): Promise<void> => {
        link.executeQuery = (given, ...rest): Promise<Result> => watch.run(given.sql, () => execute(given, ...rest));
        watches.set(link, watch);
        try {
          await hold({ tx: allowNesting(tx, buildQueuedQuery(dialect, tx)), watch, query });
        } finally {
          watches.delete(link);
          link.executeQuery = original;
        }
      };
      const builder = connection.transaction();
      await (isolation ? builder.setIsolationLevel(isolation) : builder)
        .execute(lend)
        .catch((error: unknown) =>
          explain(error, { begin: () => explainBegin(error, query), commit: () => explainCommit(error, query) }),
        );
    }),
  );
}

/**
 * Adapts Kysely. Steps and their callbacks run in the second instance, which needs a pool of its own. Give the size of
 * the first pool unless it is 10. In a function's transaction, `transaction().execute()` takes a savepoint.
 */
export function adaptKysely<Tx>(
  dialect: Dialect,
  callers: Kysely<Tx>,
  steps: Kysely<Tx>,
  poolSize?: number,
): Database<Tx> {
  checkPools(callers, steps);
  return {
    dialect,
    poolSize,
    begin: (pool, isolation) => beginTransaction(dialect, pool === "steps" ? steps : callers, isolation),
    resolve: async (tx) => ({
      query: buildQueuedQuery(dialect, tx),
      watch: await useLink(tx, (link) => Promise.resolve(watches.get(link))),
    }),
  };
}
