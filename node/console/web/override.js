/* A decision that contradicts the databases: shows the evidence of the refusal, and offers the override. */
import { Refusal, send } from "./api.js";
import { h } from "./dom.js";
import { t } from "./text.js";

/* The state machine stores this message, so its words never change. */
const CONTRADICTION =
    /^this contradicts the evidence: (.*?)(\. An override would leave a heuristic outcome)?$/s;

/**
 * The evidence in the message of a refusal; null if it was refused for another reason.
 * @param {string} message
 */
export const findEvidence = (message) => CONTRADICTION.exec(message)?.[1] ?? null;

/** A part of a dialog.  It stays hidden until there is evidence to show. */
export class Override {
    constructor() {
        this.node = h("div", { class: "note bad override", hidden: true });
    }

    /** The value of the field `override`. */
    get value() {
        return this.node.querySelector("input:checked") ? true : undefined;
    }

    /** @param {string[]} evidence one line each; none: hide the offer */
    offer(evidence) {
        this.node.hidden = evidence.length === 0;
        this.node.replaceChildren(
            h("b", null, t("override.evidence")),
            h(
                "ul",
                { class: "preview" },
                evidence.map((line) => h("li", { class: "mono small wrap" }, line)),
            ),
            h("label", { class: "check wrap" }, h("input", { type: "checkbox" }), t("override.choose")),
        );
    }

    /**
     * Send an action for one transaction.
     * @param {string} xid
     * @param {string} act
     * @param {Record<string, any>} fields
     */
    async send(xid, act, fields) {
        try {
            await send("POST", `/transaction/${encodeURIComponent(xid)}/${act}`, {
                ...fields,
                override: fields.override ?? this.value,
            });
        } catch (error) {
            const evidence = error instanceof Refusal ? findEvidence(error.message) : null;
            if (evidence === null) throw error;
            this.offer([evidence]);
            throw new Error(t("override.refused"));
        }
    }
}
