/* One transaction: why it stands where it stands, and what can be done about it. */
import { Refusal, get, session } from "./api.js";
import { drawButtons, drawCallButtons } from "./act.js";
import { drawArchiveNote, drawArchivedMark, getAvailable } from "./archive.js";
import { fill, h } from "./dom.js";
import { drawGraph } from "./graph.js";
import { ALL, Live } from "./live.js";
import { drawOwnLocks } from "./locks.js";
import {
    badge,
    card,
    copier,
    drawStatusBadge,
    drawUrl,
    drawValue,
    empty,
    every,
    facts,
    gently,
    hasSteps,
    link,
    linkTo,
    loading,
    pretty,
    serially,
    since,
    time,
    trouble,
    isSealed,
    middle,
    nameBranch,
    nameMode,
} from "./parts.js";
import { drawBlockedMessages, readQueue } from "./ordering.js";
import { evidence, explanation } from "./outcome.js";
import {
    drawJournal,
    drawProcess,
    drawProcessButtons,
    drawProcessStatus,
    listLocalCalls,
    listProcessLines,
    readProcess,
} from "./process.js";
import { describeCause, drawCause, findPending, isEnded, isOfWhole, nameCall, readReport } from "./report.js";
import { drawBranchBadge, drawRecentCalls, drawStory } from "./story.js";
import { gantt } from "./timeline.js";
import { span, t } from "./text.js";
import { drawWaits, readWaits } from "./waits.js";
import { drawSteps, drawWorkflow, listWorkflowLines } from "./workflow.js";

const EVENTS_MAX = 4000; /* of one that fails for days */
const TARGETS_MAX = 5; /* the branches show all */

/**
 * The first call that has failed and is repeated.
 * @param {any} tx
 */
function drawFailure(tx) {
    const call = tx.report?.pending.find((/** @type {any} */ c) => c.failure);
    if (call === undefined) return false;
    const isUndoing = tx.status === "ROLLING_BACK";
    const n = tx.branches?.find((/** @type {any} */ b) => b.branch === call.branch)?.attempts ?? tx.failures;
    const title = isOfWhole(call)
        ? t("why.whole", { call: nameCall(tx, call) })
        : t(isUndoing ? "why.undo" : "why.failing", { branch: nameBranch(tx, call.branch), n });
    return h(
        "div",
        { class: "note bad" },
        h("b", null, title),
        drawCause(tx, call.failure),
        isUndoing &&
            tx.report.cause &&
            h("div", { class: "small" }, t("why.undo.reason"), " ", drawCause(tx, tx.report.cause)),
    );
}

/**
 * One sentence: why does it have its status?
 * @param {any} tx
 * @param {boolean} explained a note on its waits follows
 */
function drawStatus(tx, explained) {
    const cause = tx.report ? drawCause(tx, tx.report.cause) : tx.reason && h("span", { class: "wrap" }, tx.reason);
    if (tx.outcome === "IN_DOUBT" || (tx.outcome && isEnded(tx.status))) return false;
    if (tx.status === "SUSPENDED") return h("div", { class: "note warn" }, h("b", null, t("why.SUSPENDED")), cause);
    const failure = drawFailure(tx);
    if (failure) return failure;
    if ((explained && !cause) || tx.report?.decidedBy) return false;
    if (tx.steps && (tx.status === "ACTIVE" || tx.status === "COMMITTED"))
        return h("p", { class: "lead" }, t(`why.${tx.process ? "process" : "workflow"}.${tx.status}`));
    if (tx.status === "ACTIVE") return h("p", { class: "lead" }, t("why.ACTIVE"));
    if (tx.status !== "COMMITTED" && cause)
        return h("div", { class: "note" }, h("b", null, t(`why.${tx.status}`)), cause);
    return h("p", { class: "lead" }, t(`why.${tx.status}`));
}

/**
 * Whose local commit decides it.
 * @param {any} tx
 * @param {() => void} again
 */
function drawDecider(tx, again) {
    const query = tx.report?.decidedBy && tx.report.pending.find(isOfWhole);
    if (!query) return false;
    return h(
        "div",
        { class: "note decider" },
        h("b", null, t(`decider.${tx.report.decidedBy}`)),
        h("span", null, t("decider.what")),
        h(
            "div",
            { class: "row" },
            h("span", { class: "mono small soft wrap grow" }, query.url),
            drawCallButtons(tx, query, again),
        ),
    );
}

