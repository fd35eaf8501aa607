/* What operators do to one transaction.  Each dialog shows the server's preview of the action, and wants a reason. */
import { send, session } from "./api.js";
import { h } from "./dom.js";
import { who } from "./me.js";
import { Override } from "./override.js";
import { ask, badge, field, isSealed, nameBranch, permit, pretty, say, sentence } from "./parts.js";
import { describeCause, isOfWhole, nameCall, readReport } from "./report.js";
import { t } from "./text.js";
import { drawWaits } from "./waits.js";

/** The API has these as the `decision` of the action `settle`. */
export const DECISIONS = ["commit", "rollback", "continue", "reviewed"];
const HARMLESS = new Set(["retry", "resume", "pause", "reviewed"]);

/**
 * The key of an action's texts.
 * @param {any} tx with its `report`
 * @param {string} action
 * @param {true} [unasked]
 */
function nameAction(tx, action, unasked) {
    if (action !== "back" || tx.report.decidedBy !== "CALLER") return `act.${action}`;
    return unasked ? "act.back.unasked" : "act.back.caller";
}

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
                      required: true,
                      maxlength: 128,
                      value: session.name,
                      autocomplete: "name",
                  }),
              ),
        field(
            t("act.reason"),
            h("input", {
                name: "reason",
                required: true,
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
const drawWarning = (tx, { outcome, warning }) =>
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
    const mayUndo = tx.report.actions.some((/** @type {any} */ a) => a.action === "back");
    return [
        drawCalls(tx, preview),
        drawWarning(tx, preview),
        preview.action === "force" && mayUndo && h("p", null, t("act.force.instead")),
        preview.checksEvidence && h("p", { class: "soft small" }, t("act.evidence")),
    ];
}

/**
 * The server's current preview.  Without one, the user has been told why, and the page is loaded again.
 * @param {any} tx
 * @param {{action: string, branch?: string, override?: true}} only
 * @param {() => void} done
 */
async function readPreview(tx, only, done) {
    try {
        const preview = (await readReport(tx.xid, only)).actions[0];
        if (preview === undefined) throw new Error(t("act.changed"));
        return document.querySelector("dialog") ? null : preview; /* after a double click */
    } catch (error) {
        say(sentence(error), true);
        done();
        return null;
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
    const preview = await readPreview(tx, { action, branch: call?.branch, override: unasked }, done);
    if (preview === null) return;
    const name = call && isOfWhole(call) ? "act.skip.query" : nameAction(tx, action, unasked),
        decision = DECISIONS.includes(action) ? action : undefined;
    const subject = call && !isOfWhole(call) ? nameBranch(tx, call.branch) : tx.businessKey || tx.xid;
    const override = new Override();
    ask({
        title: t("act.title", { act: t(name), subject }),
        body: [
            h("p", null, t(`${name}.what`)),
            drawPreview(tx, preview),
            preview.hasEffect && [record(), override.node],
        ],
        verb: t(name),
        danger: !HARMLESS.has(action),
        blocked: !preview.hasEffect,
        act: async (fields) => {
            session.name = fields.by;
            const request = { ...fields, decision, branch: call?.branch, override: unasked };
            await override.send(tx.xid, decision ? "settle" : action, request);
            done();
            return t("act.done", { act: t(name) });
        },
    });
}

/**
 * Another URL or payload for a branch.
 * @param {any} tx
 * @param {any} call of `pending`
 * @param {() => void} done
 */
async function correct(tx, { branch, url }, done) {
    const preview = await readPreview(tx, { action: "correct", branch }, done);
    if (preview === null) return;
    const b = tx.branches.find((/** @type {any} */ other) => other.branch === branch);
    const payload = b.payload === null || b.payload === undefined || isSealed(b.payload) ? "" : pretty(b.payload);
    const resumes = tx.report.actions.some((/** @type {any} */ a) => a.action === "resume");
    ask({
        title: t("act.title", { act: t("act.correct"), subject: nameBranch(tx, branch) }),
        verb: t(resumes ? "act.correct.resume" : "act.correct"),
        body: [
            b.lastError && h("div", { class: "text bad" }, b.lastError),
            field(
                "URL",
                h("input", { name: "url", value: url, class: "mono", spellcheck: "false", inputmode: "url" }),
            ),
            field(
                t("payload"),
                h("textarea", { name: "payload", rows: 7, value: payload, spellcheck: "false" }),
                t("act.correct.what"),
            ),
            drawWarning(tx, preview),
            record(),
        ],
        act: async ({ by, reason, url: newUrl, payload: text }) => {
            session.name = by;
            const changed = text.trim() !== payload.trim();
            if (changed) JSON.parse(text); /* a sentence about what is wrong with it */
            if (!changed && newUrl === url) throw new Error(t("act.correct.same"));
            const path = `/transaction/${encodeURIComponent(tx.xid)}`;
            await send(
                "POST",
                `${path}/correct`,
                { by, reason, branch, url: newUrl === url ? undefined : newUrl },
                changed ? { payload: text } : {},
            );
            if (resumes) await send("POST", `${path}/resume`, { by, reason });
            done();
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
            t(isOfWhole(call) ? "act.skip.query" : `act.${action}`),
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
    const name = nameAction(tx, action, unasked);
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
