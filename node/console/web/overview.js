/* Is all well?  What needs a person comes first, then the cluster, then how much it does. */
import { get } from "./api.js";
import { drawRates } from "./charts.js";
import { fill, h } from "./dom.js";
import { drawing } from "./drawing.js";
import { health, subscribe } from "./health.js";
import { mayAll } from "./me.js";
import {
    atLeast,
    countOutcomes,
    listTroubledOthers,
    nameNamespace,
    summaries,
} from "./namespaces.js";
import { drawBlockedKeys, readBlockedKeys } from "./ordering.js";
import { warnings } from "./outcome.js";
import { readParticipants } from "./participants.js";
import {
    badge,
    card,
    drawCutNote,
    drawStatusBadge,
    empty,
    every,
    figure,
    link,
    linkTo,
    loading,
    middle,
    sentence,
    serially,
    since,
} from "./parts.js";
import { describeCause, readAllowed } from "./report.js";
import { Search, explainTrouble, identify } from "./search.js";
import { bytes, number, span, t, translateSentence } from "./text.js";

const NAMESPACES_SHOWN = 5;
const TRANSACTIONS_SHOWN = 10;

/** @param {any} tx with its causes, if the cluster has reported them */
function describeTrouble(tx) {
    const text = explainTrouble(tx);
    if (!text) return tx.outcome || tx.failures > 0 ? "" : t("wait.BREAKER"); /* nothing else puts it on the list */
    const cause = text === tx.reason ? tx.cause : tx.lastFailure;
    return cause ? describeCause(tx, cause) : text;
}

/** @param {any} tx */
const line = (tx) =>
    h(
        "li",
        null,
        h(
            "a",
            { href: linkTo(tx.processXid || tx.xid), class: "need" },
            h(
                "span",
                { class: "row" },
                tx.outcome ? badge(tx.outcome) : drawStatusBadge(tx),
                h("b", { class: "cut grow" }, middle(tx.businessKey || tx.processXid || tx.xid)),
                h("span", { class: "soft small" }, since(tx.createdUs)),
            ),
            h("span", { class: "small soft cut" }, describeTrouble(tx)),
        ),
    );

/**
 * @param {string} href
 * @param {import("./dom.js").Child} mark
 * @param {string} title
 * @param {string} [detail]
 */
const drawNeed = (href, mark, title, detail) =>
    h(
        "li",
        null,
        h(
            "a",
            { class: "need", href },
            h("span", { class: "row" }, mark, h("b", { class: "wrap grow" }, title)),
            detail && h("span", { class: "small soft wrap" }, detail),
        ),
    );

const drawClusterNeeds = () => [
    (health.cluster?.warnings ?? []).map((/** @type {string} */ w) =>
        drawNeed(link("cluster"), h("span", { class: "badge bad" }, t("log.warning")), translateSentence(w)),
    ),
    (health.cluster?.nodes ?? [])
        .filter((/** @type {any} */ n) => n.state === "DOWN")
        .map((/** @type {any} */ n) =>
            drawNeed(link("cluster"), badge("DOWN"), t("need.node", { name: n.name || n.id })),
        ),
];

/** @param {any} d */
const drawOwnNeeds = (d) => [
    d.called.participants
        .filter((/** @type {any} */ p) => p.breaker !== "CLOSED")
        .map((/** @type {any} */ p) =>
            drawNeed(link("participants"), badge("DOWN"), p.participant, t("need.host")),
        ),
    d.called.participants.flatMap((/** @type {any} */ p) =>
        (p.openPaths ?? []).map((/** @type {string} */ path) =>
            drawNeed(link("participants"), badge("OPEN"), p.participant + path, t("need.path")),
        ),
    ),
    d.called.orphans > 0 &&
        drawNeed(link("databases"), badge("SUSPENDED"), t("need.orphans", { n: d.called.orphans })),
    d.attention.transactions.slice(0, TRANSACTIONS_SHOWN).map(line),
    d.attention.transactions.length >= TRANSACTIONS_SHOWN + (d.attention.more ? 0 : 1) &&
        h("li", null, drawCutNote(true, TRANSACTIONS_SHOWN)),
];

function drawOtherNamespaces() {
    const others = listTroubledOthers(),
        mark = () => h("span", { class: "badge warn" }, t("ns.name"));
    /** @param {any} s */
    const describe = (s) =>
        Object.entries({ suspended: s.suspended, failing: s.failing, outcomes: countOutcomes(s) })
            .filter(([, n]) => n > 0)
            .map(([what, n]) => t(`need.ns.${what}`, { n: number(n) }))
            .join(" · ");
    return [
        others
            .slice(0, NAMESPACES_SHOWN)
            .map((s) =>
                drawNeed(link("overview", {}, s.namespace), mark(), nameNamespace(s.namespace), describe(s)),
            ),
        others.length > NAMESPACES_SHOWN &&
            drawNeed(link("namespaces"), mark(), t("more", { n: others.length - NAMESPACES_SHOWN })),
    ];
}

