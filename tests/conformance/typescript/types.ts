// What the declarations must accept and refuse. ./test compiles this file.
import type { Service, Signal } from "assent";

declare const service: Service<{ run(id: number): Promise<string> }>;

const reserve = service.declareStep("reserve", {
  action: (tx, id: number) => tx.run(id),
  compensate: (tx, { argument, result }) => tx.run(argument + result.length),
  keepResult: true,
});
declare const request: object;
export const receipt: string = await reserve(1, request);
// @ts-expect-error: the argument is a number
await reserve("1", request);
// @ts-expect-error: a step needs its transaction or request
await reserve(1);
// @ts-expect-error: and so does a joined request
await service.createFetch([])("http://stock", { method: "POST" });

type Order = { id: number; note?: string; lines: { item: string }[] };
const handlers = { action: async (_: unknown, order: Order) => order, compensate: async () => undefined };
service.declareStep("ship", { ...handlers, fields: { id: true, note: true, lines: { item: true }, coupon: "removed" } });
// @ts-expect-error: an argument with fields needs their list
service.declareStep("ship", handlers);
// @ts-expect-error: the list lacks the note
service.declareStep("ship", { ...handlers, fields: { id: true, lines: true } });
// @ts-expect-error: a kept result needs its list too
service.declareStep("ship", { ...handlers, fields: true, keepResult: true });

service.declareStep("pay", {
  action: (tx, id: number) => tx.run(id),
  // @ts-expect-error: the result is not kept
  compensate: (tx, { result }) => tx.run(result),
});

const trip = service.declareProcess("trip", {
  fields: { seat: true },
  signals: { paid: { undo: (tx, { seat }: { seat: number }, cents: number) => tx.run(seat + cents) }, approval: {} as Signal<boolean> },
  undo: (tx, { seat }) => tx.run(seat),
  async run(run, input: { seat: number }) {
    const cents: number = await run.wait("paid");
    // @ts-expect-error: the signal is not declared
    await run.wait("unheard");
    // @ts-expect-error: the journal makes null of undefined
    const lost: string | undefined = await run.call("find", async () => ["a"].at(cents));
    const { total } = await run.call("price", async () => ({ total: cents }), { fields: { total: true } });
    // @ts-expect-error: a result with fields needs their list
    await run.call("price", async () => ({ total }));
    const receipt: string = await run.step("reserve", reserve, total, { retryMs: 1000 });
    // @ts-expect-error: the argument is a number
    await run.step("reserve", reserve, receipt);
    return (await run.wait("approval")) ? run.call("book", (tx) => tx.run(input.seat)) : (lost ?? "");
  },
});
service.declareProcess("paid", {
  signals: { paid: { undo: (tx, _input: null, payment: { cents: number }) => tx.run(payment.cents), fields: { cents: true } } },
  run: async (run, _input: null) => (await run.wait("paid")).cents,
});
service.declareProcess("paid", {
  // @ts-expect-error: a signal with fields needs their list
  signals: { paid: { undo: (tx, _input: null, payment: { cents: number }) => tx.run(payment.cents) } },
  run: async (_, input: null) => input,
});
// @ts-expect-error: and so does an input
service.declareProcess("plain", { run: async (_, input: { seat: number }) => input.seat });
service.declareProcess("parcel", {
  signals: { delivered: {} as Signal<number>, lost: {} as Signal<string> },
  async run(run, round: number) {
    const arrival = await run.waitAny(["delivered", "lost"], { until: new Date(run.nowMs + 1000) });
    // @ts-expect-error: the input is a number
    if (arrival.name === "lost") return run.restart(arrival.value);
    return run.restart(round + arrival.value);
  },
});
export const ticket: string | undefined = (await trip.readStatus("trip-1")).result;
await trip.signal("trip-1", "paid", 250);
// @ts-expect-error: the value is a number
await trip.signal("trip-1", "paid", "250");
// @ts-expect-error: the input lacks its seat
await trip.start("trip-1", {});
