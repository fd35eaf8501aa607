// What the recipes of the manual take from the application. ./test compiles them with this file.
import type { Service, Step } from "assent";
import type { NodePgDatabase } from "drizzle-orm/node-postgres";
import { integer, pgTable } from "drizzle-orm/pg-core";

const tables = { orders: pgTable("orders", { books: integer() }) };

declare global {
  const url: string;
  const schema: typeof tables;
  const db: NodePgDatabase;
  const service: Service<Parameters<Parameters<NodePgDatabase["transaction"]>[0]>[0]>;
  const reserve: Step<number, void>;
  const charge: Step<number, string>;
  const provider: { charge(key: string | undefined, cents: number): Promise<void>; refundIfCharged(key?: string): Promise<void> };
  class AppModule {}
  class Order {}
  interface Tables {
    orders: { books: number };
  }
}
