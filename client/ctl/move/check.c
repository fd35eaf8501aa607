/* Compares the two clusters before a move.  No cluster records which databases, identities and signing keys a
 * namespace uses, so the target needs all of them, except those that --without names.
 *
 * The target needs:
 *   - at least the source's feature level, and a clock within 5 s of the source's;
 *   - no transactions, business types, topics or clocks in a namespace of that name, and none of the
 *     named shared sequences;
 *   - on every node, the source's encryption keys and branch-secret keys;
 *   - the same resources, which the namespace may use there, and which pass their test and have the same
 *     addresses and databases. --same names those whose other settings lead to the same database or
 *     broker, and not to a copy;
 *   - the identities with a role in the namespace, or with the role client in all; for --follow, with the
 *     same credentials;
 *   - space in its state, and twice that on its disks. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/ctl/move/mover.h"
#include "common/call/signature.h"
#include "common/codec/bytes.h"
#include "common/codec/command.h"
#include "common/codec/role.h"

#define SKEW_US_MAX      5000000
#define SHOWN_NAMES_MAX  5
#define IDENTITY_WAIT_MS 10000
#define IDENTITY_POLL_MS 50
#define MIB              (1024 * 1024)

#define ADD(list, ...) ((void)json_array_append_new(list, json_sprintf(__VA_ARGS__)))

/* For a problem that --without can remove. */
#define ADD_OMISSIBLE(c, ...) ((c)->m->could_omit = true, ADD((c)->problems, __VA_ARGS__))

struct check {
    struct mover *m;
    json_t *problems;
    json_t *source_view, *target_view; /* GET /cluster */
};

static bool is_needed(const struct check *c, const char *name)
{
    return json_object_get(c->m->without, name) == NULL;
}

static bool has_same_member(const json_t *a, const json_t *b, const char *key)
{
    return json_equal(json_object_get(a, key), json_object_get(b, key)) != 0;
}

/* ---- the clusters ---- */

static void check_versions(struct check *c)
{
    const json_int_t source = mover_get_number(c->source_view, "featureLevel");
    const json_int_t target = mover_get_number(c->target_view, "featureLevel");
    const json_int_t skew_us =
        mover_get_number(c->m->source.state, "nowUs") - mover_get_number(c->m->target.state, "nowUs");
    if (target < source)
        ADD(c->problems, "the target is at feature level %lld: upgrade all its nodes", target);
    if (llabs(skew_us) > SKEW_US_MAX)
        ADD(c->problems, "the clocks of the two leaders differ by %lld s", llabs(skew_us) / 1000000);
    if (json_is_true(json_object_get(c->target_view, "insecure")) &&
        !json_is_true(json_object_get(c->source_view, "insecure")))
        ADD(c->problems, "the source authenticates its clients, and the target does not");
}

static bool is_unused(const json_t *state)
{
    return mover_get_number(state, "transactions") + mover_get_number(state, "arrivalId") == 0 &&
           !json_is_true(json_object_get(state, "configured")) &&
           json_array_size(json_object_get(state, "outboxes")) == 0;
}

static void check_namespace(struct check *c)
{
    const struct side *source = &c->m->source, *target = &c->m->target;
    const bool returns = has_same_member(source->state, target->state, "origin") &&
                         (mover_has_status(target, "MOVED") || mover_has_status(target, "ARRIVING"));
    json_t *summary = mover_send(c->m, source, "GET", "/namespace", NULL);
    json_t *settings = mover_send(c->m, source, "GET", "/settings", NULL);
    if (!returns && !mover_has_status(target, "SERVED") && !mover_has_status(target, "MOVED"))
        ADD(c->problems, "the target has an unfinished move of this name, with cluster %s",
            mover_get_text(target->state, "cluster"));
    else if (!returns && (mover_get_number(target->state, "transactions") > 0 ||
                          json_is_true(json_object_get(target->state, "configured"))))
        ADD(c->problems,
            "the target has transactions, business types, topics or clocks in a namespace of this name");
    if (json_is_true(json_object_get(source->state, "held")) ||
        json_is_true(json_object_get(target->state, "held")))
        ADD(c->problems, "the %s keeps the namespace closed after a restore ('namespace confirm')",
            json_is_true(json_object_get(source->state, "held")) ? source->name : target->name);
    if (mover_get_number(summary, "suspended") > 0)
        ADD(c->problems,
            "an operator must resolve %lld suspended transaction%s ('txn list status=SUSPENDED')",
            COUNTED(mover_get_number(summary, "suspended")));
    if (mover_get_number(source->state, "flagged") > 0)
        ADD(c->problems,
            "an operator must review %lld outcome%s ('txn list outcome=IN_DOUBT,HEURISTIC,UNVERIFIED')",
            COUNTED(mover_get_number(source->state, "flagged")));
    if (json_is_false(json_object_get(settings, "presumeAbort")))
        ADD(c->problems, "the source was restored, and presumeAbort has not been set since");
    if (mover_has_status(source, "SERVED") && !c->m->force && is_unused(source->state) &&
        json_object_size(c->m->sequences) == 0)
        ADD(c->problems, "the source has nothing in a namespace of this name; --force moves it anyway");
    json_decref(settings);
    json_decref(summary);
}

