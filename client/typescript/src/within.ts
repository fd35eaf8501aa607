import { type Context, contexts, runInContext } from "./context.js";
import type { Core } from "./core.js";
import { findLocal } from "./local.js";

/** Finds a request of Node.js, Express, Fastify or Hono, or a transaction that the library has begun. */
async function findContext<Tx>(core: Core<Tx>, owner: object): Promise<Context> {
  const { raw, env } = owner as { raw?: object; env?: { incoming?: object } };
  const request = contexts.get(owner) ?? contexts.get(raw as object) ?? contexts.get(env?.incoming as object);
  if (request) return request;
  const resolve = async (): Promise<unknown> => (await core.database.resolve?.(owner as Tx))?.watch;
  const local = findLocal(owner) ?? findLocal(await resolve().catch(() => undefined));
  if (!local)
    throw new TypeError("this is neither a request that has passed the middleware, nor a transaction of the library");
  return { transaction: local.transaction, local };
}

/** Runs `work` in the context of a request or a transaction, whatever the present context is. */
export async function runWithin<Tx, T>(core: Core<Tx>, owner: object, work: () => T): Promise<Awaited<T>> {
  const context = await findContext(core, owner);
  return await runInContext(
    { transaction: undefined, local: undefined, batch: undefined, ...context, isExplicit: true },
    work,
  );
}
