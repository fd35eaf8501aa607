/* What all pages are made of: badges, states of a card, dialogs, short messages. */
import { ROOT, Refusal, get, query, session } from "./api.js";
import { h, fill } from "./dom.js";
import { may, mayAll, role } from "./me.js";
import { ago, fully, has, number, t, translateSentence, when } from "./text.js";

/**
 * Statuses by how they look; the others are plain.
 * @type {Record<string, string>}
 */
const tones = {
    COMMITTED: "good",
    CONFIRMED: "good",
    TRIED: "good",
    EXECUTED: "good",
    RECORDED: "good",
    SUCCEEDED: "good",
    UP: "good",
    CLOSED: "good",
    RUNNING: "busy",
    COMMITTING: "busy",
    ROLLING_BACK: "busy",
    PREPARING: "busy",
    ACTIVE: "busy",
    TRYING: "busy",
    EXECUTING: "busy",
    CONFIRMING: "busy",
    CANCELLING: "busy",
    COMPENSATING: "busy",
    ACCEPTED: "busy",
    HALF_OPEN: "warn",
    SUSPENDED: "warn",
    INACTIVE: "warn",
    STOPPED: "bad",
    FAILED: "bad",
    FAILING: "bad",
    DOWN: "bad",
    OPEN: "bad",
    IN_DOUBT: "bad",
    HEURISTIC: "bad",
    UNVERIFIED: "warn",
    /* events of a story */
    RAN: "good",
    ACKNOWLEDGED: "good",
    STARTED: "busy",
    WAITING: "busy",
    REFUSED: "bad",
    TIMED_OUT: "bad",
    STAYS: "warn",
    MAY_STAY: "warn",
    UNDO_SKIPPED: "warn",
    UNDO_IMPOSSIBLE: "bad",
    CONFIRM_SKIPPED: "warn",
    /* states of a signal */
    USED: "good",
    UNDOING: "busy",
    FLAGGED: "bad",
};

/**
 * @param {string} status as the API says it
 * @param {string} [name] of its text
 */
export function badge(status, name = `status.${status}`) {
    return h(
        "span",
        { class: `badge ${tones[status] ?? ""}`, title: has(`outcome.${status}`) ? t(`outcome.${status}`) : status },
        h("span", null, has(name) ? t(name) : status),
    );
}

/**
 * An active process waits for no decision of the application: it runs, or it has stalled.
 * @param {any} tx
 */
export const drawStatusBadge = (tx) =>
    !tx.process || tx.status !== "ACTIVE"
        ? badge(tx.status)
        : tx.failures > 0
          ? badge("FAILING", "process.stalled")
          : badge("ACTIVE", "process.active");

/** @param {number} us */
export const time = (us) => (us > 0 ? h("time", { title: fully(us), class: "nowrap" }, when(us)) : "–");
/** @param {number} us */
export const since = (us) =>
    us > 0 ? h("time", { title: fully(us) }, `${when(us)} · ${ago(us)}`) : "–";

/**
 * The name of a declared step, else that of the branch.
 * @param {any} tx
 * @param {string} branch
 */
export const nameBranch = (tx, branch) =>
    tx.process ? t("process.undo") : tx.branches?.find((/** @type {any} */ b) => b.branch === branch)?.step || branch;

/**
 * As the filter `kind` has it: a transaction of declared saga steps is stored as TCC, and a process as WORKFLOW.
 * @param {any} tx
 */
export const findKind = (tx) => (tx.call ? "CALL" : tx.sagaSteps ? "SAGA" : tx.process ? "PROCESS" : tx.mode);

/** @param {any} tx */
export const nameMode = (tx) =>
    tx.call ? t("mode.call") : tx.sagaSteps ? t("mode.steps") : tx.process ? t("mode.process") : tx.mode;

/**
 * Does the manual call its parts steps, and not branches?
 * @param {any} tx
 */
export const hasSteps = (tx) =>
    ["SAGA", "MESSAGE", "WORKFLOW"].includes(tx.mode) || tx.branches?.some((/** @type {any} */ b) => b.step);

/**
 * The note below a list that shows only its first rows.
 * @param {unknown} isCut
 * @param {number} n rows that are shown
 */
