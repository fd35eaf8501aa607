/* One transaction: why it stands where it stands, and what can be done about it. */
import { Refusal, get, session } from "./api.js";
import { buttons, correct, isEnded, isFailing, isOpen, skip, urlOf } from "./act.js";
import { drawArchiveNote, drawArchivedMark, getAvailable } from "./archive.js";
import { fill, h } from "./dom.js";
import { drawGraph } from "./graph.js";
import { ALL, Live } from "./live.js";
import { drawOwnLocks } from "./locks.js";
import {
    badge,
    card,
    copier,
    empty,
    every,
    facts,
    gently,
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
} from "./parts.js";
import { drawBlockedMessages, readQueue } from "./ordering.js";
import { evidence, explanation, settleButtons } from "./outcome.js";
import { gantt, story } from "./timeline.js";
import { span, t } from "./text.js";
import { drawWaits, readWaits } from "./waits.js";
import { drawSteps, drawWorkflow } from "./workflow.js";

const EVENTS_MAX = 4000; /* of one that fails for days */
const TARGETS_MAX = 5; /* the branches show all */
const HEADLINE_MAX = 300; /* characters */

/**
 * A reason may hold a stack trace.
 * @param {string} text
 */
const reason = (text) =>
    h("span", { class: text.includes("\n") || text.length > HEADLINE_MAX ? "text" : "wrap" }, text);

/**
 * One sentence: what does it wait for?
 * @param {any} tx
 * @param {boolean} explained the note of its waits follows
 */
