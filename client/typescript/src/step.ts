import { readContext } from "./context.js";
import { CALLER_NAME, type Core, isDeclarable, PROBE_NAME, PROCESS_NAME } from "./core.js";
import type { Isolation } from "./database.js";
import { describe, EndedByWork } from "./errors.js";
import { describeFinish, Local, type RowKey, STATE } from "./local.js";
import { checkLocation, type Location } from "./table.js";
import type { Transaction } from "./transaction.js";
import { runWithin } from "./within.js";

const MAX_RESULT_BYTES = 64 * 1024;

/** What a callback learns about its step. Without a commit, which needs `alwaysCompensate`, there is no result. */
export interface Call<A, R> {
  argument: A;
  result: R;
  hasCommitted: boolean;
}

export type Callback<Tx, A, R, HasResult extends boolean = true> = (
  tx: Tx,
  call: HasResult extends true ? Call<A, R> : Omit<Call<A, R>, "result">,
) => Promise<unknown>;

export interface StepOptions<Tx, A, R, KeepsResult extends boolean = false> {
  /** The work. It may use only its transaction, which the library commits. Its argument and result must be JSON. */
  action: (tx: Tx, argument: A) => Promise<R>;
  /** Undoes the work if the global transaction rolls back. It is called until it succeeds, and takes effect once. */
  compensate: Callback<Tx, A, R, KeepsResult>;
  /** Makes it a TCC step: called likewise if the global transaction commits. */
  confirm?: Callback<Tx, A, R, KeepsResult>;
  /** Gives the callbacks the action's result. */
  keepResult?: KeepsResult;
  /** Also compensates a step that has not committed, as one with an effect outside the database needs. */
  alwaysCompensate?: boolean;
  /** Earlier names, until their transactions have ended. */
  formerNames?: string[];
  /** The limit for one call of a callback. */
  timeoutMs?: number;
  /** Of the action and the callbacks. By default it is that of the pool. */
  isolation?: Isolation;
}

/**
 * Calls a step. `within` names its request or its caller's transaction, where the asynchronous context may be lost. A
 * number there is ignored, so that `map()` can call a step.
 */
export type Step<A, R> = (argument: A, within?: object | number) => Promise<R>;

export interface Declaration<Tx> extends StepOptions<Tx, unknown, unknown, true> {
  names: string[];
}

function isPlain(value: unknown): boolean {
  if (typeof value === "number") return Number.isFinite(value);
  if (typeof value !== "object" || value === null) return typeof value !== "function" && typeof value !== "symbol";
  // The prototypes of another realm, as in a test runner, are other objects.
  const prototype = Object.getPrototypeOf(value) as object | null;
  return Array.isArray(value) || prototype === null || Object.getPrototypeOf(prototype) === null;
}

/** Returns a copy. It fails for a value that a callback would not get back, such as a Date or NaN. */
export function copyJson<T>(value: T, what: string, maxBytes = Infinity): T {
  const text = JSON.stringify({ value }, function (this: Record<string, unknown>, name, encoded: unknown) {
    const given = this[name];
    if (!isPlain(given) || given !== encoded || (given === undefined && Array.isArray(this))) {
      throw new TypeError(`${what} must be plain JSON, but its member ${name} is not`);
    }
    return encoded;
  });
  if (Buffer.byteLength(text) > maxBytes) throw new RangeError(`${what} has more than ${maxBytes} bytes as JSON`);
  return (JSON.parse(text) as { value: T }).value;
}

export function copyResult<T>(result: T): T {
  return copyJson(result, "the result of a step", MAX_RESULT_BYTES);
}

export function declareStep<Tx, A, R, KeepsResult extends boolean>(
  core: Core<Tx>,
  name: string,
  options: StepOptions<Tx, A, R, KeepsResult>,
): Step<A, R> {
  const names = [name, ...(options.formerNames ?? [])];
  for (const one of names) {
    if (!isDeclarable(one) || [CALLER_NAME, PROBE_NAME, PROCESS_NAME].includes(one) || core.steps.has(one)) {
      throw new TypeError(`the name ${one} of a step is taken, or has more than letters, digits and ._-`);
    }
    core.steps.set(one, { ...options, names } as Declaration<Tx>);
  }
  const call = async (argument: A): Promise<R> => {
    const { transaction, isExplicit } = readContext();
    if (!transaction)
      throw new Error(`the step ${name} needs transaction() or a joined request, and cannot run within a step`);
    return transaction.run(isExplicit, () => {
      const step = runStep(core, transaction, name, options, copyJson(argument, `the argument of the step ${name}`));
      return transaction.awaitStep(name, core.track(step));
    });
  };
  return (argument, within) =>
    typeof within === "object" ? runWithin(core, within, () => call(argument)) : call(argument);
}

