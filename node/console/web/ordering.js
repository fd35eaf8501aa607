/* Ordering keys whose first message holds up the others. */
import { get } from "./api.js";
import { h } from "./dom.js";
import { badge, card, linkTo, middle, since, table } from "./parts.js";
import { number, t } from "./text.js";

const SHOWN_MAX = 10;
const QUEUE_MAX = 1000;
const ERROR_MAX = 200; /* characters; the message's page has all of it */

export const readBlockedKeys = () => get("/ordering-keys", { blocked: true, limit: SHOWN_MAX });

/** @param {any} page the result of readBlockedKeys() */
export const drawBlockedKeys = (page) =>
    page.keys.length > 0 &&
    card(
        t("ordering.blocked"),
        h(
            "div",
            { class: "blocked-keys" },
            table(
                [t("ordering.key"), t("ordering.count"), t("ordering.first"), t("begun")],
                page.keys.map((/** @type {any} */ k) => [
                    h("b", { class: "mono wrap" }, k.orderingKey),
                    number(k.messageCount),
                    [
                        h("a", { href: linkTo(k.xid) }, middle(k.xid)),
                        " ",
                        badge(k.status),
                        h("div", { class: "small soft wrap" }, [...k.lastError].slice(0, ERROR_MAX).join("")),
                    ],
                    since(k.createdUs),
                ]),
            ),
        ),
        page.next !== null && h("span", { class: "soft small" }, t("ordering.more", { n: SHOWN_MAX })),
    );

/**
 * The queue of a message's key; null if it is in none.
 * @param {any} tx
 */
export const readQueue = async (tx) =>
    tx.orderingKey && tx.finishedUs === 0
        ? ((await get("/ordering-keys", { orderingKey: tx.orderingKey, limit: QUEUE_MAX })).keys[0] ?? null)
        : null;

/**
 * The messages that wait behind this one.
 * @param {any} tx
 * @param {any} queue the result of readQueue()
 */
export function drawBlockedMessages(tx, queue) {
    const next = (queue?.xids?.indexOf(tx.xid) ?? -1) + 1;
    if (next === 0 || next === queue.messageCount) return false;
    const shown = queue.xids.slice(next, next + SHOWN_MAX),
        more = queue.messageCount - next - shown.length;
    return card(
        t("ordering.blocks", { n: number(queue.messageCount - next) }),
        h(
            "ul",
            { class: "tree blocked-messages" },
            shown.map((/** @type {string} */ xid) =>
                h("li", null, h("a", { href: linkTo(xid), class: "cut" }, middle(xid))),
            ),
            more > 0 && h("li", { class: "soft" }, t("more", { n: number(more) })),
        ),
    );
}
