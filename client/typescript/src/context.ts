import { AsyncLocalStorage } from "node:async_hooks";
import type { IncomingHttpHeaders } from "node:http";

import type { Simulation } from "./check.js";
import { shareValue } from "./copies.js";
import type { Local } from "./local.js";
import type { Transaction } from "./transaction.js";

/** What follows a chain of calls. */
export interface Context {
  /** The global transaction of a caller or a joined request. */
  transaction?: Transaction | undefined;
  /** The database transaction that the library has begun. */
  local?: Local<unknown> | undefined;
  /** The application's own transaction, within `withOutbox()`. */
  batch?: { isOpen: boolean } | undefined;
  /** The headers of the request or message that is being handled. */
  received?: IncomingHttpHeaders;
  /** Replaces the cluster in `checkSteps()`. */
  simulation?: Simulation<unknown>;
}

const storage = shareValue("context", () => new AsyncLocalStorage<Context>());

/** The context of each request that has passed the middleware, and of the `tx` and the watch of each `Local`. */
export const contexts = shareValue("contexts", () => new WeakMap<object, Context>());

/** Finds the context of a request of Node.js, Express, Fastify or Hono, or of a transaction of the library. */
export function findContext(owner: unknown): Context | undefined {
  const found = contexts.get(owner as object);
  if (found) return found;
  const { raw, env } = Object(owner) as { raw?: object; env?: { incoming?: object } };
  return contexts.get(raw as object) ?? contexts.get(env?.incoming as object);
}

/** Runs work without the context of the library, or any of the application, as a call of the cluster would. */
export const runDetached = AsyncLocalStorage.snapshot();

export function readContext(): Context {
  return storage.getStore() ?? {};
}

export function runInContext<T>(changes: Context, work: () => T): T {
  return storage.run({ ...readContext(), ...changes }, work);
}

/** Whether the present code seems to run within a database transaction. That may be the one of another order. */
export function isWithinTransaction(): boolean {
  const { local, batch } = readContext();
  return [batch, local].some((one) => one?.isOpen);
}

/**
 * The id of the transaction of a `tx` or a request, or else of the asynchronous context. The cluster knows it once a
 * step has run.
 */
export function getXid(txOrRequest?: object): string | undefined {
  return (findContext(txOrRequest) ?? readContext()).transaction?.xid;
}

/**
 * A text that is the same in one call of a step and in its callbacks, for use as an idempotency key. Give it the step's
 * `tx` in the callback of a pool or a shared queue, which may run in the asynchronous context of another step.
 */
export function getStepId(tx?: object): string | undefined {
  return (findContext(tx) ?? readContext()).local?.step?.key.branch;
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
