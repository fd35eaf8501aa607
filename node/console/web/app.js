/* The frame: navigation, finding an order, who is logged in, and which page the address means. */
import { heard, pause, session } from "./api.js";
import { fill, h } from "./dom.js";
import { choice, closeDialogs, every, link, linkTo, say, sentence } from "./parts.js";
import { language, setZone, speak, t, usesUtc } from "./text.js";
import { getAvailable } from "./archive.js";
import { audit } from "./audit.js";
import { catalogue } from "./catalogue.js";
import { clocks } from "./clocks.js";
import { cluster } from "./cluster.js";
import { databases } from "./databases.js";
import { drawBanner, drawClosedBanner, drawLeaderBadge, health, refreshHealth, subscribe } from "./health.js";
import { identities } from "./identities.js";
import { locks } from "./locks.js";
import { logOut, login } from "./login.js";
import { learn, mayAll, role, who } from "./me.js";
import { listTroubledOthers, nameNamespace, namespaces, refreshSummaries, summaries } from "./namespaces.js";
import { overview } from "./overview.js";
import { participants } from "./participants.js";
import { play } from "./play.js";
import { quotas } from "./quotas.js";
import { reference } from "./reference.js";
import { Search } from "./search.js";
import { transaction } from "./transaction.js";
import { transactions } from "./transactions.js";

/**
 * A page that is open.  `update` takes new parameters without losing what people typed.
 * @typedef {{node: Element, close?: () => void, update?: (params: URLSearchParams) => void}} Page
 * @typedef {(params: URLSearchParams, rest: string) => Page} Opens
 */

/**
 * Pages by the first part of the address, in the order of the navigation.
 * @type {Record<string, Opens>}
 */
const pages = {
    overview,
    namespaces,
    quotas,
    transactions,
    locks,
    play,
    cluster,
    participants,
    databases,
    catalogue,
    clocks,
    identities,
    audit,
    reference,
};
/**
 * The role for all namespaces without which a page would show only refusals.
 * @type {Record<string, string>}
 */
const roles = { databases: "operator", identities: "admin" };
/**
 * Without a place in the navigation.
 * @type {Record<string, Opens>}
 */
const others = { transaction, login };

/** Disables the controls of a page while its node does not respond. */
const controls = h("fieldset", { class: "controls" });
const view = h("main", { class: "page", id: "page", tabindex: "-1" }, controls);
const banner = h("div", { role: "status" });
const state = h("div", { class: "state" });
const nav = h("ul");
const user = h("div", { class: "row" });
const knownNamespaces = h("datalist", { id: "namespaces" });
const namespaceInput = h("input", {
    name: "namespace",
    list: "namespaces",
    placeholder: t("namespace"),
    "aria-label": t("ns.name"),
    title: t("ns.name"),
    autocomplete: "off",
    spellcheck: "false",
    onchange: () => {
        const page = at === "transaction" ? "transactions" : at === "login" ? "overview" : at;
        location.hash = link(page, {}, namespaceInput.value.trim());
    },
});
const side = h(
    "nav",
    { class: "side", "aria-label": t("nav") },
    h("a", { class: "brand", href: "#/overview" }, h("img", { src: "icon.svg", alt: "" }), "assent"),
    h("div", { class: "nav" }, nav),
    h("div", { class: "side-end" }, user, settings()),
);

/** @type {Page | null} */
let open = null;
let at = "";