static struct assent_bytes get_namespace(const struct check *c)
{
    return bytes_of(mover_get_text(c->m->source.state, "namespace"));
}

/* Does one of these keys sign the namespace's calls to the prefix as the wanted one does? */
static bool has_signing_key(const struct check *c, json_t *keys, const char *prefix, const json_t *wanted)
{
    const char *scope;
    json_t *fingerprint;
    json_object_foreach(keys, scope, fingerprint)
    {
        if (signature_admits_namespace(scope, get_namespace(c)) &&
            strcmp(signature_find_prefix(scope), prefix) == 0 && json_equal(fingerprint, wanted))
            return true;
    }
    return false;
}

static void check_node(struct check *c, json_int_t id, json_t *wanted, json_int_t bytes)
{
    char path[64];
    const char *name;
    json_t *fingerprint;
    (void)snprintf(path, sizeof path, "/preflight?node=%lld", id);
    json_t *node = mover_send(c->m, &c->m->target, "GET", path, NULL);
    json_t *encryption = json_object_get(wanted, "encryption"), *signing = json_object_get(wanted, "signing");
    json_object_foreach(
        encryption, name,
        fingerprint) if (!has_same_member(encryption, json_object_get(node, "encryption"), name))
        ADD(c->problems,
            json_object_get(json_object_get(node, "encryption"), name) == NULL
                ? "node %lld of the target lacks the source's encryption key %s"
                : "node %lld of the target has its own encryption key %s: do not replace it while it is in "
                  "use",
            id, name);
    json_object_foreach(signing, name, fingerprint)
    {
        const char *prefix = signature_find_prefix(name);
        if (signature_admits_namespace(name, get_namespace(c)) && is_needed(c, prefix) &&
            !has_signing_key(c, json_object_get(node, "signing"), prefix, fingerprint))
            ADD_OMISSIBLE(c, "node %lld of the target lacks the source's branch-secret for %s", id, prefix);
    }
    if (mover_get_number(node, "diskFreeBytes") < 2 * bytes)
        ADD(c->problems, "node %lld of the target needs %lld MiB of free disk space", id, 2 * bytes / MIB);
    json_decref(node);
}

static void check_nodes(struct check *c)
{
    const json_t *nodes = json_object_get(c->target_view, "nodes");
    json_t *wanted = mover_send(c->m, &c->m->source, "GET", "/preflight", NULL);
    json_t *quota = mover_send(c->m, &c->m->source, "GET", "/quota", NULL);
    json_t *copied = mover_send(c->m, &c->m->target, "GET", "/quota", NULL);
    const json_int_t bytes = mover_get_number(json_object_get(quota, "usage"), "storedBytes") -
                             mover_get_number(json_object_get(copied, "usage"), "storedBytes");
    if (bytes >
        mover_get_number(c->target_view, "stateLimitBytes") - mover_get_number(c->target_view, "stateBytes"))
        ADD(c->problems, "the target's state has no space for %lld MiB: raise state-map-gb", bytes / MIB + 1);
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        const json_t *node = json_array_get(nodes, i);
        if (strcmp(mover_get_text(node, "state"), "UP") == 0)
            check_node(c, mover_get_number(node, "id"), wanted, bytes);
        else
            ADD(c->problems, "node %lld of the target is down, so its keys cannot be checked",
                mover_get_number(node, "id"));
    }
    json_decref(copied);
    json_decref(quota);
    json_decref(wanted);
}

