import { AsyncLocalStorage } from "node:async_hooks";
import { randomUUID } from "node:crypto";

import { Batcher, encodeBatch, type Member } from "./batch.js";
import { clearInterval, limitWait, performance, setInterval, sleep } from "./clock.js";
import { type Config, completeConfig, parseBaseUrl, type Settings, suggestFixture } from "./config.js";
import { Once, readContext } from "./context.js";
import { AssentError, describe, OutcomeUnknown } from "./errors.js";
import { InDoubt, Nodes, type Reply } from "./exchange.js";
import { drawId, signPlan } from "./signature.js";
import { collectTrace } from "./trace.js";

const TIMEOUT_MS = 15_000;
const IDENTITY_MS = 1000;
const OUTAGE_ATTEMPT_MS = 1000;
const MAX_PAUSE_MS = 500;
const MAX_SHARED_BYTES = 16 * 1024;
const SHARED_PATHS = ["/transaction/step", "/transaction/conclude", "/transaction/rollback"];
const NOT_RUN = [307, 429, 503, 507];
/** These refusals are stored, so they also answer for earlier attempts of the request. */
const STORED = [404, 409, 422];

export type Fields = Record<string, unknown>;

export interface RequestOptions {
  /** How long the node may wait for the transaction's end. */
  waitMs?: number;
  timeoutMs?: number;
}

export interface OwnOptions extends RequestOptions {
  /**
   * Who waits for the request. That of a "transaction" fails at once in an outage. One in the "background" may wait for
   * a batch, and its repetitions do not keep the process alive. A "probe" tries each node once.
   */
  purpose?: "transaction" | "background" | "probe";
  /** The value of `performance.now()` at which the caller stops waiting. */
  deadline?: number | undefined;
}

/** A `Client`, or the simulation of `checkSteps()`. */
export interface Cluster {
  request<T = Fields>(method: string, path: string, body?: object, options?: OwnOptions): Promise<T>;
}

/** A saga whose steps the cluster calls. The manual's page on sagas explains the fields, and lists further ones. */
export interface Plan extends Fields {
  businessKey?: string;
  timeoutMs?: number;
  onFailure?: "compensate" | "retry" | "suspend";
  steps: (Fields & { actionUrl?: string; compensateUrl?: string; payload?: unknown; acknowledgeMs?: number })[];
}

/** If a transaction has an `outcome`, its `status` cannot be taken at face value. */
export interface State {
  xid: string;
  status: string;
  outcome?: string;
  reason: string;
}

/** Reports the end of a step that has `acknowledgeMs`. `incarnation` and `token` are those of the step's call. */
export interface Acknowledgement {
  xid: string;
  branch: string;
  outcome: "success" | "failure" | "error";
  result?: unknown;
  error?: string;
  op?: string;
  incarnation?: string;
  token?: number;
}

function readData<T>({ status, success, data, error }: Reply): T {
  if (success === true) return data as T;
  if (!error?.code) throw new InDoubt(`HTTP ${status} without a response of assent`);
  const { code, message, retryable } = error;
  const hasNotRun = NOT_RUN.includes(status) || code === "FOREIGN";
  if (!hasNotRun && status >= 500 && status !== 501) throw new InDoubt(`${code}: ${message}`);
  throw new AssentError(code, message, !hasNotRun, retryable === true);
}

/** Sends requests to the nodes of one cluster. */
export class Client implements Cluster {
  readonly settings: Settings;
  #nodes: Nodes;
  readonly #batcher = new Batcher((members) => this.#sendBatch(members));
  #identity = new Once<string>();
  #generation: string | undefined;
  #turn = 0; // counts the changes of the node
  #isClosing = false;

  /** Checks the settings, and makes no request. */
  constructor(config: Config = {}) {
    this.settings = completeConfig(config);
    this.#nodes = new Nodes(this.settings);
  }

  /** @internal Turns to the node of a test, which has no TLS, token or namespace. */
  replaceCluster({ endpoints, url, keys }: Pick<Settings, "endpoints" | "url" | "keys">): void {
    const parse = (one: string): string =>
      parseBaseUrl(one.includes("://") ? one : `http://${one}`, "ASSENT_TEST_ENDPOINTS");
    const plain = { tls: undefined, token: "", namespace: "", clusterIdentity: "" };
    Object.assign(this.settings, { ...plain, endpoints: endpoints.map(parse), url, keys });
    this.#nodes.close();
    [this.#nodes, this.#identity, this.#generation] = [new Nodes(this.settings), new Once(), undefined];
  }

  #checkEndpoints(): void {
    if (this.settings.endpoints.length === 0)
      throw new TypeError(`no node is given: set ASSENT_ENDPOINTS${suggestFixture()}`);
  }

