/* Is all well?  What needs a person comes first, then the cluster, then how much it does. */
import { get } from "./api.js";
import { drawRates, rates } from "./charts.js";
import { fill, h } from "./dom.js";
import { badge, card, empty, every, figure, linkTo, loading, since, trouble, middle } from "./parts.js";
import { drawing } from "./drawing.js";
import { warnings } from "./outcome.js";
import { bytes, number, span, t } from "./text.js";

/** @param {any} tx */
const line = (tx) =>
    h(
        "li",
        null,
        h(
            "a",
            { href: linkTo(tx.xid), class: "need" },
            h(
                "span",
                { class: "row" },
                badge(tx.outcome || tx.status),
                h("b", { class: "cut grow" }, middle(tx.businessKey || tx.xid)),
                h("span", { class: "soft small" }, since(tx.createdUs)),
            ),
            h("span", { class: "small soft cut" }, tx.status === "SUSPENDED" ? tx.reason : tx.lastError),
        ),
    );

/** @param {any} d */
function needs(d) {
    const notes = [
        ...d.cluster.warnings.map((/** @type {string} */ w) =>
            h(
                "li",
                { class: "need" },
                h("span", { class: "row" }, badge("DOWN"), h("span", { class: "wrap" }, w)),
            ),
        ),
        ...d.cluster.nodes
            .filter((/** @type {any} */ n) => n.state !== "UP")
            .map((/** @type {any} */ n) =>
                h(
                    "li",
                    null,
                    h(
                        "a",
                        { class: "need", href: "#/cluster" },
                        h(
                            "span",
                            { class: "row" },
                            badge("DOWN"),
                            h("b", null, t("need.node", { name: n.name || n.id })),
                        ),
                    ),
                ),
            ),
        ...d.hosts.map((/** @type {any} */ p) =>
            h(
                "li",
                null,
                h(
                    "a",
                    { class: "need", href: "#/participants" },
                    h("span", { class: "row" }, badge("DOWN"), h("b", { class: "cut grow" }, p.participant)),
                    h("span", { class: "small soft cut" }, t("need.host")),
                ),
            ),
        ),
        d.orphans > 0 &&
            h(
                "li",
                null,
                h(
                    "a",
                    { class: "need", href: "#/databases" },
                    h(
                        "span",
                        { class: "row" },
                        badge("SUSPENDED"),
                        h("b", null, t("need.orphans", { n: d.orphans })),
                    ),
                ),
            ),
        d.irregular.transactions.map(line),
        d.suspended.transactions.map(line),
        d.failing.transactions.filter((/** @type {any} */ tx) => tx.status !== "SUSPENDED").map(line),
    ]
        .flat()
        .filter(Boolean);
    const all = (/** @type {any} */ page, /** @type {string} */ q, /** @type {string} */ text) =>
        page.next !== null && h("a", { href: `#/transactions?${q}` }, t(text));
    return card(
        t("need"),
        notes.length > 0 ? h("ul", null, notes) : empty(t("need.nothing"), t("need.nothing.more")),
        h(
            "span",
            { class: "row small" },
            all(d.suspended, "status=SUSPENDED", "need.all.suspended"),
            all(d.failing, "failing=true", "need.all.failing"),
        ),
    );
}

/** @type {import("./app.js").Opens} */
export function overview() {
    const node = h("div", { class: "stack" }),
        chart = drawRates();
    let closed = false,
        turn = 0;
    fill(node, [h("h1", null, t("nav.overview")), h("div", { class: "card" }, loading())]);

    async function load() {
        const mine = ++turn;
        try {
            const [cluster, counts, statistics, suspended, failing, called, irregular] = await Promise.all([
                get("/cluster"),
                get("/transactions/counts", { stale: true }),
                get("/statistics", { stale: true }),
                get("/transactions", { status: "SUSPENDED", limit: 5 }),
                get("/transactions", { failing: true, limit: 5 }),
                get("/participants").catch(() => ({ participants: [], orphans: 0 })) /* for all namespaces */,
                get("/transactions", { outcome: "HEURISTIC,UNVERIFIED", status: "COMMITTED,ROLLED_BACK", limit: 5 }),
            ]);
            if (closed || mine !== turn) return;
            rates.take(statistics);
            draw({
                cluster,
                counts,
                statistics,
                suspended,
                failing,
                irregular,
                hosts: called.participants.filter((/** @type {any} */ p) => p.breaker !== "CLOSED"),
                orphans: called.orphans,
            });
        } catch (error) {
            if (!closed && node.childElementCount < 3)
                fill(node, [
                    h("h1", null, t("nav.overview")),
                    h("div", { class: "card" }, trouble(error, load)),
                ]);
        }
    }
    /** @param {any} d */
    function draw(d) {
        const s = d.statistics;
        const suspended = d.counts.counts
            .filter((/** @type {any} */ c) => c.status === "SUSPENDED")
            .reduce((/** @type {number} */ n, /** @type {any} */ c) => n + c.count, 0);
        fill(node, [
            h("h1", null, t("nav.overview")),
            warnings(d.counts.outcomes),
            h(
                "div",
                { class: "figures" },
                figure(
                    number(suspended),
                    t("fig.suspended"),
                    "#/transactions?status=SUSPENDED",
                    suspended > 0 ? "warn" : "",
                ),
                figure(number(s.unfinished), t("fig.unfinished"), "#/transactions?olderThanMs=1"),
                figure(
                    s.committed + s.rolledBack + s.stopped > 0
                        ? `${(s.committedPerMille / 10).toFixed(1)} %`
                        : "–",
                    t("fig.committed"),
                ),
                figure(s.committed + s.rolledBack > 0 ? span(s.averageMs) : "–", t("fig.average")),
                figure(number(d.counts.callsPending ?? 0), t("fig.calls")),
                figure(bytes(d.cluster.stateBytes), t("fig.state")),
            ),
            h(
                "div",
                { class: "two even" },
                needs(d),
                h(
                    "div",
                    { class: "stack" },
                    card(
                        t("nav.cluster"),
                        h("div", { class: "body" }, drawing(d.cluster)),
                        h("a", { href: "#/cluster" }, t("more.link")),
                    ),
                    card(t("rates"), chart.node, h("span", { class: "soft small" }, t("rates.unit"))),
                ),
            ),
        ]);
        chart.draw();
    }
    load();
    const stop = every(3000, load);
    return {
        node,
        close: () => {
            closed = true;
            stop();
            chart.close();
        },
    };
}
