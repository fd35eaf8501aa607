// One attempt at a call of a process: a caller, or a single step, whose transaction the journal begins and concludes.
import { announceQuery, Caller, createTransaction, drawCallerKey } from "./caller.js";
import type { Core } from "./core.js";
import type { Isolation } from "./database.js";
import { describe, isRefusal, RolledBack } from "./errors.js";
import { describeFailure } from "./failure.js";
import { type AnyFields, readFields } from "./fields.js";
import { type Attempt, copyValue, type Journal } from "./journal.js";
import { describeFinish, Local, type RowKey, STATE } from "./local.js";
import { type Declaration, describeStep, type Payload } from "./step.js";
import { Transaction } from "./transaction.js";

export interface CallOptions {
  /** The time after which one attempt has failed. It begins with its connection, and is a minute by default. */
  timeoutMs?: number;
  /** How long after the first attempt a failure other than a refusal is repeated. By default that has no end. */
  retryMs?: number;
  /** By default it is that of the pool. */
  isolation?: Isolation;
}

type Settings = CallOptions & { fields?: AnyFields | undefined };

/** No repetition can help until the code changes, so the call must not fail at its limit. */
class CodeMismatch extends Error {}

function blameCode<T>(work: () => T): T {
  try {
    return work();
  } catch (cause) {
    throw new CodeMismatch(describe(cause), { cause });
  }
}

/** Tells the cluster that an attempt has failed. A refusal of its first failed step counts, even if it was caught. */
async function reportFailure<Tx>(
  core: Core<Tx>,
  journal: Journal,
  name: string,
  attempt: Attempt,
  cause: unknown,
  transaction: Transaction,
): Promise<void> {
  const { failedStep } = transaction;
  const refused = isRefusal(cause) || failedStep?.isRefused === true;
  if (!refused) core.client.settings.log(`assent: the call ${name} of a process has failed as ${attempt.xid}`, cause);
  const message = describeFailure(refused && !isRefusal(cause) ? failedStep?.message : cause);
  const stop = cause instanceof CodeMismatch || undefined;
  await journal.advance({ failed: { ...attempt, message, refused, stop, ...transaction.describeFailure() } });
}

/** It sends neither a delegation, nor a conclusion, nor a rollback. */
class NestedCaller<Tx> extends Caller<Tx> {
  protected override get needsDelegation(): boolean {
    return false;
  }

  protected override conclude(): Promise<void> {
    return Promise.resolve();
  }

  protected override reportRollback(): Promise<void> {
    return this.transaction.prepareRollback();
  }
}

/** Makes one attempt. If that commits, the journal has its entry afterwards. Throws if the outcome is unknown. */
export async function attemptCall<Tx>(
  core: Core<Tx>,
  journal: Journal,
  name: string,
  work: (tx: Tx) => Promise<unknown>,
  { timeoutMs, retryMs, isolation, fields }: Settings,
): Promise<void> {
  const here = await core.prepareCallbacks();
  const local = await Local.begin(core, isolation); // the wait for it does not count towards the timeout
  const transaction = createTransaction(core, { timeoutMs });
  const key = drawCallerKey(transaction);
  try {
    transaction.announcement = announceQuery(core, key, here);
    const { queryUrl, querySigningKey: signingKey } = transaction.announcement.fields;
    const call = { name, ...key, queryUrl, signingKey, payload: here, timeoutMs, retryMs };
    const begun = await journal.advance<{ incarnation: string }>({ call });
    if (!begun) return;
    transaction.noteBegin(begun.incarnation);
    transaction.noteWork(key.branch); // its row has its result
    const caller = new NestedCaller(core, transaction, key, local, here);
    const result = await caller.run(async () => {
      const returned = await local.lend(work);
      const value = blameCode(() => copyValue(returned, `the result of the call ${name}`, fields));
      caller.keptResult = JSON.stringify({ value });
      return value;
    });
    journal.noteCommit(name, key, result);
  } catch (error) {
    if (!(error instanceof RolledBack || transaction.isHeuristic)) throw error; // the query decides
    await reportFailure(core, journal, name, key, (error as Error).cause, transaction);
  } finally {
    await local.rollback();
  }
}

/** `payload` is that of an earlier attempt. */
interface OpenedStep {
  callXid: string;
  attempt: number;
  payload?: Payload;
}

/** Runs the work of a call of one step, unless its row has the result of an earlier attempt. */
async function runOpenedStep<Tx>(
  local: Local<Tx>,
  step: Declaration<Tx>,
  key: RowKey,
  payload: Payload,
  copyResult: (returned: unknown) => unknown,
): Promise<unknown> {
  local.step = { key, role: "step", isInCall: true };
  const { state } = await local.put(key, -STATE.done);
  if (state === STATE.done || state === STATE.confirmed)
    return ((await local.readResult(key)) as { value: unknown }).value;
  if (state !== STATE.none) throw new Error(`the step ${step.names[0]} was cancelled before it could run`);
  const argument = blameCode(() => readFields(payload.argument, step.fields, "the stored argument"));
  const returned = await local.lend((tx) => step.action(tx, argument));
  const value = blameCode(() => copyResult(returned));
  local.proof = describeFinish(key, STATE.done, JSON.stringify({ value }));
  return value;
}

/** Makes one attempt at a call of one step, which has no caller: its own row decides. */
export async function attemptStep<Tx>(
  core: Core<Tx>,
  journal: Journal,
  name: string,
  step: Declaration<Tx>,
  argument: unknown,
  { timeoutMs, retryMs, fields }: Settings,
): Promise<void> {
  const [here, branch, what] = [await core.prepareCallbacks(), journal.nextBranch, `the result of the call ${name}`];
  const own = { ...here, argument };
  const limits = { timeoutMs, retryMs, callbackTimeoutMs: step.timeoutMs };
  const operation = { step: { name, branch, ...describeStep(core, step, branch, own), ...limits } };
  const copyResult = (returned: unknown): unknown =>
    readFields(copyValue(returned, what, fields), step.resultFields, what);
  let opened: OpenedStep | undefined;
  let hasWorked = false;
  const work = async (local: Local<Tx>): Promise<unknown> => {
    // The attempt opens once it has a connection. If that one is stale, this function is repeated with another.
    opened ??= await journal.advance<OpenedStep>(operation);
    if (!opened) return undefined;
    const { callXid: xid, payload = own } = opened;
    if (payload.database !== here.database || payload.identity !== here.identity)
      throw new CodeMismatch(`an earlier attempt has run in the database ${payload.database}, ${payload.identity}`);
    const result = await runOpenedStep(local, step, { xid, branch }, payload, copyResult);
    hasWorked = true;
    return result;
  };
  try {
    const result = await Local.run(core, work, step.isolation);
    if (opened) journal.noteCommit(name, { xid: opened.callXid, branch, attempt: opened.attempt }, result);
  } catch (error) {
    if (!opened) throw error;
    const transaction = new Transaction(core.client, opened.callXid);
    if (!hasWorked) transaction.noteFailedStep(branch, error); // otherwise it may have committed
    await reportFailure(
      core,
      journal,
      name,
      { xid: opened.callXid, branch, attempt: opened.attempt },
      error,
      transaction,
    );
  }
}