/**
 * What the action or try of a branch with keepResult returned.
 * @param {any} b
 */
function result(b) {
    const title = t(b.resultKind === "JSON" ? "result" : `result.${b.resultKind}`);
    if (!["JSON", "TEXT", "BINARY"].includes(b.resultKind))
        return h("div", { class: "result small soft" }, title);
    const shown = b.resultKind === "JSON" ? pretty(b.result) : b.result;
    return h(
        "div",
        { class: "result" },
        h("h3", null, title),
        h("pre", { class: "text" }, isSealed(b.result) ? t("sealed") : shown),
    );
}

/**
 * The last error of a branch.  It is past unless it holds up the pending call, or explains an outcome.
 * @param {any} tx
 * @param {any} b
 * @param {any} failure of its pending call
 */
function drawError(tx, b, failure) {
    if (failure?.code === "OTHER") return h("div", { class: "text bad" }, b.lastError);
    if (failure) return h("div", { class: "text bad", title: b.lastError }, describeCause(tx, failure));
    const text = h("div", { class: "text" }, b.lastError);
    return b.outcome ? text : h("div", { class: "past" }, h("span", { class: "soft small" }, t("error.past")), text);
}

/**
 * The payload of a declared step has its `arguments`, or its only `argument`, among the library's own fields.
 * @param {any} b
 */
function splitPayload({ step, payload }) {
    const name = step && ["arguments", "argument"].find((n) => Object.hasOwn(payload ?? {}, n));
    if (!name) return { rest: payload, restTitle: t("payload") };
    const { [name]: own, ...rest } = payload;
    return { own, rest, restTitle: t("payload.library") };
}

/** @param {any} b */
const drawSettings = (b) =>
    facts([
        ...["tryUrl", "confirmUrl", "cancelUrl", "actionUrl", "compensateUrl"].map(
            (n) => /** @type {[string, any]} */ ([n, drawUrl(b[n])]),
        ),
        ["ID", b.step && b.branch],
        [t("message.key"), isSealed(b.keyBase64) ? t("sealed") : b.keyBase64],
        [t("message.value"), isSealed(b.payloadBase64) ? t("sealed") : b.payloadBase64],
        [t("message.tombstone"), b.tombstone && t("message.noValue")],
        ["resource", b.resource],
        ["preparedId", drawUrl(b.preparedId)],
        [t("result.uses"), b.useResults?.join(", ")],
        [
            t("branch.retries"),
            `${span(b.retryBaseMs)} – ${span(b.retryCapMs)}${b.retryLimit ? ", " + t("branch.limit", { n: b.retryLimit }) : ""}`,
        ],
        [
            t("branch.headers"),
            Object.keys(b.headers ?? {}).length > 0 && h("span", { class: "mono small" }, pretty(b.headers)),
        ],
    ]);

/** @param {any} tx @param {any} b @param {() => void} again */
function branch(tx, b, again) {
    const { own, rest, restTitle } = splitPayload(b);
    const call = findPending(tx, b.branch);
    const position = tx.branches.filter((/** @type {any} */ other) => other.step).indexOf(b) + 1;
    return h(
        "li",
        { class: "branch", "data-key": b.branch },
        h(
            "div",
            { class: "row" },
            h("b", { class: "wrap" }, b.step ? t("step.declared", { n: position, name: b.step }) : b.branch),
            drawBranchBadge(b),
            b.outcome && badge(b.outcome),
            h(
                "span",
                { class: "soft small" },
                b.attempts > 0 && t("calls", { n: b.attempts }),
                b.nextDueUs > 0 && !isEnded(tx.status) && [b.attempts > 0 && " · ", t("next.call"), " ", time(b.nextDueUs)],
            ),
        ),
        call?.url && h("div", { class: "mono small soft wrap" }, call.url),
        b.lastError && drawError(tx, b, call?.failure),
        drawValue(t("payload.arguments"), own, "arguments"),
        b.resultKind && result(b),
        call?.actions.length > 0 && h("div", { class: "row" }, drawCallButtons(tx, call, again)),
        h(
            "details",
            { "data-key": "more" },
            h("summary", { class: "small" }, t("branch.more")),
            h("div", { class: "stack" }, drawValue(restTitle, rest, "payload"), drawSettings(b)),
        ),
    );
}

