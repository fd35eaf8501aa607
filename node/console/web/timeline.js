/* A transaction over time: for each branch what its phases took, with every call that failed. */
import { h } from "./dom.js";
import { drawCutNote, hasSteps, nameBranch } from "./parts.js";
import { precisely, span, t } from "./text.js";
import { nameStep } from "./workflow.js";

const BARS_MAX = 100;

/**
 * The look of a bar, by the event of a story or the status with which it ends.  Others are "first".
 * @type {Record<string, string>}
 */
const LOOKS = Object.fromEntries(
    Object.entries({
        second: "CONFIRMED CONFIRM_SKIPPED",
        undone: "UNDONE NO_WORK COMPENSATED CANCELLED",
        refused: "REFUSED FAILED TIMED_OUT UNACKNOWLEDGED NO_RESULT",
        stays: "STAYS MAY_STAY UNDO_SKIPPED UNDO_IMPOSSIBLE",
    }).flatMap(([look, names]) => names.split(" ").map((name) => [name, look])),
);
/** Each look and mark that the chart has. */
const LEGEND = ["first", "refused", "second", "undone", "stays", "open", "fail", "decided"];

/**
 * A stretch of work of a branch: from when it was due to its end, or until now.
 * @typedef {{from: number, to: number, look: string, title: string}} Bar
 */

/**
 * The ends of all stretches, in order.
 * @param {any} tx
 * @returns {{name: string, dueUs: number, timeUs: number, event: string, title: string}[]}
 */
function listEnds(tx) {
    const ofWorkflow = (tx.steps ?? []).map((/** @type {any} */ step) => ({
        name: nameStep(step),
        dueUs: tx.createdUs,
        timeUs: step.recordedUs,
        event: step.status,
        title: t(`step.${step.status}`),
    }));
    const ofBranches = (tx.branches ?? []).flatMap((/** @type {any} */ b) =>
        (b.story ?? [{ event: b.status, timeUs: b.finishedUs }]).map((/** @type {any} */ e) => ({
            ...e,
            name: b.branch,
            dueUs: e.rank < 0 || e.timeUs <= tx.decidedUs ? b.registeredUs : Math.max(b.registeredUs, tx.decidedUs),
            title: t(b.story ? `story.${e.event}.badge` : `status.${e.event}`),
        })),
    );
    return [...ofWorkflow, ...ofBranches].filter((e) => e.timeUs > 0).sort((a, b) => a.timeUs - b.timeUs);
}

/**
 * @param {any} tx
 * @param {number} now in ms
 */
function barsOf(tx, now) {
    const inOrder = tx.mode === "WORKFLOW" || tx.sagaSteps || (tx.mode === "SAGA" && !tx.concurrent);
    /** @type {Map<string, Bar[]>} */
    const bars = new Map((tx.branches ?? []).map((/** @type {any} */ b) => [b.branch, []]));
    let beforeUs = 0;
    /** @param {string} name @param {number} dueUs @param {number} to @param {string} look @param {string} title */
    const add = (name, dueUs, to, look, title) => {
        const from = Math.min(to, Math.max(dueUs, inOrder ? beforeUs : 0) / 1000);
        bars.set(name, [...(bars.get(name) ?? []), { from, to, look, title }]);
    };
    for (const e of listEnds(tx)) {
        if (e.event !== "WAITING") add(e.name, e.dueUs, e.timeUs / 1000, LOOKS[e.event] ?? "first", e.title);
        beforeUs = e.timeUs;
    }
    for (const b of tx.finishedUs === 0 ? (tx.branches ?? []) : [])
        if (b.finishedUs === 0 && (b.attempts > 0 || b.acknowledgeUs > 0))
            add(b.branch, Math.max(b.registeredUs, tx.decidedUs), now, "open", t("time.open"));
    return bars;
}

const STEPS = [
    1,
    2,
    5,
    10,
    20,
    50,
    100,
    200,
    500,
    1e3,
    2e3,
    5e3,
    10e3,
    20e3,
    30e3,
    60e3,
    120e3,
    300e3,
    600e3,
    1200e3,
    1800e3,
    3600e3,
    7200e3,
    4 * 3600e3,
    8 * 3600e3,
    24 * 3600e3,
    48 * 3600e3,
];

/**
 * Round steps for the axis.
 * @param {number} ms
 */
function ticks(ms) {
    const step = STEPS.find((n) => n >= ms / 4) ?? Math.ceil(ms / 4 / 86400e3) * 86400e3;
    return Array.from({ length: Math.floor(ms / step + 1e-6) + 1 }, (_, i) => i * step);
}

/**
 * @param {any} tx
 * @param {import("./live.js").Happening[]} calls that have not succeeded
 */
export function gantt(tx, calls) {
    const begin = tx.createdUs / 1000,
        now = Date.now();
    const end = tx.finishedUs > 0 ? tx.finishedUs / 1000 : now;
    const whole = Math.max(end - begin, 1);
    /** @param {number} ms */
    const place = (ms) => `${Math.min(100, Math.max(0, ((ms - begin) / whole) * 100)).toFixed(3)}%`;
    const bars = barsOf(tx, now);
    const names = [...bars.keys()].slice(0, BARS_MAX);
    const lines = ticks(whole);
    return h(
        "div",
        {
            class: "gantt",
            role: "img",
            "aria-label": t(hasSteps(tx) ? "time.label.steps" : "time.label", { span: span(whole), n: names.length }),
        },
        h(
            "div",
            { class: "gantt-axis" },
            h("span"),
            h(
                "div",
                null,
                lines.map((ms) => h("span", { vars: { "--at": place(begin + ms) } }, span(ms))),
            ),
        ),
        names.map((name) =>
            h(
                "div",
                { class: "gantt-row" },
                h("span", { class: "cut", title: name }, nameBranch(tx, name)),
                h(
                    "div",
                    null,
                    lines.map((ms) => h("u", { vars: { "--at": place(begin + ms) } })),
                    tx.decidedUs > 0 &&
                        h("s", { vars: { "--at": place(tx.decidedUs / 1000) }, title: t("event.decided") }),
                    (bars.get(name) ?? []).map((bar) =>
                        h("i", {
                            class: bar.look,
                            vars: { "--at": place(bar.from), "--to": place(bar.to) },
                            title: `${bar.title} · ${span(bar.to - bar.from)}`,
                        }),
                    ),
                    calls
                        .filter((e) => e.branch === name)
                        .slice(-300)
                        .map((e) =>
                            h("b", {
                                vars: { "--at": place(e.timeMs) },
                                title: `${precisely(e.timeMs * 1000)} ${e.op} ${e.attempts}: ${e.detail ?? ""}`,
                            }),
                        ),
                ),
            ),
        ),
        h(
            "div",
            { class: "gantt-key small soft" },
            LEGEND.map((look) => h("span", null, h("i", { class: look }), t(`time.${look}`))),
        ),
        drawCutNote(bars.size > BARS_MAX, BARS_MAX),
    );
}
