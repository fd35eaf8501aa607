import type { IncomingHttpHeaders, IncomingMessage, ServerResponse } from "node:http";

import { suggestFixture } from "./config.js";
import type { Core } from "./core.js";
import { Refused } from "./errors.js";
import { LostRow, readEnvelope, runCall, type StepHandlers } from "./guard.js";
import { type Answer, listTargets, serveCall } from "./http.js";
import { Local, type RowKey } from "./local.js";
import { deriveSenderKey, readHeader, readId, verifyCall } from "./signature.js";

const MAX_XID_BYTES = 110;
const JSON_TYPE = /^application\/([\w.-]+\+)?json\b/i;
const CONTROL_WORDS: unknown[] = ["FAILURE", "ONGOING"];

export interface ReceiverOptions<Tx, A, R> extends Partial<StepHandlers<Tx, A, R>> {
  /** Handles a message or a saga's action. It declines by throwing `Refused`. */
  action: StepHandlers<Tx, A, R>["action"];
  /** The nodes' `branch-secret`, for senders that lack the propagation key. */
  secrets?: string[];
  /** Declares that only trusted senders can reach this path. */
  acceptsUnsigned?: boolean;
}

export type Receiver<Tx> = ReceiverOptions<Tx, unknown, unknown>;

export function declareReceiver<Tx>(core: Core<Tx>, path: string, receiver: Receiver<Tx>): void {
  if (!/^\/[^?#\s]*$/.test(path) || core.receivers.has(path))
    throw new TypeError(`the path ${path} of a receiver is taken, lacks its first slash, or has a query`);
  if (core.client.settings.keys.length === 0 && !receiver.secrets?.length && !receiver.acceptsUnsigned)
    throw new TypeError(
      `a receiver verifies signatures: set ASSENT_PROPAGATION_KEY, or give it secrets${suggestFixture()}`,
    );
  if (receiver.secrets?.some((secret) => !secret || Buffer.byteLength(secret) < 16))
    throw new TypeError("each secret of a receiver needs 16 bytes");
  core.receivers.set(path, receiver);
}

function hashFnv1a(text: string): string {
  let hash = 0xcbf29ce484222325n;
  for (const byte of Buffer.from(text)) hash = BigInt.asUintN(64, (hash ^ BigInt(byte)) * 0x100000001b3n);
  return hash.toString(16).padStart(16, "0");
}

/** An xid may recur in another namespace, or after its retention. */
export function buildKey(headers: IncomingHttpHeaders): RowKey {
  const xid = readId(headers, "xid");
  const scope = readHeader(headers, "incarnation") || `@${hashFnv1a(`${readId(headers, "namespace")}\x1f${xid}`)}`;
  const { read } = new TextEncoder().encodeInto(xid, new Uint8Array(MAX_XID_BYTES));
  return { xid: `${xid.slice(0, read)}\x1f${scope}`, branch: readId(headers, "branch") };
}

function completeHandlers<Tx>({ action, compensate }: Receiver<Tx>): StepHandlers<Tx, unknown, unknown> {
  return {
    async action(tx, payload, results): Promise<unknown> {
      const result = await action(tx, payload, results);
      const members = Object(result) as { result?: unknown; dtm_result?: unknown };
      if ([result, members.result, members.dtm_result].some((word) => CONTROL_WORDS.includes(word)))
        throw new TypeError("the cluster would not take this result for a success: throw Refused to decline");
      return result;
    },
    compensate: compensate ?? ((): Promise<never> => Promise.reject(new Error("the receiver has no compensate"))),
  };
}

/** Never rejects. */
export function serveReceiver<Tx>(
  core: Core<Tx>,
  receiver: Receiver<Tx>,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const { headers } = request;
  const { url, keys } = core.client.settings;
  return serveCall(core, "a receiver", request, response, async (body): Promise<Answer> => {
    const [targets, xid] = [listTargets(url, request), readId(headers, "xid")];
    const senderKeys = keys.map((key) => deriveSenderKey(key, xid));
    const isTrusted =
      receiver.acceptsUnsigned ||
      verifyCall("sender-signature", senderKeys, targets, headers, body, !core.hasFixture) ||
      verifyCall("signature", receiver.secrets ?? [], targets, headers, body, !core.hasFixture);
    if (!isTrusted) return [401, "the call is not signed with ASSENT_PROPAGATION_KEY or a secret of this receiver"];
    const [key, op] = [buildKey(headers), readHeader(headers, "op")];
    if (!xid || !key.branch || !["action", "compensate"].includes(op) || !/^\d*$/.test(readHeader(headers, "token")))
      return [400, "the call is neither a message nor a step of a saga"];
    if (!["payload", "binary", "envelope"].includes(readHeader(headers, "body")))
      return [400, "the call's Assent-Body is not payload, binary or envelope"];
    const envelope = readEnvelope(headers, body, JSON_TYPE.test(headers["content-type"] ?? "application/json"));
    await core.table.locate();
    try {
      const outcome = await Local.run(core, (local) =>
        runCall(local, key, headers, completeHandlers(receiver), envelope),
      );
      if (outcome?.outcome !== "success") return [409, outcome?.error ?? "a later call has overtaken this one"];
      return [200, JSON.stringify(outcome.result) ?? "", { "content-type": "application/json" }];
    } catch (error) {
      if (error instanceof LostRow) return [410, error.message];
      if (error instanceof Refused && op === "action") return [409, error.message.slice(0, 250)];
      throw error;
    }
  });
}
