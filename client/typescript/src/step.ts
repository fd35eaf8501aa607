import { CALLER_NAME, type Core, isDeclarable, PROBE_NAME, PROCESS_NAME } from "./core.js";
import type { Isolation } from "./database.js";
import { type AnyFields, type FieldsOption, readFields } from "./fields.js";
import { describeFinish, Local, type RowKey, STATE } from "./local.js";
import { runForOwner } from "./owner.js";
import { checkLocation, type Location } from "./table.js";
import type { Transaction } from "./transaction.js";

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

/**
 * `fields` lists the fields of an argument that has any, and `resultFields` those of a kept result. A callback fails on
 * a stored field that is not listed, so an old instance leaves the work of a new one alone.
 */
export type StepFields<A, R, KeepsResult extends boolean> = FieldsOption<"fields", A> &
  FieldsOption<"resultFields", KeepsResult extends true ? R : undefined>;

export interface StepOptions<Tx, A, R, KeepsResult extends boolean = false> {
  /** The work. It may use only its transaction, which the library commits. Its argument and result must be JSON. */
  action: (tx: Tx, argument: A) => Promise<R>;
  /** Undoes the work if the global transaction rolls back. It is called until it succeeds, and takes effect once. */
  compensate: Callback<Tx, A, R, KeepsResult>;
  /** Makes it a TCC step: called likewise if the global transaction commits. */
  confirm?: Callback<Tx, A, R, KeepsResult>;
  /** Gives the callbacks the action's result. Without it, reading `result` is an error. */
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
 * Calls a step within the transaction of its caller's `tx`, or of a request that has passed the middleware.
 *
 * A nested transaction within that `tx` serves too, and so does the context of a handler of Hono. Because the
 * transaction is an argument, the callback of a pool or a shared queue cannot join another order.
 */
export type Step<A, R> = (argument: A, txOrRequest: object) => Promise<R>;

export interface Declaration<Tx> extends StepOptions<Tx, unknown, unknown, true> {
  /** The present name comes first. */
  names: [string, ...string[]];
  fields?: AnyFields | undefined;
  resultFields?: AnyFields | undefined;
}

/** By the functions that call them. */
const declarations = new WeakMap<object, unknown>();

export function findDeclaration<Tx>(core: Core<Tx>, step: object): Declaration<Tx> {
  const declaration = declarations.get(step) as Declaration<Tx> | undefined;
  if (!declaration || core.steps.get(declaration.names[0]) !== declaration)
    throw new TypeError("step() needs a function that declareStep() of the same service has returned");
  return declaration;
}

export function copyArgument<Tx>({ names, fields }: Declaration<Tx>, argument: unknown): unknown {
  const what = `the argument of the step ${names[0]}`;
  return readFields(copyJson(argument, what), fields, what);
}

/** Returns the fields of a registration that tell the cluster how to call the step's callbacks. */
export function describeStep<Tx>(core: Core<Tx>, step: Declaration<Tx>, branch: string, payload: Payload): object {
  const [name] = step.names;
  const { url, signingKey } = core.describeCallback(name, branch);
  const confirmUrl = step.confirm ? url : undefined;
  return { step: name, cancelUrl: url, confirmUrl, signingKey, payload, keepResult: step.keepResult };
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
  options: StepOptions<Tx, A, R, KeepsResult> & StepFields<A, R, KeepsResult>,
): Step<A, R> {
  const names: [string, ...string[]] = [name, ...(options.formerNames ?? [])];
  const declaration = { ...options, names } as Declaration<Tx>;
  for (const one of names) {
    if (!isDeclarable(one) || [CALLER_NAME, PROBE_NAME, PROCESS_NAME].includes(one) || core.steps.has(one)) {
      throw new TypeError(`the name ${one} of a step is taken, or has more than letters, digits and ._-`);
    }
    core.steps.set(one, declaration);
  }
  const step: Step<A, R> = (argument, owner) =>
    runForOwner(core.database, owner, `the step ${name}`, async (transaction) => {
      if (!transaction)
        throw new Error(`the step ${name} needs transaction() or a joined request, and cannot run within a step`);
      return transaction.run(() => {
        const copy = copyArgument(declaration, argument);
        return transaction.awaitStep(name, core.track(runStep(core, transaction, name, declaration, copy)));
      }) as Promise<R>;
    });
  declarations.set(step, declaration);
  return step;
}

async function runStep<Tx>(
  core: Core<Tx>,
  transaction: Transaction,
  name: string,
  options: Declaration<Tx>,
  argument: unknown,
): Promise<unknown> {
  const { keepResult, timeoutMs, isolation } = options;
  const payload = { ...(await core.prepareCallbacks()), argument };
  const keepsInRow = keepResult && (await core.table.canKeepResults());
  const key = await transaction.registerStep((branch) => ({
    ...describeStep(core, options, branch, payload),
    timeoutMs,
  }));
  const work = async (local: Local<Tx>): Promise<unknown> => {
    local.step = { key, role: "step", isInCall: transaction.isCall };
    if ((await local.put(key, -STATE.done)).state !== STATE.none)
      throw new Error(`the step ${name} was cancelled before it could run`);
    const result = await local.lend((tx) => options.action(tx, argument));
    const kept = keepResult
      ? { value: readFields(copyResult(result), options.resultFields, `the result of the step ${name}`) }
      : undefined;
    local.proof = describeFinish(key, STATE.done, keepsInRow ? JSON.stringify(kept) : undefined);
    if (kept && !keepsInRow) await transaction.request("POST", "/transaction/branch/change", { ...key, result: kept });
    return result;
  };
  return Local.run(core, work, isolation).catch((error: unknown) => {
    transaction.noteFailedStep(key.branch, error);
    throw error;
  });
}

export type Payload = Location & { argument: unknown };
export type CallbackBody = Payload | { payload: Payload; resultKind: string; result?: { value?: unknown } | null };

/** Returns whether the row now says that work was undone. */
export async function runCallback<Tx>(
  core: Core<Tx>,
  step: Declaration<Tx>,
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
    const result = readFields(kept?.value, step.resultFields, "the stored result");
    const call = {
      argument: readFields(payload.argument, step.fields, "the stored argument"),
      hasCommitted,
      get result(): unknown {
        if (!("resultKind" in body))
          throw new TypeError("the step has not kept its result: declare it with keepResult");
        return result;
      },
    };
    await local.lend((tx) => callback(tx, call));
    local.proof = describeFinish(key, state);
    return state;
  };
  return (await Local.run(core, work, step.isolation)) === STATE.compensated;
}