/* ---- databases and brokers ---- */

/* The caller closes `a`.  Resources are the same in every namespace, but the moving one may be refused. */
static void ask_resource(const struct side *side, const char *method, const char *name, const char *verb,
                         struct answer *a)
{
    char path[512];
    struct ctl ctl = side->ctl;
    ctl.ns = "assentctl namespace move";
    (void)snprintf(path, sizeof path, "/resource/%s/%s", name, verb); /* a name needs no escaping */
    mover_try(&ctl, method, path, NULL, a);
}

/* Are all servers of one list in the other? */
static bool lists_servers(const char *list, const char *wanted)
{
    bool found = true;
    for (struct assent_bytes rest = bytes_of(wanted); found && rest.size > 0;) {
        const struct assent_bytes server = bytes_take_to(&rest, ',');
        found = false;
        for (struct assent_bytes others = bytes_of(list); !found && others.size > 0;)
            found = bytes_equal(server, bytes_take_to(&others, ','));
    }
    return found;
}

/* A broker has no identity, and a copy of a database has that of the original.  So only equal settings show
 * that two resources lead to the same thing, and only the operator knows whether others do. */
static void compare_destinations(struct check *c, const json_t *source, const json_t *target, bool is_copy)
{
    static const char *const fields[] = {"address", "virtualHost", "database"};
    const char *name = mover_get_text(source, "resource");
    if (json_object_get(c->m->same, name) != NULL)
        return;
    for (size_t i = 0; i < sizeof fields / sizeof fields[0]; i++) {
        const char *ours = mover_get_text(source, fields[i]), *theirs = mover_get_text(target, fields[i]);
        if (strcmp(ours, theirs) == 0 ||
            (i == 0 && lists_servers(ours, theirs) && lists_servers(theirs, ours)))
            continue;
        ADD(c->problems,
            "resource %s has the %s '%s' at the source, and '%s' at the target. If both lead to the same "
            "thing, and not to a copy, add --same %s",
            name, fields[i], ours, theirs, name);
        return;
    }
    if (is_copy)
        ADD(c->problems,
            "resource %s leads to a copy of its database at the target. If the original is out of use, add "
            "--same %s",
            name, name);
}

static bool has_other_location(const json_t *source, const json_t *target)
{
    return mover_get_text(source, "location")[0] != '\0' && mover_get_text(target, "location")[0] != '\0' &&
           !has_same_member(source, target, "location");
}

static void check_resource(struct check *c, const json_t *resource, const json_t *other)
{
    const char *name = mover_get_text(resource, "resource");
    struct answer source, target;
    if (strcmp(mover_get_text(resource, "kind"), "application") == 0)
        return;
    ask_resource(&c->m->target, "POST", name, "test", &target);
    const bool works = target.code == EXIT_DONE;
    if (!works)
        ADD(c->problems, "resource %s fails its test at the target: %s", name, target.message);
    api_close(&target);
    if (!works)
        return;
    ask_resource(&c->m->source, "GET", name, "kind", &source);
    const bool is_identified = mover_get_text(source.data, "identity")[0] != '\0';
    /* The target stores what its test has found only after that response. */
    for (const int64_t until_ms = ctl_now_ms() + IDENTITY_WAIT_MS;; ctl_pause(IDENTITY_POLL_MS)) {
        ask_resource(&c->m->target, "GET", name, "kind", &target);
        if (!is_identified || target.code != EXIT_DONE ||
            mover_get_text(target.data, "identity")[0] != '\0' || ctl_now_ms() >= until_ms)
            break;
        api_close(&target);
    }
    if (source.code != EXIT_DONE || target.code != EXIT_DONE)
        ADD(c->problems, "resource %s cannot be compared: %s%s", name, source.message, target.message);
    else if (is_identified && mover_get_text(target.data, "identity")[0] == '\0')
        ADD(c->problems, "the target has not identified the database of resource %s", name);
    else if (is_identified && !has_same_member(source.data, target.data, "identity"))
        ADD(c->problems, "resource %s leads to another database at the target", name);
    else
        compare_destinations(c, resource, other, has_other_location(source.data, target.data));
    api_close(&source);
    api_close(&target);
}

