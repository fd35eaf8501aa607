// The declaration of a process, and what starts, signals, cancels and reads one.
import type { Fields } from "./client.js";
import { isWithinTransaction } from "./context.js";
import { type Core, describeMissingUrl, isDeclarable, PROCESS_NAME } from "./core.js";
import { describeFailure, shortenFailure } from "./failure.js";
import type { FieldsOption } from "./fields.js";
import { copyValue, type JournalEntry, type Recorded } from "./journal.js";
import { isName, type Outbox, type SendOptions } from "./outbox.js";
import { runForOwner } from "./owner.js";
import {
  checkProcesses,
  type ListedProcess,
  listProcesses,
  type ProcessFilter,
  type ProcessProblem,
} from "./process-queries.js";
import type { Run } from "./run.js";

const MAX_ID_BYTES = 120;
const MISPLACED_HAND_OVER = "takeSteps needs the tx of transaction() or a consumer, and not that of a step or a call";

/**
 * Declares a signal whose value has the type `V`. Without an undo, write `{} as Signal<V>`.
 *
 * - `undo(tx, input, value)` undoes the signal, once, if the process is undone or does not use it.
 * - `harmless` declares that nothing is lost if the signal is not used, as with an approval. An unused signal with
 *   neither is flagged.
 * - `fields` lists the fields of `V`.
 */
export type Signal<V, Tx = unknown, Input = unknown> = SignalSettings<V, Tx, Input> & FieldsOption<"fields", V>;

interface SignalSettings<V, Tx, Input> {
  undo?: (tx: Tx, input: Input, value: V) => Promise<unknown>;
  harmless?: boolean;
}

export interface ProcessOptions<Tx, Input, Result, Signals> {
  /**
   * Is stored with each start, so that changed code can branch on `run.version`. By default it is 0. An instance leaves
   * the processes of a higher version alone.
   */
  version?: number;
  signals?: { [Name in keyof Signals]: Signal<Signals[Name], Tx, Input> };
  /** Undoes what the starting transaction has committed, once, after all else is undone. Its `tx` may call steps. */
  undo?: (tx: Tx, input: Input) => Promise<unknown>;
  /** Is replayed after each wait. It may depend only on its input and on `run`, and have effects only within calls. */
  run: (run: Run<Tx, NoInfer<Signals>, NoInfer<Input>>, input: Input) => Promise<Result>;
}

export interface ProcessState<Result> {
  xid: string;
  name: string;
  version: number;
  /** `ACTIVE` or `SUSPENDED` until the process is decided, and in the end `COMMITTED` or `ROLLED_BACK`. */
  status: string;
  /** If the process has one, its `status` cannot be taken at face value. */
  outcome?: string;
  /** What the function has returned. It is absent if an operator has ended the process. */
  result?: Recorded<Result>;
  /** Of a rollback. */
  reason?: string;
  /** Why the process did not go on at its last attempt. */
  error?: string;
  journal: JournalEntry[];
  /** The open position. */
  current?: { kind: JournalEntry["kind"] | "restart"; name: string; untilMs?: number };
  signals: Fields[];
}

export interface StartOptions<Tx> {
  tx?: Tx | null;
  businessKey?: string;
  /**
   * Hands all steps of the transaction of `tx`, in any service, over to the process. They are then confirmed or
   * compensated with it, as if that transaction were its first call. One start in a transaction may have this.
   */
  takeSteps?: boolean;
}

export type SignalFate = "STORED" | "REPEATED" | "UNDONE" | "DISCARDED" | "FLAGGED";

/**
 * Given a `tx`, `start()`, `signal()` and `cancel()` write an outbox row and return undefined. They then take effect if
 * and only if that transaction commits. Within a transaction they demand that option, and `null` there acts at once.
 * A step may not give them its `tx`. In a transaction that you have begun yourself on MariaDB or MySQL, also use
 * `withOutbox()`.
 *
 * The input, results and signals must be plain JSON of at most 64 KiB, and `undefined` becomes `null`. An instance
 * makes as many calls at once as its first pool has connections. The adapters for Kysely and Prisma take that number as
 * a fourth argument, and otherwise assume 10.
 */
