import type { IncomingHttpHeaders, IncomingMessage, ServerResponse } from "node:http";
import { unescape } from "node:querystring";

import { queryCaller } from "./caller.js";
import { CALLBACK_PATH, CALLER_NAME, type Core, PROBE_NAME } from "./core.js";
import { nameService } from "./maintenance.js";
import { deriveKey, isSameHash, readHeader, signCallback } from "./signature.js";
import { type CallbackBody, runCallback } from "./step.js";
import type { Location } from "./table.js";

const MAX_BODY_BYTES = 8 << 20;
const MAX_SIGNATURE_AGE_MS = 5 * 60_000;

/** Decodes the header of an xid, a branch or a namespace. */
export function readId(headers: IncomingHttpHeaders, name: string): string {
  return readHeader(headers, "encoding") === "percent"
    ? unescape(readHeader(headers, name))
    : readHeader(headers, name);
}

export function respond(response: ServerResponse, status: number, body: string | object): void {
  const isText = typeof body === "string";
  response
    .writeHead(status, { "content-type": isText ? "text/plain" : "application/json" })
    .end(isText ? body : JSON.stringify(body));
}

/**
 * Verifies the registered path, whatever a proxy has made of it. An operator may have corrected the URL to another of
 * the step's names, which keeps the key.
 */
function isSigned<Tx>(core: Core<Tx>, name: string, headers: IncomingHttpHeaders, body: Buffer): boolean {
  const { url, keys } = core.client.settings;
  const [, sentMs, hash] = /^t=(\d{1,16}),(?:.*,)?v3=([0-9a-f]{64})/.exec(readHeader(headers, "signature")) ?? [];
  if (!url || !sentMs || !hash || Math.abs(Date.now() - Number(sentMs)) > MAX_SIGNATURE_AGE_MS) return false;
  const path = new URL(url + CALLBACK_PATH + name).pathname;
  const names = core.steps.get(name)?.names ?? [name];
  const derived = keys.flatMap((key) =>
    names.map((registered) => deriveKey(key, registered, readId(headers, "branch"))),
  );
  return derived.some((key) => isSameHash(signCallback(key, sentMs, path, headers, body), hash));
}

async function readBody(request: IncomingMessage): Promise<Buffer> {
  if (request.readableEnded) throw new Error("a body parser has read the callback: add the middleware of assent first");
  const chunks: Buffer[] = [];
  let size = 0;
  for await (const chunk of request as AsyncIterable<Buffer>) {
    if ((size += chunk.length) > MAX_BODY_BYTES) throw new RangeError("the body is too large");
    chunks.push(chunk);
  }
  return Buffer.concat(chunks);
}

/** Never rejects. */
export async function serveCallback<Tx>(
  core: Core<Tx>,
  name: string,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const { headers } = request;
  const [op, key, step] = [
    readHeader(headers, "op"),
    { xid: readId(headers, "xid"), branch: readId(headers, "branch") },
    core.steps.get(name),
  ];
  try {
    const body = await readBody(request);
    if (name === PROBE_NAME) {
      respond(response, 200, { service: nameService(core) });
    } else if (!isSigned(core, name, headers, body)) {
      respond(
        response,
        401,
        "Assent-Signature is missing, expired, or not that of this step and ASSENT_PROPAGATION_KEY",
      );
    } else if (name === CALLER_NAME && op === "query") {
      const hasCommitted = await queryCaller(core, key, JSON.parse(body.toString()) as Location);
      respond(response, hasCommitted ? 200 : 409, { step: hasCommitted ? "done" : "absent" });
    } else if (step) {
      await runCallback(core, step, op, key, JSON.parse(body.toString()) as CallbackBody);
      respond(response, 200, { step: "done" });
    } else {
      respond(response, 500, `this service has no step ${name}: declare it, or list it in formerNames`);
    }
  } catch (error) {
    core.client.settings.log(
      `assent: the ${JSON.stringify(op)} of the step ${name} has failed for ${JSON.stringify(key.xid)}`,
      error,
    );
    respond(response, 500, `a callback of the step ${name} has failed; see the service's log`); // the error may have business data
  }
}
