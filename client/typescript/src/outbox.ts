import type { Plan } from "./client.js";
import { setTimeout, sleep } from "./clock.js";
import { readContext, runInContext } from "./context.js";
import type { Core } from "./core.js";
import { type Query, readText } from "./database.js";
import { AssentError, describe, hasCode, readErrorNumber } from "./errors.js";
import { findLocal, type Local } from "./local.js";
import { chooseParent, NO_PARENT } from "./markers.js";
import { deriveSenderKey, drawId, signPlan } from "./signature.js";
import { collectTrace } from "./trace.js";

const CREATE_TIMEOUT_MS = 2000;
const NOTIFY_PAUSE_MS = 200;
const COMMIT_DELAY_MS = 20;
/** The table is newer than the transaction's snapshot. A strict session gets InnoDB's own number. */
const NEWER_TABLE_ERRORS = [1412, 159];
/** How the cluster identifies a registered database. */
const LOCATION = {
  postgresql: `select concat(system_identifier, ':', oid) as location
    from pg_catalog.pg_control_system(), pg_catalog.pg_database where datname = current_database()`,
  mysql: "select sha2(concat_ws(' ', hex(@@hostname), @@port, hex(@@datadir), hex(database())), 256) as location",
};
/**
 * MariaDB refuses to update a row that has changed since the transaction's snapshot, which a plain read would take.
 * Earlier versions of MySQL grant no such lock with SELECT alone.
 */
const NO_SNAPSHOT = "/*M! lock in share mode */ /*!80022 for share */";

export interface SendOptions {
  /** Messages with one key, of up to 128 bytes, are delivered in the order of their commits. */
  key?: string;
  headers?: Record<string, string>;
  delayMs?: number;
  /** Delivers the message of a step or a compensation after its own commit, whatever the global transaction does. */
  independent?: boolean;
  /**
   * Declares that a compensation's message only revokes those of its step, so it is discarded with them. That goes
   * without saying if both have the same URL. Any other message is parked for an operator in that case.
   */
  revocation?: boolean;
}

export interface OutboxTable {
  table: string;
  xidPrefix: string;
  location?: string;
}

export interface Message {
  url: string;
  key: string | undefined;
  text: string | null;
  bytes: Buffer | null;
  headers: string;
  delayMs: number | undefined;
}

/** Outside a transaction, PostgreSQL refuses the savepoint, and MySQL its release. */
async function checkOpen(query: Query): Promise<void> {
  try {
    await query("savepoint assent_send");
    await query("release savepoint assent_send");
  } catch (cause) {
    throw new Error(`send() needs an open transaction: ${describe(cause)}`, { cause });
  }
}

/** Whether the text fits a key, an xid or a branch. */
export function isName(text: string): boolean {
  return /^[^\p{Cc}\p{Cs}]+$/u.test(text) && Buffer.byteLength(text) <= 128;
}

export class Outbox<Tx> {
  #isNotifying = false;

  /** The application's transactions that are within `runBatch()`. */
  readonly #batches = new WeakMap<object, { add(message: Message): Promise<string> }>();

  constructor(private readonly core: Core<Tx>) {}

