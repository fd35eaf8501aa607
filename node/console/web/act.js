/* What operators do to one transaction.  Each dialog shows the server's preview of the action, and wants a reason. */
import { Refusal, send, session } from "./api.js";
import { fill, h } from "./dom.js";
import { who } from "./me.js";
import { Override } from "./override.js";
import { ask, badge, field, isSealed, nameBranch, permit, pretty, say, sentence } from "./parts.js";
import { describeCause, isOfWhole, nameCall, readReport } from "./report.js";
import { t } from "./text.js";
import { drawWaits } from "./waits.js";

/** The API has these as the `decision` of the action `settle`. */
export const DECISIONS = ["commit", "rollback", "continue", "reviewed"];
const HARMLESS = new Set(["retry", "resume", "pause", "reviewed"]);
/** These are right whatever has happened since their preview.  All others name its `state`. */
export const UNCONDITIONAL = new Set(["retry", "resume", "pause"]);

/**
 * The key of an action's texts.
 * @param {{decidedBy: string, process?: boolean}} tx
 * @param {string} action
 * @param {true} [unasked]
 */
export function nameAction(tx, action, unasked) {
    if (action === "back" && tx.process) return "act.back.process";
    if (action !== "back" || tx.decidedBy !== "CALLER") return `act.${action}`;
    return unasked ? "act.back.unasked" : "act.back.caller";
}

/** Of a text that must be given: spaces alone are none. */
const FILLED = { required: true, pattern: ".*\\S.*", title: t("act.blank") };

/** Who and why, for the record.  A cluster with logins records the user's identity. */
export function record() {
    const me = who(),
        identity = me !== null && !me.anonymous ? me.name : "";
    return [
        identity
            ? h("input", { name: "by", type: "hidden", value: identity })
            : field(
                  t("act.by"),
                  h("input", {
                      name: "by",
                      ...FILLED,
                      maxlength: 128,
                      value: session.name,
                      autocomplete: "name",
                  }),
              ),
        field(
            t("act.reason"),
            h("input", {
                name: "reason",
                ...FILLED,
                maxlength: 1000,
                placeholder: t("act.reason.hint"),
                autofocus: session.name !== "",
            }),
        ),
    ];
}

/** @param {any} tx @param {any} call */
const drawCall = (tx, call) =>
    h(
        "li",
        { class: "wrap" },
        h("b", null, nameCall(tx, call)),
        call.xid !== tx.xid && h("span", { class: "soft small" }, " ", t("act.in", { xid: call.xid })),
        call.dueUs > 0 && h("span", { class: "soft small" }, " ", t("act.later")),
        " ",
        h("span", { class: "soft small mono url" }, call.url),
    );

/** @param {any} tx @param {any} preview */
const drawCalls = (tx, { calls, complete, status }) =>
    h(
        "div",
        { class: "stack" },
        calls.length > 0 && [
            h("h3", null, t("act.calls")),
            h(
                "ol",
                { class: "note preview calls" },
                calls.map((/** @type {any} */ call) => drawCall(tx, call)),
            ),
        ],
        status
            ? h("p", { class: "soft" }, t(calls.length > 0 ? "act.then" : "act.calls.none"), " ", badge(status))
            : h("p", { class: "soft" }, t(complete ? "act.calls.asks" : "act.calls.more")),
    );

/** @param {any} tx @param {any} preview */
export const drawWarning = (tx, { outcome, warning }) =>
    outcome &&
    h(
        "div",
        { class: "note warn warning" },
        h("b", null, t("act.leaves", { outcome: t(`status.${outcome}`) })),
        warning && h("span", { class: "wrap" }, describeCause(tx, warning)),
    );

/** @param {any} tx @param {any} preview */
function drawPreview(tx, preview) {
    if (!preview.hasEffect)
        return [h("div", { class: "note warn idle" }, t("act.retry.nothing")), drawWaits(tx, tx.waits)];
    const goesBack = ["back", "rollback"].includes(preview.action);
    const mayUndo = tx.report.actions.some((/** @type {any} */ a) => a.action === "back");
    return [
        drawCalls(tx, preview),
        drawWarning(tx, preview),
        preview.action === "force" &&
            mayUndo &&
            h("p", null, t("act.force.instead", { act: t(nameAction({ ...tx, ...preview }, "back")) })),
        goesBack && tx.hasFinalWork && h("div", { class: "note warn final" }, t("process.final")),
        goesBack &&
            tx.localCalls?.length > 0 &&
            h("div", { class: "note warn stays" }, t("process.stays", { names: tx.localCalls.join(", ") })),
        preview.checksEvidence && h("p", { class: "soft small" }, t("act.evidence")),
    ];
}

