// One run of a process: it replays the journal, and then adds to it.
import { attemptCall, attemptStep, type CallOptions } from "./call.js";
import type { Fields } from "./client.js";
import { performance, yieldToEventLoop } from "./clock.js";
import { isWithinTransaction } from "./context.js";
import { type Core, isDeclarable } from "./core.js";
import { CallFailed, isDecision, WaitTimedOut } from "./errors.js";
import { describeFailure } from "./failure.js";
import { type AnyFields, readFields } from "./fields.js";
import { copyValue, type Entry, type Journal, type Recorded } from "./journal.js";
import type { ProcessDeclaration } from "./process.js";
import type { Run, Time, WaitLimit } from "./run.js";
import { copyArgument, findDeclaration, type Step } from "./step.js";

const MAX_RUN_MS = 3000;
const MAX_SLOT_WAIT_MS = 2000;
const MAX_AWAITED_SIGNALS = 16;

type Settings = CallOptions & { fields?: AnyFields };

/** An operation of the code, or an entry of the journal. Only a wait may have several names. */
interface Label {
  kind: Entry["kind"];
  name: string | string[];
}

interface Operation {
  /** Adds the entry to the journal, unless the run must stop. */
  perform: () => Promise<void>;
  /** Returns what the function gets for an entry that is no failure. */
  read?: (entry: Entry) => unknown;
}

function formatLabel({ kind, name }: Label): string {
  const names = [name].flat().join(" or ");
  return { call: `the call ${names}`, wait: `a wait for ${names}`, sleep: "a sleep", commit: "a commit" }[kind];
}

function isMatch({ kind, name }: Label, stored: Pick<Entry, "kind" | "name">): boolean {
  return kind === stored.kind && [name].flat().includes(stored.name);
}