export interface Process<Tx, Input, Result, Signals> {
  /**
   * The id has up to 120 bytes. Returns false for a repetition, which changes nothing. Fails with `EXISTS` if the id's
   * process has another input, or has been undone.
   */
  start(id: string, input: Input, options?: StartOptions<Tx>): Promise<boolean | undefined>;
  /**
   * Signals with the same name and `signalId` count once. A direct request returns what has become of the signal:
   * `STORED`, `REPEATED`, `UNDONE`, `DISCARDED` or `FLAGGED`.
   */
  signal<Name extends keyof Signals & string>(
    id: string,
    name: Name,
    value: Signals[Name],
    options?: { tx?: Tx | null; signalId?: string },
  ): Promise<SignalFate | undefined>;
  /** Undoes the process. A direct request fails with `TXN_DECIDED` if the function has returned. */
  cancel(id: string, options?: { tx?: Tx | null; reason?: string }): Promise<void>;
  /**
   * Returns the progress and the result, and waits up to `waitMs` for the end. Like `signal()` and `cancel()`, it waits
   * for a committed start, so it throws `TXN_NOT_FOUND` only for an id that was never started, or whose retention has
   * ended.
   */
  readStatus(id: string, waitMs?: number): Promise<ProcessState<Result>>;
  /** Lists the processes of this name that the cluster still has, the oldest first. */
  list(filter?: ProcessFilter<keyof Signals & string>): AsyncIterable<ListedProcess>;
  /**
   * Replays each open process of the cluster with this code, and returns those that would stop. It makes no call, and
   * needs no database. Run it before a deployment.
   */
  check(): Promise<ProcessProblem[]>;
}

function checkText(text: string | undefined, what: string): void {
  if (text !== undefined && !(typeof text === "string" && isName(text)))
    throw new RangeError(`${what} needs 1 to 128 bytes without control characters`);
}

function buildBody(id: string, describeBody: () => Fields): Fields {
  if (typeof id !== "string" || !isName(id) || Buffer.byteLength(id) > MAX_ID_BYTES)
    throw new RangeError(`the id of a process needs 1 to ${MAX_ID_BYTES} bytes without control characters`);
  return { xid: id, ...describeBody() };
}

/** The rows of one process keep their order. */
function describeRow(id: string): SendOptions {
  return { key: `process:${id}`, independent: true };
}

/** The name of an undo for operators, if its function has one of its own. */
function nameUndo(undo: { name: string } | undefined): string | undefined {
  return undo && !["", "undo"].includes(undo.name) ? shortenFailure(undo.name, 128) : undefined;
}

export class ProcessDeclaration<Tx> implements Process<Tx, unknown, unknown, Fields> {
  readonly #signals: Map<string, Signal<unknown, Tx>>;

  constructor(
    private readonly core: Core<Tx>,
    private readonly outbox: Outbox<Tx>,
    private readonly name: string,
    readonly options: ProcessOptions<Tx, unknown, unknown, Fields> & FieldsOption<"fields", unknown>,
  ) {
    this.#signals = new Map(Object.entries(options.signals ?? {}));
    if (core.processes.has(name)) throw new TypeError(`the name ${name} of a process is taken`);
    for (const one of [name, ...this.#signals.keys()]) {
      if (!isDeclarable(one))
        throw new TypeError(`the name ${one} of a process or signal has more than letters, digits and ._-`);
    }
    for (const [one, { undo, harmless }] of this.#signals)
      if (undo && harmless) throw new TypeError(`the signal ${one} has an undo, so it cannot be harmless`);
    const { version = 0 } = options;
    if (!Number.isSafeInteger(version) || version < 0)
      throw new RangeError(`the version of the process ${name} must be an integer of at least 0`);
    core.processes.set(name, this);
  }

  findSignal(name: string): Signal<unknown, Tx> {
    const signal = this.#signals.get(name);
    if (!signal) throw new TypeError(`the process ${this.name} declares no signal ${name}`);
    return signal;
  }

  describeSignal(name: string): Fields {
    const { undo, harmless } = this.findSignal(name);
    return { name, hasUndo: undo !== undefined, harmless: harmless || undefined };
  }

  #writeRow(verb: string, id: string, tx: Tx, describeBody: () => Fields): Promise<string | undefined> {
    return this.outbox.send(tx, `process:${verb}`, () => buildBody(id, describeBody), describeRow(id));
  }

  /** Writes a row if there is a transaction, and otherwise sends the request and returns its response. */
  async #submit(
    verb: string,
    id: string,
    tx: Tx | null | undefined,
    describeBody: () => Fields,
  ): Promise<Fields | undefined> {
    if (tx === undefined && isWithinTransaction())
      throw new TypeError(
        `within a transaction, ${verb}() needs the option tx; null there acts at once, whatever follows`,
      );
    const record = this.core.chooseRecorder();
    if (tx) await this.#writeRow(verb, id, tx, describeBody);
    else if (record) record(this.outbox.encode(`process:${verb}`, buildBody(id, describeBody), describeRow(id)));
    else return this.core.track(this.core.client.request("POST", `/process/${verb}`, buildBody(id, describeBody)));
    return undefined;
  }