/** @param {any} tx @param {() => void} again */
const drawBranches = (tx, again) =>
    card(
        t(hasSteps(tx) ? "steps" : "branches", { n: tx.branchCount }),
        tx.branches?.length
            ? h(
                  "ul",
                  null,
                  tx.branches.map((/** @type {any} */ b) => branch(tx, b, again)),
                  tx.branchesOmitted > 0 &&
                      h("li", { class: "branch soft" }, t("more", { n: tx.branchesOmitted })),
              )
            : empty(t(hasSteps(tx) ? "steps.none" : "branches.none")),
    );

/**
 * Those around it and inside it.
 * @param {any} tree
 * @param {string} xid
 */
const family = (tree, xid) =>
    card(
        t("tree"),
        h(
            "ul",
            { class: "tree" },
            tree.nodes.map((/** @type {any} */ n) =>
                h(
                    "li",
                    { vars: { "--depth": n.depth }, "aria-current": n.xid === xid && "true" },
                    h("a", { href: linkTo(n.xid), class: "cut" }, middle(n.businessKey || n.xid)),
                    badge(n.status),
                ),
            ),
        ),
    );

/**
 * Take out the branches that only mark a request.  Returns their names.
 * @param {any} tx
 */
function removeMarkers(tx) {
    const markers = (tx.branches ?? []).filter((/** @type {any} */ b) => b.step === "");
    tx.branches &&= tx.branches.filter((/** @type {any} */ b) => b.step !== "");
    tx.branchCount -= markers.length;
    return new Set(markers.map((/** @type {any} */ b) => b.branch));
}

/** @param {any} tx */
function drawTargets(tx) {
    if (tx.mode !== "MESSAGE" || !tx.branches?.length) return false;
    const urls = [...new Set(tx.branches.map((/** @type {any} */ b) => b.actionUrl))];
    return [
        urls.slice(0, TARGETS_MAX).map((url) => h("div", null, drawUrl(String(url)))),
        urls.length > TARGETS_MAX && t("more", { n: urls.length - TARGETS_MAX }),
    ];
}

/**
 * Null for what the cluster does not hold: an archived transaction, or a row of an outbox table.
 * @param {any} tx
 */
const readOwnReport = (tx) =>
    tx.archived && !tx.outcome
        ? null
        : readReport(tx.xid).catch((error) => {
              if (error instanceof Refusal && error.status === 404) return null;
              throw error;
          });

