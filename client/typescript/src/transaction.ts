import { createHash } from "node:crypto";

import type { Cluster, Fields, RequestOptions } from "./client.js";
import { clearTimeout, limitWait, performance, setTimeout } from "./clock.js";
import { describe, hasCode } from "./errors.js";
import { shortenFailure } from "./failure.js";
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
  /** Each step and each request that counts has confirmed the announcement. */
  isConfirmed = true;
  /** It has a step or a request that counts, so the caller must write its row. */
  needsRow = false;
  mayHaveBegun = false;
  hasBegun = false;
  hasRunStep = false;
  hasConfirms = false;
  /** The joined request has arrived before. */
  isRepeated = false;
  /** Work that the cluster cannot undo may have committed. */
  isHeuristic = false;
  failure: { cause: unknown } | undefined;
  failedStep: { branch: string; message: string } | undefined;
  /** The ids of the requests without a vote to commit, also of those in flight, until they are claimed. */
  readonly unvoted = new Set<string>();
  readonly inFlight = new Set<string>();
  isEnded = false;
  /** Runs after each step, and after each request that has left something in the transaction. */
  afterWork: (() => Promise<unknown> | undefined) | undefined;
  /** Runs if a step or request comes after the end. */
  onLateWork: (() => void) | undefined;
  readonly #timers = new Set<NodeJS.Timeout>();
  readonly #registrations = new Set<Promise<unknown>>();
  #isQueryStored = false;
  #confirmedBegins = 0;
  #running = 0;
  #requests = 0;
  #firstStep: Promise<unknown> | undefined;

  constructor(
    readonly cluster: Cluster,
    readonly xid: string,
    /** Of a joined request. */
    readonly requestId = "",
  ) {}

  /** Sends a request for which a step or the commit waits. */
  request<T = Fields>(method: string, path: string, body?: object, options?: RequestOptions): Promise<T> {
    const { deadline, failure } = this;
    // A rollback is worth reporting after the timeout too, and a caller without steps has no time limit.
    const isBound = !failure && (this.hasBegun || this.hasRunStep);
    return this.cluster.request(method, path, body, {
      ...options,
      purpose: "transaction",
      deadline: isBound ? deadline : undefined,
    });
  }

  /** Returns whether the cluster knows the transaction. */
  async askIfBegun(): Promise<boolean> {
    try {
      const path = `/transaction/status/${encodeURIComponent(this.xid)}`;
      this.noteBegin((await this.request<{ incarnation?: string }>("GET", path)).incarnation);
      return true;
    } catch (error) {
      if (hasCode(error, "TXN_NOT_FOUND")) return false;
      throw error;
    }
  }

  fail(cause: unknown): void {
    this.failure ??= { cause };
  }

  /** Records that the cluster knows the transaction. */
  noteBegin(incarnation = ""): void {
    this.needsRow = this.mayHaveBegun = this.hasBegun = true;
    this.#confirmedBegins++;
    this.deadline ??= performance.now() + DEFAULT_TIMEOUT_MS;
    this.incarnation ||= incarnation;
    if (incarnation && incarnation !== this.incarnation) {
      this.fail(new Error("the transaction has begun twice: all services must use one cluster and namespace"));
    }
  }

  /** Records a step, or a request that counts, with the caller's branch that its response has named. */
  noteConfirmation(branch: string | null | undefined): boolean {
    const isConfirmed = this.announcement !== undefined && branch === this.announcement.fields.callerBranch;
    this.needsRow = true;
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
      const before = this.#confirmedBegins;
      const result = await work();
      if (this.#confirmedBegins > before && !this.isEnded && !this.failure) await this.afterWork?.();
      if (this.unvoted.size > 0 && !this.isEnded) await this.claimRequests();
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
      body.transactionTimeoutMs = this.countRemainingMs();
      for (const name of ["owner", "businessType", "businessKey"]) body[name] = this.labels.get(name) || undefined;
    }
    if (fields && !this.#isQueryStored) Object.assign(body, this.announcement?.fields);
    this.mayHaveBegun = true;
    type Owner = { xid: string; incarnation?: string; callerBranch?: string };
    const registration = this.request<Owner>("POST", "/transaction/step", body);
    this.#registrations.add(registration);
    const owner = await registration.finally(() => this.#registrations.delete(registration));
    if (owner.xid === this.xid) this.noteBegin(owner.incarnation); // within XA it may be an outer transaction
    if (fields) this.#isQueryStored = this.noteConfirmation(owner.callerBranch);
    return { xid: owner.xid, branch };
  }

  /** The first step of a joined request has that request's id, so the cluster refuses a repetition. */
  async registerStep(describeStep: (branch: string) => Fields): Promise<RowKey> {
    this.hasRunStep = true;
    const isFirst = this.requestId !== "" && !this.#firstStep;
    if (this.#firstStep) await this.#firstStep;
    this.#checkOpen(); // a rollback may have overtaken the step
    const branch = isFirst ? this.requestId : `step-${drawHex(16)}`;
    const fields = describeStep(branch);
    this.hasConfirms ||= fields.confirmUrl !== undefined;
    const registration = this.#register(branch, fields).catch((error: unknown) => {
      this.isRepeated ||= isFirst && hasCode(error, "BRANCH_EXISTS");
      throw error;
    });
    if (isFirst) this.#firstStep = registration;
    const key = await registration;
    if (this.isEnded) throw new Error("the transaction has ended");
    return key;
  }

  /**
   * Keeps every copy of a request without a vote from running a step. If the transaction may have begun, this also
   * begins it for certain, so that its rollback is stored.
   */
  async claimRequests(): Promise<void> {
    if (this.hasBegun ? this.failure : !this.mayHaveBegun) return;
    for (const id of this.unvoted) {
      this.unvoted.delete(id);
      await this.#register(id).catch((cause: unknown) =>
        this.fail(new Error("a failed request may have run a step", { cause })),
      );
      if (this.failure) return;
    }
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
    for (const id of this.inFlight) this.unvoted.add(id);
    this.mayHaveBegun ||= this.inFlight.size > 0;
    this.inFlight.clear();
  }
}
