/* Order without wall clocks: compare stamps, see what happened before what, find conflicts. */
import { get, parse, send } from "./api.js";
import { drawArchiveNote, getAvailable } from "./archive.js";
import { fill, h } from "./dom.js";
import { mayAll } from "./me.js";
import { card, drawCutNote, empty, every, field, goTo, pretty, sentence, shows, table, time } from "./parts.js";
import { drawPeriod, readPeriod } from "./period.js";
import { readVector, spacetime } from "./spacetime.js";
import { number, t } from "./text.js";

const EVENTS_SHOWN = 60;

/** Two vectors side by side: who has seen more of whom? */
function compare() {
    const answer = h("div", { "aria-live": "polite" });
    const a = h("textarea", { name: "a", rows: 3, spellcheck: "false", value: '{"shop": 3, "bank": 1}' });
    const b = h("textarea", { name: "b", rows: 3, spellcheck: "false", value: '{"shop": 2, "bank": 2}' });
    const go = async (/** @type {Event} */ e) => {
        e.preventDefault();
        try {
            const [x, y] = [parse(a.value), parse(b.value)];
            const { order } = await send("POST", "/vector-clock/compare", {}, { a: a.value, b: b.value });
            const members = [...new Set([...Object.keys(x), ...Object.keys(y)])].sort();
            fill(answer, [
                h(
                    "div",
                    { class: `note ${order === "CONCURRENT" ? "warn" : "good"}` },
                    h("b", null, t(`order.${order}`)),
                    h("span", null, t(`order.${order}.why`)),
                ),
                table(
                    [t("clock.member"), "A", "B"],
                    members.map((m) => {
                        const [p, q] = [Number(x[m] ?? 0), Number(y[m] ?? 0)];
                        return [
                            m,
                            h("b", { class: p > q ? "good" : "soft" }, String(x[m] ?? 0)),
                            h("b", { class: q > p ? "good" : "soft" }, String(y[m] ?? 0)),
                        ];
                    }),
                    ["", "num", "num"],
                ),
            ]);
        } catch (error) {
            fill(answer, [h("div", { class: "note bad" }, sentence(error))]);
        }
    };
    return card(
        t("clock.compare"),
        h(
            "form",
            { class: "body stack", onsubmit: go },
            h("div", { class: "pair" }, field(t("clock.a"), a), field(t("clock.b"), b)),
            h("div", null, h("button", { class: "main-act" }, t("clock.compare.go"))),
            answer,
        ),
    );
}

/**
 * The newest events that match.  The node lists the oldest first, so a long listing is bisected by time.
 * @param {{business: string, fromUs: string, toUs: string}} filter
 * @param {number} low no event before this time is among the newest
 * @returns {Promise<any>} the last page read, with those events
 */
async function readNewestEvents(filter, low) {
    let high = Number(filter.toUs) || (Date.now() + 86400e3) * 1000,
        from = low;
    for (let step = 1; ; step++) {
        const page = await getAvailable("/timestamp/events", { ...filter, fromUs: from, limit: 200 });
        const { events, next } = page;
        if (step === 64 || (next === null && (events.length >= EVENTS_SHOWN || from === low)))
            return { ...page, events: events.slice(-EVENTS_SHOWN) };
        if (next === null) high = from;
        else low = events.at(-EVENTS_SHOWN)?.timeUs ?? from;
        from = step === 1 || high <= low ? low : Math.floor((low + high) / 2);
    }
}

/** @param {any[]} events */
const drawChosen = (events) =>
    table(
        [
            t("log.event"),
            t("space.node"),
            t("api.type"),
            t("audit.when"),
            t("clock.lamport"),
            t("space.vector"),
        ],
        events.map((e) => [
            h("b", { class: "wrap" }, e.eventId),
            e.node,
            e.type,
            time(e.timeUs),
            e.synced && !e.originLamport ? "–" : JSON.stringify(e.synced ? e.originLamport : e.lamport),
            h("code", { class: "wrap" }, readVector(e) ? JSON.stringify(readVector(e)) : "–"),
        ]),
    );

/** @param {string[]} ids two */
async function drawComparison([a, b]) {
    try {
        const c = await get("/timestamp/compare", { eventId1: a, eventId2: b });
        const basis = c.basis === "LOG" && !c.certain ? "ARRIVAL" : c.basis;
        return h(
            "div",
            { class: `note ${c.certain ? "good" : "warn"}` },
            h("b", { class: "wrap" }, t(`space.${c.order}`, { a, b })),
            h("span", null, t(c.certain ? "space.certain" : "space.uncertain"), " ", t(`space.by.${basis}`)),
            c.versionVectorRelation === "CONCURRENT" && h("span", null, t("space.conflict")),
        );
    } catch (error) {
        return h("div", { class: "note bad" }, sentence(error));
    }
}

/**
 * The diagram, and how two chosen events lie.
 * @param {URLSearchParams} params
 */
