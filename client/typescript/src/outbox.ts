import { setTimeout as sleep } from "node:timers/promises";

import { readContext } from "./context.js";
import type { Core } from "./core.js";
import { AssentError, hasCode } from "./errors.js";
import { Local, STATE } from "./local.js";
import { drawId } from "./signature.js";

const CREATE_TIMEOUT_MS = 2000;
const NOTIFY_PAUSE_MS = 200;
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
}

interface Table {
  table: string;
  xidPrefix: string;
}

/** Whether the text fits a key, an xid or a branch. */
export function isName(text: string): boolean {
  return /^\P{Cc}+$/u.test(text) && Buffer.byteLength(text) <= 128;
}

export class Outbox<Tx> {
  /** No sender waits for another to find it, because that one may need the connection of the first. */
  #table: Table | undefined;
  #isNotifying = false;

  constructor(private readonly core: Core<Tx>) {}

  #post(verb: string): Promise<Table> {
    const path = `/resource/${encodeURIComponent(this.core.client.settings.resource)}/outbox/${verb}`;
    return this.core.client.request("POST", path, {}, { timeoutMs: CREATE_TIMEOUT_MS });
  }

  /** The database's own record lets the application start while the cluster is down, and reveals a wrong database. */
  async #findTable(local: Local<unknown>): Promise<Table> {
    const { resource, namespace } = this.core.client.settings;
    if (!resource) throw new TypeError("the outbox needs the setting resource, the registered name of the database");
    const created = await this.#post("create").catch((error: unknown) => {
      if (error instanceof AssentError && error.isFinal && error.code !== "NAMESPACE_MOVED") throw error;
    });
    const query = "select table_name, xid_prefix from assent_outboxes where namespace = ?";
    const read = (reader: Local<unknown>): ReturnType<typeof local.readRow> =>
      reader.readRow(reader.isPostgresql ? query : `${query} ${NO_SNAPSHOT}`, namespace);
    // The sender's snapshot may be older than the table. Only a caller may wait for a second connection, however.
    const row = await (local.pool === "steps" ? read(local) : Local.run(this.core.database, read));
    if (!row || (created && created.xidPrefix !== row.xid_prefix)) {
      throw new Error(`this database has no outbox of the resource ${resource}, or that is newer than the transaction`);
    }
    return { table: String(row.table_name), xidPrefix: String(row.xid_prefix) };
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
    this.core.runInBackground(notification);
    void notification
      .then(() => sleep(NOTIFY_PAUSE_MS, undefined, { ref: false }))
      .then(() => (this.#isNotifying = false));
  }

  /** Returns the row's xid, or undefined if a compensation's message is discarded. */
  async send(tx: Tx, url: string, payload: unknown, options: SendOptions): Promise<string | undefined> {
    const { local } = readContext();
    const { key, delayMs } = options;
    if (!local || local.tx !== tx)
      throw new TypeError("send() needs the transaction of transaction(), a step, a callback or a consumer");
    if (key !== undefined && !isName(key))
      throw new RangeError("the key of a message needs 1 to 128 bytes without control characters");
    const bytes = payload instanceof Uint8Array ? Buffer.from(payload) : null;
    const text = bytes || (payload === null && key !== undefined) ? null : JSON.stringify(payload ?? null);
    const headers: Record<string, string> = {};
    this.core.client.settings.injectTrace(headers);
    const columns = [JSON.stringify({ ...headers, ...options.headers }), delayMs ? JSON.stringify({ delayMs }) : null];
    const step = options.independent ? undefined : local.step;
    const marker = step && { xid: step.key.xid, branch: `${step.key.branch}!sent` };
    let parent: (string | null)[] = [null, null];
    if (marker && step.role === "step") {
      await local.put(marker, STATE.confirmed);
      parent = [step.key.xid, step.key.branch];
    } else if (
      marker &&
      step.role === "cancel" &&
      // A plain read would take the snapshot, and a locking read of a missing row would block other branches.
      (await local.put(marker, STATE.barred)).state === STATE.confirmed
    ) {
      if (key === undefined) return undefined;
      parent = [step.key.xid, `!undo:${step.key.branch}`]; // the leader may discard it with the row of the step
    }
    const { table, xidPrefix } = (this.#table ??= await this.#findTable(local));
    const xid = drawId(xidPrefix, 12);
    const insert = `insert into ${table} (xid, url, ordering_key, payload, payload_bytes, headers, options, parent, parent_branch)
      values (?, ?, ?, ?, ?, ?, ?, ?, ?)`;
    await local.query(insert, xid, url, key ?? null, text, bytes, ...columns, ...parent).catch((error: unknown) => {
      this.#table = undefined; // it may have been dropped
      throw error;
    });
    if (key !== undefined && !local.isPostgresql) {
      // PostgreSQL has a deferred trigger for the position
      const position = `insert into ${table} (xid, url) values (?, 'void:') on duplicate key update position = values(position)`;
      local.beforeCommit.push(() => local.query(position, xid));
    }
    local.afterCommit = (): void => this.#notifyLeader();
    return xid;
  }
}
