/* One ordered list of transactions from several listings: those of many namespaces, or of many filters.
 *
 * "All namespaces" leaves out those that exist only in the archive.  The tab "Failing" has the transactions
 * whose own call has failed and is repeated.  The mode SAGA includes the sagas of declared steps.  Lists show
 * reasons and errors as they are stored, in English, and the filter "Error or reason" searches that text. */
import { get, pause, session } from "./api.js";
import { getAvailable } from "./archive.js";
import { may, mayAll } from "./me.js";
import { needsAttention, refreshSummaries, summaries } from "./namespaces.js";
import { readWaits } from "./waits.js";

/** What `attention=true` stands for.  Nothing can be done about outcomes that only the archive has. */
const ATTENTION = [
    { status: "SUSPENDED" },
    { failing: "true" },
    { outcome: "HEURISTIC,IN_DOUBT,UNVERIFIED", archive: "false" },
];

/** These need attention, or count as failing, if a circuit breaker holds their call back. */
const DUE = { waitingFor: "CALL", overdueMs: "1", limit: 200 };

/** `failing` alone stands for what the summaries count under that name, which leaves out the suspended. */
const IN_PROGRESS = "ACTIVE,RUNNING,PREPARING,COMMITTING,ROLLING_BACK";

/** @param {any} tx */
export const identify = (tx) => `${tx.namespace}\n${tx.xid}`;

/**
 * The error that holds a transaction up, or else why it has its status.
 * @param {any} tx
 */
export function explainTrouble(tx) {
    if (tx.status === "COMMITTED") return tx.outcome ? tx.lastError : "";
    const calling = ["RUNNING", "COMMITTING", "ROLLING_BACK"].includes(tx.status);
    return calling ? tx.lastError || tx.reason : tx.reason || tx.lastError;
}

/** Only a user with a role for all namespaces is told the breakers of paths. */
async function mayHaveOpenBreaker() {
    if (!mayAll("viewer")) return true;
    const { participants } = await get("/participants");
    return participants.some((/** @type {any} */ p) => p.breaker !== "CLOSED" || p.openPaths?.length > 0);
}

/** @param {any[]} rows */
async function keepHeld(rows) {
    const waits = await readWaits(rows);
    return rows.filter((tx) => waits.get(identify(tx))?.some((wait) => wait.reason === "BREAKER"));
}

/** @param {(summary: any) => boolean} matters of a namespace whose summary is complete */
async function listNamespaces(matters) {
    await refreshSummaries();
    while (summaries.list === null && !summaries.error) await pause(100); /* the first poll is in progress */
    if (summaries.error) throw summaries.error;
    const names = (summaries.list ?? []).filter((s) => !s.complete || matters(s)).map((s) => s.namespace);
    /* The summaries lack a namespace that is new, or that only the archive has. */
    return may("viewer") ? [...new Set([session.namespace, ...names])] : names;
}

export class Search {
    /**
     * @param {Record<string, string>} filter of GET /transactions, and also `attention` and `scope`; `mode` is its `kind`
     * @param {number} limit rows to read at a time
     */
    constructor(filter, limit) {
        this.filter = filter;
        this.limit = limit;
        /** @type {{namespace: string, values: any, rows: any[], next: string | null}[] | null} */
        this.sources = null;
        /** @type {Set<string>} */
        this.seen = new Set();
    }

    async open() {
        const { attention, scope, mode, ...values } = this.filter;
        if (values.failing) values.status ||= IN_PROGRESS;
        /** @param {(summary: any) => boolean} matters */
        const list = async (matters) => (scope ? listNamespaces(matters) : [session.namespace]);
        /** @param {string[]} names @param {object[]} views */
        const combine = (names, views) =>
            names.flatMap((namespace) =>
                views.map((view) => ({
                    namespace,
                    values: { ...values, kind: mode, ...view },
                    /** @type {any[]} */
                    rows: [],
                    /** @type {string | null} */
                    next: "",
                })),
            );
        if (!attention) {
            const held = values.failing && (await mayHaveOpenBreaker()) ? [{ ...DUE, failing: "" }] : [];
            return combine(await list(() => true), [{}, ...held]);
        }
        const names = await list((s) => needsAttention(s) || s.callsPending > 0);
        return combine(names, (await mayHaveOpenBreaker()) ? [...ATTENTION, DUE] : ATTENTION);
    }

    /** The next rows, each with its `namespace`.  There may be none although `more` is true. */
    async read() {
        const sources = (this.sources ??= await this.open());
        const limit = Math.max(Math.min(this.limit, 20), Math.ceil(this.limit / (sources.length || 1)));
        const listStarved = () => sources.filter((s) => s.rows.length === 0 && s.next !== null);
        /** @type {any} */
        const page = { transactions: [] };
        const refills = listStarved().map(async (s) => {
            const got = await getAvailable("/transactions", { limit, ...s.values, after: s.next }, s.namespace);
            const rows = got.transactions.map((/** @type {any} */ tx) => ({ ...tx, namespace: s.namespace }));
            s.rows = s.values.waitingFor ? await keepHeld(rows) : rows;
            s.next = got.next;
            page.archiveError ??= got.archiveError;
            page.archiveMissing ??= got.archiveMissing;
        });
        await Promise.allSettled(refills); /* so that a retry overlaps none of them */
        await Promise.all(refills);
        const sign = this.filter.order === "oldest" ? -1 : 1;
        while (listStarved().length === 0 && sources.some((s) => s.rows.length > 0)) {
            const tx = sources
                .filter((s) => s.rows.length > 0)
                .reduce((a, b) => (sign * (b.rows[0].createdUs - a.rows[0].createdUs) > 0 ? b : a))
                .rows.shift();
            if (!this.seen.has(identify(tx))) page.transactions.push(tx);
            this.seen.add(identify(tx));
        }
        page.more = listStarved().length > 0;
        return page;
    }

    /** All rows, page by page. */
    async *readAll() {
        for (let more = true; more;) {
            const page = await this.read();
            more = page.more;
            yield page.transactions;
        }
    }
}
