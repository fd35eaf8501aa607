/* Ordering keys whose first message holds up the others. */
import { get } from "./api.js";
import { h } from "./dom.js";
import { badge, card, linkTo, middle, since, table } from "./parts.js";
import { number, t } from "./text.js";

const SHOWN_MAX = 10;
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

/** @param {any} tx a message that is not the first of its key */
export const drawWaitsFor = (tx) =>
    h(
        "div",
        { class: "note warn waits-for" },
        h("b", null, t("ordering.waits")),
        h("a", { href: linkTo(tx.waitsFor), class: "mono wrap" }, tx.waitsFor),
    );