  #describeStart(id: string, input: unknown, businessKey: string | undefined): Fields {
    const { core, name, options } = this;
    if (!core.hasCallbacks && !core.chooseRecorder()) throw new TypeError(describeMissingUrl());
    checkText(businessKey, "a business key");
    return {
      name,
      version: options.version,
      ...core.describeCallback(PROCESS_NAME, id),
      input: copyValue(input, `the input of the process ${name}`, options.fields),
      hasUndo: options.undo !== undefined,
      undoName: nameUndo(options.undo),
      signals: [...this.#signals].map(([one, { undo }]) => ({ ...this.describeSignal(one), undoName: nameUndo(undo) })),
      businessKey,
      owner: core.client.settings.application || undefined,
    };
  }

  async start(id: string, input: unknown, options: StartOptions<Tx> = {}): Promise<boolean | undefined> {
    const { tx, businessKey, takeSteps } = options;
    const describeStart = (): Fields => this.#describeStart(id, input, businessKey);
    if (!takeSteps) return (await this.#submit("start", id, tx, describeStart))?.created as boolean | undefined;
    if (!tx) throw new TypeError(MISPLACED_HAND_OVER);
    await runForOwner(this.core.database, tx, "a start with takeSteps", (transaction) => {
      let marking: Promise<unknown> | undefined;
      const row = this.#writeRow("start", id, tx, () => {
        if (!transaction?.handOver) throw new TypeError(MISPLACED_HAND_OVER);
        const body = { ...describeStart(), takes: transaction.xid };
        if (!this.core.chooseRecorder()) marking = transaction.handOver();
        return body;
      });
      return Promise.all([row, marking]);
    });
    return undefined;
  }

  async signal(
    id: string,
    name: string,
    value: unknown,
    { tx, signalId }: { tx?: Tx | null; signalId?: string } = {},
  ): Promise<SignalFate | undefined> {
    const response = await this.#submit("signal", id, tx, () => {
      checkText(signalId, "the id of a signal");
      return {
        ...this.describeSignal(name),
        value: copyValue(value, `the value of the signal ${name}`, this.findSignal(name).fields),
        id: signalId,
      };
    });
    return response?.fate as SignalFate | undefined;
  }

  async cancel(id: string, { tx, reason }: { tx?: Tx | null; reason?: string } = {}): Promise<void> {
    await this.#submit("cancel", id, tx, () => ({
      reason: describeFailure(reason || "the application has cancelled the process"),
    }));
  }

  async readStatus(id: string, waitMs = 0): Promise<ProcessState<unknown>> {
    const path = `/process/${encodeURIComponent(id)}`;
    const state = await this.core.client.request<ProcessState<unknown>>("GET", path, undefined, {
      waitMs,
      purpose: "transaction",
    });
    if (state.name !== this.name) throw new TypeError(`${id} is a process ${state.name}, not ${this.name}`);
    return state;
  }

  list(filter: ProcessFilter = {}): AsyncIterable<ListedProcess> {
    return listProcesses(this.core.client, this.name, filter);
  }

  check(): Promise<ProcessProblem[]> {
    return checkProcesses(this.core, this.name);
  }
}
