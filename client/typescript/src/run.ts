// One run of a process: it replays the journal, and then adds to it.
import { attemptCall, attemptStep, type CallOptions } from "./call.js";
import type { Fields } from "./client.js";
import { performance, yieldToEventLoop } from "./clock.js";
import { isWithinTransaction } from "./context.js";
import { type Core, isDeclarable } from "./core.js";
import { CallFailed, isDecision, WaitTimedOut } from "./errors.js";
import { describeFailure } from "./failure.js";
import { type AnyFields, type FieldsOption, readFields } from "./fields.js";
import { copyValue, type Entry, type Journal, type Recorded } from "./journal.js";
import type { ProcessDeclaration } from "./process.js";
import { copyArgument, findDeclaration, type Step } from "./step.js";

const MAX_RUN_MS = 3000;
const MAX_SLOT_WAIT_MS = 2000;

/** The options of a call. They are required if its result is an object, whose `fields` they list. */
type OptionsOfCall<Options, T> =
  object extends FieldsOption<"fields", T>
    ? [options?: Options & FieldsOption<"fields", T>]
    : [options: Options & FieldsOption<"fields", T>];

type Settings = CallOptions & { fields?: AnyFields };

/**
 * What the function of a process gets. Await each operation before the next one. When the process has to wait, the
 * operation's promise stays pending, and a later run begins the function again.
 */
export interface Run<Tx, Signals = Record<never, never>> {
  readonly id: string;
  /** The version that the declaration had at the start. */
  readonly version: number;
  /** Replaces `Date.now()`. It is the time at which the last wait or sleep has ended, or else that of the start. */
  readonly nowMs: number;
  /**
   * Runs `work` like `transaction()`, and records its result, which a replay gets in its place. Its steps are undone if
   * the process is. Throws `CallFailed` if the work or one of its steps, in any service, throws `Refused`. After any
   * other failure its steps are compensated, and it is repeated, without end or for `retryMs`.
   */
  call<T>(name: string, work: (tx: Tx) => Promise<T>, ...options: OptionsOfCall<CallOptions, T>): Promise<Recorded<T>>;
  /**
   * Makes a call that is one step of this service, as for a payment provider. All attempts have the same `getStepId()`
   * and the first argument, and nothing is compensated between them. The journal has it as a call.
   */
  step<A, R>(
    name: string,
    step: Step<A, R>,
    argument: NoInfer<A>,
    ...options: OptionsOfCall<Omit<CallOptions, "isolation">, R>
  ): Promise<Recorded<R>>;
  /** Returns the value of the oldest unused signal of that name, or throws `WaitTimedOut`. */
  wait<Name extends keyof Signals & string>(
    name: Name,
    options?: { timeoutMs?: number },
  ): Promise<Recorded<Signals[Name]>>;
  sleep(ms: number): Promise<void>;
  /** A number is in milliseconds of Unix time. A time that has passed ends the sleep at once. */
  sleepUntil(time: Date | number | { epochMilliseconds: number }): Promise<void>;
}

type Label = Pick<Entry, "kind" | "name">;

interface Operation {
  /** Adds the entry to the journal, unless the run must stop. */
  perform: () => Promise<void>;
  /** Of the entry's value. */
  fields: AnyFields | undefined;
}

function formatLabel({ kind, name }: Label): string {
  return { call: `the call ${name}`, wait: `a wait for ${name}`, sleep: "a sleep" }[kind];
}

/** Returns a promise that begins its work only when somebody asks for the outcome. */
function deferUntilAwaited<T>(begin: () => Promise<T>): Promise<T> {
  let promise: Promise<T> | undefined;
  return {
    then: (onValue, onError) => (promise ??= begin()).then(onValue, onError),
    catch: (onError) => (promise ??= begin()).catch(onError),
    finally: (onEnd) => (promise ??= begin()).finally(onEnd),
    [Symbol.toStringTag]: "Promise",
  };
}

/** The function of a run that has stopped gets this, so it cannot handle the stop. The garbage collector takes both. */
function pendForever(): Promise<never> {
  return new Promise(() => undefined);
}

