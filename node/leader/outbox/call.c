/* Creates outbox tables, and serves the operator.
 *
 *     create   identify the database -> probe -- missing --> create the tables -> register -> claim
 *
 * The claim comes last, because senders that start while the cluster is down rely on its row. */
#include "node/leader/outbox/call.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/codec/bytes.h"
#include "common/codec/text.h"
#include "node/databases/outbox.h"
#include "node/leader/outbox/relay_private.h"
#include "node/replica/context.h"

#define TIMEOUT_MS   5000u
#define PAGE_DEFAULT 100u
#define NO_OUTBOX    "the namespace has no outbox table there"

struct call {
    struct relay_job job; /* the first member */
    struct node *node;
    enum outbox_call kind;
    struct resource_call *caller;
    resource_call_cb cb;
    struct outbox_table table;
    struct sm_binding found;
    struct raftlog_propose propose;
    bool created, proposing, for_all, is_postgresql;
    uint32_t limit;
};

/* ---- the end ---- */

static void finish_call(struct call *c, int status, struct codec_writer *result, const char *detail)
{
    if (!c->node->relay->closed)
        LIST_REMOVE(&c->job, link);
    if (c->kind == OUTBOX_CALL_REMOVE)
        relay_end_removal(c->node->relay, bytes_of(c->table.stored.resource));
    c->cb(c->caller, status, result, detail);
    free(c);
}

static void cancel_call(struct relay_job *job)
{
    struct call *c = (struct call *)job;
    if (!c->proposing) /* else the log still calls back */
        finish_call(c, ASSENT_SHUTDOWN, NULL, NULL);
}

static void open_result(struct codec_writer *w, uint32_t pairs)
{
    codec_writer_init(w);
    codec_list(w, 3);
    codec_uint(w, ASSENT_OK);
    codec_map(w, pairs);
}

/* The pair "resource", and space for `more`. */
static void open_table_result(struct codec_writer *w, const struct call *c, uint32_t more)
{
    open_result(w, 1 + more);
    codec_pair_cstr(w, "resource", c->table.stored.resource);
}

static bool is_registered(const struct call *c)
{
    const struct sm_outbox *known = &c->table.stored;
    struct sm_outbox stored;
    if (!node_sm_enter(c->node))
        return false;
    const bool found = sm_outbox_load(c->node->sm, bytes_of(known->ns), bytes_of(known->resource), &stored);
    node_sm_leave(c->node);
    return found;
}

/* False: it has failed, and the call has ended.  After CONFLICT a library would prepare its messages for a
 * minute, although the table exists and its database has only been restarted. */
static bool take_response(struct call *c, const struct databases_answer *answer)
{
    c->job.request = NULL;
    if (answer->outcome == SM_OUTCOME_SUCCESS)
        return true;
    const bool has_table = c->kind == OUTBOX_CALL_CREATE && !c->created && is_registered(c);
    const bool has_waited = c->job.claimed_resource != NULL && answer->outcome == SM_OUTCOME_ONGOING;
    finish_call(c, has_table || has_waited ? ASSENT_BUSY : ASSENT_CONFLICT, NULL, answer->error);
    return false;
}

static void refuse_foreign_table(struct call *c)
{
    finish_call(c, ASSENT_CONFLICT, NULL, RELAY_FOREIGN_ERROR);
}

static int run_statement(struct call *c, enum outbox_statement statement, const struct assent_bytes *args,
                         uint32_t n, databases_cb cb)
{
    c->job.claimed_resource = statement == OUTBOX_CLAIM ? c->table.stored.resource : NULL;
    c->job.request = outbox_table_run(c->node->databases, &c->table, statement, args, n, cb, c);
    return c->job.request != NULL ? ASSENT_OK : ASSENT_NOMEM;
}

static void continue_with(struct call *c, enum outbox_statement statement, const struct assent_bytes *args,
                          uint32_t n, databases_cb cb)
{
    if (run_statement(c, statement, args, n, cb) != ASSENT_OK)
        finish_call(c, ASSENT_NOMEM, NULL, NULL);
}

