// Finds the transaction that a step or a request joins. The asynchronous context cannot tell, because the callback of a
// pool or a shared queue may run in that of another order.
import { type Context, findContext, readContext, runInContext } from "./context.js";
import type { Database } from "./database.js";
import type { Transaction } from "./transaction.js";

/** Finds the context of the transaction around a nested transaction or a view of an ORM. */
function resolveContext<Tx>(database: Database<Tx>, tx: Tx): Promise<Context | undefined> {
  const resolution = Promise.try(() => database.resolve?.(tx)).then(
    (found) => findContext(found?.watch),
    () => undefined,
  );
  // A function that does not await its step must not commit before that step has begun.
  const present = readContext().local;
  if (present?.watch.isLent) void present.enqueue(() => resolution);
  return resolution;
}

/** Runs `work` for a request that has passed the middleware, or for a transaction that the library has begun. */
export async function runForOwner<Tx, T>(
  database: Database<Tx>,
  owner: unknown,
  what: string,
  work: (transaction: Transaction | undefined) => Promise<T>,
): Promise<T> {
  const isObject = Object(owner) === owner;
  const context = findContext(owner) ?? (isObject ? await resolveContext(database, owner as Tx) : undefined);
  if (!context) {
    throw new TypeError(
      `${what} needs its caller's tx, or the request that has passed the middleware, as its last argument`,
    );
  }
  return runInContext({ local: undefined, batch: undefined, ...context }, () => work(context.transaction));
}
