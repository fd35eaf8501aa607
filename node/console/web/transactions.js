/* All transactions, the newest first, live.  The filter is the address of the page. */
import { get, session } from "./api.js";
import { drawArchiveNote } from "./archive.js";
import { actOnMatching, actOnSelected } from "./bulk.js";
import { fill, h } from "./dom.js";
import { drawExportButton } from "./export.js";
import { Live } from "./live.js";
import { LongList } from "./list.js";
import { mayAll, mayAnywhere } from "./me.js";
import { nameNamespace } from "./namespaces.js";
import { OUTCOMES, drawLegend } from "./outcome.js";
import {
    badge,
    choice,
    drawStatusBadge,
    empty,
    every,
    findKind,
    gently,
    goTo,
    link,
    linkTo,
    loading,
    middle,
    nameMode,
    permit,
    serially,
    trouble,
} from "./parts.js";
import { drawPeriod, readPeriod } from "./period.js";
import { readAllowed } from "./report.js";
import { Search, explainTrouble, identify } from "./search.js";
import { ago, formatIso, fully, number, span, t, usesUtc } from "./text.js";
import { drawWaitLine, readWaits } from "./waits.js";

const PAGE = 200;
const EVENTS_PER_S_MAX = 100;
const CALM_MS = 30000;
const STATUSES = [
    "ACTIVE",
    "RUNNING",
    "PREPARING",
    "COMMITTING",
    "ROLLING_BACK",
    "SUSPENDED",
    "COMMITTED",
    "ROLLED_BACK",
    "STOPPED",
];
const MODES = ["TCC", "XA", "AT", "SAGA", "MESSAGE", "WORKFLOW", "PROCESS", "CALL"];
const NAMES = [
    "attention",
    "scope",
    "prefix",
    "status",
    "outcome",
    "mode",
    "businessType",
    "businessKey",
    "owner",
    "text",
    "errorText",
    "olderThanMs",
    "failing",
    "nextAfterMs",
    "fromUs",
    "toUs",
    "order",
];
const EXPORTED = [
    "xid",
    "status",
    "outcome",
    "mode",
    "businessType",
    "businessKey",
    "owner",
    "createdUs",
    "decidedUs",
    "finishedUs",
    "branchCount",
    "failures",
    "reason",
    "lastError",
];
/**
 * What operators look for first.
 * @type {[string, Record<string, string>][]}
 */
const VIEWS = [
    ["all", {}],
    ["person", { attention: "true" }],
    ["outcome", { outcome: OUTCOMES.join(",") }],
    ["failing", { failing: "true" }],
    ["long", { olderThanMs: "60000" }],
];

/** Filters that have no input of their own. */
const CHIPS = ["attention", "failing", "olderThanMs", "nextAfterMs", "businessKey", "errorText"];

/**
 * The first view whose conditions are all in the filter.
 * @param {Record<string, string>} filter
 */
const findView = (filter) =>
    VIEWS.slice(1).find(([, view]) => Object.entries(view).every(([n, v]) => filter[n] === v))?.[0] ?? "all";

/** @param {string} name @param {string} value */
const nameChip = (name, value) =>
    name === "attention" ? t("view.person") : name === "failing" ? t("view.failing") : `${t(`filter.${name}`)}: ${value}`;

/** @param {string} label @param {boolean} checked @param {(checked: boolean) => void} change */
const drawCheckbox = (label, checked, change) =>
    h(
        "label",
        { class: "tx-select" },
        h("input", {
            type: "checkbox",
            checked,
            "data-controlled": true,
            "aria-label": label,
            onchange: (/** @type {any} */ e) => change(e.target.checked),
        }),
    );

/**
 * A link for each status that some transaction has.  The counts do not tell the kinds of one mode apart.
 * @param {any[]} counts by mode and status
 * @param {Record<string, string>} filter
 */
