import type { IncomingMessage, ServerResponse } from "node:http";

import { runCaller, type TransactionOptions } from "./caller.js";
import type { Client, Plan } from "./client.js";
import type { Config } from "./config.js";
import { consumeMessage, handleStep, type MessageHeaders, type StepHandlers } from "./consumer.js";
import { Core } from "./core.js";
import type { Database } from "./database.js";
import { createFetch } from "./fetch.js";
import { probeUrl, pruneRegularly } from "./maintenance.js";
import { serveRequest } from "./middleware.js";
import { Outbox, type SendOptions } from "./outbox.js";
import { declareStep, type StepOptions } from "./step.js";
import { checkSteps } from "./testing.js";

/** Runs the steps, the callers and the outbox of one database. */
export class Service<Tx> {
  readonly client: Client;
  readonly #core: Core<Tx>;
  readonly #outbox: Outbox<Tx>;
  readonly #stop = new AbortController();

  /** Checks the settings, and starts the work in the background. Neither the cluster nor the database need be up. */
  constructor(database: Database<Tx>, config: Config = {}) {
    const core = (this.#core = new Core(database, config));
    this.client = core.client;
    this.#outbox = new Outbox(core);
    if (core.client.settings.endpoints.length > 0) {
      core.runInBackground(probeUrl(core, this.#stop.signal));
      core.runInBackground(pruneRegularly(core, this.#stop.signal));
    }
  }

  /** Ends the work in the background, and waits until the cluster has been told of the last commits. */
  async close(): Promise<void> {
    this.#stop.abort();
    await this.#core.awaitBackground();
    this.client.closeConnections();
  }

  /** Declares a saga or TCC step, and returns the function that calls it. Declare all before the service listens. */
  declareStep<A, R, KeepsResult extends boolean = false>(
    name: string,
    options: StepOptions<Tx, A, R, KeepsResult>,
  ): (argument: A) => Promise<R> {
    return declareStep(this.#core, name, options);
  }

  /**
   * Runs `work` in a database transaction, whose commit decides all steps that it calls, here and in other services.
   * Without a step it never contacts the cluster.
   *
   * Throws `RolledBack` if the work or a step fails. Throws `OutcomeUnknown` if the commit's result cannot be
   * determined, or if a service has responded without joining. Without steps, the commit's error is the driver's.
   */
  transaction<T>(work: (tx: Tx) => Promise<T>, options: TransactionOptions = {}): Promise<T> {
    return runCaller(this.#core, work, options);
  }

  /**
   * For Express or `node:http`. It serves the callbacks, and lets other requests join their callers' transactions.
   * Add it before body parsers and authentication, because callbacks are signed instead.
   */
  readonly middleware = (request: IncomingMessage, response: ServerResponse, next: () => void): void => {
    serveRequest(this.#core, request, response, next);
  };

  /** The same for Fastify, as the first `onRequest` hook. */
  readonly fastifyHook = (
    request: { raw: IncomingMessage },
    reply: { raw: ServerResponse },
    done: () => void,
  ): void => {
    serveRequest(this.#core, request.raw, reply.raw, done);
  };

  /** Returns a `fetch` whose requests below these URLs join the current transaction, and follow no redirect then. */
  createFetch(services: string[], send: typeof fetch = fetch): typeof fetch {
    return createFetch(this.client.settings.keys, services, send);
  }

  /**
   * Delivers `payload` to `url` if and only if `tx` commits. It is sent as JSON, unless it is a `Uint8Array`; null with
   * a key is a tombstone.
   *
   * The message of a step waits until the global transaction commits. If that rolls back, the messages of the step's
   * compensation are discarded too, unless a later message of their key has left.
   */
  async send(tx: Tx, url: string, payload: unknown, options: SendOptions = {}): Promise<void> {
    await this.#outbox.send(tx, url, payload, options);
  }

  /** Starts a saga through the outbox, if and only if `tx` commits, and returns its xid. */
  startSaga(tx: Tx, plan: Plan & { xid?: never }): Promise<string | undefined> {
    return this.#outbox.send(tx, "saga:", plan, {});
  }

  /**
   * Runs `work` in one transaction with the record that `consumer` has handled a broker's message, unless that record
   * exists. Acknowledge the message to the broker afterwards. Give each handler a constant name of its own.
   */
  consume(consumer: string, headers: MessageHeaders, work: (tx: Tx) => Promise<unknown>): Promise<void> {
    return consumeMessage(this.#core, consumer, headers, work);
  }

  /**
   * Runs the action or the compensation of a saga's step that a broker has delivered, at most once, and acknowledges
   * it to the cluster. Acknowledge the message to the broker afterwards, or have it delivered again if this throws.
   */
  handleStep<A, R>(
    headers: MessageHeaders,
    body: string | Uint8Array,
    handlers: StepHandlers<Tx, A, R>,
  ): Promise<void> {
    return handleStep(this.#core, headers, body, handlers);
  }

  /**
   * Tests steps with the database, but without a cluster. It runs `work` as a transaction whose commit fails, and throws
   * unless the compensations restore what `observe` reads. It then commits `work`, and returns the state after the
   * confirms. The work must call a step, and no other service.
   */
  checkSteps<State>(work: (tx: Tx) => Promise<unknown>, observe: () => Promise<State>): Promise<State> {
    return checkSteps(this.#core, work, observe);
  }
}
