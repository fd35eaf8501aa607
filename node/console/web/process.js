/* A process: the calls and waits of its journal, and its signals.  Each call is a transaction with steps. */
import { drawCallButtons, record } from "./act.js";
import { Refusal, get, send, session } from "./api.js";
import { getAvailable } from "./archive.js";
import { h } from "./dom.js";
import { ask, badge, card, drawUrl, drawValue, empty, facts, field, linkTo, permit, time } from "./parts.js";
import { cutHeadline, isEnded, translateText } from "./report.js";
import { drawBranchBadge, listStepLines } from "./story.js";
import { t } from "./text.js";

const CALLS_MAX = 50; /* each costs a request */

/**
 * How the end of a position looks: as this event of a step does.
 * @type {Record<string, string>}
 */
const LOOKS = { "call.refused": "REFUSED", "call.failure": "FAILED", "wait.timeout": "TIMED_OUT" };

/** @param {unknown} error */
function ignoreAbsence(error) {
    if (error instanceof Refusal && error.status === 404) return null;
    throw error;
}

/** @param {any} process @returns {any[]} the journal, and then the open position */
const listPositions = ({ journal, current }) => [...journal, ...(current ? [{ ...current, outcome: "open" }] : [])];

/**
 * The response of GET /process/{xid}, with the transactions of its latest `calls` by xid.  Null if only the
 * archive has the process.
 * @param {any} tx
 * @param {any} before what this has returned the last time; a call that has not changed since is not read again
 */
export async function readProcess(tx, before) {
    const process = await get(`/process/${encodeURIComponent(tx.xid)}`).catch(ignoreAbsence);
    if (process === null) return null;
    const xids = listPositions(process).flatMap((entry) => entry.xid ?? []);
    /** @param {string} xid */
    const readCall = async (xid) => {
        const known = before?.calls.get(xid);
        const hasVoted = tx.status === "ACTIVE" && before?.journal.some((/** @type {any} */ e) => e.xid === xid);
        if (known && (hasVoted || isEnded(known.status))) return known;
        return getAvailable(`/transaction/${encodeURIComponent(xid)}`).catch(ignoreAbsence);
    };
    const calls = (await Promise.all(xids.slice(-CALLS_MAX).map(readCall))).filter(Boolean);
    return { ...process, calls: new Map(calls.map((call) => [call.xid, call])), isCut: xids.length > CALLS_MAX };
}

/** @param {any} entry */
const nameEnd = ({ kind, outcome, refused }) => `${kind}.${refused ? "refused" : outcome}`;

/** @param {any} entry */
const describePosition = (entry) =>
    h(
        "span",
        { class: "wrap" },
        h("b", null, t(`process.${entry.kind}`, { name: entry.name })),
        " ",
        t(`process.${nameEnd(entry)}`),
    );

/**
 * When it goes on by itself.
 * @param {any} entry the open position
 */
const drawNext = ({ untilMs, attempts, nextAttemptMs }) => [
    attempts > 1 && h("span", { class: "soft small" }, t("process.attempt", { n: attempts })),
    untilMs > 0 && h("span", { class: "soft small" }, t("wait.until"), " ", time(untilMs * 1000)),
    nextAttemptMs > 0 && h("span", { class: "soft small" }, t("next.call"), " ", time(nextAttemptMs * 1000)),
];

/**
 * A process has milliseconds.  Its event follows the steps of that millisecond, but not the decision or end.
 * @param {any} tx
 * @param {number} ms
 */
const placeEvent = (tx, ms) => [tx.decidedUs, tx.finishedUs].find((us) => Math.floor(us / 1000) === ms) ?? ms * 1000 + 999;

/**
 * @param {any} tx
 * @param {any} signal
 */
function listSignalLines(tx, { name, atMs, undoneMs }) {
    const describe = (/** @type {string} */ key) => [h("b", null, t("process.signal", { name })), " ", t(key)];
    const arrival = { timeUs: placeEvent(tx, atMs), rank: -2, what: describe("process.signal.arrived") };
    if (undoneMs === undefined) return [arrival];
    return [arrival, { timeUs: placeEvent(tx, undoneMs), rank: -1, what: describe("process.signal.undone") }];
}

/**
 * @param {any} tx
 * @param {any} process
 * @returns {import("./story.js").Line[]}
 */
export const listProcessLines = (tx, process) => [
    ...process.signals.flatMap((/** @type {any} */ signal) => listSignalLines(tx, signal)),
    ...listPositions(process).flatMap((entry) =>
        listStepLines(process.calls.get(entry.xid) ?? {}).map((line) => ({
            ...line,
            what: [h("span", { class: "soft" }, `${entry.name} › `), line.what],
        })),
    ),
    ...process.journal.map((/** @type {any} */ entry) => ({
        timeUs: placeEvent(tx, entry.atMs),
        rank: -1,
        what: describePosition(entry),
        why: cutHeadline(entry.message ?? ""),
        event: LOOKS[nameEnd(entry)] ?? "RAN",
    })),
    ...(process.undoneMs ? [{ timeUs: placeEvent(tx, process.undoneMs), rank: 0, what: t("process.start.undone") }] : []),
];