async function runStep<Tx, A, R>(
  core: Core<Tx>,
  transaction: Transaction,
  name: string,
  options: Omit<StepOptions<Tx, A, R>, "compensate" | "confirm" | "keepResult"> & {
    confirm?: unknown;
    keepResult?: boolean;
  },
  argument: A,
): Promise<R> {
  const { keepResult, timeoutMs, isolation } = options;
  const payload = { ...(await core.prepareCallbacks()), argument };
  const keepsInRow = keepResult && (await core.table.canKeepResults());
  const key = await transaction.registerStep((branch) => {
    const { url, signingKey } = core.describeCallback(name, branch);
    const confirmUrl = options.confirm ? url : undefined;
    return { step: name, cancelUrl: url, confirmUrl, signingKey, payload, keepResult, timeoutMs };
  });
  const work = async (local: Local<Tx>): Promise<R> => {
    local.step = { key, role: "step" };
    if ((await local.put(key, -STATE.done)).state !== STATE.none)
      throw new Error(`the step ${name} was cancelled before it could run`);
    const result = await local.lend((tx) => options.action(tx, argument));
    const kept = keepResult ? { value: copyResult(result) } : undefined;
    local.proof = describeFinish(key, STATE.done, keepsInRow ? JSON.stringify(kept) : undefined);
    if (kept && !keepsInRow) await transaction.request("POST", "/transaction/branch/change", { ...key, result: kept });
    return result;
  };
  return Local.run(core.database, work, isolation).catch((error: unknown) => {
    transaction.failedStep ??= { branch: key.branch, message: describe(error) };
    transaction.isHeuristic ||= error instanceof EndedByWork;
    throw error;
  });
}

export type Payload = Location & { argument: unknown };
export type CallbackBody = Payload | { payload: Payload; resultKind: string; result?: { value?: unknown } | null };

/** Returns whether the row now says that work was undone. */
export async function runCallback<Tx>(
  core: Core<Tx>,
  step: Omit<Declaration<Tx>, "action" | "names">,
  op: string,
  key: RowKey,
  body: CallbackBody,
): Promise<boolean> {
  const callback = op === "cancel" ? step.compensate : op === "confirm" && step.confirm;
  if (!callback) throw new Error("the step has no such callback");
  const [role, state] =
    op === "cancel" ? (["cancel", STATE.compensated] as const) : (["confirm", STATE.confirmed] as const);
  const payload = "resultKind" in body ? body.payload : body;
  const work = async (local: Local<Tx>): Promise<number> => {
    local.step = { key, role };
    const found = (await local.put(key, STATE.barred)).state;
    if (found === state || (found === STATE.barred && role === "cancel")) return found;
    if (found === STATE.none && role === "cancel") {
      await checkLocation(local, payload);
      if (!step.alwaysCompensate) return STATE.barred;
    } else if (found !== STATE.done) {
      throw new Error(`the call contradicts the state ${found} of its guard row`);
    }
    const hasCommitted = found === STATE.done;
    let kept: { value?: unknown } | undefined;
    if (hasCommitted && "resultKind" in body) {
      kept = body.result ?? ((await local.readResult(key)) as typeof kept);
      if (!kept) throw new Error("the step has committed, but neither this call nor its row has the result");
    }
    if (role === "confirm") await local.lockConfirms(key.xid);
    await local.set(key, -state);
    const call = {
      argument: payload.argument,
      hasCommitted,
      get result(): unknown {
        if (!("resultKind" in body))
          throw new TypeError("the step has not kept its result: declare it with keepResult");
        return kept?.value;
      },
    };
    await local.lend((tx) => callback(tx, call));
    local.proof = describeFinish(key, state);
    return state;
  };
  return (await Local.run(core.database, work, step.isolation)) === STATE.compensated;
}
