/* One action for many transactions.  It is sent with the rows of its preview, and affects no others.
 *
 * The preview has the transactions that allow the action and that the user's roles may change, with the
 * warnings of their own dialogs.  It takes ROWS_MAX transactions of a filter, and lists LISTED_MAX. */
import { DECISIONS, UNCONDITIONAL, drawWarning, nameAction, record } from "./act.js";
import { Refusal, send, session } from "./api.js";
import { fill, h } from "./dom.js";
import { may } from "./me.js";
import { nameNamespace } from "./namespaces.js";
import { Override, findEvidence } from "./override.js";
import { ask, badge, choice, field, loading, middle, sentence } from "./parts.js";
import { readAllowed } from "./report.js";
import { Search } from "./search.js";
import { fully, number, t, translateSentence } from "./text.js";

const ROWS_MAX = 10000;
const LISTED_MAX = 1000;
const WARNINGS_MAX = 10;
const CHUNK = 200;
const UNFINISHED = "ACTIVE,RUNNING,PREPARING,COMMITTING,ROLLING_BACK,SUSPENDED";

/** The first that a row allows is preselected, so the irreversible ones come last. */
const OFFERED = ["retry", "resume", "pause", "reviewed", "continue", "commit", "rollback", "back", "force"];

/**
 * `more`: further rows match, and are not affected.  `forbidden`: so many were left out for the user's role.
 * @typedef {{rows: any[], more: boolean, forbidden: number}} Preview
 */

/**
 * @param {any[]} rows
 * @param {boolean} more
 * @returns {Promise<Preview>}
 */
async function makePreview(rows, more) {
    const permitted = rows.filter((tx) => may("operator", tx.namespace));
    return { rows: [...(await readAllowed(permitted, true)).values()], more, forbidden: rows.length - permitted.length };
}

/** @param {string} name @param {string} value */
const formatFilter = (name, value) =>
    name.endsWith("Us") && Number(value) < 2 ** 53 ? fully(Number(value)) : value;

/**
 * @param {Record<string, string>} filter
 * @returns {Promise<Preview>}
 */
async function readPreview(filter) {
    const status = filter.status || (filter.outcome || filter.attention || filter.failing ? "" : UNFINISHED);
    const rows = [];
    for await (const page of new Search({ ...filter, status, archive: "false" }, 1000).readAll()) {
        rows.push(...page);
        if (rows.length > ROWS_MAX) break;
    }
    return makePreview(rows.slice(0, ROWS_MAX), rows.length > ROWS_MAX);
}

/** @param {any[]} rows @param {boolean} everywhere */
const drawRows = (rows, everywhere) =>
    h(
        "ul",
        { class: "note preview" },
        rows
            .slice(0, LISTED_MAX)
            .map((tx) =>
                h(
                    "li",
                    { class: "row" },
                    badge(tx.status),
                    h("span", { class: "cut grow" }, middle(tx.businessKey || tx.xid)),
                    everywhere && h("span", { class: "soft small" }, nameNamespace(tx.namespace)),
                ),
            ),
        rows.length > LISTED_MAX &&
            h("li", { class: "soft" }, t("more", { n: number(rows.length - LISTED_MAX) })),
    );

/**
 * What the dialog of each of these transactions would say: each text once, and how many it is about.
 * @param {string} act
 * @param {any[]} rows
 */
function drawWarnings(act, rows) {
    /** @type {Map<string, {node: Element, n: number}>} */
    const found = new Map();
    /** @param {Element} node */
    const count = (node) => {
        const text = node.textContent ?? "";
        found.set(text, { node, n: (found.get(text)?.n ?? 0) + 1 });
    };
    for (const tx of rows) {
        if (tx.decidedBy && !UNCONDITIONAL.has(act))
            count(
                h(
                    "div",
                    { class: "note warn decider" },
                    h("b", null, t(`decider.${tx.decidedBy}`)),
                    h("span", null, t(`${nameAction(tx, act)}.what`)),
                ),
            );
        const warning = tx.warnings.find((/** @type {any} */ w) => w.action === act);
        if (warning) count(drawWarning(tx, warning));
    }
    const notes = [...found.values()].sort((a, b) => b.n - a.n);
    for (const { node, n } of notes) node.append(h("span", { class: "small" }, t("many.concerns", { n: number(n) })));
    return [
        notes.slice(0, WARNINGS_MAX).map(({ node }) => node),
        notes.length > WARNINGS_MAX && h("p", { class: "warn" }, t("more", { n: number(notes.length - WARNINGS_MAX) })),
    ];
}

/**
 * Send the action.  Yields each response with the rows that it is about.
 * @param {string} act or a decision
 * @param {any[]} rows
 * @param {Record<string, any>} fields
 */
async function* sendInChunks(act, rows, fields) {
    const decision = DECISIONS.includes(act) ? act : undefined;
    for (const namespace of new Set(rows.map((tx) => tx.namespace))) {
        const own = rows.filter((tx) => tx.namespace === namespace);
        for (let at = 0; at < own.length; at += CHUNK) {
            const chunk = own.slice(at, at + CHUNK);
            const only = chunk.map(({ xid, createdUs, status, state }) => ({
                xid,
                createdUs,
                status,
                state: UNCONDITIONAL.has(act) ? undefined : state,
            }));
            for (let after = ""; after !== null;) {
                const values = { ...fields, decision, only, limit: CHUNK, after };
                const page = await send(
                    "POST",
                    `/transactions/${decision ? "settle" : act}`,
                    values,
                    {},
                    namespace,
                );
                yield { page, chunk };
                after = page.next;
            }
        }
    }
}

