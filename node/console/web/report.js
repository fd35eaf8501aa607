/* What the server reports about transactions: the actions that they allow, their pending calls, and the causes
 * of their statuses.  The console has no such rules of its own. */
import { get, send } from "./api.js";
import { h } from "./dom.js";
import { nameBranch } from "./parts.js";
import { identify } from "./search.js";
import { has, t } from "./text.js";

const ENDED = new Set(["COMMITTED", "ROLLED_BACK", "STOPPED"]);
const HEADLINE_MAX = 300; /* characters */
const CHUNK = 1000;

export const isEnded = (/** @type {string} */ status) => ENDED.has(status);

/**
 * @param {string} xid
 * @param {{action?: string, branch?: string, override?: true}} [only]
 */
export const readReport = (xid, only = {}) => get(`/transaction/${encodeURIComponent(xid)}/actions`, only);

/**
 * These rows as they are now, by identify(), each with the bulk `actions` that it allows.
 * @param {any[]} rows each with its `namespace`
 * @param {boolean} [report] each also gets its causes, its `state`, and the `warnings` of those actions
 */
export async function readAllowed(rows, report) {
    /** @type {Map<string, any>} */
    const found = new Map();
    for (const namespace of new Set(rows.map((tx) => tx.namespace))) {
        const xids = rows.filter((tx) => tx.namespace === namespace).map((tx) => tx.xid);
        while (xids.length > 0) {
            const page = await send("POST", "/transactions/actions", { xids: xids.slice(0, CHUNK), report }, {}, namespace);
            for (const tx of page.transactions) found.set(identify({ ...tx, namespace }), { ...tx, namespace });
            xids.splice(0, page.examined);
        }
    }
    return found;
}

/**
 * The call of this branch that has yet to succeed, if any.
 * @param {any} tx with its `report`
 * @param {string} branch
 */
export const findPending = (tx, branch) => tx.report?.pending.find((/** @type {any} */ c) => c.branch === branch);

/** @param {any} call */
export const isOfWhole = (call) => call.op === "query" || call.op === "callback";

/** @param {any} call the undo of a process's signal or start */
const nameUndo = ({ signal, undoName }) =>
    (signal ? t("process.undo.signal", { name: signal }) : t("process.undo.start")) + (undoName ? ` (${undoName})` : "");

/**
 * As "Compensate pay", or "Query of the caller's database".
 * @param {any} tx
 * @param {any} call
 */
export function nameCall(tx, call) {
    if (isOfWhole(call)) return t(call.op === "query" && tx.mode !== "MESSAGE" ? "op.query.caller" : `op.${call.op}`);
    const isOwn = call.xid === undefined || call.xid === tx.xid;
    if (isOwn && tx.process) return nameUndo(call);
    const name = call.step || (isOwn ? nameBranch(tx, call.branch) : call.branch);
    return t("op.of", { op: t(`op.${call.op}`), name });
}

/**
 * The first line of an error, which may hold a stack trace.
 * @param {string} text
 */
export function cutHeadline(text) {
    const line = [...text.split("\n")[0]].slice(0, HEADLINE_MAX).join("");
    return line.length < text.length ? `${line} …` : line;
}

/**
 * A reason or an error in the user's language.  What others have written stays as it is.
 * @param {any} tx
 * @param {any} cause
 */
export function describeCause(tx, cause) {
    const { code, op, action, branch, detail, detailCode } = cause;
    if (!has(`cause.${code}`)) return cutHeadline(detail);
    const own = t(`cause.${code}`, {
        ...cause,
        op: op && t(`op.${op}`),
        action: action && t(`act.${action}`),
        branch: branch && nameBranch(tx, branch),
    });
    const inner = code !== "OPERATOR" && has(`cause.${detailCode}`) ? t(`cause.${detailCode}`) : "{";
    return detail ? t("cause.detail", { own, detail: inner.includes("{") ? cutHeadline(detail) : inner }) : own;
}

/**
 * The same for a text that the report may have classified.
 * @param {any} tx
 * @param {string} text
 */
export function translateText(tx, text) {
    const cause = text === tx.reason ? tx.report?.cause : text === tx.lastError ? tx.report?.lastFailure : null;
    return cause ? describeCause(tx, cause) : cutHeadline(text);
}

/** @param {any} tx @param {any} cause */
export const drawCause = (tx, cause) => cause && h("span", { class: "wrap cause" }, describeCause(tx, cause));
