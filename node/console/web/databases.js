/* Registered databases and brokers: can the nodes reach them, and what is prepared there? */
import { record } from "./act.js";
import { get, send, session } from "./api.js";
import { h } from "./dom.js";
import {
    ask,
    badge,
    card,
    choice,
    drawCutNote,
    empty,
    every,
    facts,
    field,
    guardReplacement,
    linkTo,
    loading,
    permit,
    sentence,
    serially,
    shows,
    table,
    trouble,
} from "./parts.js";
import { number, span, t } from "./text.js";

/** @param {any} r */
const isBroker = (r) => r.kind === "kafka" || r.kind === "rabbitmq";

/** @param {any} r */
const drawBrokerFields = (r) => [
    field(
        "TLS",
        choice(
            "tls",
            ["verify", "require", "disable"].map((v) => [v, v]),
            r.tls ?? "verify",
        ),
    ),
    field(
        t("broker.sasl"),
        choice(
            "sasl",
            ["", "plain", "scram-sha-256", "scram-sha-512"].map((v) => [v, v]),
            r.sasl ?? "",
        ),
    ),
    field(
        t("broker.fencing"),
        choice(
            "fencing",
            ["require", "disable"].map((v) => [v, v]),
            r.fencing ?? "require",
        ),
    ),
    field(t("broker.virtualHost"), h("input", { name: "virtualHost", value: r.virtualHost ?? "" })),
];

/** @param {any} r */
const drawDatabaseFields = (r) => [
    field(
        "TLS",
        choice(
            "tls",
            ["", "verify", "require", "prefer", "disable"].map((v) => [v, v]),
            r.tls ?? "",
        ),
    ),
    field(t("db.pool"), h("input", { name: "pool", type: "number", min: 1, max: 256, value: r.pool ?? 16 })),
];

/** @param {any} r a resource; {} for a new database, and only a kind for a new broker @param {() => void} done */
function edit(r, done) {
    const guard = guardReplacement(),
        broker = isBroker(r);
    ask({
        title: r.resource ? t("db.edit", { name: r.resource }) : t(broker ? "broker.add" : "db.add"),
        needs: "admin",
        verb: t("save"),
        body: [
            !r.resource &&
                field(
                    t("db.name"),
                    h("input", {
                        name: "resource",
                        required: true,
                        pattern: "[A-Za-z0-9._\\-]{1,64}",
                        placeholder: broker ? "events" : "bank-a",
                    }),
                ),
            field(
                t("db.kind"),
                choice(
                    "kind",
                    broker
                        ? [
                              ["kafka", "Kafka"],
                              ["rabbitmq", "RabbitMQ"],
                          ]
                        : [
                              ["postgresql", "PostgreSQL"],
                              ["mariadb", "MariaDB"],
                              ["mysql", "MySQL"],
                          ],
                    r.kind ?? "postgresql",
                ),
            ),
            field(
                t("member.address"),
                h("input", {
                    name: "address",
                    class: "mono",
                    required: true,
                    value: r.address ?? "",
                    placeholder: broker ? "broker.example:9092" : "db.example:5432",
                }),
            ),
            !broker && field(t("db.database"), h("input", { name: "database", value: r.database ?? "" })),
            field(t("db.user"), h("input", { name: "user", required: !broker, value: r.user ?? "" })),
            field(
                t("db.passwordFile"),
                h("input", { name: "passwordFile", class: "mono", value: r.passwordFile ?? "" }),
                t("db.password.hint"),
            ),
            field(
                t("db.passwordVariable"),
                h("input", { name: "passwordVariable", class: "mono", value: r.passwordVariable ?? "" }),
            ),
            ...(broker ? drawBrokerFields(r) : drawDatabaseFields(r)),
            record(),
            guard.node,
        ],
        act: async ({ resource, ...values }) => {
            session.name = values.by;
            const path = `/resource/${encodeURIComponent(r.resource ?? resource)}`;
            if (!r.resource) await guard.check(resource, path);
            if (values.kind !== "kafka") delete values.fencing;
            await send("PUT", path, broker ? values : { ...values, pool: Number(values.pool) });
            done();
            return t("saved");
        },
    });
}

/** @param {any} r @param {() => void} done */
const forget = (r, done) =>
    ask({
        title: t("db.remove.title", { name: r.resource }),
        needs: "admin",
        verb: t("member.remove"),
        danger: true,
        body: [h("p", null, t("db.remove.what")), record()],
        act: async (fields) => {
            session.name = fields.by;
            await send("DELETE", `/resource/${encodeURIComponent(r.resource)}`, fields);
            done();
        },
    });

