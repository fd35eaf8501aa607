// What the declarations must accept and refuse. ./test compiles this file.
import type { Service } from "assent";

declare const service: Service<{ run(id: number): Promise<string> }>;

const reserve = service.declareStep("reserve", {
  action: (tx, id: number) => tx.run(id),
  compensate: (tx, { argument, result }) => tx.run(argument + result.length),
  keepResult: true,
});
export const receipt: string = await reserve(1);
// @ts-expect-error: the argument is a number
await reserve("1");

service.declareStep("pay", {
  action: (tx, id: number) => tx.run(id),
  // @ts-expect-error: the result is not kept
  compensate: (tx, { result }) => tx.run(result),
});
