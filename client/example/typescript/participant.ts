// A participant that debits accounts in PostgreSQL, as a saga step or a TCC branch.
//
//     npm ci && npm run build
//     DATABASE_URL=postgres://localhost/bank SECRET_FILE=bank.key PORT=9001 npm start
//
// POST /action, /compensate, /try, /confirm and /cancel take {"account": "alice", "amount": 25}.
import { createHmac, timingSafeEqual } from "node:crypto";
import { readFileSync } from "node:fs";
import { createServer, type IncomingMessage } from "node:http";
import pg from "pg";
import { CREATE, type Header, runGuarded, State } from "./guard.js";

// Each statement must change one row; otherwise the call is refused.
const OPERATIONS = new Map<string, [State, string]>([
    ["action", [State.Tried, "balance = balance - $1 where name = $2 and balance - reserved >= $1"]],
    ["compensate", [State.Cancelled, "balance = balance + $1 where name = $2"]],
    ["try", [State.Tried, "reserved = reserved + $1 where name = $2 and balance - reserved >= $1"]],
    ["confirm", [State.Confirmed, "balance = balance - $1, reserved = reserved - $1 where name = $2"]],
    ["cancel", [State.Cancelled, "reserved = reserved - $1 where name = $2"]],
]);
const SIGNED = ["xid", "namespace", "encoding", "branch", "op", "token", "incarnation"];
const BODY_BYTES_MAX = 65536;

const secret = readFileSync(process.env.SECRET_FILE ?? "bank.key", "utf8").replace(/[\r\n]+$/, "");
const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL });
pool.on("error", console.error);

function verifySignature(request: IncomingMessage, header: Header, body: Buffer): boolean {
    const parts = new URLSearchParams(header("assent-signature").replaceAll(",", "&"));
    const lines = [parts.get("t"), request.method, request.url, ...SIGNED.map((name) => header(`assent-${name}`))];
    const expected = createHmac("sha256", secret).update(`${lines.join("\n")}\n`).update(body).digest();
    const actual = Buffer.from(parts.get("v3") ?? "", "hex");
    return actual.length === expected.length && timingSafeEqual(actual, expected) &&
        Math.abs(Date.now() - Number(parts.get("t"))) < 300_000;
}

async function handleCall(request: IncomingMessage): Promise<number> {
    const header: Header = (name) => String(request.headers[name] ?? "");
    let body = Buffer.alloc(0);
    for await (const chunk of request) {
        body = Buffer.concat([body, chunk as Buffer]);
        if (body.length > BODY_BYTES_MAX) return 413;
    }
    if (!verifySignature(request, header, body)) return 401;
    const operation = OPERATIONS.get(header("assent-op"));
    if (operation === undefined || request.url !== `/${header("assent-op")}`) return 404;
    const [target, change] = operation;
    const { account, amount } = JSON.parse(body.toString()) as { account: string; amount: number };

    const db = await pool.connect();
    db.on("error", console.error); // without a listener, a lost connection ends the process
    let failed = true;
    try {
        const status = await runGuarded(db, header, target, async () =>
            Number.isSafeInteger(amount) && amount > 0 &&
            (await db.query(`update accounts set ${change}`, [amount, account])).rowCount === 1);
        failed = false;
        return status;
    } finally {
        db.off("error", console.error);
        db.release(failed); // closing the connection rolls back
    }
}

await pool.query(CREATE);
await pool.query(`create table if not exists accounts (
    name varchar(64) primary key, balance bigint not null, reserved bigint not null default 0)`);
createServer((request, response) => {
    handleCall(request).then(
        (status) => response.writeHead(status).end(),
        (error: unknown) => {
            console.error(error);
            response.writeHead(500).end();
        });
}).listen(Number(process.env.PORT ?? 9001), "127.0.0.1");
