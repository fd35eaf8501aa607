/* What unfinished transactions wait for, as the leader reports it. */
import { send } from "./api.js";
import { h } from "./dom.js";
import { link, linkTo, nameBranch, time } from "./parts.js";
import { findPending, isEnded, isOfWhole, nameCall } from "./report.js";
import { identify } from "./search.js";
import { has, t } from "./text.js";

/** These last until somebody does something. */
const BLOCKING = new Set(["CLOSED", "PAUSE", "BREAKER", "CALL_LIMIT", "CONNECTION", "LOCK", "ORDERING_KEY"]);

/**
 * The waits of these rows, by identify().  It lacks those that the leader did not report.
 * @param {any[]} rows at most 1,000, each with its `namespace`
 */
export async function readWaits(rows) {
    const unfinished = rows.filter((tx) => !isEnded(tx.status));
    /** @type {Map<string, any[]>} */
    const found = new Map();
    for (const namespace of new Set(unfinished.map((tx) => tx.namespace))) {
        const xids = unfinished.filter((tx) => tx.namespace === namespace).map((tx) => tx.xid);
        const data = await send("POST", "/transactions/waits", { xids }, {}, namespace).catch(() => null);
        for (const wait of data?.waits ?? []) {
            const key = identify({ namespace, xid: wait.xid });
            found.set(key, [...(found.get(key) ?? []), wait]);
        }
    }
    return found;
}

/** @param {any} wait */
const describe = (wait) => (has(`wait.${wait.reason}`) ? t(`wait.${wait.reason}`) : wait.message);

/**
 * One line for a list.
 * @param {any[]} waits
 */
export function drawWaitLine(waits) {
    const wait = waits.find((w) => BLOCKING.has(w.reason)) ?? waits[0];
    if (wait === undefined) return false;
    const detail = [wait.target, wait.blockedBy].filter(Boolean).join(" · ");
    return h(
        "span",
        { class: `cut tx-wait ${BLOCKING.has(wait.reason) ? "blocking" : "soft"}`, title: detail || false },
        describe(wait),
        detail && ` · ${detail}`,
    );
}

/**
 * The note on a transaction's page; false if its status says it all.
 * @param {any} tx
 * @param {any[]} waits
 */
export function drawWaits(tx, waits) {
    const shown = waits.filter((w) => w.reason !== "OPERATOR" && w.reason !== "APPLICATION");
    /** @param {string} branch */
    const nameWaiter = (branch) => {
        const call = tx.process ? tx.report?.pending[0] : findPending(tx, branch);
        return call && (tx.process || isOfWhole(call)) ? nameCall(tx, call) : nameBranch(tx, branch);
    };
    /** @param {any} wait */
    const drawWait = (wait) =>
        h(
            "div",
            { class: "row" },
            h("b", null, describe(wait)),
            wait.target && h("span", { class: "mono wrap" }, wait.target),
            wait.blockedBy && [
                wait.target && h("span", { class: "soft" }, t(`wait.${wait.reason}.by`)),
                h("a", { href: linkTo(wait.blockedBy), class: "mono wrap" }, wait.blockedBy),
            ],
            wait.branch && h("span", { class: "soft small" }, t("wait.for", { name: nameWaiter(wait.branch) })),
            wait.sinceUs > 0 && h("span", { class: "soft small" }, t("wait.since"), " ", time(wait.sinceUs)),
            wait.untilUs > 0 && h("span", { class: "soft small" }, t("wait.until"), " ", time(wait.untilUs)),
            wait.reason === "PAUSE" && h("a", { href: link("quotas"), class: "small" }, t("wait.pauses")),
            wait.reason === "BREAKER" &&
                h("a", { href: link("participants"), class: "small" }, t("nav.participants")),
        );
    const tone = shown.some((w) => BLOCKING.has(w.reason)) ? "warn" : "";
    return shown.length > 0 && h("div", { class: `note waits-for ${tone}` }, shown.map(drawWait));
}
