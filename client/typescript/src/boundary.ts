// How an adapter begins and ends a transaction, and reports what became of that.
import { performance } from "./clock.js";
import { shareClass } from "./copies.js";
import { type Dialect, type Query, readText } from "./database.js";
import { describe } from "./errors.js";

const MAX_STALE_CONNECTIONS = 32;
const MAX_STALE_MS = 5000;

/** A commit has failed with `cause`, and the adapter knows what became of the work. Any other error leaves that open. */
export class CommitFailed extends Error {
  static {
    shareClass(this, "CommitFailed");
  }

  override name = "CommitFailed";

  constructor(
    cause: unknown,
    /** The database has committed, and only a later hook has failed. Otherwise it has certainly not committed. */
    readonly hasCommitted: boolean,
  ) {
    super(describe(cause), { cause });
  }
}

/** The pool's connection was broken before its transaction began, so another one may be tried. */
export class StaleConnection extends Error {
  constructor(cause: unknown) {
    super(describe(cause), { cause });
  }
}

/** Returns whether the connection still works. */
export function tryRollback(query: Query): Promise<boolean> {
  return query("rollback").then(
    () => true,
    () => false,
  );
}

/** Rolls back after a failure of a transaction's first statements, and returns the error to throw. */
export async function explainBegin(error: unknown, query: Query): Promise<unknown> {
  return (await tryRollback(query)) ? error : new StaleConnection(error);
}

/**
 * Rolls back after a failure of the COMMIT statement itself, and returns the error to throw. The commit is refused if
 * the server has responded to it with an error, and has kept the session. A timeout in the driver proves nothing.
 * MariaDB and MySQL can fail after their commit too, so their response must say that they have rolled back.
 */
export async function explainCommit(error: unknown, query: Query): Promise<unknown> {
  const { severity, sqlState } = Object(error) as { severity?: string; sqlState?: string };
  const isRefusal = severity !== undefined || sqlState?.startsWith("40");
  return (await tryRollback(query)) && isRefusal ? new CommitFailed(error, false) : error;
}

/** Repeats `begin` while it meets stale connections, each of which then leaves its pool. */
export async function skipStaleConnections<T>(begin: () => Promise<T>): Promise<T> {
  const deadline = performance.now() + MAX_STALE_MS;
  for (let attempts = 1; ; attempts++) {
    try {
      return await begin();
    } catch (error) {
      if (!(error instanceof StaleConnection)) throw error;
      if (attempts > MAX_STALE_CONNECTIONS || (attempts > 1 && performance.now() > deadline)) throw error.cause;
    }
  }
}

/**
 * Keeps the statements after a deadlock from committing by themselves. Returns whether it has changed the session,
 * which then needs `RESUME_AUTOCOMMIT`.
 */
export async function suspendAutocommit(dialect: Dialect, query: Query): Promise<boolean> {
  if (dialect !== "mysql") return false;
  const [row] = (await query("select concat(@@autocommit + 0) as autocommit")).rows;
  if (readText(row?.autocommit) === "0") return false;
  await query("set autocommit = 0");
  return true;
}

/** This commits an open transaction. */
export const RESUME_AUTOCOMMIT = "set autocommit = 1";
