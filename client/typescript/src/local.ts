import { CommitFailed, skipStaleConnections } from "./boundary.js";
import type { Client } from "./client.js";
import { type Context, contexts, readContext, runInContext } from "./context.js";
import {
  type Connection,
  type Database,
  type Isolation,
  ISOLATIONS,
  type PoolName,
  readText,
  type Rows,
} from "./database.js";
import { EndedByWork } from "./errors.js";
import { Watch } from "./watch.js";

/** The states of a guard row. While the work that leads to a state runs, the row has its negative. */
export const STATE = { none: 0, done: 1, confirmed: 2, compensated: 3, barred: 4, refused: 7 };
export const WHERE_KEY = "where xid = ? and branch = ?";
/** The commit must be durable, because the cluster does not repeat a call that has succeeded. */
export const DURABLE =
  "case current_setting('synchronous_commit') when 'off' then set_config('synchronous_commit', 'on', true) end";

const INSERT = "insert into assent_branch (xid, branch, state, token) values (?, ?, ?, ?)";
// Texts are the only values that every driver reads alike, whatever its options.
const COLUMNS = "concat(state) as state, concat(token) as token";
const PUT_POSTGRESQL = `${INSERT} on conflict (xid, branch) do update set calls = assent_branch.calls + 1
  returning ${COLUMNS}, concat(calls) as calls, ${DURABLE}`;
const PUT_MYSQL = `${INSERT} on duplicate key update calls = calls + 1`;

export interface RowKey {
  xid: string;
  branch: string;
}

/** A statement that must change exactly one row. `failure` is the error otherwise. */
export interface Proof {
  statement: string;
  values: unknown[];
  failure: string;
}

/** By the object that the application's function gets, or by its watch. */
export function findLocal(owner: unknown): Local<unknown> | undefined {
  return contexts.get(owner as object)?.local;
}

/** Gives the row a state whose negative it has had since before the work. A `result` is JSON. */
export function describeFinish({ xid, branch }: RowKey, state: number, result?: string): Proof {
  const column = result === undefined ? "" : "result = ?, ";
  return {
    statement: `update assent_branch set ${column}state = ?, update_time = now() ${WHERE_KEY} and state = ?`,
    values: [...(result === undefined ? [] : [result]), state, xid, branch, -state],
    failure: `the database has rolled back the work of ${xid} before its end, as after a deadlock`,
  };
}

/** Whose transaction it is. */
interface Host<Tx> {
  database: Database<Tx>;
  client: Client;
}

/** A database transaction, with the statements on its guard rows. */
export class Local<Tx> {
  /** Of a step or callback. */
  step?: { key: RowKey; role: "step" | "confirm" | "cancel"; isInCall?: boolean };
  /** A caller adds its global transaction. */
  readonly context: Context = { ...readContext(), transaction: undefined, local: this, batch: undefined };
  /** The last statement before the commit. */
  proof?: Proof;
  /** What the outbox does around the commit. */
  beforeCommit: (() => Promise<unknown>)[] = [];
  afterCommit: (() => void)[] = [];
  isOpen = true;
  readonly isPostgresql: boolean;
  readonly watch: Watch;
  #queue: Promise<unknown> | undefined;

  private constructor(
    private readonly host: Host<unknown>,
    private readonly connection: Connection<Tx>,
  ) {
    this.isPostgresql = host.database.dialect === "postgresql";
    this.watch = connection.watch ?? new Watch();
    contexts.set(this.watch, this.context).set(Object(connection.tx) as object, this.context);
  }

  /** Begins a transaction in the pool for callers. */
  static begin<Tx>(host: Host<Tx>, isolation?: Isolation): Promise<Local<Tx>> {
    return skipStaleConnections(() => Local.#open(host, "callers", isolation));
  }

  static async #open<Tx>(host: Host<Tx>, pool: PoolName, isolation?: Isolation): Promise<Local<Tx>> {
    if (isolation && !ISOLATIONS.includes(isolation))
      throw new TypeError(`the isolation level must be one of: ${ISOLATIONS.join(", ")}`);
    return new Local(host, await host.database.begin(pool, isolation));
  }

  /**
   * Runs `work` in the pool for steps, and commits unless it throws. The work is outside any global transaction, so
   * it never waits for a second connection of that pool.
   */
  static run<Tx, T>(host: Host<Tx>, work: (local: Local<Tx>) => Promise<T>, isolation?: Isolation): Promise<T> {
    // BEGIN may travel with the first statement, which is the library's.
    return skipStaleConnections(async () => {
      const local = await Local.#open(host, "steps", isolation);
      try {
        const result = await runInContext(local.context, () => work(local));
        await local.prepareCommit();
        await local.commit().catch((error: unknown) => {
          throw error instanceof CommitFailed ? error.cause : error;
        });
        return result;
      } finally {
        await local.rollback();
      }
    });
  }

  get tx(): Tx {
    return this.connection.tx;
  }

  query(statement: string, ...values: unknown[]): Promise<Rows> {
    if (!this.isOpen || this.watch.hasEnded) return Promise.reject(new Error("the transaction has ended"));
    return this.connection.query(statement, values);
  }

  async readRow(statement: string, ...values: unknown[]): Promise<Record<string, unknown> | undefined> {
    return (await this.query(statement, ...values)).rows[0];
  }

