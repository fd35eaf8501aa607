/* What the leader asks a registered database for somebody. */
#include "node/leader/resources/resource_call.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/codec/bytes.h"
#include "common/codec/text.h"
#include "node/databases/at/at.h"
#include "node/databases/prune.h"
#include "node/executor/brokers/brokers.h"
#include "node/leader/resources/prepared_row.h"
#include "node/leader/resources/pruning.h"
#include "node/replica/context.h"
#include "statemachine/move.h"

/* Below what an HTTP request may take. */
#define TIMEOUT_MS 5000u
#define ROWS_MAX   1000u
#define TABLES_MAX 10000u
/* How long the next call may wait to go on with an installation. */
#define LEFT_MS 60000u

/* ---- who waits ---- */

void resource_call_enlist(struct resource_call *call, struct node *node, resource_call_cb cb)
{
    call->node = node;
    call->cb = cb;
    call->prev = NULL;
    call->next = node->resource_calls;
    if (call->next != NULL)
        call->next->prev = call;
    node->resource_calls = call;
}

void resource_call_unlist(struct resource_call *call)
{
    *(call->prev != NULL ? &call->prev->next : &call->node->resource_calls) = call->next;
    if (call->next != NULL)
        call->next->prev = call->prev;
}

void resource_calls_fail(struct node *node, int status)
{
    while (node->resource_calls != NULL) {
        struct resource_call *call = node->resource_calls;
        resource_call_unlist(call);
        if (call->broker != NULL)
            brokers_drop(call->broker);
        else
            databases_drop(call->request);
        free(call->evidence);
        call->cb(call, status, NULL, NULL);
    }
    free(node->resource_left);
    node->resource_left = NULL;
}

/* ---- answers ---- */

static struct assent_bytes cell_of(const struct databases_answer *answer, uint32_t i)
{
    return i < answer->rows * answer->columns ? answer->cells[i] : (struct assent_bytes){NULL, 0};
}

/* False: the callback was told that it failed. */
static bool succeeded(struct resource_call *call, const struct databases_answer *answer)
{
    resource_call_unlist(call);
    if (answer->outcome == SM_OUTCOME_SUCCESS)
        return true;
    /* UNREACHABLE would be about a node of the cluster: clients try the next one then. */
    call->cb(call, ASSENT_CONFLICT, NULL,
             answer->error[0] != 0 ? answer->error : "the database did not say why");
    return false;
}

static void open_result(struct codec_writer *w, uint32_t pairs)
{
    codec_writer_init(w);
    codec_list(w, 3);
    codec_uint(w, ASSENT_OK);
    codec_map(w, pairs);
}

static void on_tested(void *data, const struct databases_answer *answer)
{
    struct resource_call *call = data;
    struct codec_writer w;
    if (!succeeded(call, answer))
        return;
    const struct assent_bytes advice = cell_of(answer, 1);
    open_result(&w, 5 + (advice.size > 0));
    codec_pair_cstr(&w, "resource", call->name);
    codec_pair_uint(&w, "node", call->node->config->id);
    codec_pair_text(&w, "version", cell_of(answer, 0));
    codec_pair_uint(&w, "tookUs", uv_hrtime() / 1000 - call->started_us);
    if (advice.size > 0)
        codec_pair_text(&w, "advice", advice);
    codec_cstr(&w, "warnings");
    codec_list(&w, answer->rows > 2 ? answer->rows - 2 : 0);
    for (uint32_t i = 2; i < answer->rows; i++)
        codec_text(&w, cell_of(answer, i));
    call->cb(call, ASSENT_OK, &w, NULL);
}

static void on_broker_tested(void *data, const struct broker_response *response)
{
    struct resource_call *call = data;
    const bool works = response->outcome == BROKER_ACKNOWLEDGED;
    char text[BROKERS_ERROR_BYTES_MAX], warning[BROKERS_ERROR_BYTES_MAX];
    text_clean(text, sizeof(text), bytes_of(response->text));
    text_clean(warning, sizeof(warning), bytes_of(response->warning));
    const struct assent_bytes cells[] = {bytes_of(text), {NULL, 0}, bytes_of(warning)};
    call->broker = NULL;
    on_tested(call, &(struct databases_answer){.outcome = works ? SM_OUTCOME_SUCCESS : SM_OUTCOME_ERROR,
                                               .error = text,
                                               .rows = warning[0] != 0 ? 3 : 1,
                                               .columns = 1,
                                               .cells = cells});
}

