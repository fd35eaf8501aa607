// The headers with which a called service responds to its caller.
import type { OutgoingHttpHeaders, ServerResponse } from "node:http";

import { shortenFailure } from "./failure.js";
import type { Transaction } from "./transaction.js";

const NAMES = ["vote", "begun", "ran-step", "announced", "confirms", "failed-step", "refusal"] as const;
const SAFE_METHODS = ["GET", "HEAD", "OPTIONS", "TRACE"];

/** By the headers' names without `Assent-`. An absent one is empty, and one with different values has a comma. */
type Vote = Record<(typeof NAMES)[number], string>;

function collectVote(readHeader: (name: string) => string | number | string[] | null | undefined): Vote {
  const read = (name: string): string =>
    [...new Set(String(readHeader(`assent-${name}`) ?? "").split(/, */))].join(", ");
  return Object.fromEntries(NAMES.map((name) => [name, read(name)])) as Vote;
}

function isSuccess(status: number): boolean {
  return status < 300 || status === 303 || status === 304;
}

function isContradictory(transaction: Transaction, id: string, status: number, vote: Vote): boolean {
  const mayCommit = isSuccess(status) || status === 302; // Django votes with a 302 after a valid form
  return (
    NAMES.some((name) => name !== "refusal" && vote[name].includes(",")) ||
    (vote.vote === `${id}=commit` && (!mayCommit || vote["failed-step"] !== "")) ||
    (vote["ran-step"] !== "" && vote.begun === "false") ||
    (vote.vote !== "" && !vote.vote.startsWith(`${id}=`)) ||
    (vote.announced !== "" && vote.announced !== transaction.announcement?.fields.callerBranch)
  );
}

function applyVote(transaction: Transaction, id: string, method: string, status: number, vote: Vote): void {
  const isValid = !isContradictory(transaction, id, status, vote);
  const mayCommit = isValid && vote.vote === `${id}=commit`;
  const isHeuristic = vote.vote === `${id}=heuristic` || (isValid && status < 300 && !vote.vote && !vote.begun);
  if (isValid && vote.begun === "false" && !isHeuristic) {
    // The response speaks only for one copy of its request.
    const isSafe = SAFE_METHODS.includes(method);
    if (!isSafe || !mayCommit) transaction.unclaimed.add(id);
    transaction.needsClaims ||= !isSafe;
    if (!isSafe && transaction.isSafeRequest) transaction.noteWork(); // so this service makes the claim
    return;
  }
  transaction.noteWork(vote.announced);
  const incarnation = isValid && /^[0-9a-v]{16}$/.test(vote.begun) ? vote.begun : "";
  if (mayCommit || incarnation) transaction.noteBegin(incarnation); // that saves the claim before a rollback
  if (mayCommit) {
    transaction.hasRunStep ||= vote["ran-step"] !== "";
    transaction.hasConfirms ||= vote.confirms !== "";
    return;
  }
  transaction.unclaimed.add(id);
  transaction.isHeuristic ||= isHeuristic;
  const failed = new URLSearchParams(vote["failed-step"]);
  const branch = failed.get("branch");
  if (isValid && branch)
    transaction.failedStep ??= {
      branch,
      message: failed.get("message") ?? "",
      isRefused: failed.get("refused") === "true",
    };
  const problem = isValid ? "without a vote" : "with contradictory headers";
  transaction.fail(new Error(`the request ${id} has got the status ${status} ${problem}. ${vote.refusal}`));
}

/** Records what the response to the request `id` says. */
export function readVote(transaction: Transaction, id: string, method: string, response: Response): void {
  const vote = collectVote((name) => response.headers.get(name));
  applyVote(transaction, id, method, response.status, vote);
}

