/* The state of the cluster as the serving node reports it, polled for all pages.
 *
 * Only a current response counts. After an error, a proxy's error page or a timeout, the state is unknown. */
import { Refusal, probe } from "./api.js";
import { h } from "./dom.js";
import { copier, isDirect, link, serially } from "./parts.js";
import { t, when } from "./text.js";

export const health = {
    /** @type {any} the last response of GET /cluster; without a leader or node states while `trouble` is "node" */
    cluster: null,
    /** @type {"" | "node" | "leader" | "majority" | "unready"} */
    trouble: "",
    contactMs: 0,
};

/** @type {Set<() => void>} */
const listeners = new Set();

/**
 * Call `listener` whenever the shared state has been polled. Returns the function that ends this.
 * @param {() => void} listener
 */
export function subscribe(listener) {
    listeners.add(listener);
    return () => void listeners.delete(listener);
}

export const notifyListeners = () => listeners.forEach((listener) => listener());

/** @param {any} cluster @returns {any[]} */
const listVoters = (cluster) => cluster.nodes.filter((/** @type {any} */ n) => n.voter);
/** @param {any} cluster */
const listVotersDown = (cluster) => listVoters(cluster).filter((n) => n.state !== "UP");

/** @param {any} cluster @returns {any[]} */
const listDown = (cluster) => cluster?.nodes.filter((/** @type {any} */ n) => n.state === "DOWN") ?? [];

/** @param {any} cluster */
function findTrouble(cluster) {
    if (cluster.leaderId !== 0) return cluster.ready ? "" : "unready";
    const down = listVotersDown(cluster).length;
    return down > 0 && 2 * down >= listVoters(cluster).length ? "majority" : "leader";
}

export const refreshHealth = serially(async () => {
    try {
        const cluster = await probe("/cluster");
        Object.assign(health, { cluster, trouble: findTrouble(cluster), contactMs: Date.now() });
    } catch (error) {
        if (error instanceof Refusal && error.status === 401) return; /* the login page opens */
        health.trouble = "node";
        health.cluster &&= {
            ...health.cluster,
            leaderId: 0,
            warnings: [],
            nodes: health.cluster.nodes.map((/** @type {any} */ n) => ({
                ...n,
                state: "UNKNOWN",
                matchIndex: 0,
            })),
        };
    }
    notifyListeners();
});

/**
 * After a restore, until an operator has advanced the counters and confirmed the namespaces.
 * @param {any} cluster
 */
const isClosed = (cluster) => Boolean(cluster?.namespacesHeld || cluster?.staleCounters);

export function drawLeaderBadge() {
    const { cluster, trouble } = health;
    if (cluster === null && trouble === "") return null;
    const leader = cluster?.nodes.find((/** @type {any} */ n) => n.id === cluster.leaderId);
    const [tone, text] =
        trouble === "node"
            ? ["bad", t("health.unknown")]
            : !leader
              ? ["warn", t("no.leader")]
              : isClosed(cluster)
                ? ["bad", t("closed.badge")]
                : [trouble || listDown(cluster).length > 0 ? "warn" : "good", t("leads", { name: leader.name || leader.id })];
    return h("a", { href: link("cluster"), class: `badge ${tone}`, title: text }, h("span", null, text));
}

/** With the next command, as it is run on the machine of the node that serves this page. */
export function drawClosedBanner() {
    const { cluster, trouble } = health;
    if (trouble === "node" || !isClosed(cluster)) return false;
    const own = cluster.nodes.find((/** @type {any} */ n) => n.id === cluster.nodeId);
    const endpoint = isDirect ? location.origin : `${location.protocol}//${own?.httpAddress}`;
    const command = [
        `assentctl --endpoints ${endpoint}`,
        !cluster.insecure && "--token-file DATA/restore.token",
        cluster.staleCounters ? "clock advance" : "namespace confirm all=true",
        '--reason "after the restore"',
    ]
        .filter(Boolean)
        .join(" ");
    return h(
        "div",
        { class: "banner bad closed" },
        h("span", null, h("b", null, t("closed")), " ", t(cluster.staleCounters ? "closed.advance" : "closed.confirm")),
        h("div", { class: "row" }, h("code", { class: "wrap" }, command), copier(command)),
        !cluster.insecure && h("span", { class: "small" }, t("closed.data")),
    );
}

export function drawBanner() {
    const { cluster, trouble, contactMs } = health;
    if (trouble === "") {
        const down = listDown(cluster).map((n) => n.name || n.id);
        const text = t("trouble.down", { names: down.join(", ") });
        return down.length > 0 && h("div", { class: "banner" }, h("a", { href: link("cluster") }, text));
    }
    if (trouble !== "node") {
        const names = listVotersDown(cluster).map((n) => n.name || n.id);
        return h("div", { class: "banner" }, t(`trouble.${trouble}`, { names: names.join(", ") }));
    }
    /* The other nodes serve the same page. */
    const others = (isDirect ? (cluster?.nodes ?? []) : []).filter(
        (/** @type {any} */ n) => n.httpAddress && n.id !== cluster.nodeId,
    );
    return h(
        "div",
        { class: "banner bad" },
        h("span", null, t("trouble.node")),
        contactMs > 0 && h("span", null, t("trouble.since", { time: when(contactMs * 1000) })),
        others.length > 0 && h("span", null, t("trouble.others")),
        others.map((/** @type {any} */ n) =>
            h("a", { href: `${location.protocol}//${n.httpAddress}/console/${location.hash}` }, n.name),
        ),
    );
}