static void put_row(struct codec_writer *w, const struct prepared_row *row, struct assent_bytes mode)
{
    codec_map(w, 5 + (row->ours ? 5 : 0));
    codec_pair_text(w, "preparedId", row->name);
    codec_pair_text(w, "mode", mode);
    if (row->aged)
        codec_pair_uint(w, "ageMs", row->age_ms);
    else
        codec_pair_json(w, "ageMs", (struct assent_bytes){NULL, 0});
    codec_pair_text(w, "owner", row->owner);
    codec_pair_text(w, "database", row->database);
    if (!row->ours)
        return;
    struct assent_bytes ns, xid = scoped_name(prepared_row_xid(row), &ns);
    codec_pair_text(w, "namespace", ns);
    codec_pair_text(w, "xid", xid);
    codec_pair_text(w, "branch", prepared_row_branch(row));
    codec_pair_cstr(w, "status", row->status);
    codec_pair_cstr(w, "next", sm_fate_name(row->fate));
}

static void on_scanned(void *data, const struct databases_answer *answer)
{
    struct resource_call *call = data;
    struct codec_writer w;
    if (!succeeded(call, answer))
        return;
    if (!node_sm_enter(call->node)) {
        call->cb(call, ASSENT_NOT_LEADER, NULL, NULL);
        return;
    }
    open_result(&w, 3);
    codec_pair_cstr(&w, "resource", call->name);
    codec_cstr(&w, "prepared");
    codec_list(&w, answer->rows);
    for (uint32_t i = 0; i < answer->rows; i++) {
        struct prepared_row row;
        prepared_row_read(&row, call->node, answer, i);
        put_row(&w, &row, cell_of(answer, (i + 1) * answer->columns - 1));
    }
    codec_pair_bool(&w, "more", answer->more);
    node_sm_leave(call->node);
    call->cb(call, ASSENT_OK, &w, NULL);
}

/* ---- AT mode ---- */

static void on_table_done(void *data, const struct databases_answer *answer)
{
    struct resource_call *call = data;
    struct codec_writer w;
    if (!succeeded(call, answer))
        return;
    open_result(&w, 2);
    codec_pair_cstr(&w, "resource", call->name);
    codec_pair_cstr(&w, "table", call->table);
    call->cb(call, ASSENT_OK, &w, NULL);
}

static void no_memory(struct resource_call *call)
{
    resource_call_unlist(call);
    call->cb(call, ASSENT_NOMEM, NULL, NULL);
}

/* The database has said which statements do it. */
static void on_planned(void *data, const struct databases_answer *answer)
{
    struct resource_call *call = data;
    if (answer->outcome != SM_OUTCOME_SUCCESS || answer->rows == 0) {
        on_table_done(call, answer);
        return;
    }
    call->request = databases_run(call->node->databases, bytes_of(call->name), answer->cells, answer->rows,
                                  NULL, 0, 0, TIMEOUT_MS, on_table_done, call);
    if (call->request == NULL)
        no_memory(call);
}

/* ---- installing AT mode ---- */

/* An installation that took too long.  Who asks again soon goes on where it stopped: a slow database would
 * never come to its end otherwise. */
struct resource_left {
    char name[PREPARED_PART_BYTES_MAX + 1]; /* of the resource */
    uint32_t done;                          /* statements of its installation */
    uint64_t until_ms;                      /* loop time; then all begins anew */
};

static void left_forget(struct node *node)
{
    free(node->resource_left);
    node->resource_left = NULL;
}

static void left_keep(struct resource_call *call, uint32_t done)
{
    struct resource_left *left = malloc(sizeof *left);
    if (left == NULL)
        return;
    memcpy(left->name, call->name, sizeof left->name);
    left->done = done;
    left->until_ms = uv_now(call->node->loop) + LEFT_MS;
    call->node->resource_left = left;
}

/* The first statement that has not run yet. */
static uint32_t left_from(const struct resource_call *call, const struct node *node)
{
    const struct resource_left *left = node->resource_left;
    bool known = left != NULL && strcmp(left->name, call->name) == 0 && uv_now(node->loop) < left->until_ms;
    return known ? left->done : 0;
}

static void on_installed(void *data, const struct databases_answer *answer)
{
    struct resource_call *call = data;
    struct databases_answer late = *answer;
    char said[DATABASES_ERROR_BYTES_MAX + 96];
    uint32_t all = call->at->install_count, done = MIN(call->skipped + answer->done, all);
    left_forget(call->node);
    if (answer->outcome == SM_OUTCOME_ERROR && !answer->unreachable && (done < all || answer->done > 0)) {
        left_keep(call, done);
        snprintf(said, sizeof said, "%s; %u of %u steps are done: enrol the table again to go on",
                 answer->error, done, all);
        late.error = said;
    }
    on_planned(call, &late);
}