/** Returns the headers of the vote, and the status that is left of the handler's. */
function decideVote(transaction: Transaction, status: number): [number, Partial<Vote>] {
  const { requestId, incarnation, failure, failedStep, announcement } = transaction;
  // A step that has failed before its registration also prevents the caller's commit.
  const mayHaveBegun = transaction.mayHaveBegun || failure !== undefined;
  const vote: Partial<Vote> = { begun: (mayHaveBegun && incarnation) || String(mayHaveBegun) };
  if (announcement && transaction.isConfirmed) vote.announced = announcement.fields.callerBranch;
  if (failedStep) {
    const form = new URLSearchParams({ branch: failedStep.branch, message: shortenFailure(failedStep.message) });
    if (failedStep.isRefused) form.set("refused", "true");
    vote["failed-step"] = String(form);
  }
  if (transaction.isHeuristic) {
    vote.vote = `${requestId}=heuristic`;
  } else if (isSuccess(status) && !failure) {
    vote.vote = `${requestId}=commit`;
    if (transaction.hasRunStep) vote["ran-step"] = "true";
    if (transaction.hasConfirms) vote.confirms = "true";
  } else if (status === 404 && !mayHaveBegun) {
    vote.vote = `${requestId}=empty`;
  }
  if (transaction.isRepeated)
    return [
      409,
      { ...vote, refusal: "this request has been delivered before: repeat the caller's transaction instead" },
    ];
  if (!isSuccess(status) || !failure) return [status, vote];
  return [500, { ...vote, refusal: "a step or a further request has failed, or was not awaited" }];
}

/** A gateway may have forwarded this very request, and copied the headers of its response. */
function readCopiedVote(transaction: Transaction, response: ServerResponse, status: number): void {
  const vote = collectVote((name) => response.getHeader(name));
  const { requestId } = transaction;
  if (vote.vote ? !vote.vote.includes(`${requestId}=`) : !vote.begun || transaction.hasSentRequest) return;
  const hasUnclaimed = transaction.unclaimed.size > 0;
  applyVote(transaction, requestId, response.req.method ?? "", status, vote);
  if (hasUnclaimed && transaction.hasWork)
    transaction.fail(new Error("a forwarded request has run a step, but the gateway's own requests are unclaimed"));
}

function setHeaders(response: ServerResponse, given: unknown): void {
  if (!Array.isArray(given)) {
    for (const [name, value] of Object.entries((given ?? {}) as OutgoingHttpHeaders))
      if (value !== undefined) response.setHeader(name, value);
    return;
  }
  const list = (Array.isArray(given[0]) ? given.flat() : given) as string[];
  for (let i = 0; i < list.length; i += 2) response.removeHeader(list[i] as string);
  for (let i = 0; i < list.length; i += 2) response.appendHeader(list[i] as string, list[i + 1] as string);
}

/** Votes when the status is final. Every way to begin a response passes `writeHead()`. */
export function voteWithStatus(transaction: Transaction, response: ServerResponse): void {
  transaction.isSafeRequest = SAFE_METHODS.includes(response.req.method ?? "");
  const writeHead = response.writeHead.bind(response);
  response.writeHead = (given: number, ...rest: unknown[]): ServerResponse => {
    const message = typeof rest[0] === "string" ? rest[0] : undefined;
    setHeaders(response, message === undefined ? (rest[1] ?? rest[0]) : rest[1]); // they would replace the vote
    if (!transaction.isEnded) {
      readCopiedVote(transaction, response, given);
      transaction.end();
    }
    const [status, vote] = decideVote(transaction, given);
    for (const name of NAMES) {
      if (vote[name]) response.setHeader(`assent-${name}`, vote[name]);
      else response.removeHeader(`assent-${name}`);
    }
    return status === given && message !== undefined ? writeHead(status, message) : writeHead(status);
  };
  // The vote of a streamed response cannot be taken back, so at least its body must not end as a success.
  transaction.onLateWork = (): void => {
    if (!response.writableEnded && isSuccess(response.statusCode)) response.destroy();
  };
}
