import { AsyncLocalStorage } from "node:async_hooks";
import { randomUUID } from "node:crypto";

import { Batcher, encodeBatch, type Member } from "./batch.js";
import { clearInterval, limitWait, performance, setInterval, sleep } from "./clock.js";
import { type Config, completeConfig, parseBaseUrl, type Settings, suggestFixture } from "./config.js";
import { readContext } from "./context.js";
import { AssentError, describe, OutcomeUnknown } from "./errors.js";
import { InDoubt, Nodes, type Reply } from "./exchange.js";
import { explainStay, type Move, MOVED, reachTarget } from "./move.js";
import { drawId, signPlan } from "./signature.js";
import { collectTrace } from "./trace.js";

const TIMEOUT_MS = 15_000;
const IDENTITY_MS = 1000;
const OUTAGE_ATTEMPT_MS = 1000;
const MAX_PAUSE_MS = 500;
/** That one request follows. */
const MAX_MOVES = 8;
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

/** Sends requests to the nodes of the cluster that has its namespace. */
export class Client implements Cluster {
  readonly settings: Settings;
  /** @internal It is replaced when the namespace moves. */
  nodes: Nodes;
  readonly #batcher = new Batcher((members) => this.#sendBatch(members));
  #isClosing = false;

  /** Checks the settings, and makes no request. */
  constructor(config: Config = {}) {
    this.settings = completeConfig(config);
    this.nodes = new Nodes(this.settings.endpoints, this.settings.tls, this.settings.clusterIdentity);
  }

  /** @internal Turns to the node of a test, which has no TLS, token or namespace. */
  replaceCluster({ endpoints, url, keys }: Pick<Settings, "endpoints" | "url" | "keys">): void {
    const parse = (one: string): string =>
      parseBaseUrl(one.includes("://") ? one : `http://${one}`, "ASSENT_TEST_ENDPOINTS");
    const plain = { tls: undefined, token: "", namespace: "", clusterIdentity: "" };
    Object.assign(this.settings, { ...plain, endpoints: endpoints.map(parse), url, keys });
    this.nodes.close();
    this.nodes = new Nodes(this.settings.endpoints, undefined, "");
  }

