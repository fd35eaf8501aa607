/* Saving a listing of transactions, locks, namespaces or audit records as a CSV or JSON file.
 *
 * Transactions are saved as the list shows them, with their present values, even if an action has made them
 * leave the filter.  If some are selected, only those are saved.  A saga of declared steps has the mode SAGA,
 * and a process the mode PROCESS. */
import { h } from "./dom.js";
import { ask, choice, field, pretty } from "./parts.js";
import { number, t } from "./text.js";

const ROWS_MAX = 100000;

/* Text that a spreadsheet would run as a formula, or turn into a number or date and so lose digits. */
const FORMULA = /^[\t\r\n']|^\s*[=+\-@＝＋－＠]/;
const NUMBER = /^\s*\.?\d[\d\s.,:/%eE+-]*$/;

/**
 * Such text gets a leading apostrophe; so does text that has one, which makes the rule reversible.
 * @param {any} value
 */
function formatCell(value) {
    if (typeof value !== "string") return value === undefined || value === null ? "" : JSON.stringify(value);
    const text = FORMULA.test(value) || NUMBER.test(value) ? `'${value}` : value;
    return `"${text.replaceAll('"', '""')}"`;
}

/**
 * RFC 4180, with the byte order mark that Excel needs to read UTF-8. A field `xUs` becomes a column `x` in
 * ISO 8601.
 * @param {string[]} columns
 * @param {any[]} rows
 */
function formatCsv(columns, rows) {
    /** @param {any} row @param {string} name */
    const read = (row, name) =>
        !name.endsWith("Us") ? row[name] : row[name] > 0 ? new Date(row[name] / 1000).toISOString() : null;
    const lines = [
        columns.map((name) => name.replace(/Us$/, "")),
        ...rows.map((row) => columns.map((name) => formatCell(read(row, name)))),
    ];
    return "\ufeff" + lines.map((cells) => cells.join(",") + "\r\n").join("");
}

/** @param {string} name @param {string} type @param {string} text */
function saveFile(name, type, text) {
    const url = URL.createObjectURL(new Blob([text], { type }));
    h("a", { href: url, download: name }).click();
    setTimeout(() => URL.revokeObjectURL(url), 60000);
}

/**
 * @param {string} name begins the file's name
 * @param {string[]} columns the fields that CSV has; JSON has all
 * @param {() => AsyncIterable<any[]>} read gives all rows, page by page
 * @param {() => {selected?: number, everywhere?: boolean}} [describe] what `read` gives now
 */
export function drawExportButton(name, columns, read, describe = () => ({})) {
    const open = () => {
        const progress = h("p", { class: "soft", "aria-live": "polite" });
        const { selected, everywhere } = describe();
        const dialog = ask({
            title: t("export"),
            verb: t("export.go"),
            needs: "",
            everywhere,
            body: [
                h("p", null, selected ? t("export.selected", { n: number(selected) }) : t("export.what")),
                field(
                    t("export.format"),
                    choice(
                        "format",
                        [
                            ["csv", "CSV"],
                            ["json", "JSON"],
                        ],
                        "csv",
                    ),
                    t("export.hint"),
                ),
                progress,
            ],
            act: async ({ format }) => {
                const rows = [];
                for await (const page of read()) {
                    if (!dialog.open) return;
                    if (rows.push(...page) > ROWS_MAX)
                        throw new Error(t("export.many", { n: number(ROWS_MAX) }));
                    progress.textContent = t("export.progress", { n: number(rows.length) });
                }
                const file = `assent-${name}-${new Date().toISOString().replace(/[-:]|\.\d+/g, "")}.${format}`;
                if (format === "csv") saveFile(file, "text/csv;charset=utf-8", formatCsv(columns, rows));
                else saveFile(file, "application/json", pretty(rows) + "\n");
                return t("export.done", { n: number(rows.length) });
            },
        });
    };
    return h("button", { class: "export", onclick: open }, t("export"));
}
