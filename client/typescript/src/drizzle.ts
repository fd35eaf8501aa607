import type { Connection, Database } from "./database.js";
import { adaptMysql2 } from "./mysql2.js";
import { adaptPg } from "./pg.js";

/** What `drizzle()` of drizzle-orm/node-postgres or drizzle-orm/mysql2 returns for a pool. */
export interface Drizzle<Tx> {
  $client: object;
  transaction(work: (tx: Tx) => Promise<unknown>): Promise<unknown>;
}

interface Session<Tx> {
  client: unknown;
  transaction(work: (tx: Tx) => Tx): Promise<Tx>;
}

function findSession<Tx>(owner: unknown): Session<Tx> {
  return (owner as { session: Session<Tx> }).session;
}

/**
 * Drizzle's transaction is only a view of a connection, and stays usable after its end. So a copy of the session, which
 * has the application's schema and settings, makes one without any statement, and then gets the guarded connection.
 */
async function buildTransaction<Tx>(db: Drizzle<Tx>, client: unknown): Promise<Tx> {
  const session = Object.create(findSession(db)) as Session<Tx>;
  session.client = { query: (): Promise<unknown> => Promise.resolve([{}]) };
  const tx = await session.transaction((made) => made);
  session.client = client;
  return tx;
}

/** Adapts Drizzle above a pool of pg or mysql2. Steps and their callbacks run in the second instance. */
export function adaptDrizzle<Tx>(callers: Drizzle<Tx>, steps: Drizzle<Tx>): Database<Tx> {
  const [first, second] = [findSession(callers).client, findSession(steps).client] as [never, never];
  const isMysql = "getConnection" in first;
  if (!isMysql && !("totalCount" in first)) throw new TypeError("Drizzle must use a pool of pg or mysql2");
  const driver: Database<unknown> = isMysql ? adaptMysql2(first, second) : adaptPg(first, second);
  return {
    dialect: driver.dialect,
    poolSize: driver.poolSize,
    readLogin: driver.readLogin,
    async begin(pool, isolation): Promise<Connection<Tx>> {
      const connection = await driver.begin(pool, isolation);
      return { ...connection, tx: await buildTransaction(pool === "steps" ? steps : callers, connection.tx) };
    },
    resolve: (tx) => driver.resolve!(findSession(tx).client),
  };
}
