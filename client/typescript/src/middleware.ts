import { AsyncResource } from "node:async_hooks";
import type { IncomingMessage, ServerResponse } from "node:http";
import { unescape } from "node:querystring";

import { respond, serveCallback } from "./callback.js";
import { runInContext } from "./context.js";
import type { Core } from "./core.js";
import { isSameHash, readHeader, signRequest } from "./signature.js";
import { Transaction } from "./transaction.js";

const CALLBACK = /^[^?]*\/assent\/steps\/([\w.-]+)(?:\?|$)/;
const INVITATION =
  /^(xid=(xa-[0-9a-f]{32}),parent=([\w.~%-]{1,384}),incarnation=([0-9a-v]{16}|),timeoutMs=([1-9]\d{0,8})),v1=([0-9a-f]{64})$/;

function refuse(response: ServerResponse, status: number, refusal: string): void {
  respond(response.setHeader("assent-refusal", refusal), status, refusal);
}

/** Sets the headers of the vote, and returns the status that is left of the handler's. */
function vote(transaction: Transaction, response: ServerResponse, status: number): number {
  transaction.end();
  const { requestId, incarnation, failure } = transaction;
  // A step that has failed before its registration also prevents the caller's commit.
  const mayHaveBegun = transaction.mayHaveBegun || failure !== undefined;
  const isSuccess = status < 300 || status === 303 || status === 304;
  response.setHeader("assent-begun", (mayHaveBegun && incarnation) || String(mayHaveBegun));
  if (transaction.isHeuristic) {
    response.setHeader("assent-vote", `${requestId}=heuristic`);
  } else if (isSuccess && !failure) {
    response.setHeader("assent-vote", `${requestId}=commit`);
    if (transaction.hasRunStep) response.setHeader("assent-ran-step", "true");
  } else if (status === 404 && !mayHaveBegun) {
    response.setHeader("assent-vote", `${requestId}=empty`);
  }
  if (transaction.isRepeated) {
    response.setHeader(
      "assent-refusal",
      "this request has been delivered before: repeat the caller's transaction instead",
    );
    return 409;
  }
  if (!isSuccess || !failure) return status;
  response.setHeader("assent-refusal", "a step or a further request has failed, or was not awaited");
  return 500;
}

/** Every way to begin a response passes `writeHead()`. */
function voteWithStatus(transaction: Transaction, response: ServerResponse): void {
  const writeHead = response.writeHead.bind(response) as (status: number, ...rest: unknown[]) => ServerResponse;
  response.writeHead = (status: number, ...rest: unknown[]): ServerResponse =>
    writeHead(vote(transaction, response, status), ...rest);
}

async function joinRequest<Tx>(
  core: Core<Tx>,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<Transaction | undefined> {
  const { headers, method = "" } = request;
  const { url, keys } = core.client.settings;
  const [, invitation, id = "", parent = "", incarnation = "", remainingMs, hash] =
    INVITATION.exec(readHeader(headers, "transaction")) ?? [];
  if (!invitation || !hash) return void refuse(response, 400, "the header Assent-Transaction is malformed");
  // Express shortens the URL for a mounted application, and a proxy may have removed the path of the service's URL.
  const target = (request as { originalUrl?: string }).originalUrl ?? request.url ?? "";
  const targets = new Set([target, url.replace(/^\w+:\/\/[^/]*/, "") + target]);
  if (!keys.some((key) => [...targets].some((one) => isSameHash(signRequest(key, invitation, method, one), hash)))) {
    return void refuse(
      response,
      403,
      "the signature of Assent-Transaction does not match: check ASSENT_PROPAGATION_KEY, and that no proxy rewrites the path",
    );
  }
  const theirs = readHeader(headers, "cluster");
  if (theirs && theirs !== (await core.client.readIdentity().catch(() => theirs))) {
    return void refuse(response, 409, "the caller uses another cluster than this service");
  }
  const transaction = new Transaction(core.client, unescape(parent), id);
  transaction.incarnation = incarnation;
  transaction.deadline = performance.now() + Number(remainingMs);
  transaction.isDecidedByCaller = readHeader(headers, "decided-by") === "caller";
  transaction.labels = new URLSearchParams(readHeader(headers, "begin"));
  voteWithStatus(transaction, response);
  return transaction;
}

/** Serves a callback, or calls `next` in the context of the request. */
export function serveRequest<Tx>(
  core: Core<Tx>,
  request: IncomingMessage,
  response: ServerResponse,
  next: () => void,
): void {
  const { headers } = request;
  const name = request.method === "POST" && CALLBACK.exec(request.url ?? "")?.[1];
  if (name) {
    void runInContext({ received: headers }, () => serveCallback(core, name, request, response));
  } else if (headers["assent-transaction"]) {
    const proceed = (): void => {
      request.emit = AsyncResource.bind(request.emit.bind(request)); // a listener for the body would lose the context
      next();
    };
    void joinRequest(core, request, response).then(
      (transaction) => transaction && runInContext({ received: headers, transaction }, proceed),
    );
  } else {
    runInContext({ received: headers, transaction: undefined }, next);
  }
}
