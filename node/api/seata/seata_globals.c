/* The operations of Seata's transaction managers: begin, commit, rollback, status and report.
 *
 * An xid begins with the node's address, which may therefore have only 44 bytes: XA limits xids to 64.
 * Without a leader, a commit or a rollback waits up to 24 seconds, and a branch request 12.  Clients do
 * not notice a closed connection, so a node that shuts down responds first. */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/codec/bytes.h"
#include "common/codec/seata_url.h"
#include "common/codec/text.h"
#include "node/api/seata/seata_private.h"
#include "node/archive/decisions.h"

#define TM_PATIENCE_MS 24000 /* clients wait 30 s */
#define LOOK_EARLY_MS  500   /* before the time of the request is over */
#define TIMEOUT_MS     60000 /* as clients do who set none */
/* Older clients, and seata-go, which says 1.1.0, take the status Finished for a successful commit. */
#define VERSION_REJECTS_FINISHED 10700

/* ---- begin ---- */

/* Of a method: "buy(java.lang.String,int)". */
static struct assent_bytes name_of(struct assent_bytes name)
{
    while (name.size > ASSENT_NAME_BYTES_MAX || (name.size > 0 && !text_is_utf8(name)))
        name.size = name.size > ASSENT_NAME_BYTES_MAX ? ASSENT_NAME_BYTES_MAX : name.size - 1;
    return text_has_control(name) ? bytes_of("") : name;
}

/* Engines of sagas register no branches, unless they are told to.  Their own resource is asked to go on or to
 * turn back: a branch of ours from the beginning. */
static void put_engine(struct command_fields *f, const struct seata_connection *c, struct assent_bytes name)
{
    static const char mark[] = "$Saga_";
    char resource[2 * ASSENT_NAME_BYTES_MAX + 2], text[ASSENT_URL_BYTES_MAX];
    if (name.size < sizeof mark - 1 || memcmp(name.base, mark, sizeof mark - 1) != 0)
        return;
    snprintf(resource, sizeof resource, "%s#%s", c->application, c->group);
    const struct seata_url url = {.type = SEATA_URL_SAGA,
                                  .application = bytes_of(c->application),
                                  .resource = bytes_of(resource),
                                  .client = bytes_of("")};
    const struct assent_bytes where = {(const uint8_t *)text, seata_url_write(text, &url)};
    if (where.size == 0)
        return;
    command_field(f, TXN_BEGIN_BRANCHES);
    codec_list(f->w, 1);
    codec_list(f->w, TXN_BRANCH_CANCEL_URL); /* without the xid */
    codec_cstr(f->w, "1");
    codec_text(f->w, where);
    codec_text(f->w, where);
}

/* Clients ask the node whose address stands in the xid, if they know it. */
static bool begin_write(struct seata_call *call, const struct seata_message *m, struct codec_writer *w)
{
    struct seata_connection *c = call->exchange->connection;
    const char *advertise = c->seata->node->config->seata_advertise;
    const struct assent_bytes name = name_of(m->name);
    snprintf(call->xid, sizeof call->xid, "%s:%lld", advertise != NULL ? advertise : c->own,
             (long long)seata_new_id(c->seata));
    struct command_fields f = seata_write(w, COMMAND_TXN_BEGIN, TXN_BEGIN_SEATA);
    command_field_text(&f, TXN_BEGIN_XID, bytes_of(call->xid));
    command_field_text(&f, TXN_BEGIN_MODE, bytes_of("AT"));
    if (name.size > 0)
        command_field_text(&f, TXN_BEGIN_BUSINESS_TYPE, name);
    command_field_uint(&f, TXN_BEGIN_TIMEOUT_MS, m->timeout_ms > 0 ? (uint64_t)m->timeout_ms : TIMEOUT_MS);
    command_field_text(&f, TXN_BEGIN_OWNER, bytes_of(c->application));
    put_engine(&f, c, m->name);
    command_field_bool(&f, TXN_BEGIN_SEATA, true);
    return true;
}

static enum request_next begin_ended(struct seata_call *call, const struct codec_node *data)
{
    (void)data;
    call->answer.xid = bytes_of(call->xid);
    return REQUEST_ANSWERED;
}

/* ---- commit, rollback, status, report ---- */

static int64_t standing(struct assent_bytes stands, bool timeout)
{
    if (bytes_equal(stands, bytes_of("COMMITTING")))
        return SEATA_GLOBAL_COMMIT_FAILED;
    if (bytes_equal(stands, bytes_of("ROLLING_BACK")))
        return timeout ? SEATA_GLOBAL_TIMEOUT_ROLLBACK_FAILED : SEATA_GLOBAL_ROLLBACK_FAILED;
    return SEATA_GLOBAL_BEGIN;
}