const drawCounts = (counts, { status: chosen, mode, scope }) =>
    (mode ? [] : STATUSES).map((status) => {
        const rows = counts.filter((c) => c.status === status);
        return (
            rows.length > 0 &&
            h(
                "a",
                {
                    href: link("transactions", { status, scope }),
                    title: t("tx.counts"),
                    "aria-current": status === chosen && "true",
                },
                badge(status),
                h("b", null, number(rows.reduce((sum, c) => sum + c.count, 0))),
            )
        );
    });

/**
 * These rows without the calls whose process is among them.  Each process gets those as its `calls`.
 * @param {any[]} rows
 */
function foldCalls(rows) {
    const processes = new Map(rows.filter((tx) => tx.process).map((tx) => [identify(tx), tx]));
    return rows.filter((tx) => {
        const process = tx.call && processes.get(identify({ ...tx, xid: tx.processXid }));
        if (process) (process.calls ??= []).push(tx);
        return !process;
    });
}

/** @param {any} tx @param {boolean} everywhere the list spans namespaces @param {any[]} waits */
function row(tx, everywhere, waits) {
    const ended = tx.finishedUs > 0;
    const failingCall = !ended && tx.calls?.find((/** @type {any} */ call) => call.failures > 0 && call.finishedUs === 0);
    const trouble = explainTrouble(failingCall || tx);
    return h(
        "a",
        { href: linkTo(tx.xid, tx.namespace), class: "tx" },
        h("span", { class: "tx-state" }, tx.outcome ? badge(tx.outcome) : drawStatusBadge(tx)),
        h(
            "span",
            { class: "tx-name" },
            h("b", { class: "cut" }, middle(tx.businessKey || tx.xid)),
            h(
                "span",
                { class: "cut soft small" },
                [
                    everywhere && nameNamespace(tx.namespace),
                    tx.archived && t("archive.mark"),
                    nameMode(tx),
                    tx.calls && t("process.calls", { n: number(tx.calls.length) }),
                    tx.businessType,
                    tx.businessKey && tx.xid,
                ]
                    .filter(Boolean)
                    .join(" · "),
            ),
        ),
        h("span", { class: "tx-owner cut small", title: tx.owner || false }, tx.owner),
        h(
            "span",
            { class: `tx-why small ${tx.status === "ROLLED_BACK" ? "soft" : ""}`, title: trouble || false },
            !ended && tx.status !== "SUSPENDED" && !failingCall && drawWaitLine(waits),
            trouble,
        ),
        h(
            "span",
            { class: "tx-time soft small" },
            h(
                "time",
                { title: fully(tx.createdUs), class: "nowrap" },
                formatIso(tx.createdUs / 1000).replace("T", " "),
            ),
            h(
                "span",
                null,
                ended ? t("took", { span: span((tx.finishedUs - tx.createdUs) / 1000) }) : ago(tx.createdUs),
            ),
        ),
    );
}

/**
 * Give these rows their present values.  An event tells only the status, so an end counts once its time is known.
 * @param {any[]} rows
 */
async function updateRows(rows) {
    const changing = rows.filter((tx) => tx.finishedUs === 0 || tx.outcome);
    const current = await readAllowed(changing);
    for (const tx of changing) {
        const { actions: _, ...values } = current.get(identify(tx)) ?? {};
        Object.assign(tx, values);
    }
}

/**
 * The rows that the list shows, even if they no longer match, and then those that it has yet to load.
 * @param {Record<string, string>} filter
 * @param {any[]} shown
 * @param {boolean} isComplete there are no others
 */
async function* readExported(filter, shown, isComplete) {
    /** @param {any} row */
    const format = ({ namespace, calls: _, ...tx }) => ({ ...tx, mode: findKind(tx), ...(filter.scope && { namespace }) });
    const rows = shown.flatMap((tx) => [tx, ...(tx.calls ?? [])]),
        keys = new Set(rows.map(identify));
    await updateRows(rows);
    yield rows.map(format);
    if (isComplete) return;
    for await (const page of new Search(filter, 1000).readAll())
        yield page.filter((/** @type {any} */ tx) => !keys.has(identify(tx))).map(format);
}

