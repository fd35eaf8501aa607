import type { IncomingHttpHeaders } from "node:http";

import { readId } from "./callback.js";
import type { Acknowledgement } from "./client.js";
import type { Core } from "./core.js";
import { AssentError, hasCode, Refused } from "./errors.js";
import { Local, type RowKey, STATE, WHERE_KEY } from "./local.js";
import { isName } from "./outbox.js";
import { readHeader } from "./signature.js";
import { type Callback, copyResult } from "./step.js";

/** The headers of a broker's message, whose values may be texts or Buffers. */
export type MessageHeaders = Record<string, unknown> | undefined;

export interface StepHandlers<Tx, A, R> {
  /** It declines by throwing `Refused`. */
  action: (tx: Tx, payload: A) => Promise<R>;
  compensate: Callback<Tx, A, R>;
}

type Outcome = Pick<Acknowledgement, "outcome" | "result" | "error" | "token">;

function normalizeHeaders(headers: MessageHeaders): IncomingHttpHeaders {
  const present = Object.entries(headers ?? {}).filter(([, value]) => value !== null && value !== undefined);
  return Object.fromEntries(present.map(([name, value]) => [name.toLowerCase(), String(value)]));
}

export async function consumeMessage<Tx>(
  core: Core<Tx>,
  consumer: string,
  given: MessageHeaders,
  work: (tx: Tx) => Promise<unknown>,
): Promise<void> {
  const headers = normalizeHeaders(given);
  const key = { xid: readHeader(headers, "message-id") || String(headers.id ?? ""), branch: `consumer:${consumer}` };
  if (!isName(key.xid) || !isName(key.branch)) {
    throw new TypeError(
      "the message needs the header Assent-Message-Id or id, which reveals a repetition, " +
        "with at most 128 bytes; the consumer's name may have 119",
    );
  }
  await core.table.locate();
  await Local.run(core.database, async (local) => {
    if ((await local.put(key, -STATE.done)).state !== STATE.none) return;
    await work(local.tx);
    await local.finish(key, STATE.done);
  });
}

async function readResult(local: Local<unknown>, key: RowKey): Promise<unknown> {
  const text = (await local.readRow(`select result from assent_branch ${WHERE_KEY}`, key.xid, key.branch))?.result;
  return typeof text === "string" ? JSON.parse(text) : undefined;
}

/** Returns nothing if the action is too late. */
async function runAction<Tx>(
  local: Local<Tx>,
  key: RowKey,
  token: number,
  action: () => Promise<unknown>,
): Promise<Outcome | undefined> {
  const found = await local.put(key, -STATE.done, token);
  if (found.state === STATE.done) return { outcome: "success", result: await readResult(local, key) };
  if (found.state === STATE.refused && found.token >= token)
    return { outcome: "failure", error: "the action was refused", token: found.token };
  if (found.state === STATE.refused) await local.set(key, -STATE.done, token);
  else if (found.state !== STATE.none) return undefined;
  await local.query("savepoint assent_guard");
  try {
    const result = copyResult(await action());
    if (result !== undefined)
      await local.query(
        `update assent_branch set result = ? ${WHERE_KEY}`,
        JSON.stringify(result),
        key.xid,
        key.branch,
      );
    await local.finish(key, STATE.done);
    return { outcome: "success", result };
  } catch (error) {
    if (!(error instanceof Refused)) throw error;
    await local.query("rollback to savepoint assent_guard");
    local.beforeCommit = [];
    await local.set(key, STATE.refused, token); // the row keeps a delayed copy from succeeding
    return { outcome: "failure", error: error.message.slice(0, 250) };
  }
}

/** Runs the only call of a step that has waited for an acknowledgement. Its row is that of an action. */
async function compensateWait<Tx>(
  local: Local<Tx>,
  key: RowKey,
  token: number,
  compensate: () => Promise<unknown>,
): Promise<Outcome> {
  if ((await local.put(key, -STATE.done, token)).state === STATE.none) {
    await compensate();
    await local.finish(key, STATE.done);
  }
  return { outcome: "success" };
}

