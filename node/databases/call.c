/* Calls of branches: what is copied of the work, and which operation it is. */
#include "node/databases/databases_private.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "assent/guard.h"
#include "common/codec/bytes.h"
#include "common/codec/command.h"
#include "common/sql_name.h"
#include "node/databases/payload.h"

/* "xa://bank-a" -> "bank-a".  False: not of a resource. */
static bool url_split(struct assent_bytes url, bool *at, struct assent_bytes *resource)
{
    const char *text = (const char *)url.base;
    if (url.size <= 5 || (strncasecmp(text, "xa://", 5) != 0 && strncasecmp(text, "at://", 5) != 0))
        return false;
    *at = *text == 'a' || *text == 'A';
    *resource = (struct assent_bytes){url.base + 5, url.size - 5};
    return true;
}

/* `*xid`: a copy of it, as stored. */
static bool work_copy(struct databases_request *r, const struct sm_work *work, struct assent_bytes *xid)
{
    struct task_call *c = &r->call;
    char *at = malloc(work->xid.size + work->branch.size + work->payload.size + work->statements.size + 1);
    r->copies = at;
    if (at == NULL)
        return false;
    *xid = task_copy(&at, work->xid);
    c->branch = task_copy(&at, work->branch);
    c->payload = task_copy(&at, work->payload);
    c->statements = task_copy(&at, work->statements);
    return true;
}

/* What the application wrote down about its branch.  False: it is not usable.
 *
 * The parameters of statements and businessData say nothing about the branch, whatever their names.  Nor can
 * a payload that was written before the try know the try's transaction. */
static bool traces_read(struct task_call *c, const struct sm_work *work)
{
    const bool is_data = work->business_data || work->statements.size > 0;
    char table[sizeof c->table] = "";
    if (!is_data && !work->service_tries)
        payload_text(c->payload, "transaction", c->transaction, sizeof c->transaction);
    if (strspn(c->transaction, "0123456789") != strlen(c->transaction))
        c->transaction[0] = 0;
    if (!is_data)
        payload_text(c->payload, "guard", table, sizeof table);
    c->guarded = table[0] != 0 || c->statements.size > 0;
    if (c->guarded && c->checks_commit) /* on another server the number may be another transaction's */
        c->transaction[0] = 0;
    snprintf(c->table, sizeof c->table, "%s", table[0] != 0 ? table : ASSENT_GUARD_BRANCH_TABLE);
    return sql_check_table_name(c->table);
}

/* FNV-1a */
static uint64_t hash_text(struct assent_bytes text)
{
    uint64_t hash = UINT64_C(14695981039346656037);
    for (size_t i = 0; i < text.size; i++)
        hash = (hash ^ text.base[i]) * UINT64_C(1099511628211);
    return hash;
}

static void begin_call(struct databases_request *r, const struct conn_answer *a)
{
    assert(a == NULL);
    call_check_earlier_tries(r, r->call.at ? call_at : r->patient ? call_try : call_resolve);
}

static void call_start(struct databases_request *r, const struct sm_work *work)
{
    struct task_call *c = &r->call;
    struct assent_bytes xid;
    c->op = work->op;
    c->token = work->token;
    c->options = sm_try_options_decode(work->statements);
    r->repeatable = true;
    r->identification = IDENTIFY_REQUIRE;
    if (c->options.merged) {
        task_refuse(r, SM_OUTCOME_SUCCESS, "%s", c->inspects ? "it is a part of the branch before it" : "");
    } else if (bytes_have_prefix(work->payload, bytes_of(SEALED_MARK))) {
        /* The payload may say where the evidence is. */
        task_refuse(r, SM_OUTCOME_ERROR, "this node cannot decrypt the payload (seal-key-file)");
    } else if (!work_copy(r, work, &xid)) {
        task_refuse(r, SM_OUTCOME_ERROR, "no memory");
    } else if (!traces_read(c, work)) {
        task_refuse(r, SM_OUTCOME_ERROR, "the payload's member \"guard\" is no name of a table");
    } else if (!call_identify(c, work, xid, r->db->config.tag(r->db->config.data))) {
        task_refuse(r, SM_OUTCOME_FAILURE, "the xid or the name of the branch is too long for a database");
    } else if (c->inspects) {
        c->op = SM_OP_CONFIRM;
        task_start(r, call_inspect);
    } else {
        c->key = (struct interrupted_branch){work->created_us, hash_text(bytes_of(c->name.gid))};
        r->patient = c->op == SM_OP_TRY || c->op == SM_OP_ACTION;
        if (c->at && c->op == SM_OP_CONFIRM)
            clear_start(r);
        else
            task_start(r, begin_call);
    }
}