function readValue(entry: Entry, fields: AnyFields | undefined): unknown {
  return readFields(entry.value ?? null, fields, `the stored value of ${formatLabel(entry)}`);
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
  /** It only replays, and has no effect. */
  #isChecking = false;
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

  #begin(stored: unknown): void {
    const { options } = this.declaration;
    const run = this as Run<Tx, Fields, unknown>;
    void Promise.try(() => options.run(run, readFields(stored, options.fields, "the stored input"))).then(
      (result) => this.#noteReturn(result),
      (error: unknown) => this.#noteThrow(error),
    );
  }

  /** Replays the journal up to its end, at which the process is at `current`. Returns why a run would stop. */
  async check(stored: unknown, current: Pick<Entry, "kind" | "name"> | undefined): Promise<string | undefined> {
    this.#isChecking = true;
    this.#begin(stored);
    const { stop } = ((await this.#ending.promise) ?? {}) as { stop?: { message: string } };
    if (stop) return stop.message;
    const next = this.#open;
    // Changed code may replace an open call, but not an open wait.
    if ((current?.kind !== "wait" && current?.kind !== "sleep") || (next && isMatch(next, current))) return undefined;
    return `at position ${this.#position}, the process is in ${formatLabel(current)}, but the code ${next ? `has ${formatLabel(next)}` : "ends"}`;
  }

  /** Runs the function until it ends or stops, and reports that. Returns false if it has got no connection for a call. */
  async execute(stored: unknown): Promise<boolean> {
    this.#begin(stored);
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
    this.#end("returned", () => ({ end: { result: copyValue(result, "the result of the process") } }));
  }

  /** Only a decision undoes a process. Any other error is a mistake in its code, which a deployment can correct. */
  #noteThrow(error: unknown): void {
    const how = `raised ${Error.isError(error) ? `${error.name}: ` : ""}${describeFailure(error)}`;
    if (isDecision(error)) return this.#end(how, () => ({ end: { failure: describeFailure(error) } }));
    if (this.#isStopped) return;
    if (!this.#isChecking)
      this.core.client.settings.log(`assent: the process ${JSON.stringify(this.id)} has thrown, and stops`, error);
    this.#refuse(`the function has ${how}`);
  }

  #end(how: string, describeEnd: () => Fields): void {
    if (this.#isStopped) return;
    const entry = this.journal.entries[this.#position];
    if (this.#open) return this.#refuse(`the function has ${how} without awaiting ${formatLabel(this.#open)}`);
    if (entry) return this.#refuse(`the journal has ${formatLabel(entry)}, but the function has ${how}`);
    try {
      this.#stop(describeEnd());
    } catch (problem) {
      this.#refuse(describeFailure(problem));
    }
  }

  #checkOutsideTransaction(what: string): void {
    if (!isWithinTransaction()) return;
    const problem = `${what} cannot be within a call or another transaction`;
    this.#refuse(problem);
    throw new TypeError(problem); // a pending promise would keep that transaction open
  }

  /** `prepare` checks the arguments. */
  #operate<T>(label: Label, prepare: () => Operation): Promise<T> {
    this.#checkOutsideTransaction(formatLabel(label));
    const entry = this.journal.entries[this.#position];
    if (this.#open) {
      const both = `${formatLabel(label)} begins before ${formatLabel(this.#open)} has ended`;
      this.#refuse(`${both}: a process must await each operation before the next`);
    } else if (entry && !isMatch(label, entry)) {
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

  async #obtainOutcome({ perform, read }: Operation): Promise<unknown> {
    const { entries } = this.journal;
    // A function that does not wait for this operation shows that before anything is recorded.
    await (entries[this.#position] ? undefined : yieldToEventLoop());
    if (!this.#isStopped && !this.#isChecking && !entries[this.#position]) {
      this.#performance = perform();
      await this.#performance.catch(() => undefined); // execute() reports it
    }
    const entry = entries[this.#position];
    if (!entry) this.#stop();
    if (!entry || this.#isStopped) return pendForever();
    let value: unknown;
    try {
      value = read?.(entry);
    } catch (problem) {
      this.#refuse(describeFailure(problem));
      return pendForever();
    }
    this.#position++;
    this.#open = undefined;
    if (entry.kind === "wait" || entry.kind === "sleep") this.nowMs = entry.atMs ?? this.nowMs;
    if (entry.outcome === "failure") throw new CallFailed(entry.name, entry.message ?? "", entry.refused === true);
    if (entry.kind === "wait" && entry.outcome === "timeout") throw new WaitTimedOut(entry.name);
    return value;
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
      return { perform, read: (entry) => readValue(entry, options.fields) };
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

  /** For an operation whose entry the cluster writes, now or before a later run. */
  #await<T>(label: Label, describeOperation: () => Fields, read?: Operation["read"]): Promise<T> {
    return this.#operate(label, () => {
      const operation = describeOperation();
      const perform = async (): Promise<void> => {
        const response = await this.journal.advance<{ entry?: Entry }>(operation);
        if (response?.entry) this.journal.entries.push(response.entry);
      };
      return { perform, read };
    });
  }

  #readSignal(entry: Entry): unknown {
    return readValue(entry, this.declaration.findSignal(entry.name).fields);
  }

  wait(name: string, limit: WaitLimit = {}): Promise<never> {
    const describeWait = (): Fields => ({
      wait: { ...this.declaration.describeSignal(name), ...describeLimit(limit) },
    });
    return this.#await({ kind: "wait", name }, describeWait, (entry) => this.#readSignal(entry));
  }

  waitAny(names: string[], limit: WaitLimit = {}): Promise<never> {
    const describeWait = (): Fields => {
      if (!Array.isArray(names) || names.length === 0 || names.length > MAX_AWAITED_SIGNALS)
        throw new RangeError(`waitAny() needs a list of 1 to ${MAX_AWAITED_SIGNALS} names`);
      const any = [...new Set(names)].map((name) => this.declaration.describeSignal(name));
      return { wait: { any, ...describeLimit(limit) } };
    };
    return this.#await({ kind: "wait", name: names }, describeWait, (entry) => ({
      name: entry.name,
      value: this.#readSignal(entry),
    }));
  }

  sleep(ms: number): Promise<void> {
    return this.#await({ kind: "sleep", name: "" }, () => ({ wait: { timeoutMs: roundTime(ms ?? NaN, "sleep()") } }));
  }

  sleepUntil(time: Time): Promise<void> {
    return this.#await({ kind: "sleep", name: "" }, () => ({ wait: { untilMs: readTime(time, "sleepUntil()") } }));
  }

  commit({ cancellable = true } = {}): Promise<void> {
    return this.#await({ kind: "commit", name: "" }, () => ({ commit: { cancellable } }));
  }

  restart(input: unknown): Promise<never> {
    const { version = 0, fields } = this.declaration.options;
    this.#checkOutsideTransaction("a restart");
    this.#end("restarted", () => ({
      restart: { input: copyValue(input, "the input of the restart", fields), version },
    }));
    return pendForever();
  }
}

function describeLimit({ timeoutMs, until }: WaitLimit): Fields {
  if (until === undefined) return { timeoutMs: roundTime(timeoutMs, "timeoutMs") };
  if (timeoutMs !== undefined) throw new TypeError("a wait takes timeoutMs or until, but not both");
  return { untilMs: readTime(until, "until") };
}

function readTime(time: Time, what: string): number | undefined {
  return roundTime(
    typeof time === "object" && "epochMilliseconds" in time ? time.epochMilliseconds : Number(time),
    what,
  );
}

/** The cluster takes positive integers. */
function roundTime(ms: number | undefined, what: string): number | undefined {
  if (ms === undefined) return undefined;
  if (!Number.isFinite(ms)) throw new RangeError(`${what} needs a finite number of milliseconds, but has ${ms}`);
  return Math.max(Math.ceil(ms), 1);
}
