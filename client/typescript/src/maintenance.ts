import { setTimeout as sleep } from "node:timers/promises";

import type { Core } from "./core.js";
import { hasCode } from "./errors.js";
import { signLines } from "./signature.js";

const FIRST_DELAY_MS = 3000;
const PROBE_ATTEMPTS = 6;
const PROBE_PAUSE_MS = 10_000;
const PRUNE_PAUSE_MS = 3_600_000;

/** Returns false if the signal comes first. The timer does not keep the process alive. */
function pause(delayMs: number, signal: AbortSignal): Promise<boolean> {
  return sleep(delayMs, true, { signal, ref: false }).catch(() => false);
}

/** What all instances of this service respond to a probe. */
export function nameService<Tx>(core: Core<Tx>): string {
  return signLines(core.client.settings.application, [], [...core.steps.keys()].sort()[0] ?? "").slice(0, 16);
}

/** Reports a wrong URL long before a callback needs it. A new instance may not get requests at once. */
export async function probeUrl<Tx>(core: Core<Tx>, signal: AbortSignal): Promise<void> {
  const { url, log } = core.client.settings;
  let problem = "";
  for (let attempt = 0; url && attempt < PROBE_ATTEMPTS; attempt++) {
    if (!(await pause(attempt === 0 ? FIRST_DELAY_MS : PROBE_PAUSE_MS, signal))) return;
    const probe = await core.client
      .request<{ service: string; error: string }>("POST", "/service/probe", { url })
      .catch(() => undefined);
    if (probe?.service === nameService(core)) return;
    if (probe) problem = probe.error || "another service responds there";
  }
  if (problem) log(`assent: the cluster cannot reach this service at ${url}, so no step can be undone: ${problem}`);
}

export async function pruneRegularly<Tx>(core: Core<Tx>, signal: AbortSignal): Promise<void> {
  for (let delayMs = FIRST_DELAY_MS; await pause(delayMs, signal); delayMs = PRUNE_PAUSE_MS) {
    await core.table.prune(signal).catch((error: unknown) => {
      if (!hasCode(error, "CONFLICT")) core.client.settings.log("assent: old guard rows were not deleted", error);
    });
  }
}