/**
 * Why the list may lack something; "": it is current.
 * @param {unknown} error
 */
function explainDoubt(error) {
    if (health.trouble !== "") return t(health.trouble === "node" ? "error.unreachable" : "need.unready");
    return error || summaries.error ? sentence(error || summaries.error) : "";
}

/** @param {any} d null: nothing has been loaded @param {unknown} error of the last load */
function needs(d, error) {
    const doubt = explainDoubt(error);
    const notes = [
        doubt && drawNeed(link("cluster"), badge("UNKNOWN"), t("need.unknown"), doubt),
        drawClusterNeeds(),
        d && drawOwnNeeds(d),
        drawOtherNamespaces(),
    ]
        .flat(2)
        .filter(Boolean);
    return card(
        t("need"),
        notes.length > 0
            ? h("ul", null, notes)
            : d === null || summaries.list === null || health.cluster === null
              ? loading()
              : d.attention.more || summaries.more || summaries.list.some((s) => !s.complete)
                ? empty(t("need.partial"), t("need.partial.more"))
                : empty(t("need.nothing"), t(mayAll("viewer") ? "need.nothing.more" : "need.nothing.own")),
        h("a", { class: "small", href: link("transactions", { attention: true, scope: "all" }) }, t("need.all")),
    );
}

/** @param {any} d */
function drawFigures({ summary, statistics: s }) {
    return h(
        "div",
        { class: "figures" },
        figure(
            number(summary.suspended),
            t("fig.suspended"),
            link("transactions", { status: "SUSPENDED" }),
            summary.suspended > 0 ? "warn" : "",
        ),
        figure(number(summary.unfinished), t("fig.unfinished"), link("transactions", { olderThanMs: 1 })),
        figure(
            s.committed + s.rolledBack + s.stopped > 0 ? `${(s.committedPerMille / 10).toFixed(1)} %` : "–",
            t("fig.committed"),
        ),
        figure(s.committed + s.rolledBack > 0 ? span(s.averageMs) : "–", t("fig.average")),
        figure(atLeast(summary.callsPending, summary.complete), t("fig.calls")),
        figure(health.cluster?.stateBytes > 0 ? bytes(health.cluster.stateBytes) : "–", t("fig.state")),
    );
}

async function readAttention() {
    const page = await new Search({ attention: "true", archive: "false" }, TRANSACTIONS_SHOWN).read();
    const reported = await readAllowed(page.transactions.slice(0, TRANSACTIONS_SHOWN), true);
    for (const tx of page.transactions) Object.assign(tx, reported.get(identify(tx)));
    return page;
}

async function readOverview() {
    const [summary, statistics, attention, called] = await Promise.all([
        get("/namespace", { stale: true }),
        get("/statistics", { stale: true }),
        readAttention(),
        readParticipants(),
    ]);
    return { summary, statistics, attention, called };
}

/** @type {import("./app.js").Opens} */
export function overview() {
    const node = h("div", { class: "stack" }),
        chart = drawRates();
    /** @type {any} */
    let d = null;
    /** @type {unknown} */
    let error = null;
    let closed = false;

    const load = serially(async () => {
        try {
            const [figures, blocked] = await Promise.all([readOverview(), readBlockedKeys()]);
            d = { ...figures, blocked };
            error = null;
        } catch (failure) {
            error = failure;
        }
        if (!closed) draw();
    });
    function draw() {
        fill(node, [
            h("h1", null, t("nav.overview")),
            d && [warnings(d.summary.outcomes), drawFigures(d), drawBlockedKeys(d.blocked)],
            h(
                "div",
                { class: "two even", "data-key": "cards" },
                needs(d, error),
                h(
                    "div",
                    { class: "stack" },
                    card(
                        t("nav.cluster"),
                        h("div", { class: "body" }, health.cluster ? drawing(health.cluster) : "–"),
                        h("a", { href: link("cluster") }, t("more.link")),
                    ),
                    card(t("rates"), chart.node, h("span", { class: "soft small" }, t("rates.unit"))),
                ),
            ),
        ]);
    }
    draw();
    load();
    const stops = [every(3000, load), subscribe(draw), chart.close];
    return {
        node,
        close: () => {
            closed = true;
            stops.forEach((stop) => stop());
        },
    };
}
