/* History that has moved to the archive: reading during an outage, its marks, and the archive's own state. */
import { Refusal, get, session } from "./api.js";
import { fill, h } from "./dom.js";
import { mayAll } from "./me.js";
import { card, facts, serially, staleNote } from "./parts.js";
import { number, span, t } from "./text.js";

/* A read from an archive that hangs takes seconds, and other reads queue behind it. */
const RETRY_AFTER_MS = 10000;

/** @type {{error: Refusal, untilMs: number} | null} */
let outage = null;

/**
 * Like get(), but while the archive is unavailable the result is what the cluster holds, with the error in
 * `archiveError`.  What the cluster lacks then is not reported as unknown.
 * @param {string} path
 * @param {Record<string, any>} [values]
 * @returns {Promise<any>}
 */
export async function getAvailable(path, values = {}, namespace = session.namespace) {
    let error = outage !== null && Date.now() < outage.untilMs ? outage.error : null;
    if (error === null) {
        try {
            return await get(path, values, namespace);
        } catch (failure) {
            if (!(failure instanceof Refusal) || failure.code !== "ARCHIVE_UNAVAILABLE") throw failure;
            error = failure;
            outage = { error, untilMs: Date.now() + RETRY_AFTER_MS };
        }
    }
    try {
        return { ...(await get(path, { ...values, archive: "false" }, namespace)), archiveError: error };
    } catch (failure) {
        if (!(failure instanceof Refusal) || failure.status !== 404) throw failure;
        outage = null; /* so that a retry asks the archive */
        throw new Refusal(error.status, error.code, "");
    }
}

export const drawArchivedMark = () => h("span", { class: "badge bare archived" }, t("archive.mark"));

/**
 * Why a listing or a transaction is incomplete; false if it is not.
 * @param {any} data of getAvailable()
 * @param {() => void} reload
 */
export function drawArchiveNote(data, reload) {
    const retry = () => {
        outage = null;
        reload();
    };
    const down = data.archiveError !== undefined;
    if (data.status !== undefined && !data.detailsOmitted) return false; /* a transaction that is whole */
    if (!down && !data.detailsOmitted && !data.archiveMissing) return false;
    return h(
        "div",
        { class: "note warn archive-note", role: "alert" },
        h(
            "div",
            { class: "row" },
            h(
                "span",
                { class: "grow" },
                down && [h("b", null, t("error.ARCHIVE_UNAVAILABLE")), " "],
                data.detailsOmitted ? t("archive.outcome.only") : down && t("archive.cluster.only"),
                data.archiveMissing && [" ", t("archive.gap", { n: number(data.archiveMissing) })],
            ),
            down && h("button", { class: "small-act", onclick: retry }, t("again")),
        ),
    );
}

/** @param {any} a the response of GET /archive */
function drawState(a) {
    const [tone, state] = a.lastError
        ? ["bad", "failing"]
        : a.missing > 0
          ? ["bad", "incomplete"]
          : a.backfilling
            ? ["busy", "backfilling"]
            : ["good", "working"];
    const lagMs = a.oldestUs > 0 ? Math.max(a.lagMs, Date.now() - a.oldestUs / 1000) : 0;
    return card(
        t("archive"),
        h(
            "div",
            { class: "body stack" },
            a.lastError && h("div", { class: "text bad" }, a.lastError),
            a.missing > 0 && h("div", { class: "note bad" }, t("archive.gap", { n: number(a.missing) })),
            facts([
                [t("archive.target"), h("span", { class: "mono" }, `${a.resource} / ${a.schema}`)],
                [t("archive.backlog"), number(a.backlog)],
                [t("archive.lag"), lagMs > 0 ? span(lagMs) : "–"],
                [t("archive.written"), number(a.written)],
                [
                    t("archive.retention"),
                    a.retentionDays > 0 ? `${a.retentionDays} ${t("unit.d")}` : t("archive.forever"),
                ],
            ]),
        ),
        h("span", { class: `badge ${tone}` }, h("span", null, t(`archive.${state}`))),
    );
}

/** The card, which is absent without an archive, and the function that reloads it. */
export function openArchiveState() {
    const node = h("div", { class: "stack archive-state", hidden: true });
    /** @type {any} */
    let last = null;
    const load = serially(async () => {
        if (!mayAll("viewer")) return;
        let note = null;
        try {
            last = await get("/archive");
        } catch (error) {
            note = staleNote(error);
        }
        node.hidden = !last?.enabled;
        fill(node, last?.enabled ? [note, drawState(last)] : []);
    });
    load();
    return { node, load };
}
