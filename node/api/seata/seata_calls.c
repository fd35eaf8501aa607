/* The door for Seata's clients: each request as a command or query of ours, and its answer.
 *
 * The happy path: write() makes the command, request.c sees to it that the leader applies it, ended() reads
 * the answer.  A commit or rollback whose branches are called waits for the end, or for the first call that
 * fails: then the client is told that it goes on.
 *
 * Seata's clients look at nothing but the status when they ask for a commit, and take most of them for
 * success.  So nothing is answered that is not known: while nobody leads a request rests and is asked again,
 * and when the client has given up it gets no answer.  Every command may be repeated: the transaction has its
 * name before it begins, and a decision that stands is answered as it is. */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "common/codec/bytes.h"
#include "common/codec/seata_url.h"
#include "common/codec/text.h"
#include "node/api/seata/seata_private.h"
#include "node/archive/decisions.h"

/* Clients wait 30 s for what transaction managers ask, 15 s for the requests of resource managers. */
#define TM_PATIENCE_MS 24000
#define RM_PATIENCE_MS 12000
#define AGAIN_MS       50
#define LEVEL_MS       3000
#define LOOK_EARLY_MS  500 /* before the time of the request is over */
#define SPARE_CALLS    256
#define TIMEOUT_MS     60000 /* as clients do who set none */
/* Older clients, and seata-go, which says 1.1.0, take the status Finished for a successful commit. */
#define VERSION_REJECTS_FINISHED 10700

/* ---- names ---- */

/*   62        21        11       0     Names go on growing while the clock stands or is set back.
 *   ms since 2020  salt  sequence */
#define EPOCH_MS  1577836800000ll
#define SALT_BITS 10
#define LOW_BITS  22

int64_t seata_new_id(struct seata *s)
{
    while (s->salt == 0)
        if (getrandom(&s->salt, sizeof s->salt, 0) != (ssize_t)sizeof s->salt)
            abort();
    const int64_t ms = node_now_us() / 1000 - EPOCH_MS;
    const int64_t salt = (int64_t)(s->salt % (1u << SALT_BITS)) << (LOW_BITS - SALT_BITS);
    const int64_t id = (ms > 0 ? ms : 0) << LOW_BITS | salt;
    s->last_id = id > s->last_id ? id : s->last_id + 1;
    return s->last_id;
}

bool seata_is_xid(struct assent_bytes xid)
{
    return xid.size > 0 && xid.size <= ASSENT_XID_BYTES_MAX && text_is_utf8(xid) && !text_has_control(xid);
}

/* ---- commands and queries ---- */

struct command_fields seata_write(struct codec_writer *w, uint32_t type, uint32_t last)
{
    const struct command_session session = {.kind = SESSION_NONE};
    codec_writer_reset(w);
    command_begin(w, type, &session, last + 1);
    return (struct command_fields){w, 0, last + 1};
}

static bool may_rest(const struct seata_call *call, int code);
static enum request_next failed(struct seata_call *call, int code, struct assent_bytes detail);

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
static bool finished(struct seata_call *call)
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
        return finished(call);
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
        if (may_rest(call, ASSENT_NOT_LEADER))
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
        return finished(call);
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
        return failed(call, ASSENT_BUSY, bytes_of(""));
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
        return failed(call, ASSENT_NOMEM, bytes_of(""));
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
                   : failed(call, ASSENT_ARCHIVE_UNAVAILABLE, bytes_of(""));
    call->answer.status = status_of(data, false);
    if (!bytes_equal(codec_as_bytes(codec_get(data, "outcome")), bytes_of("IN_DOUBT")))
        return REQUEST_ANSWERED;
    call->search.state = SEATA_SEARCH_DUE;
    call->search.created_us = codec_as_int(codec_get(data, "createdUs"));
    call->request.watch_until_ms = 0;
    return REQUEST_WATCH;
}

static const struct seata_operation begin = {.type = SEATA_BEGIN,
                                             .kind = ROUTE_COMMAND,
                                             .patience_ms = TM_PATIENCE_MS,
                                             .may_fail = true,
                                             .failure = SEATA_FAILURE_BEGIN,
                                             .write = begin_write,
                                             .ended = begin_ended};