export const drawCutNote = (isCut, n) =>
    Boolean(isCut) && h("p", { class: "soft small end first-rows" }, t("first.rows", { n: number(n) }));

/**
 * Properties that disable a button, and say why, if the user lacks this role.
 * @param {string} needs
 * @param {boolean} [everywhere] the role is needed for all namespaces
 */
export const permit = (needs, everywhere = false) =>
    (everywhere ? mayAll(needs) : may(needs))
        ? {}
        : { disabled: true, title: t(everywhere ? "me.needs.all" : "me.needs", { needs: t(`role.${needs}`) }) };

/**
 * A name that is cut in its middle where room is short: made ids differ at their ends.
 * @param {string} name
 */
export const middle = (name) =>
    name.length < 20
        ? h("span", { class: "cut" }, name)
        : h(
              "span",
              { class: "middle", title: name },
              h("span", { class: "cut" }, name.slice(0, -8)),
              h("span", null, name.slice(-8)),
          );

/**
 * Secrets that this node may not or cannot open for whoever is logged in.
 * @param {any} value
 */
export const isSealed = (value) => value?.sealedWithKey !== undefined && Object.keys(value).length === 1;

/**
 * The address of a page.  It always names its namespace, also the default one, so it means the same in every tab.
 * @param {string} page
 * @param {Record<string, any>} [filter]
 */
export function link(page, filter = {}, namespace = session.namespace) {
    const search = query(filter);
    return `#/${page}${search}${search ? "&" : "?"}${new URLSearchParams({ namespace })}`;
}

/** @param {string} xid */
export const linkTo = (xid, namespace = session.namespace) =>
    link(`transaction/${encodeURIComponent(xid)}`, {}, namespace);

/** @param {string} page @param {Record<string, any>} filter */
export const goTo = (page, filter) => void (location.hash = link(page, filter));

/** Below a proxy's prefix, the nodes' own addresses are of no use to the browser. */
export const isDirect = ROOT === location.origin;

/**
 * @param {import("./dom.js").Child} title
 * @param {import("./dom.js").Child} body
 * @param {import("./dom.js").Child} [end] at the right of the title
 */
export const card = (title, body, end) =>
    h("section", { class: "card" }, h("header", null, h("h2", null, title), end), body);

/** @param {string} title @param {import("./dom.js").Child} [text] @param {...import("./dom.js").Child} more */
export const empty = (title, text, ...more) =>
    h("div", { class: "empty" }, h("b", null, title), text && h("p", null, text), more);

export const loading = () =>
    h("div", { class: "loading", role: "status", "aria-label": t("loading") }, h("i"), h("i"), h("i"));

/**
 * One sentence about what went wrong.
 * @param {unknown} error
 */
export function sentence(error) {
    if (!(error instanceof Refusal)) return error instanceof Error ? error.message : String(error);
    if (error.status === 0) return t("error.unreachable");
    if (error.status === 401) return t("error.login");
    const name = `error.${error.code}`;
    const message = translateSentence(error.message);
    return has(name) ? `${t(name)} ${message}` : message;
}

/** @param {unknown} error @param {() => void} [again] */
export function trouble(error, again) {
    const refused = error instanceof Refusal && (error.status === 403 || error.status === 401);
    return h(
        "div",
        { class: "empty", role: "alert" },
        h("b", null, t(refused ? "state.refused" : "state.error")),
        h("p", null, sentence(error)),
        again && h("button", { onclick: again }, t("again")),
    );
}

/** @param {unknown} error why what is shown could not be loaded again */
export const staleNote = (error) =>
    h("div", { class: "note warn outdated", role: "alert" }, t("state.stale"), " ", sentence(error));

/**
 * `task` without overlapping runs: calls during a run cause one more run after it.  A poll that is faster
 * than the responses therefore still sees each result and error.
 * @param {() => Promise<void>} task
 */
export function serially(task) {
    let running = false,
        wanted = false;
    return async () => {
        wanted = true;
        if (running) return;
        running = true;
        try {
            while (wanted) {
                wanted = false;
                await task();
            }
        } finally {
            running = false;
        }
    };
}

