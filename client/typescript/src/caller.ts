import { CommitFailed } from "./boundary.js";
import type { State } from "./client.js";
import { performance, sleep } from "./clock.js";
import { readContext, runInContext } from "./context.js";
import { CALLER_NAME, type Core, describeMissingUrl } from "./core.js";
import type { Isolation } from "./database.js";
import { describe, EndedByWork, hasCode, OutcomeUnknown, RolledBack } from "./errors.js";
import { Local, type RowKey, STATE, WHERE_KEY } from "./local.js";
import { drawHex, drawId, signQuery } from "./signature.js";
import { checkLocation, describeCallerRow, type Location } from "./table.js";
import { type Announcement, Transaction } from "./transaction.js";

const CONFIRM_WAIT_MS = 10_000;
const CONCLUSION_MS = 60_000;
const COMPENSATION_WAIT_MS = 5000;
/** After a restore or an operator's action, a conclusion may find these states. */
const CONTRADICTIONS = ["ROLLING_BACK", "ROLLED_BACK", "STOPPED"];

export interface TransactionOptions {
  /** The text by which operators find the transaction, such as the number of an order. */
  businessKey?: string;
  /** The time after which a transaction with steps is rolled back. By default that is a minute after its first step. */
  timeoutMs?: number;
  /** By default it is that of the pool. */
  isolation?: Isolation;
}

/** Finds the caller's row, or bars it. Returns nothing unless it has committed. Only a call's row has a result. */
export function queryCaller<Tx>(
  core: Core<Tx>,
  key: RowKey,
  theirs: Location,
): Promise<{ result: unknown } | undefined> {
  return Local.run(core, async (local) => {
    if ((await local.put(key, STATE.barred)).state === STATE.done) return { result: await local.readResult(key) };
    await checkLocation(local, theirs);
    return undefined;
  });
}

export function announceQuery<Tx>(core: Core<Tx>, { xid, branch }: RowKey, here: Location): Announcement {
  const { url, signingKey } = core.describeCallback(CALLER_NAME, branch);
  return {
    fields: { callerBranch: branch, queryUrl: url, querySigningKey: signingKey, queryPayload: here },
    formatHeader(): string {
      const form = new URLSearchParams({ branch, url, payload: JSON.stringify(here) }).toString();
      return `${form},v1=${signQuery(core.client.settings.keys[0] ?? "", xid, form)}`;
    },
  };
}

/** A local transaction whose commit decides a global one. */
export class Caller<Tx> {
  /** The JSON that commits in the row. */
  keptResult: string | undefined;
  /** The number of steps and requests that a rollback to a savepoint could follow. */
  #marks = 0;
  /** Where the query will look for the row, once that is certain to be written. */
  #here: Location | undefined;
  /** A process takes the steps. The row of its start then replaces the conclusion. */
  #isHandingOver = false;
  /** That start is within a savepoint, so a row shows whether it still stands. */
  #hasHandOverMark = false;

  constructor(
    private readonly core: Core<Tx>,
    protected readonly transaction: Transaction,
    private readonly key: RowKey,
    private readonly local: Local<Tx>,
    /** The location, if it was known before the transaction's snapshot. */
    private readonly known: Location | undefined,
  ) {
    local.context.transaction = transaction;
    transaction.afterWork = (): Promise<unknown> | undefined => this.#markWork();
  }

  protected get needsDelegation(): boolean {
    return !this.transaction.isConfirmed || this.#isHandingOver;
  }

