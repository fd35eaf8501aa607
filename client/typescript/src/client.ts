import { randomUUID } from "node:crypto";
import http from "node:http";
import https from "node:https";
import { setTimeout as sleep } from "node:timers/promises";

import { type Config, completeConfig, type Settings } from "./config.js";
import { Once } from "./context.js";
import { AssentError, describe, OutcomeUnknown } from "./errors.js";

const TIMEOUT_MS = 15_000;
const IDENTITY_MS = 1000;
const MAX_PAUSE_MS = 1000;
const NOT_RUN = [429, 503, 507];
/** These refusals are stored, so they also answer for earlier attempts of the request. */
const STORED = [404, 409, 422];

export type Fields = Record<string, unknown>;

export interface RequestOptions {
  /** How long the node may wait for the transaction's end. */
  waitMs?: number;
  timeoutMs?: number;
}

/** A `Client`, or the simulation of `checkSteps()`. */
export interface Cluster {
  request<T = Fields>(method: string, path: string, body?: object, options?: RequestOptions): Promise<T>;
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

interface Response {
  status: number;
  headers: http.IncomingHttpHeaders;
  text: string;
}

/** An attempt has failed, but the node may have run the request. */
class InDoubt extends Error {}

function parseResponse<T>({ status, text }: Response): T {
  let envelope:
    { success?: boolean; data?: T; error?: { code: string; message: string; retryable?: boolean } } | undefined;
  try {
    envelope = JSON.parse(text) as typeof envelope;
  } catch {
    // A proxy may have forwarded the request.
  }
  if (envelope?.success === true) return envelope.data as T;
  if (!envelope?.error?.code) throw new InDoubt(`HTTP ${status} without a response of assent`);
  const { code, message, retryable } = envelope.error;
  const hasNotRun = NOT_RUN.includes(status) || code === "FOREIGN";
  if (!hasNotRun && status >= 500 && status !== 501) throw new InDoubt(`${code}: ${message}`);
  throw new AssentError(code, message, !hasNotRun, retryable === true);
}

/** Sends requests to the nodes of one cluster. */
export class Client implements Cluster {
  readonly settings: Settings;
  readonly #agents: Record<"http:" | "https:", http.Agent>;
  readonly #identity = new Once<string>();
  #generation: string | undefined;
  #turn = 0; // counts the changes of the node

  /** Checks the settings, and makes no request. */
  constructor(config: Config = {}) {
    this.settings = completeConfig(config);
    const options = { keepAlive: true, timeout: 5000 };
    this.#agents = {
      "http:": new http.Agent(options),
      "https:": new https.Agent({ ...options, ...this.settings.tls }),
    };
  }