/** @param {any} r @param {string} act @param {() => void} done */
const enrol = (r, act, done) =>
    ask({
        title: t(`db.at.${act}`),
        needs: "admin",
        verb: t(`db.at.${act}`),
        danger: act === "drop",
        body: [
            h("p", null, t(`db.at.${act}.what`)),
            field(t("db.table"), h("input", { name: "table", required: true, class: "mono" })),
            record(),
        ],
        act: async (fields) => {
            session.name = fields.by;
            await send("POST", `/resource/${encodeURIComponent(r.resource)}/at/${act}`, fields);
            done();
            return t("saved");
        },
    });

/** @param {any} r a resource */
function describeOwner({ namespace, sharedWith }) {
    if (namespace === undefined) return t("db.owner.none");
    const owner = t("db.owner", { name: namespace || t("namespace") });
    const names = sharedWith === "*" ? t("filter.scope.all") : sharedWith;
    return sharedWith ? t("db.shared", { owner, names }) : owner;
}

/** @param {any} p the answer of GET .../prepared */
const prepared = (p) => [
    p.prepared.length === 0
        ? h("p", { class: "good" }, t("db.prepared.none"))
        : table(
              [t("branches.one"), t("db.age"), t("filter.status"), t("db.next")],
              p.prepared.map((/** @type {any} */ b) => [
                  h(
                      "div",
                      { class: "wrap" },
                      b.xid
                          ? h("a", { href: linkTo(b.xid, b.namespace ?? "") }, b.xid)
                          : h("span", { class: "mono small" }, b.preparedId),
                      b.branch && ` · ${b.branch}`,
                  ),
                  b.ageMs === null ? "–" : span(b.ageMs),
                  b.status && badge(b.status),
                  b.next
                      ? h("span", { class: b.next === "OPERATOR" ? "warn" : "" }, t(`db.next.${b.next}`))
                      : h("span", { class: "soft" }, t("db.foreign")),
              ]),
          ),
    drawCutNote(p.more, p.prepared.length),
];

/**
 * What the leader finds in a database now.
 * @param {any} r
 */
async function readHealth(r) {
    try {
        if (isBroker(r)) return await get("/participants");
        return await get(`/resource/${encodeURIComponent(r.resource)}/prepared`);
    } catch (error) {
        return { error };
    }
}

/**
 * The circuit breaker of a broker that has had messages.
 * @param {any} r
 * @param {any[]} participants
 */
function drawDeliveries(r, participants) {
    const p = participants.find((p) => p.participant === `${r.kind}://${r.resource.toLowerCase()}`);
    if (!p) return h("div", { class: "db-health soft" }, t("broker.idle"));
    return h(
        "div",
        { class: "db-health stack" },
        h("div", null, badge(p.breaker)),
        facts([
            [t("part.calls"), number(p.calls)],
            [t("part.failures"), number(p.failures)],
            [t("part.waiting"), number(p.queued + p.inFlight)],
        ]),
    );
}

/** @param {any} r @param {any} health of readHealth(); undefined: it has not been read yet */
function drawHealth(r, health) {
    if (health?.participants) return drawDeliveries(r, health.participants);
    if (health === undefined) return h("div", { class: "db-health" }, badge("UNKNOWN"));
    if (health.error)
        return h(
            "div",
            { class: "db-health stack" },
            h("div", null, badge(health.error.code === "CONFLICT" ? "DOWN" : "UNKNOWN")),
            h("div", { class: "text bad" }, sentence(health.error)),
        );
    /** @type {any[]} */
    const ours = health.prepared.filter((/** @type {any} */ b) => b.next);
    const oldestMs = Math.max(0, ...ours.map((b) => b.ageMs ?? 0)),
        undecided = ours.filter((b) => b.next === "OPERATOR").length;
    return h(
        "div",
        { class: "db-health stack" },
        h("div", null, badge("UP")),
        facts([
            [t("db.prepared"), (health.more ? "≥ " : "") + number(ours.length)],
            [t("db.oldest"), oldestMs > 0 && span(oldestMs)],
            [t("db.next.OPERATOR"), undecided > 0 && h("b", { class: "warn" }, number(undecided))],
        ]),
    );
}

/**
 * @param {any} r
 * @param {any} health
 * @param {Map<string, () => import("./dom.js").Child>} answers draw the result of each resource's last button
 * @param {() => void} again
 */