/**
 * The server's current preview, with the `state` and the decider that it is of; null if the action is not allowed.
 * @param {any} tx
 * @param {{action: string, branch?: string, override?: true}} only
 */
async function readPreview(tx, only) {
    const { actions, state, decidedBy } = await readReport(tx.xid, only);
    return actions.length > 0 ? { ...actions[0], state, decidedBy } : null;
}

/**
 * A preview in a dialog.  The server refuses the action if the transaction has changed since, and the dialog
 * then shows the new preview.
 */
class Previewed {
    /**
     * @param {any} tx
     * @param {{action: string, branch?: string, override?: true}} only
     * @param {(preview: any) => import("./dom.js").Child} draw
     * @param {() => void} done loads the page again
     */
    constructor(tx, only, draw, done) {
        this.read = async () => {
            const preview = await readPreview(tx, only);
            fill(this.node, [preview && draw(preview)]);
            if (preview === null) throw new Error(t("act.changed"));
            return (this.preview = preview);
        };
        this.done = done;
        this.node = h("div", { class: "stack" });
        /** @type {any} */
        this.preview = null;
    }

    /** False: no dialog is to open.  The user has been told why, or has left the page, or has clicked twice. */
    async open() {
        const page = location.hash;
        try {
            await this.read();
            return location.hash === page && !document.querySelector("dialog");
        } catch (error) {
            say(sentence(error), true);
            this.done();
            return false;
        }
    }

    /** @param {(state: string | undefined) => Promise<unknown>} act */
    async confirm(act) {
        const { action, state } = this.preview;
        try {
            await act(UNCONDITIONAL.has(action) ? undefined : state);
        } catch (error) {
            const hasChanged = error instanceof Refusal && error.status === 409 && (await this.read()).state !== state;
            throw hasChanged ? new Error(t("act.outdated")) : error;
        } finally {
            this.done();
        }
    }
}

/**
 * @param {any} tx
 * @param {string} action
 * @param {any} call of `pending`, for `skip`; else null
 * @param {() => void} done
 * @param {true} [unasked] of `back`: without asking the caller
 */
async function confirmAction(tx, action, call, done, unasked) {
    /** @param {any} preview */
    const getName = (preview) => (call && isOfWhole(call) ? "act.skip.query" : nameAction({ ...tx, ...preview }, action, unasked));
    /** @param {any} preview */
    const draw = (preview) => [
        h("p", null, t(`${getName(preview)}.what`)),
        ["cancel", "compensate"].includes(call?.op) &&
            h("div", { class: "note warn skips" }, t("act.skip.undo", { call: nameCall(tx, call) })),
        drawPreview(tx, preview),
    ];
    const shown = new Previewed(tx, { action, branch: call?.branch, override: unasked }, draw, done);
    if (!(await shown.open())) return;
    const name = getName(shown.preview),
        decision = DECISIONS.includes(action) ? action : undefined;
    const subject = call && !isOfWhole(call) && !tx.process ? nameBranch(tx, call.branch) : tx.businessKey || tx.xid;
    const override = new Override();
    ask({
        title: t("act.title", { act: t(name), subject }),
        body: [shown.node, shown.preview.hasEffect && [record(), override.node]],
        verb: t(name),
        danger: !HARMLESS.has(action),
        blocked: !shown.preview.hasEffect,
        act: async (fields) => {
            session.name = fields.by;
            const request = { ...fields, decision, branch: call?.branch, override: unasked };
            await shown.confirm((state) => override.send(tx.xid, decision ? "settle" : action, { ...request, state }));
            return t("act.done", { act: t(name) });
        },
    });
}

