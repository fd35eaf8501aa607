/* A process: the calls and waits of its journal, and its signals.  Each call is a transaction with steps.
 *
 * The dialog for a signal checks only the JSON type of the value, and only if the library has declared it. */
import { drawCallButtons, record } from "./act.js";
import { Refusal, get, send, session } from "./api.js";
import { h } from "./dom.js";
import { ask, badge, card, drawUrl, drawValue, empty, facts, field, isSealed, linkTo, permit, time } from "./parts.js";
import { cutHeadline, drawCause, isEnded, nameCall, readReport, translateText } from "./report.js";
import { LINES_MAX } from "./story.js";
import { t } from "./text.js";

/**
 * How an event of a call or a wait looks: as this event of a step does.
 * @type {Record<string, string>}
 */
const LOOKS = { RETURNED: "RAN", SIGNALLED: "RAN", DONE: "RAN" };

/** @param {unknown} error */
function ignoreAbsence(error) {
    if (error instanceof Refusal && error.status === 404) return null;
    throw error;
}

/** @param {any} process @returns {any[]} the journal, and then the open position */
const listPositions = ({ journal, current }) => [...journal, ...(current ? [{ ...current, outcome: "open" }] : [])];

/** @param {string} path of the process */
async function readEvents(path) {
    const events = [];
    for (let after = ""; after !== null && events.length <= LINES_MAX; ) {
        const page = await get(`${path}/story`, { after });
        events.push(...page.events);
        after = page.next;
    }
    return events;
}

/**
 * The transaction of the call that it waits for, with its `report`, if a call of that is failing.
 * @param {any} tx with its `waits`
 */
async function readFailingCall(tx) {
    const xid = tx.waits.find((/** @type {any} */ wait) => wait.reason === "CHILD")?.blockedBy;
    const report = xid && (await readReport(xid));
    if (!report?.pending.some((/** @type {any} */ call) => call.failure)) return null;
    return { ...(await get(`/transaction/${encodeURIComponent(xid)}`)), report, waits: [] };
}

/**
 * The response of GET /process/{xid}, with the `events` of its story and its `failingCall`.  Null if only the
 * archive has the process.
 * @param {any} tx with its `waits`
 */
export async function readProcess(tx) {
    const path = `/process/${encodeURIComponent(tx.xid)}`;
    const parts = await Promise.all([get(path), readEvents(path), readFailingCall(tx).catch(ignoreAbsence)]).catch(ignoreAbsence);
    return parts && { ...parts[0], events: parts[1], failingCall: parts[2] };
}

/**
 * The names of the calls that have committed a local transaction, which no rollback undoes.
 * @param {any} process
 */
export function listLocalCalls({ events, finalPositions }) {
    const calls = events.filter(
        (/** @type {any} */ e) => e.event === "RETURNED" && !e.isOneStep && e.position >= finalPositions,
    );
    return [...new Set(calls.map((/** @type {any} */ e) => e.name))];
}

/** @param {any} entry */
const nameEnd = ({ kind, outcome, refused }) => `${kind}.${refused ? "refused" : outcome}`;

