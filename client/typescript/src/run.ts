// One run of a process: it replays the journal, and then adds to it.
import { attemptCall, type CallOptions } from "./call.js";
import type { Fields } from "./client.js";
import { performance, yieldToEventLoop } from "./clock.js";
import { isWithinTransaction } from "./context.js";
import { type Core, isDeclarable } from "./core.js";
import { CallFailed, isRefusal, WaitTimedOut } from "./errors.js";
import { describeFailure } from "./failure.js";
import { copyValue, type Entry, type Journal, type Recorded } from "./journal.js";
import type { ProcessDeclaration } from "./process.js";

const MAX_RUN_MS = 3000;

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
   * the process throws or is cancelled. Throws `CallFailed` if the work throws `Refused`, or fails for `retryMs`.
   */
  call<T>(name: string, work: (tx: Tx) => Promise<T>, options?: CallOptions): Promise<Recorded<T>>;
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

export class Replay<Tx> implements Run<Tx, Fields> {
  readonly #beganAt = performance.now();
  /** Resolves to the run's last request, if it has one. */
  readonly #ending = Promise.withResolvers<Fields | undefined>();
  #isStopped = false;
  #position = 0;
  /** The operation whose outcome the function has not got yet. */
  #open: Label | undefined;
  #performance: Promise<unknown> | undefined;

  constructor(
    private readonly core: Core<Tx>,
    private readonly declaration: ProcessDeclaration<Tx>,
    private readonly journal: Journal,
    readonly id: string,
    readonly version: number,
    public nowMs: number,
  ) {}

  /** Runs the function until it ends or stops, and reports that. */
  async execute(input: unknown): Promise<void> {
    void Promise.try(() => this.declaration.options.run(this, input)).then(
      (result) => this.#end("returned", () => ({ result: copyValue(result, "the result of the process") })),
      (error: unknown) => this.#end("thrown", () => ({ failure: describeFailure(error) }), error),
    );
    const last = await this.#ending.promise;
    await this.#performance; // a call is never interrupted
    if (last) await this.journal.advance(last);
  }

  #stop(last?: Fields): void {
    this.#isStopped = true;
    this.#ending.resolve(last);
  }

  /** Lets the process wait for corrected code. */
  #refuse(problem: string): void {
    this.#stop({ stop: { message: describeFailure(`at position ${this.#position}, ${problem}`) } });
  }

  #end(how: string, describeEnd: () => Fields, error?: unknown): void {
    if (this.#isStopped) return;
    const entry = this.journal.entries[this.#position];
    const ending = `the function has ${how}${error === undefined ? "" : ` (${describeFailure(error)})`}`;
    if (this.#open) return this.#refuse(`${ending} without awaiting ${formatLabel(this.#open)}`);
    if (entry) return this.#refuse(`the journal has ${formatLabel(entry)}, but ${ending}`);
    if (error !== undefined && !(error instanceof CallFailed || error instanceof WaitTimedOut || isRefusal(error)))
      this.core.client.settings.log(`assent: the process ${JSON.stringify(this.id)} has thrown, and is undone`, error);
    try {
      this.#stop({ end: describeEnd() });
    } catch (problem) {
      this.#refuse(describeFailure(problem));
    }
  }

  /** `prepare` checks the arguments, and returns what adds the entry to the journal unless the run must stop. */
  #operate<T>(label: Label, prepare: () => () => Promise<void>): Promise<T> {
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
      const perform = prepare();
      this.#open ??= label;
      return deferUntilAwaited(() => this.#obtainOutcome(perform) as Promise<T>);
    } catch (problem) {
      this.#refuse(describeFailure(problem));
      return pendForever();
    }
  }

  async #obtainOutcome(perform: () => Promise<void>): Promise<unknown> {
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
    this.#position++;
    this.#open = undefined;
    if (entry.kind !== "call") this.nowMs = entry.atMs ?? this.nowMs;
    if (entry.outcome === "failure") throw new CallFailed(entry.name, entry.message ?? "", entry.refused === true);
    if (entry.kind === "wait" && entry.outcome === "timeout") throw new WaitTimedOut(entry.name);
    return entry.kind === "sleep" ? undefined : (entry.value ?? null);
  }

  call<T>(name: string, work: (tx: Tx) => Promise<T>, options: CallOptions = {}): Promise<Recorded<T>> {
    const { core, journal } = this;
    return this.#operate({ kind: "call", name }, () => {
      if (!isDeclarable(name) || typeof work !== "function")
        throw new TypeError("a call needs a name of letters, digits and ._-, and a function");
      const limits = {
        timeoutMs: roundTime(options.timeoutMs, "timeoutMs"),
        retryMs: roundTime(options.retryMs, "retryMs"),
      };
      return async () => {
        const mustYield = core.stop.signal.aborted || performance.now() - this.#beganAt > MAX_RUN_MS;
        if (mustYield && journal.hasUnreportedCall) await journal.advance({});
        else await attemptCall(core, journal, name, work, { ...options, ...limits });
      };
    });
  }

  #await<T>(label: Label, describeWait: () => Fields): Promise<T> {
    return this.#operate(label, () => {
      const wait = describeWait();
      return async () => {
        const response = await this.journal.advance<{ entry?: Entry }>({ wait });
        if (response?.entry) this.journal.entries.push(response.entry);
      };
    });
  }

  wait(name: string, options: { timeoutMs?: number } = {}): Promise<never> {
    return this.#await({ kind: "wait", name }, () => ({
      name,
      hasUndo: this.declaration.findSignal(name).undo !== undefined,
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
