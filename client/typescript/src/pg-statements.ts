// The library's statements on PostgreSQL. Those that share a round trip with BEGIN or COMMIT cannot have parameters.
import type { ClientBase, CustomTypesConfig, QueryResult } from "pg";

import { numberValues, type Rows } from "./database.js";
import { drawHex } from "./signature.js";

/** The application's parsers do not apply to the library's statements. */
const AS_TEXT = { getTypeParser: () => String } as CustomTypesConfig;
const UNKNOWN_STATEMENT = "26000";

export type Result = Rows & { command: string };

/** Returns the result of the last statement in `text`. */
export async function runQuery(client: ClientBase, text: string, values: unknown[] = []): Promise<Result> {
  const results: QueryResult | QueryResult[] = await client.query({ text, values, types: AS_TEXT });
  const { rows, rowCount, command } = (Array.isArray(results) ? results.at(-1) : results) as QueryResult<
    Rows["rows"][0]
  >;
  return { rows, count: rowCount ?? 0, command };
}

function formatValue(client: ClientBase, value: unknown): string {
  return typeof value === "number" ? String(value) : client.escapeLiteral(value as string);
}

/** Runs a statement with its values in its text, between `before` and `after`. */
export function runInline(
  client: ClientBase,
  statement: string,
  values: unknown[],
  before = "",
  after = "",
): Promise<Result> {
  let position = 0;
  return runQuery(client, before + statement.replaceAll("?", () => formatValue(client, values[position++])) + after);
}

/** Behind a pooler, the client has another process id than the server, and its session is not its own. */
async function ownsSession(client: ClientBase): Promise<boolean> {
  const { rows } = await runQuery(client, "select pg_backend_pid() as pid");
  return rows[0]?.pid === String((client as { processID?: number }).processID);
}

/** Prepares the guard's statements in the sessions of one pool, which saves PostgreSQL their planning. */
export class PreparedStatements {
  /** For each connection that owns its session, the names of its statements by their texts. */
  readonly #sessions = new WeakMap<ClientBase, Map<string, string> | undefined>();
  /** Something resets the sessions, as DISCARD ALL does. */
  #isDisabled = false;

  /** Precedes each transaction. It runs a statement only for a new connection. */
  inspect(client: ClientBase): Promise<unknown> | undefined {
    if (this.#sessions.has(client)) return undefined;
    return ownsSession(client).then((isOwn) => this.#sessions.set(client, isOwn ? new Map() : undefined));
  }

  /** The same as `runInline()`. A first statement is repeated if its session has been reset. */
  async run(client: ClientBase, statement: string, values: unknown[], before = "", after = ""): Promise<Result> {
    const names = this.#isDisabled ? undefined : this.#sessions.get(client);
    if (!names) return runInline(client, statement, values, before, after);
    const known = names.get(statement);
    const name = known ?? `assent_${drawHex(16)}`; // after a failure, it is unknown whether the name is taken
    const prepare = known ? "" : `prepare ${name} as ${numberValues("postgresql", statement)}; `;
    const execute = `execute ${name} (${values.map((value) => formatValue(client, value)).join(", ")})`;
    try {
      const result = await runQuery(client, before + prepare + execute + after);
      names.set(statement, name);
      return result;
    } catch (error) {
      if ((error as { code?: string }).code !== UNKNOWN_STATEMENT) throw error;
      this.#isDisabled = true;
      if (!before) throw error;
      return runInline(client, statement, values, `rollback; ${before}`, after);
    }
  }
}