function space(params) {
    const bar = h("div", { class: "body filters" }),
        body = h("div"),
        note = h("div", { class: "body", hidden: true }),
        answer = h("div", { class: "body stack chosen-events", "aria-live": "polite" });
    /** @type {any[]} */
    let chosen = [];
    /** @type {any[]} */
    let events = [];
    let loaded = "";
    const filter = () => ({ business: params.get("business") ?? "", ...readPeriod(params) });
    const draw = () =>
        events.length === 0
            ? empty(t("space.none"), t("space.none.more"))
            : h(
                  "div",
                  { class: "body" },
                  spacetime(
                      events,
                      chosen.map((e) => e.eventId),
                      choose,
                  ),
              );
    /** @param {import("./dom.js").Child} verdict */
    const drawAnswer = (verdict) =>
        fill(answer, [
            chosen.length > 0 && drawChosen(chosen),
            chosen.length < 2 &&
                h("p", { class: "soft" }, t(chosen.length ? "space.second" : "space.choose")),
            verdict,
        ]);
    const choose = async (/** @type {string} */ id) => {
        const others = chosen.filter((e) => e.eventId !== id);
        const mine = (chosen =
            others.length < chosen.length
                ? others
                : [...others.slice(-1), events.find((e) => e.eventId === id)]);
        fill(body, [draw()]);
        drawAnswer(null);
        const verdict = mine.length === 2 && (await drawComparison(mine.map((e) => e.eventId)));
        if (mine === chosen) drawAnswer(verdict);
    };
    /** @type {() => Promise<void>} */
    const load = shows(
        body,
        async () => {
            const now = filter(),
                same = loaded === JSON.stringify(now);
            const page = await readNewestEvents(now, (same && events[0]?.timeUs) || Number(now.fromUs));
            events = page.events;
            loaded = page.archiveError ? "" : JSON.stringify(now);
            const incomplete = drawArchiveNote(page, load);
            note.hidden = !incomplete;
            fill(note, [incomplete]);
        },
        draw,
    );
    const drawBar = () =>
        fill(bar, [
            h("input", {
                type: "search",
                name: "business",
                "aria-label": t("clock.business"),
                placeholder: t("clock.business"),
                value: filter().business,
                onchange: (/** @type {any} */ e) =>
                    goTo("clocks", { ...filter(), business: e.target.value.trim() }),
            }),
            drawPeriod(readPeriod(params), (period) => goTo("clocks", { ...filter(), ...period })),
        ]);
    drawBar();
    drawAnswer(null);
    return {
        node: card(
            t("space"),
            [bar, note, body, answer],
            h("span", { class: "soft small" }, t("space.newest", { n: EVENTS_SHOWN })),
        ),
        load,
        update: (/** @type {URLSearchParams} */ to) => {
            params = to;
            chosen = [];
            drawBar();
            drawAnswer(null);
            load();
        },
    };
}

/** Objects with their siblings: a conflict is two values that nobody has seen together. */
function versions() {
    const body = h("div");
    const load = shows(
        body,
        async () => {
            const { names, next } = await get("/clocks/version", { limit: 30 });
            const list = await Promise.all(
                names.map((/** @type {any} */ n) => get("/version/current", { object: n.name })),
            );
            return { list, next };
        },
        ({ list, next }) =>
            list.length === 0
                ? empty(t("version.none"), t("version.none.more"))
                : h(
                      "ul",
                      null,
                      list
                          .sort((a, b) => Number(b.conflict) - Number(a.conflict))
                          .map((v) =>
                              h(
                                  "li",
                                  { class: "branch", "data-key": v.object },
                                  h(
                                      "div",
                                      { class: "row" },
                                      h("b", { class: "wrap" }, v.object),
                                      h(
                                          "span",
                                          { class: v.conflict ? "badge warn" : "badge good" },
                                          t(v.conflict ? "version.conflict" : "version.fine"),
                                      ),
                                      h("span", { class: "mono small soft wrap" }, JSON.stringify(v.version)),
                                  ),
                                  v.siblings.map((/** @type {any} */ s) =>
                                      h(
                                          "div",
                                          { class: "text" },
                                          pretty(s.value),
                                          h(
                                              "div",
                                              { class: "soft" },
                                              `${JSON.stringify(s.dot)} · `,
                                              time(s.timeUs),
                                          ),
                                      ),
                                  ),
                              ),
                          ),
                      next && h("li", null, drawCutNote(true, list.length)),
                  ),
    );
    return { node: card(t("version"), body), load };
}

/** Lamport clocks and sequences by name. */
function named() {
    const body = h("div");
    const load = shows(
        body,
        async () => {
            const kinds = ["lamport", "vector", "sequence"];
            const pages = await Promise.all(kinds.map((kind) => get(`/clocks/${kind}`, { limit: 50 })));
            const rows = pages.flatMap((page, i) =>
                page.names.map((/** @type {any} */ n) => [
                    n.name,
                    t(`clock.${kinds[i]}`),
                    n.value !== undefined ? number(n.value) : "–",
                ]),
            );
            return { rows, isCut: pages.some((page) => page.next) };
        },
        ({ rows, isCut }) => [
            rows.length === 0
                ? empty(t("clock.none"))
                : table([t("clock.name"), t("clock.kind"), t("clock.value")], rows, ["wrap", "", "num"]),
            drawCutNote(isCut, rows.length),
        ],
    );
    return { node: card(t("clock.named"), body), load };
}

/** @type {import("./app.js").Opens} */
export function clocks(params) {
    /* Events belong to no namespace. */
    const diagram = mayAll("viewer") ? space(params) : null,
        objects = versions(),
        counters = named();
    const stop = every(5000, () => [diagram, objects, counters].forEach((p) => p?.load()));
    return {
        node: h(
            "div",
            { class: "stack" },
            h("h1", null, t("nav.clocks")),
            diagram?.node,
            h(
                "div",
                { class: "two even" },
                h("div", { class: "stack" }, compare(), counters.node),
                objects.node,
            ),
        ),
        update: diagram?.update,
        close: stop,
    };
}