  #checkEndpoints(): void {
    if (this.settings.endpoints.length === 0)
      throw new TypeError(`no node is given: set ASSENT_ENDPOINTS${suggestFixture()}`);
  }

  /** The identity on which the endpoints agree. */
  readIdentity(): Promise<string> {
    return this.#findIdentity(this.nodes);
  }

  #findIdentity(nodes: Nodes): Promise<string> {
    return nodes.identity.get(async () => {
      const { givenIdentity, endpoints } = nodes;
      if (givenIdentity) return givenIdentity;
      this.#checkEndpoints();
      const found = new Set<string>();
      const limitMs = nodes.isDown ? OUTAGE_ATTEMPT_MS : TIMEOUT_MS / 3;
      const questions = endpoints.map(async (_, node) => found.add(await nodes.askIdentity(node, limitMs)));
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
    nodes: Nodes,
    method: string,
    target: string,
    own: object,
    body: string | undefined,
    limitMs: number,
  ): Promise<Reply> {
    const { token, namespace, application } = this.settings;
    const headers: Record<string, string> = { ...own, "content-type": "application/json" };
    const encode = (text: string): string => Buffer.from(text).toString("latin1"); // as which Node.js writes headers
    if (token) headers.authorization = `Bearer ${token}`;
    if (namespace) headers["x-assent-namespace"] = encode(namespace);
    if (application) headers["assent-application"] = encode(application);
    headers["assent-cluster"] = await this.#findIdentity(nodes);
    const node = nodes.turn % nodes.endpoints.length;
    const reply = await nodes.exchange(node, method, `/api/v1${target}`, headers, body, limitMs);
    if (reply.status === 200) nodes.generation = reply.headers?.["assent-cluster-generation"]?.toString();
    return reply;
  }

  async #sendBatch(members: Member[]): Promise<Reply[]> {
    const [first, second] = members as [Member, Member?];
    if (!second)
      return [
        await first.runAsSender(() =>
          this.#attempt(this.nodes, "POST", first.path, first.headers, first.body, first.limitMs),
        ),
      ];
    const limitMs = Math.max(...members.map((member) => member.limitMs));
    const reply = await this.#attempt(this.nodes, "POST", "/batch", {}, encodeBatch(members), limitMs);
    // A refusal of the batch says nothing about a member, which is then repeated alone.
    if (reply.error?.code && reply.status < 500) throw new AssentError(reply.error.code, reply.error.message, false);
    const { responses } = readData<{ responses?: Reply[] }>(reply);
    if (responses?.length !== members.length) throw new InDoubt("the response to a batch is incomplete");
    return responses;
  }

  /** Switches to the cluster that the source names, unless the namespace has come back. */
  async #follow(source: Nodes, limitMs: number): Promise<void> {
    if (this.nodes !== source) return; // another request was faster
    const move = readData<Move>(await this.#attempt(source, "GET", "/namespace/move", {}, undefined, limitMs));
    if (move.status !== "MOVED" && move.status !== "ARRIVING") return;
    const target = await reachTarget(this.settings, source, move, limitMs);
    if (this.nodes !== source) return target.close();
    this.nodes = target; // the source's connections end when they are idle
    this.settings.log(
      `assent: the namespace ${JSON.stringify(this.settings.namespace)} has moved to cluster ${move.cluster} at ` +
        `${move.endpoints}: the client follows, but its configuration is outdated`,
    );
  }

  /**
   * Sends any request of the HTTP API, whose path is below /api/v1, and returns the response's data. Throws
   * `AssentError`, or `OutcomeUnknown` if the request may have run.
   */
  async request<T = Fields>(method: string, path: string, body?: object, options: OwnOptions = {}): Promise<T> {
    this.#checkEndpoints();
    const { waitMs = 0, timeoutMs = TIMEOUT_MS, purpose } = options;
    const deadline = Math.min(performance.now() + timeoutMs + waitMs, options.deadline ?? Infinity);
    const target = waitMs ? `${path}?waitMs=${waitMs}` : path;
    const encoded = JSON.stringify(body) as string | undefined;
    const headers: Record<string, string> = {
      ...collectTrace(this.settings.injectTrace),
      "idempotency-key": randomUUID(),
    };
    const mayShare = purpose && SHARED_PATHS.includes(target) && Buffer.byteLength(encoded ?? "") <= MAX_SHARED_BYTES;
    let nodes = this.nodes;
    const failsInOutage = (): boolean => (purpose === "transaction" || this.#isClosing) && nodes.isDown;
    // An attempt in an outage is short, so a read learns that the outage has ended before it waits.
    if (waitMs && method === "GET" && failsInOutage())
      await this.request(method, path, body, { ...options, waitMs: 0 });
    const attemptMs = (purpose === "background" ? TIMEOUT_MS : timeoutMs) / 3 + waitMs; // a step may share that attempt
    const expire = (): Error =>
      new AssentError("UNREACHABLE", `no node responds at ${nodes.endpoints.join(", ")}`, false);
    let isInDoubt = false;
    let moves = 0;
    for (let attempts = 1; ; attempts++) {
      if (!isInDoubt) nodes = this.nodes; // otherwise it leaves a cluster only if that has refused it
      const [turn, generation, isHurried] = [nodes.turn, nodes.generation, failsInOutage()];
      const limitMs = Math.max(Math.min(isHurried ? OUTAGE_ATTEMPT_MS : attemptMs, deadline - performance.now()), 1);
      const pauseMs = Math.min(2 ** (attempts - 1), MAX_PAUSE_MS);
      let status = 0;
      try {
        // The search for the identity is shared, so it may last longer than this request.
        if (!nodes.identity.value)
          await limitWait(this.#findIdentity(nodes), Math.max(deadline - performance.now(), 1), expire);
        const member = { path, body: encoded ?? "", headers, limitMs, runAsSender: AsyncLocalStorage.snapshot() };
        const reply = await (mayShare && attempts === 1 && !isHurried
          ? this.#batcher.add(member, purpose !== "background")
          : this.#attempt(nodes, method, target, headers, encoded, limitMs));
        status = reply.status;
        return readData<T>(reply);
      } catch (caught) {
        let error = caught;
        if (caught instanceof AssentError && caught.code === MOVED && moves < MAX_MOVES) {
          try {
            await this.#follow(nodes, Math.min(limitMs, timeoutMs / 3));
            if (nodes !== this.nodes) delete headers["assent-cluster-generation"]; // the target has the stored responses
            nodes = this.nodes;
            moves++;
            continue;
          } catch (obstacle) {
            error = explainStay(caught, obstacle);
          }
        }
        if (!(error instanceof InDoubt || (error instanceof AssentError && !error.isFinal))) {
          throw isInDoubt && !STORED.includes(status) ? new OutcomeUnknown(error) : error;
        }
        if (error instanceof InDoubt && method !== "GET") {
          isInDoubt = true;
          if (generation && path !== "/transaction/conclude") headers["assent-cluster-generation"] ??= generation;
        }
        if (nodes.turn === turn) nodes.turn++;
        const hasTriedAll = attempts >= nodes.endpoints.length && (purpose === "probe" || failsInOutage());
        if (hasTriedAll || performance.now() + pauseMs >= deadline) {
          if (isInDoubt) throw new OutcomeUnknown(error);
          throw error instanceof InDoubt ? new AssentError("UNREACHABLE", describe(error), false) : error;
        }
      }
      if (!failsInOutage())
        await sleep(pauseMs, undefined, { ref: purpose !== "background" || attempts < nodes.endpoints.length });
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
    this.nodes.close();
  }
}