function settings() {
    const root = document.documentElement;
    return h(
        "div",
        { class: "stack" },
        namespaceInput,
        knownNamespaces,
        choice(
            "theme",
            ["system", "light", "dark"].map((v) => [v, t(`theme.${v}`)]),
            root.dataset.theme ?? "system",
            {
                "aria-label": t("theme"),
                onchange: (/** @type {any} */ e) => {
                    const theme = e.target.value;
                    theme === "system" ? delete root.dataset.theme : (root.dataset.theme = theme);
                    localStorage.setItem("assent.theme", theme);
                    window.dispatchEvent(new Event("themed"));
                },
            },
        ),
        choice(
            "zone",
            [
                ["local", t("zone.local")],
                ["UTC", "UTC"],
            ],
            usesUtc ? "UTC" : "local",
            { "aria-label": t("zone"), onchange: (/** @type {any} */ e) => setZone(e.target.value) },
        ),
        choice(
            "language",
            [
                ["en", "English"],
                ["zh", "中文"],
            ],
            language,
            { "aria-label": "Language / 语言", onchange: (/** @type {any} */ e) => speak(e.target.value) },
        ),
    );
}

/** @param {string} page */
function drawCount(page) {
    const own = summaries.list?.find((s) => s.namespace === session.namespace);
    const [n, title] =
        page === "transactions"
            ? [own?.suspended, t("need.suspended")]
            : page === "namespaces"
              ? [listTroubledOthers().length, t("need.namespaces")]
              : [0, ""];
    return n > 0 && h("span", { class: "badge warn count bare", title }, n);
}

function drawNav() {
    const here = at === "transaction" ? "transactions" : at;
    fill(
        nav,
        (at === "login" ? [] : Object.keys(pages).filter((name) => mayAll(roles[name] ?? ""))).map((name) =>
            h(
                "li",
                null,
                h(
                    "a",
                    { href: link(name), "aria-current": name === here && "page" },
                    t(`nav.${name}`),
                    drawCount(name),
                ),
            ),
        ),
    );
    fill(
        knownNamespaces,
        (summaries.list ?? []).filter((s) => s.namespace).map((s) => h("option", null, s.namespace)),
    );
    const me = who();
    fill(user, [
        me !== null &&
            !me.anonymous &&
            h(
                "span",
                { class: "wrap grow" },
                t("me.role", { name: me.name, role: t(`role.${role() || "none"}`) }),
            ),
        session.token !== "" && h("button", { class: "small-act", onclick: () => logOut() }, t("logout")),
    ]);
}

/**
 * A business key leads to its transactions in all namespaces, and an xid to that of the selected one.  Any other
 * text is a prefix.
 * @param {string} what
 */
async function find(what) {
    const filter = { scope: "all", businessKey: what };
    const page = await new Search(filter, 2).read();
    const found = page.transactions;
    if (found.length === 1 && !page.more && !page.archiveError) return linkTo(found[0].xid, found[0].namespace);
    if (found.length > 0) return link("transactions", filter);
    const known = await getAvailable(`/transaction/status/${encodeURIComponent(what)}`).catch(() => null);
    return known ? linkTo(what) : link("transactions", { scope: "all", prefix: what });
}

function top() {
    const input = h("input", {
        class: "find",
        type: "search",
        name: "find",
        placeholder: t("find"),
        "aria-label": t("find"),
        autocomplete: "off",
        spellcheck: "false",
    });
    document.addEventListener("keydown", (e) => {
        const typing = e.target instanceof Element && e.target.matches("input, select, textarea");
        if (e.key === "/" && !typing && !e.ctrlKey && !e.metaKey) {
            e.preventDefault();
            input.focus();
        } else if (e.key === "Escape") {
            side.classList.remove("open");
        }
    });
    return h(
        "header",
        { class: "top" },
        h(
            "button",
            { class: "menu", "aria-label": t("nav"), onclick: () => side.classList.toggle("open") },
            "☰",
        ),
        h(
            "form",
            {
                role: "search",
                onsubmit: async (/** @type {Event} */ e) => {
                    e.preventDefault();
                    const what = input.value.trim();
                    if (what === "") return;
                    try {
                        location.hash = await find(what);
                        input.value = "";
                    } catch (error) {
                        say(sentence(error), true);
                    }
                },
            },
            input,
        ),
        state,
    );
}