static const struct seata_operation commit = {.type = SEATA_COMMIT,
                                              .kind = ROUTE_COMMAND,
                                              .patience_ms = TM_PATIENCE_MS,
                                              .write = decision_write,
                                              .ended = decision_ended};
static const struct seata_operation rollback = {.type = SEATA_ROLLBACK,
                                                .kind = ROUTE_COMMAND,
                                                .patience_ms = TM_PATIENCE_MS,
                                                .write = decision_write,
                                                .ended = decision_ended};
static const struct seata_operation status_query = {.type = SEATA_STATUS,
                                                    .kind = ROUTE_QUERY,
                                                    .patience_ms = TM_PATIENCE_MS,
                                                    .write = status_write,
                                                    .ended = status_ended};
static const struct seata_operation report = {.type = SEATA_REPORT,
                                              .kind = ROUTE_COMMAND,
                                              .patience_ms = TM_PATIENCE_MS,
                                              .write = decision_write,
                                              .ended = report_ended};

static const struct seata_operation *const operations[] = {&begin,
                                                           &commit,
                                                           &rollback,
                                                           &status_query,
                                                           &report,
                                                           &seata_branch_register,
                                                           &seata_branch_report,
                                                           &seata_lock_query};

static const struct seata_operation *operation_of(uint32_t type)
{
    for (size_t i = 0; i < sizeof operations / sizeof operations[0]; i++)
        if (operations[i]->type == type)
            return operations[i];
    return NULL;
}

bool seata_call_takes(uint32_t type)
{
    return operation_of(type) != NULL;
}

/* ---- how a request ends ---- */

void seata_call_fail(struct seata_call *call, int64_t failure, struct assent_bytes why)
{
    const size_t size = why.size < sizeof call->why ? why.size : sizeof call->why - 1;
    if (size > 0)
        memcpy(call->why, why.base, size);
    call->answer.result = SEATA_FAILED;
    call->answer.failure = failure;
    call->answer.branch_id = call->answer.lockable = 0;
    call->answer.message = (struct assent_bytes){(const uint8_t *)call->why, size};
    call->seata->metrics.failed++;
}

/* Nothing was refused: somebody may do it later. */
static bool may_rest(const struct seata_call *call, int code)
{
    const struct node *node = call->seata->node;
    const uint64_t now_ms = uv_now(node->loop);
    if (node->state > NODE_HANDING_OVER || now_ms >= call->until_ms)
        return false;
    switch (code) {
    case ASSENT_NOT_LEADER:
    case ASSENT_NO_LEADER:
    case ASSENT_UNREACHABLE:
    case ASSENT_UNKNOWN_OUTCOME:
    case ASSENT_TIMEOUT:
    case ASSENT_SHUTDOWN:
        return true;
    case ASSENT_UPGRADE_PENDING: /* or the cluster has just started and does not know its level */
        return now_ms + call->operation->patience_ms < call->until_ms + LEVEL_MS;
    case ASSENT_CONFLICT: /* what is nested in it is undecided */
        return !call->operation->may_fail;
    default: /* a decision is wanted, however crowded it is */
        return !call->operation->may_fail && code < ASSENT_NOT_FOUND &&
               assent_error_retry(code) == ASSENT_RETRY_LATER;
    }
}

/* Seata's number for a refusal. */
static int64_t failure_of(const struct seata_call *call, int code)
{
    static const struct {
        int code;
        int64_t failure;
    } rows[] = {
        {ASSENT_TXN_NOT_FOUND, SEATA_FAILURE_NO_TRANSACTION}, {ASSENT_TXN_DECIDED, SEATA_FAILURE_NOT_ACTIVE},
        {ASSENT_BRANCH_NOT_FOUND, SEATA_FAILURE_NO_BRANCH},   {ASSENT_FROZEN, SEATA_FAILURE_LOCK_CONFLICT},
        {ASSENT_DEADLOCK, SEATA_FAILURE_LOCK_CONFLICT_FAST},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++)
        if (rows[i].code == code)
            return rows[i].failure;
    return call->operation->failure;
}