/** @type {import("./app.js").Opens} */
export function transaction(_, xid) {
    const node = h("div", { class: "stack" }, loading());
    /** @type {import("./live.js").Happening[]} */
    const events = [];
    /** @type {Live | null} */
    let live = null;
    /** @type {any} */
    let tx = null;
    /** @type {any} */
    let tree = null;
    /** @type {any} */
    let parent = null;
    /** @type {any} */
    let locks = null;
    /** @type {(() => HTMLElement) | undefined} */
    let evidenceCard;
    /** @type {any} */
    let queue = null;
    /** @type {any} */
    let process = null;
    let markers = new Set();
    let closed = false;

    /** @type {() => Promise<void>} */
    const load = serially(async () => {
        try {
            const fresh = await getAvailable(`/transaction/${encodeURIComponent(xid)}`);
            tree =
                fresh.parent || fresh.nestedCount > 0
                    ? await getAvailable(`/transaction/${encodeURIComponent(xid)}/tree`)
                    : null;
            parent = fresh.parent
                ? await getAvailable(`/transaction/status/${encodeURIComponent(fresh.parent)}`).catch(
                      () => null,
                  )
                : null;
            locks = isEnded(fresh.status)
                ? null
                : await get(`/transaction/${encodeURIComponent(xid)}/freezes`, { limit: 20 });
            queue = await readQueue(fresh);
            fresh.report = await readOwnReport(fresh);
            fresh.waits = [...(await readWaits([{ ...fresh, namespace: session.namespace }])).values()].flat();
            process = fresh.process ? await readProcess(fresh) : null; /* not older than the report's `state` */
            fresh.localCalls = process ? listLocalCalls(process) : [];
            fresh.hasFinalWork = process?.finalPositions > 0 || process?.restarts > 0;
            if (closed) return;
            markers = removeMarkers(fresh);
            tx = fresh;
            live ??= new Live({ xid, after: ALL }, (e) => {
                if (e.event === "call" && e.attempts && e.outcome !== "success") events.push(e);
                if (events.length > EVENTS_MAX) events.splice(0, EVENTS_MAX / 2);
                again();
            });
            draw();
        } catch (error) {
            if (closed || tx !== null) return;
            fill(node, [
                error instanceof Refusal && error.status === 404
                    ? h(
                          "div",
                          { class: "card" },
                          empty(
                              t("tx.unknown"),
                              xid,
                              h("a", { class: "button", href: link("transactions") }, t("tx.all")),
                          ),
                      )
                    : h("div", { class: "card" }, trouble(error, load)),
            ]);
        }
    });
    const again = gently(250, load);

    function draw() {
        const calls = events.filter((e) => !markers.has(e.branch));
        const progress = process && drawProcessStatus(tx, process, load);
        const waiting = !(progress && (process.current || process.failingCall)) && drawWaits(tx, tx.waits);
        fill(node, [
            h(
                "div",
                { class: "stack head" },
                h(
                    "div",
                    { class: "title" },
                    h("h1", { class: "wrap" }, tx.businessKey || tx.xid),
                    drawStatusBadge(tx),
                    tx.outcome && badge(tx.outcome),
                    tx.archived && drawArchivedMark(),
                    h("span", { class: "grow" }),
                    h("div", { class: "row acts" }, process && drawProcessButtons(tx, process, load), drawButtons(tx, load)),
                ),
                h(
                    "div",
                    { class: "row soft small" },
                    h("span", { class: "mono wrap" }, tx.xid),
                    copier(tx.xid),
                ),
            ),
            drawArchiveNote(tx, load),
            tx.outcome && explanation(tx),
            drawDecider(tx, load),
            progress || drawStatus(tx, Boolean(waiting)),
            waiting,
            tx.outcome === "IN_DOUBT" && (evidenceCard ??= evidence(xid, draw))(),
            h(
                "div",
                { class: "two" },
                h(
                    "div",
                    { class: "stack" },
                    drawStory(tx, process ? listProcessLines(process) : listWorkflowLines(tx)),
                    process
                        ? drawJournal(process)
                        : [
                              !tx.detailsOmitted && (tx.steps ? drawSteps(tx) : drawBranches(tx, load)),
                              card(t("time"), h("div", { class: "body" }, gantt(tx, calls))),
                          ],
                    drawGraph(tx, tree, parent),
                ),
                h(
                    "div",
                    { class: "stack" },
                    tree?.nodes.length > 1 && family(tree, xid),
                    process ? drawProcess(tx, process) : tx.steps && !tx.process && !tx.detailsOmitted && drawWorkflow(tx),
                    drawBlockedMessages(tx, queue),
                    locks?.freezes.length > 0 && drawOwnLocks(locks),
                    card(
                        t("about"),
                        h(
                            "div",
                            { class: "body" },
                            facts([
                                [t("mode"), nameMode(tx)],
                                [t("filter.businessType"), tx.businessType],
                                [t("filter.businessKey"), tx.businessKey],
                                [t("ordering.target"), drawTargets(tx)],
                                [t("ordering.key"), tx.orderingKey],
                                [t("begun"), since(tx.createdUs)],
                                [t("decided"), tx.decidedUs > 0 && since(tx.decidedUs)],
                                [t("ended"), tx.finishedUs > 0 && since(tx.finishedUs)],
                                [
                                    t("duration"),
                                    tx.finishedUs > 0 && span((tx.finishedUs - tx.createdUs) / 1000),
                                ],
                                [
                                    t("deadline"),
                                    tx.deadlineUs > 0 && tx.finishedUs === 0 && time(tx.deadlineUs),
                                ],
                                [t("owner"), tx.owner],
                                [
                                    t("trace"),
                                    tx.traceparent && h("span", { class: "mono small" }, tx.traceparent),
                                ],
                            ]),
                            tx.customData !== null &&
                                tx.customData !== undefined &&
                                h(
                                    "pre",
                                    { class: "text" },
                                    isSealed(tx.customData) ? t("sealed") : pretty(tx.customData),
                                ),
                        ),
                    ),
                    drawRecentCalls(tx, calls),
                ),
            ),
        ]);
    }
    load();
    const ticks = every(1000, () => tx !== null && !isEnded(tx.status) && draw());
    const polls = every(
        5000,
        () => tx !== null && !isEnded(tx.status) && load(),
    ); /* locks and waits have no events */
    return {
        node,
        close: () => {
            closed = true;
            live?.close();
            ticks();
            polls();
        },
    };
}
