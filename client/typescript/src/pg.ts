import { AsyncResource } from "node:async_hooks";

import type { Client, Pool, PoolClient } from "pg";

import { CommitFailed, explainBegin, explainCommit } from "./boundary.js";
import {
  checkPools,
  type Connection,
  type Database,
  describeLogin,
  type Isolation,
  type Login,
  numberValues,
  type Rows,
} from "./database.js";
import { PreparedStatements, type Result, runInline, runQuery } from "./pg-statements.js";
import { overrideMembers, Watch } from "./watch.js";

const WATCH = Symbol("watch");

type Statement = string | { text?: string; cursor?: { text?: string }; submit?: unknown; callback?: unknown };

function guardClient(client: PoolClient, watch: Watch): PoolClient {
  const send = client.query.bind(client) as (...given: unknown[]) => unknown;
  const query = (statement: Statement, ...rest: unknown[]): unknown => {
    const config = typeof statement === "string" ? { text: statement } : statement;
    // Otherwise a callback would run in the context of whoever has opened the connection.
    const last = rest.at(-1);
    const callback = typeof last === "function" ? AsyncResource.bind(last as (error: unknown) => void) : undefined;
    try {
      watch.admit(config.text ?? config.cursor?.text);
    } catch (error) {
      if (config.submit || config.callback) throw error;
      return callback ? process.nextTick(callback, error) : Promise.reject(error as Error);
    }
    return send(statement, ...(callback ? rest.with(-1, callback) : rest));
  };
  const refuse = (): never => {
    throw watch.refuse();
  };
  return overrideMembers(client, { query, release: refuse, end: refuse, [WATCH]: watch });
}

/** In the pool for steps, which has `prepared`, BEGIN travels with the first statement. */
async function beginTransaction(
  pool: Pool,
  prepared: PreparedStatements | undefined,
  isolation?: Isolation,
): Promise<Connection<PoolClient>> {
  const client = await pool.connect();
  const ignoreError = (): void => undefined; // the next statement reports it; without a listener the process would end
  client.on("error", ignoreError);
  const run = (text: string): Promise<Result> => runQuery(client, text);
  const discard = (error: unknown): never => {
    client.release(true);
    throw error;
  };
  const failBegin = async (error: unknown): Promise<never> => {
    throw await explainBegin(error, run);
  };
  let begin = isolation ? `begin isolation level ${isolation};` : "begin;"; // empty once it has been sent
  if (prepared) {
    await prepared.inspect(client)?.catch(failBegin).catch(discard);
  } else {
    await run(begin).catch(failBegin).catch(discard);
    begin = "";
  }
  const watch = new Watch();
  let hasBegun = !prepared; // the pool's listener for new connections may have queued a statement before BEGIN
  const noteStatus = ({ status }: { status: string }): void => {
    if (status !== "I") hasBegun = true;
    else watch.hasEnded ||= hasBegun;
  };
  // A chain such as "commit; begin" shows only in the commands' tags.
  const noteCommand = ({ text }: { text: string }): void =>
    void (watch.hasEnded ||= hasBegun && (text === "COMMIT" || (text === "ROLLBACK" && !watch.hasSavepoint)));
  const protocol = (client as Partial<Client>).connection; // pg-native has none
  protocol?.prependListener("readyForQuery", noteStatus).on("commandComplete", noteCommand);
  if (protocol) watch.hasEnded = false;
  const end = async (how: string, send = (): Promise<Result> => run(how)): Promise<void> => {
    protocol?.off("readyForQuery", noteStatus).off("commandComplete", noteCommand);
    const { command } = await send().catch(async (error: unknown) =>
      discard(how === "commit" ? await explainCommit(error, run) : error),
    );
    client.off("error", ignoreError).release();
    if (command.toLowerCase() !== how)
      throw new CommitFailed(new Error("PostgreSQL has rolled back, because a statement had failed"), false);
  };
  return {
    tx: guardClient(client, watch),
    watch,
    async query(statement, values = []): Promise<Rows> {
      if (!begin) return runQuery(client, numberValues("postgresql", statement), values);
      const before = begin;
      begin = "";
      const first =
        prepared && statement.startsWith("insert")
          ? prepared.run(client, statement, values, before)
          : runInline(client, statement, values, before);
      const result = await first.catch(failBegin);
      watch.hasEnded &&= false; // the statement may have been repeated in a new transaction
      return result;
    },
    end: (how) => end(how),
    commitAfter: (statement, values) =>
      end("commit", () =>
        prepared
          ? prepared.run(client, statement, values, "", "; commit")
          : runInline(client, statement, values, "", "; commit"),
      ),
  };
}

/** Adapts node-postgres. Steps and their callbacks run in the second pool. */
export function adaptPg(callers: Pool, steps: Pool): Database<PoolClient> {
  checkPools(callers, steps);
  const prepared = new PreparedStatements();
  return {
    dialect: "postgresql",
    poolSize: callers.options.max,
    begin: (pool, isolation) =>
      pool === "steps" ? beginTransaction(steps, prepared, isolation) : beginTransaction(callers, undefined, isolation),
    async readLogin(): Promise<Login> {
      const client = await steps.connect();
      client.release();
      return describeLogin(client);
    },
    resolve: (tx) =>
      Promise.resolve({
        query: (statement, values) => runQuery(tx, numberValues("postgresql", statement), values),
        watch: (tx as { [WATCH]?: Watch })[WATCH],
      }),
  };
}
