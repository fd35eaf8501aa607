import type { Client } from "./client.js";
import { Once } from "./context.js";
import { type Database, readText } from "./database.js";
import { describe } from "./errors.js";
import type { Nodes } from "./exchange.js";
import { DURABLE, Local, type Proof, type RowKey, STATE, WHERE_KEY } from "./local.js";
import { drawHex } from "./signature.js";

const CREATE = {
  postgresql: `create table if not exists assent_branch (
    xid varchar(128), branch varchar(128), state smallint not null, token bigint not null,
    calls integer not null default 1, create_time timestamp with time zone not null default now(),
    update_time timestamp with time zone not null default now(), result text, primary key (xid, branch))`,
  mysql: `create table if not exists assent_branch (
    xid varchar(128) not null, branch varchar(128) not null, state smallint not null, token bigint not null,
    calls int not null default 1, create_time datetime(6) not null default now(6),
    update_time datetime(6) not null default now(6), result mediumtext, primary key (xid, branch))
    engine=InnoDB default charset=utf8mb4 /*M! collate=utf8mb4_nopad_bin */ /*!80000 collate=utf8mb4_0900_bin */`,
};
/** The xid of the rows that describe the database. */
const OWN_XID = "assent-steps";
const PAGE_ROWS = 500;

/** Tells a callback whether it has reached the database of its step. A copy has the same identity. */
export interface Location {
  database: string;
  identity: string;
}

function formatSeconds({ dialect }: Database<unknown>, time: string): string {
  return dialect === "postgresql" ? `cast(extract(epoch from ${time}) as bigint)` : `unix_timestamp(${time})`;
}

async function readLocation(local: Local<unknown>): Promise<Location | undefined> {
  const name = local.isPostgresql ? "current_database()" : "database()";
  const statement = `select concat(${name}) as name, concat(token) as identity from assent_branch ${WHERE_KEY}`;
  const row = await local.readRow(statement, OWN_XID, "database");
  return row && { database: readText(row.name), identity: readText(row.identity) };
}

export async function checkLocation(local: Local<unknown>, theirs: Location): Promise<void> {
  const here = await readLocation(local);
  if (here?.database !== theirs.database || here.identity !== theirs.identity) {
    throw new Error(
      `the work ran in the database ${theirs.database}, ${theirs.identity}, but this service uses another: check its URL`,
    );
  }
}

/** Inserts a caller's row. With `here`, it does so only in that database. A `result` is JSON. */
export function describeCallerRow(
  isPostgresql: boolean,
  { xid, branch }: RowKey,
  here?: Location,
  result?: string,
): Proof {
  const name = isPostgresql ? "current_database()" : "database()";
  const source = here ? `from assent_branch ${WHERE_KEY} and token = ${BigInt(here.identity)} and ${name} = ?` : "";
  const [columns, values] = result ? ["xid, branch, result", [xid, branch, result]] : ["xid, branch", [xid, branch]];
  return {
    statement: `insert into assent_branch (${columns}, state, token)
      select ${values.map(() => "?").join(", ")}, ${STATE.done}, 0 ${source}
      ${isPostgresql ? `returning ${DURABLE}` : ""}`,
    values: here ? [...values, OWN_XID, "database", here.database] : values,
    failure: "the caller's transaction is in another database than the pool for steps",
  };
}

/** Creates and prunes the table of guard rows. Call its methods outside the pool for steps. */
export class GuardTable {
  readonly #location = new Once<Location>();
  readonly #clusterRows = new WeakMap<Nodes, Once<RowKey>>();
  readonly #hasResults = new Once<boolean>();

  constructor(
    readonly database: Database<unknown>,
    readonly client: Client,
  ) {}

  get knownLocation(): Location | undefined {
    return this.#location.value;
  }

