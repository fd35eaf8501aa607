import { readFileSync } from "node:fs";
import type { SecureContextOptions } from "node:tls";

import { injectTrace } from "./trace.js";

const MIN_KEY_LENGTH = 32;

/** An absent setting takes the environment variable beside it. */
export interface Config {
  /** ASSENT_ENDPOINTS: the nodes, as HOST:PORT or https://HOST:PORT. */
  endpoints?: string[];
  /** ASSENT_NAMESPACE */
  namespace?: string;
  /** ASSENT_TOKEN */
  token?: string;
  /** ASSENT_CLUSTER_IDENTITY */
  clusterIdentity?: string;
  /** ASSENT_APPLICATION or OTEL_SERVICE_NAME: the name that operators see. */
  application?: string;
  /** ASSENT_PROPAGATION_KEY: the first signs, and all verify. */
  keys?: string[];
  /** ASSENT_SERVICE_URL: where the nodes reach any instance of this service. */
  url?: string;
  /** For the connections to the nodes. By default they trust the file ASSENT_CA_FILE, or else the system. */
  tls?: SecureContextOptions;
  /** The name under which the database is registered. Only the outbox needs it. */
  resource?: string;
  /** Sets `traceparent` and `tracestate`. By default they are those of OpenTelemetry's span, or else of the request. */
  injectTrace?: (headers: Record<string, string>) => void;
  /** Gets the failures of callbacks and of work in the background. By default it is `console.error`. */
  log?: (message: string, error?: unknown) => void;
}

export type Settings = Required<Omit<Config, "tls">> & { tls: SecureContextOptions | undefined };

/** Returns the end of an error's message about a missing node or setting. */
export function suggestFixture(): string {
  const { NODE_TEST_CONTEXT, VITEST, NODE_ENV } = process.env;
  const isTest = NODE_TEST_CONTEXT || VITEST || NODE_ENV === "test" || process.execArgv.includes("--test");
  return isTest ? "; in a test, import assent/testing before the service, and call useAssent()" : "";
}

function readVariable(name: string): string {
  return process.env[name]?.trim() ?? "";
}

function readList(name: string): string[] {
  return readVariable(name)
    .split(",")
    .map((item) => item.trim())
    .filter(Boolean);
}

/** Returns the URL without a final slash. `setting` names it in the error. */
export function parseBaseUrl(text: string, setting: string): string {
  if (!/^https?:\/\/[^?#@\s]+$/i.test(text) || !URL.canParse(text)) {
    throw new TypeError(`${setting} needs the form http://HOST:PORT/PATH or https://HOST:PORT/PATH`);
  }
  return new URL(text).href.replace(/\/+$/, "");
}

export function completeConfig(config: Config): Settings {
  const caFile = readVariable("ASSENT_CA_FILE");
  const tls = config.tls ?? (caFile ? { ca: readFileSync(caFile) } : undefined);
  const token = config.token ?? readVariable("ASSENT_TOKEN");
  const scheme = token || tls ? "https://" : "http://";
  const endpoints = (config.endpoints ?? readList("ASSENT_ENDPOINTS")).map((endpoint) =>
    parseBaseUrl(endpoint.includes("://") ? endpoint : scheme + endpoint, "ASSENT_ENDPOINTS"),
  );
  if (scheme === "https://" && !endpoints.every((endpoint) => endpoint.startsWith(scheme))) {
    throw new TypeError("with a token or TLS settings, every node needs an https:// address");
  }
  const keys = config.keys?.map((key) => key.trim()) ?? readList("ASSENT_PROPAGATION_KEY");
  if (keys.some((key) => key.length < MIN_KEY_LENGTH)) {
    throw new TypeError(`each key of ASSENT_PROPAGATION_KEY needs ${MIN_KEY_LENGTH} characters`);
  }
  const url = config.url ?? readVariable("ASSENT_SERVICE_URL");
  const settings = {
    endpoints,
    tls,
    token,
    keys,
    url: url && parseBaseUrl(url, "ASSENT_SERVICE_URL"),
    namespace: config.namespace ?? readVariable("ASSENT_NAMESPACE"),
    clusterIdentity: config.clusterIdentity ?? readVariable("ASSENT_CLUSTER_IDENTITY"),
    application: config.application ?? (readVariable("ASSENT_APPLICATION") || readVariable("OTEL_SERVICE_NAME")),
    resource: config.resource ?? "",
    injectTrace: config.injectTrace ?? injectTrace,
    log: config.log ?? console.error,
  };
  const hidden = { enumerable: false }; // so that printing the settings shows no secret
  return Object.defineProperties(settings, { tls: hidden, token: hidden, keys: hidden });
}
