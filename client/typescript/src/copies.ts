// Lets several copies of the library in one program, as in a monorepo or in a framework's bundles, work together.

/** Returns the one value of that name that all copies use. A change of its shape needs a new name. */
export function shareValue<T>(name: string, create: () => T): T {
  return ((globalThis as Record<symbol, unknown>)[Symbol.for(`assent.${name}`)] ??= create()) as T;
}

/** Makes `instanceof` accept the instances of this class from every copy. Subclasses keep the ordinary test. */
export function shareClass(type: abstract new (...given: never[]) => object, name: string): void {
  const mark = Symbol.for(`assent.${name}`);
  Object.defineProperty(type.prototype, mark, { value: true });
  Object.defineProperty(type, Symbol.hasInstance, {
    value(this: object, value: unknown): boolean {
      return this === type ? mark in Object(value) : Function.prototype[Symbol.hasInstance].call(this, value);
    },
  });
}