/** The application sees it as a `Run`. */
export class Replay<Tx> {
  readonly #beganAt = performance.now();
  /** Resolves to the run's last request, if it has one. */
  readonly #ending = Promise.withResolvers<Fields | undefined>();
  #isStopped = false;
  #position = 0;
  /** The operation whose outcome the function has not got yet. */
  #open: Label | undefined;
  #performance: Promise<unknown> | undefined;
  /** Undefined until the first call beyond the journal has asked for one. */
  #hasSlot: boolean | undefined;

  constructor(
    private readonly core: Core<Tx>,
    private readonly declaration: ProcessDeclaration<Tx>,
    private readonly journal: Journal,
    readonly id: string,
    readonly version: number,
    public nowMs: number,
  ) {}

  /** Runs the function until it ends or stops, and reports that. Returns false if it has got no connection for a call. */
  async execute(stored: unknown): Promise<boolean> {
    const { options } = this.declaration;
    void Promise.try(() =>
      options.run(this as Run<Tx, Fields>, readFields(stored, options.fields, "the stored input")),
    ).then(
      (result) => this.#noteReturn(result),
      (error: unknown) => this.#noteThrow(error),
    );
    try {
      const last = await this.#ending.promise;
      await this.#performance; // a call is never interrupted
      if (last) await this.journal.advance(last);
      return this.#hasSlot !== false;
    } finally {
      if (this.#hasSlot) this.core.runSlots.release();
    }
  }

  #stop(last?: Fields): void {
    this.#isStopped = true;
    this.#ending.resolve(last);
  }

