import type { IncomingHttpHeaders, IncomingMessage, ServerResponse } from "node:http";

import { queryCaller } from "./caller.js";
import { CALLBACK_PATH, CALLER_NAME, type Core, PROBE_NAME, PROCESS_NAME } from "./core.js";
import { type Answer, serveCall } from "./http.js";
import { nameService } from "./maintenance.js";
import { type RunBody, runProcess, type UndoBody, undoProcess } from "./process-callbacks.js";
import { deriveKey, readHeader, readId, verifyCall } from "./signature.js";
import { type CallbackBody, runCallback } from "./step.js";
import type { Location } from "./table.js";

/**
 * Verifies the registered path, whatever a proxy has made of it. An operator may have corrected the URL to another of
 * the step's names, which keeps the key.
 */
function isSigned<Tx>(core: Core<Tx>, name: string, headers: IncomingHttpHeaders, body: Buffer): boolean {
  const { url, keys } = core.client.settings;
  if (!url) return false;
  const names = core.steps.get(name)?.names ?? [name];
  const subject = readId(headers, name === PROCESS_NAME ? "xid" : "branch");
  const derived = keys.flatMap((key) => names.map((registered) => deriveKey(key, registered, subject)));
  const path = new URL(url + CALLBACK_PATH + name).pathname;
  return verifyCall("signature", derived, [path], headers, body, !core.hasFixture);
}

/** Never rejects. */
export function serveCallback<Tx>(
  core: Core<Tx>,
  name: string,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const { headers } = request;
  const [op, step] = [readHeader(headers, "op"), core.steps.get(name)];
  const key = { xid: readId(headers, "xid"), branch: readId(headers, "branch") };
  return serveCall(core, `the step ${name}`, request, response, async (body): Promise<Answer> => {
    if (name === PROBE_NAME) return [200, { service: nameService(core) }];
    if (!isSigned(core, name, headers, body))
      return [401, "Assent-Signature is missing, or not that of this step and ASSENT_PROPAGATION_KEY"];
    if (name === CALLER_NAME && op === "query") {
      const committed = await queryCaller(core, key, JSON.parse(body.toString()) as Location);
      return committed ? [200, { step: "done", ...committed }] : [409, { step: "absent" }];
    }
    if (name === PROCESS_NAME && op === "callback") {
      const run = JSON.parse(body.toString()) as RunBody;
      const hasRun = await runProcess(core, key.xid, readHeader(headers, "incarnation"), run);
      return hasRun ? [200, { step: "done" }] : [429, "all connections of this instance are in use"];
    }
    if (name === PROCESS_NAME && op === "compensate") {
      await undoProcess(core, key, JSON.parse(body.toString()) as UndoBody);
      return [200, { step: "done" }, { "assent-work": "undone" }];
    }
    if (!step) return [500, `this service has no step ${name}: declare it, or list it in formerNames`];
    const isUndone = await runCallback(core, step, op, key, JSON.parse(body.toString()) as CallbackBody);
    return [200, { step: "done" }, op === "cancel" ? { "assent-work": isUndone ? "undone" : "none" } : {}];
  });
}
