import { createHmac, randomUUID, timingSafeEqual } from "node:crypto";
import type { IncomingHttpHeaders } from "node:http";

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
