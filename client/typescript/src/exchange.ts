import http from "node:http";
import https from "node:https";
import { urlToHttpOptions } from "node:url";

import { clearTimeout, performance, setTimeout } from "./clock.js";
import type { Settings } from "./config.js";
import { Once } from "./context.js";
import { AssentError } from "./errors.js";

const DOWN_AFTER_MS = 5000;

/** A response of the HTTP API. It has neither `data` nor `error` if its body is not one of assent. */
export interface Reply {
  status: number;
  success?: boolean;
  data?: unknown;
  error?: { code: string; message: string; retryable?: boolean };
  headers?: http.IncomingHttpHeaders;
}

/** An attempt has failed, but the node may have run the request. */
export class InDoubt extends Error {}

function parseBody(text: string): Omit<Reply, "status"> {
  try {
    return JSON.parse(text) as Reply;
  } catch {
    return {}; // a proxy may have forwarded the request
  }
}

/** Makes single attempts at the nodes of one cluster, and notices when all of them fail. */
export class Nodes {
  readonly identity = new Once<string>();
  generation: string | undefined;
  /** Counts the changes of the node. */
  turn = 0;
  /** The probe has shown that the cluster reaches the service's URL. */
  reachesService = false;
  readonly #options: http.RequestOptions[];
  readonly #agents: Record<string, http.Agent>;
  /** The nodes that have failed since the last response of any, and when that began. */
  readonly #failed = new Set<number>();
  #failingSince = 0;

  constructor(
    readonly endpoints: string[],
    tls: Settings["tls"],
    /** Empty if the nodes are to be asked for it. */
    readonly givenIdentity: string,
  ) {
    const options = { keepAlive: true, timeout: 5000 };
    this.#agents = { "http:": new http.Agent(options), "https:": new https.Agent({ ...options, ...tls }) };
    this.#options = endpoints.map((endpoint) => {
      const { protocol, hostname, port, path } = urlToHttpOptions(new URL(endpoint));
      return { protocol, hostname, port, path: path === "/" ? "" : path, agent: this.#agents[protocol ?? ""] };
    });
  }

  get isDown(): boolean {
    return this.#failed.size === this.#options.length && performance.now() - this.#failingSince >= DOWN_AFTER_MS;
  }

  #noteFailure(node: number): void {
    if (this.#failed.size === 0) this.#failingSince = performance.now();
    this.#failed.add(node);
  }

  exchange(
    node: number,
    method: string,
    target: string,
    headers: http.OutgoingHttpHeaders,
    body: string | undefined,
    limitMs: number,
  ): Promise<Reply> {
    const options = this.#options[node] as http.RequestOptions;
    const isSecure = options.protocol === "https:";
    return new Promise((resolve, reject) => {
      const request = (isSecure ? https : http).request({ ...options, path: options.path + target, method, headers });
      const expire = (): unknown => request.destroy(new Error(`no response within ${Math.round(limitMs)} ms`));
      const timer = setTimeout(expire, limitMs);
      let isSent = false;
      const fail = ({ message }: Error): void => {
        this.#noteFailure(node);
        const endpoint = this.endpoints[node];
        reject(isSent ? new InDoubt(message) : new AssentError("UNREACHABLE", `${endpoint}: ${message}`, false));
      };
      request.on("socket", (socket) => {
        isSent = request.reusedSocket || !socket.connecting;
        if (!isSent) socket.once(isSecure ? "secureConnect" : "connect", () => (isSent = true));
      });
      request.on("error", fail).on("close", () => clearTimeout(timer));
      request.on("response", (response) => {
        let text = "";
        response.setEncoding("utf8").on("error", fail);
        response.on("data", (chunk: string) => (text += chunk));
        response.on("end", () => {
          const reply = { ...parseBody(text), status: response.statusCode ?? 0, headers: response.headers };
          const first = (reply.data as { responses?: Reply[] } | undefined)?.responses?.[0] ?? reply;
          if (first.error?.code === "NO_LEADER") this.#noteFailure(node);
          else this.#failed.clear();
          resolve(reply);
        });
      });
      request.end(body);
    });
  }

  async askIdentity(node: number, limitMs: number): Promise<string> {
    const { headers } = await this.exchange(node, "GET", "/livez", {}, undefined, limitMs);
    const identity = headers?.["assent-cluster"];
    if (typeof identity !== "string" || identity === "unknown") throw new Error("the node has no identity yet");
    return identity;
  }

  close(): void {
    for (const agent of Object.values(this.#agents)) agent.destroy();
  }
}
