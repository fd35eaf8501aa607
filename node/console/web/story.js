/* What has happened to a transaction, in order.  It comes from stored facts, which the server has turned into
 * events; only the list of recent calls depends on what the node remembers. */
import { h } from "./dom.js";
import { badge, card, drawCutNote, nameBranch } from "./parts.js";
import { cutHeadline, nameCall, translateText } from "./report.js";
import { formatIso, fully, precisely, t, usesUtc } from "./text.js";

export const LINES_MAX = 1000;
const CALLS_MAX = 50;

/** The `failure` of their step says why. */
const FAILURES = new Set(["REFUSED", "FAILED", "NO_RESULT"]);
/** While a branch has one of these statuses, its story does not say what goes on. */
const ENDING = new Set(["CONFIRMING", "CANCELLING", "COMPENSATING"]);
/** @type {Record<string, number>} */
const RANKS = { created: -Infinity, finished: Infinity };

/**
 * `rank` orders the lines of one time.  `event` is that of a step.
 * @typedef {{timeUs: number, rank: number, what: import("./dom.js").Child, why?: string, event?: string}} Line
 */

/**
 * The last thing that a step did, or else the status of its branch.
 * @param {any} b
 */
export function drawBranchBadge(b) {
    const event = ENDING.has(b.status) ? undefined : b.story?.at(-1)?.event;
    return event ? badge(event, `story.${event}.badge`) : badge(b.status);
}

/**
 * @param {any} tx
 * @returns {Line[]}
 */
const listStepLines = (tx) =>
    (tx.branches ?? []).flatMap((/** @type {any} */ b) => {
        const name = h("b", null, nameBranch(tx, b.branch));
        if (b.story === undefined)
            return b.finishedUs > 0 ? [{ timeUs: b.finishedUs, rank: 1, what: [name, " ", badge(b.status)] }] : [];
        return b.story.map((/** @type {any} */ e) => ({
            ...e,
            what: [name.cloneNode(true), " ", t(`story.${e.event}`)],
            why: FAILURES.has(e.event) ? cutHeadline(b.failure ?? "") : "",
        }));
    });

/**
 * Its start, decision and end, and what operators did.
 * @param {any} tx
 * @returns {Line[]}
 */
const listOwnLines = (tx) =>
    (tx.timeline ?? []).map((/** @type {any} */ a) => ({
        timeUs: a.timeUs,
        rank: RANKS[a.event] ?? 0,
        what: [
            t(`event.${a.event}`),
            a.branch && ` ${nameBranch(tx, a.branch)}`,
            a.event === "settle" && ` (${t(`act.${a.subject}`)})`,
            ["correct", "signal", "fail-call", "discard-signal"].includes(a.event) && a.subject && ` (${a.subject})`,
            a.after && [" ", badge(a.after)],
            a.by && h("span", { class: "soft" }, ` · ${a.by}`),
        ],
        why: a.by && a.event !== "suspend" ? a.reason : translateText(tx, a.reason ?? ""),
    }));

/** @param {number} us */
const drawTime = (us) =>
    us > 0
        ? h("time", { class: "mono small soft", title: fully(us) }, formatIso(us / 1000).slice(0, 10), " ", precisely(us))
        : h("span", { class: "soft" }, "–");

/** @param {Line} line */
const drawLine = ({ timeUs, what, why, event }) =>
    h(
        "li",
        { "data-event": event },
        drawTime(timeUs),
        h("div", { class: "wrap" }, h("div", null, what), why && h("div", { class: "small why" }, why)),
    );

/**
 * @param {any} tx
 * @param {Line[]} more of what is not among its branches
 */
export function drawStory(tx, more) {
    const lines = [...listOwnLines(tx), ...listStepLines(tx), ...more];
    lines.sort((a, b) => a.timeUs - b.timeUs || a.rank - b.rank);
    return card(
        t("story"),
        [h("ol", { class: "story" }, lines.slice(0, LINES_MAX).map(drawLine)), drawCutNote(lines.length > LINES_MAX, LINES_MAX)],
        usesUtc && h("span", { class: "soft small" }, "UTC"),
    );
}

/**
 * The newest first; false if there are none.
 * @param {any} tx
 * @param {import("./live.js").Happening[]} calls that have not succeeded
 */
export const drawRecentCalls = (tx, calls) =>
    calls.length > 0 &&
    card(
        t("told"),
        h(
            "ol",
            { class: "recent-calls" },
            calls
                .slice(-CALLS_MAX)
                .reverse()
                .map((e) =>
                    drawLine({
                        timeUs: e.timeMs * 1000,
                        rank: 0,
                        what: t("told.call", { call: nameCall(tx, e), n: e.attempts ?? 1 }),
                        why: translateText(tx, e.detail ?? ""),
                    }),
                ),
        ),
        h("span", { class: "soft small" }, t("told.hint")),
    );
