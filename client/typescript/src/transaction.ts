import { createHash } from "node:crypto";

import type { Cluster, Fields, RequestOptions } from "./client.js";
import { clearTimeout, limitWait, performance, setTimeout } from "./clock.js";
import { describe, EndedByWork, hasCode, isRefusal } from "./errors.js";
import { describeFailure, shortenFailure } from "./failure.js";
import type { RowKey } from "./local.js";
import { drawHex, drawId } from "./signature.js";

const DEFAULT_TIMEOUT_MS = 60_000;
const MAX_TIMEOUT_MS = 999_999_999;

/** The caller's query, which the first registration stores. */
export interface Announcement {
  fields: { callerBranch: string; queryUrl: string; querySigningKey: string; queryPayload: unknown };
  /** The value of Assent-Query. */
  formatHeader(): string;
}

/** The global transaction as a caller, or a request that has joined it, knows it. */
export class Transaction {
  /** The fields of the step that begins it. */
  labels = new URLSearchParams();
  isDecidedByCaller = true;
  /** Absent until it has begun, unless the application has given one. */
  deadline: number | undefined;
  incarnation = "";
  announcement: Announcement | undefined;
  /** All work has confirmed the announcement. */
  isConfirmed = true;
  /** It has a step or a nested transaction, here or in a called service, so the caller must write its row. */
  hasWork = false;
  mayHaveBegun = false;
  hasBegun = false;
  hasRunStep = false;
  hasConfirms = false;
  /** Runs with the start of a process that takes its steps. Only an ordinary caller has it. */
  handOver: (() => Promise<unknown> | undefined) | undefined;
  /** The joined request has a safe method, so its caller will not claim it. */
  isSafeRequest = false;
  /** The joined request has arrived before. */
  isRepeated = false;
  /** Work that the cluster cannot undo may have committed. */
  isHeuristic = false;
  failure: { cause: unknown } | undefined;
  failedStep: { branch: string; message: string; isRefused: boolean } | undefined;
  /** It is a call of a process, whose commit lets the messages of its steps leave. */
  isCall = false;
  /** The requests of which another copy may have run a step, until they are claimed. */
  readonly unclaimed = new Set<string>();
  /** One of those has an unsafe method, so a caller claims them even if nothing has begun. */
  needsClaims = false;
  /** Of a joined request: its id and its callers', each with its copy's token. */
  claims: string | undefined;
  readonly inFlight = new Set<string>();
  isEnded = false;
  /** Runs after each step, and after each request that has left something in the transaction. */
  afterWork: (() => Promise<unknown> | undefined) | undefined;
  /** Runs if a step or request comes after the end. */
  onLateWork: (() => void) | undefined;
  readonly #timers = new Set<NodeJS.Timeout>();
  readonly #registrations = new Set<Promise<unknown>>();
  #isQueryStored = false;
  #hasRegistered = false;
  #workCount = 0;
  #running = 0;
  #requests = 0;
  #firstWork: Promise<unknown> | undefined;

  constructor(
    readonly cluster: Cluster,
    readonly xid: string,
    /** Of a joined request. */
    readonly requestId = "",
  ) {}

  /** Sends a request for which a step or the commit waits. */
  request<T = Fields>(method: string, path: string, body?: object, options?: RequestOptions): Promise<T> {
    const { deadline = 0, failure } = this;
    // A rollback is worth reporting after the timeout too, and a caller without work may commit after it.
    const isBound = !failure && deadline > 0 && (this.#isLimited || deadline > performance.now());
    return this.cluster.request(method, path, body, {
      ...options,
      purpose: "transaction",
      deadline: isBound ? deadline : undefined,
    });
  }

  get #isLimited(): boolean {
    return this.hasWork || this.hasRunStep;
  }

  fail(cause: unknown): void {
    this.failure ??= { cause };
  }

  noteFailedStep(branch: string, error: unknown): void {
    this.failedStep ??= { branch, message: describeFailure(error), isRefused: isRefusal(error) };
    this.isHeuristic ||= error instanceof EndedByWork;
  }