static bool may_use_resource(const struct check *c, const json_t *resource)
{
    const char *owner = json_string_value(json_object_get(resource, "namespace"));
    return owner == NULL || bytes_equal(bytes_of(owner), get_namespace(c)) ||
           command_shares_with(bytes_of(mover_get_text(resource, "sharedWith")), get_namespace(c));
}

static void check_resources(struct check *c, const char *archive)
{
    json_t *wanted = mover_list(c->m, &c->m->source, "/resources", "resources");
    json_t *present = mover_list(c->m, &c->m->target, "/resources", "resources");
    for (size_t i = 0; c->m->code == EXIT_DONE && i < json_array_size(wanted); i++) {
        const json_t *resource = json_array_get(wanted, i);
        const char *name = mover_get_text(resource, "resource"), *kind = mover_get_text(resource, "kind");
        const json_t *other = mover_find_row(present, "resource", name);
        const bool has_outbox = mover_has_text(json_object_get(c->m->source.state, "outboxes"),
                                               json_object_get(resource, "resource"));
        const bool is_missing = other == NULL || !has_same_member(resource, other, "kind");
        if (!has_outbox && (!is_needed(c, name) || !may_use_resource(c, resource) ||
                            (other == NULL && strcmp(name, archive) == 0)))
            continue;
        if (is_missing && has_outbox)
            ADD(c->problems, "the target lacks the %s resource %s, which has the namespace's outbox", kind,
                name);
        else if (is_missing)
            ADD_OMISSIBLE(c, "the target lacks the %s resource %s", kind, name);
        else if (!may_use_resource(c, other) && has_outbox)
            ADD(c->problems,
                "resource %s has the namespace's outbox, but belongs to another one at the target", name);
        else if (!may_use_resource(c, other))
            ADD_OMISSIBLE(c, "resource %s belongs to another namespace at the target", name);
        else
            check_resource(c, resource, other);
    }
    json_decref(present);
    json_decref(wanted);
}

/* ---- identities ---- */

static enum role parse_role(const json_t *object)
{
    return role_by_name(bytes_of(mover_get_text(object, "role")));
}

static enum role find_grant(const json_t *identity, const char *ns)
{
    return parse_role(mover_find_row(json_object_get(identity, "grants"), "namespace", ns));
}

static bool has_same_credentials(const json_t *identity, const json_t *other)
{
    const json_t *tokens = json_object_get(identity, "tokens");
    for (size_t i = 0; i < json_array_size(tokens); i++)
        if (mover_has_text(json_object_get(other, "tokens"), json_array_get(tokens, i)))
            return true;
    return mover_get_text(identity, "subject")[0] != '\0' && has_same_member(identity, other, "subject");
}

/* People with a role for all namespaces belong to their cluster. */
static void check_identities(struct check *c)
{
    const char *ns = c->m->source.ctl.ns;
    json_t *wanted = mover_list(c->m, &c->m->source, "/identities", "identities");
    json_t *present = mover_list(c->m, &c->m->target, "/identities", "identities");
    for (size_t i = 0; i < json_array_size(wanted); i++) {
        const json_t *identity = json_array_get(wanted, i);
        const char *name = mover_get_text(identity, "identity");
        const json_t *other = mover_find_row(present, "identity", name);
        enum role role = find_grant(identity, ns);
        if (role < ROLE_CLIENT && parse_role(identity) == ROLE_CLIENT)
            role = ROLE_CLIENT;
        if (role == ROLE_UNSET || !is_needed(c, name))
            continue;
        if (find_grant(other, ns) < role && parse_role(other) < role)
            ADD_OMISSIBLE(c, "the target lacks the identity %s with the role %s", name, role_name(role));
        else if (c->m->follow && role == ROLE_CLIENT && !has_same_credentials(identity, other))
            ADD(c->problems,
                "identity %s has other credentials at the target, so it could not follow "
                "('identity token %s --existing FILE')",
                name, name);
    }
    json_decref(present);
    json_decref(wanted);
}

