// The guard on PostgreSQL, as docs/reference/guard-sql.md specifies it.
import type { ClientBase } from "pg";

export const CREATE = `create table if not exists assent_branch (
    xid varchar(128), branch varchar(128), state smallint not null, token bigint not null,
    calls integer not null default 1,
    create_time timestamp with time zone not null default now(),
    update_time timestamp with time zone not null default now(),
    primary key (xid, branch))`;
const PUT = `insert into assent_branch as b (xid, branch, state, token) values ($1, $2, $3, $4)
    on conflict (xid, branch) do update set calls = b.calls + 1 returning state, token, calls,
    case current_setting('synchronous_commit') when 'off'
    then set_config('synchronous_commit', 'on', true) end`;
const SET = `update assent_branch set state = $3, token = $4, update_time = now()
    where xid = $1 and branch = $2`;

/** The state to which an operation leads. */
export enum State { Tried = 1, Confirmed = 2, Cancelled = 3 }
const TOMBSTONE = 4;
const RETRIABLE = 7; // a refused try
const FIRST_STATE = { [State.Tried]: -1, [State.Confirmed]: 6, [State.Cancelled]: TOMBSTONE };

type Verdict = "run" | 200 | 409;
// By the row's state; the columns are try, confirm and cancel.
const VERDICTS: Partial<Record<string, Verdict[]>> = {
    new: ["run", 409, 200],
    1: [200, "run", "run"],
    2: [200, 200, 409],
    3: [409, 409, 200],
    4: [409, 409, 200],
    7: ["run", 409, 200],
};

/** Returns a request header, or "" if it is absent. */
export type Header = (name: string) => string;

function buildKey(header: Header): [string, string] {
    const readId = (name: string): string =>
        header("assent-encoding") === "percent" ? decodeURIComponent(header(name)) : header(name);
    const xid = readId("assent-xid"), branch = readId("assent-branch");
    if (xid === "" || branch === "") throw new Error("Assent-Xid and Assent-Branch are required");
    let hash = 0xcbf29ce484222325n;
    for (const byte of Buffer.from(`${readId("assent-namespace")}\x1f${xid}`))
        hash = BigInt.asUintN(64, (hash ^ BigInt(byte)) * 0x100000001b3n);
    const scope = header("assent-incarnation") || `@${hash.toString(16).padStart(16, "0")}`;
    const { read } = new TextEncoder().encodeInto(xid, new Uint8Array(110));
    return [`${xid.slice(0, read)}\x1f${scope}`, branch];
}

/**
 * Runs `work` at most once for the branch and operation, and returns the HTTP status.
 * `work` returns false to refuse. After an exception the caller must roll back or close `db`.
 */
export async function runGuarded(
    db: ClientBase, header: Header, target: State, work: () => Promise<boolean>,
): Promise<number> {
    // The compensation of a step that only waits is the first call of its branch, like an action.
    const onlyWaited = header("assent-acknowledged") === "true";
    if (onlyWaited) target = State.Tried;
    const key = buildKey(header), token = BigInt(header("assent-token"));
    const end = async (statement: string, status: number): Promise<number> => {
        await db.query(statement);
        return status;
    };
    await db.query("begin");
    const [row] = (await db.query<{ state: number; token: string; calls: number }>(
        PUT, [...key, FIRST_STATE[target], token])).rows;
    if (row.calls === 1 && !onlyWaited && header("assent-action") === "SUCCESS") return end("rollback", 410);
    const verdict = VERDICTS[row.calls === 1 ? "new" : row.state]?.[target - 1];
    if (verdict === undefined) throw new Error(`the guard row has the state ${row.state}`);
    const stored = BigInt(row.token);
    const isCopy = row.state === RETRIABLE && target === State.Tried && token <= stored;
    if (verdict === 409 || isCopy || (token !== 0n && token < stored)) return end("rollback", 409);

    const setState = (state: number): Promise<unknown> =>
        db.query(SET, [...key, state, token > stored ? token : stored]);
    if (verdict === 200 && row.state === RETRIABLE) await setState(TOMBSTONE);
    if (verdict === 200) return end("commit", 200);
    await setState(0 - target);
    await db.query("savepoint assent_guard");
    if (await work()) {
        await db.query("release savepoint assent_guard");
        await setState(target);
        return end("commit", 200);
    }
    await db.query("rollback to savepoint assent_guard");
    if (target !== State.Tried || onlyWaited) return end("rollback", 409);
    await setState(token !== 0n ? RETRIABLE : TOMBSTONE);
    return end("commit", 409);
}
