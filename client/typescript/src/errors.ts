import { shareClass } from "./copies.js";

/** A refusal by the cluster or the library. The manual lists the codes. */
export class AssentError extends Error {
  static {
    shareClass(this, "AssentError");
  }

  override name = "AssentError";

  constructor(
    readonly code: string,
    message: string,
    /** Whether the client does not repeat the request by itself. */
    readonly isFinal = true,
    /** Whether the request may succeed later. */
    readonly retryable = !isFinal,
  ) {
    super(`${code}: ${message}`);
  }
}

/** The transaction has not committed and never will, so it may be repeated. `cause` says why. */
export class RolledBack extends Error {
  static {
    shareClass(this, "RolledBack");
  }

  override name = "RolledBack";

  constructor(
    cause: unknown,
    readonly xid?: string,
  ) {
    super(`the transaction is rolled back: ${describe(cause)}`, { cause });
  }
}

/** A transaction or request may have taken effect. Do not simply repeat it. */
export class OutcomeUnknown extends Error {
  static {
    shareClass(this, "OutcomeUnknown");
  }

  override name = "OutcomeUnknown";

  constructor(
    cause: unknown,
    readonly xid?: string,
  ) {
    super(`the outcome is unknown: ${describe(cause)}`, { cause });
  }
}

/** A function has ended its own transaction, so a part of its work may have committed. */
export class EndedByWork extends Error {
  constructor(cause: unknown) {
    super(`the function has ended its own transaction: ${describe(cause)}`, { cause });
  }
}

/** Declines for good. A step, a receiver, a call of a process, or a process itself throws it. */
export class Refused extends Error {
  static {
    shareClass(this, "Refused");
  }

  override name = "Refused";
}

/** A call of a process has failed for good, and its steps are compensated. */
export class CallFailed extends Error {
  static {
    shareClass(this, "CallFailed");
  }

  override name = "CallFailed";

  constructor(
    readonly callName: string,
    /** The message of the work's error. A replay could not give the error itself. */
    readonly reason: string,
    /** The work or one of its steps has thrown `Refused`. Otherwise its `retryMs` has passed, or an operator has failed it. */
    readonly isRefused: boolean,
  ) {
    super(`the call ${callName} has ${isRefused ? "refused" : "failed"}: ${reason}`);
  }
}

/** A process has waited for a signal in vain. */
export class WaitTimedOut extends Error {
  static {
    shareClass(this, "WaitTimedOut");
  }

  override name = "WaitTimedOut";

  constructor(readonly signalName: string) {
    super(`the signal ${signalName} has not come in time`);
  }
}

/** Returns the error and its causes, the innermost last. */
export function listCauses(error: unknown): unknown[] {
  const causes = [error];
  for (let cause = error; isError(cause) && isError(cause.cause) && !causes.includes(cause.cause); cause = cause.cause)
    causes.push(cause.cause);
  return causes;
}

/** Whether the error is a `Refused`, or is caused by one. */
export function isRefusal(error: unknown): boolean {
  return listCauses(error).some((cause) => cause instanceof Refused);
}

/** Whether the error undoes a process that does not catch it. */
export function isDecision(error: unknown): boolean {
  return listCauses(error).some((cause) => [Refused, CallFailed, WaitTimedOut].some((type) => cause instanceof type));
}

function isError(value: unknown): value is Error {
  return value instanceof Error || Error.isError(value); // a test runner has a realm of its own
}

export function describe(error: unknown): string {
  return isError(error) ? error.message : String(error);
}

/** The number of an error of MariaDB or MySQL, also if an ORM has wrapped it. Prisma has it only in its message. */
export function readErrorNumber(error: unknown): number {
  const { errno, cause } = Object(error) as { errno?: number; cause?: { errno?: number } };
  return errno ?? cause?.errno ?? Number(/Code: `(\d+)`/.exec(describe(error))?.[1]);
}

export function hasCode(error: unknown, ...codes: string[]): boolean {
  return error instanceof AssentError && codes.includes(error.code);
}
