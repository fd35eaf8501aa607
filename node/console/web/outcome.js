/* Outcomes that are in doubt, heuristic or unverified: what they mean, and their evidence. */
import { get } from "./api.js";
import { h } from "./dom.js";
import { badge, card, link, loading, sentence } from "./parts.js";
import { drawCause } from "./report.js";
import { number, t } from "./text.js";

/** The most urgent first. */
export const OUTCOMES = ["HEURISTIC", "IN_DOUBT", "UNVERIFIED"];

const tone = (/** @type {string} */ outcome) => (outcome === "UNVERIFIED" ? "warn" : "bad");

/**
 * One link for each outcome that some transaction has.
 * @param {Record<string, number>} [counts]
 */
export const warnings = (counts = {}) =>
    OUTCOMES.filter((o) => counts[o] > 0).map((o) =>
        h(
            "a",
            { class: `note outcome ${tone(o)}`, href: link("transactions", { outcome: o }) },
            h("b", null, t(`outcome.${o}.count`, { n: number(counts[o]) })),
            h("span", null, t(`outcome.${o}`)),
        ),
    );

/**
 * What the outcome of one transaction means.
 * @param {any} tx
 */
export const explanation = (tx) =>
    h(
        "div",
        { class: `note outcome ${tone(tx.outcome)}` },
        h("b", null, t(`outcome.${tx.outcome}.title`)),
        h("span", null, t(`outcome.${tx.outcome}`)),
        drawCause(tx, tx.outcome !== "IN_DOUBT" && tx.report?.lastFailure),
    );

/**
 * What the outcomes of these rows mean.
 * @param {any[]} rows
 */
export const drawLegend = (rows) =>
    OUTCOMES.filter((o) => rows.some((tx) => tx.outcome === o)).map((o) =>
        h("p", { class: "small legend" }, badge(o), " ", t(`outcome.${o}`)),
    );

/** @param {any} b */
const evidenceRow = (b) =>
    h(
        "li",
        { class: "branch" },
        h(
            "div",
            { class: "row" },
            h("b", { class: "wrap" }, b.branch),
            h("span", { class: "soft small" }, b.resource),
            badge(b.evidence, `evidence.${b.evidence}`),
        ),
        b.detail && h("div", { class: "small soft wrap" }, b.detail),
    );

/**
 * Ask the databases about the branches, now and on request.  Returns what draws the card.
 * @param {string} xid
 * @param {() => void} changed
 */
export function evidence(xid, changed) {
    /** @type {() => import("./dom.js").Child} */
    let body = loading;
    const load = async () => {
        try {
            const found = await get(`/transaction/${encodeURIComponent(xid)}/evidence`);
            body = () => [
                h("p", { class: "branch" }, t(`suggestion.${found.suggestion || "NONE"}`)),
                h("ul", null, found.branches.map(evidenceRow)),
            ];
        } catch (error) {
            body = () => h("p", { class: "branch soft" }, sentence(error));
        }
        changed();
    };
    load();
    return () =>
        card(
            t("evidence"),
            h("div", { class: "evidence" }, body()),
            h("button", { class: "small-act", onclick: load }, t("evidence.again")),
        );
}
