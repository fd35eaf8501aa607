/* Requests to the node that served this page: its public HTTP interface, nothing else. */

/** Where the node's paths begin: a proxy may serve them below a prefix. */
export const ROOT = new URL("..", location.href).href.replace(/\/$/, "");
export const BASE = `${ROOT}/api/v1`;
const PATIENCE_MS = 20000; /* an election takes seconds */
const READ_TIMEOUT_MS = 30000;
const PROBE_TIMEOUT_MS = 5000;
/* A browser opens six connections to a host. Two stay free for the event stream and the probe. */
const READS_MAX = 4;
/* Clusters below two prefixes of one host share the browser's storage, but must not share a token. */
const SCOPE = ROOT.slice(location.origin.length);

/** What the node said instead of doing it. */
export class Refusal extends Error {
    /** @param {number} status @param {string} code @param {string} message */
    constructor(status, code, message) {
        super(message);
        this.status = status; /* 0: no answer came */
        this.code = code;
    }
}

export const heard = { login: () => {} };

/** @param {string} name @param {string} value */
const store = (name, value) =>
    value ? sessionStorage.setItem(name + SCOPE, value) : sessionStorage.removeItem(name + SCOPE);

export const session = {
    get token() {
        return sessionStorage.getItem("assent.token" + SCOPE) ?? "";
    },
    set token(v) {
        store("assent.token", v);
    },
    get namespace() {
        return sessionStorage.getItem("assent.namespace" + SCOPE) ?? "";
    },
    set namespace(v) {
        store("assent.namespace", v);
    },
    /* the page that the last user was on when their token ceased to be valid */
    get interrupted() {
        return sessionStorage.getItem("assent.interrupted" + SCOPE) ?? "";
    },
    set interrupted(v) {
        store("assent.interrupted", v);
    },
    /* for the record of what operators do */
    get name() {
        return localStorage.getItem("assent.name") ?? "";
    },
    set name(v) {
        localStorage.setItem("assent.name", v);
    },
};

/**
 * fetch() sends each character of a header as one byte, and the node reads UTF-8.
 * @param {string} text
 */
const encodeHeader = (text) => String.fromCharCode(...new TextEncoder().encode(text));

export function headers(namespace = session.namespace) {
    /** @type {Record<string, string>} */
    const out = {};
    if (session.token) out.Authorization = `Bearer ${encodeHeader(session.token)}`;
    if (namespace) out["X-Assent-Namespace"] = encodeHeader(namespace);
    return out;
}

/**
 * JSON whose numbers stay as they were written, also those that JavaScript would round.
 * @param {string} text
 */
export function parse(text) {
    const raw = /** @type {any} */ (JSON).rawJSON;
    return JSON.parse(
        text,
        /** @type {any} */ (
            (/** @type {string} */ _, /** @type {any} */ v, /** @type {any} */ context) =>
                raw !== undefined &&
                typeof v === "number" &&
                context?.source !== undefined &&
                String(v) !== context.source
                    ? raw(context.source)
                    : v
        ),
    );
}

/** @param {Record<string, any>} values */
export function query(values) {
    const list = Object.entries(values).filter(
        ([, v]) => v !== "" && v !== null && v !== undefined && v !== false,
    );
    return list.length === 0
        ? ""
        : "?" + new URLSearchParams(list.map(([k, v]) => [k, String(v)])).toString();
}

/** @param {number} ms */
export const pause = (ms) => new Promise((done) => setTimeout(done, ms));

/** @param {number} status @param {string} text */
function refusal(status, text) {
    try {
        const error = JSON.parse(text).error;
        if (typeof error.code === "string") return new Refusal(status, error.code, error.message);
    } catch {
        /* it is not the node's */
    }
    /* A proxy's own 502, 503 or 504 means that the node did not respond to it. */
    return status >= 502 ? new Refusal(0, "UNREACHABLE", "") : new Refusal(status, "HTTP", `HTTP ${status}`);
}

/**
 * One attempt. Returns the parsed body, or throws a Refusal.
 * @param {string} path below /api/v1
 * @param {RequestInit} options
 * @param {number} [timeoutMs]
 */
