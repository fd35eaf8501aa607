/* Two-phase commit, step by step: a transfer between two banks, with a fault of one's choice.
 *
 * Everything shown happened: the steps are the events of a real transaction.  They are only told
 * one after the other, since together they would take a tenth of a second. */
import { get, pause, send, session } from "./api.js";
import { fill, h } from "./dom.js";
import { ALL, Live } from "./live.js";
import { card, choice, empty, field, linkTo, permit, say, sentence } from "./parts.js";
import { precisely, t } from "./text.js";

/**
 * What a scenario puts into the second branch, or does meanwhile.
 * @typedef {{fault?: Record<string, any>, confirm?: string, limit?: number, leader?: "hands over" | "dies"}} Scenario
 * @type {Record<string, Scenario>}
 */
const scenarios = {
    well: {},
    refuse: { fault: { op: "try", kind: "refuse" } },
    "lose-vote": { fault: { op: "try", kind: "lose" } },
    "lose-confirm": { fault: { op: "confirm", kind: "lose", times: 2 } },
    leader: { fault: { op: "confirm", kind: "hold", ms: 3000 }, leader: "hands over" },
    kill: { fault: { op: "confirm", kind: "hold", ms: 9000 }, leader: "dies" },
    stuck: { confirm: "/moved", limit: 3 },
};
const PACES = { slow: 1100, steps: Infinity, real: 0 };
const PHASES = ["prepare", "vote", "decide", "confirm"];

/**
 * One line of the drawing.  `side`: which bank; `out`: from the coordinator; `tone` of the arrow.
 * @typedef {{phase: string, note?: string, tone?: string, at: number, arrows?: {side: number, out: boolean, text: string, tone?: string}[]}} Step
 */

/** @param {string} name @param {string} value */
const remembered = (name, value) => localStorage.getItem(`assent.play.${name}`) ?? value;