static enum request_next failed(struct seata_call *call, int code, struct assent_bytes detail)
{
    const struct assent_bytes why = detail.size > 0 ? detail : bytes_of(assent_error_sentence(code));
    const bool unknown = code == ASSENT_TXN_NOT_FOUND;
    if (may_rest(call, code))
        call->again = true;
    else if (code == ASSENT_TXN_DECIDED && call->operation->late_is_done)
        return REQUEST_ANSWERED;
    else if (call->operation->may_fail)
        seata_call_fail(call, failure_of(call, code), why);
    else if (unknown)
        (void)finished(call);
    else
        call->exchange->silent = true;
    return REQUEST_ANSWERED;
}

static enum request_next ended(struct request *r, int code, const struct codec_node *data,
                               struct assent_bytes detail)
{
    struct seata_call *call = r->door;
    return code == ASSENT_OK ? call->operation->ended(call, data) : failed(call, code, detail);
}

/* Nothing that the command causes can be missed. */
static void begun(struct request *r)
{
    struct seata_call *call = r->door;
    if (call->operation->ended != decision_ended)
        return;
    call->watch.data = r;
    event_watch_start(&r->node->watches, &call->watch, bytes_of(""), bytes_of(call->xid), request_seen);
}

static void closed(struct request *r)
{
    struct seata_call *call = r->door;
    event_watch_stop(&r->node->watches, &call->watch);
    if (call->search.request != NULL && r->node->databases != NULL) /* else it ended with them */
        databases_drop(call->search.request);
    call->search.request = NULL;
}

static const struct request_face face = {
    .ended = ended, .closed = closed, .begun = begun, .repeatable = true};

/* ---- calls ---- */

static void recycle(struct seata_call *call)
{
    struct seata *s = call->seata;
    if (call->bytes != call->small)
        free(call->bytes);
    free(call->parts);
    if (s->spares >= SPARE_CALLS) {
        free(call);
        return;
    }
    call->other = s->spare;
    s->spare = call;
    s->spares++;
}

static void on_again(uv_timer_t *timer);

/* Somebody may do it later. */
static void rest(struct seata_call *call)
{
    struct seata *s = call->seata;
    call->again = false;
    call->other = s->resting;
    s->resting = call;
    if (!uv_is_active((uv_handle_t *)&s->again))
        uv_timer_start(&s->again, on_again, AGAIN_MS, 0);
}

/* Without a request, or after it. */
static void answered(struct seata_call *call)
{
    if (call->again)
        rest(call);
    else
        seata_exchange_answered(call->exchange);
}

static void on_done(struct request *r)
{
    struct seata_call *call = r->data;
    if (!call->again) /* else when it is idle */
        seata_exchange_answered(call->exchange);
}

static void on_idle(struct request *r)
{
    struct seata_call *call = r->data;
    struct seata *s = call->seata;
    call->under_way = false;
    if (call->again)
        rest(call);
    else if (call->released)
        recycle(call);
    tcp_door_let_go(&s->door);
}

static void go(struct seata_call *call)
{
    struct request *r = &call->request;
    request_prepare(r, call->seata->node, &face, call, on_done, on_idle);
    r->data = call;
    r->principal = call->exchange->connection->principal;
    r->reads_archive = call->operation == &status_query;
    call->late = call->failing = false;
    const int status =
        request_step(r, (enum route_kind)call->kind, (struct assent_bytes){call->bytes, call->bytes_size});
    if (status != ASSENT_OK) {
        (void)failed(call, status, bytes_of(r->tools.why));
        answered(call);
        return;
    }
    call->under_way = true;
    tcp_door_hold(&call->seata->door);
    request_begin(r);
}

static void on_again(uv_timer_t *timer)
{
    struct seata *s = timer->data;
    struct seata_call *call = s->resting;
    s->resting = NULL;
    while (call != NULL) {
        struct seata_call *other = call->other;
        go(call);
        call = other;
    }
}

