// The entry point assent/testing: the fixture with a real node, and the recorder without one.
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";

import { Client, type Fields } from "./client.js";
import { setInterval } from "./clock.js";
import { type Core, findCore } from "./core.js";
import { startNode } from "./development.js";
import { respond } from "./http.js";
import { nameService } from "./maintenance.js";
import { serveRequest } from "./middleware.js";
import { describeResource, lockAmongFiles } from "./registration.js";
import type { Service } from "./service.js";

/** The node ends each wait itself, and says what is still going on. */
const REQUEST_OPTIONS = { timeoutMs: 1_800_000, purpose: "probe" } as const;

// A module of the application may need a key as soon as it is imported, for createFetch() or declareReceiver().
const KEY = (process.env.ASSENT_PROPAGATION_KEY ||= randomBytes(32).toString("hex"));

type Hook = (work: () => Promise<void> | void) => unknown;

/** The hooks of node:test, or those of Vitest. */
export type Hooks = { beforeEach: Hook } & ({ after: Hook } | { afterAll: Hook });

/** A `Service` with any adapter. */
export type AnyService = Pick<Service<unknown>, "client" | "middleware">;

export interface FixtureOptions {
  /**
   * By the services' `resource`: the URL of the test's database, which the adapters for Kysely and Prisma cannot tell,
   * or the fields of `assentctl resource add`.
   */
  databases?: Record<string, string | Fields>;
  /** The name under which a node in a container reaches this machine's loopback address. */
  callbackHost?: string;
}

export interface SentMessage {
  url: string;
  key: string | null;
  payload: unknown;
  headers: Record<string, string>;
}

export interface WaitOptions {
  /** Declares that callbacks may fail. Otherwise one that keeps failing makes the wait throw its error. */
  allowFailures?: boolean;
}

export interface TestNode {
  /** Where the fixture serves the callbacks and receivers of the first service. Another has `client.settings.url`. */
  readonly url: string;
  /** Waits until all that is due has happened, by default for ten seconds. A wait for a date or a signal is not due. */
  awaitIdle(timeoutMs?: number, options?: WaitOptions): Promise<void>;
  /** Lets that much time pass for the node, meets the deadlines in their order, and waits until it is idle. */
  skip(ms: number, options?: WaitOptions): Promise<void>;
  /** Waits until the node is idle, and returns the messages of this test. They need no broker. */
  readMessages(): Promise<(SentMessage & { xid: string })[]>;
}

/** A start has the process's `name` and its `input`, a signal its own `name` and `value`, and a cancel the `reason`. */
export interface ProcessCommand {
  action: "start" | "signal" | "cancel";
  id: string;
  name?: string;
  input?: unknown;
  value?: unknown;
  reason?: string;
}

export interface Recording {
  readonly messages: SentMessage[];
  readonly processes: ProcessCommand[];
}

/** A second fixture would wait for the locks of the first. */
let hasFixture = false;

function findAfterHook(hooks: Hooks): Hook {
  const { after, afterAll = after } = hooks as { after?: Hook; afterAll?: Hook };
  if (!afterAll || typeof hooks.beforeEach !== "function")
    throw new TypeError("pass { beforeEach, after } of node:test, or { beforeEach, afterAll } of Vitest");
  return afterAll;
}

/** Serves the callbacks of a service, and turns its client to the node. */
async function attachService(
  core: Core<unknown>,
  endpoints: string[],
  host: string,
  cleanup: AsyncDisposableStack,
): Promise<void> {
  const server = createServer((request, response) =>
    serveRequest(core, request, response, () => respond(response, [404, "the service has no receiver at this path"])),
  );
  await once(server.listen(0, "127.0.0.1"), "listening");
  server.unref().on("connection", (socket) => socket.unref());
  cleanup.defer(() => server.close().closeAllConnections());
  const url = `http://${host}:${(server.address() as AddressInfo).port}`;
  const { keys } = core.client.settings;
  core.client.replaceCluster({
    endpoints,
    url,
    keys: keys.length > 0 ? keys : KEY.split(",").map((key) => key.trim()),
  });
  cleanup.defer(() => core.client.replaceCluster({ endpoints: [], url, keys: core.client.settings.keys }));
  core.hasFixture = true;
  cleanup.defer(() => void (core.hasFixture = false));
  const probe = await core.client.request<{ service: string; error: string }>("POST", "/service/probe", { url });
  if (probe.service !== nameService(core))
    throw new Error(`the node cannot reach ${url}, so set callbackHost: ${probe.error}`);
  core.client.nodes.reachesService = true;
}

