/* How full the leader is, and which namespaces send the commands. */
import { get } from "./api.js";
import { h } from "./dom.js";
import { mayAll } from "./me.js";
import { card, empty, shows, table } from "./parts.js";
import { number, t } from "./text.js";

const ALERT_PERCENT = 80,
    NAMESPACES_SHOWN = 5;

/** @param {number} percent */
const drawMeter = (percent) =>
    h(
        "div",
        { class: "meter" },
        h("span", null, `${percent}%`),
        h("i", { vars: { "--part": `${percent}%` } }),
    );

/** @param {any[]} list */
const drawNamespaces = (list) =>
    list.length === 0
        ? empty(t("capacity.idle"))
        : table(
              [t("capacity.namespace"), t("capacity.share"), t("capacity.rate")],
              [...list]
                  .sort((a, b) => b.sharePercent - a.sharePercent)
                  .slice(0, NAMESPACES_SHOWN)
                  .map((n) => [
                      n.namespace === "" || n.namespace === "*"
                          ? t(n.namespace ? "capacity.others" : "capacity.default")
                          : h("b", { class: "mono wrap" }, n.namespace),
                      drawMeter(n.sharePercent),
                      number(n.commandsPerSecond),
                  ]),
              ["", "", "num"],
          );

/** @param {any} c the response of GET /cluster/capacity */
const drawCapacity = (c) => [
    h(
        "div",
        { class: "body" },
        h("b", null, t("capacity.used", { percent: c.usedPercent })),
        c.usedPercent >= ALERT_PERCENT && h("div", { class: "note bad" }, t("capacity.full")),
    ),
    h(
        "div",
        { class: "two even" },
        table(
            [t("capacity.resource"), t("capacity.utilization"), t("capacity.busy")],
            c.resources.map((/** @type {any} */ r) => [
                t(`capacity.resource.${r.resource}`),
                drawMeter(r.usedPercent),
                `${r.busyPercent}%`,
            ]),
            ["", "", "num"],
        ),
        drawNamespaces(c.namespaces),
    ),
];

/** The card, and the function that reloads it. */
export function openCapacity() {
    if (!mayAll("viewer")) return { node: null, load() {} };
    const body = h("div", { class: "capacity" });
    const load = shows(body, () => get("/cluster/capacity"), drawCapacity);
    return { node: card(t("capacity"), body, h("span", { class: "soft small" }, t("capacity.hint"))), load };
}