/**
 * Show in `el` what `load` brings, and its states until then.  Returns the function that does it
 * again; if that fails, the old data stays, marked as out of date.
 * @template T
 * @param {Element} el
 * @param {() => Promise<T>} load
 * @param {(data: T) => import("./dom.js").Child} show
 */
export function shows(el, load, show) {
    /** @type {{data: T} | null} */
    let last = null;
    const retry = () => {
        fill(el, [loading()]);
        run();
    };
    /** @type {() => Promise<void>} */
    const run = serially(async () => {
        try {
            last = { data: await load() };
            fill(el, [show(last.data)]);
        } catch (error) {
            fill(el, last === null ? [trouble(error, retry)] : [staleNote(error), show(last.data)]);
        }
    });
    retry();
    return run;
}

/**
 * Call `act` every `ms` while the page is looked at.  Returns what ends it.
 * @param {number} ms
 * @param {() => void} act
 */
export function every(ms, act) {
    const timer = setInterval(() => document.hidden || act(), ms);
    return () => clearInterval(timer);
}

/**
 * At most one call of `act` in `ms`, and one after the last wish.
 * @param {number} ms
 * @param {() => void} act
 */
export function gently(ms, act) {
    let timer = 0,
        last = 0;
    return () => {
        if (timer !== 0) return;
        timer = window.setTimeout(
            () => {
                timer = 0;
                last = Date.now();
                act();
            },
            Math.max(0, last + ms - Date.now()),
        );
    };
}

const toasts = h("div", { class: "toasts", role: "status", "aria-live": "polite" });
/** @param {string} text @param {boolean} [bad] */
export function say(text, bad = false) {
    if (!toasts.isConnected) document.body.append(toasts);
    const toast = h("div", { class: bad ? "toast bad" : "toast" }, text);
    toasts.append(toast);
    setTimeout(() => toast.remove(), bad ? 9000 : 5000);
}

/**
 * A question.  `act` gets the form's fields; what it throws is shown, and the dialog stays.  `blocked`: it can
 * only be cancelled.  `everywhere`: it is about all namespaces, and not the selected one.
 * @param {{title: string, body: import("./dom.js").Child, verb: string, danger?: boolean, needs?: string,
 *   blocked?: boolean, everywhere?: boolean,
 *   act: (fields: Record<string, string>, form: HTMLFormElement) => Promise<string | void>}} q
 */
export function ask(q) {
    const needs = q.needs ?? "operator",
        allowed = may(needs);
    const answer = h("div", { "aria-live": "assertive" });
    const go = h(
        "button",
        { class: q.danger ? "main-act danger" : "main-act", type: "submit", disabled: !allowed || q.blocked },
        q.verb,
    );
    const form = h(
        "form",
        {
            method: "dialog",
            onsubmit: async (/** @type {SubmitEvent} */ event) => {
                event.preventDefault();
                go.disabled = true;
                fill(answer, []);
                try {
                    const fields = /** @type {Record<string, string>} */ (
                        Object.fromEntries(new FormData(form))
                    );
                    const said = await q.act(fields, form);
                    dialog.close();
                    if (said) say(said);
                } catch (error) {
                    fill(answer, [h("div", { class: "note bad" }, sentence(error))]);
                    answer.scrollIntoView({ block: "nearest" });
                }
                go.disabled = false;
            },
        },
        h(
            "header",
            null,
            h("h2", { class: "wrap" }, q.title),
            h(
                "span",
                { class: "badge bare namespace", title: t("ns.name") },
                h("span", { class: "cut" }, q.everywhere ? t("filter.scope.all") : session.namespace || t("namespace")),
            ),
        ),
        h(
            "div",
            { class: "body" },
            !allowed &&
                h(
                    "div",
                    { class: "note warn" },
                    t("me.lacks", { role: t(`role.${role() || "none"}`), needs: t(`role.${needs}`) }),
                ),
            q.body,
            answer,
        ),
        h("footer", null, h("button", { type: "button", onclick: () => dialog.close() }, t("cancel")), go),
    );
    const dialog = h("dialog", { "aria-label": q.title }, form);
    dialog.addEventListener("close", () => dialog.remove());
    document.body.append(dialog);
    dialog.showModal();
    return dialog;
}

