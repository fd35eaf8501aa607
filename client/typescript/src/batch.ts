import { clearTimeout, limitWait, setTimeout } from "./clock.js";
import { InDoubt, type Reply } from "./exchange.js";

const MAX_MEMBERS = 64;
const MAX_DELAY_MS = 20;

/** The first attempt of a request that may share one with others. */
export interface Member {
  path: string;
  body: string;
  headers: Record<string, string>;
  limitMs: number;
  /** Restores the sender's asynchronous context, from which an instrumentation of HTTP replaces the trace headers. */
  runAsSender: <T>(work: () => T) => T;
}

type Queued = Member & PromiseWithResolvers<Reply>;

export function encodeBatch(members: Member[]): string {
  const entries = members.map(({ path, body, headers }) => {
    const { traceparent, tracestate, "idempotency-key": idempotencyKey } = headers;
    return `{"body":${body},${JSON.stringify({ path, idempotencyKey, traceparent, tracestate }).slice(1)}`;
  });
  return `{"requests":[${entries.join(",")}]}`;
}

/** Combines concurrent registrations, and the conclusions that nobody awaits. */
export class Batcher {
  #queue: Queued[] = [];
  #hasAwaited = false;
  #inFlight = 0;
  /** It keeps the process alive until the queue has left. */
  #timer: NodeJS.Timeout | undefined;

  /** `send` returns a reply for each member. */
  constructor(private readonly send: (members: Member[]) => Promise<Reply[]>) {}

  add(member: Member, isAwaited: boolean): Promise<Reply> {
    const queued = { ...member, ...Promise.withResolvers<Reply>() };
    this.#queue.push(queued);
    this.#hasAwaited ||= isAwaited;
    if ((isAwaited && this.#inFlight === 0) || this.#queue.length === MAX_MEMBERS) this.#flush();
    else this.#timer ??= setTimeout(() => this.#flush(), MAX_DELAY_MS);
    // A batch lasts as long as its most patient member.
    return limitWait(queued.promise, member.limitMs + 2 * MAX_DELAY_MS, () => new InDoubt("no response in time"));
  }

  #flush(): void {
    const members = this.#queue;
    clearTimeout(this.#timer);
    [this.#queue, this.#hasAwaited, this.#timer] = [[], false, undefined];
    this.#inFlight++;
    const settle = (settleOne: (member: Queued, index: number) => void): void => {
      this.#inFlight--;
      if (this.#hasAwaited) this.#flush();
      members.forEach(settleOne);
    };
    this.send(members).then(
      (replies) => settle((member, index) => member.resolve(replies[index] as Reply)),
      (error: unknown) => settle((member) => member.reject(error)),
    );
  }
}
