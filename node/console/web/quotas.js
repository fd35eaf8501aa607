/* The quotas and usage of namespaces, and the pauses of calls. */
import { get } from "./api.js";
import { h } from "./dom.js";
import { mayAll } from "./me.js";
import { nameNamespace } from "./namespaces.js";
import { card, empty, every, shows, since, table } from "./parts.js";
import { bytes, number, t } from "./text.js";

const QUOTAS = ["openTransactions", "storedBytes", "requestsPerSecond"];
const LISTED_MAX = 1000;
const POLL_MS = 5000;

/** @param {any} row @param {string} quota */
function drawUsage(row, quota) {
    const format = quota === "storedBytes" ? bytes : number;
    const [used, limit] = [row.usage[quota], row.limits[quota]];
    const text = (quota === "storedBytes" && !row.complete ? "≥ " : "") + format(used);
    if (limit === 0) return text;
    const tone = used >= limit ? "bad" : used >= 0.8 * limit ? "warn" : "";
    return h("span", { class: `badge bare ${tone}` }, `${text} / ${format(limit)}`);
}

/** @param {any} page */
const drawQuotas = (page) =>
    page.quotas.length === 0
        ? empty(t("ns.none"), t("ns.none.more"))
        : [
              page.next && h("div", { class: "note warn" }, t("quota.more", { n: number(LISTED_MAX) })),
              table(
                  [t("ns.name"), ...QUOTAS.map((quota) => t(`quota.${quota}`))],
                  page.quotas.map((/** @type {any} */ row) => [
                      nameNamespace(row.namespace),
                      ...QUOTAS.map((quota) => drawUsage(row, quota)),
                  ]),
                  ["", "num", "num", "num"],
              ),
          ];

/** @param {any} list */
const drawPauses = ({ pauses }) =>
    pauses.length === 0
        ? empty(t("quota.pauses.none"))
        : table(
              [t("quota.paused"), t("ns.name"), t("quota.since"), t("act.by"), t("act.reason")],
              pauses.map((/** @type {any} */ p) => [
                  h("span", { class: "mono wrap" }, p.prefix ?? p.businessType),
                  p.prefix ? t("quota.all") : nameNamespace(p.namespace),
                  since(p.sinceUs),
                  p.by,
                  p.reason,
              ]),
          );

/** Without a role for all namespaces, only the selected one can be read. */
const readQuotas = async () =>
    mayAll("viewer") ? get("/quotas", { limit: LISTED_MAX }) : { quotas: [await get("/quota")] };

/** @type {import("./app.js").Opens} */
export function quotas() {
    const [usage, pauses] = [h("div"), h("div")];
    const loads = [shows(usage, readQuotas, drawQuotas), shows(pauses, () => get("/pauses"), drawPauses)];
    return {
        node: h(
            "div",
            { class: "stack" },
            h("h1", null, t("nav.quotas")),
            h("p", { class: "lead" }, t("quota.lead")),
            card(t("quota.usage"), usage),
            card(t("quota.pauses"), pauses),
        ),
        close: every(POLL_MS, () => loads.forEach((load) => load())),
    };
}
