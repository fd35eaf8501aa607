import { readContext } from "./context.js";
import { CALLER_NAME, type Core, PROBE_NAME } from "./core.js";
import { Local, type RowKey, STATE } from "./local.js";
import { checkLocation, type Location } from "./table.js";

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
  /** Gives the callbacks the action's result, which costs one more request to the cluster. */
  keepResult?: KeepsResult;
  /** Also compensates a step that has not committed, as one with an effect outside the database needs. */
  alwaysCompensate?: boolean;
  /** Earlier names, until their transactions have ended. */
  formerNames?: string[];
  /** The limit for one call of a callback. */
  timeoutMs?: number;
}

export interface Declaration<Tx> extends StepOptions<Tx, unknown, unknown, true> {
  names: string[];
}

/** Returns a copy. It fails for a value that a callback would not get back, such as a Date or NaN. */
export function copyJson<T>(value: T, what: string, maxBytes = Infinity): T {
  const text = JSON.stringify({ value }, function (this: Record<string, unknown>, name, encoded: unknown) {
    const given = this[name];
    const isPlain =
      given instanceof Object && [Object.prototype, Array.prototype].includes(Object.getPrototypeOf(given) as object);
    if ((given instanceof Object && !isPlain) || (typeof given === "number" && !Number.isFinite(given))) {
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
): (argument: A) => Promise<R> {
  const names = [name, ...(options.formerNames ?? [])];
  for (const one of names) {
    if (!/^[A-Za-z0-9][\w.-]{0,127}$/.test(one) || [CALLER_NAME, PROBE_NAME].includes(one) || core.steps.has(one)) {
      throw new TypeError(`the name ${one} of a step is taken, or has more than letters, digits and ._-`);
    }
    core.steps.set(one, { ...options, names } as Declaration<Tx>);
  }
  return async (argument) => {
    const { transaction } = readContext();
    if (!transaction)
      throw new Error(`the step ${name} needs transaction() or a joined request, and cannot run within a step`);
    return transaction.run(async () => {
      const stored = copyJson(argument, `the argument of the step ${name}`);
      const payload = { ...(await core.prepareCallbacks()), argument: stored };
      const { keepResult, timeoutMs } = options;
      const key = await transaction.registerStep((branch) => {
        const { url, signingKey } = core.describeCallback(name, branch);
        return {
          step: name,
          cancelUrl: url,
          confirmUrl: options.confirm && url,
          signingKey,
          payload,
          keepResult,
          timeoutMs,
        };
      });
      const step = Local.run(core.database, async (local) => {
        local.step = { key, role: "step" };
        if ((await local.put(key, -STATE.done)).state !== STATE.none)
          throw new Error(`the step ${name} was cancelled before it could run`);
        const result = await options.action(local.tx, structuredClone(stored));
        await local.finish(key, STATE.done);
        if (keepResult)
          await transaction.cluster.request("POST", "/transaction/branch/change", {
            ...key,
            result: { value: copyResult(result) },
          });
        return result;
      });
      return transaction.awaitStep(name, step);
    });
  };
}

export type Payload = Location & { argument: unknown };
export type CallbackBody = Payload | { payload: Payload; resultKind: string; result?: { value?: unknown } | null };

export async function runCallback<Tx>(
  core: Core<Tx>,
  step: Declaration<Tx>,
  op: string,
  key: RowKey,
  body: CallbackBody,
): Promise<void> {
  const callback = op === "cancel" ? step.compensate : op === "confirm" && step.confirm;
  if (!callback) throw new Error("the step has no such callback");
  const [role, state] =
    op === "cancel" ? (["cancel", STATE.compensated] as const) : (["confirm", STATE.confirmed] as const);
  const [payload, kept] = "resultKind" in body ? [body.payload, body.result] : [body, {}];
  await Local.run(core.database, async (local) => {
    local.step = { key, role };
    const found = (await local.put(key, STATE.barred)).state;
    if (found === state || (found === STATE.barred && role === "cancel")) return;
    if (found === STATE.none && role === "cancel") {
      await checkLocation(local, payload);
      if (!step.alwaysCompensate) return;
    } else if (found !== STATE.done) {
      throw new Error(`the call contradicts the state ${found} of its guard row`);
    } else if (!kept) {
      throw new Error("the step has committed, but this call does not have its result yet");
    }
    if (role === "confirm") await local.lockConfirms(key.xid);
    await local.set(key, -state);
    const hasCommitted = found === STATE.done;
    await callback(local.tx, {
      argument: payload.argument,
      hasCommitted,
      get result(): unknown {
        if (!("resultKind" in body))
          throw new TypeError("the step has not kept its result: declare it with keepResult");
        return hasCommitted ? kept?.value : undefined;
      },
    });
    await local.finish(key, state);
  });
}
