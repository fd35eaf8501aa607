/* Who may log in, and what they may do.  A token is made here and shown once; the cluster gets its hash. */
import { record } from "./act.js";
import { get, send, session } from "./api.js";
import { h } from "./dom.js";
import { nameNamespace } from "./namespaces.js";
import { ask, card, choice, copier, drawCutNote, empty, field, guardReplacement, shows } from "./parts.js";
import { t } from "./text.js";

const ROLES = ["viewer", "client", "operator", "admin"];

/** @param {ArrayBuffer | Uint8Array} bytes */
const hex = (bytes) => Array.from(new Uint8Array(bytes), (b) => b.toString(16).padStart(2, "0")).join("");

/** A new token and its hash. */
async function make() {
    if (crypto.subtle === undefined) throw new Error(t("id.plain"));
    const token = `assent-${hex(crypto.getRandomValues(new Uint8Array(32)))}`;
    return { token, tokenHash: hex(await crypto.subtle.digest("SHA-256", new TextEncoder().encode(token))) };
}

/** @param {string} name @param {string} token */
const show = (name, token) =>
    ask({
        title: t("id.token.title", { name }),
        verb: t("id.token.kept"),
        body: [
            h("p", null, t("id.token.once")),
            h("code", { class: "text", id: "token" }, token),
            h("div", null, copier(token)),
        ],
        act: async () => {},
    });

/**
 * A line "ROLE@NAMESPACE", as assentctl takes it; "ROLE@" means the default namespace.
 * @param {string} line
 */
function parseGrant(line) {
    const [, role = "", namespace = ""] = line.match(/^\s*(\w+)@(.*?)\s*$/) ?? [];
    if (!ROLES.includes(role.toLowerCase())) throw new Error(t("id.grants.wrong", { line }));
    return { namespace, role: role.toLowerCase() };
}

/** @param {any} i an identity, or {} for a new one @param {() => void} done */
function edit(i, done) {
    const guard = guardReplacement();
    ask({
        title: i.identity ? t("db.edit", { name: i.identity }) : t("id.add"),
        verb: t("save"),
        needs: "admin",
        body: [
            !i.identity &&
                field(
                    t("db.name"),
                    h("input", { name: "identity", required: true, pattern: "[A-Za-z0-9._@\\-]{1,64}" }),
                ),
            field(
                t("id.role"),
                choice(
                    "role",
                    [
                        ["", t("id.role.some")],
                        ...ROLES.map((r) => /** @type {[string, string]} */ ([r, t(`role.${r}`)])),
                    ],
                    i.role ?? "",
                ),
            ),
            field(
                t("id.grants"),
                h("textarea", {
                    name: "grants",
                    rows: 3,
                    spellcheck: "false",
                    placeholder: "client@shop",
                    value: (i.grants ?? [])
                        .map((/** @type {any} */ g) => `${g.role}@${g.namespace}`)
                        .join("\n"),
                }),
                t("id.grants.hint"),
            ),
            record(),
            guard.node,
        ],
        act: async ({ identity, role, grants, by, reason }) => {
            session.name = by;
            const lines = grants.split("\n").filter((line) => line.trim() !== "");
            if (role === "" && lines.length === 0) throw new Error(t("id.role.missing"));
            const path = `/identities/${encodeURIComponent(i.identity ?? identity)}`;
            if (!i.identity) await guard.check(identity, path);
            const fresh = i.identity ? null : await make();
            await send("PUT", path, {
                role,
                grants: lines.map(parseGrant),
                tokenHash: fresh?.tokenHash,
                by,
                reason,
            });
            done();
            if (fresh !== null) show(identity, fresh.token);
            return t("saved");
        },
    });
}

/** @param {any} i @param {() => void} done */
const another = (i, done) =>
    ask({
        title: t("id.token.add", { name: i.identity }),
        verb: t("id.token"),
        needs: "admin",
        body: [h("p", null, t("id.token.what")), record()],
        act: async (fields) => {
            session.name = fields.by;
            const { token, tokenHash } = await make();
            await send("PUT", `/identities/${encodeURIComponent(i.identity)}`, { ...fields, tokenHash });
            done();
            show(i.identity, token);
        },
    });

/** @param {any} i @param {string} token "" for the whole identity @param {() => void} done */
const remove = (i, token, done) =>
    ask({
        title: t("remove.title", { name: token || i.identity }),
        verb: t("member.remove"),
        needs: "admin",
        danger: true,
        body: [h("p", null, t("id.remove.what")), record()],
        act: async (fields) => {
            session.name = fields.by;
            await send("DELETE", `/identities/${encodeURIComponent(i.identity)}`, { ...fields, token });
            done();
        },
    });

/** @param {any} i @param {() => void} again */
const one = (i, again) =>
    h(
        "li",
        { class: "branch", "data-key": i.identity },
        h(
            "div",
            { class: "row" },
            h("b", { class: "wrap" }, i.identity),
            i.role && h("span", { class: "badge bare busy" }, t(`role.${i.role}`)),
            i.grants.map((/** @type {any} */ g) =>
                h("span", { class: "badge bare" }, `${nameNamespace(g.namespace)}: ${t(`role.${g.role}`)}`),
            ),
            h("span", { class: "grow" }),
            h("button", { class: "small-act", onclick: () => edit(i, again) }, t("change")),
            h("button", { class: "small-act", onclick: () => another(i, again) }, t("id.token")),
            h(
                "button",
                { class: "small-act danger", onclick: () => remove(i, "", again) },
                t("member.remove"),
            ),
        ),
        i.subject && h("div", { class: "soft small wrap" }, i.subject),
        h(
            "div",
            { class: "row small soft" },
            i.tokens.length === 0 ? t("id.tokens.none") : t("id.tokens"),
            i.tokens.map((/** @type {string} */ token) =>
                h(
                    "button",
                    {
                        class: "small-act mono",
                        title: t("id.token.remove"),
                        onclick: () => remove(i, token, again),
                    },
                    `${token} ×`,
                ),
            ),
        ),
    );

/** @type {import("./app.js").Opens} */
export function identities() {
    const body = h("div");
    const load = shows(
        body,
        () => get("/identities", { limit: 500 }),
        (d) =>
            d.identities.length === 0
                ? empty(t("id.none"), t("id.none.more"))
                : h(
                      "ul",
                      null,
                      d.identities.map((/** @type {any} */ i) => one(i, load)),
                      d.next && h("li", null, drawCutNote(true, d.identities.length)),
                  ),
    );
    return {
        node: h(
            "div",
            { class: "stack" },
            h("h1", null, t("nav.identities")),
            card(
                t("id.title"),
                body,
                h("button", { class: "small-act", onclick: () => edit({}, load) }, t("id.add")),
            ),
        ),
    };
}