/** @type {import("./app.js").Opens} */
export function transactions(first) {
    const bar = h("div", { class: "stack" }),
        note = h("div"),
        legend = h("div", { class: "stack" }),
        counts = h("div", { class: "counts" }),
        head = h("div", { class: "tx-row tx-head" }),
        actions = h("div", { class: "row" }),
        foot = h("div"),
        fresh = h("div", { class: "fresh" });
    let closed = false,
        params = first,
        loads = false,
        turn = 0,
        failed = false;
    let search = new Search({}, PAGE),
        complete = false;
    /** @type {Map<string, any>} */
    const known = new Map();
    /** @type {any[]} came while the reader was further down */
    let waiting = [];
    /** @type {Set<any>} rows of `known` */
    const selected = new Set();
    /** @type {Map<string, any[]>} */
    let waits = new Map();

    const filter = () =>
        Object.fromEntries(
            NAMES.filter((n) => params.get(n)).map((n) => [n, /** @type {string} */ (params.get(n))]),
        );
    const list = new LongList({
        height: () => (window.innerWidth < 640 ? 84 : 60),
        row: (tx) =>
            h(
                "div",
                { class: "tx-row" },
                drawCheckbox(t("tx.select", { name: tx.xid }), selected.has(tx), (on) => select([tx], on)),
                row(tx, Boolean(params.get("scope")), waits.get(identify(tx)) ?? []),
            ),
        more: () => more(),
    });

    /** @param {any[]} rows @param {boolean} on */
    function select(rows, on) {
        for (const tx of rows) on ? selected.add(tx) : selected.delete(tx);
        drawSelection();
        list.draw();
    }

    function drawSelection() {
        const now = filter(),
            filtered = Object.keys(now).some((n) => n !== "order" && n !== "scope");
        const done = () => {
            select([...selected], false);
            news();
            refresh();
        };
        const open = () =>
            selected.size > 0 ? actOnSelected([...selected], Boolean(now.scope), done) : actOnMatching(now, done);
        const permission = now.scope && mayAnywhere("operator") ? {} : permit("operator");
        fill(actions, [
            selected.size > 0 &&
                h("span", { class: "soft" }, t("many.selected", { n: number(selected.size) })),
            (selected.size > 0 || filtered) &&
                h("button", { class: "many", onclick: open, ...permission }, t("many")),
        ]);
        fill(head, [
            drawCheckbox(t("tx.select.all"), selected.size > 0, (on) => select(list.items, on)),
            h(
                "div",
                { class: "tx-columns soft small" },
                ["filter.status", "tx.name", "owner", "tx.why"].map((name) => h("span", null, t(name))),
                h("span", null, t("begun"), usesUtc && " (UTC)"),
            ),
        ]);
        head.querySelector("input").indeterminate = selected.size > 0 && selected.size < list.items.length;
    }

    /* Waits, counts and the rows of other namespaces have no events. */
    const refresh = serially(async () => {
        const mine = turn,
            now = filter();
        const counted = !now.scope || mayAll("viewer");
        const [found, , data] = await Promise.all([
            readWaits(list.drawn),
            updateRows(list.drawn).catch(() => null),
            counted ? get("/transactions/counts", { all: Boolean(now.scope) }).catch(() => null) : null,
        ]);
        if (mine !== turn) return;
        waits = found;
        fill(legend, drawLegend(list.items));
        fill(counts, drawCounts(data?.counts ?? [], now));
        list.draw();
    });

    async function more() {
        if (loads || complete || failed) return;
        loads = true;
        const mine = turn;
        try {
            const page = await search.read();
            if (mine !== turn) return;
            complete = !page.more;
            const incomplete = drawArchiveNote(page, begin);
            if (incomplete) fill(note, [incomplete]); /* it stays, although later pages may be whole */
            for (const tx of page.transactions)
                if (!known.has(identify(tx))) {
                    known.set(identify(tx), tx);
                    list.items.push(tx);
                }
            list.items = foldCalls(list.items);
            fill(foot, [
                !complete
                    ? loading()
                    : list.items.length === 0
                      ? empty(
                            t("tx.none"),
                            t(Object.keys(filter()).length ? "tx.none.filter" : "tx.none.yet"),
                        )
                      : h("p", { class: "soft small end" }, t("tx.end", { n: number(list.items.length) })),
            ]);
        } catch (error) {
            if (mine === turn) {
                failed = true;
                fill(foot, [
                    trouble(error, () => {
                        failed = false;
                        fill(foot, [loading()]);
                        more();
                    }),
                ]);
            }
        } finally {
            if (mine === turn) loads = false;
        }
        if (mine !== turn) return;
        fill(legend, drawLegend(list.items));
        list.draw(); /* asks on when a page was short */
        refresh();
    }

    /* What happened meanwhile: known rows change in place, new ones come on top, or wait to be
     * asked for when somebody reads further down. */
    const news = gently(1000, async () => {
        const mine = turn;
        const page = await new Search({ ...filter(), archive: "false" }, 100).read().catch(() => null);
        if (page === null || mine !== turn) return;
        const added = [];
        for (const tx of page.transactions) {
            const old = known.get(identify(tx));
            if (old !== undefined) Object.assign(old, tx);
            else if (params.get("order") !== "oldest") {
                known.set(identify(tx), tx);
                added.push(tx);
            }
        }
        waiting = [...added, ...waiting];
        if (window.scrollY < 40) take();
        drawFresh();
        list.draw();
        refresh();
    });
    function take() {
        list.items = foldCalls([...waiting, ...list.items]);
        waiting = [];
        if (list.items.length > 0 && complete)
            fill(foot, [h("p", { class: "soft small end" }, t("tx.end", { n: number(list.items.length) }))]);
    }
    const drawFresh = () =>
        fill(fresh, [
            waiting.length > 0 &&
                h(
                    "button",
                    {
                        class: "main-act",
                        onclick: () => {
                            take();
                            drawFresh();
                            window.scrollTo(0, 0);
                            list.draw();
                        },
                    },
                    t("tx.new", { n: number(waiting.length) }),
                ),
        ]);

    /* Where thousands of them move in a second, telling each one would cost the node more than a
     * look now and then. */
    let told = 0;
    /** @type {Live | null} */
    let live = null;
    const listen = () =>
        new Live({ kind: "transaction,call,act" }, (e) => {
            const tx = known.get(identify({ namespace: session.namespace, xid: e.xid }));
            if (tx !== undefined && e.event === "transaction") tx.status = e.status;
            told++;
            list.move();
            news();
        });
    live = listen();
    /* Events are those of the selected namespace only. */
    const polls = every(10000, () => params.get("scope") && news());
    const watch = every(2000, () => {
        refresh();
        if (live === null) news();
        if (told > 2 * EVENTS_PER_S_MAX) {
            live?.close();
            live = null;
            setTimeout(() => (live ??= closed ? null : listen()), CALM_MS);
        }
        told = 0;
    });

    /** @param {Record<string, string>} to */
    const go = (to) => goTo("transactions", to);
    /** @param {string} name */
    const set = (name) => (/** @type {any} */ e) =>
        go({
            ...filter(),
            ...(name === "status" || name === "outcome" ? { attention: "" } : {}),
            [name]: e.target.value.trim(),
        });

    function drawBar() {
        const now = filter(),
            any = Object.keys(now).some((n) => n !== "order");
        fill(bar, [
            h(
                "div",
                { class: "tabs" },
                VIEWS.map(([name, view]) =>
                    h(
                        "a",
                        {
                            href: link("transactions", { ...view, scope: now.scope }),
                            "aria-current": name === findView(now) && "true",
                        },
                        t(`view.${name}`),
                    ),
                ),
            ),
            h(
                "div",
                { class: "filters" },
                choice(
                    "scope",
                    [
                        ["", t("filter.scope.own")],
                        ["all", t("filter.scope.all")],
                    ],
                    now.scope ?? "",
                    { onchange: set("scope"), "aria-label": t("ns.name") },
                ),
                h("input", {
                    name: "prefix",
                    value: now.prefix ?? "",
                    placeholder: t("filter.prefix"),
                    "aria-label": t("filter.prefix"),
                    onchange: set("prefix"),
                }),
                choice(
                    "status",
                    [
                        ["", t("filter.status.any")],
                        ...STATUSES.map((s) => /** @type {[string, string]} */ ([s, t(`status.${s}`)])),
                    ],
                    now.status ?? "",
                    { onchange: set("status"), "aria-label": t("filter.status") },
                ),
                choice(
                    "outcome",
                    [
                        ["", t("filter.outcome.any")],
                        [OUTCOMES.join(","), t("view.outcome")],
                        ...OUTCOMES.map((o) => /** @type {[string, string]} */ ([o, t(`status.${o}`)])),
                    ],
                    now.outcome ?? "",
                    { onchange: set("outcome"), "aria-label": t("filter.outcome") },
                ),
                choice(
                    "mode",
                    [
                        ["", t("filter.mode.any")],
                        ...MODES.map((m) => /** @type {[string, string]} */ ([m, m])),
                    ],
                    now.mode ?? "",
                    { onchange: set("mode"), "aria-label": t("filter.mode") },
                ),
                h("input", {
                    value: now.businessType ?? "",
                    placeholder: t("filter.businessType"),
                    "aria-label": t("filter.businessType"),
                    onchange: set("businessType"),
                }),
                h("input", {
                    name: "owner",
                    value: now.owner ?? "",
                    placeholder: t("owner"),
                    "aria-label": t("owner"),
                    onchange: set("owner"),
                }),
                h("input", {
                    name: "text",
                    value: now.text ?? "",
                    placeholder: t("filter.text"),
                    "aria-label": t("filter.text"),
                    onchange: set("text"),
                }),
                choice(
                    "order",
                    [
                        ["", t("order.newest")],
                        ["oldest", t("order.oldest")],
                    ],
                    now.order ?? "",
                    { onchange: set("order"), "aria-label": t("filter.order") },
                ),
                drawPeriod(readPeriod(params), (period) => go({ ...now, ...period })),
                CHIPS.filter((name) => now[name]).map((name) =>
                    h(
                        "button",
                        { class: "chip", onclick: () => go({ ...now, [name]: "" }) },
                        `${nameChip(name, now[name])} ×`,
                    ),
                ),
                any && h("button", { class: "plain", onclick: () => go({}) }, t("filter.clear")),
            ),
        ]);
    }

    function begin() {
        turn++;
        loads = failed = false;
        search = new Search(filter(), PAGE);
        complete = false;
        known.clear();
        selected.clear();
        waiting = [];
        list.items = [];
        drawBar();
        drawSelection();
        drawFresh();
        fill(note, []);
        fill(foot, [loading()]);
        list.draw();
    }

    const node = h(
        "div",
        { class: "stack" },
        h(
            "div",
            { class: "title" },
            h("h1", { class: "grow" }, t("nav.transactions")),
            actions,
            drawExportButton(
                "transactions",
                [...EXPORTED, "namespace"],
                () => readExported(filter(), selected.size > 0 ? [...selected] : list.items, selected.size > 0 || complete),
                () => ({ selected: selected.size, everywhere: Boolean(filter().scope) }),
            ),
        ),
        counts,
        bar,
        note,
        legend,
        fresh,
        h("div", { class: "card" }, head, list.node, foot),
    );
    search = new Search(filter(), PAGE);
    requestAnimationFrame(begin);
    return {
        node,
        update: (to) => {
            params = to;
            window.scrollTo(0, 0);
            begin();
        },
        close: () => {
            turn++;
            live?.close();
            closed = true;
            watch();
            polls();
            list.close();
        },
    };
}
