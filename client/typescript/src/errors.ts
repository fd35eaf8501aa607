/** A refusal by the cluster or the library. The manual lists the codes. */
export class AssentError extends Error {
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

/** What the action of a receiver or of `handleStep()` throws to decline its step. */
export class Refused extends Error {
  override name = "Refused";
}

export function describe(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}

export function hasCode(error: unknown, ...codes: string[]): boolean {
  return error instanceof AssentError && codes.includes(error.code);
}