  /** Records that the cluster knows the transaction. */
  noteBegin(incarnation = ""): void {
    this.mayHaveBegun = this.hasBegun = true;
    this.deadline ??= performance.now() + DEFAULT_TIMEOUT_MS;
    this.incarnation ||= incarnation;
    if (incarnation && incarnation !== this.incarnation) {
      this.fail(new Error("the transaction has begun twice: all services must use one cluster and namespace"));
    }
  }

  /** Records work, with the caller's branch that its response has named. Returns whether that confirms the query. */
  noteWork(branch?: string): boolean {
    const isConfirmed = this.announcement !== undefined && branch === this.announcement.fields.callerBranch;
    this.hasWork = this.mayHaveBegun = true;
    this.#workCount++;
    this.isConfirmed &&= isConfirmed;
    return isConfirmed;
  }

  countRemainingMs(): number {
    if (this.deadline === undefined) return DEFAULT_TIMEOUT_MS;
    return Math.min(Math.max(Math.floor(this.deadline - performance.now()), 1), MAX_TIMEOUT_MS);
  }

  /** Returns a signal that aborts a request at the deadline, if there is one and the transaction lasts so long. */
  limitRequest(): AbortSignal | undefined {
    if (this.deadline === undefined) return undefined;
    const controller = new AbortController();
    const expire = (): void => controller.abort(new Error("the transaction's timeout has passed"));
    this.#timers.add(setTimeout(expire, this.countRemainingMs()).unref());
    return controller.signal;
  }

  /** Within a joined request the id is derived, so that a copy of that request repeats it. */
  chooseRequestId(): string {
    if (!this.requestId) return drawId("xa-");
    const digest = createHash("sha256").update(`${this.requestId}\n${++this.#requests}`).digest("hex");
    return this.requestId.slice(0, -16) + digest.slice(0, 16);
  }

  /** The value of Assent-Claims for a further request. */
  get openClaims(): string | undefined {
    return this.#hasRegistered ? undefined : this.claims;
  }

  get hasSentRequest(): boolean {
    return this.#requests > 0;
  }

