// The library's timers. The fake timers of a test replace the global ones, and must not stop the library.
import timers from "node:timers";

export { performance } from "node:perf_hooks";
export const { clearInterval, clearTimeout, setInterval, setTimeout } = timers;
export const { setImmediate: yieldToEventLoop, setTimeout: sleep } = timers.promises;

/** Settles like `work`, or rejects with the error of `expire` after `limitMs`. The work itself goes on. */
export function limitWait<T>(work: Promise<T>, limitMs: number, expire: () => Error): Promise<T> {
  const { promise, resolve, reject } = Promise.withResolvers<T>();
  const timer = setTimeout(() => reject(expire()), limitMs);
  void work.then(resolve, reject).then(() => clearTimeout(timer));
  return promise;
}
