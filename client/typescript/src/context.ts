import { AsyncLocalStorage } from "node:async_hooks";
import type { IncomingHttpHeaders } from "node:http";

import type { Simulation } from "./check.js";
import type { Database } from "./database.js";
import type { Local } from "./local.js";
import type { Transaction } from "./transaction.js";

/** A transaction that the application has begun. */
export interface OwnTransaction {
  tx: unknown;
  database: Database<unknown>;
  isOpen: boolean;
}

/** What follows a chain of calls. */
export interface Context {
  /** The global transaction in which steps may run. */
  transaction?: Transaction | undefined;
  /** The database transaction that the library has begun. */
  local?: Local<unknown> | undefined;
  /** The application's own transaction, within `withOutbox()`. */
  batch?: OwnTransaction | undefined;
  /** The headers of the request or message that is being handled. */
  received?: IncomingHttpHeaders;
  /** The application has named this context, so it cannot be that of another request. */
  isExplicit?: boolean;
  /** Replaces the cluster in `checkSteps()`. */
  simulation?: Simulation<unknown>;
}

const storage = new AsyncLocalStorage<Context>();

/** The context of each request that has passed the middleware, and of each caller's transaction. */
export const contexts = new WeakMap<object, Context>();

/** Runs work without the context of the library, or any of the application, as a call of the cluster would. */
export const runDetached = AsyncLocalStorage.snapshot();

export function readContext(): Context {
  return storage.getStore() ?? {};
}

export function runInContext<T>(changes: Context, work: () => T): T {
  return storage.run({ ...readContext(), ...changes }, work);
}

/** Returns the database transaction within which the present code runs, if the library knows of one. */
export function findOpenTransaction(): OwnTransaction | undefined {
  const { local, batch } = readContext();
  return [batch, local].find((one) => one?.isOpen);
}

/** The id of the current transaction. The cluster knows it once a step has run. */
export function getXid(): string | undefined {
  return readContext().transaction?.xid;
}

/** A text that is the same in one call of a step and in its callbacks, for use as an idempotency key. */
export function getStepId(): string | undefined {
  return readContext().local?.step?.key.branch;
}

/** Holds a value that is loaded when it is first needed. A failure is not remembered. */
export class Once<T> {
  /** Once it has been loaded. */
  value: T | undefined;
  #loading: Promise<T> | undefined;

  get(load: () => Promise<T>): Promise<T> {
    return (this.#loading ??= load().then(
      (value) => (this.value = value),
      (error: unknown) => {
        this.#loading = undefined;
        throw error;
      },
    ));
  }
}
