/* The HTTP API, drawn from the OpenAPI document of the node that serves this page. */
import { ROOT, getDocument, session } from "./api.js";
import { fill, h } from "./dom.js";
import { who } from "./me.js";
import { card, copier, empty, shows, table } from "./parts.js";
import { t } from "./text.js";

const DEPTH_MAX = 3;

/** @typedef {{name: string, schema: any, required: boolean, note?: string}} Field */

/**
 * A schema or parameter without its references.
 * @param {any} doc
 * @param {any} part
 * @returns {any}
 */
function resolve(doc, part) {
    const { $ref, allOf, ...own } = part ?? {};
    if (allOf) return { ...resolve(doc, allOf[0]), ...own };
    if (!$ref) return own;
    const [, , kind, name] = $ref.split("/");
    return { ...resolve(doc, doc.components[kind][name]), ...own };
}

/**
 * The fields of an object; nested ones as "branches[].branch".
 * @param {any} doc
 * @param {any} part
 * @returns {Field[]}
 */
function listFields(doc, part, prefix = "", depth = 1) {
    const object = resolve(doc, part);
    return Object.entries(object.properties ?? {}).flatMap(([key, value]) => {
        const schema = resolve(doc, value),
            name = prefix + key;
        const inner =
            depth < DEPTH_MAX
                ? listFields(doc, schema.items ?? schema, name + (schema.items ? "[]." : "."), depth + 1)
                : [];
        return [{ name, schema, required: object.required?.includes(key) ?? false }, ...inner];
    });
}

/** @param {any} doc @param {any} schema @returns {string} */
const nameType = (doc, schema) =>
    schema.items ? `${nameType(doc, resolve(doc, schema.items))}[]` : (schema.type ?? "JSON");

/** @param {Field} field */
function describeField({ schema, note }) {
    const isSmall = (/** @type {any} */ n) => typeof n === "number" && n < 2 ** 32;
    return [
        note,
        schema.title,
        schema.description,
        schema.enum?.filter(Boolean).join(" | "),
        isSmall(schema.maximum) && `${schema.minimum ?? 0} – ${schema.maximum}`,
        isSmall(schema.maxLength) && t("api.bytes", { n: schema.maxLength }),
    ]
        .filter(Boolean)
        .join(" · ");
}

/** @param {any} doc @param {string} title @param {Field[]} fields @param {boolean} isInput */
const drawFields = (doc, title, fields, isInput) =>
    fields.length > 0 && [
        h("h3", null, title),
        table(
            [t("api.field"), t("api.type"), t("about")],
            fields.map((f) => [
                [
                    h("code", { class: "wrap" }, f.name),
                    " ",
                    isInput && f.required && h("span", { class: "badge bare warn" }, t("api.required")),
                ],
                h("code", { class: "soft" }, nameType(doc, f.schema)),
                h("span", { class: "small wrap" }, describeField(f)),
            ]),
        ),
    ];

/** @param {string} text */
const quoteForShell = (text) => `'${text.replaceAll("'", "'\\''")}'`;

/**
 * A command with placeholders for what is required. It never holds the user's token.
 * @param {any} op
 * @param {any[]} parameters
 * @param {Field[] | undefined} body
 */
function writeCurl(op, parameters, body) {
    const search = parameters.filter((p) => p.in === "query" && p.required).map((p) => `${p.name}=...`);
    const members = (body ?? [])
        .filter((f) => f.required && !f.name.includes("."))
        .map((f) => `"${f.name}": ${f.schema.type === "string" ? '"..."' : "..."}`);
    const url = ROOT + op.path + (search.length > 0 ? `?${search.join("&")}` : "");
    return [
        `curl ${op.method === "GET" ? "" : `-X ${op.method} `}${quoteForShell(url)}`,
        !who()?.anonymous && '-H "Authorization: Bearer $ASSENT_TOKEN"',
        session.namespace &&
            parameters.some((p) => p.name === "X-Assent-Namespace") &&
            `-H ${quoteForShell(`X-Assent-Namespace: ${session.namespace}`)}`,
        body && `-d ${quoteForShell(`{${members.join(", ")}}`)}`,
    ]
        .filter(Boolean)
        .join(" \\\n  ");
}