  #exchange(
    url: string,
    method: string,
    headers: http.OutgoingHttpHeaders,
    body: string | undefined,
    limitMs: number,
  ): Promise<Response> {
    const protocol = url.startsWith("https:") ? "https:" : "http:";
    return new Promise((resolve, reject) => {
      const request = (protocol === "https:" ? https : http).request(url, {
        method,
        headers,
        agent: this.#agents[protocol],
      });
      const timer = setTimeout(
        () => request.destroy(new Error(`no response within ${Math.round(limitMs)} ms`)),
        limitMs,
      );
      let isSent = false;
      const fail = (error: Error): void => {
        reject(isSent ? new InDoubt(error.message) : new AssentError("UNREACHABLE", `${url}: ${error.message}`, false));
      };
      request.on("socket", (socket) => {
        isSent = request.reusedSocket || !socket.connecting;
        if (!isSent) socket.once(protocol === "https:" ? "secureConnect" : "connect", () => (isSent = true));
      });
      request.on("error", fail).on("close", () => clearTimeout(timer));
      request.on("response", (response) => {
        let text = "";
        response
          .setEncoding("utf8")
          .on("data", (chunk: string) => (text += chunk))
          .on("error", fail);
        response.on("end", () => resolve({ status: response.statusCode ?? 0, headers: response.headers, text }));
      });
      request.end(body);
    });
  }

  /** The identity on which the endpoints agree. */
  readIdentity(): Promise<string> {
    return this.#identity.get(async () => {
      const { clusterIdentity, endpoints } = this.settings;
      if (clusterIdentity) return clusterIdentity;
      const found = new Set<string>();
      const questions = endpoints.map(async (endpoint) => {
        const identity = (await this.#exchange(`${endpoint}/livez`, "GET", {}, undefined, TIMEOUT_MS / 3)).headers[
          "assent-cluster"
        ];
        if (typeof identity !== "string" || identity === "unknown") throw new Error("the node has no identity yet");
        found.add(identity);
      });
      await Promise.any(questions).catch(() => undefined);
      await Promise.race([Promise.allSettled(questions), sleep(IDENTITY_MS, undefined, { ref: false })]);
      const [identity, other] = found;
      if (other) throw new AssentError("FOREIGN", `the endpoints belong to the clusters ${identity} and ${other}`);
      if (!identity) throw new AssentError("UNREACHABLE", `no node responds at ${endpoints.join(", ")}`, false);
      return identity;
    });
  }

  #buildHeaders(): Record<string, string> {
    const { token, namespace, application, injectTrace } = this.settings;
    const headers: Record<string, string> = { "content-type": "application/json", "idempotency-key": randomUUID() };
    const encode = (text: string): string => Buffer.from(text).toString("latin1"); // as which Node.js writes headers
    if (token) headers.authorization = `Bearer ${token}`;
    if (namespace) headers["x-assent-namespace"] = encode(namespace);
    if (application) headers["assent-application"] = encode(application);
    injectTrace(headers);
    return headers;
  }

  /**
   * Sends any request of the HTTP API, whose path is below /api/v1, and returns the response's data. Throws
   * `AssentError`, or `OutcomeUnknown` if the request may have run.
   */
  async request<T = Fields>(method: string, path: string, body?: object, options: RequestOptions = {}): Promise<T> {
    const { endpoints } = this.settings;
    if (endpoints.length === 0) throw new TypeError("no node is given: set ASSENT_ENDPOINTS");
    const { waitMs = 0, timeoutMs = TIMEOUT_MS } = options;
    const target = `/api/v1${path}${waitMs ? `?waitMs=${waitMs}` : ""}`;
    const [headers, encoded, deadline] = [
      this.#buildHeaders(),
      JSON.stringify(body),
      performance.now() + timeoutMs + waitMs,
    ];
    let isInDoubt = false;
    for (let pauseMs = 1; ; pauseMs = Math.min(2 * pauseMs, MAX_PAUSE_MS)) {
      const [turn, generation] = [this.#turn, this.#generation];
      let status = 0;
      try {
        headers["assent-cluster"] = await this.readIdentity();
        const url = `${endpoints[turn % endpoints.length]}${target}`;
        const response = await this.#exchange(url, method, headers, encoded, timeoutMs / 3 + waitMs);
        status = response.status;
        if (status === 200) this.#generation = response.headers["assent-cluster-generation"]?.toString();
        return parseResponse<T>(response);
      } catch (error) {
        if (!(error instanceof InDoubt || (error instanceof AssentError && !error.isFinal))) {
          throw isInDoubt && !STORED.includes(status) ? new OutcomeUnknown(error) : error;
        }
        if (error instanceof InDoubt && method !== "GET" && !isInDoubt) {
          isInDoubt = true;
          if (generation) headers["assent-cluster-generation"] = generation;
        }
        if (this.#turn === turn) this.#turn++;
        if (performance.now() + pauseMs >= deadline) {
          if (isInDoubt) throw new OutcomeUnknown(error);
          throw error instanceof InDoubt ? new AssentError("UNREACHABLE", describe(error), false) : error;
        }
      }
      await sleep(pauseMs);
    }
  }

  /** Starts a saga, and waits up to `waitMs` for its end. */
  submit(plan: Plan, waitMs = 0): Promise<State> {
    return this.request("POST", "/transaction/saga", plan, { waitMs });
  }

  /** Lets a saga go on. */
  acknowledge(acknowledgement: Acknowledgement): Promise<State> {
    return this.request("POST", "/transaction/acknowledge", acknowledgement);
  }

  closeConnections(): void {
    for (const agent of Object.values(this.#agents)) agent.destroy();
  }
}
