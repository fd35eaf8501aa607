/* Who are you?  The token stays in this tab (sessionStorage), and goes to this node only. */
import { Refusal, session } from "./api.js";
import { fill, h } from "./dom.js";
import { learn, who } from "./me.js";
import { field, sentence } from "./parts.js";
import { t } from "./text.js";

const CLOSED = "the cluster is closed after a restore";

/**
 * Loads the console anew, so that nothing that the user has read stays in memory.
 * @param {string} [interrupted] the page to which the same user returns
 */
export function logOut(interrupted = "") {
    session.token = session.namespace = "";
    session.interrupted = interrupted;
    location.replace("#/login");
    location.reload();
}

/** @param {string} token @param {string} to the page that asked for the login, if any */
async function logIn(token, to) {
    const lastName = session.name,
        hadUser = who() !== null;
    session.token = token;
    const page = (await learn())?.name === lastName ? to || session.interrupted : to;
    session.interrupted = "";
    location.hash = page.startsWith("#/") && !page.startsWith("#/login") ? page : "#/overview";
    if (hadUser) location.reload();
}

/** @param {unknown} error */
function explainRefusal(error) {
    if (!(error instanceof Refusal) || error.status !== 401) return sentence(error);
    return t(error.message.includes(CLOSED) ? "login.closed" : "login.wrong");
}

/** @type {import("./app.js").Opens} */
export function login(params) {
    const answer = h("div", { "aria-live": "assertive" });
    const go = h("button", { class: "main-act", type: "submit" }, t("login.go"));
    const token = h("input", {
        name: "token",
        type: "password",
        required: true,
        autocomplete: "current-password",
        spellcheck: "false",
    });
    const to = params.get("to") ?? "";
    const node = h(
        "div",
        { class: "card login" },
        h(
            "form",
            {
                class: "body stack",
                onsubmit: async (/** @type {Event} */ e) => {
                    e.preventDefault();
                    go.disabled = true;
                    try {
                        await logIn(token.value.trim(), to);
                    } catch (error) {
                        session.token = "";
                        fill(answer, [h("div", { class: "note bad" }, explainRefusal(error))]);
                    }
                    go.disabled = false;
                },
            },
            h("h1", null, t("nav.login")),
            h("p", { class: "lead" }, t("login.why")),
            field(t("login.token"), token, t("login.hint")),
            answer,
            h("div", null, go),
        ),
    );
    return { node };
}
