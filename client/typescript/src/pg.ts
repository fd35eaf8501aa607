import type { Client, Pool, PoolClient } from "pg";

import { checkPools, type Connection, type Database, type Rows } from "./database.js";

async function beginTransaction(pool: Pool, isCaller: boolean): Promise<Connection<PoolClient>> {
  const client = await pool.connect();
  const ignoreError = (): void => undefined; // the next statement reports it; without a listener the process would end
  client.on("error", ignoreError);
  const runOrDiscard = (statement: string): Promise<{ command: string }> =>
    client.query(statement).catch((error: unknown) => {
      client.release(true);
      throw error;
    });
  await runOrDiscard("begin");
  // A caller's row must commit with all its work, which an ORM's own transaction() would end. A step's row shows that itself.
  let hasEnded = false;
  const noteStatus = ({ status }: { status: string }): void => {
    hasEnded ||= isCaller && status === "I";
  };
  const protocol = (client as Partial<Client>).connection?.on("readyForQuery", noteStatus);
  return {
    tx: client,
    async query(statement, values = []): Promise<Rows> {
      if (hasEnded)
        throw new Error("the work has committed or rolled back its own transaction: use savepoints instead");
      let position = 0;
      const result = await client.query<Record<string, unknown>>(
        statement.replaceAll("?", () => `$${++position}`),
        values,
      );
      return { rows: result.rows, count: result.rowCount ?? 0 };
    },
    async end(how): Promise<void> {
      protocol?.off("readyForQuery", noteStatus);
      const { command } = await runOrDiscard(how);
      client.off("error", ignoreError).release();
      if (command.toLowerCase() !== how) throw new Error("PostgreSQL has rolled back, because a statement had failed");
    },
  };
}

/** Adapts node-postgres. Steps, callbacks and consumers run in the second pool. */
export function adaptPg(callers: Pool, steps: Pool): Database<PoolClient> {
  checkPools(callers, steps);
  return {
    dialect: "postgresql",
    begin: (pool) => beginTransaction(pool === "steps" ? steps : callers, pool === "callers"),
  };
}
