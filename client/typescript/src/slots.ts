import { clearTimeout, setTimeout } from "./clock.js";

/** A semaphore whose waiters take their turns, and give up after a time. */
export class Slots {
  readonly #waiting = new Set<() => void>();

  constructor(private free: number) {}

  /** Returns false if no slot has become free in time. */
  async take(limitMs: number): Promise<boolean> {
    if (this.free > 0) {
      this.free--;
      return true;
    }
    const { promise, resolve } = Promise.withResolvers<boolean>();
    const settle = (hasSlot = true): void => {
      this.#waiting.delete(settle);
      clearTimeout(timer);
      resolve(hasSlot);
    };
    const timer = setTimeout(() => settle(false), limitMs);
    this.#waiting.add(settle);
    return promise;
  }

  release(): void {
    const [next] = this.#waiting;
    if (next) next();
    else this.free++;
  }
}