/** @type {import("./app.js").Opens} */
export function play() {
    let scenario = "well",
        pace = /** @type {keyof typeof PACES} */ ("slow"),
        closed = false,
        runs = false,
        kills = false,
        timer = 0;
    /** @type {Step[]} */
    let steps = [];
    let shown = 0;
    let xid = "",
        decision = "",
        ended = "";
    /** @type {Live | null} */
    let live = null;
    const stage = h("div", { class: "stage" }),
        choose = h("div", { class: "stack" });

    /** @param {string} name */
    const sideOf = (name) => (name === "debit" ? 0 : 1);

    /**
     * What an event means, as lines.
     * @param {import("./live.js").Happening} e
     */
    function tell(e) {
        const at = e.timeMs * 1000,
            side = sideOf(e.branch ?? "");
        const back = decision === "ROLLING_BACK";
        if (e.event === "transaction" && e.status === "RUNNING") {
            steps.push({ phase: "prepare", note: t("play.begun"), at });
            steps.push({
                phase: "prepare",
                at,
                arrows: [0, 1].map((s) => ({
                    side: s,
                    out: true,
                    text: t(s ? "play.try.credit" : "play.try.debit"),
                })),
            });
        } else if (e.event === "branch" && e.status === "TRIED") {
            steps.push({
                phase: "vote",
                at,
                arrows: [{ side, out: false, text: t("play.yes"), tone: "good" }],
            });
        } else if (e.event === "call" && e.outcome === "failure") {
            steps.push({
                phase: "vote",
                at,
                arrows: [{ side, out: false, text: t("play.no"), tone: "bad" }],
            });
        } else if (e.event === "call" && e.outcome === "error") {
            const first = e.op === "try";
            steps.push({
                phase: first ? "vote" : "confirm",
                at,
                arrows: [{ side, out: false, text: e.detail ?? "", tone: "lost" }],
            });
            if (scenario !== "stuck" || (e.attempts ?? 0) < 3)
                steps.push({
                    phase: first ? "vote" : "confirm",
                    at,
                    arrows: [{ side, out: true, text: t("play.again", { op: t(`play.op.${e.op}`) }) }],
                });
        } else if (
            e.event === "transaction" &&
            (e.status === "COMMITTING" || e.status === "ROLLING_BACK") &&
            decision === ""
        ) {
            decision = e.status;
            const no = e.status === "ROLLING_BACK";
            steps.push({
                phase: "decide",
                note: t(no ? "play.decide.back" : "play.decide.commit"),
                tone: no ? "warn" : "good",
                at,
            });
            steps.push({
                phase: "confirm",
                at,
                arrows: [0, 1].map((s) => ({
                    side: s,
                    out: true,
                    text: t(no ? "play.op.cancel" : "play.op.confirm"),
                })),
            });
        } else if (e.event === "branch" && (e.status === "CONFIRMED" || e.status === "CANCELLED")) {
            steps.push({
                phase: "confirm",
                at,
                arrows: [{ side, out: false, text: t(back ? "play.undone" : "play.done"), tone: "good" }],
            });
        } else if (e.event === "transaction" && e.status === "SUSPENDED") {
            steps.push({ phase: "confirm", note: t("play.suspended"), tone: "bad", at });
            ended = "SUSPENDED";
        } else if (e.event === "transaction" && e.final) {
            steps.push({
                phase: "end",
                note: t(back ? "play.end.back" : "play.end.commit"),
                tone: back ? "warn" : "good",
                at,
            });
            ended = e.status ?? "";
        }
        go();
    }

    /**
     * The leader changes while a bank holds back its answer.
     * @param {"hands over" | "dies"} how
     */
    async function change(how) {
        const before = (await get("/cluster")).leaderId,
            mine = xid;
        try {
            if (how === "hands over")
                await send("POST", "/cluster/transfer", {
                    by: session.name || "console",
                    reason: t("play.name.leader"),
                });
            else kills = true; /* the reader does it */
            draw();
            for (let i = 0; i < 150 && !closed && mine === xid && ended === ""; i++) {
                const now = await get("/cluster");
                /** @param {number} id */
                const name = (id) =>
                    now.nodes.find((/** @type {any} */ n) => n.id === id)?.name || String(id);
                if (now.leaderId !== before && now.leaderId !== 0) {
                    steps.push({
                        phase: "confirm",
                        note: t(how === "dies" ? "play.died" : "play.handed", {
                            old: name(before),
                            name: name(now.leaderId),
                        }),
                        tone: "warn",
                        at: Date.now() * 1000,
                    });
                    break;
                }
                await pause(100);
            }
        } catch (error) {
            say(sentence(error), true);
        }
        kills = false;
        go();
    }

    /** Show the next step when its time has come. */
    function go() {
        if (timer !== 0 || closed) return;
        if (shown >= steps.length || PACES[pace] === Infinity) {
            draw();
            return;
        }
        timer = window.setTimeout(
            () => {
                timer = 0;
                shown++;
                draw();
                go();
            },
            shown === 0 ? 0 : PACES[pace],
        );
    }

    /** @param {HTMLFormElement} form */
    async function begin(form) {
        const fields = /** @type {Record<string, string>} */ (Object.fromEntries(new FormData(form)));
        for (const name of ["from", "to", "amount"])
            localStorage.setItem(`assent.play.${name}`, fields[name]);
        const { fault, confirm, limit, leader } = scenarios[scenario];
        const cents = Math.round(Number(fields.amount) * 100);
        live?.close();
        clearTimeout(timer);
        timer = 0;
        [steps, shown, decision, ended, runs] = [[], 0, "", "", true];
        xid = `transfer-${Date.now().toString(36)}`;
        draw();
        if (stage.getBoundingClientRect().top > window.innerHeight / 2)
            stage.scrollIntoView({ behavior: "smooth" });
        /** @param {string} branch @param {string} bank @param {string} account @param {number} amount */
        const part = (branch, bank, account, amount) => ({
            branch,
            tryUrl: `${bank}/reserve`,
            confirmUrl: `${bank}${branch === "credit" && confirm ? confirm : "/confirm"}`,
            cancelUrl: `${bank}/cancel`,
            payload: { xid, branch, account, amount, ...(branch === "credit" && fault ? { fault } : {}) },
            ...(branch === "credit" && limit ? { retryLimit: limit } : {}),
        });
        try {
            await send("POST", "/transaction/begin", {
                xid,
                mode: "TCC",
                execute: true,
                businessType: "transfer",
                timeoutMs: 20000,
                retryBaseMs: 700,
                retryCapMs: 3000,
                branches: [
                    part("debit", fields.from, "alice", -cents),
                    part("credit", fields.to, "bob", cents),
                ],
            });
            let handed = false;
            live = new Live({ xid, after: ALL }, (e) => {
                tell(e);
                if (leader && !handed && e.event === "transaction" && e.status === "COMMITTING") {
                    handed = true;
                    setTimeout(() => change(leader), 600);
                }
            });
        } catch (error) {
            runs = false;
            say(sentence(error), true);
            draw();
        }
    }

    /** @param {Step} s @param {number} i */
    const line = (s, i) =>
        h(
            "li",
            { "data-key": i, class: s.note ? `note-line ${s.tone ?? ""}` : "arrows" },
            s.note
                ? h("span", null, s.note)
                : (s.arrows ?? []).map((a) =>
                      h(
                          "span",
                          {
                              class: `arrow ${a.side ? "east" : "west"} ${a.out ? "out" : "in"} ${a.tone ?? ""}`,
                          },
                          a.text,
                      ),
                  ),
            h("time", { class: "mono soft" }, precisely(s.at)),
        );

    function draw() {
        const told = steps.slice(0, shown),
            now = told.at(-1)?.phase ?? "",
            whole = shown >= steps.length;
        const unreachable = steps.some((s) => s.arrows?.some((a) => /connect/i.test(a.text)));
        fill(stage, [
            card(
                t("play.stage"),
                h(
                    "div",
                    { class: "body stack" },
                    h(
                        "ol",
                        { class: "phases" },
                        PHASES.map((p, i) =>
                            h(
                                "li",
                                {
                                    class: now === "end" || PHASES.indexOf(now) > i ? "past" : "",
                                    "aria-current": p === now && "step",
                                },
                                h("b", null, i + 1),
                                t(`play.phase.${p}`),
                            ),
                        ),
                    ),
                    !runs && steps.length === 0
                        ? empty(t("play.empty"), t("play.empty.more"))
                        : [
                              h(
                                  "p",
                                  { class: "lead", "aria-live": "polite" },
                                  now ? t(`play.says.${now}`) : t("loading"),
                              ),
                              kills &&
                                  h(
                                      "div",
                                      { class: "note warn" },
                                      h("b", null, t("play.kill")),
                                      h("pre", { class: "text" }, "assentctl local kill --leader"),
                                  ),
                              unreachable &&
                                  h(
                                      "div",
                                      { class: "note warn" },
                                      h("b", null, t("play.nobank")),
                                      h(
                                          "pre",
                                          { class: "text" },
                                          "assent-demo bank --listen 127.0.0.1:9001 --data bank-a --accounts alice=10000 &\nassent-demo bank --listen 127.0.0.1:9002 --data bank-b --accounts bob=0 &",
                                      ),
                                  ),
                              h(
                                  "div",
                                  { class: "lanes" },
                                  h("b", null, t("play.bank.alice")),
                                  h("b", null, "assent"),
                                  h("b", null, t("play.bank.bob")),
                              ),
                              h("ol", { class: "lines" }, told.map(line)),
                              whole &&
                                  ended !== "" &&
                                  h(
                                      "div",
                                      { class: "row" },
                                      h(
                                          "a",
                                          { class: "button", href: linkTo(xid) },
                                          t(ended === "SUSPENDED" ? "play.mend" : "play.look"),
                                      ),
                                  ),
                          ],
                ),
                PACES[pace] === Infinity &&
                    h(
                        "button",
                        {
                            class: "main-act small-act",
                            disabled: whole,
                            onclick: () => {
                                shown++;
                                draw();
                            },
                        },
                        t("play.next"),
                    ),
            ),
        ]);
    }

    function drawChoice() {
        fill(choose, [
            card(
                t("play.choose"),
                h(
                    "form",
                    {
                        class: "body stack",
                        onsubmit: (/** @type {any} */ e) => {
                            e.preventDefault();
                            begin(e.target);
                        },
                    },
                    h(
                        "div",
                        { class: "scenarios", role: "radiogroup", "aria-label": t("play.choose") },
                        Object.keys(scenarios).map((name) =>
                            h(
                                "label",
                                { class: "scenario" },
                                h("input", {
                                    type: "radio",
                                    name: "scenario",
                                    value: name,
                                    checked: name === scenario,
                                    ...(name === "leader" && permit("operator", true)),
                                    onchange: () => {
                                        scenario = name;
                                    },
                                }),
                                h(
                                    "span",
                                    null,
                                    h("b", null, t(`play.name.${name}`)),
                                    h("small", { class: "soft" }, t(`play.about.${name}`)),
                                ),
                            ),
                        ),
                    ),
                    h(
                        "div",
                        { class: "row" },
                        field(
                            t("play.amount"),
                            h("input", {
                                name: "amount",
                                type: "number",
                                min: 0.01,
                                step: 0.01,
                                value: remembered("amount", "25"),
                                required: true,
                            }),
                        ),
                        field(
                            t("play.pace"),
                            choice(
                                "pace",
                                Object.keys(PACES).map((p) => [p, t(`play.pace.${p}`)]),
                                pace,
                                {
                                    onchange: (/** @type {any} */ e) => {
                                        pace = e.target.value;
                                        go();
                                    },
                                },
                            ),
                        ),
                    ),
                    h(
                        "details",
                        null,
                        h("summary", null, t("play.banks")),
                        h(
                            "div",
                            { class: "stack" },
                            field(
                                t("play.bank.alice"),
                                h("input", {
                                    name: "from",
                                    class: "mono",
                                    value: remembered("from", "http://127.0.0.1:9001"),
                                    required: true,
                                }),
                            ),
                            field(
                                t("play.bank.bob"),
                                h("input", {
                                    name: "to",
                                    class: "mono",
                                    value: remembered("to", "http://127.0.0.1:9002"),
                                    required: true,
                                }),
                                t("play.banks.hint"),
                            ),
                        ),
                    ),
                    h("div", null, h("button", { class: "main-act", type: "submit", ...permit("client") }, t("play.go"))),
                ),
            ),
        ]);
    }
    drawChoice();
    draw();
    return {
        node: h(
            "div",
            { class: "stack" },
            h("h1", null, t("nav.play")),
            h("p", { class: "lead" }, t("play.lead")),
            h("div", { class: "two play" }, choose, stage),
        ),
        close: () => {
            closed = true;
            clearTimeout(timer);
            live?.close();
        },
    };
}
