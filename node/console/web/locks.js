/* Locked resources, with the transactions that hold them and those that wait for them. */
import { get, getPages } from "./api.js";
import { fill, h } from "./dom.js";
import { drawExportButton } from "./export.js";
import { card, empty, every, goTo, link, linkTo, middle, sentence, shows, since, table, time } from "./parts.js";
import { number, t } from "./text.js";

const SHOWN_STEP = 20; /* each resource costs a request */
const SCANNED_MAX = 10000;
const PARTIES_MAX = 10;

/** @param {any} lock */
const readParties = (lock) => get(`/freezes/${encodeURIComponent(lock.resource)}`);
/** @param {string} prefix */
const listLocks = (prefix) => getPages("/freezes", { prefix, limit: 1000 }, "freezes");

/**
 * The first `shown` resources, those with the most waiters first.
 * @param {string} prefix
 * @param {number} shown
 */
async function readLocks(prefix, shown) {
    const all = [];
    for await (const rows of listLocks(prefix)) if (all.push(...rows) > SCANNED_MAX) break;
    const first = all.sort((a, b) => b.waiters - a.waiters).slice(0, shown);
    const details = await Promise.all(
        first.map((lock) =>
            readParties(lock).catch((error) => ({
                resource: lock.resource,
                holders: [],
                waiters: [],
                error,
            })),
        ),
    );
    return {
        count: all.length,
        shown,
        locks: details.filter((d) => d.error || d.holders.length + d.waiters.length > 0),
    };
}

/**
 * One row for each holder and waiter.
 * @param {string} prefix
 */
async function* readRows(prefix) {
    for await (const page of getPages("/freezes", { prefix, limit: 100 }, "freezes"))
        for (const { resource, holders, waiters } of await Promise.all(page.map(readParties)))
            yield [
                ...holders.map((/** @type {any} */ p) => ({ resource, status: "GRANTED", ...p })),
                ...waiters.map((/** @type {any} */ p) => ({ resource, status: "WAITING", ...p })),
            ];
}

/** @param {any[]} parties holders, or waiters in the order of their queue */
const drawParties = (parties) =>
    parties.length === 0
        ? h("span", { class: "soft" }, "–")
        : h(
              "ol",
              { class: "parties" },
              parties
                  .slice(0, PARTIES_MAX)
                  .map((p) =>
                      h(
                          "li",
                          null,
                          h("a", { href: linkTo(p.xid) }, middle(p.xid)),
                          h(
                              "span",
                              { class: "soft small" },
                              t(p.upgrade ? "lock.upgrade" : `lock.${p.mode}`),
                              " · ",
                              since(p.grantedUs ?? p.waitingSinceUs),
                              p.deadlineUs > 0 && [" · ", t("lock.until"), " ", time(p.deadlineUs)],
                          ),
                      ),
                  ),
              parties.length > PARTIES_MAX &&
                  h("li", { class: "soft small" }, t("more", { n: number(parties.length - PARTIES_MAX) })),
          );

/** @param {any[]} list responses of GET /freezes/{resource} */
const drawLocks = (list) =>
    table(
        [t("lock.resource"), t("lock.holders"), t("lock.waiters")],
        list.map((lock) => [
            [
                h("b", { class: "mono wrap" }, lock.resource),
                " ",
                lock.waiters.length > 0 &&
                    h("span", { class: "badge warn" }, t("lock.waiting", { n: number(lock.waiters.length) })),
            ],
            lock.error ? h("span", { class: "bad" }, sentence(lock.error)) : drawParties(lock.holders),
            !lock.error && drawParties(lock.waiters),
        ]),
        ["", "holders", "waiters"],
    );

/**
 * What one transaction holds and waits for.
 * @param {any} page the response of GET /transaction/{xid}/freezes
 */
export const drawOwnLocks = (page) =>
    card(
        t("nav.locks"),
        h(
            "ul",
            { class: "tree own-locks" },
            page.freezes.map((/** @type {any} */ f) =>
                h(
                    "li",
                    { vars: { "--depth": 0 } },
                    h(
                        "a",
                        { href: link("locks", { prefix: f.resource }), class: "mono wrap" },
                        f.resource,
                    ),
                    h(
                        "span",
                        { class: f.waitingFor || !f.mode ? "badge warn" : "badge" },
                        t(f.waitingFor ? "lock.WAITING" : f.mode ? `lock.${f.mode}` : "lock.TIMED_OUT"),
                    ),
                ),
            ),
        ),
        page.next !== null && h("a", { href: link("locks") }, t("more.link")),
    );

/** @type {import("./app.js").Opens} */
export function locks(params) {
    const body = h("div", { class: "card locks" }),
        bar = h("div", { class: "title" });
    let prefix = params.get("prefix") ?? "",
        shown = SHOWN_STEP;
    const showMore = () => {
        shown += SHOWN_STEP;
        load();
    };
    const load = shows(
        body,
        () => readLocks(prefix, shown),
        (d) => [
            d.locks.length === 0 ? empty(t("lock.none"), t("lock.none.more")) : drawLocks(d.locks),
            d.count > d.shown &&
                h(
                    "div",
                    { class: "end" },
                    h(
                        "p",
                        { class: "soft small" },
                        t(d.count > SCANNED_MAX ? "lock.cut" : "tx.end", { n: number(d.count) }),
                    ),
                    h("button", { onclick: showMore }, t("page.more")),
                ),
        ],
    );
    const columns = ["resource", "status", "xid", "mode", "grantedUs", "waitingSinceUs", "deadlineUs"];
    const drawBar = () =>
        fill(bar, [
            h("h1", { class: "grow" }, t("nav.locks")),
            h("input", {
                type: "search",
                name: "prefix",
                value: prefix,
                placeholder: t("lock.prefix"),
                "aria-label": t("lock.prefix"),
                onchange: (/** @type {any} */ e) => goTo("locks", { prefix: e.target.value }),
            }),
            drawExportButton("locks", columns, () => readRows(prefix)),
        ]);
    drawBar();
    return {
        node: h("div", { class: "stack" }, bar, h("p", { class: "lead" }, t("lock.lead")), body),
        update: (to) => {
            prefix = to.get("prefix") ?? "";
            shown = SHOWN_STEP;
            drawBar();
            load();
        },
        close: every(5000, load),
    };
}
