// Carries the trace context, with the application's OpenTelemetry if it has one.
import type { IncomingHttpHeaders } from "node:http";

import { readContext, runInContext } from "./context.js";

const NAMES = ["traceparent", "tracestate"];
const TRACE_VALUE = /^[\t -~]{1,512}$/;
/** Where all copies of @opentelemetry/api 1.x share what the SDK has registered. */
const REGISTRY = Symbol.for("opentelemetry.js.api.1");

type Carrier = IncomingHttpHeaders;

const ACCESS = {
  get: (carrier: Carrier, name: string): unknown => carrier[name],
  keys: (carrier: Carrier): string[] => Object.keys(carrier),
  set: (carrier: Carrier, name: string, value: string): void => void (carrier[name] = value),
};

interface Registry {
  context?: { active(): unknown; with<T>(context: unknown, work: () => T): T };
  propagation?: {
    inject(context: unknown, carrier: Carrier, setter: typeof ACCESS): void;
    extract(context: unknown, carrier: Carrier, getter: typeof ACCESS): unknown;
  };
}

function readRegistry(): Registry {
  return (globalThis as { [REGISTRY]?: Registry })[REGISTRY] ?? {};
}

function readActiveSpan(): Carrier {
  const { context, propagation } = readRegistry();
  const carrier: Carrier = {};
  if (context) propagation?.inject(context.active(), carrier, ACCESS);
  return carrier;
}

function readTraceId({ traceparent }: Carrier): string | undefined {
  return typeof traceparent === "string" ? traceparent.split("-")[1] : undefined;
}

/** Sets the trace headers from the active span, or else from the request or message that is being handled. */
export function injectTrace(headers: Record<string, string>): void {
  const active = readActiveSpan();
  const source = active.traceparent ? active : readContext().received;
  for (const name of NAMES) {
    const value = source?.[name];
    if (typeof value === "string") headers[name] = value;
  }
}

/** Returns the headers that `inject` sets, without a trace context that is too long or cannot be sent. */
export function collectTrace(inject: (headers: Record<string, string>) => void): Record<string, string> {
  const headers: Record<string, string> = {};
  inject(headers);
  if (!TRACE_VALUE.test(headers.traceparent ?? "")) delete headers.traceparent;
  if (!headers.traceparent || !TRACE_VALUE.test(headers.tracestate ?? "")) delete headers.tracestate;
  return headers;
}

/** Runs `work` in the trace of a callback or message. A span that an instrumentation has begun in that trace stays. */
export function continueTrace<T>(received: Carrier, work: () => T): T {
  const id = readTraceId(received);
  if (!id) return work();
  const { context, propagation } = readRegistry();
  const run = (): T => runInContext({ received }, work);
  if (!context || !propagation || id === readTraceId(readActiveSpan())) return run();
  return context.with(propagation.extract(context.active(), received, ACCESS), run);
}