static void wake_table(const struct call *c)
{
    struct relay_table *t = relay_find_table(c->node->relay, &c->table.stored);
    if (t == NULL)
        return;
    if (c->kind == OUTBOX_CALL_CLAIM) /* a round has run between the registration and the claim */
        t->error[0] = 0;
    t->counted = false;
    t->marked = true;
    t->count_ms = t->sweep_ms = 0;
    t->swept[RELAY_SWEPT_STATES - 1] = 0; /* the held rows */
    relay_wake(t);
}

/* ---- create, claim and remove ---- */

static void respond_with_table(struct call *c, const char *name)
{
    struct codec_writer w;
    wake_table(c);
    open_table_result(&w, c, 3);
    codec_pair_cstr(&w, "table", name);
    codec_pair_cstr(&w, "xidPrefix", c->table.stored.xid_prefix);
    codec_pair_cstr(&w, "location", c->found.location);
    finish_call(c, ASSENT_OK, &w, NULL);
}

static void on_claimed(void *data, const struct databases_answer *answer)
{
    struct call *c = data;
    /* On MariaDB the asking sender may itself hold the lock, since it has looked for the owner's row.  The
     * probe has found no other owner, and the relay claims the table before it reads a row. */
    if (answer->outcome == SM_OUTCOME_ONGOING && c->kind == OUTBOX_CALL_CREATE && !c->is_postgresql) {
        c->job.request = NULL;
        respond_with_table(c, c->table.name);
    } else if (!take_response(c, answer)) {
        return;
    } else if (*outbox_get_text(answer, 0, 0) == 0) {
        refuse_foreign_table(c);
    } else {
        respond_with_table(c, outbox_get_text(answer, 0, 1));
    }
}

static void claim_table(struct relay_job *job)
{
    struct call *c = (struct call *)job;
    struct sm_outbox *known = &c->table.stored, stored;
    struct codec_writer w;
    relay_reload(c->node->relay);
    if (c->kind == OUTBOX_CALL_REMOVE) {
        open_table_result(&w, c, 0);
        finish_call(c, ASSENT_OK, &w, NULL);
        return;
    }
    bool registered = false;
    if (node_sm_enter(c->node)) {
        struct sm_resource resource;
        registered = sm_outbox_load(c->node->sm, bytes_of(known->ns), bytes_of(known->resource), &stored);
        c->is_postgresql = !sm_resource(c->node->sm, bytes_of(known->resource), &resource) ||
                           bytes_equal(resource.kind, bytes_of("postgresql"));
        node_sm_leave(c->node);
    }
    if (!registered || c->node->relay->removals > 0) {
        finish_call(c, ASSENT_BUSY, NULL, NULL);
        return;
    }
    *known = stored;
    const struct assent_bytes args[] = {bytes_of(c->found.location),
                                        bytes_of(c->kind == OUTBOX_CALL_CLAIM ? "true" : "false")};
    continue_with(c, OUTBOX_CLAIM, args, 2, on_claimed);
}

/* The job goes on from the timer, outside the log's callback. */
static void resume_soon(struct call *c, void (*resume)(struct relay_job *job))
{
    c->job.resume = resume;
    c->job.resume_ms = uv_now(c->node->loop);
    relay_schedule(c->node->relay);
}

static void on_registered(struct raftlog_propose *req, int status, struct assent_bytes bytes)
{
    struct call *c = req->data;
    struct result result = {.code = status};
    char detail[OUTBOX_ERROR_BYTES];
    c->proposing = false;
    if (status == ASSENT_OK && !result_decode(&c->node->answers, bytes, &result))
        result = (struct result){.code = ASSENT_PROTOCOL};
    text_clean(detail, sizeof detail, result.detail);
    if (c->node->relay->closed)
        finish_call(c, ASSENT_SHUTDOWN, NULL, NULL);
    else if (result.code != ASSENT_OK)
        finish_call(c, result.code, NULL, detail[0] != 0 ? detail : NULL);
    else
        resume_soon(c, claim_table);
}

