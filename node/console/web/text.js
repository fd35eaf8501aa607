/* Words in two languages, numbers and times. */
import { en } from "./en.js";
import { zh } from "./zh.js";

export const language = document.documentElement.lang === "zh" ? "zh" : "en";
/** @type {Record<string, string>} */
const words = language === "zh" ? zh : en;
const locale = language === "zh" ? "zh-CN" : "en-GB";

/**
 * The text with this name; `{x}` in it becomes `values.x`, and `{x|one|many}` one of the two words.
 * @param {string} name
 * @param {Record<string, string | number>} [values]
 * @returns {string}
 */
export function t(name, values = {}) {
    const text = words[name] ?? en[name] ?? name;
    return text.replace(/\{(\w+)(?:\|([^|}]*)\|([^|}]*))?\}/g, (whole, key, one, many) => {
        const value = String(values[key] ?? whole);
        return one === undefined ? value : value === "1" ? one : many;
    });
}

/**
 * Is there such a text?
 * @param {string} name
 */
export const has = (name) => name in en;

/** The server's sentences that the console knows.  `{x}` stands for a number, or at the end for any text. */
const sentences = Object.keys(en)
    .filter((name) => /^(warning|refusal)\./.test(name))
    .map((name) => {
        const literal = en[name].replace(/[.*+?^$()|[\]\\]/g, "\\$&");
        const source = literal.replace(/\{(\w+)\}$/, "(?<$1>.*)").replace(/\{(\w+)\}/g, "(?<$1>\\d+)");
        return { name, pattern: new RegExp(`^${source}$`) };
    });

/**
 * Translates a warning of GET /cluster or a refusal, which are English text.  An unknown one stays as it is.
 * @param {string} text
 */
export function translateSentence(text) {
    const known = sentences.find(({ pattern }) => pattern.test(text));
    return known ? t(known.name, known.pattern.exec(text)?.groups) : text;
}

/** @param {string} to */
export function speak(to) {
    localStorage.setItem("assent.language", to);
    location.reload();
}

/** Are times shown in UTC, and not in the browser's time zone? */
export const usesUtc = localStorage.getItem("assent.zone") === "UTC";
const timeZone = usesUtc ? "UTC" : undefined;

/** @param {string} to "UTC" or "local" */
export function setZone(to) {
    localStorage.setItem("assent.zone", to);
    location.reload();
}

/**
 * As 2026-12-29T14:05:09, in the chosen time zone.
 * @param {number} ms
 */
export const formatIso = (ms) =>
    new Date(ms - (usesUtc ? 0 : new Date(ms).getTimezoneOffset() * 60e3)).toISOString().slice(0, 19);
/** @param {string} text as formatIso() writes it */
export const parseIso = (text) => Date.parse(usesUtc ? `${text}Z` : text);

const whole = new Intl.NumberFormat(locale);
const clock = new Intl.DateTimeFormat(locale, {
    hour: "2-digit",
    minute: "2-digit",
    second: "2-digit",
    hourCycle: "h23",
    timeZone,
});
const day = new Intl.DateTimeFormat(locale, { day: "numeric", month: "short", timeZone });
const dayAndYear = new Intl.DateTimeFormat(locale, { day: "numeric", month: "short", year: "numeric", timeZone });
const full = new Intl.DateTimeFormat(locale, { dateStyle: "medium", timeStyle: "long", timeZone });

/** @param {any} n a number, or one that is too large for that: as text, or as parse() keeps it */
export const number = (n) => whole.format(n?.rawJSON ?? n);

/**
 * 0.4 ms, 12 ms, 3.4 s, 5 min, 2 h, 3 d.
 * @param {number} ms
 */
export function span(ms) {
    const a = Math.abs(ms);
    const [n, unit] =
        a < 1000
            ? [a, "ms"]
            : a < 60e3
              ? [a / 1e3, "s"]
              : a < 3600e3
                ? [a / 60e3, "min"]
                : a < 86400e3
                  ? [a / 3600e3, "h"]
                  : [a / 86400e3, "d"];
    return `${n < 10 && n % 1 !== 0 ? n.toFixed(1).replace(/\.0$/, "") : Math.round(n)} ${t("unit." + unit)}`;
}

/**
 * Today the time, else the day too, and the year if it is another.
 * @param {number} us
 */
export function when(us) {
    const date = new Date(us / 1000);
    const time = clock.format(date) + (usesUtc ? " UTC" : "");
    const shares = (/** @type {number} */ n) => formatIso(us / 1000).slice(0, n) === formatIso(Date.now()).slice(0, n);
    return shares(10) ? time : `${(shares(4) ? day : dayAndYear).format(date)} ${time}`;
}

/**
 * With milliseconds.
 * @param {number} us
 */
export const precisely = (us) =>
    clock.format(new Date(us / 1000)) + "." + String(Math.floor(us / 1000) % 1000).padStart(3, "0");
/** @param {number} us */
export const fully = (us) => full.format(new Date(us / 1000));
/** @param {number} us */
export const ago = (us) => t("ago", { span: span(Math.max(0, Date.now() - us / 1000)) });
/** @param {number} n */
export function bytes(n) {
    const units = ["B", "KB", "MB", "GB", "TB"];
    let i = 0;
    for (; n >= 1000 && i < units.length - 1; i++) n /= 1024;
    return `${n < 10 && i > 0 ? n.toFixed(1) : Math.round(n)} ${units[i]}`;
}