/* ---- sequences ---- */

enum sequence_scope move_find_sequence(struct mover *m, const struct side *side, const char *name)
{
    char path[1024] = "/clocks/sequence?limit=1&prefix=";
    json_t *page = api_escape(path, sizeof path, name) ? mover_send(m, side, "GET", path, NULL) : NULL;
    const json_t *row = mover_find_row(json_object_get(page, "names"), "name", name);
    const enum sequence_scope scope = row == NULL                              ? SEQUENCE_ABSENT
                                      : json_object_get(row, "shared") != NULL ? SEQUENCE_SHARED
                                                                               : SEQUENCE_OWN;
    json_decref(page);
    return scope;
}

static void note_other_sequences(struct mover *m, const json_t *moving, json_t *notes)
{
    char names[SHOWN_NAMES_MAX * 132] = "";
    size_t n = 0, size = 0;
    json_t *page = mover_send(m, &m->source, "GET", "/clocks/sequence?limit=1000", NULL);
    const json_t *rows = json_object_get(page, "names");
    for (size_t i = 0; i < json_array_size(rows); i++) {
        const json_t *row = json_array_get(rows, i);
        const char *name = mover_get_text(row, "name");
        if (json_object_get(moving, name) == NULL && json_is_true(json_object_get(row, "shared")) &&
            !json_is_true(json_object_get(row, "moved")) && n++ < SHOWN_NAMES_MAX)
            size +=
                (size_t)snprintf(names + size, sizeof names - size, "%s%.128s", size > 0 ? ", " : "", name);
    }
    if (n > 0)
        ADD(notes, "these sequences stay, and the target refuses them to the namespace: %s%s", names,
            n > SHOWN_NAMES_MAX ? " and more" : "");
    json_decref(page);
}

void move_check_sequences(struct mover *m, json_t *problems, json_t *notes)
{
    const json_t *attached = json_object_get(m->source.state, "sequences");
    const json_t *arrived = json_object_get(m->target.state, "sequences");
    json_t *moving = json_copy(m->sequences), *value;
    bool brings_numbers = false;
    const char *name;
    (void)json_object_update(moving, (json_t *)attached);
    json_object_foreach(moving, name, value)
    {
        const enum sequence_scope scope = json_object_get(attached, name) != NULL
                                              ? SEQUENCE_SHARED
                                              : move_find_sequence(m, &m->source, name);
        if (scope == SEQUENCE_OWN)
            continue;
        if (scope == SEQUENCE_ABSENT)
            ADD(problems, "the source has no sequence %s", name);
        else if (!m->repairs && json_object_get(arrived, name) == NULL &&
                 move_find_sequence(m, &m->target, name) == SEQUENCE_SHARED)
            ADD(problems, "the target has a sequence %s of its own", name);
        brings_numbers |=
            json_object_get(m->sequences, name) != NULL && json_object_get(arrived, name) == NULL;
    }
    json_t *view = mover_send(m, &m->source, "GET", "/cluster", NULL);
    if (json_is_true(json_object_get(view, "staleCounters")) && (!m->force || brings_numbers))
        ADD(problems, "the source was restored, and its counters could repeat numbers ('clock advance')");
    json_decref(view);
    (void)json_object_update(moving, (json_t *)arrived);
    note_other_sequences(m, moving, notes);
    json_decref(moving);
}

void move_check_clusters(struct mover *m, json_t *problems, json_t *notes)
{
    struct check c = {m, problems, mover_send(m, &m->source, "GET", "/cluster", NULL),
                      mover_send(m, &m->target, "GET", "/cluster", NULL)};
    json_t *archive = mover_send(m, &m->source, "GET", "/archive", NULL);
    check_versions(&c);
    if (!m->repairs)
        check_namespace(&c);
    check_nodes(&c);
    check_resources(&c, mover_get_text(archive, "resource"));
    check_identities(&c);
    move_check_sequences(m, problems, notes);
    if (json_is_true(json_object_get(archive, "enabled")))
        ADD(notes, "the archived history stays in the source's archive");
    json_decref(archive);
    json_decref(c.source_view);
    json_decref(c.target_view);
}
