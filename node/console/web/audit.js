/* The record of what operators did, the newest act first. */
import { get } from "./api.js";
import { drawArchiveNote, getAvailable } from "./archive.js";
import { fill, h } from "./dom.js";
import { drawExportButton } from "./export.js";
import { badge, empty, goTo, linkTo, loading, table, time, trouble } from "./parts.js";
import { drawPeriod, readPeriod } from "./period.js";
import { has, t } from "./text.js";

const EXPORTED = ["timeUs", "act", "by", "xid", "branch", "subject", "before", "after", "reason", "hash"];

/** @param {any} a */
const row = (a) => [
    time(a.timeUs),
    h("b", null, has(`event.${a.act}`) ? t(`event.${a.act}`) : a.act),
    a.by || (a.act === "suspend" ? h("span", { class: "soft" }, t("audit.cluster")) : ""),
    h(
        "span",
        { class: "wrap" },
        a.xid ? h("a", { href: linkTo(a.xid) }, a.xid) : a.subject,
        a.branch && ` · ${a.branch}`,
        a.xid && a.subject && ["signal", "fail-call", "discard-signal"].includes(a.act) && ` · ${a.subject}`,
    ),
    a.after && h("span", { class: "row" }, badge(a.before), "→", badge(a.after)),
    a.reason && h("span", { class: "wrap" }, a.reason),
];

/**
 * One page, which may be empty.  The node lists the newest first and has no filter by time.
 * @param {URLSearchParams} params
 * @param {string} after
 * @param {number} limit
 * @param {typeof getAvailable} read
 * @returns {Promise<{acts: any[], next: string | null}>}
 */
async function readPage(params, after, limit, read = getAvailable) {
    const from = Number(params.get("fromUs")),
        to = Number(params.get("toUs")) || Infinity;
    const page = await read("/audit", { xid: params.get("xid"), after, limit });
    return {
        ...page,
        acts: page.acts.filter((/** @type {any} */ a) => a.timeUs >= from && a.timeUs < to),
        next: page.acts.at(-1)?.timeUs < from ? null : page.next,
    };
}

/**
 * An export is whole, or it fails.
 * @param {URLSearchParams} params
 */
async function* readAll(params) {
    for (let after = ""; ; ) {
        const page = await readPage(params, after, 1000, get);
        yield page.acts;
        if (page.next === null) return;
        after = page.next;
    }
}

/** @type {import("./app.js").Opens} */
export function audit(params) {
    const body = h("div", { class: "card" }, loading()),
        bar = h("div", { class: "filters" }),
        note = h("div");
    let turn = 0;
    /** @type {any[]} */
    let acts = [];
    const filter = () => ({ xid: params.get("xid") ?? "", ...readPeriod(params) });
    /** @param {string} after */
    async function load(after) {
        const mine = ++turn;
        try {
            let page = await readPage(params, after, 100);
            while (mine === turn && page.acts.length === 0 && page.next !== null)
                page = await readPage(params, page.next, 1000);
            if (mine !== turn) return;
            const { next } = page;
            fill(note, [drawArchiveNote(page, () => load(""))]);
            acts = after === "" ? page.acts : [...acts, ...page.acts];
            fill(body, [
                acts.length > 0
                    ? table(
                          [
                              t("audit.when"),
                              t("audit.act"),
                              t("audit.by"),
                              t("audit.what"),
                              t("filter.status"),
                              t("act.reason"),
                          ],
                          acts.map(row),
                      )
                    : Object.values(filter()).some(Boolean)
                      ? empty(t("audit.none.filter"))
                      : empty(t("audit.none"), t("audit.none.more")),
                next !== null &&
                    h("div", { class: "end" }, h("button", { onclick: () => load(next) }, t("page.more"))),
            ]);
        } catch (error) {
            if (mine === turn) fill(body, [trouble(error, () => load(""))]);
        }
    }
    /** @param {URLSearchParams} to */
    function update(to) {
        params = to;
        fill(bar, [
            h("input", {
                type: "search",
                value: filter().xid,
                placeholder: "xid",
                "aria-label": "xid",
                onchange: (/** @type {any} */ e) =>
                    goTo("audit", { ...filter(), xid: e.target.value.trim() }),
            }),
            drawPeriod(readPeriod(params), (period) => goTo("audit", { ...filter(), ...period })),
        ]);
        load("");
    }
    update(params);
    return {
        node: h(
            "div",
            { class: "stack" },
            h(
                "div",
                { class: "title" },
                h("h1", { class: "grow" }, t("nav.audit")),
                drawExportButton("audit", EXPORTED, () => readAll(params)),
            ),
            h("p", { class: "lead" }, t("audit.lead")),
            bar,
            note,
            body,
        ),
        update,
        close: () => void turn++,
    };
}
