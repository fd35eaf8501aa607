import type { IncomingMessage, ServerResponse } from "node:http";

import { checkNotNested, runCaller, type TransactionOptions } from "./caller.js";
import { checkSteps, type Simulation } from "./check.js";
import type { Client, Fields, Plan } from "./client.js";
import type { Config } from "./config.js";
import { consumeMessage, type ConsumeOptions, handleStep, type MessageHeaders } from "./consumer.js";
import { readContext, runDetached } from "./context.js";
import { Core, cores } from "./core.js";
import type { Database } from "./database.js";
import { createFetch, type JoinedFetch } from "./fetch.js";
import type { FieldsOption } from "./fields.js";
import type { StepHandlers } from "./guard.js";
import { probeUrl, pruneRegularly } from "./maintenance.js";
import { serveRequest } from "./middleware.js";
import { Outbox, type SendOptions } from "./outbox.js";
import { type Process, ProcessDeclaration, type ProcessOptions } from "./process.js";
import { declareReceiver, type Receiver, type ReceiverOptions } from "./receiver.js";
import { declareStep, type Step, type StepFields, type StepOptions } from "./step.js";

/** Runs the steps, the callers and the outbox of one database. */
export class Service<Tx> {
  readonly client: Client;
  readonly #core: Core<Tx>;
  readonly #outbox: Outbox<Tx>;

