import { checkPools, type Database, type Dialect, type Isolation, numberValues, type Query } from "./database.js";
import { holdTransaction } from "./orm.js";
import { Watch } from "./watch.js";

interface Builder<Tx> {
  setIsolationLevel(isolation: Isolation): Builder<Tx>;
  execute(work: (tx: Tx) => Promise<unknown>): Promise<unknown>;
}

/** An instance of Kysely. */
export interface Kysely<Tx> {
  transaction(): Builder<Tx>;
}

interface Result {
  rows: Record<string, unknown>[];
  numAffectedRows?: bigint;
}

/** Kysely's `DatabaseConnection`, which all views of a transaction share, such as those of `withSchema()`. */
interface Link {
  executeQuery: (query: { sql: string }, ...rest: unknown[]) => Promise<Result>;
}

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

/** Adapts Kysely. Steps and their callbacks run in the second instance, which needs a pool of its own. */
export function adaptKysely<Tx>(dialect: Dialect, callers: Kysely<Tx>, steps: Kysely<Tx>): Database<Tx> {
  checkPools(callers, steps);
  return {
    dialect,
    begin: (pool, isolation) =>
      holdTransaction(dialect, (hold) => {
        const builder = (pool === "steps" ? steps : callers).transaction();
        return (isolation ? builder.setIsolationLevel(isolation) : builder).execute(async (tx) => {
          const [link, watch] = [await useLink(tx, (found) => Promise.resolve(found)), new Watch()];
          const original = link.executeQuery;
          const execute = original.bind(link);
          link.executeQuery = (query, ...rest): Promise<Result> => watch.run(query.sql, () => execute(query, ...rest));
          watches.set(link, watch);
          try {
            await hold({ tx, watch, query: buildQuery(dialect, execute) });
          } finally {
            watches.delete(link);
            link.executeQuery = original;
          }
        });
      }),
    resolve: async (tx) => ({
      query: buildQuery(dialect, (query) => useLink(tx, (link) => link.executeQuery(query))),
      watch: await useLink(tx, (link) => Promise.resolve(watches.get(link))),
    }),
  };
}
