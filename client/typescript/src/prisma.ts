import { checkPools, type Database, type Dialect, numberValues, type Query } from "./database.js";
import { holdTransaction } from "./orm.js";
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

/** Adapts Prisma Client. Steps and their callbacks run in the second client, which needs a pool of its own. */
export function adaptPrisma<Given extends { $transaction: unknown }>(
  dialect: Dialect,
  callers: Given,
  steps: Given,
): Database<PrismaTransaction<Given>> {
  checkPools(callers, steps);
  return {
    dialect,
    begin: (pool, isolation) =>
      holdTransaction(dialect, (hold) => {
        const watch = new Watch();
        watch.hasSavepoint = true; // no extension sees that of a nested transaction
        const client = extendClient((pool === "steps" ? steps : callers) as unknown as Client, watch);
        const options = { maxWait: NO_LIMIT_MS, timeout: NO_LIMIT_MS, isolationLevel: isolation && LEVELS[isolation] };
        return client.$transaction(
          (tx) => hold({ tx: tx as unknown as Given, watch, query: buildQuery(dialect, tx) }),
          options,
        );
      }),
    resolve(given): Promise<{ query: Query; watch: Watch | undefined }> {
      const tx = given as unknown as Client;
      return Promise.resolve({ query: buildQuery(dialect, tx), watch: tx.$assentWatch?.() });
    },
  };
}