#define AT_TIMEOUT_MS_MAX 3600000u

/* AT mode carries out a decision in one local transaction, which takes as long as the branch is large.  An
 * attempt that times out leaves nothing done, so each one gets twice the time of the last. */
static uint32_t extend_timeout(uint32_t timeout_ms, uint32_t attempt)
{
    const uint64_t doubled_ms = (uint64_t)timeout_ms << (attempt < 32 ? attempt : 32);
    if (timeout_ms >= AT_TIMEOUT_MS_MAX)
        return timeout_ms;
    return doubled_ms < AT_TIMEOUT_MS_MAX ? (uint32_t)doubled_ms : AT_TIMEOUT_MS_MAX;
}

/* Never 0. */
static uint64_t hash_namespace(struct assent_bytes xid)
{
    struct assent_bytes ns;
    (void)scoped_name(xid, &ns);
    return hash_text(ns) | 1;
}

enum purpose { PURPOSE_CALL, PURPOSE_INSPECT, PURPOSE_MARK, PURPOSE_CHECK_COMMIT };

static struct databases_request *create_call(struct databases *db, const struct sm_work *work,
                                             enum purpose purpose, uint32_t timeout_ms, databases_cb cb,
                                             void *data)
{
    struct assent_bytes resource = {NULL, 0};
    const bool inspects = purpose != PURPOSE_CALL;
    bool at = false, known = url_split(work->url, &at, &resource);
    if (at && !inspects && (work->op == SM_OP_CONFIRM || work->op == SM_OP_CANCEL))
        timeout_ms = extend_timeout(timeout_ms, work->attempt);
    struct databases_request *r = task_new(db, resource, timeout_ms, cb, data);
    if (r == NULL)
        return NULL;
    r->tenant = hash_namespace(work->xid);
    r->call.is_branch = true;
    r->call.at = at;
    r->call.inspects = inspects;
    r->call.checks_commit = r->answer.unproven = purpose == PURPOSE_CHECK_COMMIT;
    r->call.marks = purpose == PURPOSE_MARK;
    if (!known || work->op == SM_OP_CALLBACK || (work->op == SM_OP_QUERY && (at || work->payload.size == 0)))
        task_refuse(r, SM_OUTCOME_ERROR, "a database cannot be called in this way: %.*s", (int)work->url.size,
                    (const char *)work->url.base);
    else if (work->op == SM_OP_QUERY)
        call_query_outbox(r, work);
    else
        call_start(r, work);
    return r;
}

struct databases_request *databases_call(struct databases *db, const struct sm_work *work,
                                         uint32_t timeout_ms, databases_cb cb, void *data)
{
    return create_call(db, work, PURPOSE_CALL, timeout_ms, cb, data);
}

struct databases_request *databases_inspect(struct databases *db, const struct sm_work *work,
                                            uint32_t timeout_ms, databases_cb cb, void *data)
{
    return create_call(db, work, PURPOSE_INSPECT, timeout_ms, cb, data);
}

bool databases_needs_marker(const struct sm_work *work)
{
    struct task_call call = {.payload = work->payload, .statements = work->statements};
    struct assent_bytes resource;
    return url_split(work->url, &call.at, &resource) && !call.at && traces_read(&call, work) && !call.guarded;
}

struct databases_request *databases_mark(struct databases *db, const struct sm_work *work,
                                         uint32_t timeout_ms, databases_cb cb, void *data)
{
    return create_call(db, work, PURPOSE_MARK, timeout_ms, cb, data);
}

struct databases_request *databases_check_commit(struct databases *db, const struct sm_work *work,
                                                 uint32_t timeout_ms, databases_cb cb, void *data)
{
    return create_call(db, work, PURPOSE_CHECK_COMMIT, timeout_ms, cb, data);
}