  #checkOpen(): void {
    if (this.isEnded) {
      this.onLateWork?.();
      throw new Error("the transaction has ended");
    }
    if (this.failure)
      throw new Error(`the transaction can only roll back: ${describe(this.failure.cause)}`, this.failure);
  }

  /** Runs a step or a request, whose failure prevents the commit. */
  async run<T>(work: () => Promise<T>): Promise<T> {
    this.#checkOpen();
    this.#running++;
    try {
      const before = this.#workCount;
      const result = await work();
      if (this.#workCount > before && !this.isEnded && !this.failure) await this.afterWork?.();
      // A called service cannot wait for its claims when it votes.
      if (this.unclaimed.size > 0 && !this.isEnded) await this.claimRequests();
      return result;
    } catch (error) {
      this.fail(error);
      throw error;
    } finally {
      this.#running--;
    }
  }

  /**
   * Stops waiting at the deadline, because a step may wait for a lock of its own caller. If the step commits after all,
   * it is compensated.
   */
  awaitStep<T>(name: string, step: Promise<T>): Promise<T> {
    const problem = `the step ${name} has not ended in time: does it wait for a lock of its caller?`;
    return limitWait(step, this.countRemainingMs(), () => new Error(problem));
  }

  /** Adds a branch, which begins the transaction if need be. */
  async #register(branch: string, fields?: Fields): Promise<RowKey> {
    const body: Fields = { xid: this.xid, branch, ...fields };
    if (this.incarnation) {
      body.incarnation = this.incarnation;
    } else {
      body.transactionTimeoutMs = this.#isLimited ? this.countRemainingMs() : DEFAULT_TIMEOUT_MS;
      for (const name of ["owner", "businessType", "businessKey"]) body[name] = this.labels.get(name) || undefined;
    }
    if (fields && !this.#isQueryStored) Object.assign(body, this.announcement?.fields);
    if (!this.#hasRegistered || branch === this.requestId) body.claims = this.claims;
    this.mayHaveBegun = true;
    type Owner = { xid: string; incarnation?: string; callerBranch?: string; inCall?: boolean };
    const registration = this.request<Owner>("POST", "/transaction/step", body);
    this.#registrations.add(registration);
    const owner = await registration.finally(() => this.#registrations.delete(registration));
    this.#hasRegistered = true;
    this.isCall ||= owner.inCall === true;
    if (owner.xid === this.xid) this.noteBegin(owner.incarnation); // within XA it may be an outer transaction
    if (fields) this.#isQueryStored = this.noteWork(owner.callerBranch);
    return { xid: owner.xid, branch };
  }

  /** The first registration of a joined request has that request's id, so the cluster refuses a repetition. */
  async #registerWork(describeStep?: (branch: string) => Fields): Promise<RowKey> {
    const isFirst = this.requestId !== "" && !this.#firstWork;
    if (this.#firstWork) await this.#firstWork;
    this.#checkOpen(); // a rollback may have overtaken the step
    const branch = isFirst ? this.requestId : `step-${drawHex(16)}`;
    const fields = describeStep?.(branch);
    this.hasConfirms ||= fields?.confirmUrl !== undefined;
    const registration = this.#register(branch, fields).catch((error: unknown) => {
      this.isRepeated ||= isFirst && hasCode(error, "BRANCH_EXISTS");
      throw error;
    });
    if (isFirst) this.#firstWork = registration;
    const key = await registration;
    if (this.isEnded) throw new Error("the transaction has ended");
    return key;
  }

  registerStep(describeStep: (branch: string) => Fields): Promise<RowKey> {
    this.hasRunStep = true;
    return this.#registerWork(describeStep);
  }

  /** Precedes the begin of a nested transaction, which counts like a step that has not confirmed the announcement. */
  prepareNested(): Promise<void> {
    return this.run(async () => {
      this.noteWork();
      if (this.requestId ? !this.#firstWork : !this.hasBegun) await this.#registerWork();
    });
  }

  /**
   * Fails the transaction if another copy of an unclaimed request has run a step, and keeps all copies from running one
   * later. That begins the transaction for certain, so that its rollback is stored. It does nothing while no work may
   * have begun, unless it precedes a caller's commit.
   */
  async claimRequests(isCommitting = false): Promise<void> {
    if (this.hasBegun ? this.failure : !this.mayHaveBegun && !(isCommitting && this.needsClaims)) return;
    const ids = [...this.unclaimed];
    this.unclaimed.clear();
    const claim = (id: string): Promise<unknown> =>
      this.#register(id).catch((cause: unknown) => {
        const problem = hasCode(cause, "BRANCH_EXISTS")
          ? "another copy of a request has run a step"
          : "the cluster must confirm that a request has run no step; send one that never does with the global fetch";
        this.fail(new Error(problem, { cause }));
      });
    await Promise.all(ids.map(claim));
  }

  /** Makes sure that no step or request in flight begins the transaction after its rollback. */
  async prepareRollback(): Promise<void> {
    await Promise.allSettled(this.#registrations);
    await this.claimRequests();
  }

  /** Returns what a rollback tells the cluster about its cause. */
  describeFailure(): Fields {
    const { isHeuristic, failedStep } = this;
    return {
      outcome: isHeuristic ? "HEURISTIC" : undefined,
      failedBranch: failedStep?.branch,
      failure: (failedStep && shortenFailure(failedStep.message)) || undefined,
    };
  }

  /** Refuses further work. */
  end(): void {
    this.isEnded = true;
    if (this.#running > 0) this.fail(new Error("a step or request was not awaited before the end of its transaction"));
    else this.#timers.forEach(clearTimeout);
    for (const id of this.inFlight) this.unclaimed.add(id);
    this.mayHaveBegun ||= this.inFlight.size > 0;
    this.inFlight.clear();
  }
}