/** A dialog is about the page that has opened it. */
export const closeDialogs = () => document.querySelectorAll("dialog").forEach((dialog) => dialog.close());

/**
 * For a dialog that creates something by a request that would also replace it.  `check` throws while the
 * name is taken and the user has not agreed to replace what has it; `node` holds that question.
 */
export function guardReplacement() {
    const node = h("div", { hidden: true });
    /** @param {string} name @param {string} path where a GET finds it */
    const check = async (name, path) => {
        if (node.querySelector("input:checked")?.dataset.name === name) return;
        try {
            await get(path);
        } catch (error) {
            if (error instanceof Refusal && error.status === 404) return;
            throw error;
        }
        const box = h("input", { type: "checkbox", "data-name": name });
        node.replaceChildren(h("label", { class: "check replace wrap" }, box, t("replace", { name })));
        node.hidden = false;
        throw new Error(t("replace.exists", { name }));
    };
    return { node, check };
}

/** @param {string} label @param {import("./dom.js").Child} control @param {string} [hint] */
export const field = (label, control, hint) =>
    h("label", { class: "field" }, h("span", null, label), control, hint && h("small", null, hint));

/**
 * @param {string} name
 * @param {[string, string][]} options value and text
 * @param {string} value
 * @param {Record<string, any>} [more]
 */
export const choice = (name, options, value, more = {}) =>
    h(
        "select",
        { name, value, ...more },
        options.map(([v, text]) => h("option", { value: v }, text)),
    );

/** @param {string} text */
export const copier = (text) =>
    h(
        "button",
        {
            class: "plain small-act",
            type: "button",
            title: t("copy"),
            onclick: async () => {
                try {
                    await navigator.clipboard.writeText(text); /* which is undefined without HTTPS */
                    say(t("copied"));
                } catch {
                    say(t("copy.no"), true);
                }
            },
        },
        t("copy"),
    );

/**
 * JSON for people, with its numbers as they were written.
 * @param {any} value
 */
export const pretty = (value) => JSON.stringify(value, null, 2);

/**
 * A value under its title; false if there is none.
 * @param {string} title
 * @param {any} value
 */
export const drawValue = (title, value, look = "result") =>
    value !== null &&
    value !== undefined &&
    h(
        "div",
        { class: look },
        h("h3", null, title),
        h("pre", { class: "text" }, isSealed(value) ? t("sealed") : pretty(value)),
    );

/**
 * Among facts, it gets a line of its own.
 * @param {string | undefined} url
 */
export const drawUrl = (url) => url && h("span", { class: "mono small wrap url" }, url);

/** @param {[string, import("./dom.js").Child][]} list */
export const facts = (list) =>
    h(
        "dl",
        { class: "facts" },
        list
            .filter(([, v]) => v !== "" && v !== null && v !== undefined && v !== false)
            .map(([k, v]) => h("div", null, h("dt", null, k), h("dd", null, v))),
    );

/** @param {string} value @param {string} label @param {string} [href] @param {string} [tone] */
export const figure = (value, label, href, tone = "") =>
    h(
        href ? "a" : "div",
        { class: "card figure", href },
        h("b", { class: tone }, value),
        h("span", null, label),
    );

/**
 * A table that becomes cards on a phone.
 * @param {string[]} heads
 * @param {import("./dom.js").Child[][]} rows
 * @param {string[]} [classes] of the columns
 */
export const table = (heads, rows, classes = []) =>
    h(
        "div",
        { class: "scroll" },
        h(
            "table",
            { class: "table folds" },
            h(
                "thead",
                null,
                h(
                    "tr",
                    null,
                    heads.map((text, i) => h("th", { class: classes[i] ?? false, scope: "col" }, text)),
                ),
            ),
            h(
                "tbody",
                null,
                rows.map((row) =>
                    h(
                        "tr",
                        null,
                        row.map((cell, i) =>
                            h("td", { "data-label": heads[i] || false, class: classes[i] ?? false }, cell),
                        ),
                    ),
                ),
            ),
        ),
    );