async function runCompensation<Tx>(
  local: Local<Tx>,
  key: RowKey,
  token: number,
  hasSucceeded: boolean,
  compensate: (result: unknown) => Promise<unknown>,
): Promise<Outcome> {
  const { state } = await local.put(key, STATE.barred, token);
  if (state === STATE.none && hasSucceeded)
    throw new Error("the action has succeeded, but this database lacks its guard row");
  if (state === STATE.refused) await local.set(key, STATE.barred, token);
  if (state === STATE.done) {
    await local.set(key, -STATE.compensated, token);
    await compensate(await readResult(local, key));
    await local.finish(key, STATE.compensated);
  }
  return { outcome: "success" };
}

/** Reports a failure, without its text, which may have business data. False if nothing waits for the message. */
function isAwaited<Tx>(core: Core<Tx>, step: Omit<Acknowledgement, "outcome">): Promise<boolean> {
  return core.client
    .acknowledge({ ...step, outcome: "error", error: "the effect has failed; see the consumer's log" })
    .then(
      () => true,
      (error: unknown) => !hasCode(error, "CONFLICT", "TXN_DECIDED", "TXN_NOT_FOUND"),
    );
}

export async function handleStep<Tx, A, R>(
  core: Core<Tx>,
  given: MessageHeaders,
  body: string | Uint8Array,
  handlers: StepHandlers<Tx, A, R>,
): Promise<void> {
  const headers = normalizeHeaders(given);
  const [op, form, token] = [
    readHeader(headers, "op"),
    readHeader(headers, "body"),
    Number(readHeader(headers, "token")),
  ];
  const step = {
    xid: readId(headers, "xid"),
    branch: readId(headers, "branch"),
    op,
    token,
    incarnation: readHeader(headers, "incarnation"),
  };
  const key = { xid: readHeader(headers, "guard-key"), branch: step.branch };
  if (!token || !key.xid || !["action", "compensate"].includes(op) || !["payload", "envelope"].includes(form)) {
    throw new TypeError("the message is no step of a saga: it lacks Assent-Op, -Body, -Token or -Guard-Key");
  }
  if (readId(headers, "namespace") !== core.client.settings.namespace)
    throw new TypeError("the step is of another namespace");
  const run = async (local: Local<Tx>): Promise<Outcome | undefined> => {
    const parsed: unknown = JSON.parse(Buffer.from(body).toString() || "null");
    const argument = (form === "envelope" ? (parsed as { payload: unknown }).payload : parsed) as A;
    if (op === "action") return runAction(local, key, token, () => handlers.action(local.tx, argument));
    const compensate = async (result: unknown): Promise<unknown> =>
      handlers.compensate(local.tx, { argument, result: result as R, hasCommitted: true });
    if (readHeader(headers, "acknowledged") === "true")
      return compensateWait(local, key, token, () => compensate((parsed as { result: unknown }).result));
    return runCompensation(local, key, token, readHeader(headers, "action") === "SUCCESS", compensate);
  };
  const outcome = await core.table
    .locate()
    .then(() => Local.run(core.database, run))
    .catch(async (failure: unknown) => {
      if (await isAwaited(core, step)) throw failure;
      core.client.settings.log(
        `assent: the ${op} of ${JSON.stringify(step.xid)} has failed, and its saga no longer waits`,
        failure,
      );
      if (op !== "action") return undefined;
      // No copy may run later, but one may have committed.
      const found = await Local.run(core.database, (local) =>
        runAction(local, key, token, () => Promise.reject(new Refused())),
      );
      return found?.outcome === "success" ? found : undefined;
    });
  if (!outcome) return;
  await core.client.acknowledge({ ...step, ...outcome }).catch((error: unknown) => {
    if (
      !(error instanceof AssentError && error.isFinal) ||
      hasCode(error, "UNAUTHENTICATED", "FORBIDDEN", "NAMESPACE_MOVED")
    )
      throw error;
    core.client.settings.log(`assent: the ${op} of ${JSON.stringify(step.xid)} is not acknowledged`, error);
  });
}
