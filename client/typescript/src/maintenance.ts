import { performance, sleep } from "./clock.js";
import { runDetached } from "./context.js";
import type { Core } from "./core.js";
import { hasCode } from "./errors.js";
import { signLines } from "./signature.js";

const FIRST_DELAY_MS = 3000;
const FIRST_PROBE_PAUSE_MS = 100;
const MAX_PROBE_PAUSE_MS = 60_000;
const PRUNE_PAUSE_MS = 3_600_000;

/** Returns false if the signal comes first. The timer does not keep the process alive. */
function pause(delayMs: number, signal: AbortSignal): Promise<boolean> {
  return sleep(delayMs, true, { signal, ref: false }).catch(() => false);
}

/** What all instances of this service respond to a probe. */
export function nameService<Tx>(core: Core<Tx>): string {
  return signLines(core.client.settings.application, [], [...core.steps.keys()].sort()[0] ?? "").slice(0, 16);
}

/** Lets callers announce their queries, and reports a wrong URL long before a callback needs it. */
export async function probeUrl<Tx>(core: Core<Tx>, signal: AbortSignal): Promise<void> {
  const { url, log } = core.client.settings;
  let reportAt = performance.now() + MAX_PROBE_PAUSE_MS;
  for (let delayMs = 0; url; delayMs = Math.min(2 * delayMs || FIRST_PROBE_PAUSE_MS, MAX_PROBE_PAUSE_MS)) {
    const wake = new AbortController();
    core.wakeProbe = (): void => wake.abort();
    if (!signal.aborted) await pause(delayMs, wake.signal);
    if (signal.aborted || url !== core.client.settings.url) return; // a test's fixture replaces the URL
    const { nodes } = core.client;
    const probe = await core.client
      .request<{ service: string; error: string }>("POST", "/service/probe", { url }, { purpose: "probe" })
      .catch(() => undefined);
    if (probe?.service === nameService(core)) {
      nodes.reachesService = true;
      // After a move of the namespace, the callers delegate again, and the first one starts the next probe.
      core.wakeProbe = (): void => void core.track(runDetached(() => probeUrl(core, signal)));
      return;
    }
    if (probe && performance.now() >= reportAt) {
      const problem = probe.error || "another service responds there";
      log(`assent: the cluster cannot reach this service at ${url}, so no step can be undone: ${problem}`);
      reportAt = Infinity;
    }
  }
}

export async function pruneRegularly<Tx>(core: Core<Tx>, signal: AbortSignal): Promise<void> {
  for (let delayMs = FIRST_DELAY_MS; await pause(delayMs, signal); delayMs = PRUNE_PAUSE_MS) {
    if (core.client.settings.endpoints.length === 0) continue; // a test's node has ended
    await core.table.prune(signal).catch((error: unknown) => {
      if (!hasCode(error, "CONFLICT")) core.client.settings.log("assent: old guard rows were not deleted", error);
    });
  }
}