/**
 * Another URL or payload for a branch, or another URL for the caller's query.
 * @param {any} tx
 * @param {any} call of `pending`
 * @param {() => void} done
 */
async function correct(tx, call, done) {
    const { branch, url } = call;
    const shown = new Previewed(tx, { action: "correct", branch }, (preview) => drawWarning(tx, preview), done);
    if (!(await shown.open())) return;
    const isQuery = isOfWhole(call);
    const b = isQuery
        ? { lastError: tx.lastError }
        : tx.branches.find((/** @type {any} */ other) => other.branch === branch);
    const payload = b.payload === null || b.payload === undefined || isSealed(b.payload) ? "" : pretty(b.payload);
    const resumes = tx.report.actions.some((/** @type {any} */ a) => a.action === "resume");
    ask({
        title: t("act.title", { act: t("act.correct"), subject: isQuery ? nameCall(tx, call) : nameBranch(tx, branch) }),
        verb: t(resumes ? "act.correct.resume" : "act.correct"),
        body: [
            b.lastError && h("div", { class: "text bad" }, b.lastError),
            field(
                "URL",
                h("input", { name: "url", value: url, class: "mono", spellcheck: "false", inputmode: "url" }),
            ),
            !isQuery &&
                field(
                    t("payload"),
                    h("textarea", { name: "payload", rows: 7, value: payload, spellcheck: "false" }),
                    t("act.correct.what"),
                ),
            shown.node,
            record(),
        ],
        act: async ({ by, reason, url: newUrl, payload: text = "" }) => {
            session.name = by;
            const changed = text.trim() !== payload.trim();
            if (changed) JSON.parse(text); /* a sentence about what is wrong with it */
            if (!changed && newUrl === url) throw new Error(t("act.correct.same"));
            const path = `/transaction/${encodeURIComponent(tx.xid)}`;
            await shown.confirm((state) =>
                send(
                    "POST",
                    `${path}/correct`,
                    { by, reason, branch, url: newUrl === url ? undefined : newUrl, state },
                    changed ? { payload: text } : {},
                ),
            );
            if (resumes) await send("POST", `${path}/resume`, { by, reason }).finally(done);
            return t("act.done", { act: t("act.correct") });
        },
    });
}

/**
 * A button for each action on one pending call.
 * @param {any} tx with its `report` and its `waits`
 * @param {any} call
 * @param {() => void} done
 */
export const drawCallButtons = (tx, call, done) =>
    call.actions.map((/** @type {string} */ action) =>
        h(
            "button",
            {
                class: `small-act ${action === "correct" && call.failure ? "main-act" : ""}`,
                "data-key": action,
                onclick: () => (action === "correct" ? correct(tx, call, done) : confirmAction(tx, action, call, done)),
                ...permit("operator"),
            },
            t(action === "skip" && isOfWhole(call) ? "act.skip.query" : `act.${action}`),
        ),
    );

/**
 * @param {any} tx with its `report` and its `waits`
 * @param {any} preview
 * @param {() => void} done
 * @param {true} [unasked]
 */
function drawButton(tx, { action, hasEffect }, done, unasked) {
    const isLikely = action === "retry" && hasEffect && (tx.status === "SUSPENDED" || tx.failures > 0);
    const name = nameAction({ ...tx, ...tx.report }, action, unasked);
    return h(
        "button",
        {
            class: isLikely ? "main-act" : action === "force" || unasked ? "danger" : "",
            "data-key": unasked ? "back-unasked" : action,
            title: t(`${name}.what`),
            onclick: () => confirmAction(tx, action, null, done, unasked),
            ...permit("operator"),
        },
        t(name),
    );
}

/**
 * A button for each action on the whole transaction.  One that waits for its caller's response can also be
 * rolled back without it.
 * @param {any} tx with its `report` and its `waits`
 * @param {() => void} done
 */
export const drawButtons = (tx, done) =>
    (tx.report?.actions ?? []).flatMap((/** @type {any} */ preview) => {
        const button = drawButton(tx, preview, done);
        const awaitsCaller = tx.report.decidedBy === "CALLER" && tx.status === "PREPARING";
        return preview.action === "back" && awaitsCaller ? [button, drawButton(tx, preview, done, true)] : [button];
    });
