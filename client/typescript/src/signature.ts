import { createHmac, randomUUID, timingSafeEqual } from "node:crypto";
import type { IncomingHttpHeaders } from "node:http";
import { unescape } from "node:querystring";

import type { Plan } from "./client.js";

const MAX_SIGNATURE_AGE_MS = 5 * 60_000;
const SIGNED_HEADERS = ["xid", "namespace", "encoding", "branch", "op", "token", "incarnation"];

export function drawHex(digits: number): string {
  return (randomUUID().slice(-12) + randomUUID().slice(-12)).slice(0, digits); // a UUID's last digits are random
}

/** The prefix, the time and up to 24 random digits. */
export function drawId(prefix: string, digits = 24): string {
  return (
    prefix +
    Math.floor(Date.now() / 1000)
      .toString(16)
      .padStart(8, "0") +
    drawHex(digits)
  );
}

export function signLines(key: string, lines: string[], last: string | Uint8Array): string {
  return createHmac("sha256", key)
    .update(`${lines.join("\n")}\n`)
    .update(last)
    .digest("hex");
}

export function deriveKey(key: string, step: string, branch: string): string {
  return signLines(key, ["assent-step", step], branch);
}

/** Returns the key with which the cluster signs the HTTP calls of a message or a saga. */
export function deriveSenderKey(key: string, xid: string): string {
  return signLines(key, ["assent-sender"], xid);
}

/** Returns the plan itself if it needs no key. */
export function signPlan([key]: string[], xid: string, plan: Plan): Plan {
  const isHttp = (url: unknown): boolean => typeof url === "string" && /^https?:/i.test(url);
  const steps = Array.isArray(plan.steps) ? plan.steps : []; // the cluster reports a malformed plan
  if (!key || !steps.some((step) => isHttp(step.actionUrl) || isHttp(step.compensateUrl))) return plan;
  return { signingKey: deriveSenderKey(key, xid), ...plan };
}

export function signQuery(key: string, xid: string, form: string): string {
  return signLines(key, ["assent-query", xid], form);
}

/** Decodes the header of an xid, a branch or a namespace. */
export function readId(headers: IncomingHttpHeaders, name: string): string {
  return readHeader(headers, "encoding") === "percent"
    ? unescape(readHeader(headers, name))
    : readHeader(headers, name);
}

export function readHeader(headers: IncomingHttpHeaders, name: string): string {
  return String(headers[`assent-${name}`] ?? "");
}

export function signCallback(
  key: string,
  sentMs: string,
  path: string,
  headers: IncomingHttpHeaders,
  body: Uint8Array,
): string {
  return signLines(key, [sentMs, "POST", path, ...SIGNED_HEADERS.map((name) => readHeader(headers, name))], body);
}

/** Whether the header `Assent-NAME` is the signature of a call to one of `paths`, with one of `keys`. */
export function verifyCall(
  name: "signature" | "sender-signature",
  keys: string[],
  paths: string[],
  headers: IncomingHttpHeaders,
  body: Uint8Array,
  checksAge: boolean,
): boolean {
  const [, sentMs, hash] = /^t=(\d{1,16}),(?:.*,)?v3=([0-9a-f]{64})/.exec(readHeader(headers, name)) ?? [];
  if (!sentMs || !hash) return false;
  if (!keys.some((key) => paths.some((path) => isSameHash(signCallback(key, sentMs, path, headers, body), hash))))
    return false;
  const ageMs = Date.now() - Number(sentMs);
  if (checksAge && Math.abs(ageMs) > MAX_SIGNATURE_AGE_MS)
    throw new ExpiredSignature(`the signature is ${Math.round(ageMs / 1000)} s old: check the clocks`);
  return true;
}

export class ExpiredSignature extends Error {}

/** The target is decoded, because clients, proxies and servers encode it differently. */
export function signRequest(key: string, invitation: string, method: string, target: string): string {
  const decoded = target
    .replace(/\?$/, "")
    .replace(/%([0-9a-f]{2})/gi, (_, hex: string) => String.fromCharCode(parseInt(hex, 16)));
  return signLines(key, ["assent-join", invitation, method], Buffer.from(decoded, "latin1"));
}

/** Both have 64 digits. */
export function isSameHash(a: string, b: string): boolean {
  return timingSafeEqual(Buffer.from(a), Buffer.from(b));
}
