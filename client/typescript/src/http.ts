import type { IncomingMessage, ServerResponse } from "node:http";

import type { Core } from "./core.js";
import { OutdatedCode } from "./fields.js";
import { ExpiredSignature, readHeader, readId } from "./signature.js";
import { continueTrace } from "./trace.js";

const MAX_BODY_BYTES = 8 << 20;

/** A string is sent as plain text, and any other body as JSON. */
export type Answer = [status: number, body: string | object, headers?: Record<string, string>];

/** Does nothing if another middleware has responded, as one that limits the time does. */
export function respond(response: ServerResponse, [status, body, headers]: Answer): void {
  if (response.headersSent) return;
  const isText = typeof body === "string";
  response.writeHead(status, { "content-type": isText ? "text/plain" : "application/json", ...headers });
  response.end(isText ? body : JSON.stringify(body));
}

/** Express shortens the URL for a mounted application. */
export function readTarget(request: IncomingMessage): string {
  return (request as { originalUrl?: string }).originalUrl ?? request.url ?? "";
}

/** The targets that the sender may have signed, since a proxy may have removed the path of the service's URL. */
export function listTargets(serviceUrl: string, request: IncomingMessage): string[] {
  const [prefix, target] = [serviceUrl.replace(/^\w+:\/\/[^/]*/, ""), readTarget(request)];
  return prefix ? [target, prefix + target] : [target];
}

async function readBody(request: IncomingMessage): Promise<Buffer> {
  if (request.readableEnded) throw new Error("a body parser has read the call: add the middleware of assent first");
  const chunks: Buffer[] = [];
  let size = 0;
  for await (const chunk of request as AsyncIterable<Buffer>) {
    if ((size += chunk.length) > MAX_BODY_BYTES) throw new RangeError("the body is too large");
    chunks.push(chunk);
  }
  return Buffer.concat(chunks);
}

/** Serves a call of the cluster to `what`. It never rejects. */
export async function serveCall<Tx>(
  core: Core<Tx>,
  what: string,
  request: IncomingMessage,
  response: ServerResponse,
  handle: (body: Buffer) => Promise<Answer>,
): Promise<void> {
  const handling = readBody(request).then((body) => continueTrace(request.headers, () => handle(body)));
  const answer = await core.track(handling).catch((error: unknown): Answer => {
    if (error instanceof ExpiredSignature) return [401, error.message];
    const [op, xid] = [readHeader(request.headers, "op"), readId(request.headers, "xid")];
    core.client.settings.log(
      `assent: the ${JSON.stringify(op)} of ${what} has failed for ${JSON.stringify(xid)}`,
      error,
    );
    if (error instanceof OutdatedCode) return [500, `${what}: ${error.message}`];
    return [500, `a callback of ${what} has failed; see the service's log`]; // the error may have business data
  });
  try {
    respond(response, answer);
  } catch (error) {
    response.destroy(error as Error); // the cluster repeats the call
  }
}