static void on_verified(void *data, const struct databases_answer *answer)
{
    struct resource_call *call = data;
    struct databases_answer none = *answer;
    struct codec_writer w;
    /* Without the function that would look no table was ever enrolled. */
    if (strstr(answer->error, "assent_at") != NULL && strstr(answer->error, "does not exist") != NULL) {
        none.outcome = SM_OUTCOME_SUCCESS;
        none.rows = 0;
    }
    if (!succeeded(call, &none))
        return;
    answer = &none;
    open_result(&w, 2);
    codec_pair_cstr(&w, "resource", call->name);
    codec_cstr(&w, "problems");
    codec_list(&w, answer->rows);
    for (uint32_t i = 0; i < answer->rows; i++) {
        codec_map(&w, 2);
        codec_pair_text(&w, "table", cell_of(answer, i * answer->columns));
        codec_pair_text(&w, "problem", cell_of(answer, i * answer->columns + 1));
    }
    call->cb(call, ASSENT_OK, &w, NULL);
}

static void on_tables_listed(void *data, const struct databases_answer *answer)
{
    struct resource_call *call = data;
    struct codec_writer w;
    if (!succeeded(call, answer))
        return;
    open_result(&w, 3);
    codec_pair_cstr(&w, "resource", call->name);
    codec_cstr(&w, "tables");
    codec_list(&w, answer->rows);
    for (uint32_t i = 0; i < answer->rows; i++) {
        codec_map(&w, 1);
        codec_pair_text(&w, "table", cell_of(answer, i));
    }
    codec_pair_bool(&w, "more", answer->more);
    call->cb(call, ASSENT_OK, &w, NULL);
}

/* ---- starting ---- */

static int check(struct resource_call *call, struct node *node, struct assent_bytes name)
{
    struct sm_resource resource;
    if (!node_sm_enter(node))
        return ASSENT_BUSY;
    bool known = name.size > 0 && name.size < sizeof call->name && sm_resource(node->sm, name, &resource);
    call->at = known ? at_sql(resource.kind) : NULL;
    node_sm_leave(node);
    if (!known)
        return ASSENT_NOT_FOUND;
    memcpy(call->name, name.base, name.size);
    call->name[name.size] = 0;
    call->started_us = uv_hrtime() / 1000;
    return ASSENT_OK;
}

/* Its request is under way, or could not be made. */
static int begun(struct resource_call *call, struct node *node, resource_call_cb cb)
{
    if (call->request == NULL)
        return ASSENT_NOMEM;
    resource_call_enlist(call, node, cb);
    return ASSENT_OK;
}

int resource_call_test(struct resource_call *call, struct node *node, struct assent_bytes resource,
                       resource_call_cb cb, const char **why)
{
    struct sm_resource definition;
    int status = check(call, node, resource);
    if (status != ASSENT_OK)
        return status;
    const bool isolated = node_is_isolated(node);
    if (!node_sm_enter(node))
        return ASSENT_BUSY;
    const bool broker = sm_resource(node->sm, resource, &definition) && sm_resource_is_broker(&definition);
    if (broker && !isolated)
        call->broker = brokers_test(node->brokers, &definition, TIMEOUT_MS, on_broker_tested, call, why);
    node_sm_leave(node);
    if (!broker) {
        call->request = databases_test(node->databases, resource, TIMEOUT_MS, on_tested, call);
        return begun(call, node, cb);
    }
    if (isolated)
        *why = "this cluster is an isolated copy and uses no broker";
    if (call->broker == NULL)
        return ASSENT_CONFLICT;
    resource_call_enlist(call, node, cb);
    return ASSENT_OK;
}

int resource_call_prepared(struct resource_call *call, struct node *node, struct assent_bytes resource,
                           resource_call_cb cb)
{
    int status = check(call, node, resource);
    if (status != ASSENT_OK)
        return status;
    call->request = databases_scan_all(node->databases, resource, ROWS_MAX, TIMEOUT_MS, on_scanned, call);
    return begun(call, node, cb);
}

/* Install AT mode from a statement on (UINT32_MAX: nothing of it), and then run `last` about a table.  What
 * the session needs is set in any case. */
