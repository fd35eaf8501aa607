import { inspect, isDeepStrictEqual } from "node:util";

import { checkNotNested, runCaller } from "./caller.js";
import type { Cluster, Fields } from "./client.js";
import { readContext, runDetached, runInContext } from "./context.js";
import type { Core } from "./core.js";
import { RolledBack } from "./errors.js";
import type { Local, RowKey } from "./local.js";
import type { Message } from "./outbox.js";
import { type Payload, runCallback } from "./step.js";

const REFUSAL = new Error("checkSteps() refuses this commit");

/** Stands for the cluster, and calls each callback twice. */
export class Simulation<Tx> implements Cluster {
  readonly steps: (RowKey & { step: string; payload: Payload; keepResult?: boolean })[] = [];
  readonly failures: unknown[] = [];
  /** The transaction of `checkSteps()`, while no `transaction()` of the work runs in it. */
  outer: Local<Tx> | undefined;

  constructor(
    private readonly core: Core<Tx>,
    private readonly mayCommit: boolean,
  ) {}

  /** Only the pass that commits has sent anything. */
  readonly record = (message: Message): void => {
    if (this.mayCommit) this.core.recorder?.(message);
  };

  /** Runs a `transaction()` of the work as a part of the one that is checked. */
  async join<T>(core: Core<Tx>, work: (tx: Tx) => Promise<T>): Promise<T> {
    const { outer } = this;
    if (!outer || core !== this.core || readContext().local !== outer) {
      checkNotNested();
      throw new Error("the work of checkSteps() has ended");
    }
    this.outer = undefined;
    try {
      return await work(outer.tx);
    } catch (error) {
      outer.context.transaction?.fail(error);
      throw new RolledBack(error, outer.context.transaction?.xid);
    } finally {
      this.outer = outer;
    }
  }

  async #runCallbacks(op: "confirm" | "cancel"): Promise<void> {
    for (const registered of op === "confirm" ? this.steps : [...this.steps].reverse()) {
      const step = this.core.steps.get(registered.step);
      const body = registered.keepResult ? { ...registered, resultKind: "JSON" } : registered.payload;
      for (let i = 0; step && i < 2 && (op === "cancel" || step.confirm); i++) {
        const run = (): Promise<boolean> => runCallback(this.core, step, op, registered, structuredClone(body));
        const callback = runDetached(() => runInContext({ simulation: this as Simulation<unknown> }, run));
        await callback.catch((error: unknown) => this.failures.push(error));
      }
    }
  }

  async request<T>(_method: string, path: string, body?: object): Promise<T> {
    const fields = structuredClone(body) as Fields;
    if (path === "/transaction/step" && fields.step) {
      this.steps.push(fields as unknown as (typeof this.steps)[0]);
    } else if (path === "/transaction/branch/change") {
      Object.assign(this.steps.find(({ branch }) => branch === fields.branch) ?? {}, { result: fields.result });
    } else if (path === "/transaction/delegate" && !this.mayCommit) {
      throw REFUSAL;
    } else if (path === "/transaction/conclude" || path === "/transaction/rollback") {
      await this.#runCallbacks(fields.committed ? "confirm" : "cancel");
    }
    return { xid: fields.xid, status: "PREPARING", hasConfirms: true } as T;
  }
}

export async function checkSteps<Tx, State>(
  core: Core<Tx>,
  work: (tx: Tx) => Promise<unknown>,
  observe: () => Promise<State>,
): Promise<State> {
  const run = async (mayCommit: boolean): Promise<State> => {
    const simulation = new Simulation(core, mayCommit);
    const lend = (local: Local<Tx>): Promise<unknown> => (simulation.outer = local).lend(work);
    await runInContext({ simulation: simulation as Simulation<unknown> }, () => runCaller(core, lend, {})).catch(
      (error: unknown) => {
        if (!(error instanceof RolledBack && error.cause === REFUSAL)) throw error;
      },
    );
    if (simulation.failures.length > 0) throw simulation.failures[0];
    if (simulation.steps.length === 0) throw new Error("the work of checkSteps() has called no step");
    return observe();
  };
  const before = await observe();
  const after = await run(false);
  if (!isDeepStrictEqual(after, before))
    throw new Error(`the compensations have left ${inspect(after)} instead of ${inspect(before)}`);
  return run(true);
}
