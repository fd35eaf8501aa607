import { CommitFailed, StaleConnection } from "./boundary.js";
import { checkPools, type Database, type Dialect, numberValues, type Query } from "./database.js";
import { describe } from "./errors.js";
import { type Explanations, holdTransaction } from "./orm.js";
import { Watch } from "./watch.js";

/** Marks the library's statements, which pass the same extension as those of the application. */
const OWN = "/* assent */ ";
/** The library ends each transaction, so Prisma's timers get the longest delay that Node.js has. */
const NO_LIMIT_MS = 2 ** 31 - 1;
const LEVELS = {
  "read uncommitted": "ReadUncommitted",
  "read committed": "ReadCommitted",
  "repeatable read": "RepeatableRead",
  serializable: "Serializable",
};

/** What an interactive transaction of this client gets. */
export type PrismaTransaction<Client> = Omit<Client, "$connect" | "$disconnect" | "$on" | "$use" | "$extends">;

interface Client {
  $extends(extension: object): Client;
  $transaction(work: (tx: Client) => Promise<void>, options: object): Promise<void>;
  $queryRawUnsafe(sql: string, ...values: unknown[]): Promise<Record<string, unknown>[]>;
  $executeRawUnsafe(sql: string, ...values: unknown[]): Promise<number>;
  $assentWatch?: () => Watch;
}

interface Operation {
  args: { strings?: string[] } | unknown[] | undefined;
  query: (args: unknown) => Promise<unknown>;
}

/** How Prisma's driver adapters describe an error. It has `originalCode` if the driver has classified it. */
interface DriverError {
  kind?: string;
  originalCode?: string;
  severity?: string;
  state?: string;
}

function readDriverError(error: unknown): DriverError {
  type Wrapper = { cause?: DriverError; meta?: { driverAdapterError?: Wrapper } };
  const { cause, meta } = Object(error) as Wrapper;
  return meta?.driverAdapterError?.cause ?? cause ?? {};
}

/** Prisma has released the connection by then, so only its account of the failed statement is left. */
const EXPLANATIONS: Explanations = {
  begin(error) {
    const { kind, originalCode, state } = readDriverError(error);
    const isClosed = kind === "ConnectionClosed" || originalCode === "57P01" || state === "08S01";
    return isClosed || /Connection terminated unexpectedly|ECONNRESET|EPIPE/.test(describe(error))
      ? new StaleConnection(error)
      : error;
  },
  commit(error) {
    // Prisma has kinds of its own for conflicts and constraints. PostgreSQL's ERROR, unlike FATAL, keeps the session.
    const { kind = "", severity } = readDriverError(error);
    const isRefusal = severity === "ERROR" || /(Conflict|Violation)$/.test(kind);
    return isRefusal ? new CommitFailed(error, false) : error;
  },
};

function buildQuery(dialect: Dialect, tx: Client): Query {
  return async (statement, values = []) => {
    const sql = OWN + numberValues(dialect, statement);
    if (!/^select\b|\breturning\b/.test(statement))
      return { rows: [], count: await tx.$executeRawUnsafe(sql, ...values) };
    const rows = await tx.$queryRawUnsafe(sql, ...values);
    return { rows, count: rows.length };
  };
}

function extendClient(client: Client, watch: Watch): Client {
  const $allOperations = ({ args, query }: Operation): Promise<unknown> => {
    const sql = Array.isArray(args) ? String(args[0]) : args?.strings?.[0];
    return sql?.startsWith(OWN) ? query(args) : watch.run(sql, () => query(args));
  };
  return client.$extends({ client: { $assentWatch: () => watch }, query: { $allOperations } });
}

/**
 * Adapts Prisma Client. Steps and their callbacks run in the second client, which needs a pool of its own. Give the
 * size of the first pool unless it is 10.
 *
 * Prisma's `timeout` and `maxWait` do not apply to the library's transactions. This adapter is for Prisma Client 7, and
 * there is none for `@prisma/orm-postgres` of Prisma 8.
 */
export function adaptPrisma<Given extends { $transaction: unknown }>(
  dialect: Dialect,
  callers: Given,
  steps: Given,
  poolSize?: number,
): Database<PrismaTransaction<Given>> {
  checkPools(callers, steps);
  return {
    dialect,
    poolSize,
    begin: (pool, isolation) =>
      holdTransaction(dialect, (hold, explain) => {
        const watch = new Watch();
        watch.hasSavepoint = true; // no extension sees that of a nested transaction
        const client = extendClient((pool === "steps" ? steps : callers) as unknown as Client, watch);
        const options = { maxWait: NO_LIMIT_MS, timeout: NO_LIMIT_MS, isolationLevel: isolation && LEVELS[isolation] };
        return client
          .$transaction((tx) => hold({ tx: tx as unknown as Given, watch, query: buildQuery(dialect, tx) }), options)
          .catch((error: unknown) => explain(error, EXPLANATIONS));
      }),
    resolve(given): Promise<{ query: Query; watch: Watch | undefined }> {
      const tx = given as unknown as Client;
      return Promise.resolve({ query: buildQuery(dialect, tx), watch: tx.$assentWatch?.() });
    },
  };
}