  /** That of the client's present cluster. */
  get #clusterRow(): Once<RowKey> {
    return this.#clusterRows.getOrInsertComputed(this.client.nodes, () => new Once());
  }

  #findLocation(): Promise<Location | undefined> {
    return Local.run(this, readLocation).catch(() => undefined);
  }

  /** Creates the table and the database's identity if they are missing. */
  locate(): Promise<Location> {
    return this.#location.get(async () => {
      const found = await this.#findLocation();
      if (found) return found;
      // Another process may create the table at the same time, so only the next statements tell whether it is there.
      const creation = await Local.run(this, (local) => local.query(CREATE[this.database.dialect])).then(
        () => "",
        (error: unknown) => `, and its creation has failed: ${describe(error)}`,
      );
      return Local.run(this, async (local) => {
        await local.put({ xid: OWN_XID, branch: "database" }, STATE.none, parseInt(drawHex(12), 16) + 1);
        return (await readLocation(local)) as Location;
      }).catch((cause: unknown) => {
        throw new Error(
          `the table of guard rows cannot be used: ${describe(cause)}${creation}; if it has another owner, ` +
            "run: grant select, insert, update, delete on assent_branch to ACCOUNT",
          { cause },
        );
      });
    });
  }

  /** Whether the table has the column `result`. */
  canKeepResults(): Promise<boolean> {
    const statement = `select * from assent_branch ${WHERE_KEY}`;
    return this.#hasResults.get(() =>
      Local.run(this, async (local) => "result" in ((await local.readRow(statement, OWN_XID, "database")) ?? {})),
    );
  }

  /** The same as `recordCluster()`, for a caller, which must not wait for a second connection. */
  async recordClusterWithin(local: Local<unknown>): Promise<void> {
    if (this.#clusterRow.value) return;
    await local.put({ xid: OWN_XID, branch: `cluster ${await this.client.readIdentity()}` }, STATE.none);
  }

  /** Makes sure that the table has this cluster's row, whose token stops other clusters from pruning what it needs. */
  recordCluster(): Promise<RowKey> {
    return this.#clusterRow.get(async () => {
      const key = { xid: OWN_XID, branch: `cluster ${await this.client.readIdentity()}` };
      await Local.run(this, (local) => local.put(key, STATE.none));
      return key;
    });
  }

  /** Returns the age in seconds from which no cluster needs a row, or 0 if no pruning is due. */
  async #planPruning(): Promise<number> {
    if (!(await this.#findLocation())) return 0;
    const { xid, branch } = await this.recordCluster();
    const { olderThanMs } = await this.client.request<{ olderThanMs: number }>("GET", "/service/prune-age");
    return Local.run(this, async (local) => {
      const now = formatSeconds(this.database, "now()"); // the rows are dated by the database's clock
      const take = `update assent_branch set token = ${now} - ?, update_time = now() ${WHERE_KEY}
        and (token = 0 or update_time < now() - interval '1' day)`;
      if ((await local.query(take, Math.ceil(olderThanMs / 1000), xid, branch)).count === 0) return 0;
      const row = await local.readRow(
        `select concat(${now} - min(token)) as age from assent_branch where xid = ? and branch like 'cluster %'`,
        xid,
      );
      return Number(readText(row?.age));
    });
  }

  /** Reads keys without a lock and deletes by the primary key, because MySQL would lock every row that it examines. */
  async prune(signal: AbortSignal): Promise<void> {
    const age = await this.#planPruning();
    const elapsed = `${formatSeconds(this.database, "now()")} - ${formatSeconds(this.database, "update_time")}`;
    const isExpired = `state > 0 and update_time < now() - interval '${age}' second
      and (branch not like 'consumer:%' or token > 0 and ${elapsed} > token)`;
    const page = `select xid, branch from assent_branch where xid >= ? and ${isExpired} order by xid, branch limit ${PAGE_ROWS}`;
    for (let after: string | undefined = ""; age > 0 && after !== undefined && !signal.aborted;) {
      after = await Local.run(this, async (local): Promise<string | undefined> => {
        const { rows } = await local.query(page, after);
        for (const { xid, branch } of rows)
          await local.query(`delete from assent_branch ${WHERE_KEY} and ${isExpired}`, readText(xid), readText(branch));
        return rows.length < PAGE_ROWS ? undefined : readText(rows.at(-1)?.xid);
      });
    }
  }
}
