import {
  checkPools,
  type Connection,
  type Database,
  describeLogin,
  type Dialect,
  type Isolation,
  type Login,
  numberValues,
  type Query,
} from "./database.js";
import { Watch } from "./watch.js";

const DIALECTS: Record<string, Dialect> = { postgres: "postgresql", mariadb: "mysql", mysql: "mysql" };

/** An initialized `DataSource`. */
export interface DataSource<Manager> {
  options: { type: string };
  manager: Manager;
  createQueryRunner(): unknown;
}

interface Runner {
  manager: unknown;
  transactionDepth: number;
  query: (sql: string, values?: unknown[], isStructured?: boolean) => Promise<unknown>;
  startTransaction: (isolation?: string) => Promise<void>;
  commitTransaction: () => Promise<void>;
  rollbackTransaction: () => Promise<void>;
  connect: () => Promise<object>;
  release: () => Promise<void>;
}

function buildQuery(dialect: Dialect, run: Runner["query"]): Query {
  return async (statement, values) => {
    const result = await run(numberValues(dialect, statement), values, true);
    const { records = [], affected } = result as { records?: Record<string, unknown>[]; affected?: number };
    return { rows: records, count: affected ?? records.length };
  };
}

/** Returns the function that lifts the guard. A nested transaction may still end itself. */
function guardRunner(runner: Runner, watch: Watch): () => void {
  const { query, commitTransaction, rollbackTransaction, release } = runner;
  const guardEnd = (end: () => Promise<void>) => (): Promise<void> =>
    runner.transactionDepth > 1 ? end.call(runner) : Promise.reject(watch.refuse());
  runner.query = (sql, ...rest): Promise<unknown> => watch.run(sql, () => query.call(runner, sql, ...rest));
  runner.commitTransaction = guardEnd(commitTransaction);
  runner.rollbackTransaction = guardEnd(rollbackTransaction);
  runner.release = (): Promise<void> => Promise.reject(watch.refuse());
  return () => void Object.assign(runner, { query, commitTransaction, rollbackTransaction, release });
}

async function beginTransaction<Manager>(
  dialect: Dialect,
  source: DataSource<Manager>,
  isolation?: Isolation,
): Promise<Connection<Manager>> {
  const [runner, watch] = [source.createQueryRunner() as Runner, new Watch()];
  const query = buildQuery(dialect, runner.query.bind(runner));
  const release = async (): Promise<void> => {
    if (dialect === "mysql") await query("set autocommit = 1").catch(() => undefined); // then the connection is broken
    await runner.release();
  };
  try {
    // After a deadlock, the statements that follow must not commit by themselves.
    if (dialect === "mysql") await query("set autocommit = 0");
    await runner.startTransaction(isolation?.toUpperCase());
  } catch (error) {
    await query("rollback").finally(release);
    throw error;
  }
  const liftGuard = guardRunner(runner, watch);
  return {
    tx: runner.manager as Manager,
    watch,
    query,
    async end(how): Promise<void> {
      liftGuard();
      try {
        if (runner.transactionDepth > 1) throw new Error("a nested transaction was not awaited");
        await (how === "commit" ? runner.commitTransaction() : runner.rollbackTransaction());
      } catch (error) {
        await query("rollback").catch(() => undefined); // a subscriber may have thrown before the statement
        throw error;
      } finally {
        await release();
      }
    },
  };
}

/** Adapts TypeORM. A function gets the `EntityManager`. Steps and their callbacks run in the second data source. */
export function adaptTypeorm<Manager>(callers: DataSource<Manager>, steps: DataSource<Manager>): Database<Manager> {
  checkPools(callers, steps);
  const dialect = DIALECTS[callers.options.type];
  if (!dialect) throw new TypeError(`the type ${callers.options.type} is not postgres, mariadb or mysql`);
  return {
    dialect,
    begin: (pool, isolation) => beginTransaction(dialect, pool === "steps" ? steps : callers, isolation),
    async readLogin(): Promise<Login> {
      const runner = steps.createQueryRunner() as Runner;
      return describeLogin(await runner.connect().finally(() => runner.release()));
    },
    resolve(tx): Promise<{ query: Query }> {
      const runner = (tx as { queryRunner?: Runner }).queryRunner;
      if (!runner) return Promise.reject(new TypeError("the EntityManager is not that of a transaction"));
      return Promise.resolve({ query: buildQuery(dialect, runner.query.bind(runner)) });
    },
  };
}
