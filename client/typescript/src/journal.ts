import type { Cluster, Fields } from "./client.js";
import { hasCode } from "./errors.js";
import { describeFailure } from "./failure.js";
import { type AnyFields, readFields } from "./fields.js";
import type { RowKey } from "./local.js";
import { copyJson } from "./step.js";

const MAX_VALUE_BYTES = 64 * 1024;
/** `JSON.stringify()` escapes only those surrogates that lack their other half. */
const LONE_SURROGATE = /(?<!\\)(?:\\\\)*\\ud[89a-f]/;

/** A position of a process. A sleep and a commit have an empty name. */
export interface JournalEntry {
  kind: "call" | "wait" | "sleep" | "commit";
  name: string;
  outcome: "result" | "failure" | "signal" | "timeout" | "done";
  value?: unknown;
  message?: string;
  refused?: boolean;
  /** The Unix time of the outcome. */
  atMs: number;
}

/** A run does not learn the time of the calls that it makes. */
export type Entry = Omit<JournalEntry, "atMs"> & { atMs?: number };

/** What the journal makes of a value. */
export type Recorded<T> = T extends void ? null : T;

/** Returns an input, a result or a signal's value as a replay will get it. */
export function copyValue<T>(value: T, what: string, fields?: AnyFields): Recorded<T> {
  const copy = readFields(copyJson(value ?? null, what), fields, what);
  const text = JSON.stringify(copy);
  if (Buffer.byteLength(text) > MAX_VALUE_BYTES)
    throw new RangeError(`${what} has more than ${MAX_VALUE_BYTES} bytes as JSON`);
  if (LONE_SURROGATE.test(text)) throw new TypeError(`${what} has a text with half of a surrogate pair`);
  return copy as Recorded<T>;
}

/** An attempt at a call. That of a call of one step has a number, because all such attempts have one row. */
export type Attempt = RowKey & { attempt?: number };

/** The journal of a process, as one run knows and extends it. */
export class Journal {
  /** A call that has committed. The next request reports it. */
  #committed: (Attempt & { result: unknown }) | undefined;

  readonly #firstPosition: number;

  constructor(
    private readonly cluster: Cluster,
    private readonly process: { xid: string; incarnation: string },
    readonly entries: Entry[],
    /** What the run's callback says about the identity of the process, and about the first open position. */
    private readonly origin: { startId: string; round?: number },
  ) {
    this.#firstPosition = entries.length;
  }

  /** The branch of a call of one step at the next position. It changes only after a compensation. */
  get nextBranch(): string {
    const { startId, round = 0 } = this.origin;
    return `step-${startId}-${this.entries.length}-${this.entries.length === this.#firstPosition ? round : 0}`;
  }

  get hasUnreportedCall(): boolean {
    return this.#committed !== undefined;
  }

  noteCommit(name: string, key: Attempt, result: unknown): void {
    this.#committed = { ...key, result: structuredClone(result) }; // the function may change its copy
    this.entries.push({ kind: "call", name, outcome: "result", value: result });
  }

  async #send<T>(operation: Fields): Promise<T> {
    const body = { ...this.process, position: this.entries.length, committed: this.#committed, ...operation };
    const response = await this.cluster.request<T>("POST", "/process/advance", body, { purpose: "transaction" });
    this.#committed = undefined;
    return response;
  }

  /** Sends an operation for the next position. Returns nothing if the cluster refuses it, which stops the run. */
  async advance<T = Fields>(operation: Fields): Promise<T | undefined> {
    try {
      return await this.#send<T>(operation).catch(async (error: unknown) => {
        if (!hasCode(error, "LIMIT", "TOO_LARGE", "INVALID")) throw error;
        await this.#send({ stop: { message: describeFailure(error) } });
        return undefined;
      });
    } catch (error) {
      if (hasCode(error, "CONFLICT", "TXN_DECIDED", "TXN_NOT_FOUND")) return undefined; // another run, or a cancellation
      throw error;
    }
  }
}
