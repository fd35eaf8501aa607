/* What operators do to transactions: each act says what it touches, and wants a reason. */
import { send, session } from "./api.js";
import { h } from "./dom.js";
import { Override } from "./override.js";
import { ask, field, nameBranch, pretty, isSealed } from "./parts.js";
import { t } from "./text.js";

const ENDED = new Set(["COMMITTED", "ROLLED_BACK", "STOPPED"]);
const UNDECIDED = new Set(["ACTIVE", "RUNNING"]);

/**
 * The decisions that settle a transaction's outcome.
 * @param {any} tx
 * @returns {string[]}
 */
export function decisionsOf(tx) {
    if (tx.outcome !== "IN_DOUBT") return tx.outcome ? ["reviewed"] : [];
    return tx.mode === "WORKFLOW" ? ["continue"] : ["commit", "rollback", "continue"];
}
export const DECISIONS = ["commit", "rollback", "continue", "reviewed"];

/**
 * From which status an act is allowed, as docs/how-to/stuck-transactions.md says.
 * @type {Record<string, (tx: any) => boolean>}
 */
const from = {
    retry: (tx) => !ENDED.has(tx.status) && (tx.status !== "PREPARING" || Boolean(tx.queryUrl)),
    resume: (tx) => tx.status === "SUSPENDED",
    pause: (tx) => !ENDED.has(tx.status) && tx.status !== "SUSPENDED" && tx.status !== "PREPARING",
    back: (tx) => tx.mode !== "WORKFLOW" && tx.status !== "STOPPED" && UNDECIDED.has(tx.stands),
    force: (tx) => !ENDED.has(tx.status),
};
/** @param {string} act or a decision @param {any} tx */
export function allows(act, tx) {
    if (DECISIONS.includes(act)) return decisionsOf(tx).includes(act);
    return from[act](tx) && (tx.outcome !== "IN_DOUBT" || act === "force");
}
export const isEnded = (/** @type {string} */ status) => ENDED.has(status);

const DONE = new Set(["CONFIRMED", "CANCELLED", "COMPENSATED", "TRIED", "EXECUTED", "RECORDED"]);
/**
 * Is a call of this branch still to succeed?
 * @param {any} b
 */
export const isOpen = (b) => !DONE.has(b.status);

/**
 * Has the call that the transaction waits for failed?  In a rollback, the errors of actions are history.
 * @param {any} tx
 * @param {any} b
 */
export const isFailing = (tx, b) =>
    !isEnded(tx.status) &&
    isOpen(b) &&
    b.lastError !== "" &&
    b.attempts > 0 &&
    (tx.stands !== "ROLLING_BACK" || /^(CANCELLING|COMPENSATING)$/.test(b.status));

/**
 * The URL that is called now, or next.
 * @param {any} tx
 * @param {any} b
 */
export function urlOf(tx, b) {
    const back = tx.stands === "ROLLING_BACK" || /CANCEL|COMPENSAT/.test(b.status);
    if (b.actionUrl !== undefined) return back ? b.compensateUrl : b.actionUrl;
    if (tx.stands === "RUNNING" && b.tryUrl) return b.tryUrl;
    return (back ? b.cancelUrl : b.confirmUrl) || b.resource || "";
}

/** Who and why, for the record. */
export function record() {
    return [
        field(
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

/**
 * What the next calls are.
 * @param {any} tx
 * @param {any[]} branches
 */
const calls = (tx, branches) =>
    h(
        "div",
        { class: "stack" },
        h("h3", null, t("act.touches")),
        branches.length === 0
            ? h("p", { class: "soft" }, t("act.touches.none"))
            : h(
                  "ul",
                  { class: "note" },
                  branches
                      .slice(0, 8)
                      .map((b) =>
                          h(
                              "li",
                              { class: "wrap" },
                              h("b", null, nameBranch(tx, b.branch)),
                              " ",
                              h("span", { class: "soft small mono" }, urlOf(tx, b)),
                          ),
                      ),
                  branches.length > 8 && h("li", { class: "soft" }, t("more", { n: branches.length - 8 })),
              ),
    );

/** @param {string} act @param {any} tx @param {() => void} done */
function one(act, tx, done) {
    const touched =
        act === "force" || act === "pause"
            ? []
            : (tx.branches ?? []).filter((/** @type {any} */ b) =>
                  act === "back" ? b.status !== "REGISTERED" : isOpen(b),
              );
    const override = new Override();
    ask({
        title: t(`act.${act}.title`, { xid: tx.businessKey || tx.xid }),
        body: [
            h("p", null, t(`act.${act}.what`)),
            act !== "force" && act !== "pause" && calls(tx, touched),
            record(),
            override.node,
        ],
        verb: t(`act.${act}`),
        danger: act === "force" || act === "back",
        act: async (fields) => {
            session.name = fields.by;
            await override.send(tx.xid, act, fields);
            done();
            return t("act.done", { act: t(`act.${act}`) });
        },
    });
}

/** @param {any} tx @param {any} b @param {() => void} done */
export function skip(tx, b, done) {
    const override = new Override();
    ask({
        title: t("act.skip.title", { branch: nameBranch(tx, b.branch) }),
        verb: t("act.skip"),
        danger: true,
        body: [h("p", null, t("act.skip.what")), calls(tx, [b]), record(), override.node],
        act: async (fields) => {
            session.name = fields.by;
            await override.send(tx.xid, "skip", { ...fields, branch: b.branch });
            done();
            return t("act.done", { act: t("act.skip") });
        },
    });
}

/**
 * Another URL or payload for a branch.
 * @param {any} tx
 * @param {any} b
 * @param {() => void} done
 */
export function correct(tx, b, done) {
    const url = urlOf(tx, b),
        payload =
            b.payload === null || b.payload === undefined || isSealed(b.payload) ? "" : pretty(b.payload);
    const goes = tx.status === "SUSPENDED";
    ask({
        title: t("act.correct.title", { branch: nameBranch(tx, b.branch) }),
        verb: t(goes ? "act.correct.resume" : "act.correct"),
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
                { by, reason, branch: b.branch, url: newUrl === url ? undefined : newUrl },
                changed ? { payload: text } : {},
            );
            if (goes) await send("POST", `${path}/resume`, { by, reason });
            done();
            return t("act.done", { act: t("act.correct") });
        },
    });
}

/**
 * Buttons for all that its status allows, the likely one first.
 * @param {any} tx
 * @param {() => void} done
 */
export function buttons(tx, done) {
    const acts = tx.status === "SUSPENDED" ? ["retry", "back", "force"] : ["retry", "pause", "back", "force"];
    return acts
        .filter((act) => allows(act, tx))
        .map((act) =>
            h(
                "button",
                {
                    class:
                        act === "retry" && (tx.status === "SUSPENDED" || tx.failures > 0)
                            ? "main-act"
                            : act === "force"
                              ? "danger"
                              : "",
                    title: t(`act.${act}.what`),
                    onclick: () => one(act, tx, done),
                },
                t(`act.${act}`),
            ),
        );
}