static void propose_registration(struct call *c)
{
    const struct command_session session = {.kind = SESSION_NONE, .ns = bytes_of(c->table.stored.ns)};
    struct codec_writer w;
    codec_writer_init(&w);
    command_begin(&w, COMMAND_OUTBOX_REGISTER, &session, OUTBOX_REGISTER_RENEW + 1);
    codec_cstr(&w, c->table.stored.resource);
    codec_cstr(&w, c->kind == OUTBOX_CALL_REMOVE ? "" : c->found.identity);
    codec_bool(&w, c->kind == OUTBOX_CALL_CLAIM);
    c->propose.data = c;
    const int status = raftlog_propose(c->node->log, &c->propose, codec_written(&w), on_registered);
    codec_writer_close(&w);
    node_wake(c->node);
    c->proposing = status == ASSENT_OK;
    if (status != ASSENT_OK)
        finish_call(c, status, NULL, NULL);
}

static void on_probed(void *data, const struct databases_answer *answer);

static void on_created(void *data, const struct databases_answer *answer)
{
    if (take_response(data, answer))
        continue_with(data, OUTBOX_PROBE, NULL, 0, on_probed);
}

static void on_probed(void *data, const struct databases_answer *answer)
{
    struct call *c = data;
    if (answer->no_table && c->kind == OUTBOX_CALL_CREATE && c->table.stored.owner[0] != 0) {
        /* A new table would hide the loss, or be in the way of a restore. */
        finish_call(c, ASSENT_CONFLICT, NULL, RELAY_DROPPED_ERROR);
    } else if (answer->no_table && !c->created) {
        c->created = true;
        continue_with(c, OUTBOX_CREATE, NULL, 0, on_created);
    } else if (!take_response(c, answer)) {
        return;
    } else if (answer->rows > 0 && c->kind != OUTBOX_CALL_CLAIM) {
        refuse_foreign_table(c);
    } else if (c->table.stored.owner[0] == 0 || c->kind == OUTBOX_CALL_CLAIM) {
        propose_registration(c);
    } else {
        claim_table(&c->job);
    }
}

static void on_identified(void *data, const struct databases_answer *answer)
{
    struct call *c = data;
    struct sm_outbox *known = &c->table.stored, stored;
    if (!take_response(c, answer))
        return;
    text_clean(c->found.identity, sizeof c->found.identity, answer->cells[OUTBOX_IDENTITY]);
    text_clean(c->found.location, sizeof c->found.location, answer->cells[OUTBOX_LOCATION]);
    if (!node_sm_enter(c->node)) {
        finish_call(c, ASSENT_BUSY, NULL, NULL);
        return;
    }
    const struct assent_bytes ns = bytes_of(known->ns), resource = bytes_of(known->resource);
    const bool found = sm_outbox_find(c->node->sm, ns, resource, &c->found, &stored);
    const bool has_moved = !found && sm_outbox_load(c->node->sm, ns, resource, &stored);
    if (found)
        *known = stored;
    else
        sm_outbox_plan(c->node->sm, c->found.identity, known);
    node_sm_leave(c->node);
    if (has_moved && c->kind != OUTBOX_CALL_CLAIM)
        finish_call(c, ASSENT_CONFLICT, NULL,
                    "the outbox table is in the resource's former database, and may still have rows; "
                    "`assentctl outbox claim` gives it up, or takes it if it was restored into this one");
    else
        continue_with(c, OUTBOX_PROBE, NULL, 0, on_probed);
}

/* A table or a database that is gone has nothing to release. */
static void on_released(void *data, const struct databases_answer *answer)
{
    struct call *c = data;
    c->job.request = NULL;
    if (answer->rows > 0)
        finish_call(c, ASSENT_CONFLICT, NULL, "the table still has rows");
    else if (answer->outcome == SM_OUTCOME_ONGOING)
        finish_call(c, ASSENT_CONFLICT, NULL, relay_describe_release(answer));
    else if (answer->no_table || c->for_all || take_response(c, answer))
        propose_registration(c);
}

static void release_table(struct relay_job *job)
{
    struct call *c = (struct call *)job;
    if (!relay_defer_release(c->node->relay, c->table.stored.resource, job, release_table))
        continue_with(c, OUTBOX_RELEASE, NULL, 0, on_released);
}

