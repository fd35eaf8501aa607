/* The nodes: who leads, who is behind, and changing who belongs. */
import { record } from "./act.js";
import { send, session } from "./api.js";
import { openArchiveState } from "./archive.js";
import { openCapacity } from "./capacity.js";
import { drawing } from "./drawing.js";
import { fill, h } from "./dom.js";
import { health, refreshHealth, subscribe } from "./health.js";
import {
    ask,
    badge,
    card,
    empty,
    every,
    facts,
    field,
    isDirect,
    link,
    loading,
    permit,
    say,
    sentence,
} from "./parts.js";
import { bytes, number, t, translateSentence } from "./text.js";
import { openWarnings } from "./warnings.js";

/** The others work while the node is down. */
const NEEDS_NODE = new Set(["transfer", "promote"]);

/** @param {any} n @param {string} act @param {() => void} again */
const change = (n, act, again) =>
    ask({
        title: t(`member.${act}.title`, { name: n.name || n.id }),
        verb: t(`member.${act}`),
        danger: act === "remove",
        needs: act === "transfer" ? "operator" : "admin",
        body: [h("p", null, t(`member.${act}.what`)), record()],
        act: async ({ by, reason }) => {
            session.name = by;
            await (act === "transfer"
                ? send("POST", "/cluster/transfer", { id: n.id, by, reason })
                : send("POST", `/cluster/members/${n.id}/${act}`, { by, reason }));
            again();
            return t("act.done", { act: t(`member.${act}`) });
        },
    });

/** @param {() => void} again */
const add = (again) =>
    ask({
        title: t("member.add"),
        verb: t("member.add.go"),
        needs: "admin",
        body: [
            h("p", null, t("member.add.what")),
            h("code", { class: "text" }, "assentd --id 4 --data DIR --join --raft-listen HOST:9081 ..."),
            field(t("member.id"), h("input", { name: "id", type: "number", min: 1, required: true })),
            field(
                t("member.address"),
                h("input", { name: "address", required: true, placeholder: "host:9081", class: "mono" }),
            ),
            record(),
        ],
        act: async ({ id, address, by, reason }) => {
            session.name = by;
            await send("POST", "/cluster/members", { id: Number(id), address, by, reason });
            again();
            return t("act.done", { act: t("member.add") });
        },
    });

/** @param {any} c @param {any} n @param {() => void} again */
function member(c, n, again) {
    const leads = n.id === c.leaderId,
        lag = n.matchIndex > 0 ? Math.max(0, c.commitIndex - n.matchIndex) : 0;
    const known = n.state !== "UNKNOWN";
    const acts =
        leads || !known
            ? []
            : [n.voter && "transfer", n.voter ? "demote" : "promote", "remove"].filter(
                  (a) => typeof a === "string",
              );
    return h(
        "li",
        { class: "branch member", "data-key": n.id },
        h(
            "div",
            null,
            h(
                "div",
                { class: "row" },
                h("b", null, n.name || n.id),
                badge(n.state),
                known &&
                    h(
                        "span",
                        { class: "soft" },
                        t(leads ? "role.LEADER" : n.voter ? "role.FOLLOWER" : "role.learner"),
                    ),
                lag > 0 &&
                    h(
                        "span",
                        { class: lag > 1000 ? "warn small" : "soft small" },
                        t("lag", { n: number(lag) }),
                    ),
            ),
            h(
                "div",
                { class: "row soft small" },
                t("cluster.number", { id: n.id }),
                n.httpAddress &&
                    h(
                        isDirect ? "a" : "span",
                        {
                            href: isDirect && `${location.protocol}//${n.httpAddress}/console/${link("cluster")}`,
                            class: "mono",
                        },
                        n.httpAddress,
                    ),
                n.version,
            ),
        ),
        h(
            "div",
            { class: "row" },
            acts.map((act) =>
                h(
                    "button",
                    {
                        class: `small-act ${act === "remove" ? "danger" : ""}`,
                        onclick: () => change(n, act, again),
                        ...permit(act === "transfer" ? "operator" : "admin", true),
                        ...(n.state === "DOWN" && NEEDS_NODE.has(act) && { disabled: true, title: t("member.down") }),
                    },
                    t(`member.${act}`),
                ),
            ),
        ),
    );
}

/** @param {any} c the response of GET /cluster */
const drawCluster = (c) => [
    c.warnings.map((/** @type {string} */ w) => h("div", { class: "note bad" }, translateSentence(w))),
    h(
        "div",
        { class: "two even" },
        card(c.clusterName, h("div", { class: "body" }, drawing(c))),
        card(
            t("about"),
            h(
                "div",
                { class: "body" },
                facts([
                    [t("cluster.term"), number(c.term)],
                    [t("cluster.index"), number(c.commitIndex)],
                    [t("cluster.snapshot"), c.snapshotIndex > 0 ? number(c.snapshotIndex) : "–"],
                    [t("cluster.level"), c.featureLevel],
                    [t("cluster.state"), c.stateBytes > 0 ? bytes(c.stateBytes) : "–"],
                    [t("cluster.digest"), h("span", { class: "mono" }, c.digest)],
                    [t("cluster.id"), h("span", { class: "mono" }, c.clusterId)],
                    [
                        t("cluster.seen"),
                        c.nodes.find((/** @type {any} */ n) => n.id === c.nodeId)?.name || c.nodeId,
                    ],
                ]),
            ),
        ),
    ),
    card(
        t("cluster.nodes"),
        h(
            "ul",
            null,
            c.nodes.map((/** @type {any} */ n) => member(c, n, refreshHealth)),
        ),
    ),
];

/** @type {import("./app.js").Opens} */
export function cluster() {
    const body = h("div", { class: "stack" }),
        capacity = openCapacity(),
        archive = openArchiveState(),
        warnings = openWarnings();
    const draw = () =>
        fill(
            body,
            health.cluster !== null
                ? drawCluster(health.cluster)
                : [health.trouble ? empty(t("health.unknown")) : loading()],
        );
    draw();
    const snapshot = async (/** @type {any} */ e) => {
        const button = e.currentTarget;
        button.disabled = true;
        try {
            const { index } = await send("POST", "/cluster/snapshot", { by: session.name });
            say(t("cluster.snapshot.done", { index: number(index) }));
            refreshHealth();
        } catch (error) {
            say(sentence(error), true);
        }
        button.disabled = false;
    };
    const node = h(
        "div",
        { class: "stack" },
        h(
            "div",
            { class: "title" },
            h("h1", null, t("nav.cluster")),
            h("span", { class: "grow" }),
            h("button", { onclick: snapshot, ...permit("operator", true) }, t("cluster.snapshot.take")),
            h("button", { onclick: () => add(refreshHealth), ...permit("admin", true) }, t("member.add")),
        ),
        body,
        capacity.node,
        archive.node,
        warnings.node,
    );
    const stops = [
        subscribe(draw),
        every(2000, capacity.load),
        every(2000, archive.load),
        every(5000, warnings.load),
    ];
    return { node, close: () => stops.forEach((stop) => stop()) };
}