/** @param {any} doc @param {any} op */
function drawDetails(doc, op) {
    /** @type {any[]} */
    const parameters = op.parameters.map((/** @type {any} */ p) => resolve(doc, p));
    const request = op.requestBody?.content["application/json"].schema;
    /** @type {any[]} */
    const bodies = request ? (request.anyOf ?? [request]) : [];
    const [type, { schema }] = Object.entries(op.responses[200].content)[0];
    const response = resolve(doc, schema),
        enveloped = response.properties?.success !== undefined;
    const fields = listFields(doc, enveloped ? response.properties.data : response);
    const command = writeCurl(op, parameters, bodies[0] && listFields(doc, bodies[0]));
    return h(
        "div",
        { class: "stack" },
        op.description && h("p", null, op.description),
        h("div", null, h("pre", { class: "text" }, command), copier(command)),
        drawFields(
            doc,
            t("api.parameters"),
            parameters.map((p) => ({
                name: p.name,
                schema: resolve(doc, p.schema),
                required: p.required,
                note: [t(`api.in.${p.in}`), p.description].filter(Boolean).join(" · "),
            })),
            true,
        ),
        bodies.map((b) =>
            drawFields(doc, `${t("api.body")}: ${b.$ref.split("/").pop()}`, listFields(doc, b), true),
        ),
        drawFields(doc, t(enveloped ? "api.data" : "api.response"), fields, false) ||
            h("h3", null, `${t("api.response")}: ${type}`),
    );
}

/** @param {any} doc @param {any} op */
const drawOperation = (doc, op) =>
    h(
        "details",
        {
            class: "operation",
            "data-key": op.operationId,
            "data-keep": "",
            ontoggle: (/** @type {any} */ { target }) =>
                target.childElementCount === 1 && target.append(drawDetails(doc, op)),
        },
        h(
            "summary",
            null,
            h("span", { class: `badge bare ${op.method === "GET" ? "" : "busy"}` }, op.method),
            h("code", { class: "wrap" }, op.path),
            h("span", { class: "soft small" }, op.summary),
        ),
    );

/** @param {any} doc @param {string} search words that the method, path or summary must all have */
function drawGroups(doc, search) {
    const words = search.toLowerCase().split(/\s+/);
    const found = Object.entries(doc.paths)
        .flatMap(([path, methods]) =>
            Object.entries(methods).map(([method, op]) => ({ ...op, path, method: method.toUpperCase() })),
        )
        .filter((op) =>
            words.every((w) => `${op.method} ${op.path} ${op.summary}`.toLowerCase().includes(w)),
        );
    if (found.length === 0) return h("div", { class: "card" }, empty(t("api.none")));
    return [...new Set(found.map((op) => op.tags[0]))].map((tag) =>
        h(
            "div",
            { "data-key": tag },
            card(
                tag,
                found.filter((op) => op.tags[0] === tag).map((op) => drawOperation(doc, op)),
            ),
        ),
    );
}

/** @type {import("./app.js").Opens} */
export function reference() {
    const body = h("div", { class: "stack" });
    /** @type {any} */
    let doc = null;
    const search = h("input", {
        type: "search",
        name: "route",
        placeholder: t("api.search"),
        "aria-label": t("api.search"),
        oninput: () => doc !== null && fill(body, [drawGroups(doc, search.value)]),
    });
    shows(
        body,
        async () => (doc = await getDocument("/openapi.json")),
        () => drawGroups(doc, search.value),
    );
    return {
        node: h(
            "div",
            { class: "stack" },
            h(
                "div",
                { class: "title" },
                h("h1", { class: "grow" }, t("nav.reference")),
                search,
                h("a", { class: "button", href: `${ROOT}/api/v1/openapi.json` }, "openapi.json"),
            ),
            h("p", { class: "lead" }, t("api.lead")),
            body,
        ),
    };
}