/**
 * @param {import("./dom.js").Child} origin says where the rows come from
 * @param {Promise<Preview>} pending
 * @param {boolean} everywhere the list spans namespaces
 * @param {() => void} done
 */
function openDialog(origin, pending, everywhere, done) {
    const choices = h("div"),
        preview = h("div", { class: "stack", "aria-live": "polite" }, loading()),
        progress = h("div", { class: "stack", "aria-live": "polite" }),
        override = new Override();
    /** @type {Preview | null} */
    let shown = null;
    /** @param {string} act */
    const listAffected = (act) => (shown?.rows ?? []).filter((tx) => tx.actions.includes(act));
    /** @param {string} act */
    const draw = (act) => {
        const rows = listAffected(act);
        override.offer([]);
        fill(preview, [
            h("p", null, t(act ? `act.${act}.what` : "many.nothing")),
            h("h3", null, t("many.count", { n: number(rows.length) })),
            rows.length > 0 && drawRows(rows, everywhere),
            drawWarnings(act, rows),
            Boolean(shown?.forbidden) &&
                h("p", { class: "forbidden" }, t("many.forbidden", { n: number(shown?.forbidden ?? 0) })),
            h(
                "p",
                { class: "soft small" },
                t(shown?.more ? "many.more" : "many.fixed", { n: number(ROWS_MAX) }),
            ),
        ]);
    };
    pending.then(
        (found) => {
            const acts = OFFERED.filter((act) => found.rows.some((tx) => tx.actions.includes(act)));
            const onchange = (/** @type {any} */ e) => draw(e.target.value);
            shown = found;
            if (acts.length === 0) return draw("");
            fill(choices, [
                field(
                    t("many.act"),
                    choice(
                        "act",
                        acts.map((a) => [a, t(`act.${a}`)]),
                        acts[0],
                        { onchange },
                    ),
                ),
            ]);
            draw(acts[0]);
        },
        (error) => fill(preview, [h("div", { class: "note bad" }, sentence(error))]),
    );
    /** @param {Record<string, string>} fields */
    const apply = async ({ act, by, reason }) => {
        if (shown === null) throw new Error(t("many.wait"));
        const rows = listAffected(act);
        if (rows.length === 0) throw new Refusal(409, "NOTHING", t("many.none"));
        session.name = by;
        let acted = 0,
            refused = 0;
        /** @type {{tx: any, error: string, evidence: string | null}[]} */
        const refusals = [];
        const count = () => ({ acted: number(acted), refused: number(refused) });
        try {
            for await (const { page, chunk } of sendInChunks(act, rows, {
                by,
                reason,
                override: override.value,
            })) {
                acted += page.acted;
                refused += page.refused;
                for (const { xid, error } of page.refusals ?? [])
                    refusals.push({
                        tx: chunk.find((tx) => tx.xid === xid),
                        error,
                        evidence: findEvidence(error),
                    });
                fill(progress, [h("p", { class: "soft" }, t("many.progress", count()))]);
            }
        } finally {
            done();
        }
        const changed = rows.length - acted - refused;
        const summary =
            t("many.done", count()) + (changed > 0 ? t("many.changed", { n: number(changed) }) : "");
        if (refused === 0 && acted > 0) return summary;
        /* What is left to apply are the refusals whose evidence is shown. */
        const contradicted = refusals.filter((r) => r.evidence !== null);
        shown = { rows: contradicted.map((r) => r.tx), more: false, forbidden: 0 };
        draw(act);
        override.offer(contradicted.map((r) => `${r.tx.xid}: ${r.evidence}`));
        fill(
            progress,
            refusals
                .filter((r) => r.evidence === null)
                .map((r) => h("p", { class: "small wrap" }, `${r.tx.xid}: ${translateSentence(r.error)}`)),
        );
        throw new Error(summary);
    };
    ask({
        title: t("many.title"),
        verb: t("many.go"),
        danger: true,
        needs: "", /* each row has its own namespace */
        everywhere,
        body: [origin, choices, preview, record(), override.node, progress],
        act: apply,
    });
}

/**
 * For what a filter finds now.
 * @param {Record<string, string>} filter
 * @param {() => void} done
 */
export function actOnMatching(filter, done) {
    /** @param {[string, string]} entry */
    const describe = ([name, value]) =>
        name === "attention"
            ? t("view.person")
            : name === "scope"
              ? t("filter.scope.all")
              : `${t(`filter.${name}`)}: ${formatFilter(name, value)}`;
    const filters = Object.entries(filter).map((entry) => h("li", { class: "badge bare" }, describe(entry)));
    openDialog(h("ul", { class: "row" }, filters), readPreview(filter), Boolean(filter.scope), done);
}

/**
 * For rows of a list, as they are now.
 * @param {any[]} rows
 * @param {boolean} everywhere the list spans namespaces
 * @param {() => void} done
 */
export function actOnSelected(rows, everywhere, done) {
    const origin = h("p", { class: "soft" }, t("many.selected", { n: number(rows.length) }));
    openDialog(origin, makePreview(rows, false), everywhere, done);
}
