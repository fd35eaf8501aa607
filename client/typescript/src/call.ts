// A call of a process: a caller whose transaction the journal begins and concludes.
import { announceQuery, Caller, createTransaction, drawCallerKey } from "./caller.js";
import type { Core } from "./core.js";
import type { Isolation } from "./database.js";
import { isRefusal, RolledBack } from "./errors.js";
import { describeFailure } from "./failure.js";
import { copyValue, type Journal } from "./journal.js";
import { Local } from "./local.js";

export interface CallOptions {
  /** The time after which one attempt is rolled back. By default it is a minute. */
  timeoutMs?: number;
  /** How long after the first attempt a failure other than a refusal is repeated. By default it is six hours. */
  retryMs?: number;
  /** By default it is that of the pool. */
  isolation?: Isolation;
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
  { timeoutMs, retryMs, isolation }: CallOptions,
): Promise<void> {
  const here = await core.prepareCallbacks();
  const transaction = createTransaction(core, { timeoutMs });
  const key = drawCallerKey(transaction);
  transaction.announcement = announceQuery(core, key, here);
  const { queryUrl, querySigningKey: signingKey } = transaction.announcement.fields;
  const call = { name, ...key, queryUrl, signingKey, payload: here, timeoutMs, retryMs };
  const begun = await journal.advance<{ incarnation: string }>({ call });
  if (!begun) return;
  transaction.noteBegin(begun.incarnation);
  transaction.noteWork(key.branch); // its row has its result
  try {
    const local = await Local.begin(core, isolation).catch((error: unknown) => {
      throw new RolledBack(error, key.xid);
    });
    const caller = new NestedCaller(core, transaction, key, local, here);
    const result = await caller.run(async () => {
      const value = copyValue(await local.lend(work), `the result of the call ${name}`);
      caller.keptResult = JSON.stringify({ value });
      return value;
    });
    journal.noteCommit(name, key, result);
  } catch (error) {
    if (!(error instanceof RolledBack || transaction.isHeuristic)) throw error; // the query decides
    const { cause } = error as Error;
    const refused = isRefusal(cause);
    if (!refused) core.client.settings.log(`assent: the call ${name} of a process has failed as ${key.xid}`, cause);
    await journal.advance({
      failed: { ...key, message: describeFailure(cause), refused, ...transaction.describeFailure() },
    });
  }
}
