/* A transaction with its parent, its children and its participants. */
import { h } from "./dom.js";
import { badge, card, linkTo } from "./parts.js";
import { findPending } from "./report.js";
import { drawBranchBadge } from "./story.js";
import { number, t } from "./text.js";

const SHOWN_MAX = 12; /* of each kind */

/**
 * Scheme and host, without credentials; or the name of a resource.
 * @param {string} url
 */
function findHost(url) {
    const parts = /^([a-z][a-z0-9+.-]*:\/\/)(?:[^/?#]*@)?([^/?#]+)/i.exec(url);
    return parts ? parts[1] + parts[2] : url.split("?")[0];
}

/** @param {any} tx @param {string} kind */
const drawTransaction = (tx, kind) =>
    h(
        "a",
        { class: `vertex ${kind}`, href: linkTo(tx.xid), title: tx.xid },
        h("span", { class: "soft small" }, t(`graph.${kind}`)),
        h("b", { class: "cut" }, tx.businessKey || tx.xid),
        tx.status && h("span", null, badge(tx.status)),
        kind === "child" &&
            tx.nestedCount > 0 &&
            h("span", { class: "soft small" }, t("graph.nested", { n: number(tx.nestedCount) })),
    );

/**
 * @template T
 * @param {T[]} items
 * @param {(item: T) => import("./dom.js").Child} draw
 */
const drawSome = (items, draw) => [
    ...items.slice(0, SHOWN_MAX).map(draw),
    items.length > SHOWN_MAX && h("span", { class: "soft small" }, t("more", { n: items.length - SHOWN_MAX })),
];

/** @param {any} tx @param {string} host @param {any[]} branches */
const drawParticipant = (tx, host, branches) =>
    h(
        "div",
        { class: `vertex participant ${branches.some((b) => findPending(tx, b.branch)?.failure) ? "failing" : ""}` },
        h("b", { class: "cut mono", title: host }, host || t("graph.uncalled")),
        drawSome(branches, (b) =>
            h("span", { class: "row small" }, h("span", { class: "cut grow" }, b.step || b.branch), drawBranchBadge(b)),
        ),
    );

/**
 * False if there is nothing around the transaction.
 * @param {any} tx
 * @param {any} tree of GET /transaction/{xid}/tree, or null
 * @param {any} parent its status, or null
 */
export function drawGraph(tx, tree, parent) {
    /** @type {Map<string, any[]>} */
    const hosts = new Map();
    for (const b of tx.branches ?? []) {
        const urls = [b.actionUrl, b.confirmUrl, b.cancelUrl, b.compensateUrl, b.resource];
        const host = findHost(findPending(tx, b.branch)?.url || urls.find(Boolean) || "");
        hosts.set(host, [...(hosts.get(host) ?? []), b]);
    }
    const children = (tree?.nodes ?? []).filter((/** @type {any} */ n) => n.depth === 1);
    const leaves = [
        ...drawSome([...hosts], ([host, branches]) => drawParticipant(tx, host, branches)),
        ...drawSome(children, (n) => drawTransaction(n, "child")),
    ].filter(Boolean);
    if (!tx.parent && leaves.length === 0) return false;
    return card(
        t("graph"),
        h(
            "div",
            { class: "graph" },
            tx.parent && [drawTransaction({ ...parent, xid: tx.parent }, "parent"), h("i")],
            drawTransaction(tx, "self"),
            leaves.length > 0 && [h("i"), h("ul", null, ...leaves.map((leaf) => h("li", null, leaf)))],
        ),
    );
}
