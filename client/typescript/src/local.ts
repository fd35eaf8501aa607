import { runInContext } from "./context.js";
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
import type { Transaction } from "./transaction.js";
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

/** By the objects that the application's functions get, and by their watches. */
const locals = new WeakMap<object, Local<unknown>>();

export function findLocal(owner: unknown): Local<unknown> | undefined {
  return locals.get(owner as object);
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

/** A database transaction, with the statements on its guard rows. */
export class Local<Tx> {
  /** Of a step or callback. */
  step?: { key: RowKey; role: "step" | "confirm" | "cancel" };
  /** Of a caller. */
  transaction?: Transaction;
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
    readonly database: Database<unknown>,
    private readonly connection: Connection<Tx>,
  ) {
    this.isPostgresql = database.dialect === "postgresql";
    this.watch = connection.watch ?? new Watch();
    locals.set(this.watch, this).set(Object(connection.tx) as object, this);
  }

  static async begin<Tx>(database: Database<Tx>, pool: PoolName, isolation?: Isolation): Promise<Local<Tx>> {
    if (isolation && !ISOLATIONS.includes(isolation))
      throw new TypeError(`the isolation level must be one of: ${ISOLATIONS.join(", ")}`);
    return new Local(database, await database.begin(pool, isolation));
  }

  /**
   * Runs `work` in the pool for steps, and commits unless it throws. The work is outside any global transaction, so
   * it never waits for a second connection of that pool.
   */
  static async run<Tx, T>(
    database: Database<Tx>,
    work: (local: Local<Tx>) => Promise<T>,
    isolation?: Isolation,
  ): Promise<T> {
    const local = await Local.begin(database, "steps", isolation);
    try {
      const result = await runInContext({ transaction: undefined, local, batch: undefined }, () => work(local));
      await local.prepareCommit();
      await local.commit();
      return result;
    } finally {
      await local.rollback();
    }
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
      while (this.#queue) {
        const queue = this.#queue;
        await queue;
        if (queue === this.#queue) this.#queue = undefined;
      }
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

  async commit(): Promise<void> {
    const { proof, connection } = this;
    this.isOpen = false;
    if (proof && connection.commitAfter) {
      const statement = proof.statement.includes("returning") ? proof.statement : `${proof.statement} returning 1`;
      await connection
        .commitAfter(`with changed as (${statement}) select 1 / count(*) from changed`, proof.values)
        .catch((cause: unknown) => {
          throw (cause as { code?: string }).code === "22012" ? new Error(proof.failure, { cause }) : cause;
        });
    } else {
      await connection.end("commit");
    }
    for (const hook of this.afterCommit) hook();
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
