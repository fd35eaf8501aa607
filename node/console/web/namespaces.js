/* The namespaces that the user may read, with their counts: polled for all pages, and a page of its own. */
import { get, getPages, session } from "./api.js";
import { fill, h } from "./dom.js";
import { drawExportButton } from "./export.js";
import { notifyListeners, subscribe } from "./health.js";
import { mayAll, who } from "./me.js";
import { OUTCOMES } from "./outcome.js";
import { empty, figure, link, loading, serially, staleNote, table, trouble } from "./parts.js";
import { number, t } from "./text.js";

const LISTED_MAX = 1000;

export const summaries = {
    /** @type {any[] | null} rows of GET /namespaces; null: not loaded yet */
    list: null,
    /** There are more than LISTED_MAX. */
    more: false,
    /** @type {unknown} of the last poll */
    error: null,
};

/** A user without a role for all namespaces can read only those of their grants. */
async function* readSummaries() {
    if (mayAll("viewer")) {
        yield* getPages("/namespaces", { stale: true, limit: 200 }, "namespaces");
        return;
    }
    const names = [...new Set(who()?.grants.map((g) => g.namespace))].sort();
    yield await Promise.all(names.map((name) => get("/namespace", { stale: true }, name)));
}

export const refreshSummaries = serially(async () => {
    try {
        const list = [];
        for await (const rows of readSummaries()) if (list.push(...rows) > LISTED_MAX) break;
        Object.assign(summaries, {
            list: list.slice(0, LISTED_MAX),
            more: list.length > LISTED_MAX,
            error: null,
        });
    } catch (error) {
        summaries.error = error;
    }
    notifyListeners();
});

/** @param {string} name */
export const nameNamespace = (name) => name || t("namespace");

/** @param {any} summary */
export const countOutcomes = (summary) => OUTCOMES.reduce((sum, o) => sum + summary.outcomes[o], 0);

/** @param {any} summary */
export const needsAttention = (summary) => summary.suspended + summary.failing + countOutcomes(summary) > 0;

/** Those that need attention, besides the selected one. */
export const listTroubledOthers = () =>
    (summaries.list ?? []).filter((s) => s.namespace !== session.namespace && needsAttention(s));

/**
 * A count that the node may have cut short.
 * @param {number} n
 * @param {boolean} complete
 */
export const atLeast = (n, complete) => (complete ? "" : "≥ ") + number(n);

/** @param {any} s */
function drawRow(s) {
    /** @param {string} text @param {string | false} tone @param {Record<string, string>} filter */
    const drawCount = (text, tone, filter) =>
        text === "0"
            ? h("span", { class: "soft" }, text)
            : h("a", { href: link("transactions", filter, s.namespace), class: tone }, text);
    return [
        h(
            "span",
            { class: "row" },
            h("a", { href: link("overview", {}, s.namespace), class: "wrap" }, nameNamespace(s.namespace)),
            s.namespace === session.namespace && h("span", { class: "badge bare" }, t("ns.selected")),
        ),
        drawCount(number(s.suspended), "badge bare warn", { status: "SUSPENDED" }),
        drawCount(atLeast(s.failing, s.complete), s.failing > 0 && "badge bare bad", { failing: "true" }),
        drawCount(number(countOutcomes(s)), "badge bare bad", { outcome: OUTCOMES.join(",") }),
        drawCount(number(s.unfinished), false, { olderThanMs: "1" }),
        atLeast(s.callsPending, s.complete),
        drawCount(number(s.total), false, {}),
    ];
}

/** @param {any[]} list */
function drawTotals(list) {
    const sum = (/** @type {(s: any) => number} */ count) => list.reduce((n, s) => n + count(s), 0);
    const whole = !summaries.more,
        scanned = whole && list.every((s) => s.complete);
    /** @param {string} name @param {number} n @param {boolean} complete @param {string} [tone] */
    const total = (name, n, complete, tone) => figure(atLeast(n, complete), t(name), "", n > 0 ? tone : "");
    return h(
        "div",
        { class: "figures" },
        total(
            "fig.suspended",
            sum((s) => s.suspended),
            whole,
            "warn",
        ),
        total(
            "fig.failing",
            sum((s) => s.failing),
            scanned,
            "bad",
        ),
        total("fig.outcomes", sum(countOutcomes), whole, "bad"),
        total(
            "fig.unfinished",
            sum((s) => s.unfinished),
            whole,
        ),
        total(
            "fig.calls",
            sum((s) => s.callsPending),
            scanned,
        ),
        total(
            "fig.total",
            sum((s) => s.total),
            whole,
        ),
    );
}

/** @param {any[]} list */
function drawTable(list) {
    if (list.length === 0) return empty(t("ns.none"), t("ns.none.more"));
    return table(
        ["name", "suspended", "failing", "outcomes", "unfinished", "calls", "total"].map((n) => t(`ns.${n}`)),
        [...list].sort((a, b) => Number(needsAttention(b)) - Number(needsAttention(a))).map(drawRow),
        ["", "num", "num", "num", "num", "num", "num"],
    );
}

async function* readFlatSummaries() {
    for await (const rows of readSummaries()) yield rows.map(({ outcomes, ...s }) => ({ ...s, ...outcomes }));
}

/** @type {import("./app.js").Opens} */
export function namespaces() {
    const body = h("div", { class: "stack" });
    const draw = () => {
        const { list, more, error } = summaries;
        fill(
            body,
            list === null
                ? [h("div", { class: "card" }, error ? trouble(error, refreshSummaries) : loading())]
                : [
                      error !== null && staleNote(error),
                      more && h("div", { class: "note warn" }, t("ns.more", { n: number(LISTED_MAX) })),
                      drawTotals(list),
                      h("div", { class: "card namespaces" }, drawTable(list)),
                  ],
        );
    };
    draw();
    const columns = ["namespace", "total", "unfinished", "suspended", "failing", "callsPending", "complete"];
    return {
        node: h(
            "div",
            { class: "stack" },
            h(
                "div",
                { class: "title" },
                h("h1", { class: "grow" }, t("nav.namespaces")),
                drawExportButton("namespaces", [...columns, ...OUTCOMES], readFlatSummaries, () => ({ everywhere: true })),
            ),
            h("p", { class: "lead" }, t(mayAll("viewer") ? "ns.lead" : "ns.lead.own")),
            body,
        ),
        close: subscribe(draw),
    };
}
