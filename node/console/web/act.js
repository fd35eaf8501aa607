/* What operators do to transactions: each act says what it touches, and wants a reason. */
import { Refusal, get, send, session } from "./api.js";
import { fill, h } from "./dom.js";
import { ask, badge, choice, field, gently, loading, pretty, sentence, isSealed, middle } from "./parts.js";
import { fully, number, t } from "./text.js";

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
const DECISIONS = ["commit", "rollback", "continue", "reviewed"];

/**
 * From which status an act is allowed, as docs/how-to/stuck-transactions.md says.
 * @type {Record<string, (tx: any) => boolean>}
 */
const from = {
    retry: (tx) => !ENDED.has(tx.status) && tx.status !== "PREPARING",
    resume: (tx) => tx.status === "SUSPENDED",
    pause: (tx) => !ENDED.has(tx.status) && tx.status !== "SUSPENDED" && tx.status !== "PREPARING",
    back: (tx) => tx.mode !== "WORKFLOW" && tx.status !== "STOPPED" && UNDECIDED.has(tx.stands),
    force: (tx) => !ENDED.has(tx.status),
};
/** @param {string} act or a decision @param {any} tx */
function allows(act, tx) {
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
                              h("b", null, b.branch),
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
    ask({
        title: t(`act.${act}.title`, { xid: tx.businessKey || tx.xid }),
        body: [
            h("p", null, t(`act.${act}.what`)),
            act !== "force" && act !== "pause" && calls(tx, touched),
            record(),
        ],
        verb: t(`act.${act}`),
        danger: act === "force" || act === "back",
        act: async (fields) => {
            session.name = fields.by;
            await send("POST", `/transaction/${encodeURIComponent(tx.xid)}/${act}`, fields);
            done();
            return t("act.done", { act: t(`act.${act}`) });
        },
    });
}

/** @param {any} tx @param {any} b @param {() => void} done */
export function skip(tx, b, done) {
    ask({
        title: t("act.skip.title", { branch: b.branch }),
        verb: t("act.skip"),
        danger: true,
        body: [h("p", null, t("act.skip.what")), calls(tx, [b]), record()],
        act: async (fields) => {
            session.name = fields.by;
            await send("POST", `/transaction/${encodeURIComponent(tx.xid)}/skip`, {
                ...fields,
                branch: b.branch,
            });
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
        title: t("act.correct.title", { branch: b.branch }),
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

/** @param {string} name @param {string} value */
const formatFilter = (name, value) =>
    name.endsWith("Us") && Number(value) < 2 ** 53 ? fully(Number(value)) : value;

/**
 * The same act for all that a filter finds, page by page.
 * @param {Record<string, string>} filter of a listing, at least one
 * @param {() => void} done
 */
export function many(filter, done) {
    const preview = h("div", { class: "stack", "aria-live": "polite" }, loading());
    const progress = h("p", { class: "soft", "aria-live": "polite" });
    const what = h("p");
    const acts = !filter.outcome
        ? ["retry", "resume", "pause", "back", "force"]
        : filter.outcome === "IN_DOUBT"
          ? ["continue", "commit", "rollback", "force"]
          : ["reviewed"];
    const select = choice(
        "act",
        acts.map((a) => [a, t(`act.${a}`)]),
        acts[0],
        { onchange: () => draw() },
    );
    /** @type {any[]} */
    let found = [];
    let more = false;
    const draw = () => {
        const act = select.value,
            fit = found.filter((tx) => allows(act, tx));
        fill(what, [t(`act.${act}.what`)]);
        fill(preview, [
            h("h3", null, t(more ? "many.more" : "many.count", { n: number(fit.length) })),
            fit.length > 0 &&
                h(
                    "ul",
                    { class: "note" },
                    fit
                        .slice(0, 6)
                        .map((tx) =>
                            h(
                                "li",
                                { class: "row" },
                                badge(tx.status),
                                h("span", { class: "cut grow" }, middle(tx.businessKey || tx.xid)),
                            ),
                        ),
                    fit.length > 6 && h("li", { class: "soft" }, t("more", { n: number(fit.length - 6) })),
                ),
        ]);
    };
    get("/transactions", { ...filter, limit: 1000, archive: "false" }).then(
        (page) => {
            found = page.transactions;
            more = page.next !== null;
            draw();
        },
        (error) => fill(preview, [h("div", { class: "note bad" }, sentence(error))]),
    );
    const show = gently(100, () => {});
    ask({
        title: t("many.title"),
        verb: t("many.go"),
        danger: true,
        body: [
            h(
                "ul",
                { class: "row" },
                Object.entries(filter).map(([k, v]) =>
                    h("li", { class: "badge bare" }, `${t(`filter.${k}`)}: ${formatFilter(k, v)}`),
                ),
            ),
            field(t("many.act"), select),
            what,
            preview,
            record(),
            progress,
        ],
        act: async ({ act, by, reason }) => {
            session.name = by;
            let acted = 0,
                refused = 0;
            const { order: _, ...which } = filter;
            /** @type {string | null} */
            let after = "";
            while (after !== null) {
                /** @type {Record<string, any>} */
                const values = { ...which, by, reason, limit: 200, after };
                for (const name of ["fromUs", "toUs", "olderThanMs", "nextAfterMs"])
                    if (values[name] !== undefined) values[name] = Number(values[name]);
                if (values.failing !== undefined) values.failing = values.failing === "true";
                if (DECISIONS.includes(act)) values.decision = act;
                /** @type {any} */
                const page = await send("POST", `/transactions/${values.decision ? "settle" : act}`, values);
                acted += page.acted;
                refused += page.refused;
                after = page.next;
                fill(progress, [t("many.progress", { acted: number(acted), refused: number(refused) })]);
                show();
            }
            done();
            if (acted === 0) throw new Refusal(409, "NOTHING", t("many.none"));
            return t("many.done", { acted: number(acted), refused: number(refused) });
        },
    });
}
