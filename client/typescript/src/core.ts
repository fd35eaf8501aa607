import { Client, type Cluster } from "./client.js";
import { type Config, suggestFixture } from "./config.js";
import { readContext } from "./context.js";
import type { Database } from "./database.js";
import type { Message, OutboxTable } from "./outbox.js";
import type { ProcessDeclaration } from "./process.js";
import type { Receiver } from "./receiver.js";
import { deriveKey } from "./signature.js";
import { Slots } from "./slots.js";
import type { Declaration } from "./step.js";
import { GuardTable, type Location } from "./table.js";

export const CALLBACK_PATH = "/assent/steps/";
export const CALLER_NAME = "assent-caller";
export const PROBE_NAME = "assent-probe";
export const PROCESS_NAME = "assent-process";
const DEFAULT_POOL_SIZE = 10;

/** By their services. */
export const cores = new WeakMap<object, Core<unknown>>();

export function findCore(service: object): Core<unknown> {
  const core = cores.get(service);
  if (!core) throw new TypeError("this is no Service of this copy of the library");
  return core;
}

export function describeMissingUrl(): string {
  return `set ASSENT_SERVICE_URL, at which the nodes reach this service, and ASSENT_PROPAGATION_KEY${suggestFixture()}`;
}

/** Whether the text may be the name of a step, a process, a call or a signal. */
export function isDeclarable(name: string): boolean {
  return typeof name === "string" && /^[A-Za-z0-9][\w.-]{0,127}$/.test(name);
}

/** What the parts of one service share. */
export class Core<Tx> {
  readonly client: Client;
  table: GuardTable;
  /** No sender waits for another to find it, because that one may need the connection of the first. */
  outboxTable: OutboxTable | undefined;
  /** Replaces the outbox in `recordOutbox()`. */
  recorder: ((message: Message) => void) | undefined;
  /** The conclusions and notifications that are being sent in the background. */
  readonly reports = new Set<Promise<unknown>>();
  /** By their present and former names. */
  readonly steps = new Map<string, Declaration<Tx>>();
  readonly processes = new Map<string, ProcessDeclaration<Tx>>();
  /** One for each connection that the calls of processes can get. */
  readonly runSlots: Slots;
  /** By their paths. */
  readonly receivers = new Map<string, Receiver<Tx>>();
  /** The application has a `fetch` that joins. */
  callsServices = false;
  /** A test may move the clock, so the age of a signature does not count. */
  hasFixture = false;
  /** Ends the pause before the next probe. */
  wakeProbe: (() => void) | undefined;
  readonly stop = new AbortController();
  #preparation: Promise<unknown> | undefined;
  readonly #running = new Set<Promise<unknown>>();

  constructor(
    readonly database: Database<Tx>,
    config: Config,
  ) {
    this.client = new Client(config);
    this.runSlots = new Slots(database.poolSize || DEFAULT_POOL_SIZE);
    this.table = new GuardTable(database, this.client);
  }

  forgetTables(): void {
    this.table = new GuardTable(this.database, this.client);
    this.outboxTable = this.#preparation = undefined;
  }

  /** Returns what takes the messages in a test without a cluster. */
  chooseRecorder(): ((message: Message) => void) | undefined {
    return readContext().simulation?.record ?? this.recorder;
  }

  chooseCluster(): Cluster {
    return readContext().simulation ?? this.client;
  }

  get hasCallbacks(): boolean {
    const { url, keys } = this.client.settings;
    return readContext().simulation !== undefined || (url !== "" && keys.length > 0);
  }

  /**
   * Locates the database before the first callers take their connections, since they must not wait for a second one. A
   * failure matters only to a caller that needs its row, and that one tries again.
   */
  prepareCallers(): Promise<unknown> | undefined {
    if (!this.hasCallbacks || (this.steps.size === 0 && !this.callsServices)) return undefined;
    return (this.#preparation ??= this.table.locate().catch(() => undefined));
  }

  /** Returns what the callbacks of a step will check. */
  async prepareCallbacks(): Promise<Location> {
    if (readContext().simulation) return this.table.locate();
    if (!this.hasCallbacks) throw new TypeError(describeMissingUrl());
    const here = await this.table.locate();
    await this.table.recordCluster();
    return here;
  }

  describeCallback(name: string, branch: string): { url: string; signingKey: string } {
    const { url, keys } = this.client.settings;
    return { url: url + CALLBACK_PATH + name, signingKey: deriveKey(keys[0] ?? "", name, branch) };
  }

  /** Lets `close()` wait for the work, which it returns. */
  track<T>(work: Promise<T>): Promise<T> {
    const forget = (): void => void this.#running.delete(work);
    this.#running.add(work);
    work.then(forget, forget);
    return work;
  }

  trackReport<T>(report: Promise<T>): Promise<T> {
    const forget = (): void => void this.reports.delete(report);
    this.reports.add(report);
    report.then(forget, forget);
    return this.track(report);
  }

  async close(): Promise<void> {
    this.stop.abort();
    this.wakeProbe?.();
    const awaitRunning = (): Promise<unknown> => Promise.allSettled(this.#running);
    await this.client.closeConnections(awaitRunning().then(awaitRunning)); // and the conclusions of that work
  }
}
