/* A workflow has no branches that the cluster calls: the application runs its steps and records them. */
import { h } from "./dom.js";
import { badge, card, drawUrl, drawValue, empty, facts, time } from "./parts.js";
import { t } from "./text.js";

/**
 * As events and the timeline name a step.
 * @param {any} step
 */
export const nameStep = (step) => `${step.branch}/${step.op}`;

/** @param {any} step */
const drawStep = (step) =>
    h(
        "li",
        { class: "branch", "data-key": nameStep(step) },
        h(
            "div",
            { class: "row" },
            h("b", { class: "wrap" }, step.branch),
            h("code", { class: "soft" }, step.op),
            badge(step.status, `step.${step.status}`),
            h("span", { class: "soft small" }, time(step.recordedUs)),
        ),
        drawValue(t("result"), step.data),
    );

/**
 * @param {any} tx
 * @returns {import("./story.js").Line[]}
 */
export const listWorkflowLines = (tx) =>
    (tx.steps ?? []).map((/** @type {any} */ step) => ({
        timeUs: step.recordedUs,
        rank: -1,
        what: [h("b", null, nameStep(step)), " ", badge(step.status, `step.${step.status}`)],
    }));

/** @param {any} tx */
export const drawSteps = (tx) =>
    card(
        t("steps", { n: tx.steps.length }),
        tx.steps.length > 0 ? h("ul", null, tx.steps.map(drawStep)) : empty(t("steps.none")),
    );

/** @param {any} tx */
export const drawWorkflow = (tx) =>
    card(
        t("workflow"),
        h(
            "div",
            { class: "body stack workflow" },
            facts([
                [t("db.name"), tx.name],
                [t("workflow.callback"), drawUrl(tx.callbackUrl)],
                [t("workflow.callbacks"), tx.callbackUrl && tx.callbacks],
                [t("workflow.next"), tx.finishedUs === 0 && tx.nextCallbackUs > 0 && time(tx.nextCallbackUs)],
            ]),
            drawValue(t("workflow.data"), tx.data),
            drawValue(t("result"), tx.result),
        ),
    );