/* Seata's word for where a transaction is.  The state machine knows it of those that clients of Seata have
 * begun; others are told by our own status. */
static int64_t status_of(const struct codec_node *data, bool failed)
{
    const struct codec_node *known = codec_get(data, "globalStatus");
    const struct assent_bytes status = codec_as_bytes(codec_get(data, "status"));
    const bool timeout = bytes_equal(codec_as_bytes(codec_get(data, "reason")), bytes_of("timeout"));
    const struct {
        const char *name;
        int64_t status;
    } rows[] = {
        {"ACTIVE", SEATA_GLOBAL_BEGIN},
        {"RUNNING", SEATA_GLOBAL_BEGIN},
        {"PREPARING", SEATA_GLOBAL_COMMITTING},
        {"COMMITTING", failed ? SEATA_GLOBAL_COMMIT_RETRYING : SEATA_GLOBAL_COMMITTING},
        {"COMMITTED", SEATA_GLOBAL_COMMITTED},
        {"ROLLING_BACK", timeout  ? SEATA_GLOBAL_TIMEOUT_ROLLBACKING
                         : failed ? SEATA_GLOBAL_ROLLBACK_RETRYING
                                  : SEATA_GLOBAL_ROLLBACKING},
        {"ROLLED_BACK", timeout ? SEATA_GLOBAL_TIMEOUT_ROLLBACKED : SEATA_GLOBAL_ROLLBACKED},
        {"SUSPENDED", standing(codec_as_bytes(codec_get(data, "stands")), timeout)},
    };
    if (codec_kind(known) == CODEC_UINT)
        return (int64_t)codec_as_uint(known);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++)
        if (bytes_equal(status, bytes_of(rows[i].name)))
            return rows[i].status;
    return SEATA_GLOBAL_FINISHED;
}

/* Nobody knows such a transaction. */
bool seata_call_report_unknown(struct seata_call *call)
{
    const struct seata_connection *c = call->exchange->connection;
    if (call->operation->type == SEATA_COMMIT) {
        log_write(&call->seata->node->logger, LOG_WARNING, "seata_commit_unknown", "peer=%s xid=%s",
                  c->link.peer, call->xid);
        call->exchange->silent = call->exchange->silent || c->version < VERSION_REJECTS_FINISHED;
    }
    call->answer.status = call->operation->type == SEATA_REPORT ? call->reported : SEATA_GLOBAL_FINISHED;
    return false;
}

/* An engine reports that it has ended its saga; else it wants to be asked to. */
static bool is_end(int64_t reported)
{
    return reported == SEATA_GLOBAL_COMMITTED || reported == SEATA_GLOBAL_ROLLBACKED ||
           reported == SEATA_GLOBAL_FINISHED;
}

/* Does it say how the saga is to go on?  Else there is nothing to do. */
static bool is_telling(int64_t reported)
{
    return is_end(reported) || reported == SEATA_GLOBAL_COMMIT_RETRYING || reported == SEATA_GLOBAL_UNKNOWN ||
           reported == SEATA_GLOBAL_ROLLBACK_RETRYING || reported == SEATA_GLOBAL_TIMEOUT_ROLLBACK_RETRYING;
}

static bool decision_write(struct seata_call *call, const struct seata_message *m, struct codec_writer *w)
{
    const bool back =
        m->type == SEATA_ROLLBACK || (m->type == SEATA_REPORT && m->status != SEATA_GLOBAL_COMMITTED &&
                                      m->status != SEATA_GLOBAL_COMMIT_RETRYING);
    call->reported = m->status;
    call->xid[0] = 0;
    if (!seata_is_xid(m->xid) || (m->type == SEATA_REPORT && !is_telling(m->status)))
        return seata_call_report_unknown(call);
    memcpy(call->xid, m->xid.base, m->xid.size);
    call->xid[m->xid.size] = 0;
    const bool over = m->type == SEATA_REPORT && is_end(m->status);
    const uint32_t last = over   ? (back ? TXN_ROLLBACK_OVER : TXN_COMMIT_OVER)
                          : back ? TXN_ROLLBACK_KEEP
                                 : TXN_COMMIT_KEEP;
    struct command_fields f = seata_write(w, back ? COMMAND_TXN_ROLLBACK : COMMAND_TXN_COMMIT, last);
    command_field_text(&f, back ? TXN_ROLLBACK_XID : TXN_COMMIT_XID, m->xid);
    command_field_bool(&f, back ? TXN_ROLLBACK_KEEP : TXN_COMMIT_KEEP, true);
    if (over)
        command_field_bool(&f, last, true);
    return true;
}