/* ---- notify and list ---- */

static void respond_to_notification(struct relay_job *job)
{
    struct call *c = (struct call *)job;
    struct relay_table *t = relay_find_table(c->node->relay, &c->table.stored);
    struct codec_writer w;
    if (t != NULL && strcmp(t->error, RELAY_FOREIGN_ERROR) == 0) {
        refuse_foreign_table(c);
        return;
    }
    if (t != NULL)
        relay_wake(t);
    open_table_result(&w, c, 1);
    codec_pair_cstr(&w, "xidPrefix", c->table.stored.xid_prefix);
    finish_call(c, ASSENT_OK, &w, NULL);
}

static bool is_listed(const struct call *c, const struct relay_table *t)
{
    return c->kind == OUTBOX_CALL_LIST || strcmp(t->table.stored.ns, c->table.stored.ns) == 0;
}

static int take_namespace(struct call *c, const struct codec_node *args)
{
    const struct assent_bytes ns = codec_as_bytes(codec_at(args, 0));
    if (ns.size > NAMESPACE_BYTES_MAX)
        return ASSENT_INVALID;
    if (ns.size > 0)
        memcpy(c->table.stored.ns, ns.base, ns.size);
    return ASSENT_OK;
}

static void list_tables(struct relay_job *job)
{
    struct call *c = (struct call *)job;
    const struct relay_table *t;
    struct codec_writer w;
    uint32_t n = 0;
    relay_reload(c->node->relay); /* a table learns of its resource's removal only in its next round */
    LIST_FOREACH (t, &c->node->relay->tables, link)
        n += is_listed(c, t);
    open_result(&w, 1);
    codec_cstr(&w, "outboxes");
    codec_list(&w, n);
    LIST_FOREACH (t, &c->node->relay->tables, link) {
        if (!is_listed(c, t))
            continue;
        codec_map(&w, 6 + OUTBOX_SUBMITTED);
        codec_pair_cstr(&w, "resource", t->table.stored.resource);
        codec_pair_cstr(&w, "namespace", t->table.stored.ns);
        codec_pair_cstr(&w, "table", t->table.name);
        for (enum outbox_state state = OUTBOX_READY; state < OUTBOX_SUBMITTED; state++)
            codec_pair_uint(&w, outbox_state_name(state), t->rows[state]);
        codec_pair_uint(&w, "oldestMs", t->oldest_ms);
        codec_pair_cstr(&w, "lastError", t->error);
        codec_pair_bool(&w, "counted", t->has_counts);
    }
    finish_call(c, ASSENT_OK, &w, NULL);
}

/* ---- parked rows ---- */

static void on_rows_listed(void *data, const struct databases_answer *answer)
{
    static const struct {
        const char *name;
        enum outbox_list_column column;
    } texts[] = {{"xid", LISTED_XID},         {"state", LISTED_STATE},   {"url", LISTED_URL},
                 {"orderingKey", LISTED_KEY}, {"parent", LISTED_PARENT}, {"lastError", LISTED_ERROR}};
    enum { TEXTS = sizeof texts / sizeof texts[0] };
    struct call *c = data;
    struct codec_writer w;
    if (!take_response(c, answer))
        return;
    open_table_result(&w, c, 2);
    codec_cstr(&w, "rows");
    codec_list(&w, answer->rows);
    for (uint32_t row = 0; row < answer->rows; row++) {
        const long long age_ms = strtoll(outbox_get_text(answer, row, LISTED_AGE_MS), NULL, 10);
        codec_map(&w, TEXTS + 2);
        for (size_t i = 0; i < TEXTS; i++)
            codec_pair_cstr(&w, texts[i].name, outbox_get_text(answer, row, texts[i].column));
        codec_pair_uint(&w, "ageMs", age_ms > 0 ? (uint64_t)age_ms : 0);
        codec_pair_uint(&w, "held", strtoull(outbox_get_text(answer, row, LISTED_HELD), NULL, 10));
    }
    codec_cstr(&w, "next");
    if (answer->rows == c->limit || answer->more)
        codec_cstr(&w, outbox_get_text(answer, answer->rows - 1, LISTED_POSITION));
    else
        codec_nil(&w);
    finish_call(c, ASSENT_OK, &w, NULL);
}

