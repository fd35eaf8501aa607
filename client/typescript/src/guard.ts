// The guard of a saga's step or a message, which a broker or an HTTP call has delivered.
import type { IncomingHttpHeaders } from "node:http";

import type { Acknowledgement, Fields } from "./client.js";
import { Refused } from "./errors.js";
import { describeFinish, type Local, type RowKey, STATE } from "./local.js";
import { readHeader } from "./signature.js";
import { type Callback, copyResult } from "./step.js";

export interface StepHandlers<Tx, A, R> {
  /** It declines by throwing `Refused`. The `results` are those that the step's `useResults` names. */
  action: (tx: Tx, payload: A, results: Fields) => Promise<R>;
  compensate: Callback<Tx, A, R>;
}

export type Outcome = Pick<Acknowledgement, "outcome" | "result" | "error" | "token">;

/** What a call carries. A step that only waits has its acknowledged `result` here. */
export interface Envelope {
  payload: unknown;
  payloadBase64?: string;
  result?: unknown;
  results?: Fields;
}

/** The action has succeeded, but its row is lost. */
export class LostRow extends Error {}

/** Returns nothing if the action is too late. Without `recordsRefusal`, it throws a refusal. */
export async function runAction<Tx>(
  local: Local<Tx>,
  key: RowKey,
  token: number,
  action: (tx: Tx) => Promise<unknown>,
  recordsRefusal = true,
): Promise<Outcome | undefined> {
  const found = await local.put(key, -STATE.done, token);
  if (found.state === STATE.done) return { outcome: "success", result: await local.readResult(key) };
  if (found.state === STATE.refused && found.token >= token)
    return { outcome: "failure", error: "the action was refused", token: found.token };
  if (found.state === STATE.refused) await local.set(key, -STATE.done, token);
  else if (found.state !== STATE.none) return undefined;
  if (recordsRefusal) await local.query("savepoint assent_guard");
  local.watch.hasSavepoint = recordsRefusal;
  try {
    const result = copyResult(await local.lend(action));
    local.proof = describeFinish(key, STATE.done, JSON.stringify(result));
    return { outcome: "success", result };
  } catch (error) {
    if (!(error instanceof Refused && recordsRefusal)) throw error;
    await local.query("rollback to savepoint assent_guard");
    [local.beforeCommit, local.afterCommit] = [[], []];
    await local.set(key, STATE.refused, token); // the row keeps a delayed copy from succeeding
    return { outcome: "failure", error: error.message.slice(0, 250) };
  }
}

/** Returns nothing if a later decision has overtaken the call. */
async function runCompensation<Tx>(
  local: Local<Tx>,
  key: RowKey,
  token: number,
  hasSucceeded: boolean,
  compensate: (tx: Tx, result: unknown) => Promise<unknown>,
): Promise<Outcome | undefined> {
  const found = await local.put(key, STATE.barred, token);
  if (found.state === STATE.none && hasSucceeded)
    throw new LostRow("the action has succeeded, but this database lacks its guard row");
  if (token > 0 && found.token > token) return undefined;
  if (found.state === STATE.refused) await local.set(key, STATE.barred, token);
  if (found.state === STATE.done) {
    await local.set(key, -STATE.compensated, token);
    const result = await local.readResult(key);
    await local.lend((tx) => compensate(tx, result));
    local.proof = describeFinish(key, STATE.compensated);
  }
  return { outcome: "success" };
}

/** Relies on the header, because a payload may have the members of an envelope. */
export function readEnvelope(headers: IncomingHttpHeaders, body: Buffer, isJson = true): Envelope {
  const parse = (): unknown => JSON.parse(body.toString() || "null"); // a tombstone has no body
  if (readHeader(headers, "body") !== "envelope") return { payload: isJson ? parse() : body };
  const envelope = parse() as Envelope;
  if (envelope.payloadBase64 !== undefined) envelope.payload = Buffer.from(envelope.payloadBase64, "base64");
  return envelope;
}

/** Runs the action or the compensation that the headers name. */
export function runCall<Tx, A, R>(
  local: Local<Tx>,
  key: RowKey,
  headers: IncomingHttpHeaders,
  handlers: StepHandlers<Tx, A, R>,
  envelope: Envelope,
): Promise<Outcome | undefined> {
  const [token, argument] = [Number(readHeader(headers, "token")), envelope.payload as A];
  // The repetition of a message has the same token, so its refusal must not be final.
  if (readHeader(headers, "op") === "action")
    return runAction(
      local,
      key,
      token,
      (tx) => handlers.action(tx, argument, envelope.results ?? {}),
      readHeader(headers, "mode") !== "MESSAGE",
    );
  const compensate = async (tx: Tx, result: unknown): Promise<void> => {
    await handlers.compensate(tx, { argument, result: result as R, hasCommitted: true });
  };
  // This is the only call of a step that has waited for an acknowledgement, so its row is that of an action.
  if (readHeader(headers, "acknowledged") === "true")
    return runAction(local, key, token, (tx) => compensate(tx, envelope.result), false);
  return runCompensation(local, key, token, readHeader(headers, "action") === "SUCCESS", compensate);
}