  /** Checks the settings, and starts the work in the background. Neither the cluster nor the database need be up. */
  constructor(database: Database<Tx>, config: Config = {}) {
    const core = (this.#core = new Core(database, config));
    cores.set(this, core as Core<unknown>);
    this.client = core.client;
    this.#outbox = new Outbox(core);
    if (core.client.settings.endpoints.length > 0) {
      for (const task of [probeUrl, pruneRegularly]) void core.track(runDetached(() => task(core, core.stop.signal)));
    }
  }

  /** Refuses new transactions and messages, and waits for the running ones and until the cluster knows their outcomes. */
  close(): Promise<void> {
    return this.#core.close();
  }

  async #admit<T>(work: () => Promise<T>): Promise<T> {
    if (this.#core.stop.signal.aborted) throw new Error("the service is closed");
    return this.#core.track(work());
  }

  /**
   * Declares a saga or TCC step, and returns the function that calls it. Declare all before the service listens.
   *
   * A step may use only the transaction that it is given. It calls no other step, and its requests join nothing. The
   * library does not watch other connections. A failed step rolls its transaction back, even if you catch its error. So
   * does one that is not awaited, or that is still running at the transaction's timeout.
   *
   * Declare a step that writes to another database in a `Service` of that database.
   */
  declareStep<A, R, KeepsResult extends boolean = false>(
    name: string,
    options: StepOptions<Tx, A, R, KeepsResult> & StepFields<A, R, KeepsResult>,
  ): Step<A, R> {
    return declareStep(this.#core, name, options);
  }

  /**
   * Declares a function that may run for months. Its calls are undone if it is cancelled, or throws `Refused`,
   * `CallFailed` or `WaitTimedOut`. Any other error stops it until its code is corrected. Declare all before the service
   * listens. `fields` lists those of an input that has any; a stored field that is not listed stops the process.
   */
  declareProcess<Input, Result, Signals = Record<never, never>>(
    name: string,
    options: ProcessOptions<Tx, Input, Result, Signals> & FieldsOption<"fields", Input>,
  ): Process<Tx, Input, Result, Signals> {
    const untyped = options as ProcessOptions<Tx, unknown, unknown, Fields>;
    return new ProcessDeclaration(this.#core, this.#outbox, name, untyped) as Process<Tx, Input, Result, Signals>;
  }

  /**
   * Lets the middleware serve the cluster's HTTP messages and saga steps at `path`. It verifies each call's signature,
   * and runs its handler at most once.
   *
   * It responds with 401 unless the sender has the same propagation key, or `secrets` or `acceptsUnsigned` admits the
   * call. The action's result is the response. A payload that is not JSON arrives as a `Buffer`. Only a saga's step
   * needs `compensate`, which gets the transaction and an object with the action's `argument` and `result`.
   */
  declareReceiver<A, R>(path: string, options: ReceiverOptions<Tx, A, R>): void {
    declareReceiver(this.#core, path, options as Receiver<Tx>);
  }

  /**
   * Runs `work` in a database transaction, whose commit decides all steps that it calls, here and in other services.
   * Without a step or a joined request it never contacts the cluster.
   *
   * Throws `RolledBack` if the work or a step fails. Throws `OutcomeUnknown` if the commit's result cannot be
   * determined, if a function has ended its own transaction, if a service has responded without joining, or if the
   * cluster has forgotten a step that needs its confirm.
   *
   * Both errors have the `xid`, which `getXid(tx)` returns within the work, and `client.readStatus(xid)` returns the
   * state of a transaction that has run a step. When the promise resolves, the confirms have normally run. `timeoutMs`
   * also aborts the requests to listed services. The call is refused within another transaction, a joined request, a
   * step, a callback or a consumer.
   */
  transaction<T>(work: (tx: Tx) => Promise<T>, options: TransactionOptions = {}): Promise<T> {
    return this.#admit(() => {
      const simulation = readContext().simulation as Simulation<Tx> | undefined;
      if (simulation) return simulation.join(this.#core, work);
      checkNotNested();
      return runCaller(this.#core, (local) => local.lend(work), options);
    });
  }

  /**
   * For Express, NestJS or `node:http`. It serves the calls of the cluster, and lets other requests join their callers' transactions.
   * Add it before body parsers and authentication, because callbacks are signed instead. A request may pass it more
   * than once.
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

  /**
   * Returns a `fetch` whose requests below these URLs join the transaction of its third argument, and follow no redirect
   * then. They join nothing if that is the `tx` of a step, or a request that has no transaction.
   *
   * A failed request prevents the commit, unless its service reports that it has run no step. For a method such as
   * POST, the cluster must confirm that report before the commit, so send a request that never runs a step with the
   * global `fetch`.
   */
  createFetch(services: string[], send: typeof fetch = fetch): JoinedFetch {
    this.#core.callsServices = true;
    return createFetch(this.#core, services, send);
  }

  /**
   * Delivers `payload` to `url` if and only if `tx` commits. It is sent as JSON, unless it is a `Uint8Array`; null with
   * a key is a tombstone. A key has no control characters. The library's commit waits for each send, and fails if a
   * send does.
   *
   * `tx` may also be a transaction that the application has begun; see `withOutbox()`. The message then follows that
   * commit alone, even in a joined request.
   *
   * The message of a step waits until the global transaction commits. If that rolls back, it is discarded, and so are
   * its compensation's messages to the same URL, unless a later message of their key has left. See `revocation`.
   */
  async send(tx: Tx, url: string, payload: unknown, options: SendOptions = {}): Promise<void> {
    await this.#outbox.send(tx, url, () => payload, options);
  }

  /**
   * Runs the body of a transaction that the application has begun. It waits for the sends in `tx`, and orders their
   * messages by the commit, which must come next. On MariaDB and MySQL, a message with a key requires it.
   *
   * ```ts
   * await db.transaction((tx) => service.withOutbox(tx, () => placeOrder(tx)));
   * ```
   */
  withOutbox<T>(tx: Tx, work: () => Promise<T>): Promise<T> {
    return this.#outbox.runBatch(tx, work);
  }

  /** Starts a saga through the outbox, if and only if `tx` commits, and returns its xid. */
  startSaga(tx: Tx, plan: Plan & { xid?: never }): Promise<string | undefined> {
    return this.#outbox.send(tx, "saga:", () => plan, {});
  }

  /**
   * Runs `work` in one transaction with the record that `consumer` has handled a broker's message, unless that record
   * exists. Acknowledge the message to the broker afterwards. Give each handler a constant name of its own.
   * The work may call steps and other services, like that of `transaction()`.
   */
  consume(
    consumer: string,
    headers: MessageHeaders,
    work: (tx: Tx) => Promise<unknown>,
    options: ConsumeOptions = {},
  ): Promise<void> {
    return this.#admit(() => consumeMessage(this.#core, consumer, headers, work, options));
  }

  /**
   * Runs the action or the compensation of a saga's step that a broker has delivered, at most once, and acknowledges
   * it to the cluster. Acknowledge the message to the broker afterwards, or have it delivered again if this throws.
   *
   * It verifies no signature, so restrict who may write to the queue.
   */
  handleStep<A, R>(
    headers: MessageHeaders,
    body: string | Uint8Array,
    handlers: StepHandlers<Tx, A, R>,
  ): Promise<void> {
    return this.#admit(() => handleStep(this.#core, headers, body, handlers));
  }

  /**
   * Tests steps with the database, but without a cluster. It runs `work` as a transaction whose commit fails, and throws
   * unless the compensations restore what `observe` reads. It then commits `work`, and returns the state after the
   * confirms. The work must call a step, and no other service. Its `transaction()` joins the one that is checked, and
   * its messages are not sent.
   */
  checkSteps<State>(work: (tx: Tx) => Promise<unknown>, observe: () => Promise<State>): Promise<State> {
    return checkSteps(this.#core, work, observe);
  }
}