static int list_rows(struct call *c, const struct codec_node *args, const char **why)
{
    const struct assent_bytes after = codec_as_bytes(codec_at(args, OUTBOX_ARG_AFTER));
    char limit[16];
    for (size_t i = 0; i < after.size; i++)
        if (after.base[i] < '0' || after.base[i] > '9') {
            *why = "after: it is not the cursor of an earlier response";
            return ASSENT_INVALID;
        }
    c->limit = (uint32_t)codec_as_uint(codec_at(args, OUTBOX_ARG_LIMIT));
    c->limit = c->limit > 0 ? c->limit : PAGE_DEFAULT;
    (void)snprintf(limit, sizeof limit, "%u", c->limit);
    const struct assent_bytes values[] = {after.size > 0 ? after : bytes_of("0"), bytes_of(limit)};
    return run_statement(c, OUTBOX_LIST, values, 2, on_rows_listed);
}

static void on_rows_changed(void *data, const struct databases_answer *answer)
{
    struct call *c = data;
    struct codec_writer w;
    if (!take_response(c, answer))
        return;
    const uint64_t changed = strtoull(outbox_get_text(answer, 0, 0), NULL, 10);
    if (changed == 0 && !c->for_all) {
        finish_call(c, ASSENT_NOT_FOUND, NULL, "no parked row has this xid");
        return;
    }
    wake_table(c);
    open_table_result(&w, c, 1);
    codec_pair_uint(&w, "rows", changed);
    finish_call(c, ASSENT_OK, &w, NULL);
}

static int correct_row(struct call *c, const struct codec_node *args, const char **why)
{
    struct assent_bytes values[1 + OUTBOX_CORRECTED_COLUMNS];
    bool changes = false;
    for (uint32_t i = 0; i < 1 + OUTBOX_CORRECTED_COLUMNS; i++) {
        const struct codec_node *value = codec_at(args, OUTBOX_ARG_XID + i);
        values[i] = codec_kind(value) == CODEC_NIL   ? (struct assent_bytes){NULL, 0}
                    : codec_as_bytes(value).size > 0 ? codec_as_bytes(value)
                                                     : bytes_of("");
        changes |= i > 0 && values[i].base != NULL;
    }
    c->for_all = values[0].base == NULL;
    if (c->for_all && changes) {
        *why = "xid: a correction needs it; without one, all parked rows are only submitted again";
        return ASSENT_INVALID;
    }
    return run_statement(c, c->for_all ? OUTBOX_RETRY_ALL : OUTBOX_CORRECT, values,
                         1 + OUTBOX_CORRECTED_COLUMNS, on_rows_changed);
}

/* ---- starting ---- */

static bool is_name(struct assent_bytes text, size_t max)
{
    return text.size <= max && text_is_utf8(text) && !text_has_control(text);
}

/* Fill in the table.  The one that is to be created has only its namespace and resource. */
static int find_table(struct call *c, const struct codec_node *args, const char **why)
{
    const struct assent_bytes name = codec_as_bytes(codec_at(args, OUTBOX_ARG_RESOURCE));
    const struct assent_bytes ns = codec_as_bytes(codec_at(args, codec_size(args) - 1));
    const bool creates = c->kind == OUTBOX_CALL_CREATE || c->kind == OUTBOX_CALL_CLAIM;
    struct sm_outbox stored = {.cluster = 0};
    struct sm_resource resource;
    if (!is_name(ns, NAMESPACE_BYTES_MAX) || !is_name(name, RESOURCE_NAME_BYTES_MAX) || name.size == 0) {
        *why = "the name of the namespace or of the resource is not valid";
        return ASSENT_INVALID;
    }
    const bool exists = sm_resource(c->node->sm, name, &resource);
    c->for_all = c->kind == OUTBOX_CALL_REMOVE && !exists;
    if (!exists && !c->for_all) {
        *why = "no such resource is registered: add it with assentctl resource add";
        return ASSENT_NOT_FOUND;
    }
    if (exists && !sm_resource_is_database(&resource)) {
        *why = "resource: it is not a PostgreSQL, MariaDB or MySQL database";
        return ASSENT_INVALID;
    }
    if (creates) {
        memcpy(stored.resource, name.base, name.size);
        if (ns.size > 0)
            memcpy(stored.ns, ns.base, ns.size);
    } else if (!sm_outbox_load(c->node->sm, ns, name, &stored)) {
        *why = NO_OUTBOX;
        return ASSENT_NOT_FOUND;
    }
    outbox_table_init(&c->table, &stored);
    return ASSENT_OK;
}

