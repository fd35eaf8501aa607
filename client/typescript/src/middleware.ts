import { AsyncResource } from "node:async_hooks";
import type { IncomingMessage, ServerResponse } from "node:http";
import { unescape } from "node:querystring";

import { serveCallback } from "./callback.js";
import type { Client } from "./client.js";
import { performance } from "./clock.js";
import { type Context, contexts, runInContext } from "./context.js";
import { CALLER_NAME, type Core } from "./core.js";
import { listTargets, readTarget, respond } from "./http.js";
import { serveReceiver } from "./receiver.js";
import { deriveKey, drawHex, isSameHash, readHeader, signQuery, signRequest } from "./signature.js";
import { type Announcement, Transaction } from "./transaction.js";
import { voteWithStatus } from "./vote.js";

const CALLBACK = /^[^?]*\/assent\/steps\/([\w.-]+)(?:\?|$)/;
const INVITATION =
  /^(xid=(xa-[0-9a-f]{32}),parent=([\w.~%-]{1,384}),incarnation=([0-9a-v]{16}|),timeoutMs=([1-9]\d{0,8})),v1=([0-9a-f]{64})$/;
const CLAIMS = /^xa-[0-9a-f]{32}\.[0-9a-f]{16}(,xa-[0-9a-f]{32}\.[0-9a-f]{16}){0,30}$/;
const QUERY = /^([!-~]{1,4096}),v1=([0-9a-f]{64})$/;

/** The request cannot be joined. */
class Refusal extends Error {
  constructor(
    readonly status: number,
    message: string,
  ) {
    super(message);
  }
}

function readAnnouncement(keys: string[], xid: string, header: string): Announcement {
  const malformed = (): Refusal => new Refusal(400, "the header Assent-Query is malformed");
  const [, form, hash] = QUERY.exec(header) ?? [];
  if (!form || !hash) throw malformed();
  const key = keys.find((one) => isSameHash(signQuery(one, xid, form), hash));
  if (!key) throw new Refusal(403, "the signature of Assent-Query does not match");
  const { branch, url, payload } = Object.fromEntries(new URLSearchParams(form));
  if (!branch || !url || !payload) throw malformed();
  try {
    // Only the caller's library reads the payload, so its numbers must keep their digits.
    const { rawJSON } = JSON as unknown as { rawJSON: (text: string) => unknown };
    const queryPayload: unknown = JSON.parse(payload, (_, value: unknown, found?: { source?: string }) =>
      typeof value === "number" && found?.source ? rawJSON(found.source) : value,
    );
    const querySigningKey = deriveKey(key, CALLER_NAME, branch);
    return {
      fields: { callerBranch: branch, queryUrl: url, querySigningKey, queryPayload },
      formatHeader: () => header,
    };
  } catch {
    throw malformed();
  }
}

async function checkCluster(client: Client, theirs: string, xid: string): Promise<void> {
  if (theirs === (await client.readIdentity().catch(() => theirs))) return;
  await client.readStatus(xid).catch(() => undefined); // the namespace may have moved, and any request follows it
  if (theirs !== (await client.readIdentity()))
    throw new Refusal(409, "the caller uses another cluster than this service");
}

async function joinRequest<Tx>(core: Core<Tx>, request: IncomingMessage): Promise<Transaction> {
  const { headers, method = "" } = request;
  const { url, keys } = core.client.settings;
  const [, invitation, id = "", parent = "", incarnation = "", remainingMs, hash] =
    INVITATION.exec(readHeader(headers, "transaction")) ?? [];
  if (!invitation || !hash) throw new Refusal(400, "the header Assent-Transaction is malformed");
  const targets = listTargets(url, request);
  if (!keys.some((key) => targets.some((one) => isSameHash(signRequest(key, invitation, method, one), hash)))) {
    throw new Refusal(
      403,
      "the signature of Assent-Transaction does not match: check ASSENT_PROPAGATION_KEY, and that no proxy rewrites the path",
    );
  }
  const transaction = new Transaction(core.client, unescape(parent), id);
  const [query, theirs] = [readHeader(headers, "query"), readHeader(headers, "cluster")];
  if (query) transaction.announcement = readAnnouncement(keys, transaction.xid, query);
  const claims = readHeader(headers, "claims");
  if ("assent-claims" in headers && !CLAIMS.test(claims))
    throw new Refusal(400, "the header Assent-Claims is malformed");
  transaction.claims = `${claims && `${claims},`}${id}.${drawHex(16)}`;
  transaction.incarnation = incarnation;
  transaction.deadline = performance.now() + Number(remainingMs);
  transaction.isDecidedByCaller = readHeader(headers, "decided-by") === "caller";
  transaction.labels = new URLSearchParams(readHeader(headers, "begin"));
  if (theirs) await checkCluster(core.client, theirs, transaction.xid);
  return transaction;
}

/** Serves a call of the cluster, or calls `next` in the context of the request. */
export function serveRequest<Tx>(
  core: Core<Tx>,
  request: IncomingMessage,
  response: ServerResponse,
  next: () => void,
): void {
  const { headers, method } = request;
  const plain: Context = {
    received: headers,
    transaction: undefined,
    local: undefined,
    batch: undefined,
  };
  const target = method === "POST" ? readTarget(request) : "";
  const [name, receiver] = [CALLBACK.exec(target)?.[1], core.receivers.get(target.split("?", 1)[0] ?? "")];
  const proceed = (context: Context): void => {
    contexts.set(request, context);
    runInContext(context, () => {
      // A listener for the body would lose the context.
      if (context.transaction) request.emit = AsyncResource.bind(request.emit.bind(request));
      next();
    });
  };
  if (name) {
    void runInContext(plain, () => serveCallback(core, name, request, response));
  } else if (receiver) {
    void runInContext(plain, () => serveReceiver(core, receiver, request, response));
  } else if (contexts.has(request) || !headers["assent-transaction"]) {
    proceed(contexts.get(request) ?? plain); // a request is joined once, however often it passes
  } else {
    void joinRequest(core, request).then(
      (transaction) => {
        voteWithStatus(transaction, response);
        proceed({ ...plain, transaction });
      },
      ({ status = 500, message }: Refusal) => respond(response, [status, message, { "assent-refusal": message }]),
    );
  }
}
