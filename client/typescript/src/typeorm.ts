import { AsyncLocalStorage } from "node:async_hooks";

import {
  CommitFailed,
  explainBegin,
  explainCommit,
  RESUME_AUTOCOMMIT,
  suspendAutocommit,
  tryRollback,
} from "./boundary.js";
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
  options: { type: string; poolSize?: number; extra?: { max?: number; connectionLimit?: number } };
  manager: Manager;
  createQueryRunner(): unknown;
}

interface Runner {
  manager: unknown;
  transactionDepth: number;
  broadcaster: { broadcast: (event: string, ...given: unknown[]) => Promise<void> };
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

/** The runner whose commit or rollback, with its subscribers, the present code belongs to. */
const ending = new AsyncLocalStorage<Runner>();

/** Only the library ends the transaction, and only its subscribers run statements meanwhile. */
function guardRunner(runner: Runner, watch: Watch): void {
  const { query, commitTransaction, rollbackTransaction, release } = runner;
  const isEnding = (): boolean => !watch.isLent && ending.getStore() === runner;
  const guardEnd = (end: () => Promise<void>) => (): Promise<void> =>
    runner.transactionDepth > 1 || isEnding() ? end.call(runner) : Promise.reject(watch.refuse());
  runner.query = (sql, ...rest): Promise<unknown> =>
    isEnding() ? query.call(runner, sql, ...rest) : watch.run(sql, () => query.call(runner, sql, ...rest));
  runner.commitTransaction = guardEnd(commitTransaction);
  runner.rollbackTransaction = guardEnd(rollbackTransaction);
  runner.release = (): Promise<void> => (isEnding() ? release.call(runner) : Promise.reject(watch.refuse()));
}

/** TypeORM calls its subscribers before and after the COMMIT, so their events tell how far it has come. */
async function commitRunner(runner: Runner, query: Query, isFlushed: boolean): Promise<void> {
  const { broadcaster } = runner;
  const { broadcast } = broadcaster;
  let phase = "before";
  broadcaster.broadcast = async (event, ...given): Promise<void> => {
    const isOwn = phase === "before" && event === "BeforeTransactionCommit" && runner.transactionDepth === 1;
    if (phase === "commit" && event === "AfterTransactionCommit") phase = "after";
    if (!(isOwn && isFlushed)) await broadcast.call(broadcaster, event, ...given);
    if (isOwn) phase = "commit";
  };
  try {
    if (runner.transactionDepth > 1) throw new Error("a nested transaction was not awaited");
    await runner.commitTransaction();
  } catch (error) {
    if (phase === "after") throw new CommitFailed(error, true);
    const failure = phase === "commit" ? await explainCommit(error, query) : new CommitFailed(error, false);
    await rollBackRunner(runner, query);
    throw failure;
  }
}

async function rollBackRunner(runner: Runner, query: Query): Promise<void> {
  runner.transactionDepth = 1;
  await runner.rollbackTransaction().catch(() => tryRollback(query)); // a subscriber may throw before the statement
}

async function beginTransaction<Manager>(
  dialect: Dialect,
  source: DataSource<Manager>,
  isolation?: Isolation,
): Promise<Connection<Manager>> {
  const [runner, watch] = [source.createQueryRunner() as Runner, new Watch()];
  const query = buildQuery(dialect, runner.query.bind(runner));
  let [isSuspended, isFlushed] = [false, false];
  const release = async (): Promise<void> => {
    if (isSuspended) await query(RESUME_AUTOCOMMIT).catch(() => undefined); // then the connection is broken
    await runner.release();
  };
  await runner.connect();
  try {
    isSuspended = await suspendAutocommit(dialect, query);
    await runner.startTransaction(isolation?.toUpperCase());
  } catch (error) {
    throw await explainBegin(error, query).finally(release);
  }
  guardRunner(runner, watch);
  return {
    tx: runner.manager as Manager,
    watch,
    query,
    flush(): Promise<void> {
      isFlushed = true;
      return runner.broadcaster.broadcast("BeforeTransactionCommit");
    },
    end: (how) =>
      ending.run(runner, () =>
        (how === "commit" ? commitRunner(runner, query, isFlushed) : rollBackRunner(runner, query)).finally(release),
      ),
  };
}

/**
 * Adapts TypeORM. A function gets the `EntityManager`. Steps and their callbacks run in the second data source.
 *
 * A subscriber's `beforeTransactionCommit` is a part of the function, so it may send. An error of
 * `afterTransactionCommit` is logged.
 */
export function adaptTypeorm<Manager>(callers: DataSource<Manager>, steps: DataSource<Manager>): Database<Manager> {
  checkPools(callers, steps);
  const dialect = DIALECTS[callers.options.type];
  if (!dialect) throw new TypeError(`the type ${callers.options.type} is not postgres, mariadb or mysql`);
  const { poolSize, extra } = callers.options;
  return {
    dialect,
    poolSize: extra?.max ?? extra?.connectionLimit ?? poolSize,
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