function stands(tx, explained) {
    if (tx.outcome === "IN_DOUBT" || (tx.outcome && isEnded(tx.status))) return false;
    if (tx.status === "SUSPENDED")
        return h(
            "div",
            { class: "note warn" },
            h("b", null, t("why.SUSPENDED")),
            tx.reason && reason(tx.reason),
        );
    const failing = (tx.branches ?? []).filter((/** @type {any} */ b) => isFailing(tx, b));
    if (tx.status === "ROLLING_BACK" && failing.length > 0)
        return h(
            "div",
            { class: "note bad" },
            h(
                "b",
                null,
                t("why.undo", { branch: nameBranch(tx, failing[0].branch), n: failing[0].attempts }),
            ),
            headline(failing[0].lastError),
            tx.reason && h("div", { class: "small" }, t("why.undo.reason"), " ", headline(tx.reason)),
        );
    if (!isEnded(tx.status) && failing.length > 0)
        return h(
            "div",
            { class: "note bad" },
            h(
                "b",
                null,
                t("why.failing", { branch: nameBranch(tx, failing[0].branch), n: failing[0].attempts }),
            ),
            headline(failing[0].lastError),
        );
    if ((tx.status === "ACTIVE" || tx.status === "PREPARING") && tx.failures > 0 && tx.lastError)
        /* a workflow's callback, or the status query of a message or a caller */
        return h("div", { class: "note bad" }, h("b", null, t("why.callback")), headline(tx.lastError));
    if (explained && !tx.reason) return false;
    if (tx.steps && (tx.status === "ACTIVE" || tx.status === "COMMITTED"))
        return h("p", { class: "lead" }, t(`why.workflow.${tx.status}`));
    if (tx.status === "ACTIVE")
        return h("p", { class: "lead" }, t(tx.deadlineUs > 0 ? "why.ACTIVE.until" : "why.ACTIVE"));
    if (tx.status === "PREPARING" && tx.queryUrl) return h("p", { class: "lead" }, t("why.PREPARING.caller"));
    if (tx.status !== "COMMITTED" && tx.reason)
        return h("div", { class: "note" }, h("b", null, t(`why.${tx.status}`)), reason(tx.reason));
    return h("p", { class: "lead" }, t(`why.${tx.status}`));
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
 * The first line of an error; the branch shows all of it.
 * @param {string} text
 */
function headline(text) {
    const line = [...text.split("\n")[0]].slice(0, HEADLINE_MAX).join("");
    return h("span", { class: "wrap" }, line.length < text.length ? `${line} …` : line);
}

/** @param {any} tx @param {any} b @param {() => void} again */
function branch(tx, b, again) {
    const failed = isFailing(tx, b);
    const url = urlOf(tx, b);
    const position = tx.branches.filter((/** @type {any} */ other) => other.step).indexOf(b) + 1;
    return h(
        "li",
        { class: "branch", "data-key": b.branch },
        h(
            "div",
            { class: "row" },
            h("b", { class: "wrap" }, b.step ? t("step.declared", { n: position, name: b.step }) : b.branch),
            badge(b.status),
            b.outcome && badge(b.outcome),
            h(
                "span",
                { class: "soft small" },
                b.attempts > 0 && t("calls", { n: b.attempts }),
                b.nextDueUs > 0 && !isEnded(tx.status) && [b.attempts > 0 && " · ", t("next.call"), " ", time(b.nextDueUs)],
            ),
        ),
        url && h("div", { class: "mono small soft wrap" }, url),
        b.lastError && h("div", { class: failed ? "text bad" : "text" }, b.lastError),
        b.resultKind && result(b),
        h(
            "div",
            { class: "row" },
            !isEnded(tx.status) &&
                tx.outcome !== "IN_DOUBT" &&
                isOpen(b) &&
                (b.attempts > 0 || b.nextDueUs > 0 || tx.status === "SUSPENDED") &&
                url !== "" && [
                    h(
                        "button",
                        {
                            class: `small-act ${failed ? "main-act" : ""}`,
                            onclick: () => correct(tx, b, again),
                        },
                        t("act.correct"),
                    ),
                    h("button", { class: "small-act", onclick: () => skip(tx, b, again) }, t("act.skip")),
                ],
            h(
                "details",
                { class: "grow" },
                h("summary", { class: "small" }, t("branch.more")),
                h(
                    "div",
                    { class: "stack" },
                    b.payload !== null &&
                        b.payload !== undefined &&
                        h(
                            "div",
                            null,
                            h("h3", null, t("payload")),
                            h(
                                "pre",
                                { class: "text" },
                                isSealed(b.payload) ? t("sealed") : pretty(b.payload),
                            ),
                        ),
                    facts([
                        [t("branches.one"), b.step && b.branch],
                        [t("message.key"), isSealed(b.keyBase64) ? t("sealed") : b.keyBase64],
                        [t("message.value"), isSealed(b.payloadBase64) ? t("sealed") : b.payloadBase64],
                        [t("message.tombstone"), b.tombstone && t("message.noValue")],
                        ...[
                            "tryUrl",
                            "confirmUrl",
                            "cancelUrl",
                            "actionUrl",
                            "compensateUrl",
                            "resource",
                            "preparedId",
                        ]
                            .filter((n) => b[n])
                            .map((n) => /** @type {[string, string]} */ ([n, b[n]])),
                        [t("result.uses"), b.useResults?.join(", ")],
                        [
                            t("branch.retries"),
                            `${span(b.retryBaseMs)} – ${span(b.retryCapMs)}${b.retryLimit ? ", " + t("branch.limit", { n: b.retryLimit }) : ""}`,
                        ],
                        [
                            t("branch.headers"),
                            Object.keys(b.headers ?? {}).length > 0 &&
                                h("span", { class: "mono small" }, pretty(b.headers)),
                        ],
                    ]),
                ),
            ),
        ),
    );
}

/** @param {any} tx @param {() => void} again */
const drawBranches = (tx, again) =>
    card(
        t("branches", { n: tx.branchCount }),
        tx.branches?.length
            ? h(
                  "ul",
                  null,
                  tx.branches.map((/** @type {any} */ b) => branch(tx, b, again)),
                  tx.branchesOmitted > 0 &&
                      h("li", { class: "branch soft" }, t("more", { n: tx.branchesOmitted })),
              )
            : empty(t("branches.none")),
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
                    h("span", { class: "soft small" }, n.mode),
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
const drawTargets = (tx) =>
    tx.mode === "MESSAGE" &&
    tx.branches?.length > 0 &&
    [...new Set(tx.branches.map((/** @type {any} */ b) => b.actionUrl))]
        .slice(0, TARGETS_MAX)
        .map((url) => h("div", { class: "mono small wrap" }, String(url)));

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
    /** @type {any[]} */
    let waits = [];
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
            waits = [...(await readWaits([{ ...fresh, namespace: session.namespace }])).values()].flat();
            if (closed) return;
            markers = removeMarkers(fresh);
            tx = fresh;
            live ??= new Live({ xid, after: ALL }, (e) => {
                if (e.event !== "gap") events.push(e);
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
                              h("a", { class: "button", href: "#/transactions" }, t("tx.all")),
                          ),
                      )
                    : h("div", { class: "card" }, trouble(error, load)),
            ]);
        }
    });
    const again = gently(250, load);

    function draw() {
        const begin = events.find((e) => e.event === "transaction");
        const lost = begin === undefined || begin.timeMs > tx.createdUs / 1000 + 1;
        const shown = events.filter((e) => !markers.has(e.branch));
        const waiting = drawWaits(tx, waits);
        fill(node, [
            h(
                "div",
                { class: "stack head" },
                h(
                    "div",
                    { class: "title" },
                    h("h1", { class: "wrap" }, tx.businessKey || tx.xid),
                    badge(tx.status),
                    tx.outcome && badge(tx.outcome),
                    tx.archived && drawArchivedMark(),
                    h("span", { class: "grow" }),
                    !tx.archived &&
                        h("div", { class: "row acts" }, settleButtons(tx, load), buttons(tx, load)),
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
            stands(tx, Boolean(waiting)),
            waiting,
            tx.outcome === "IN_DOUBT" && (evidenceCard ??= evidence(xid, draw))(),
            h(
                "div",
                { class: "two" },
                h(
                    "div",
                    { class: "stack" },
                    card(
                        t("time"),
                        h("div", { class: "body" }, gantt(tx, shown, lost)),
                        lost && tx.branchCount > 0 && h("span", { class: "soft small" }, t("time.lost")),
                    ),
                    drawGraph(tx, tree, parent),
                    !tx.detailsOmitted && (tx.steps ? drawSteps(tx) : drawBranches(tx, load)),
                ),
                h(
                    "div",
                    { class: "stack" },
                    tree?.nodes.length > 1 && family(tree, xid),
                    tx.steps && !tx.detailsOmitted && drawWorkflow(tx),
                    drawBlockedMessages(tx, queue),
                    locks?.freezes.length > 0 && drawOwnLocks(locks),
                    card(
                        t("about"),
                        h(
                            "div",
                            { class: "body" },
                            facts([
                                [t("mode"), tx.mode],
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
                    card(t("story"), story(tx, shown)),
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
