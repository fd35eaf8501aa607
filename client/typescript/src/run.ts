// The operations of a process, as its function sees them.
import type { CallOptions } from "./call.js";
import type { FieldsOption } from "./fields.js";
import type { Recorded } from "./journal.js";
import type { Step } from "./step.js";

/** A `Date`, a `Temporal.Instant`, or a number of milliseconds of Unix time. */
export type Time = Date | number | { epochMilliseconds: number };

/** A wait may have one of these limits. */
export interface WaitLimit {
  timeoutMs?: number;
  until?: Time;
}

/** The signal that has ended a `waitAny()`. */
export type Arrival<Signals, Name extends keyof Signals> = {
  [One in Name]: { name: One; value: Recorded<Signals[One]> };
}[Name];

/** The options of a call. They are required if its result is an object, whose `fields` they list. */
type OptionsOfCall<Options, T> =
  object extends FieldsOption<"fields", T>
    ? [options?: Options & FieldsOption<"fields", T>]
    : [options: Options & FieldsOption<"fields", T>];

/**
 * What the function of a process gets. Await each operation before the next one. When the process has to wait, the
 * operation's promise stays pending, and a later run begins the function again.
 *
 * `Promise.all()` over operations, a missing `await`, or an operation within a call stops the process, with an error
 * that names the position. Steps within one call may run concurrently.
 */
export interface Run<Tx, Signals = Record<never, never>, Input = never> {
  readonly id: string;
  /** The version that the declaration had at the start, or at the last restart. */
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
  wait<Name extends keyof Signals & string>(name: Name, limit?: WaitLimit): Promise<Recorded<Signals[Name]>>;
  /** The same for the oldest unused signal of up to 16 names. */
  waitAny<Name extends keyof Signals & string>(names: Name[], limit?: WaitLimit): Promise<Arrival<Signals, Name>>;
  sleep(ms: number): Promise<void>;
  /** A time that has passed ends the sleep at once. */
  sleepUntil(time: Time): Promise<void>;
  /**
   * Makes all earlier work final, with the start and the signals that were used, and waits for its confirms. A later undo
   * goes back only to here. With `cancellable: false` the process can no longer go back: it cannot be cancelled, and a
   * failure that the function does not catch stops it.
   */
  commit(options?: { cancellable?: boolean }): Promise<void>;
  /**
   * Commits, and begins the function again with this input, an empty journal and the declared version. Unused signals
   * stay. Return its promise.
   */
  restart(input: Input): Promise<never>;
}