function one(r, health, answers, again) {
    const path = `/resource/${encodeURIComponent(r.resource)}`;
    /** @param {() => Promise<any>} load @param {(data: any) => import("./dom.js").Child} show */
    const look = async (load, show) => {
        const waiting = () => loading();
        answers.set(r.resource, waiting);
        again();
        const draw = await load().then(
            (data) => () => show(data),
            (error) => () => trouble(error),
        );
        if (answers.get(r.resource) === waiting) answers.set(r.resource, draw);
        again();
    };
    const at = () =>
        look(
            () => get(`${path}/at`),
            (d) => [
                d.problems.length === 0
                    ? h("p", { class: "good" }, t("db.at.fine"))
                    : table(
                          [t("db.table"), t("db.problem")],
                          d.problems.map((/** @type {any} */ p) => [h("b", null, p.table), p.problem]),
                      ),
                h(
                    "div",
                    { class: "row" },
                    h(
                        "button",
                        { class: "small-act", onclick: () => enrol(r, "enrol", at), ...permit("admin", true) },
                        t("db.at.enrol"),
                    ),
                    h(
                        "button",
                        { class: "small-act danger", onclick: () => enrol(r, "drop", at), ...permit("admin", true) },
                        t("db.at.drop"),
                    ),
                ),
            ],
        );
    const remove = h(
        "button",
        { class: "small-act danger", onclick: () => forget(r, again), ...permit("admin", true) },
        t("member.remove"),
    );
    const title = [r.resource, " ", h("span", { class: "soft small" }, r.kind, " · ", describeOwner(r))];
    if (r.kind === "application")
        return h(
            "div",
            { "data-key": r.resource },
            card(title, h("p", { class: "body soft" }, t("db.application")), remove),
        );
    return h(
        "div",
        { "data-key": r.resource },
        card(
            title,
            h(
                "div",
                { class: "body stack" },
                drawHealth(r, health),
                facts([
                    [t("member.address"), h("span", { class: "mono small" }, r.address)],
                    [t("db.database"), r.database],
                    [t("db.user"), r.user],
                    ["TLS", r.tls],
                    [t("broker.sasl"), r.sasl],
                    [t("broker.fencing"), r.fencing],
                    [t("broker.virtualHost"), r.virtualHost],
                    [t("db.pool"), !isBroker(r) && number(r.pool)],
                ]),
                h(
                    "div",
                    { class: "row" },
                    h(
                        "button",
                        {
                            class: "small-act",
                            onclick: () =>
                                look(
                                    () => send("POST", `${path}/test`),
                                    (d) =>
                                        h(
                                            "div",
                                            { class: `note ${d.advice || d.warnings?.length ? "warn" : "good"}` },
                                            t("db.test.good", {
                                                version: d.version,
                                                span: span(d.tookUs / 1000),
                                            }),
                                            d.advice && h("div", { class: "mono small" }, d.advice),
                                            d.warnings?.map((/** @type {string} */ warning) =>
                                                h("div", { class: "mono small" }, warning),
                                            ),
                                        ),
                                ),
                        },
                        t("db.test"),
                    ),
                    !isBroker(r) &&
                        h(
                            "button",
                            { class: "small-act", onclick: () => look(() => get(`${path}/prepared`), prepared) },
                            t("db.prepared"),
                        ),
                    !isBroker(r) && h("button", { class: "small-act", onclick: at }, t("db.at")),
                ),
                h("div", { class: "stack answer", "aria-live": "polite" }, answers.get(r.resource)?.()),
            ),
            h(
                "span",
                { class: "row" },
                h("button", { class: "small-act", onclick: () => edit(r, again), ...permit("admin", true) }, t("change")),
                remove,
            ),
        ),
    );
}

/** @type {import("./app.js").Opens} */
export function databases() {
    const body = h("div", { class: "stack" });
    /** @type {Map<string, any>} */
    const healths = new Map();
    const answers = new Map();
    /** @type {any[]} */
    let listed = [];
    let closed = false;
    /* One at a time: a database that hangs must not take all the connections of the browser. */
    const check = serially(async () => {
        for (const r of listed) {
            if (closed) return;
            healths.set(r.resource, await readHealth(r));
            load();
        }
    });
    /** @type {() => Promise<void>} */
    const load = shows(
        body,
        async () => {
            const d = await get("/resources", { limit: 256 }),
                before = listed.length;
            listed = d.resources.filter((/** @type {any} */ r) => r.kind !== "application");
            if (listed.length > before) check();
            return d;
        },
        (d) =>
            d.resources.length === 0
                ? h(
                      "div",
                      { class: "card" },
                      empty(
                          t("db.none"),
                          t("db.none.more"),
                          h("button", { class: "main-act", onclick: () => edit({}, load), ...permit("admin", true) }, t("db.add")),
                      ),
                  )
                : h(
                      "div",
                      { class: "grid" },
                      d.resources.map((/** @type {any} */ r) => one(r, healths.get(r.resource), answers, load)),
                      drawCutNote(d.next, d.resources.length),
                  ),
    );
    const stop = every(10000, check);
    return {
        close: () => {
            closed = true;
            stop();
        },
        node: h(
            "div",
            { class: "stack" },
            h(
                "div",
                { class: "title" },
                h("h1", null, t("nav.databases")),
                h("span", { class: "grow" }),
                h("button", { onclick: () => edit({}, load), ...permit("admin", true) }, t("db.add")),
                h("button", { onclick: () => edit({ kind: "kafka" }, load), ...permit("admin", true) }, t("broker.add")),
            ),
            body,
        ),
    };
}