static struct seata_call *call_new(struct seata_exchange *x, const struct seata_operation *operation)
{
    struct seata *s = x->connection->seata;
    struct seata_call *call = s->spare;
    if (call != NULL) {
        s->spare = call->other;
        s->spares--;
    } else if ((call = calloc(1, sizeof *call)) == NULL) {
        abort();
    }
    call->seata = s;
    call->exchange = x;
    call->next = call->other = NULL;
    call->operation = operation;
    call->answer = (struct seata_message){.type = operation->type + 1, .result = SEATA_SUCCESS};
    call->until_ms = uv_now(s->node->loop) + operation->patience_ms;
    call->under_way = call->released = call->again = call->late = call->failing = false;
    call->bytes = call->small;
    call->bytes_size = call->parts_size = 0;
    call->kind = operation->kind;
    call->parts = NULL;
    call->identity = NULL;
    *x->last = call;
    x->last = &call->next;
    return call;
}

/* Encode it, and see whether anybody could do it.  False: the answer is complete. */
static bool prepare(struct seata_call *call, const struct seata_message *m)
{
    struct requests *rs = call->seata->node->requests;
    struct command command;
    char why[SEATA_WHY_BYTES] = "";
    if (!call->operation->write(call, m, &rs->writer))
        return false;
    const struct assent_bytes bytes = codec_written(&rs->writer);
    const int status =
        command_decode(&rs->arena, bytes, call->kind == ROUTE_QUERY, false, &command, why, sizeof why);
    if (status != ASSENT_OK) {
        (void)failed(call, status, bytes_of(why));
        return false;
    }
    struct seata_connection *c = call->exchange->connection;
    const char *full =
        tcp_connection_reserve(&c->link, &c->principal, &call->buffer, bytes.size + call->parts_size);
    if (full != NULL) { /* never a decision, which is too small to count */
        seata_call_fail(call, call->operation->failure, bytes_of(full));
        return false;
    }
    if (call->bytes != call->small)
        free(call->bytes);
    call->bytes = bytes.size > sizeof call->small ? malloc(bytes.size) : call->small;
    if (call->bytes == NULL)
        abort();
    memcpy(call->bytes, bytes.base, bytes.size);
    call->bytes_size = bytes.size;
    return true;
}

enum request_next seata_call_continue(struct seata_call *call, const struct seata_message *m)
{
    struct request *r = &call->request;
    if (uv_now(r->node->loop) >= call->until_ms)
        return failed(call, ASSENT_TIMEOUT,
                      bytes_of("its rows are too many to lock before the client times out"));
    if (!prepare(call, m))
        return REQUEST_ANSWERED;
    const int status =
        request_step(r, (enum route_kind)call->kind, (struct assent_bytes){call->bytes, call->bytes_size});
    return status == ASSENT_OK ? REQUEST_AGAIN : failed(call, status, bytes_of(r->tools.why));
}

/* Has the client asked too much?  A decision is never refused for that. */
static bool is_above_quota(struct seata_call *call)
{
    struct node *node = call->seata->node;
    struct seata_connection *c = call->exchange->connection;
    if (!call->operation->may_fail)
        return false;
    const char *why = request_admit_address(node, c->link.client);
    if (why == NULL)
        why = request_admit_identity(node, &c->principal, &call->identity);
    if (why != NULL)
        seata_call_fail(call, call->operation->failure, bytes_of(why));
    return why != NULL;
}

void seata_call_start(struct seata_exchange *x, const struct seata_message *m)
{
    struct seata_call *call = call_new(x, operation_of(m->type));
    call->seata->metrics.requests++;
    if (is_above_quota(call) || !prepare(call, m))
        answered(call);
    else
        go(call);
}

void seata_call_release(struct seata_call *call)
{
    (void)tcp_connection_reserve(&call->exchange->connection->link, NULL, &call->buffer, 0);
    request_release_identity(call->seata->node, call->identity);
    call->released = true;
    if (!call->under_way)
        recycle(call);
}

void seata_calls_stop(struct seata *s)
{
    uv_timer_stop(&s->again);
    while (s->resting != NULL) {
        struct seata_call *call = s->resting;
        s->resting = call->other;
        call->exchange->silent = true;
        seata_exchange_answered(call->exchange);
    }
}

void seata_calls_free(struct seata *s)
{
    while (s->spare != NULL) {
        struct seata_call *call = s->spare;
        s->spare = call->other;
        free(call);
    }
}
