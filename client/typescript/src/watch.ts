import { readErrorNumber } from "./errors.js";

/** These only give an early error. `Local.lend()` finds every other way to end a transaction. */
const ENDS_TRANSACTION =
  /^\s*(begin(?!\s+not\s+atomic)|start\s+transaction|commit|end|abort|rollback(?!\s+(\w+\s+)?to\b)|prepare\s+transaction)\b/i;
const ENDS_IN_BLOCK = /^\s*begin\s+not\s+atomic\b[^]*\b(commit|rollback)\s*;/i;
/** With these errors, MariaDB and MySQL may have rolled back the entire transaction. */
const ROLLBACK_ERRORS = [1020, 1205, 1213];

/** Stands between the application's function and its transaction. An adapter shows it every statement. */
export class Watch {
  /** The application's function is running. */
  isLent = false;
  /** It prevents the commit, even if the function catches it. */
  refusal: Error | undefined;
  /** A statement may have set a savepoint, or rolled back to one. */
  hasSavepoint = false;
  /** The database has reported a deadlock or the like. */
  mayHaveRolledBack = false;
  /** Whether the function has ended the transaction. It is undefined if the driver cannot tell. */
  hasEnded: boolean | undefined;
  readonly #running = new Set<Promise<unknown>>();

  /** Refuses further statements, and waits for those that an ORM may not yet have given to its driver. */
  close(): Promise<unknown> | undefined {
    this.isLent = false;
    return this.#running.size > 0 ? Promise.allSettled(this.#running) : undefined;
  }

  /** Throws unless the statement may run. */
  admit(statement = ""): void {
    if (!this.isLent || this.hasEnded) throw new Error("the transaction has ended");
    if (ENDS_TRANSACTION.test(statement) || ENDS_IN_BLOCK.test(statement)) throw this.refuse();
    this.hasSavepoint ||= /savepoint|rollback/i.test(statement);
  }

  refuse(): Error {
    return (this.refusal ??= new Error("a function cannot end its own transaction: return, throw or use a savepoint"));
  }

  /** Runs a statement of the application. */
  async run<T>(statement: string | undefined, send: () => Promise<T>): Promise<T> {
    this.admit(statement);
    const sending = Promise.try(send);
    this.#running.add(sending);
    try {
      return await sending;
    } catch (error) {
      const { code } = Object(error) as { code?: string }; // Prisma's own
      this.mayHaveRolledBack ||= code === "P2034" || ROLLBACK_ERRORS.includes(readErrorNumber(error));
      throw error;
    } finally {
      this.#running.delete(sending);
    }
  }
}

/** Returns an object that is `target` in all but the members of `replacements`. */
export function overrideMembers<T extends object>(target: T, replacements: Record<string | symbol, unknown>): T {
  return new Proxy(target, {
    get(_, name): unknown {
      if (Object.hasOwn(replacements, name)) return replacements[name];
      const member: unknown = Reflect.get(target, name);
      return typeof member === "function" && name !== "constructor" ? member.bind(target) : member;
    },
  });
}