static int start_at(struct resource_call *call, struct node *node, uint32_t from, const char *last,
                    databases_cb done)
{
    struct assent_bytes table = bytes_of(call->table);
    struct assent_bytes *texts = calloc(call->at->install_count + 2, sizeof *texts);
    uint32_t n = 0;
    if (texts == NULL)
        return ASSENT_NOMEM;
    for (uint32_t i = 0; i < call->at->install_count && from < call->at->install_count; i++)
        if (i >= from || strncmp(call->at->install[i], "set ", 4) == 0)
            texts[n++] = bytes_of(call->at->install[i]);
    call->skipped = call->at->install_count - n;
    if (n > 0 && call->at->grant_reads != NULL)
        texts[n++] = bytes_of(call->at->grant_reads);
    texts[n++] = bytes_of(last);
    call->request = databases_run(node->databases, bytes_of(call->name), texts, n, &table, table.size > 0,
                                  ROWS_MAX, TIMEOUT_MS, done, call);
    free(texts);
    return call->request != NULL ? ASSENT_OK : ASSENT_NOMEM;
}

static int check_at(struct resource_call *call, struct node *node, struct assent_bytes resource,
                    struct assent_bytes table)
{
    int status = check(call, node, resource);
    if (status != ASSENT_OK)
        return status;
    if (table.size >= sizeof call->table)
        return ASSENT_TOO_LARGE;
    if (table.size > 0)
        memcpy(call->table, table.base, table.size);
    call->table[table.size] = 0;
    return call->at != NULL ? ASSENT_OK : ASSENT_UNSUPPORTED;
}

static int install(struct resource_call *call, struct node *node, bool installed)
{
    return start_at(call, node, installed ? UINT32_MAX : left_from(call, node), call->at->enrol,
                    on_installed);
}

/* Is AT mode up to date there? */
static void on_looked(void *data, const struct databases_answer *answer)
{
    struct resource_call *call = data;
    if (answer->unreachable)
        on_table_done(call, answer);
    else if (install(call, call->node, answer->outcome == SM_OUTCOME_SUCCESS && answer->rows > 0) !=
             ASSENT_OK)
        no_memory(call);
}

static int look(struct resource_call *call, struct node *node)
{
    const struct assent_bytes text = bytes_of(call->at->installed);
    call->request = databases_run(node->databases, bytes_of(call->name), &text, 1, NULL, 0, 1, TIMEOUT_MS,
                                  on_looked, call);
    return call->request != NULL ? ASSENT_OK : ASSENT_NOMEM;
}

int resource_call_enrol(struct resource_call *call, struct node *node, struct assent_bytes resource,
                        struct assent_bytes table, resource_call_cb cb)
{
    int status = check_at(call, node, resource, table);
    if (status == ASSENT_OK)
        status = call->at->installed != NULL ? look(call, node) : install(call, node, false);
    if (status == ASSENT_OK)
        resource_call_enlist(call, node, cb);
    return status;
}

int resource_call_drop(struct resource_call *call, struct node *node, struct assent_bytes resource,
                       struct assent_bytes table, resource_call_cb cb)
{
    int status = check_at(call, node, resource, table);
    if (status == ASSENT_OK)
        status = start_at(call, node, UINT32_MAX, call->at->drop, on_planned);
    if (status == ASSENT_OK)
        resource_call_enlist(call, node, cb);
    return status;
}

int resource_call_verify(struct resource_call *call, struct node *node, struct assent_bytes resource,
                         resource_call_cb cb)
{
    int status = check_at(call, node, resource, (struct assent_bytes){NULL, 0});
    if (status == ASSENT_OK)
        status = start_at(call, node, UINT32_MAX, call->at->verify, on_verified);
    if (status == ASSENT_OK)
        resource_call_enlist(call, node, cb);
    return status;
}

int resource_call_list_tables(struct resource_call *call, struct node *node, struct assent_bytes resource,
                              struct assent_bytes schema, resource_call_cb cb)
{
    int status = check_at(call, node, resource, schema);
    if (status != ASSENT_OK)
        return status;
    const struct assent_bytes text = bytes_of(call->at->tables), name = bytes_of(call->table);
    call->request = databases_run(node->databases, resource, &text, 1, &name, 1, TABLES_MAX, TIMEOUT_MS,
                                  on_tables_listed, call);
    return begun(call, node, cb);
}

/* ---- releasing the rows of an AT transaction ---- */

