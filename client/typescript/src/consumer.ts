import type { IncomingHttpHeaders } from "node:http";

import { runCaller, type TransactionOptions } from "./caller.js";
import type { Acknowledgement } from "./client.js";
import { readContext } from "./context.js";
import type { Core } from "./core.js";
import { AssentError, hasCode, Refused, RolledBack } from "./errors.js";
import { type Outcome, readEnvelope, runAction, runCall, type StepHandlers } from "./guard.js";
import { describeFinish, Local, STATE } from "./local.js";
import { isName } from "./outbox.js";
import { readHeader, readId } from "./signature.js";
import { continueTrace } from "./trace.js";

/** The headers of a broker's message, whose values may be texts or Buffers. */
export type MessageHeaders = Record<string, unknown> | undefined;

export interface ConsumeOptions extends TransactionOptions {
  /** How long the broker may repeat a message. Its record is deleted after that time, and by default never. */
  keepSeconds?: number;
}

function normalizeHeaders(headers: MessageHeaders): IncomingHttpHeaders {
  const present = Object.entries(headers ?? {}).filter(([, value]) => value !== null && value !== undefined);
  return Object.fromEntries(present.map(([name, value]) => [name.toLowerCase(), String(value)]));
}

export async function consumeMessage<Tx>(
  core: Core<Tx>,
  consumer: string,
  given: MessageHeaders,
  work: (tx: Tx) => Promise<unknown>,
  options: ConsumeOptions,
): Promise<void> {
  const headers = normalizeHeaders(given);
  const key = { xid: readHeader(headers, "message-id") || String(headers.id ?? ""), branch: `consumer:${consumer}` };
  if (!isName(key.xid) || !isName(key.branch)) {
    throw new TypeError(
      "the message needs the header Assent-Message-Id or id, which reveals a repetition, " +
        "with at most 128 bytes; the consumer's name may have 119",
    );
  }
  const { keepSeconds } = options;
  if (keepSeconds !== undefined && !(Number.isSafeInteger(keepSeconds) && keepSeconds > 0))
    throw new RangeError("keepSeconds must be a positive integer");
  // It would wait for a connection while it holds one.
  if (readContext().local?.isOpen) throw new Error("consume() cannot run within a transaction, a step or a consumer");
  await core.table.locate();
  const consume = async (local: Local<Tx>): Promise<void> => {
    if ((await local.put(key, -STATE.done, keepSeconds)).state !== STATE.none) return;
    await local.lend(work);
    await local.prove(describeFinish(key, STATE.done));
  };
  await continueTrace(headers, () => runCaller(core, consume, options)).catch((error: unknown) => {
    throw error instanceof RolledBack ? error.cause : error;
  });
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
  const run = async (local: Local<Tx>): Promise<Outcome | undefined> =>
    runCall(local, key, headers, handlers, readEnvelope(headers, Buffer.from(body)));
  const outcome = await core.table
    .locate()
    .then(() => continueTrace(headers, () => Local.run(core, run)))
    .catch(async (failure: unknown) => {
      if (await isAwaited(core, step)) throw failure;
      core.client.settings.log(
        `assent: the ${op} of ${JSON.stringify(step.xid)} has failed, and its saga no longer waits`,
        failure,
      );
      if (op !== "action") return undefined;
      // No copy may run later, but one may have committed.
      const found = await Local.run(core, (local) => runAction(local, key, token, () => Promise.reject(new Refused())));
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