  get #isPostgresql(): boolean {
    return this.core.database.dialect === "postgresql";
  }

  #post(verb: string): Promise<OutboxTable> {
    const path = `/resource/${encodeURIComponent(this.core.client.settings.resource)}/outbox/${verb}`;
    return this.core.client.request("POST", path, {}, { timeoutMs: CREATE_TIMEOUT_MS });
  }

  /**
   * The database's own record lets the application start while the cluster is down, and reveals a wrong database. It is
   * read on the sender's connection, because a second one may never come.
   */
  async #findTable(query: Query): Promise<OutboxTable> {
    const { resource, namespace } = this.core.client.settings;
    if (!resource) throw new TypeError("the outbox needs the setting resource, the registered name of the database");
    const created = await this.#post("create").catch((error: unknown) => {
      if (error instanceof AssentError && error.isFinal && error.code !== "NAMESPACE_MOVED") throw error;
    });
    const isAtLocation = async (): Promise<boolean> =>
      !!created?.location &&
      readText((await query(LOCATION[this.core.database.dialect])).rows[0]?.location) === created.location;
    // The record may be newer than the sender's snapshot. MariaDB then refuses to read it, and PostgreSQL hides it.
    if (!this.#isPostgresql && created && (await isAtLocation())) return created;
    const statement = "select table_name, xid_prefix from assent_outboxes where namespace = ?";
    const [row] = (await query(this.#isPostgresql ? statement : `${statement} ${NO_SNAPSHOT}`, [namespace])).rows;
    const found = row && { table: readText(row.table_name), xidPrefix: readText(row.xid_prefix) };
    if (found && (!created || created.xidPrefix === found.xidPrefix)) return found;
    if (created && (await isAtLocation())) return created;
    throw new Error(`this database has no outbox of the resource ${resource}`);
  }

  /** For a commit that is probably about to happen. */
  #announceSoon(messages: Message[]): void {
    const record = this.core.chooseRecorder();
    if (record) return messages.forEach((message) => record(message));
    setTimeout(() => this.core.stop.signal.aborted || this.#notifyLeader(), COMMIT_DELAY_MS).unref();
  }

  /** Only shortens the delay, because the leader also polls. */
  #notifyLeader(): void {
    if (this.#isNotifying) return;
    this.#isNotifying = true;
    const notification = this.#post("notify")
      .catch((error: unknown) => (hasCode(error, "NOT_FOUND") ? this.#post("create") : undefined)) // lost in a restore
      .catch((error: unknown) =>
        this.core.client.settings.log("assent: the messages of the outbox may not be delivered", error),
      );
    void this.core
      .trackReport(notification)
      .then(() => sleep(NOTIFY_PAUSE_MS, undefined, { ref: false }))
      .then(() => (this.#isNotifying = false));
  }

  /**
   * Returns the row's xid, or undefined if a compensation's message is discarded. A failure of `buildPayload` counts as
   * one of the send.
   */
  async send(tx: Tx, url: string, buildPayload: () => unknown, options: SendOptions): Promise<string | undefined> {
    let message: Message;
    try {
      message = this.encode(url, buildPayload(), options);
    } catch (error) {
      const { watch } = findLocal(tx) ?? {};
      if (watch) watch.refusal ??= error as Error; // nobody may be waiting for this send
      throw error;
    }
    const batch = this.#batches.get(tx as object);
    if (batch) return batch.add(message);
    const local = findLocal(tx);
    if (local) return this.#sendWithin(local, message, options);
    const resolution = this.#resolve(tx);
    const sending = resolution.then(({ query, watch }) => {
      const outermost = findLocal(watch);
      return outermost ? this.#sendWithin(outermost, message, options) : this.#sendAlone(query, message);
    });
    // The function may return while its nested transaction is being resolved, so its commit waits for that too.
    const present = readContext().local;
    if (present?.watch.isLent) void present.enqueue(() => resolution.catch(() => undefined));
    return sending;
  }

  encode(url: string, payload: unknown, { key, delayMs, headers, independent, revocation }: SendOptions): Message {
    if (independent && revocation) throw new TypeError("a message cannot be both independent and a revocation");
    if (key !== undefined && !isName(key))
      throw new RangeError("the key of a message needs 1 to 128 bytes without control characters");
    const bytes = payload instanceof Uint8Array ? Buffer.from(payload) : null;
    const text = bytes || (payload === null && key !== undefined) ? null : JSON.stringify(payload ?? null);
    const trace = collectTrace(this.core.client.settings.injectTrace);
    return { url, key, text, bytes, delayMs, headers: JSON.stringify({ ...trace, ...headers }) };
  }

  async #resolve(tx: Tx): Promise<{ query: Query; watch?: unknown }> {
    if (!this.core.database.resolve)
      throw new TypeError("with this adapter, send() needs a transaction that the library has begun");
    return this.core.database.resolve(tx);
  }

  /** Returns the row's xid. */
  async #insert(query: Query, message: Message, parent = NO_PARENT): Promise<string> {
    if (this.core.chooseRecorder()) return drawId("recorded-");
    const { url, key, bytes, headers, delayMs } = message;
    const { table, xidPrefix } = (this.core.outboxTable ??= await this.#findTable(query));
    const [xid, { keys }] = [drawId(xidPrefix, 12), this.core.client.settings];
    const text =
      url === "saga:" ? JSON.stringify(signPlan(keys, xid, JSON.parse(message.text ?? "") as Plan)) : message.text;
    const signingKey = keys[0] && /^(https?|topic):/i.test(url) ? deriveSenderKey(keys[0], xid) : undefined;
    const options = delayMs || signingKey ? JSON.stringify({ delayMs: delayMs || undefined, signingKey }) : null;
    const insert = `insert into ${table} (xid, url, ordering_key, payload, payload_bytes, headers, options, parent, parent_branch)
      values (?, ?, ?, ?, ?, ?, ?, ?, ?)`;
    await query(insert, [xid, url, key ?? null, text, bytes, headers, options, ...parent]).catch((error: unknown) => {
      this.core.outboxTable = undefined; // it may have been dropped
      throw error;
    });
    return xid;
  }

  /** Returns what gives a row its position just before the commit. PostgreSQL has a deferred trigger for that. */
  #planPosition(query: Query, { key }: Message, xid: string): (() => Promise<unknown>)[] {
    if (key === undefined || this.#isPostgresql || this.core.chooseRecorder()) return [];
    const insert = `insert into ${this.core.outboxTable?.table}`;
    const stamp = `${insert} (xid, url) values (?, 'void:') on duplicate key update position = values(position)`;
    const leaveToLeader = (error: unknown): Promise<unknown> => {
      if (!NEWER_TABLE_ERRORS.includes(readErrorNumber(error))) throw error;
      return query(`${insert} (ordering_key, url) values (?, 'void:')`, [xid]);
    };
    return [(): Promise<unknown> => query(stamp, [xid]).catch(leaveToLeader)];
  }

  /** Sends in a transaction that the library has begun. */
  #sendWithin(local: Local<unknown>, message: Message, options: SendOptions): Promise<string | undefined> {
    const query: Query = (statement, values = []) => local.query(statement, ...values);
    return local.enqueue(async () => {
      if (local.step?.role === "step" && message.url.startsWith("process:"))
        throw new Error("a step cannot start, signal or cancel a process, because its rollback could not undo that");
      const parent = options.independent ? NO_PARENT : await chooseParent(local, message, options.revocation);
      if (!parent) return undefined;
      const xid = await this.#insert(query, message, parent);
      local.beforeCommit.push(...this.#planPosition(query, message, xid));
      const record = this.core.chooseRecorder();
      local.afterCommit.push(() => (record ? record(message) : this.#notifyLeader()));
      return xid;
    });
  }

  /** Sends in a transaction of the application, whose commit the library does not see. */
  async #sendAlone(query: Query, message: Message): Promise<string> {
    if (message.key !== undefined && !this.#isPostgresql)
      throw new TypeError(
        "on MariaDB and MySQL, a process or a message with a key needs withOutbox() in your own transaction",
      );
    await checkOpen(query);
    const xid = await this.#insert(query, message);
    this.#announceSoon([message]);
    return xid;
  }

  /** Runs the body of a transaction of the application, and then does what the library does before its own commits. */
  async runBatch<T>(tx: Tx, work: () => Promise<T>): Promise<T> {
    if (findLocal(tx) || this.#batches.has(tx as object)) return work();
    const { query, watch } = await this.#resolve(tx);
    if (findLocal(watch)) return work();
    await checkOpen(query);
    const positions: (() => Promise<unknown>)[] = [];
    const messages: Message[] = [];
    let last = Promise.resolve("");
    const add = (message: Message): Promise<string> =>
      (last = last.then(async () => {
        const xid = await this.#insert(query, message);
        messages.push(message);
        positions.push(...this.#planPosition(query, message, xid));
        return xid;
      }));
    this.#batches.set(tx as object, { add });
    const batch = { isOpen: true };
    try {
      const result = await runInContext({ batch }, work);
      if (await last) this.#announceSoon(messages);
      for (const takePosition of positions) await takePosition();
      return result;
    } finally {
      batch.isOpen = false;
      this.#batches.delete(tx as object);
      await last.catch(() => undefined); // no insert may follow the application's rollback
    }
  }
}