/** @param {any} entry */
const describePosition = (entry) =>
    h(
        "span",
        { class: "wrap" },
        h("b", null, t(`process.${entry.kind}`, { name: entry.names?.join(" / ") ?? entry.name })),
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

/** @param {any} e of the story */
function describeEvent(e) {
    if (e.kind === "step")
        return [
            h("span", { class: "soft" }, `${e.name || t("process.taken")} › `),
            h("b", null, e.step),
            " ",
            t(`story.${e.event}`),
        ];
    return [
        h("b", null, t(`process.${e.kind}`, { name: e.name })),
        " ",
        e.event === "DONE" ? t(`process.${e.kind}.done`, { n: e.restarts }) : t(`process.event.${e.event}`),
        e.attempts > 1 && ` (${t("process.attempts", { n: e.attempts })})`,
        e.event === "UNDONE" && e.undoName && ` (${e.undoName})`,
    ];
}

/**
 * @param {any} process
 * @returns {import("./story.js").Line[]}
 */
export const listProcessLines = ({ events }) =>
    events.map((/** @type {any} */ e) => ({
        timeUs: e.timeUs,
        rank: e.rank,
        what: describeEvent(e),
        why: cutHeadline(e.message ?? e.failure ?? ""),
        event: e.kind === "sleep" ? "RAN" : (LOOKS[e.event] ?? e.event),
    }));

/**
 * The key of the sentence that says why it does not go on.  The error itself is in its author's language.
 * @param {any} tx
 * @param {any} process
 */
function nameTrouble(tx, { current, error }) {
    if (tx.status !== "ACTIVE") return "process.stuck.undo";
    if (current?.attempts > 0) return "process.stuck.call";
    const isOfService = tx.report?.lastFailure?.code !== "OTHER" || /^(HTTP|gRPC) \d/.test(error);
    return isOfService ? "process.stuck.service" : "process.stuck.code";
}

/**
 * @param {any} tx
 * @param {string} exit
 * @param {number} position
 * @param {string} name of the call or the signal
 * @param {() => void} done
 */
function drawExit(tx, exit, position, name, done) {
    const verb = t(`event.${exit}`);
    const open = () =>
        ask({
            title: t("act.title", { act: verb, subject: tx.businessKey || tx.xid }),
            verb,
            danger: true,
            body: [h("p", null, t(`process.${exit}.what`, { name })), record()],
            act: async (fields) => {
                session.name = fields.by;
                await send("POST", `/process/${exit}`, { ...fields, xid: tx.xid, position }).finally(done);
                return t("act.done", { act: verb });
            },
        });
    return h("button", { "data-key": exit, onclick: open, ...permit("operator") }, verb);
}

/** @param {any} tx @param {any} process @param {() => void} done */
function drawExits(tx, { journal, current }, done) {
    const last = journal.at(-1);
    const isStuck = tx.failures > 0 || tx.status === "SUSPENDED";
    if (tx.outcome === "IN_DOUBT" || ["commit", "restart"].includes(current?.kind)) return false;
    if (current?.kind === "call") return isStuck && drawExit(tx, "fail-call", journal.length, current.name, done);
    const hasStoppedAtSignal = tx.failures > 0 && !current && last?.outcome === "signal";
    return [
        hasStoppedAtSignal && drawExit(tx, "discard-signal", journal.length - 1, last.name, done),
        drawExit(tx, "finish", journal.length, "", done),
    ];
}

/** @param {any} process @param {() => void} done */
function drawFailingCall({ failingCall: tx, events }, done) {
    const call = tx.report.pending.find((/** @type {any} */ c) => c.failure);
    const name = events.find((/** @type {any} */ e) => e.xid === tx.xid)?.name;
    return h(
        "div",
        { class: "note process bad" },
        h("b", null, t("why.whole", { call: nameCall(tx, call) })),
        drawCause(tx, call.failure),
        h(
            "div",
            { class: "row" },
            drawCallButtons(tx, call, done),
            h("a", { href: linkTo(tx.xid), class: "small" }, name ? t("process.call", { name }) : t("process.transaction")),
        ),
    );
}

/**
 * What holds up a process that goes on by itself; false if its status says it all.
 * @param {any} tx
 * @param {any} process
 * @param {() => void} done
 */
export function drawProcessStatus(tx, process, done) {
    const { current, error } = process;
    const call = tx.report?.pending[0];
    if (isEnded(tx.status) || tx.status === "SUSPENDED") return false;
    if (process.failingCall) return drawFailingCall(process, done);
    const isFailing = tx.failures > 0 && Boolean(error);
    if (!isFailing && (!current || tx.status !== "ACTIVE")) return false;
    return h(
        "div",
        { class: `note process ${isFailing ? "bad" : ""}` },
        isFailing && h("b", null, t(nameTrouble(tx, process))),
        current && h("div", { class: "row" }, describePosition({ ...current, outcome: "open" }), drawNext(current)),
        isFailing && h("span", { class: "wrap cause" }, translateText(tx, error)),
        isFailing && call?.actions.length > 0 && h("div", { class: "row" }, drawCallButtons(tx, call, done)),
    );
}

/**
 * The steps of one attempt, each with its arguments and the last thing that it did.
 * @param {any[]} events of the story
 * @param {string} xid
 */
function drawCallSteps(events, xid) {
    const own = events.filter((e) => e.kind === "step" && e.xid === xid);
    const latest = new Map(own.map((e) => [e.branch, e]));
    return [...latest.values()].map(({ branch, step, event }) => {
        const { payload } = own.find((e) => e.branch === branch);
        const given = isSealed(payload) ? payload : (payload?.arguments ?? payload?.argument);
        return h(
            "div",
            { class: "call-step" },
            h("div", { class: "row" }, step, badge(event, `story.${event}.badge`)),
            drawValue(t("payload.arguments"), given, "arguments"),
        );
    });
}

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
        drawCallSteps(process.events, entry.xid),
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
                [t("process.restarts"), process.restarts > 0 && process.restarts],
                [t("process.cancellable"), tx.stands === "ACTIVE" && !process.cancellable && t("process.cancellable.no")],
                [t("process.taken"), process.takenXid && h("a", { href: linkTo(process.takenXid) }, process.takenXid)],
                ["URL", drawUrl(tx.callbackUrl)],
            ]),
            drawCallSteps(process.events, process.takenXid),
            drawValue(t("workflow.data"), process.input),
            drawValue(t("result"), process.result),
        ),
    ),
    process.signals.length > 0 &&
        card(t("process.signals", { n: process.signals.length }), h("ul", null, process.signals.map(drawSignal))),
];

