import { runInContext } from "./context.js";
import type { Connection, Database, Rows } from "./database.js";

/** The states of a guard row. While the work that leads to a state runs, the row has its negative. */
export const STATE = { none: 0, done: 1, confirmed: 2, compensated: 3, barred: 4, refused: 7 };
export const WHERE_KEY = "where xid = ? and branch = ?";

const INSERT = "insert into assent_branch (xid, branch, state, token) values (?, ?, ?, ?)";
// The commit must be durable, because the cluster does not repeat a call that has succeeded.
const PUT_POSTGRESQL = `${INSERT} on conflict (xid, branch) do update set calls = assent_branch.calls + 1
  returning state, token, calls,
  case current_setting('synchronous_commit') when 'off' then set_config('synchronous_commit', 'on', true) end`;
const PUT_MYSQL = `${INSERT} on duplicate key update calls = calls + 1`;

export interface RowKey {
  xid: string;
  branch: string;
}

/** A database transaction, with the statements on its guard rows. */
export class Local<Tx> {
  /** Of a step or callback. */
  step?: { key: RowKey; role: "step" | "confirm" | "cancel" };
  /** What the outbox does around the commit. */
  beforeCommit: (() => Promise<unknown>)[] = [];
  afterCommit?: () => void;
  isOpen = true;

  private constructor(
    readonly isPostgresql: boolean,
    readonly pool: "callers" | "steps",
    private readonly connection: Connection<Tx>,
  ) {}

  static async begin<Tx>(database: Database<Tx>, pool: "callers" | "steps"): Promise<Local<Tx>> {
    return new Local(database.dialect === "postgresql", pool, await database.begin(pool));
  }

  /**
   * Runs `work` in the pool for steps, and commits unless it throws. The work is outside any global transaction, so
   * it never waits for a second connection of that pool.
   */
  static async run<Tx, T>(database: Database<Tx>, work: (local: Local<Tx>) => Promise<T>): Promise<T> {
    const local = await Local.begin(database, "steps");
    try {
      const result = await runInContext({ transaction: undefined, local }, () => work(local));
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

  async query(statement: string, ...values: unknown[]): Promise<Rows> {
    if (!this.isOpen) throw new Error("the transaction has ended");
    return this.connection.query(statement, values);
  }

  async readRow(statement: string, ...values: unknown[]): Promise<Record<string, unknown> | undefined> {
    return (await this.query(statement, ...values)).rows[0];
  }

  async prepareCommit(): Promise<void> {
    for (const hook of this.beforeCommit) await hook();
  }

  async commit(): Promise<void> {
    this.isOpen = false;
    await this.connection.end("commit");
    this.afterCommit?.();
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
    if ((this.isPostgresql ? rows[0]?.calls : count) === 1) return { state: STATE.none, token: 0 };
    const row =
      rows[0] ?? (await this.readRow(`select state, token from assent_branch ${WHERE_KEY} for update`, xid, branch));
    if (!row) throw new Error("a trigger or rule diverts the rows of assent_branch");
    if (Number(row.state) < 0) {
      throw new Error(
        `the work of ${xid}, branch ${branch}, has committed before its end: ` +
          "repair the data, and then the negative state in assent_branch",
      );
    }
    return { state: Number(row.state), token: Number(row.token) };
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

  /** Gives the row a state whose negative it has had since before the work. */
  async finish({ xid, branch }: RowKey, state: number): Promise<void> {
    const statement = `update assent_branch set state = ?, update_time = now() ${WHERE_KEY} and state = ?`;
    if ((await this.query(statement, state, xid, branch, -state)).count !== 1) {
      throw new Error(`the database has rolled back the work of ${xid} before its end, as after a deadlock`);
    }
  }

  /** Makes the confirms of one transaction take turns, since the cluster may call them in parallel. */
  async lockConfirms(xid: string): Promise<void> {
    await (this.isPostgresql
      ? this.query("select pg_advisory_xact_lock(hashtext('assent confirms'), hashtext(?))", xid)
      : this.query(PUT_MYSQL, xid, "!confirms", STATE.confirmed, 0));
  }
}