  /** Counts a step or request in a row. A rollback to a savepoint around it takes that count back, and a release not. */
  #markWork(): Promise<unknown> | undefined {
    if (!this.local.watch.hasSavepoint) return undefined;
    this.#marks++;
    return this.#putMark("!work");
  }

  #putMark(branch: string): Promise<unknown> {
    return this.local.enqueue(async () => {
      await this.core.table.locate();
      await this.local.put({ xid: this.key.xid, branch }, STATE.confirmed);
    });
  }

  /** Lets the start of a process take the steps. */
  allowHandOver(): this {
    this.transaction.handOver = (): Promise<unknown> | undefined => {
      if (this.#isHandingOver) throw new TypeError("only one start in a transaction may have takeSteps");
      [this.#isHandingOver, this.#hasHandOverMark] = [true, this.local.watch.hasSavepoint];
      return this.#hasHandOverMark ? this.#putMark("!hand-over") : undefined;
    };
    return this;
  }

  async run<T>(work: (local: Local<Tx>) => Promise<T>): Promise<T> {
    const { transaction, local } = this;
    let result: T;
    try {
      result = await runInContext(local.context, () => work(local));
      transaction.end();
      if (!transaction.failure && transaction.unclaimed.size > 0) await transaction.claimRequests(true);
      if (transaction.failure) throw transaction.failure.cause;
      if (this.#hasHandOverMark) {
        const { count } = await local.query(`delete from assent_branch ${WHERE_KEY}`, this.key.xid, "!hand-over");
        this.#isHandingOver = count === 1;
      }
      await (transaction.hasWork ? this.#prepareRow() : local.prepareCommit());
    } catch (error) {
      throw await this.#rollBack(error);
    }
    await local.commit().catch((error: unknown) => this.#recover(error));
    // The first callers record the cluster in their own transactions, and so take turns.
    if (this.#here && transaction.cluster === this.core.client) void this.core.track(this.core.table.recordCluster());
    if (transaction.hasBegun && !(this.#isHandingOver && transaction.hasWork)) await this.conclude();
    return result;
  }

  /** Does all that must precede the commit of a transaction with work. */
  async #prepareRow(): Promise<void> {
    const { core, transaction, local } = this;
    if (performance.now() > (transaction.deadline ?? Infinity)) throw new Error("the transaction's timeout has passed");
    if (this.#marks > 0) {
      await local.prove({
        statement: `delete from assent_branch ${WHERE_KEY} and calls = ?`,
        values: [this.key.xid, "!work", this.#marks],
        failure: "the transaction has rolled back to a savepoint around a step",
      });
    }
    if (!core.hasCallbacks) throw new TypeError(describeMissingUrl());
    const here = await core.table.locate();
    if (transaction.cluster === core.client) await core.table.recordClusterWithin(local);
    const row = describeCallerRow(local.isPostgresql, this.key, this.known, this.keptResult);
    if (!this.needsDelegation) local.proof = row;
    await local.prepareCommit();
    if (this.needsDelegation) {
      await local.prove(row); // before the delegation, so that an early query waits for its lock
      await this.#delegate(here);
    }
    this.#here = here;
  }

  async #delegate(here: Location): Promise<void> {
    const { transaction, core } = this;
    const { url, signingKey } = core.describeCallback(CALLER_NAME, this.key.branch);
    const incarnation = transaction.incarnation || undefined;
    const body = {
      ...this.key,
      incarnation,
      queryUrl: url,
      signingKey,
      payload: here,
      handOver: this.#isHandingOver || undefined,
    };
    type Delegation = { status: string; hasConfirms?: boolean };
    const delegation = await transaction.request<Delegation>("POST", "/transaction/delegate", body);
    if (!core.client.nodes.reachesService) core.wakeProbe?.();
    transaction.noteBegin();
    transaction.hasConfirms ||= delegation.hasConfirms === true;
    if (delegation.status !== "PREPARING") throw new Error("the cluster has rolled the transaction back");
  }

  /** Returns only if the transaction has committed in spite of the error. */
  async #recover(error: unknown): Promise<void> {
    const { core, key } = this;
    const isRefused = error instanceof CommitFailed;
    const cause = isRefused ? error.cause : error;
    const hasRow = this.#here ? await queryCaller(core, key, this.#here).then(Boolean, () => undefined) : undefined;
    if (!hasRow) throw hasRow === false || isRefused ? await this.#rollBack(cause) : new OutcomeUnknown(cause, key.xid);
  }

  /** A failure of the request rarely matters, since the cluster then queries the row. */
  protected async conclude(): Promise<void> {
    const { cluster, hasConfirms, deadline, xid } = this.transaction;
    const [path, body] = ["/transaction/conclude", { ...this.key, committed: true }];
    const concludeLater = (): void =>
      void this.core.trackReport(
        cluster.request("POST", path, body, { purpose: "background", timeoutMs: CONCLUSION_MS }),
      );
    if (!hasConfirms) return concludeLater();
    const problem = await cluster
      .request<State>("POST", path, body, { purpose: "transaction", waitMs: CONFIRM_WAIT_MS, deadline })
      .then(
        ({ outcome, status }) => outcome || (CONTRADICTIONS.includes(status) ? status : undefined),
        (error: unknown) => (hasCode(error, "TXN_NOT_FOUND") ? describe(error) : concludeLater()),
      );
    if (problem) {
      const cause = `the local transaction has committed, but the cluster cannot vouch for its steps (${problem})`;
      throw new OutcomeUnknown(new Error(cause), xid);
    }
  }

  /** For a transaction whose row cannot commit. */
  async #rollBack(cause: unknown): Promise<Error> {
    const { transaction } = this;
    transaction.fail(cause);
    transaction.end();
    await this.local.rollback();
    transaction.isHeuristic ||= cause instanceof EndedByWork;
    if (transaction.mayHaveBegun) {
      const wait = new AbortController();
      const limit = sleep(transaction.countRemainingMs(), undefined, wait);
      await Promise.race([this.core.track(this.reportRollback()), limit]);
      wait.abort();
    }
    return transaction.isHeuristic
      ? new OutcomeUnknown(cause, transaction.xid)
      : new RolledBack(cause, transaction.xid);
  }

  /** If the cluster is not told, its timeout does the same. */
  protected async reportRollback(): Promise<void> {
    const { transaction } = this;
    await transaction.prepareRollback();
    const { xid, branch } = this.key;
    const body = { xid, reason: "the caller has failed", callerBranch: branch, ...transaction.describeFailure() };
    await transaction
      .request("POST", "/transaction/rollback", body, { waitMs: COMPENSATION_WAIT_MS })
      .catch((error: unknown) => {
        if (!hasCode(error, "TXN_NOT_FOUND"))
          this.core.client.settings.log(`assent: the rollback of ${xid} is left to the cluster`, error);
      });
  }
}

export function createTransaction<Tx>(core: Core<Tx>, options: TransactionOptions): Transaction {
  const transaction = new Transaction(core.chooseCluster(), drawId("tx-"));
  const { application } = core.client.settings;
  if (application) transaction.labels.set("owner", application);
  if (options.businessKey) transaction.labels.set("businessKey", options.businessKey);
  if (options.timeoutMs) transaction.deadline = performance.now() + options.timeoutMs;
  return transaction;
}

export function drawCallerKey({ xid }: Transaction): RowKey {
  return { xid, branch: `caller-${drawHex(16)}` };
}

/** `work` must call the application's function through `Local.lend()`. */
export async function runCaller<Tx, T>(
  core: Core<Tx>,
  work: (local: Local<Tx>) => Promise<T>,
  options: TransactionOptions,
): Promise<T> {
  const transaction = createTransaction(core, options);
  await core.prepareCallers();
  const known = core.table.knownLocation;
  const local = await Local.begin(core, options.isolation).catch((error: unknown) => {
    throw new RolledBack(error, transaction.xid);
  });
  const key = drawCallerKey(transaction);
  if (known && core.client.nodes.reachesService && transaction.cluster === core.client)
    transaction.announcement = announceQuery(core, key, known);
  return new Caller(core, transaction, key, local, known).allowHandOver().run(work);
}

export function checkNotNested(): void {
  const outer = readContext(); // a timer or a listener keeps the context of a transaction that has ended
  if (outer.transaction?.isEnded === false || outer.local?.isOpen) {
    throw new Error("transaction() cannot run within another transaction, a joined request, a step or a consumer");
  }
}