async function attempt(path, options, timeoutMs) {
    const stop = new AbortController();
    const timer = timeoutMs && setTimeout(() => stop.abort(), timeoutMs);
    let answer, text;
    try {
        answer = await fetch(BASE + path, { ...options, cache: "no-store", signal: stop.signal });
        text = await answer.text();
        if (answer.ok) return parse(text);
    } catch {
        throw new Refusal(0, "UNREACHABLE", "");
    } finally {
        clearTimeout(timer);
    }
    if (answer.status === 401) heard.login();
    throw refusal(answer.status, text);
}

/**
 * Ask until there is an answer.  Nothing happened after a 503 or 429.
 * @param {() => Promise<any>} ask
 * @param {boolean} repeatable it may be repeated even if it was performed
 */
async function persist(ask, repeatable) {
    const until = Date.now() + PATIENCE_MS;
    for (let wait = 300; ; wait = Math.min(wait * 2, 3000)) {
        try {
            return await ask();
        } catch (error) {
            const { status, code } = /** @type {Refusal} */ (error);
            if (code === "ARCHIVE_UNAVAILABLE") throw error; /* the page shows what it can instead */
            const again =
                status === 503 || status === 429 || (repeatable && (status === 0 || status === 504));
            if (!again || Date.now() + wait > until) throw error;
        }
        await pause(wait);
    }
}

/** @type {((value: null) => void)[]} */
const queuedReads = [];
let activeReads = 0;

/** @param {string} path @param {RequestInit} options */
async function attemptRead(path, options) {
    if (activeReads < READS_MAX) activeReads++;
    else await new Promise((start) => queuedReads.push(start));
    try {
        return await attempt(path, options, READ_TIMEOUT_MS);
    } finally {
        const next = queuedReads.shift();
        next ? next(null) : activeReads--;
    }
}

/**
 * @param {string} path below /api/v1
 * @returns {Promise<any>} the whole body
 */
export function getDocument(path, namespace = session.namespace) {
    const options = { headers: headers(namespace) };
    return persist(() => attemptRead(path, options), true);
}

/**
 * @param {string} path below /api/v1
 * @param {Record<string, any>} [values] for the query
 * @returns {Promise<any>} the answer's `data`
 */
export async function get(path, values = {}, namespace = session.namespace) {
    return (await getDocument(path + query(values), namespace)).data;
}

/**
 * The rows of a listing, page by page.
 * @param {string} path
 * @param {Record<string, any>} values
 * @param {string} member that holds the rows
 * @returns {AsyncGenerator<any[]>}
 */
export async function* getPages(path, values, member) {
    for (let after = ""; after !== null;) {
        const page = await get(path, { ...values, after });
        yield page[member];
        after = page.next;
    }
}

/**
 * Like get(), but one attempt with a short timeout, ahead of all queued reads.
 * @param {string} path
 */
export const probe = async (path) => (await attempt(path, { headers: headers() }, PROBE_TIMEOUT_MS)).data;

/**
 * @param {"POST" | "PUT" | "DELETE"} method
 * @param {string} path
 * @param {Record<string, any>} values what is undefined or empty is left out
 * @param {Record<string, string>} [written] members whose JSON somebody wrote: sent as it stands
 * @returns {Promise<any>}
 */
export async function send(method, path, values = {}, written = {}, namespace = session.namespace) {
    const keep = Object.fromEntries(Object.entries(values).filter(([, v]) => v !== undefined && v !== ""));
    const members = [
        ...Object.entries(keep).map(([k, v]) => `${JSON.stringify(k)}:${JSON.stringify(v)}`),
        ...Object.entries(written).map(([k, v]) => `${JSON.stringify(k)}:${v}`),
    ];
    const key = Array.from(crypto.getRandomValues(new Uint8Array(16)), (b) =>
        b.toString(16).padStart(2, "0"),
    ).join("");
    const bare = method === "DELETE";
    const options = {
        method,
        headers: {
            ...headers(namespace),
            "Idempotency-Key": `console-${key}`,
            ...(bare ? {} : { "Content-Type": "application/json" }),
        },
        body: bare ? undefined : `{${members.join(",")}}`,
    };
    /* A command's key makes a second attempt find the first.  A change of the cluster has none. */
    const repeatable = !path.startsWith("/cluster");
    return (await persist(() => attempt(path + (bare ? query(keep) : ""), options), repeatable)).data;
}