static void write_look(struct codec_writer *w, struct assent_bytes xid)
{
    struct command_fields f = seata_write(w, QUERY_TXN_STATUS, QUERY_TXN_STATUS_XID);
    command_field_text(&f, QUERY_TXN_STATUS_XID, xid);
}

/* What is its status now?  `here`: an event of this node has said that there is something to see. */
static enum request_next look(struct seata_call *call, bool here)
{
    struct request *r = &call->request;
    call->failing =
        call->failing || (call->watch.seen != EVENT_SEEN_NOTHING && call->watch.seen != EVENT_SEEN_END);
    call->watch.seen = EVENT_SEEN_NOTHING;
    write_look(r->tools.writer, bytes_of(call->xid));
    const struct assent_bytes bytes = codec_written(r->tools.writer);
    const int status = here ? request_step_here(r, bytes) : request_step(r, ROUTE_QUERY, bytes);
    if (status != ASSENT_OK)
        abort(); /* no memory for so little */
    return REQUEST_AGAIN;
}

/* Is what was decided with this request still under way? */
static bool goes_on(const struct seata_call *call, int64_t status)
{
    if (call->operation->type == SEATA_COMMIT)
        return status == SEATA_GLOBAL_COMMITTING;
    return status == SEATA_GLOBAL_ROLLBACKING || status == SEATA_GLOBAL_TIMEOUT_ROLLBACKING;
}

static bool is_rollback(int64_t status)
{
    return status == SEATA_GLOBAL_ROLLBACKING || status == SEATA_GLOBAL_ROLLBACK_RETRYING ||
           status == SEATA_GLOBAL_ROLLBACKED || status == SEATA_GLOBAL_ROLLBACK_FAILED;
}

static bool is_timeout(int64_t status)
{
    return status == SEATA_GLOBAL_TIMEOUT_ROLLBACKING || status == SEATA_GLOBAL_TIMEOUT_ROLLBACK_RETRYING ||
           status == SEATA_GLOBAL_TIMEOUT_ROLLBACKED || status == SEATA_GLOBAL_TIMEOUT_ROLLBACK_FAILED;
}

/* Clients take every status for a successful commit, but recent ones reject Finished and the timeouts. */
static int64_t translate_commit_status(struct seata_call *call, int64_t status)
{
    if (is_rollback(status))
        status = SEATA_GLOBAL_FINISHED;
    if (status == SEATA_GLOBAL_FINISHED || is_timeout(status))
        call->exchange->silent |= call->exchange->connection->version < VERSION_REJECTS_FINISHED;
    return status == SEATA_GLOBAL_ASYNC_COMMITTING ? SEATA_GLOBAL_COMMITTED : status;
}

static enum request_next decision_ended(struct seata_call *call, const struct codec_node *data)
{
    struct request *r = &call->request;
    const enum event_seen seen = call->watch.seen;
    const uint64_t limit_ms = r->node->config->request_timeout_ms;
    if (data == NULL) { /* something was seen, or patience is over */
        call->late = seen == EVENT_SEEN_NOTHING;
        return look(call, !call->late);
    }
    const int64_t status = status_of(data, call->failing);
    if (status == SEATA_GLOBAL_BEGIN) { /* it waits for an operator */
        if (seata_call_may_rest(call, ASSENT_NOT_LEADER))
            call->again = true;
        else
            call->exchange->silent = true; /* clients would take this status for success */
        return REQUEST_ANSWERED;
    }
    if (!call->late && goes_on(call, status)) {
        r->watch_until_ms =
            r->started_ms + (limit_ms > 2 * LOOK_EARLY_MS ? limit_ms - LOOK_EARLY_MS : limit_ms / 2);
        return seen != EVENT_SEEN_NOTHING ? look(call, true) : REQUEST_WATCH;
    }
    call->answer.status =
        call->operation->type == SEATA_COMMIT ? translate_commit_status(call, status) : status;
    return REQUEST_ANSWERED;
}

static enum request_next report_ended(struct seata_call *call, const struct codec_node *data)
{
    (void)data;
    call->answer.status = call->reported;
    return REQUEST_ANSWERED;
}

static bool status_write(struct seata_call *call, const struct seata_message *m, struct codec_writer *w)
{
    if (!seata_is_xid(m->xid))
        return seata_call_report_unknown(call);
    memcpy(call->xid, m->xid.base, m->xid.size);
    call->xid[m->xid.size] = 0;
    call->search.logged = false;
    write_look(w, m->xid);
    return true;
}

