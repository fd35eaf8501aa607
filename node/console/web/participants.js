/* Who is called, who is slow, and who does not answer. */
import { get } from "./api.js";
import { h } from "./dom.js";
import { mayAll } from "./me.js";
import { badge, card, empty, every, link, loading, shows, table } from "./parts.js";
import { number, span, t } from "./text.js";

/** Without a role for all namespaces, a user sees only the calls of the selected one. */
export const readParticipants = () => get(mayAll("viewer") ? "/participants" : "/namespace/participants");

/**
 * Those in trouble first, then the slowest.
 * @param {any} a
 * @param {any} b
 */
const order = (a, b) =>
    Number(b.breaker !== "CLOSED") - Number(a.breaker !== "CLOSED") ||
    Number(b.failuresInRow > 0) - Number(a.failuresInRow > 0) ||
    Number(b.openPaths?.length > 0) - Number(a.openPaths?.length > 0) ||
    b.recentUs - a.recentUs;

/** @param {any} p */
const drawBreakers = (p) => [
    badge(p.breaker === "CLOSED" && p.failuresInRow > 0 ? "FAILING" : p.breaker),
    p.failuresInRow > 0 && h("div", { class: "soft small" }, t("part.inRow", { n: number(p.failuresInRow) })),
    (p.openPaths ?? []).map((/** @type {string} */ path) =>
        h("div", { class: "row open-path" }, badge("OPEN"), h("span", { class: "mono small wrap" }, path)),
    ),
];

/** @type {import("./app.js").Opens} */
export function participants() {
    const body = h("div", null, loading());
    const load = shows(
        body,
        readParticipants,
        (d) => {
            const slowest = Math.max(1, ...d.participants.map((/** @type {any} */ p) => p.recentUs));
            return d.participants.length === 0
                ? empty(t("part.none"), t("part.none.more"))
                : table(
                      ["host", "state", "recent", "longest", "calls", "failures", "waiting", "last"].map(
                          (n) => t(`part.${n}`),
                      ),
                      d.participants
                          .sort(order)
                          .map((/** @type {any} */ p) => [
                              h("b", { class: "mono wrap small" }, p.participant),
                              drawBreakers(p),
                              h(
                                  "div",
                                  { class: "meter" },
                                  h("span", null, span(p.recentUs / 1000)),
                                  h("i", { vars: { "--part": `${(p.recentUs / slowest) * 100}%` } }),
                              ),
                              span(p.longestUs / 1000),
                              number(p.calls),
                              h("span", { class: p.failures > 0 ? "bad" : "" }, number(p.failures)),
                              p.queued === undefined ? "–" : number(p.queued + p.inFlight),
                              t("ago", { span: span(p.idleMs) }),
                          ]),
                      ["", "", "", "num", "num", "num", "num", "nowrap"],
                  );
        },
    );
    return {
        node: h(
            "div",
            { class: "stack" },
            h("h1", null, t("nav.participants")),
            h("p", { class: "lead" }, t(mayAll("viewer") ? "part.lead" : "part.lead.own")),
            card(
                t("part.title"),
                body,
                h("a", { href: link("transactions", { failing: true, scope: "all" }) }, t("need.all.failing")),
            ),
        ),
        close: every(2000, load),
    };
}