  /** Runs statements for the application's function, in turn. The commit waits for them, and fails if they do. */
  enqueue<T>(work: () => Promise<T>): Promise<T> {
    if (!this.watch.isLent) return Promise.reject(new Error("the transaction has ended"));
    const result = this.#queue ? this.#queue.then(work) : work();
    this.#queue = result.catch((cause: unknown) => {
      this.watch.refusal ??= cause instanceof Error ? cause : new Error(String(cause));
    });
    return result;
  }

  /** Calls a function of the application. Throws `EndedByWork` if that may have committed something. */
  async lend<T>(work: (tx: Tx) => Promise<T>): Promise<T> {
    const { watch } = this;
    const needsSavepoint = watch.hasEnded === undefined;
    if (needsSavepoint) await this.query("savepoint assent_work");
    watch.isLent = true;
    try {
      const result = await work(this.connection.tx);
      await this.#drainQueue();
      if (this.connection.flush) await this.connection.flush().then(() => this.#drainQueue());
      await watch.close();
      if (watch.refusal) throw watch.refusal;
      if (watch.hasEnded) throw new Error("it has run COMMIT or ROLLBACK");
      if (needsSavepoint) await this.query("release savepoint assent_work");
      return result;
    } catch (error) {
      await watch.close();
      await this.#queue;
      if (needsSavepoint && (await this.#hasLostSavepoint())) watch.hasEnded = true;
      throw watch.hasEnded ? new EndedByWork(error) : error;
    }
  }

  async #drainQueue(): Promise<void> {
    while (this.#queue) {
      const queue = this.#queue;
      await queue;
      if (queue === this.#queue) this.#queue = undefined;
    }
  }

  /** A broken connection and a deadlock remove the savepoint too, but they commit nothing. */
  async #hasLostSavepoint(): Promise<boolean> {
    const tryQuery = (statement: string): Promise<unknown> => this.query(statement).catch(() => undefined);
    if (await tryQuery("rollback to savepoint assent_work")) return false;
    return Boolean(await tryQuery("rollback")) && (this.isPostgresql || !this.watch.mayHaveRolledBack);
  }

  async prove({ statement, values, failure }: Proof): Promise<void> {
    if ((await this.query(statement, ...values)).count !== 1) throw new Error(failure);
  }

  /** Runs all statements that do not travel with the commit. */
  async prepareCommit(): Promise<void> {
    for (const hook of this.beforeCommit) await hook();
    if (this.proof && !this.connection.commitAfter) await this.prove(this.proof);
  }

  /** Throws `CommitFailed` only if the work has certainly not committed. */
  async commit(): Promise<void> {
    this.isOpen = false;
    await this.#sendCommit().catch((error: unknown) => {
      if (!(error instanceof CommitFailed && error.hasCommitted)) throw error;
      this.host.client.settings.log("assent: a transaction has committed, but a later hook has failed", error.cause);
    });
    for (const hook of this.afterCommit) hook();
  }

  async #sendCommit(): Promise<void> {
    const { proof, connection } = this;
    if (!proof || !connection.commitAfter) return connection.end("commit");
    const statement = proof.statement.includes("returning") ? proof.statement : `${proof.statement} returning 1`;
    await connection
      .commitAfter(`with changed as (${statement}) select 1 / count(*) from changed`, proof.values)
      .catch((error: unknown) => {
        const cause = error instanceof CommitFailed ? (error.cause as { code?: string }) : undefined;
        throw cause?.code === "22012" ? new CommitFailed(new Error(proof.failure), false) : error;
      });
  }

  /** Does nothing after a commit, and never throws. */
  async rollback(): Promise<void> {
    if (!this.isOpen) return;
    this.isOpen = false;
    await this.connection.end("rollback").catch(() => undefined);
  }

  /** Inserts a row and returns the state `none`, or locks and returns the row that exists. */
  async put({ xid, branch }: RowKey, state: number, token = 0): Promise<{ state: number; token: number }> {
    const { rows, count } = await this.query(this.isPostgresql ? PUT_POSTGRESQL : PUT_MYSQL, xid, branch, state, token);
    if (this.isPostgresql ? rows[0]?.calls === "1" : count === 1) return { state: STATE.none, token: 0 };
    const row =
      rows[0] ?? (await this.readRow(`select ${COLUMNS} from assent_branch ${WHERE_KEY} for update`, xid, branch));
    if (!row) throw new Error("a trigger or rule diverts the rows of assent_branch");
    const found = { state: Number(readText(row.state)), token: Number(readText(row.token)) };
    if (!(found.state >= 0)) {
      throw new Error(
        `the work of ${xid}, branch ${branch}, has committed before its end: ` +
          "repair the data, and then the negative state in assent_branch",
      );
    }
    return found;
  }

  async set({ xid, branch }: RowKey, state: number, token = 0): Promise<void> {
    await this.query(
      `update assent_branch set state = ?, token = ?, update_time = now() ${WHERE_KEY}`,
      state,
      token,
      xid,
      branch,
    );
  }

  /** Returns the stored JSON of a row that this transaction has locked. The table may lack that column. */
  async readResult({ xid, branch }: RowKey): Promise<unknown> {
    const stored = (await this.readRow(`select * from assent_branch ${WHERE_KEY} for update`, xid, branch))?.result;
    return stored === null || stored === undefined ? undefined : JSON.parse(readText(stored));
  }

  /** Makes the confirms of one transaction take turns, since the cluster may call them in parallel. */
  async lockConfirms(xid: string): Promise<void> {
    await (this.isPostgresql
      ? this.query("select 1 from pg_advisory_xact_lock(hashtext('assent confirms'), hashtext(?))", xid)
      : this.query(PUT_MYSQL, xid, "!confirms", STATE.confirmed, 0));
  }
}