static void on_archive_searched(void *data, const struct databases_answer *answer)
{
    struct seata_call *call = data;
    call->search.request = NULL;
    call->search.state = answer->outcome == SM_OUTCOME_SUCCESS ? SEATA_SEARCH_DONE : SEATA_SEARCH_FAILED;
    if (call->search.state == SEATA_SEARCH_FAILED && !call->search.logged) {
        log_write(&call->seata->node->logger, LOG_WARNING, "archive_read_failed", "err=%s", answer->error);
        call->search.logged = true;
    }
    if (call->search.state == SEATA_SEARCH_DONE && answer->rows > 0)
        call->answer.status = bytes_equal(answer->cells[DECISION_STATUS], bytes_of("COMMITTED"))
                                  ? SEATA_GLOBAL_COMMITTED
                                  : SEATA_GLOBAL_ROLLBACKED;
    request_resume(&call->request);
}

static enum request_next search_archive(struct seata_call *call)
{
    struct node *node = call->seata->node;
    uint8_t resource[RESOURCE_NAME_BYTES_MAX], schema[ARCHIVE_SCHEMA_BYTES_MAX];
    struct sm_archive archive;
    if (node->databases == NULL || !node_sm_enter(node))
        return seata_call_handle_error(call, ASSENT_BUSY, bytes_of(""));
    const bool written = sm_archive_load(node->sm, &archive) && archive.previous_stream != 0;
    if (written) { /* the names are borrowed from the state, whose lock the search takes itself */
        assert(archive.resource.size <= sizeof resource && archive.schema.size <= sizeof schema);
        archive.resource.base = memcpy(resource, archive.resource.base, archive.resource.size);
        archive.schema.base = memcpy(schema, archive.schema.base, archive.schema.size);
    }
    node_sm_leave(node);
    if (!written)
        return REQUEST_ANSWERED;
    json_t *wanted = json_pack("[{ss sI}]", "xid", call->xid, "created", (json_int_t)call->search.created_us);
    call->search.request =
        archive_find_decisions(node->databases, &archive, bytes_of(""), wanted, on_archive_searched, call);
    json_decref(wanted);
    if (call->search.request == NULL)
        return seata_call_handle_error(call, ASSENT_NOMEM, bytes_of(""));
    call->request.watch_until_ms = UINT64_MAX; /* the search has its own time limit */
    return REQUEST_WATCH;
}

/* A transaction in doubt may have ended after the backup; then the archive has its true status.  The search
 * starts with the request's next tick, because `data` arrives while the state is locked. */
static enum request_next status_ended(struct seata_call *call, const struct codec_node *data)
{
    if (data == NULL && call->search.state == SEATA_SEARCH_DUE)
        return search_archive(call);
    if (data == NULL)
        return call->search.state == SEATA_SEARCH_DONE
                   ? REQUEST_ANSWERED
                   : seata_call_handle_error(call, ASSENT_ARCHIVE_UNAVAILABLE, bytes_of(""));
    call->answer.status = status_of(data, false);
    if (!bytes_equal(codec_as_bytes(codec_get(data, "outcome")), bytes_of("IN_DOUBT")))
        return REQUEST_ANSWERED;
    call->search.state = SEATA_SEARCH_DUE;
    call->search.created_us = codec_as_int(codec_get(data, "createdUs"));
    call->request.watch_until_ms = 0;
    return REQUEST_WATCH;
}

const struct seata_operation seata_global_begin = {.type = SEATA_BEGIN,
                                                   .kind = ROUTE_COMMAND,
                                                   .patience_ms = TM_PATIENCE_MS,
                                                   .may_fail = true,
                                                   .failure = SEATA_FAILURE_BEGIN,
                                                   .write = begin_write,
                                                   .ended = begin_ended};
const struct seata_operation seata_global_commit = {.type = SEATA_COMMIT,
                                                    .kind = ROUTE_COMMAND,
                                                    .patience_ms = TM_PATIENCE_MS,
                                                    .write = decision_write,
                                                    .ended = decision_ended};
const struct seata_operation seata_global_rollback = {.type = SEATA_ROLLBACK,
                                                      .kind = ROUTE_COMMAND,
                                                      .patience_ms = TM_PATIENCE_MS,
                                                      .write = decision_write,
                                                      .ended = decision_ended};
const struct seata_operation seata_global_status = {.type = SEATA_STATUS,
                                                    .kind = ROUTE_QUERY,
                                                    .patience_ms = TM_PATIENCE_MS,
                                                    .write = status_write,
                                                    .ended = status_ended};
const struct seata_operation seata_global_report = {.type = SEATA_REPORT,
                                                    .kind = ROUTE_COMMAND,
                                                    .patience_ms = TM_PATIENCE_MS,
                                                    .write = decision_write,
                                                    .ended = report_ended};
