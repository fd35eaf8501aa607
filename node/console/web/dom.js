/* Elements without HTML texts: what others wrote becomes text nodes, never markup. */

const SVG = "http://www.w3.org/2000/svg";
const SVG_TAGS = new Set([
    "svg",
    "g",
    "line",
    "rect",
    "circle",
    "path",
    "text",
    "title",
    "defs",
    "marker",
    "polyline",
]);

/**
 * Anything that can stand inside an element; what is null or false is left out.
 * @typedef {Node | string | number | null | undefined | false | any[]} Child
 */

/**
 * @param {Element} el
 * @param {Child} child
 */
function add(el, child) {
    if (Array.isArray(child)) child.forEach((c) => add(el, c));
    else if (child instanceof Node) el.append(child);
    else if (child !== null && child !== undefined && child !== false)
        el.append(document.createTextNode(String(child)));
}

/**
 * Make an element.  Properties: `on...` are handlers, `vars` are CSS variables, true and false
 * set and leave out an attribute, `value` is what a field begins with.
 * @param {string} tag
 * @param {Record<string, any> | null} [props]
 * @param {...Child} children
 * @returns {any}
 */
export function h(tag, props, ...children) {
    const svg = SVG_TAGS.has(tag);
    const el = svg ? document.createElementNS(SVG, tag) : document.createElement(tag);
    for (const [name, value] of Object.entries(props ?? {})) {
        if (value === null || value === undefined || value === false) continue;
        if (name.startsWith("on"))
            /** @type {any} */ (el)[name] = value;
        else if (name === "vars")
            for (const [key, v] of Object.entries(value))
                /** @type {HTMLElement} */ (el).style.setProperty(key, String(v));
        else if (name === "value")
            /** @type {any} */ (el)._value = value;
        else el.setAttribute(name, value === true ? "" : String(value));
    }
    add(el, children);
    if ("_value" in el)
        /** @type {any} */ (el).value = /** @type {any} */ (el)._value;
    return el;
}

const HANDLERS = ["onclick", "onchange", "oninput", "onsubmit", "onkeydown", "ontoggle"];

/**
 * Make `old` equal to `fresh` and keep what people have in hand: the focus, what they typed, what
 * they opened, where they scrolled.  Elements with `data-keep` are left as they are, and a
 * checkbox with `data-controlled` follows `fresh`.
 * @param {any} old
 * @param {any} fresh
 */
function morph(old, fresh) {
    if (old.nodeType === Node.TEXT_NODE) {
        if (old.data !== fresh.data) old.data = fresh.data;
        return;
    }
    if (old.dataset?.keep !== undefined) return;
    for (const a of [...old.attributes])
        if (a.name !== "style" && a.name !== "open" && !fresh.hasAttribute(a.name))
            old.removeAttribute(a.name);
    for (const a of fresh.attributes)
        if (a.name !== "style" && a.name !== "open" && old.getAttribute(a.name) !== a.value)
            old.setAttribute(a.name, a.value);
    if (old.style.cssText !== fresh.style.cssText) old.style.cssText = fresh.style.cssText;
    for (const name of HANDLERS) if (old[name] !== fresh[name]) old[name] = fresh[name];
    if (fresh._value !== undefined && fresh._value !== old._value) {
        old._value = fresh._value;
        old.value = fresh._value;
    }
    if (fresh.dataset?.controlled !== undefined) old.checked = fresh.checked;
    fill(old, [...fresh.childNodes]);
}

/**
 * An element with `data-keep` is one that its maker holds on to.  Unless a key says that both are the same, the
 * fresh one takes the place of the old, so that the maker's handlers never write to an element outside the page.
 * @param {any} el
 */
const isHeld = (el) => el.dataset?.keep !== undefined && el.dataset.key === undefined;

/** @param {any} a @param {any} b */
function alike(a, b) {
    return (
        a !== undefined &&
        !isHeld(a) &&
        !isHeld(b) &&
        a.nodeType === b.nodeType &&
        a.nodeName === b.nodeName &&
        a.dataset?.key === b.dataset?.key
    );
}

/**
 * Let `el` have these children.
 * @param {Element} el
 * @param {Child[]} children
 */
export function fill(el, children) {
    const fresh = [...h("div", null, ...children).childNodes];
    const keyed = new Map();
    for (const c of /** @type {any} */ (el.childNodes))
        if (c.dataset?.key !== undefined) keyed.set(c.nodeName + c.dataset.key, c);
    fresh.forEach((/** @type {any} */ node, i) => {
        const key = node.dataset?.key;
        const there = key !== undefined ? keyed.get(node.nodeName + key) : el.childNodes[i];
        if (!alike(there, node)) {
            el.insertBefore(node, el.childNodes[i] ?? null);
            return;
        }
        if (there !== el.childNodes[i]) el.insertBefore(there, el.childNodes[i] ?? null);
        morph(there, node);
    });
    while (el.childNodes.length > fresh.length) el.lastChild?.remove();
}