static void on_released(void *data, const struct databases_answer *answer)
{
    struct resource_call *call = data;
    struct codec_writer w;
    if (!succeeded(call, answer))
        return;
    open_result(&w, 2);
    codec_pair_cstr(&w, "resource", call->name);
    codec_pair_cstr(&w, "preparedId", call->table);
    call->cb(call, ASSENT_OK, &w, NULL);
}

/* Rows that a commit may still need, or a rollback that has not been decided, stay held. */
static int check_release(struct node *node, struct assent_bytes prepared_id, const char **why)
{
    const struct databases_answer listed = {.rows = 1, .columns = 1, .cells = &prepared_id};
    struct prepared_row row;
    if (!node_sm_enter(node))
        return ASSENT_BUSY;
    prepared_row_read(&row, node, &listed, 0);
    node_sm_leave(node);
    if (!row.ours || row.seata) {
        *why = "preparedId: it is not the id of one of this cluster's branches";
        return ASSENT_INVALID;
    }
    if (row.fate == SM_FATE_ROLLBACK || row.fate == SM_FATE_UNKNOWN ||
        strcmp(row.status, "ROLLING_BACK") == 0 || strcmp(row.status, "STOPPED") == 0)
        return ASSENT_OK;
    *why = "only the rows of a transaction that is rolling back, rolled back or stopped can be released";
    return ASSENT_CONFLICT;
}

int resource_call_release(struct resource_call *call, struct node *node, struct assent_bytes resource,
                          struct assent_bytes prepared_id, resource_call_cb cb, const char **why)
{
    int status = check_at(call, node, resource, prepared_id);
    if (status == ASSENT_OK)
        status = check_release(node, prepared_id, why);
    if (status == ASSENT_OK)
        status = start_at(call, node, UINT32_MAX, call->at->release, on_released);
    if (status == ASSENT_OK)
        resource_call_enlist(call, node, cb);
    return status;
}

/* ---- pruning guard rows ---- */

static void on_pruned(void *data, const struct databases_answer *answer)
{
    struct resource_call *call = data;
    struct codec_writer w;
    if (!succeeded(call, answer))
        return;
    if (answer->rows == 0) {
        call->cb(call, ASSENT_NOMEM, NULL, NULL);
        return;
    }
    const struct assent_bytes cursor = cell_of(answer, PRUNE_CURSOR);
    open_result(&w, 4u + (cursor.size > 0) + call->may_prune_others);
    codec_pair_cstr(&w, "resource", call->name);
    codec_pair_uint(&w, "olderThanMs", call->prune_age_s * 1000);
    codec_pair_uint(&w, "examined", strtoull((const char *)cell_of(answer, PRUNE_EXAMINED).base, NULL, 10));
    codec_pair_uint(&w, "deleted", strtoull((const char *)cell_of(answer, PRUNE_DELETED).base, NULL, 10));
    if (call->may_prune_others)
        codec_pair_cstr(&w, "warning",
                        "a namespace has moved, so another cluster may use this table: exclusive=true also "
                        "deletes the rows that its open transactions need");
    if (cursor.size > 0)
        codec_pair_text(&w, "after", cursor);
    call->cb(call, ASSENT_OK, &w, NULL);
}

int resource_call_prune(struct resource_call *call, struct node *node, const struct codec_node *args,
                        resource_call_cb cb, const char **why)
{
    const struct assent_bytes resource = codec_as_bytes(codec_at(args, 0));
    const struct codec_node *older = codec_at(args, RESOURCE_PRUNE_OLDER_THAN_MS);
    struct prune_order order = {.exclusive = codec_as_bool(codec_at(args, RESOURCE_PRUNE_EXCLUSIVE)),
                                .after = codec_as_bytes(codec_at(args, RESOURCE_PRUNE_AFTER))};
    int status = check(call, node, resource);
    if (status != ASSENT_OK)
        return status;
    if (!prune_is_cursor(order.after)) {
        *why = "after: it is not the cursor of an earlier response";
        return ASSENT_INVALID;
    }
    const uint64_t age_s =
        codec_kind(older) == CODEC_NIL ? PRUNING_AGE_S_DEFAULT : codec_as_uint(older) / 1000;
    if ((status = pruning_plan_order(node, age_s, &order, why)) != ASSENT_OK)
        return status;
    if (!node_sm_enter(node))
        return ASSENT_BUSY;
    call->may_prune_others = order.exclusive && sm_has_moved_namespace(node->sm);
    node_sm_leave(node);
    call->prune_age_s = order.age_s;
    call->request = prune_resource(node->databases, resource, &order, TIMEOUT_MS, on_pruned, call);
    return begun(call, node, cb);
}
