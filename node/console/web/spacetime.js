/* Timestamp events as a space-time diagram (Lamport 1978): a line for each node, time to the right, and
 * an arrow where one event is known to have happened before another. */
import { h } from "./dom.js";
import { precisely, t } from "./text.js";

const STEP = 78,
    LANE = 62,
    LEFT = 116,
    TOP = 30;

/** Counters above 2^53 arrive as raw JSON. */
const readCounter = (/** @type {any} */ counter) => BigInt(JSON.stringify(counter));

/**
 * Did `a` certainly happen before `b`?  The rules are those of /timestamp/compare.
 * @param {any} a
 * @param {any} b
 */
function precedes(a, b) {
    const later = a.position < b.position ? b : a;
    if (a === b || !later.synced) return a.position < b.position;
    const [x, y] = [a, b].map((e) => (e.synced ? e.originVectorClock : e.vectorClock));
    if (x && y) {
        const covers = (/** @type {any} */ v, /** @type {any} */ w) =>
            Object.keys(w).every((node) => Object.hasOwn(v, node) && readCounter(v[node]) >= readCounter(w[node]));
        if (!covers(x, y) || !covers(y, x)) return covers(y, x);
    }
    const oneNode = a.synced && b.synced && a.node === b.node;
    return oneNode && a.originLamport > 0 && a.originLamport < b.originLamport;
}

/**
 * The pairs of events that follow each other directly.
 * @param {any[]} events
 * @returns {[any, any][]}
 */
export function arrows(events) {
    const past = new Map(events.map((b) => [b, events.filter((a) => precedes(a, b))]));
    return [...past].flatMap(([b, before]) =>
        before
            .filter((a) => !before.some((between) => past.get(between)?.includes(a)))
            .map((a) => /** @type {[any, any]} */ ([a, b])),
    );
}

/**
 * In the order of the log, but an event that arrived late comes before those that it precedes.
 * @param {any[]} list
 */
function sortByCausality(list) {
    const rest = [...list].sort((a, b) => a.position - b.position);
    return list.map(() => {
        const free = rest.findIndex((b) => !rest.some((a) => precedes(a, b)));
        return rest.splice(Math.max(free, 0), 1)[0];
    });
}

/**
 * @param {any[]} list events
 * @param {string[]} chosen ids
 * @param {(id: string) => void} choose
 */
export function spacetime(list, chosen, choose) {
    const events = sortByCausality(list);
    const nodes = [...new Set(events.map((e) => e.node))].sort();
    const x = new Map(events.map((e, i) => [e, LEFT + 26 + i * STEP]));
    /** @param {any} e */
    const y = (e) => TOP + nodes.indexOf(e.node) * LANE;
    const width = LEFT + events.length * STEP + 10;
    return h(
        "div",
        { class: "scroll" },
        h(
            "svg",
            {
                class: "spacetime",
                width,
                height: TOP + nodes.length * LANE,
                viewBox: `0 0 ${width} ${TOP + nodes.length * LANE}`,
                role: "group",
                "aria-label": t("space"),
            },
            h(
                "defs",
                null,
                h(
                    "marker",
                    {
                        id: "tip",
                        viewBox: "0 0 8 8",
                        refX: 7,
                        refY: 4,
                        markerWidth: 7,
                        markerHeight: 7,
                        orient: "auto",
                    },
                    h("path", { d: "M0 0L8 4L0 8z" }),
                ),
            ),
            nodes.map((name, i) =>
                h(
                    "g",
                    { class: "lane" },
                    h("title", null, name),
                    h(
                        "text",
                        { x: 0, y: TOP + i * LANE + 4 },
                        name.length > 14 ? `${name.slice(0, 13)}…` : name,
                    ),
                    h("line", { x1: LEFT, x2: width, y1: TOP + i * LANE, y2: TOP + i * LANE }),
                ),
            ),
            arrows(events)
                .filter(([a, b]) => a.node !== b.node)
                .map(([a, b]) => {
                    const dx = (x.get(b) ?? 0) - (x.get(a) ?? 0),
                        dy = y(b) - y(a),
                        far = Math.hypot(dx, dy);
                    return h("line", {
                        class: "before",
                        x1: (x.get(a) ?? 0) + (dx / far) * 10,
                        y1: y(a) + (dy / far) * 10,
                        x2: (x.get(b) ?? 0) - (dx / far) * 11,
                        y2: y(b) - (dy / far) * 11,
                        "marker-end": "url(#tip)",
                    });
                }),
            events.map((e) =>
                h(
                    "g",
                    {
                        class: `event ${e.synced ? "synced" : ""} ${chosen.includes(e.eventId) ? "chosen" : ""}`,
                        tabindex: 0,
                        role: "button",
                        "aria-pressed": String(chosen.includes(e.eventId)),
                        "aria-label": `${e.eventId}, ${e.node}`,
                        onclick: () => choose(e.eventId),
                        onkeydown: (/** @type {KeyboardEvent} */ k) =>
                            (k.key === "Enter" || k.key === " ") && (k.preventDefault(), choose(e.eventId)),
                    },
                    h(
                        "title",
                        null,
                        `${e.eventId}\n${e.type ?? ""}\n${precisely(e.timeUs)}\nLamport ${e.lamport}\n`,
                        JSON.stringify((e.synced ? e.originVectorClock : e.vectorClock) ?? undefined) ?? "",
                    ),
                    h("circle", { cx: x.get(e), cy: y(e), r: 8 }),
                    h(
                        "text",
                        { x: x.get(e), y: y(e) + 24 },
                        e.eventId.length > 10 ? `${e.eventId.slice(0, 9)}…` : e.eventId,
                    ),
                ),
            ),
        ),
    );
}
