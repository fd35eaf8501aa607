import { readContext, runInContext } from "./context.js";
import { CALLER_NAME, type Core } from "./core.js";
import { hasCode, OutcomeUnknown, RolledBack } from "./errors.js";
import { Local, type RowKey, STATE } from "./local.js";
import { drawHex, drawId } from "./signature.js";
import { checkLocation, type Location } from "./table.js";
import { Transaction } from "./transaction.js";

const CONFIRM_WAIT_MS = 10_000;
const COMPENSATION_WAIT_MS = 5000;

export interface TransactionOptions {
  /** The text by which operators find the transaction, such as the number of an order. */
  businessKey?: string;
  /** The time after which a transaction with steps is rolled back. By default that is a minute after its first step. */
  timeoutMs?: number;
}

/** Finds the caller's row, or bars it. Returns whether it has committed. */
export function queryCaller<Tx>(core: Core<Tx>, key: RowKey, theirs: Location): Promise<boolean> {
  return Local.run(core.database, async (local) => {
    if ((await local.put(key, STATE.barred)).state === STATE.done) return true;
    await checkLocation(local, theirs);
    return false;
  });
}

/** A local transaction whose commit decides a global one. */
class Caller<Tx> {
  readonly #key: RowKey;

  constructor(
    private readonly core: Core<Tx>,
    private readonly transaction: Transaction,
    private readonly local: Local<Tx>,
  ) {
    this.#key = { xid: transaction.xid, branch: `caller-${drawHex(16)}` };
  }

  async run<T>(work: (tx: Tx) => Promise<T>): Promise<T> {
    const { transaction, local } = this;
    let result: T, here: Location | undefined;
    try {
      // After a deadlock, MySQL goes on with another transaction, which lacks the savepoint.
      if (!local.isPostgresql) await local.query("savepoint assent_caller");
      result = await runInContext({ transaction, local }, () => work(local.tx));
      transaction.end();
      await transaction.claimRequests();
      if (transaction.failure) throw transaction.failure.cause;
      await local.prepareCommit();
      if (transaction.mayHaveBegun) {
        if (!local.isPostgresql) await local.query("release savepoint assent_caller");
        here = await this.core.prepareCallbacks();
        await local.put(this.#key, STATE.done); // before the delegation, so that an early query waits for its lock
      }
    } catch (error) {
      throw await this.#rollBack(error);
    }
    await (here ? this.#decide(here) : local.commit());
    return result;
  }

  /** For a transaction whose row cannot commit. If the cluster is not told, its timeout does the same. */
  async #rollBack(cause: unknown): Promise<Error> {
    const { transaction } = this;
    const { xid, isHeuristic } = transaction;
    transaction.fail(cause);
    transaction.end();
    await this.local.rollback();
    await transaction.claimRequests();
    if (transaction.mayHaveBegun) {
      const body = { xid, reason: "the caller has failed", outcome: isHeuristic ? "HEURISTIC" : undefined };
      await transaction.cluster
        .request("POST", "/transaction/rollback", body, { waitMs: COMPENSATION_WAIT_MS })
        .catch((error: unknown) => {
          if (!hasCode(error, "TXN_NOT_FOUND"))
            this.core.client.settings.log(`assent: the rollback of ${xid} is left to the cluster`, error);
        });
    }
    return isHeuristic ? new OutcomeUnknown(cause, xid) : new RolledBack(cause);
  }

  /** Returns the error, which rarely matters, since the cluster then queries the row. */
  #conclude(committed: boolean, waitMs: number): Promise<unknown> {
    const request = this.transaction.cluster.request(
      "POST",
      "/transaction/conclude",
      { ...this.#key, committed },
      { waitMs },
    );
    return request.then(
      () => undefined,
      (error: unknown) => error,
    );
  }

  async #concludeRollback(cause: unknown): Promise<Error> {
    await this.local.rollback();
    const isDelegated = !hasCode(await this.#conclude(false, COMPENSATION_WAIT_MS), "CONFLICT");
    return isDelegated ? new RolledBack(cause) : this.#rollBack(cause);
  }

  async #decide(here: Location): Promise<void> {
    const { cluster, incarnation, xid } = this.transaction;
    const { url, signingKey } = this.core.describeCallback(CALLER_NAME, this.#key.branch);
    let delegation: { status: string; hasConfirms?: boolean };
    try {
      delegation = await cluster.request("POST", "/transaction/delegate", {
        ...this.#key,
        incarnation,
        queryUrl: url,
        signingKey,
        payload: here,
      });
      if (delegation.status !== "PREPARING") throw new Error("the cluster has rolled the transaction back");
    } catch (error) {
      throw await this.#concludeRollback(error);
    }
    try {
      await this.local.commit();
    } catch (error) {
      const hasCommitted = await queryCaller(this.core, this.#key, here).catch(() => undefined);
      if (hasCommitted === undefined) throw new OutcomeUnknown(error, xid);
      if (!hasCommitted) throw await this.#concludeRollback(error);
    }
    if (delegation.hasConfirms) await this.#conclude(true, CONFIRM_WAIT_MS);
    else this.core.runInBackground(this.#conclude(true, 0));
  }
}

export async function runCaller<Tx, T>(
  core: Core<Tx>,
  work: (tx: Tx) => Promise<T>,
  options: TransactionOptions,
): Promise<T> {
  const outer = readContext(); // a timer or a listener keeps the context of a transaction that has ended
  if (outer.transaction?.isEnded === false || outer.local?.isOpen) {
    throw new Error("transaction() cannot run within another transaction, a joined request, a step or a consumer");
  }
  const transaction = new Transaction(core.chooseCluster(), drawId("tx-"));
  const { application } = core.client.settings;
  if (application) transaction.labels.set("owner", application);
  if (options.businessKey) transaction.labels.set("businessKey", options.businessKey);
  if (options.timeoutMs) transaction.deadline = performance.now() + options.timeoutMs;
  const local = await Local.begin(core.database, "callers").catch((error: unknown) => {
    throw new RolledBack(error);
  });
  return new Caller(core, transaction, local).run(work);
}
