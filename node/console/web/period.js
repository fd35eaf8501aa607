/* A filter by time: `fromUs` and `toUs` in the address of the page, shown in the chosen time zone. */
import { h } from "./dom.js";
import { choice } from "./parts.js";
import { formatIso, parseIso, span, t } from "./text.js";

const PRESETS_MS = [15 * 60e3, 3600e3, 86400e3, 7 * 86400e3];

/** @typedef {{fromUs: string, toUs: string}} Period an empty bound is open */

/** @param {URLSearchParams} params @returns {Period} */
export const readPeriod = (params) => ({
    fromUs: params.get("fromUs") ?? "",
    toUs: params.get("toUs") ?? "",
});

/**
 * As the value of a datetime-local input.
 * @param {string} us
 */
function formatInput(us) {
    const ms = Number(us) / 1000;
    if (!(ms > 0 && ms < Date.UTC(9999, 0))) return "";
    return formatIso(ms);
}

/** @param {Period} period @param {(period: Period) => void} change */
export function drawPeriod(period, change) {
    /** @param {"fromUs" | "toUs"} bound */
    const input = (bound) =>
        h(
            "label",
            { class: "check small soft" },
            t(`period.${bound}`),
            h("input", {
                type: "datetime-local",
                name: bound,
                step: 1,
                min: "1971-01-01T00:00",
                max: "2200-01-01T00:00",
                value: formatInput(period[bound]),
                onchange: (/** @type {any} */ { target }) => {
                    if (!target.validity.valid) return; /* such as a year that is half typed */
                    change({ ...period, [bound]: target.value && String(parseIso(target.value) * 1000) });
                },
            }),
        );
    const choose = (/** @type {any} */ { target }) => {
        const ms = Number(target.value);
        target.value = "";
        change({ fromUs: ms > 0 ? String(Math.floor((Date.now() - ms) / 1000) * 1e6) : "", toUs: "" });
    };
    /** @type {[string, string][]} */
    const presets = PRESETS_MS.map((ms) => [String(ms), t("period.last", { span: span(ms) })]);
    return h(
        "div",
        { class: "period" },
        choice("period", [["", t("period")], ...presets, ["0", t("period.any")]], "", {
            "aria-label": t("period"),
            onchange: choose,
        }),
        input("fromUs"),
        input("toUs"),
        period.fromUs &&
            period.toUs &&
            Number(period.fromUs) >= Number(period.toUs) &&
            h("span", { class: "bad small", role: "alert" }, t("period.reversed")),
    );
}
