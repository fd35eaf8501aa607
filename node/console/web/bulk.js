/* One action for many transactions.  It is sent with the rows of its preview, and affects no others. */
import { DECISIONS, allows, decisionsOf, record } from "./act.js";
import { Refusal, send, session } from "./api.js";
import { fill, h } from "./dom.js";
import { nameNamespace } from "./namespaces.js";
import { Override, findEvidence } from "./override.js";
import { ask, badge, choice, field, loading, middle, sentence } from "./parts.js";
import { Search } from "./search.js";
import { fully, number, t } from "./text.js";

const ROWS_MAX = 10000;
const LISTED_MAX = 1000;
const CHUNK = 200;
const UNFINISHED = "ACTIVE,RUNNING,PREPARING,COMMITTING,ROLLING_BACK,SUSPENDED";

/** @typedef {{rows: any[], more: boolean}} Preview `more`: further rows match, and are not affected */

/** @param {string} name @param {string} value */
const formatFilter = (name, value) =>
    name.endsWith("Us") && Number(value) < 2 ** 53 ? fully(Number(value)) : value;

/**
 * @param {Record<string, string>} filter
 * @returns {Promise<Preview>}
 */
async function readPreview(filter) {
    const status = filter.status || (filter.outcome || filter.attention ? "" : UNFINISHED);
    const rows = [];
    for await (const page of new Search({ ...filter, status, archive: "false" }, 1000).readAll()) {
        rows.push(...page);
        if (rows.length > ROWS_MAX) break;
    }
    return { rows: rows.slice(0, ROWS_MAX), more: rows.length > ROWS_MAX };
}

/** @param {any[]} rows */
function listActs(rows) {
    const decisions = ["continue", "commit", "rollback", "reviewed"].filter((d) =>
        rows.some((tx) => decisionsOf(tx).includes(d)),
    );
    if (rows.length === 0 || rows.some((tx) => !tx.outcome))
        return ["retry", "resume", "pause", "back", "force", ...decisions];
    return rows.some((tx) => allows("force", tx)) ? [...decisions, "force"] : decisions;
}

/** @param {any[]} rows */
const drawRows = (rows) =>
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
                    tx.namespace !== session.namespace &&
                        h("span", { class: "soft small" }, nameNamespace(tx.namespace)),
                ),
            ),
        rows.length > LISTED_MAX &&
            h("li", { class: "soft" }, t("more", { n: number(rows.length - LISTED_MAX) })),
    );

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
            const only = chunk.map(({ xid, createdUs, status }) => ({ xid, createdUs, status }));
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
 * @param {() => void} done
 */
function openDialog(origin, pending, done) {
    const choices = h("div"),
        preview = h("div", { class: "stack", "aria-live": "polite" }, loading()),
        progress = h("div", { class: "stack", "aria-live": "polite" }),
        override = new Override();
    /** @type {Preview | null} */
    let shown = null;
    /** @param {string} act */
    const listAffected = (act) => (shown?.rows ?? []).filter((tx) => allows(act, tx));
    /** @param {string} act */
    const draw = (act) => {
        const rows = listAffected(act);
        override.offer([]);
        fill(preview, [
            h("p", null, t(`act.${act}.what`)),
            h("h3", null, t("many.count", { n: number(rows.length) })),
            rows.length > 0 && drawRows(rows),
            h(
                "p",
                { class: "soft small" },
                t(shown?.more ? "many.more" : "many.fixed", { n: number(ROWS_MAX) }),
            ),
        ]);
    };
    pending.then(
        (found) => {
            const acts = listActs(found.rows);
            const onchange = (/** @type {any} */ e) => draw(e.target.value);
            shown = found;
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
        shown = { rows: contradicted.map((r) => r.tx), more: false };
        draw(act);
        override.offer(contradicted.map((r) => `${r.tx.xid}: ${r.evidence}`));
        fill(
            progress,
            refusals
                .filter((r) => r.evidence === null)
                .map((r) => h("p", { class: "small wrap" }, `${r.tx.xid}: ${r.error}`)),
        );
        throw new Error(summary);
    };
    ask({
        title: t("many.title"),
        verb: t("many.go"),
        danger: true,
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
    openDialog(h("ul", { class: "row" }, filters), readPreview(filter), done);
}

/**
 * For rows of a list, as they are now.
 * @param {any[]} rows
 * @param {() => void} done
 */
export function actOnSelected(rows, done) {
    const origin = h("p", { class: "soft" }, t("many.selected", { n: number(rows.length) }));
    openDialog(origin, Promise.resolve({ rows: rows.map((tx) => ({ ...tx })), more: false }), done);
}