async function openFixture(
  cores: Core<unknown>[],
  { databases = {}, callbackHost = "127.0.0.1" }: FixtureOptions,
  cleanup: AsyncDisposableStack,
): Promise<TestNode & { reset(): Promise<void> }> {
  const given = process.env.ASSENT_TEST_ENDPOINTS?.trim();
  const resources = new Map<string, Fields>();
  for (const core of cores) {
    const { resource } = core.client.settings;
    if (resource && !resources.has(resource))
      resources.set(resource, await describeResource(core, databases[resource], cleanup));
  }
  const shared = [...resources.values()].map(
    ({ address, database }) => `the database ${String(database)} at ${String(address)}`,
  );
  for (const name of new Set(given ? [`the node ${given}`] : shared.sort())) await lockAmongFiles(name, cleanup);

  const endpoints = (given || cleanup.use(await startNode()).endpoints).split(",").map((one) => one.trim());
  const client = new Client({ endpoints: [] });
  client.replaceCluster({ endpoints, url: "", keys: [] });
  cleanup.defer(() => client.closeConnections());
  await client.request("GET", "/dev/messages"); // any other node refuses this before anything changes there
  for (const core of cores) await attachService(core, endpoints, callbackHost, cleanup);

  const sendConclusions = async (): Promise<void> => {
    await Promise.allSettled(cores.flatMap((core) => [...core.reports]));
  };
  const command = async (verb: string, body: Fields): Promise<void> => {
    await sendConclusions();
    await client.request("POST", `/dev/${verb}`, body, REQUEST_OPTIONS);
  };
  cleanup.defer(sendConclusions);
  for (const [name, fields] of resources) await client.request("PUT", `/resource/${encodeURIComponent(name)}`, fields);
  await command("reset", {});
  // The node takes over the table of an earlier run, so that the next reset empties it.
  for (const name of resources.keys())
    await client.request("POST", `/resource/${encodeURIComponent(name)}/outbox/create`, {});
  const reset = async (): Promise<void> => {
    await command("reset", {});
    for (const core of cores) core.forgetTables(); // a test may have emptied or recreated them
  };
  await reset();
  cleanup.defer(() => command("reset", {}).catch(() => undefined)); // the test's database may be gone by then
  return {
    url: cores[0]?.client.settings.url ?? "",
    reset,
    awaitIdle: (timeoutMs, { allowFailures = false } = {}) => command("idle", { timeoutMs, allowFailures }),
    skip: (ms, { allowFailures = false } = {}) => command("skip", { ms, allowFailures }),
    async readMessages(): ReturnType<TestNode["readMessages"]> {
      await command("idle", {});
      type Listed = { messages: (SentMessage & { xid: string })[] };
      return (await client.request<Listed>("GET", "/dev/messages")).messages;
    },
  };
}

/**
 * Gives the tests of a file a development node, which it resets before each of them. Await it at the top of the file.
 * The services use that node in place of their own settings, and need not listen.
 *
 * The tests of a file must not run concurrently, and files that share a database or a given node take turns. A test may
 * move `Date` and fake its timers.
 */
export async function useAssent(
  hooks: Hooks,
  services: AnyService | AnyService[],
  options: FixtureOptions = {},
): Promise<TestNode> {
  const [after, cores] = [findAfterHook(hooks), [services].flat().map(findCore)];
  if (hasFixture) throw new Error("useAssent() is already in use: call it once in a file, with a list of all services");
  const cleanup = new AsyncDisposableStack();
  hasFixture = true;
  cleanup.defer(() => void (hasFixture = false));
  try {
    const node = await openFixture(cores, options, cleanup);
    // A test may wait for nothing but a callback. A file without tests runs no hook, and must end nevertheless.
    const keepAlive = cleanup.use(setInterval(() => undefined, REQUEST_OPTIONS.timeoutMs).unref());
    hooks.beforeEach(() => {
      keepAlive.ref();
      return node.reset();
    });
    after(() => cleanup.disposeAsync());
    return node;
  } catch (error) {
    await cleanup.disposeAsync();
    throw error;
  }
}

/**
 * Lets the service record its messages, and the starts, signals and cancellations of its processes, instead of sending
 * them. That needs no cluster. The lists have only what has committed, and are emptied before each test.
 */
export function recordOutbox(hooks: Hooks, service: AnyService): Recording {
  const [after, core] = [findAfterHook(hooks), findCore(service)];
  const recording: Recording = { messages: [], processes: [] };
  hooks.beforeEach(() => {
    recording.messages.length = recording.processes.length = 0;
    core.recorder = ({ url, key, text, bytes, headers }): void => {
      const payload: unknown = bytes ?? JSON.parse(text ?? "null");
      const action = /^process:(start|signal|cancel)$/.exec(url)?.[1] as ProcessCommand["action"] | undefined;
      if (action) {
        const { xid, name, input, value, reason } = payload as Omit<ProcessCommand, "id"> & { xid: string };
        const details = { start: { name, input }, signal: { name, value }, cancel: { reason } }[action];
        recording.processes.push({ action, id: xid, ...details });
      } else {
        const parsed = JSON.parse(headers) as SentMessage["headers"];
        recording.messages.push({ url, key: key ?? null, payload, headers: parsed });
      }
    };
  });
  after(() => (core.recorder = undefined));
  return recording;
}