  /** Lets the process wait for corrected code. */
  #refuse(problem: string): void {
    this.#stop({ stop: { message: describeFailure(`at position ${this.#position}, ${problem}`) } });
  }

  #noteReturn(result: unknown): void {
    this.#end("returned", () => ({ result: copyValue(result, "the result of the process") }));
  }

  /** Only a decision undoes a process. Any other error is a mistake in its code, which a deployment can correct. */
  #noteThrow(error: unknown): void {
    const how = `raised ${Error.isError(error) ? `${error.name}: ` : ""}${describeFailure(error)}`;
    if (isDecision(error)) return this.#end(how, () => ({ failure: describeFailure(error) }));
    if (this.#isStopped) return;
    this.core.client.settings.log(`assent: the process ${JSON.stringify(this.id)} has thrown, and stops`, error);
    this.#refuse(`the function has ${how}`);
  }

  #end(how: string, describeEnd: () => Fields): void {
    if (this.#isStopped) return;
    const entry = this.journal.entries[this.#position];
    if (this.#open) return this.#refuse(`the function has ${how} without awaiting ${formatLabel(this.#open)}`);
    if (entry) return this.#refuse(`the journal has ${formatLabel(entry)}, but the function has ${how}`);
    try {
      this.#stop({ end: describeEnd() });
    } catch (problem) {
      this.#refuse(describeFailure(problem));
    }
  }

  /** `prepare` checks the arguments. */
  #operate<T>(label: Label, prepare: () => Operation): Promise<T> {
    if (isWithinTransaction()) {
      const problem = `${formatLabel(label)} cannot be within a call or another transaction`;
      this.#refuse(problem);
      throw new TypeError(problem); // a pending promise would keep that transaction open
    }
    const entry = this.journal.entries[this.#position];
    if (this.#open) {
      const both = `${formatLabel(label)} begins before ${formatLabel(this.#open)} has ended`;
      this.#refuse(`${both}: a process must await each operation before the next`);
    } else if (entry && (entry.kind !== label.kind || entry.name !== label.name)) {
      this.#refuse(`the journal has ${formatLabel(entry)}, but the code has ${formatLabel(label)}`);
    }
    try {
      const operation = prepare();
      this.#open ??= label;
      return deferUntilAwaited(() => this.#obtainOutcome(operation) as Promise<T>);
    } catch (problem) {
      this.#refuse(describeFailure(problem));
      return pendForever();
    }
  }

  async #obtainOutcome({ perform, fields }: Operation): Promise<unknown> {
    const { entries } = this.journal;
    // A function that does not wait for this operation shows that before anything is recorded.
    await (entries[this.#position] ? undefined : yieldToEventLoop());
    if (!this.#isStopped && !entries[this.#position]) {
      this.#performance = perform();
      await this.#performance.catch(() => undefined); // execute() reports it
    }
    const entry = entries[this.#position];
    if (!entry) this.#stop();
    if (!entry || this.#isStopped) return pendForever();
    let value: unknown;
    try {
      value = readFields(entry.value ?? null, fields, `the stored value of ${formatLabel(entry)}`);
    } catch (problem) {
      this.#refuse(describeFailure(problem));
      return pendForever();
    }
    this.#position++;
    this.#open = undefined;
    if (entry.kind !== "call") this.nowMs = entry.atMs ?? this.nowMs;
    if (entry.outcome === "failure") throw new CallFailed(entry.name, entry.message ?? "", entry.refused === true);
    if (entry.kind === "wait" && entry.outcome === "timeout") throw new WaitTimedOut(entry.name);
    return entry.kind === "sleep" ? undefined : value;
  }

  /** `prepare` checks the arguments, and returns what makes an attempt. */
  #call<T>(name: string, options: Settings, prepare: (settings: Settings) => () => Promise<void>): Promise<T> {
    const { core, journal } = this;
    return this.#operate({ kind: "call", name }, () => {
      if (!isDeclarable(name)) throw new TypeError("a call needs a name of letters, digits and ._-");
      const [timeoutMs, retryMs] = [roundTime(options.timeoutMs, "timeoutMs"), roundTime(options.retryMs, "retryMs")];
      const attempt = prepare({ ...options, timeoutMs, retryMs });
      const perform = async (): Promise<void> => {
        const mustYield = core.stop.signal.aborted || performance.now() - this.#beganAt > MAX_RUN_MS;
        if (mustYield && journal.hasUnreportedCall) await journal.advance({});
        else if ((this.#hasSlot ??= await core.runSlots.take(MAX_SLOT_WAIT_MS))) await attempt();
      };
      return { perform, fields: options.fields };
    });
  }

  call<T>(name: string, work: (tx: Tx) => Promise<T>, options: Settings = {}): Promise<Recorded<T>> {
    return this.#call(name, options, (settings) => {
      if (typeof work !== "function") throw new TypeError("a call needs a function");
      return () => attemptCall(this.core, this.journal, name, work, settings);
    });
  }

  step<A, R>(name: string, step: Step<A, R>, argument: A, options: Settings = {}): Promise<Recorded<R>> {
    return this.#call(name, options, (settings) => {
      const declaration = findDeclaration(this.core, step);
      const copy = copyArgument(declaration, argument);
      return () => attemptStep(this.core, this.journal, name, declaration, copy, settings);
    });
  }

  #await<T>(label: Label, describeWait: () => Fields): Promise<T> {
    return this.#operate(label, () => {
      const wait = describeWait();
      const perform = async (): Promise<void> => {
        const response = await this.journal.advance<{ entry?: Entry }>({ wait });
        if (response?.entry) this.journal.entries.push(response.entry);
      };
      return { perform, fields: label.kind === "wait" ? this.declaration.findSignal(label.name).fields : undefined };
    });
  }

  wait(name: string, options: { timeoutMs?: number } = {}): Promise<never> {
    return this.#await({ kind: "wait", name }, () => ({
      ...this.declaration.describeSignal(name),
      timeoutMs: roundTime(options.timeoutMs, "timeoutMs"),
    }));
  }

  sleep(ms: number): Promise<void> {
    return this.#await({ kind: "sleep", name: "" }, () => ({ timeoutMs: roundTime(ms ?? NaN, "sleep()") }));
  }

  sleepUntil(time: Date | number | { epochMilliseconds: number }): Promise<void> {
    return this.#await({ kind: "sleep", name: "" }, () => {
      const ms = typeof time === "object" && "epochMilliseconds" in time ? time.epochMilliseconds : Number(time);
      return { untilMs: roundTime(ms, "sleepUntil()") };
    });
  }
}

/** The cluster takes positive integers. */
function roundTime(ms: number | undefined, what: string): number | undefined {
  if (ms === undefined) return undefined;
  if (!Number.isFinite(ms)) throw new RangeError(`${what} needs a finite number of milliseconds, but has ${ms}`);
  return Math.max(Math.ceil(ms), 1);
}
