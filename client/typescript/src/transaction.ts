import { createHash } from "node:crypto";

import type { Cluster, Fields } from "./client.js";
import { describe, hasCode } from "./errors.js";
import type { RowKey } from "./local.js";
import { drawHex, drawId } from "./signature.js";

const DEFAULT_TIMEOUT_MS = 60_000;
const MAX_TIMEOUT_MS = 999_999_999;

/** The global transaction as a caller, or a request that has joined it, knows it. */
export class Transaction {
  /** The fields of the step that begins it. */
  labels = new URLSearchParams();
  isDecidedByCaller = true;
  /** Absent until it has begun, unless the application has given one. */
  deadline: number | undefined;
  incarnation = "";
  mayHaveBegun = false;
  hasRunStep = false;
  /** The joined request has arrived before. */
  isRepeated = false;
  /** A service that has not joined may have committed. */
  isHeuristic = false;
  failure: { cause: unknown } | undefined;
  /** The ids of the requests without a vote to commit, until they are claimed. */
  readonly unvoted: string[] = [];
  isEnded = false;
  #running = 0;
  #requests = 0;
  #firstStep: Promise<unknown> | undefined;

  constructor(
    readonly cluster: Cluster,
    readonly xid: string,
    /** Of a joined request. */
    readonly requestId = "",
  ) {}

  fail(cause: unknown): void {
    this.failure ??= { cause };
  }

  /** Records that the cluster knows the transaction. */
  noteBegin(incarnation = ""): void {
    this.mayHaveBegun = true;
    this.deadline ??= performance.now() + DEFAULT_TIMEOUT_MS;
    this.incarnation ||= incarnation;
    if (incarnation && incarnation !== this.incarnation) {
      this.fail(new Error("the transaction has begun twice: all services must use one cluster and namespace"));
    }
  }

  countRemainingMs(): number {
    if (this.deadline === undefined) return DEFAULT_TIMEOUT_MS;
    return Math.min(Math.max(Math.floor(this.deadline - performance.now()), 1), MAX_TIMEOUT_MS);
  }

  /** Within a joined request the id is derived, so that a copy of that request repeats it. */
  chooseRequestId(): string {
    if (!this.requestId) return drawId("xa-");
    const digest = createHash("sha256").update(`${this.requestId}\n${++this.#requests}`).digest("hex");
    return this.requestId.slice(0, -16) + digest.slice(0, 16);
  }

  /** Runs a step or a request, whose failure prevents the commit. */
  async run<T>(work: () => Promise<T>): Promise<T> {
    if (this.isEnded) throw new Error("the transaction has ended");
    if (this.failure)
      throw new Error(`the transaction can only roll back: ${describe(this.failure.cause)}`, this.failure);
    this.#running++;
    try {
      const result = await work();
      if (this.unvoted.length > 0) await this.claimRequests();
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
    return new Promise((resolve, reject) => {
      const expire = (): void =>
        reject(new Error(`the step ${name} has not ended in time: does it wait for a lock of its caller?`));
      const timer = setTimeout(expire, this.countRemainingMs());
      void step.then(resolve, reject).then(() => clearTimeout(timer));
    });
  }

  /** Adds a branch, which begins the transaction if need be. */
  async #register(branch: string, fields: Fields = {}): Promise<RowKey> {
    const labels = ["owner", "businessType", "businessKey"].map(
      (name) => [name, this.labels.get(name) || undefined] as const,
    );
    const begin = this.incarnation
      ? { incarnation: this.incarnation }
      : { transactionTimeoutMs: this.countRemainingMs(), ...Object.fromEntries(labels) };
    this.mayHaveBegun = true;
    const body = { xid: this.xid, branch, ...fields, ...begin };
    const owner = await this.cluster.request<{ xid: string; incarnation?: string }>("POST", "/transaction/step", body);
    if (owner.xid === this.xid) this.noteBegin(owner.incarnation); // within XA it may be an outer transaction
    return { xid: owner.xid, branch };
  }

  /** The first step of a joined request has that request's id, so the cluster refuses a repetition. */
  async registerStep(describeStep: (branch: string) => Fields): Promise<RowKey> {
    this.hasRunStep = true;
    if (this.requestId && !this.#firstStep) {
      const registration = this.#register(this.requestId, describeStep(this.requestId));
      this.#firstStep = registration.catch((error: unknown) => {
        this.isRepeated = hasCode(error, "BRANCH_EXISTS");
        throw error;
      });
      await this.#firstStep;
      return registration;
    }
    await this.#firstStep;
    const branch = `step-${drawHex(16)}`;
    return this.#register(branch, describeStep(branch));
  }

  /**
   * Keeps every copy of a request without a vote from running a step. If the transaction may have begun, this also
   * begins it for certain, so that its rollback is stored.
   */
  async claimRequests(): Promise<void> {
    if (this.incarnation ? this.failure : !this.mayHaveBegun) return;
    for (const id of this.unvoted.splice(0)) {
      await this.#register(id).catch((cause: unknown) =>
        this.fail(new Error("a failed request may have run a step", { cause })),
      );
      if (this.failure) return;
    }
  }

  /** Refuses further work. */
  end(): void {
    this.isEnded = true;
    if (this.#running > 0) this.fail(new Error("a step or request was not awaited before the end of its transaction"));
  }
}