/**
 * What holds up a process that goes on by itself; false if its status says it all.
 * @param {any} tx
 * @param {any} process
 * @param {() => void} done
 */
export function drawProcessStatus(tx, { current, error }, done) {
    const call = tx.report?.pending[0];
    if (isEnded(tx.status) || tx.status === "SUSPENDED") return false;
    const isFailing = tx.failures > 0 && Boolean(error);
    if (!isFailing && (!current || tx.status !== "ACTIVE")) return false;
    return h(
        "div",
        { class: `note process ${isFailing ? "bad" : ""}` },
        isFailing && h("b", null, t(tx.status === "ACTIVE" ? "process.stuck" : "process.stuck.undo")),
        current && h("div", { class: "row" }, describePosition({ ...current, outcome: "open" }), drawNext(current)),
        isFailing && h("span", { class: "wrap cause" }, translateText(tx, error)),
        isFailing && call?.actions.length > 0 && h("div", { class: "row" }, drawCallButtons(tx, call, done)),
    );
}

/** @param {any} call its transaction, if that was read */
const drawCallSteps = (call) =>
    (call?.branches ?? [])
        .filter((/** @type {any} */ b) => b.step !== "")
        .map((/** @type {any} */ b) => h("div", { class: "row call-step" }, b.step ?? b.branch, drawBranchBadge(b)));

/** @param {any} process @param {any} entry @param {number} n */
const drawPosition = (process, entry, n) =>
    h(
        "li",
        { class: "branch position", "data-key": n },
        h(
            "div",
            { class: "row" },
            h("span", { class: "soft small" }, t("process.position", { n })),
            describePosition(entry),
            drawNext(entry),
            entry.xid && h("a", { href: linkTo(entry.xid), class: "small" }, t("process.transaction")),
        ),
        drawCallSteps(process.calls.get(entry.xid)),
        entry.message && h("div", { class: "text" }, entry.message),
        drawValue(t(entry.kind === "call" ? "result" : "clock.value"), entry.value),
    );

/** @param {any} process */
export function drawJournal(process) {
    const positions = listPositions(process);
    return card(
        t("process.journal", { n: positions.length }),
        positions.length === 0
            ? empty(t("process.none"))
            : h(
                  "ul",
                  null,
                  positions.map((entry, n) => drawPosition(process, entry, n)),
              ),
        process.isCut && h("span", { class: "soft small" }, t("process.calls.cut", { n: CALLS_MAX })),
    );
}

/** @param {any} signal */
const drawSignal = (signal) =>
    h(
        "li",
        { class: "branch signal" },
        h(
            "div",
            { class: "row" },
            h("b", { class: "wrap" }, signal.name),
            badge(signal.state, `process.signal.${signal.state}`),
            h("span", { class: "soft small" }, time(signal.atMs * 1000)),
        ),
        drawValue(t("clock.value"), signal.value),
    );

/** @param {any} tx @param {any} process */
export const drawProcess = (tx, process) => [
    card(
        t("mode.process"),
        h(
            "div",
            { class: "body stack" },
            facts([
                [t("db.name"), process.name],
                [t("process.version"), process.version],
                ["URL", drawUrl(tx.callbackUrl)],
            ]),
            drawValue(t("workflow.data"), process.input),
            drawValue(t("result"), process.result),
        ),
    ),
    process.signals.length > 0 &&
        card(t("process.signals", { n: process.signals.length }), h("ul", null, process.signals.map(drawSignal))),
];

/** @param {any} tx @param {any} process @param {() => void} done */
const askSignal = (tx, { current }, done) =>
    ask({
        title: t("act.title", { act: t("process.send"), subject: tx.businessKey || tx.xid }),
        verb: t("process.send"),
        body: [
            h("p", null, t("process.send.what")),
            field(
                t("db.name"),
                h("input", { name: "name", required: true, value: current?.kind === "wait" ? current.name : "" }),
            ),
            field(t("clock.value"), h("textarea", { name: "value", rows: 4, spellcheck: "false" }), t("process.send.hint")),
            record(),
        ],
        act: async ({ value, ...fields }) => {
            session.name = fields.by;
            const json = value.trim() || "null";
            JSON.parse(json); /* a sentence about what is wrong with it */
            const { fate } = await send("POST", "/process/signal", { ...fields, xid: tx.xid }, { value: json });
            done();
            return t(`process.fate.${fate}`);
        },
    });

/**
 * False once the process is decided, because it would not use a signal.
 * @param {any} tx
 * @param {any} process
 * @param {() => void} done
 */
export const drawSignalButton = (tx, process, done) =>
    tx.stands === "ACTIVE" &&
    !isEnded(tx.status) &&
    h(
        "button",
        { "data-key": "signal", onclick: () => askSignal(tx, process, done), ...permit("operator") },
        t("process.send"),
    );