function drawFrame() {
    const shown = at !== "login";
    fill(banner, shown ? [drawClosedBanner(), drawBanner()] : []);
    const namespace = h(
        "a",
        { href: link("namespaces"), class: "badge bare namespace", title: t("ns.name") },
        h("span", { class: "cut" }, nameNamespace(session.namespace)),
    );
    fill(state, shown ? [namespace, drawLeaderBadge()] : []);
    /* Without a leader, the node's own view of the cluster is still current. */
    view.classList.toggle(
        "stale",
        shown && health.trouble !== "" && (health.trouble === "node" || at !== "cluster"),
    );
    controls.disabled = shown && health.trouble === "node";
    drawNav();
}

heard.login = () => {
    if (location.hash.startsWith("#/login")) return;
    if (session.token !== "") logOut(location.hash);
    else location.hash = `#/login?to=${encodeURIComponent(location.hash)}`;
};

async function look() {
    if (at === "login") return;
    refreshHealth();
    if (who() === null) {
        if ((await learn().catch(() => null)) === null) return;
        route();
    }
    refreshSummaries();
}

/** @param {string} name */
const isNamespace = (name) => new TextEncoder().encode(name).length <= 47 && !/[\x00-\x1f\x7f]/.test(name);

/**
 * Select the namespace that the address names.  Without one, a transaction is that of the default namespace, and
 * another page keeps the selection.  The address then names it, so that its copy and the Back button lead to
 * the same data.  Returns whether the selection has changed.
 * @param {string} path
 * @param {URLSearchParams} params
 */
function selectNamespace(path, params) {
    const before = session.namespace;
    let name = params.get("namespace") ?? (path.startsWith("transaction/") ? "" : before);
    if (!params.has("namespace") && role(name) === "") name = who()?.grants[0]?.namespace ?? name;
    if (!isNamespace(name)) {
        say(t("ns.invalid"), true);
        name = before;
    }
    namespaceInput.value = session.namespace = name;
    if (who() !== null) /* before, it is not known whether the user has a role there */
        history.replaceState(null, "", link(path, { ...Object.fromEntries(params), namespace: "" }));
    return name !== before;
}

/**
 * What somebody has typed into the address may not be encoded.
 * @param {string} text
 */
function decodePath(text) {
    try {
        return decodeURIComponent(text);
    } catch {
        return text;
    }
}

function route() {
    const [path, search] = location.hash.replace(/^#\/?/, "").split("?");
    const [name, ...rest] = path.split("/");
    const params = new URLSearchParams(search);
    const opens = new Map(Object.entries({ ...pages, ...others })).get(name);
    if (opens === undefined) {
        location.replace("#/overview");
        return;
    }
    if (name !== "login" && selectNamespace(path, params) && open !== null) {
        location.reload(); /* ends all requests and dialogs of the previous namespace */
        return;
    }
    side.classList.remove("open");
    closeDialogs();
    const place = path;
    if (open?.update && view.dataset.place === place) {
        open.update(params);
        return;
    }
    open?.close?.();
    at = name;
    view.dataset.place = place;
    open = opens(params, decodePath(rest.join("/")));
    controls.replaceChildren(open.node);
    document.title = `${t(`nav.${name}`)} · assent`;
    window.scrollTo(0, 0);
    drawFrame();
}

document.body.replaceChildren(
    h(
        "a",
        {
            class: "skip",
            href: "#page",
            onclick: (/** @type {Event} */ e) => {
                e.preventDefault();
                view.focus();
            },
        },
        t("skip"),
    ),
    h("div", { class: "frame" }, side, h("div", { class: "main" }, banner, top(), view)),
);
document.addEventListener("click", (e) => {
    if (side.classList.contains("open") && e.target instanceof Element && !e.target.closest(".side, .menu"))
        side.classList.remove("open");
});
window.addEventListener("hashchange", () => {
    route();
    look();
});
document.addEventListener("visibilitychange", () => document.hidden || look());
subscribe(drawFrame);
/* Who has to log in sees that first, and not how each part of a page is refused. */
Promise.race([learn().catch(() => null), pause(1000)]).then(() => {
    route();
    look();
    every(3000, look);
});