  /** The identity on which the endpoints agree. */
  readIdentity(): Promise<string> {
    return this.#identity.get(async () => {
      const { clusterIdentity, endpoints } = this.settings;
      if (clusterIdentity) return clusterIdentity;
      this.#checkEndpoints();
      const found = new Set<string>();
      const limitMs = this.#nodes.isDown ? OUTAGE_ATTEMPT_MS : TIMEOUT_MS / 3;
      const questions = endpoints.map(async (_, node) => {
        const { headers } = await this.#nodes.exchange(node, "GET", "/livez", {}, undefined, limitMs);
        const identity = headers?.["assent-cluster"];
        if (typeof identity !== "string" || identity === "unknown") throw new Error("the node has no identity yet");
        found.add(identity);
      });
      await Promise.any(questions).catch(() => undefined);
      await Promise.race([Promise.allSettled(questions), sleep(IDENTITY_MS, undefined, { ref: false })]);
      const [identity, other] = found;
      if (other) throw new AssentError("FOREIGN", `the endpoints belong to the clusters ${identity} and ${other}`);
      if (!identity)
        throw new AssentError("UNREACHABLE", `no node responds at ${endpoints.join(", ")}${suggestFixture()}`, false);
      return identity;
    });
  }

  /** Adds the headers that all requests have to `own`, and makes one attempt at the present node. */
  async #attempt(
    method: string,
    target: string,
    own: object,
    body: string | undefined,
    limitMs: number,
  ): Promise<Reply> {
    const { token, namespace, application, endpoints } = this.settings;
    const headers: Record<string, string> = { ...own, "content-type": "application/json" };
    const encode = (text: string): string => Buffer.from(text).toString("latin1"); // as which Node.js writes headers
    if (token) headers.authorization = `Bearer ${token}`;
    if (namespace) headers["x-assent-namespace"] = encode(namespace);
    if (application) headers["assent-application"] = encode(application);
    headers["assent-cluster"] = await this.readIdentity();
    const node = this.#turn % endpoints.length;
    const reply = await this.#nodes.exchange(node, method, `/api/v1${target}`, headers, body, limitMs);
    if (reply.status === 200) this.#generation = reply.headers?.["assent-cluster-generation"]?.toString();
    return reply;
  }

  async #sendBatch(members: Member[]): Promise<Reply[]> {
    const [first, second] = members as [Member, Member?];
    if (!second)
      return [
        await first.runAsSender(() => this.#attempt("POST", first.path, first.headers, first.body, first.limitMs)),
      ];
    const limitMs = Math.max(...members.map((member) => member.limitMs));
    const reply = await this.#attempt("POST", "/batch", {}, encodeBatch(members), limitMs);
    // A refusal of the batch says nothing about a member, which is then repeated alone.
    if (reply.error?.code && reply.status < 500) throw new AssentError(reply.error.code, reply.error.message, false);
    const { responses } = readData<{ responses?: Reply[] }>(reply);
    if (responses?.length !== members.length) throw new InDoubt("the response to a batch is incomplete");
    return responses;
  }

  /**
   * Sends any request of the HTTP API, whose path is below /api/v1, and returns the response's data. Throws
   * `AssentError`, or `OutcomeUnknown` if the request may have run.
   */
  async request<T = Fields>(method: string, path: string, body?: object, options: OwnOptions = {}): Promise<T> {
    const { endpoints, injectTrace } = this.settings;
    this.#checkEndpoints();
    const { waitMs = 0, timeoutMs = TIMEOUT_MS, purpose } = options;
    const deadline = Math.min(performance.now() + timeoutMs + waitMs, options.deadline ?? Infinity);
    const target = waitMs ? `${path}?waitMs=${waitMs}` : path;
    const encoded = JSON.stringify(body) as string | undefined;
    const headers: Record<string, string> = { ...collectTrace(injectTrace), "idempotency-key": randomUUID() };
    const mayShare = purpose && SHARED_PATHS.includes(target) && Buffer.byteLength(encoded ?? "") <= MAX_SHARED_BYTES;
    const failsInOutage = (): boolean => (purpose === "transaction" || this.#isClosing) && this.#nodes.isDown;
    // An attempt in an outage is short, so a read learns that the outage has ended before it waits.
    if (waitMs && method === "GET" && failsInOutage())
      await this.request(method, path, body, { ...options, waitMs: 0 });
    const attemptMs = (purpose === "background" ? TIMEOUT_MS : timeoutMs) / 3 + waitMs; // a step may share that attempt
    const expire = (): Error => new AssentError("UNREACHABLE", `no node responds at ${endpoints.join(", ")}`, false);
    let isInDoubt = false;
    for (let attempts = 1; ; attempts++) {
      const [turn, generation, isHurried] = [this.#turn, this.#generation, failsInOutage()];
      const limitMs = Math.max(Math.min(isHurried ? OUTAGE_ATTEMPT_MS : attemptMs, deadline - performance.now()), 1);
      const pauseMs = Math.min(2 ** (attempts - 1), MAX_PAUSE_MS);
      let status = 0;
      try {
        // The search for the identity is shared, so it may last longer than this request.
        if (!this.#identity.value)
          await limitWait(this.readIdentity(), Math.max(deadline - performance.now(), 1), expire);
        const member = { path, body: encoded ?? "", headers, limitMs, runAsSender: AsyncLocalStorage.snapshot() };
        const reply = await (mayShare && attempts === 1 && !isHurried
          ? this.#batcher.add(member, purpose !== "background")
          : this.#attempt(method, target, headers, encoded, limitMs));
        status = reply.status;
        return readData<T>(reply);
      } catch (error) {
        if (!(error instanceof InDoubt || (error instanceof AssentError && !error.isFinal))) {
          throw isInDoubt && !STORED.includes(status) ? new OutcomeUnknown(error) : error;
        }
        if (error instanceof InDoubt && method !== "GET" && !isInDoubt) {
          isInDoubt = true;
          if (generation && path !== "/transaction/conclude") headers["assent-cluster-generation"] = generation;
        }
        if (this.#turn === turn) this.#turn++;
        const hasTriedAll = attempts >= endpoints.length && (purpose === "probe" || failsInOutage());
        if (hasTriedAll || performance.now() + pauseMs >= deadline) {
          if (isInDoubt) throw new OutcomeUnknown(error);
          throw error instanceof InDoubt ? new AssentError("UNREACHABLE", describe(error), false) : error;
        }
      }
      if (!failsInOutage())
        await sleep(pauseMs, undefined, { ref: purpose !== "background" || attempts < endpoints.length });
    }
  }

  /**
   * Starts a saga, and waits up to `waitMs` for its end. With a propagation key, its HTTP calls are signed. If its
   * `parent` is the present transaction, that one commits only once the saga is decided.
   */
  async submit(plan: Plan, waitMs = 0): Promise<State> {
    const xid = typeof plan.xid === "string" && plan.xid ? plan.xid : drawId("saga-");
    const { transaction } = readContext();
    if (transaction && plan.parent === transaction.xid) await transaction.prepareNested();
    const signed = signPlan(this.settings.keys, xid, plan);
    return this.request<State>("POST", "/transaction/saga", signed === plan ? plan : { ...signed, xid }, { waitMs });
  }

  /** Lets a saga go on. */
  acknowledge(acknowledgement: Acknowledgement): Promise<State> {
    return this.request("POST", "/transaction/acknowledge", acknowledgement);
  }

  /** Returns the state of a transaction, and waits up to `waitMs` for its end. An unknown xid has `TXN_NOT_FOUND`. */
  readStatus(xid: string, waitMs = 0): Promise<State> {
    return this.request("GET", `/transaction/status/${encodeURIComponent(xid)}`, undefined, {
      waitMs,
      purpose: "transaction",
    });
  }

  /** Closes the connections, once `pending` has ended. Until then, no request outlasts an outage. */
  async closeConnections(pending?: Promise<unknown>): Promise<void> {
    this.#isClosing = true;
    const keepAlive = setInterval(() => undefined, TIMEOUT_MS); // the pauses in the background do not
    await pending?.catch(() => undefined);
    clearInterval(keepAlive);
    this.#nodes.close();
  }
}