static int start_call(struct call *c, const struct codec_node *args, const char **why)
{
    const struct assent_bytes xid = codec_as_bytes(codec_at(args, OUTBOX_ARG_XID));
    switch (c->kind) {
    case OUTBOX_CALL_CREATE:
    case OUTBOX_CALL_CLAIM:
        c->job.request = outbox_identify(c->node->databases, bytes_of(c->table.stored.resource), TIMEOUT_MS,
                                         on_identified, c);
        return c->job.request != NULL ? ASSENT_OK : ASSENT_NOMEM;
    case OUTBOX_CALL_REMOVE:
        if (relay_defer_release(c->node->relay, c->table.stored.resource, &c->job, release_table))
            return ASSENT_OK;
        return run_statement(c, OUTBOX_RELEASE, NULL, 0, on_released);
    case OUTBOX_CALL_NOTIFY:
    case OUTBOX_CALL_LIST:
    case OUTBOX_CALL_OWN_LIST:
        c->job.resume = c->kind == OUTBOX_CALL_NOTIFY ? respond_to_notification : list_tables;
        c->job.resume_ms = uv_now(c->node->loop);
        return ASSENT_OK;
    case OUTBOX_CALL_ROWS:
        return list_rows(c, args, why);
    case OUTBOX_CALL_CORRECT:
        return correct_row(c, args, why);
    case OUTBOX_CALL_SKIP:
        break;
    }
    return run_statement(c, OUTBOX_SKIP, &xid, 1, on_rows_changed);
}

int outbox_call_start(struct resource_call *call, struct node *node, enum outbox_call kind,
                      const struct codec_node *args, resource_call_cb cb, const char **why)
{
    if (node->relay->closed)
        return ASSENT_SHUTDOWN;
    if (!node->ready || upgrade_holds_commands(&node->upgrade) || !node_sm_enter(node))
        return ASSENT_BUSY;
    struct call *c = calloc(1, sizeof *c);
    int status = c == NULL ? ASSENT_NOMEM : ASSENT_OK;
    if (status == ASSENT_OK) {
        *c = (struct call){.job.cancel = cancel_call, .node = node, .kind = kind, .caller = call, .cb = cb};
        const bool lists = kind == OUTBOX_CALL_LIST || kind == OUTBOX_CALL_OWN_LIST;
        status = lists ? take_namespace(c, args) : find_table(c, args, why);
    }
    node_sm_leave(node);
    if (status == ASSENT_OK)
        status = start_call(c, args, why);
    if (status != ASSENT_OK) {
        free(c);
        return status;
    }
    node->relay->removals += kind == OUTBOX_CALL_REMOVE;
    LIST_INSERT_HEAD(&node->relay->jobs, &c->job, link);
    relay_schedule(node->relay);
    return ASSENT_OK;
}

int outbox_call_adopt(struct resource_call *call, struct node *node, const struct sm_outbox *found,
                      resource_call_cb cb)
{
    struct call *c = malloc(sizeof *c);
    if (c == NULL)
        return ASSENT_NOMEM;
    *c = (struct call){.job.cancel = cancel_call,
                       .node = node,
                       .kind = OUTBOX_CALL_CREATE,
                       .caller = call,
                       .cb = cb,
                       .created = true};
    outbox_table_init(&c->table, found);
    c->table.stored.owner[0] = 0;
    const char *why = NULL;
    const int status = start_call(c, NULL, &why);
    if (status == ASSENT_OK)
        LIST_INSERT_HEAD(&node->relay->jobs, &c->job, link);
    else
        free(c);
    return status;
}
