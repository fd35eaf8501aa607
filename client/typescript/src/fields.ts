// Compares a stored value with the fields that the code knows, since types do not exist at run time.

/**
 * Lists the fields of a stored type, as in `{ id: true, lines: { item: true, count: true }, coupon: "removed" }`. The
 * fields of an array are those of its elements. `true` accepts any value, such as a dictionary. A field that is
 * `"removed"` may still be in stored values, and is left out of them.
 *
 * A callback or a run of a process fails on a stored field that is not listed, and is repeated until an instance knows
 * that field. Without a list, as in JavaScript, every field is passed on.
 */
export type Fields<T> = true | FieldsOfObject<T>;

type FieldsOfObject<T> = T extends readonly (infer Element)[]
  ? FieldsOfObject<Element>
  : T extends object
    ? { [Name in keyof T]-?: Fields<T[Name]> } & Record<string, AnyFields | "removed">
    : never;

export type AnyFields = true | { [name: string]: AnyFields | "removed" };

/** The option `Name`, which is required if `T` has fields. */
export type FieldsOption<Name extends string, T> = unknown extends T
  ? { [_ in Name]?: AnyFields }
  : [FieldsOfObject<T>] extends [never]
    ? { [_ in Name]?: true }
    : { [_ in Name]: NoInfer<Fields<T>> };

/** Returns the value without its removed fields. Throws if it has a field that is not listed. */
export function readFields<T>(value: T, fields: AnyFields | undefined, what: string, path = ""): T {
  if (fields === undefined || fields === true || typeof value !== "object" || value === null) return value;
  if (Array.isArray(value)) return value.map((element: unknown) => readFields(element, fields, what, path)) as T;
  const entries = Object.entries(value).flatMap(([name, member]: [string, unknown]) => {
    if (!Object.hasOwn(fields, name)) {
      const remedy = `list it in the declaration's fields, if need be as "removed"`;
      throw new OutdatedCode(`${what} has the field ${path}${name}, which this code does not know: ${remedy}`);
    }
    return fields[name] === "removed" ? [] : [[name, readFields(member, fields[name], what, `${path}${name}.`)]];
  });
  return Object.fromEntries(entries) as T;
}

/** The code does not fit what is stored. The message has no business data, so the cluster may show it. */
export class OutdatedCode extends TypeError {}