/** @param {any} declared a signal, if the process has declared it */
function describeNeed({ type, shape } = {}) {
    if (shape === "null") return t("process.needs.nothing");
    const needed = [type, shape && t(`process.shape.${shape}`)].filter(Boolean).join(", ");
    return needed ? t("process.needs", { type: needed }) : t("process.needs.unknown");
}

/**
 * The value as JSON.  A process stops at one that it cannot read, so this throws if it is not what is needed.
 * @param {string} text
 * @param {any} declared
 */
function checkValue(text, declared) {
    const json = text.trim() || (declared?.shape === "null" ? "null" : "");
    if (json === "") throw new Error(describeNeed(declared));
    const value = JSON.parse(json); /* a sentence about what is wrong with it */
    const shape = value === null ? "null" : Array.isArray(value) ? "array" : typeof value;
    if (declared?.shape && shape !== declared.shape) throw new Error(describeNeed(declared));
    return json;
}

/** @param {any} tx @param {any} process @param {() => void} done */
function askSignal(tx, { current, declaredSignals }, done) {
    const find = (/** @type {string} */ name) => declaredSignals.find((/** @type {any} */ s) => s.name === name);
    const awaited = current?.kind === "wait" ? current.name : "";
    const need = h("span", { class: "need-type" }, describeNeed(find(awaited)));
    const oninput = (/** @type {any} */ e) => (need.textContent = describeNeed(find(e.target.value)));
    ask({
        title: t("act.title", { act: t("process.send"), subject: tx.businessKey || tx.xid }),
        verb: t("process.send"),
        body: [
            h("p", null, t("process.send.what")),
            field(t("db.name"), h("input", { name: "name", required: true, value: awaited, oninput })),
            field(t("clock.value"), h("textarea", { name: "value", rows: 4, spellcheck: "false" }), need),
            record(),
        ],
        act: async ({ value, ...fields }) => {
            session.name = fields.by;
            const request = { ...fields, xid: tx.xid, state: tx.report?.state };
            try {
                const { fate } = await send("POST", "/process/signal", request, { value: checkValue(value, find(fields.name)) });
                return t(`process.fate.${fate}`);
            } catch (error) {
                throw error instanceof Refusal && error.status === 409 ? new Error(t("process.send.outdated")) : error;
            } finally {
                done();
            }
        },
    });
}

/**
 * False once the process is decided.
 * @param {any} tx
 * @param {any} process
 * @param {() => void} done
 */
export const drawProcessButtons = (tx, process, done) =>
    tx.stands === "ACTIVE" &&
    !isEnded(tx.status) && [
        h(
            "button",
            { "data-key": "signal", onclick: () => askSignal(tx, process, done), ...permit("operator") },
            t("process.send"),
        ),
        drawExits(tx, process, done),
    ];
