/* One call: from a loaded piece of work to its outcome. */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "assent/error.h"
#include "common/call/members.h"
#include "common/codec/bytes.h"
#include "common/codec/service_url.h"
#include "common/codec/text.h"
#include "common/mark.h"
#include "common/planted.h"
#include "node/base/grpc_wire.h"
#include "node/executor/discovery/discovery.h"
#include "node/executor/executor_private.h"
#include "node/executor/format/answer.h"
#include "node/executor/format/executor_process.h"
#include "node/executor/format/executor_result.h"
#include "node/seal/seal.h"
#include "node/seal/seal_command.h"

#define STATUS_NO_GUARD_ROW 410
#define DTM_TIMEOUT_MS      3000u /* DTM's own default */
/* The loop reads a larger response only if the I/O thread has found a word in it. */
#define READ_ALWAYS_BYTES (64u * 1024)

static int64_t monotonic_us(void)
{
    return (int64_t)(uv_hrtime() / 1000);
}

uint64_t call_elapsed_us(const struct call *c)
{
    const int64_t us = monotonic_us() - c->started_us;
    return us > 0 ? (uint64_t)us : 0;
}

uint32_t call_timeout_ms(const struct executor *ex, const struct sm_work *work)
{
    if (work->timeout_ms > 0)
        return work->timeout_ms;
    if (manager_url(work->url) && ex->config.manager_timeout_ms > ex->config.timeout_ms)
        return ex->config.manager_timeout_ms;
    const bool service = !database_url(work->url) && !manager_url(work->url);
    return service && work->style == SM_STYLE_DTM ? DTM_TIMEOUT_MS : ex->config.timeout_ms;
}

struct call_form_options call_make_form_options(const struct executor *ex, const struct sm_work *work)
{
    const bool signs = ex->config.keys != NULL || work->signing_key.size > 0 || work->sender_key.size > 0;
    return (struct call_form_options){
        .seal = ex->config.seal,
        .keys = ex->config.keys,
        .signed_ms = signs ? executor_wall_us(ex) / 1000 : 0,
        .timeout_ms = call_timeout_ms(ex, work),
    };
}

static void count_duration(uint64_t buckets[EXECUTOR_BUCKETS + 1], uint64_t *sum_us, uint64_t us)
{
    uint32_t bucket = 0;
    while (bucket < EXECUTOR_BUCKETS && us > (UINT64_C(1000) << bucket))
        bucket++;
    buckets[bucket]++;
    *sum_us += us;
}

/* Who traces calls is told of it, if somebody wants to see its span. */
static void tell_called(const struct call *c, int64_t took_us)
{
    const struct executor *ex = c->ex;
    struct assent_bytes place = call_place(c);
    if (ex->config.called == NULL || !c->ids.sampled)
        return;
    struct executor_called called = {
        .xid = call_xid(c),
        .branch = call_branch(c),
        .place = place,
        .op = sm_op_name(c->op),
        .error = call_error(c),
        .attempt = c->attempt,
        .outcome = c->outcome,
        .started_us = executor_wall_us(ex) - took_us,
        .took_us = took_us,
        .ids = &c->ids,
    };
    ex->config.called(ex->config.data, &called);
}

/* Whatever protocol it came by, the log takes valid text only. */
static void keep_error(struct call *c, const char *error)
{
    if (error[0] == 0)
        return;
    const size_t size = strnlen(error, CALL_ERROR_BYTES_MAX);
    c->error = malloc(size + 1);
    assert(c->error != NULL);
    text_clean(c->error, size + 1, (struct assent_bytes){(const uint8_t *)error, size});
    for (char *mark = c->error; (mark = strstr(mark, SEAL_MARK)) != NULL;)
        *mark = '?'; /* an error must not carry another namespace's ciphertext into the log */
}

static void count_participant_call(const struct call *c, uint64_t took_us, bool failed)
{
    struct executor *ex = c->ex;
    const struct assent_bytes host = c->flow->host->entry.key;
    const uint64_t now_ms = uv_now(ex->config.loop);
    char name[PARTICIPANT_NAME_MAX];
    struct assent_bytes ns;
    participants_count(&ex->participants, (const char *)host.base, host.size, took_us, failed, now_ms);
    (void)scoped_name(call_xid(c), &ns);
    if (host.size == 0 || ns.size + 1 + host.size > sizeof name)
        return;
    if (ns.size > 0)
        memcpy(name, ns.base, ns.size);
    name[ns.size] = NAMESPACE_MARK;
    memcpy(name + ns.size + 1, host.base, host.size);
    participants_count(&ex->by_namespace, name, ns.size + 1 + host.size, took_us, failed, now_ms);
}

static void call_finished(struct call *c, enum sm_outcome outcome, const char *error)
{
    struct executor *ex = c->ex;
    const struct assent_bytes host = c->flow->host->entry.key;
    const uint64_t took_us = call_elapsed_us(c);
    count_duration(ex->metrics.latency, &ex->metrics.latency_sum_us, took_us);
    ex->metrics.calls++;
    count_participant_call(c, took_us, outcome == SM_OUTCOME_ERROR);
    if (ex->config.count_call != NULL)
        ex->config.count_call(ex->config.data, call_xid(c),
                              (struct assent_bytes){c->business_type, c->business_type_size}, host, outcome,
                              (int64_t)took_us);
    c->outcome = outcome;
    keep_error(c, error);
    tell_called(c, (int64_t)took_us);
    flow_release_slot(ex, c);
    if (outcome != SM_OUTCOME_SUCCESS) {
        bool ongoing = outcome == SM_OUTCOME_ONGOING;
        ex->metrics.failures += !ongoing;
        ex->metrics.refusals += outcome == SM_OUTCOME_FAILURE;
        struct executor_failure f = {call_xid(c),   call_branch(c), sm_op_name(c->op),
                                     call_error(c), c->attempt,     ongoing};
        if (ex->config.failed != NULL)
            ex->config.failed(ex->config.data, &f);
    }
    if (outcome == SM_OUTCOME_SUCCESS && c->op == SM_OP_TRY && database_url(call_place(c)) && call_go_on(c))
        c->urgent = false; /* what follows does not wait for it */
    call_report(c);
    wake_in(ex, 0); /* a slot is free */
}

/* What an answer means; the first rule that fits wins (DTM's order).
 *
 *                                          native                     DTM
 *   425, the word ONGOING                  ONGOING, as is 202         ONGOING
 *   409, the word FAILURE                  FAILURE                    FAILURE
 *   a body that cannot be read             ERROR
 *   success                                other 2xx                  200
 *   anything else, no answer               ERROR                      ERROR
 *
 * DTM finds the words anywhere in the body, also inside others; in native style they must be what the answer
 * says (call_outcome.h), because data may hold them.  In native style confirm and cancel know only success
 * and error: they must succeed in the end.  A message is delivered once it is accepted, so its 202 counts as
 * 200. */
static enum sm_outcome classify_dtm(const struct caller_call *http, int status, bool *unreadable)
{
    if (status == 425 || caller_answer_has(http, CALLER_WORD_ONGOING))
        return SM_OUTCOME_ONGOING;
    if (status == 409 || caller_answer_has(http, CALLER_WORD_FAILURE))
        return SM_OUTCOME_FAILURE;
    *unreadable = caller_answer_is_cut_off(http);
    return status == 200 && !*unreadable ? SM_OUTCOME_SUCCESS : SM_OUTCOME_ERROR;
}

static enum call_outcome find_word(const struct caller_call *http)
{
    const uint64_t size = caller_answer_size(http);
    if (caller_answer_is_cut_off(http)) /* a word may be in the part that was not read */
        return CALL_ERROR;
    if (caller_answer_has_nul(http) && caller_answer_is_text(http))
        return CALL_ERROR;
    if (size > READ_ALWAYS_BYTES && !caller_answer_has(http, CALLER_WORD_ONGOING) &&
        !caller_answer_has(http, CALLER_WORD_FAILURE))
        return CALL_SUCCESS;
    const struct assent_bytes body = caller_answer(http);
    if (body.size < size || caller_answer_has_nul(http)) /* too large to be parsed, or binary */
        return caller_answer_has_result_word(http) ? CALL_ERROR : CALL_SUCCESS;
    return call_outcome_find_word(body);
}

static_assert((int)CALL_SUCCESS == SM_OUTCOME_SUCCESS && (int)CALL_FAILURE == SM_OUTCOME_FAILURE &&
                  (int)CALL_ONGOING == SM_OUTCOME_ONGOING && (int)CALL_ERROR == SM_OUTCOME_ERROR,
              "outcomes convert by a cast");

/* A login page or a catch-all route also responds with 200, and a gateway may respond with 409. */
static bool has_step_result(const struct caller_call *http, const char *expected)
{
    struct assent_bytes value;
    return members_find(members_trim(caller_answer(http)), "step", &value) &&
           bytes_equal(value, bytes_of(expected));
}

static enum sm_outcome classify_native(const struct call *c, int status, bool *unreadable)
{
    const bool must_succeed = c->op == SM_OP_CONFIRM || c->op == SM_OP_CANCEL;
    const bool queries_call = c->op == SM_OP_QUERY && c->keeps_result; /* its result is the application's */
    struct assent_bytes result;
    if (c->op == SM_OP_CALLBACK && c->is_step && status == 429) /* the instance has no connection for a run */
        return SM_OUTCOME_ONGOING;
    const enum call_outcome word = must_succeed || queries_call ? CALL_SUCCESS : find_word(c->http);
    const enum call_outcome outcome =
        call_outcome_classify(c->delivers_message && status == 202 ? 200 : status, word, must_succeed);
    *unreadable = word == CALL_ERROR && outcome == CALL_ERROR;
    const bool decides = outcome == CALL_SUCCESS || (outcome == CALL_FAILURE && c->op == SM_OP_QUERY);
    if (decides && c->is_step &&
        !has_step_result(c->http, outcome == CALL_SUCCESS ? "\"done\"" : "\"absent\"")) {
        *unreadable = true;
        return SM_OUTCOME_ERROR;
    }
    if (queries_call && outcome == CALL_SUCCESS && !call_find_process_result(caller_answer(c->http), &result)) {
        *unreadable = true;
        return SM_OUTCOME_ERROR;
    }
    return (enum sm_outcome)outcome;
}

static enum sm_outcome classify(const struct call *c, int status, bool *unreadable)
{
    if (status == 0)
        return PLANTED(TIMEOUT_IS_SUCCESS) ? SM_OUTCOME_SUCCESS : SM_OUTCOME_ERROR;
    const enum sm_outcome outcome = c->style == SM_STYLE_DTM ? classify_dtm(c->http, status, unreadable)
                                                             : classify_native(c, status, unreadable);
    return outcome == SM_OUTCOME_SUCCESS && c->jsonrpc ? answer_jsonrpc(caller_answer(c->http)) : outcome;
}

/* ---- faults on demand (simulate.h) ---- */

static void tell_fault(struct call *c)
{
    struct executor *ex = c->ex;
    struct executor_fault fault = {
        .xid = call_xid(c),
        .branch = call_branch(c),
        .op = sm_op_name(c->op),
        .fault = simulate_fault_name(c->fault),
        .rule = c->rule,
        .crash = c->fault == SIMULATE_CRASH || c->fault == SIMULATE_CRASH_BEFORE,
    };
    ex->metrics.simulated[c->fault]++;
    ex->config.simulated(ex->config.data, &fault);
}

/* False: the participant is called. */
static bool pretend(struct call *c, uint32_t timeout_ms)
{
    struct executor *ex = c->ex;
    if (c->fault == SIMULATE_NONE || c->fault == SIMULATE_FAIL_AFTER || c->fault == SIMULATE_CRASH)
        return false; /* these are for the answer */
    tell_fault(c);
    if (c->fault == SIMULATE_TIMEOUT) {
        c->until_ms = uv_now(ex->config.loop) + timeout_ms;
        c->queue_next = ex->waiting;
        ex->waiting = c;
        wake_in(ex, timeout_ms);
    } else if (c->fault == SIMULATE_REFUSE) {
        call_finished(c, SM_OUTCOME_FAILURE, "simulated: the participant refuses");
    } else {
        call_finished(c, SM_OUTCOME_ERROR, "simulated: the call was not made");
    }
    return true;
}

void calls_pretend(struct executor *ex)
{
    uint64_t now_ms = uv_now(ex->config.loop), next_ms = UINT64_MAX;
    struct call *c = ex->waiting, *next;
    ex->waiting = NULL;
    for (; c != NULL; c = next) {
        next = c->queue_next;
        if (c->until_ms <= now_ms) {
            call_finished(c, SM_OUTCOME_ERROR, "simulated: no response before the timeout");
            continue;
        }
        c->queue_next = ex->waiting;
        ex->waiting = c;
        if (c->until_ms < next_ms)
            next_ms = c->until_ms;
    }
    if (ex->waiting != NULL)
        wake_in(ex, next_ms - now_ms);
}

void call_set_certainty(struct call *c, enum sm_certainty certainty, const char *why)
{
    const struct executor_config *config = &c->ex->config;
    struct executor_failure what = {call_xid(c), call_branch(c), sm_op_name(c->op), why, c->attempt, false};
    c->certainty = certainty;
    if (config->heuristic != NULL)
        config->heuristic(config->data, &what);
}

void call_answered(struct call *c, enum sm_outcome outcome, const char *error)
{
    if (c->fault != SIMULATE_NONE) {
        tell_fault(c);
        outcome = SM_OUTCOME_ERROR;
        error = "simulated: the answer was lost";
    }
    call_finished(c, outcome, error);
}

/* ---- the call ---- */

static enum host_answer host_answer(const struct caller_call *http, int status)
{
    if (caller_unreachable(http))
        return caller_sent(http) ? HOST_IS_SILENT : HOST_IS_GONE;
    const char *message;
    const int grpc_status = caller_grpc_status(http, &message);
    if (status == 502 || status == 503 || status == 504 || grpc_status == GRPC_UNAVAILABLE)
        return HOST_IS_SILENT; /* a gateway says that nobody answers */
    return status == 429 || grpc_status == GRPC_RESOURCE_EXHAUSTED ? HOST_IS_BUSY : HOST_ANSWERS;
}

/* As a JSON string. */
static void seal_result(struct call *c, struct assent_bytes value)
{
    char *out = malloc(seal_room(value.size) + 2);
    assert(out != NULL);
    const size_t size = seal_field(c->ex->config.seal, call_xid(c), call_branch(c), "result", value, out + 1);
    out[0] = out[size + 1] = '"';
    c->result = out;
    c->result_size = (uint32_t)size + 2;
}

/* Copy the response into the call, sealed if the node has keys. */
static void call_keep_result(struct call *c)
{
    struct text value;
    assert(c->result == NULL);
    struct assent_bytes of_call;
    const bool is_of_call =
        c->op == SM_OP_QUERY && call_find_process_result(caller_answer(c->http), &of_call);
    text_init(&value, is_of_call ? 2 * RESULT_BYTES_MAX : RESULT_BYTES_MAX); /* escapes may lengthen it */
    if (is_of_call) {
        c->result_kind = SM_RESULT_JSON;
        json_put_unmarked(&value, of_call);
    } else {
        c->result_kind = call_read_result(c->http, c->grpc, c->jsonrpc, &value);
    }
    if (value.size > 0 && c->ex->config.seal != NULL) {
        seal_result(c, (struct assent_bytes){(const uint8_t *)value.base, value.size});
    } else if (value.size > 0) {
        c->result = malloc(value.size);
        assert(c->result != NULL);
        memcpy(c->result, value.base, value.size);
        c->result_size = (uint32_t)value.size;
    }
    text_close(&value);
}

/* A run that has changed its process is at work, however long it takes to respond. */
static bool is_slow_run(const struct call *c, int status)
{
    struct sm *sm = c->ex->config.sm;
    struct sm_work_cursor place = {.size = c->key_size};
    struct sm_work work;
    if (c->op != SM_OP_CALLBACK || !c->is_step || status != 0 || !caller_sent(c->http) ||
        call_elapsed_us(c) < (uint64_t)c->slot.timeout_ms * 900)
        return false;
    memcpy(place.key, c->key, c->key_size);
    sm_work_begin(sm, &place);
    const bool has_moved = !sm_work_at(sm, &place, &work);
    sm_work_end(sm, &place);
    return has_moved;
}

/* The response is that of `c->http`. */
static void take_response(struct call *c, int status, const char *error)
{
    const struct caller_call *http = c->http;
    struct executor *ex = c->ex;
    char text[CALLER_ERROR_BYTES_MAX];
    MARK_IF(CALL_UNANSWERED, status == 0);
    if (is_slow_run(c, status)) {
        c->http = NULL;
        call_answered(c, SM_OUTCOME_SUCCESS, "");
        return;
    }
    host_judge(ex, c, host_answer(http, status));
    uint64_t after_s = caller_retry_after_s(http);
    c->retry_after_ms = after_s < RETRY_AFTER_MS_MAX / 1000 ? (uint32_t)after_s * 1000 : RETRY_AFTER_MS_MAX;
    bool unreadable = false;
    const bool by_grpc = c->grpc && status != 0;
    const bool decided = c->style != SM_STYLE_DTM && (c->op == SM_OP_CONFIRM || c->op == SM_OP_CANCEL);
    enum sm_outcome outcome =
        by_grpc ? grpc_outcome(http, status, decided, text) : classify(c, status, &unreadable);
    const bool has_nul = unreadable && !caller_answer_is_cut_off(http) && caller_answer_has_nul(http);
    const bool has_page =
        (outcome == SM_OUTCOME_SUCCESS || has_nul) && !by_grpc && caller_answer_is_page(http);
    if (has_page) /* a gateway's maintenance page or a login page has the status 200 too */
        outcome = SM_OUTCOME_ERROR;
    if (outcome != SM_OUTCOME_SUCCESS && by_grpc) {
        error = text;
    } else if (outcome == SM_OUTCOME_SUCCESS) {
        error = "";
        if (c->keeps_result)
            call_keep_result(c);
        if (c->op == SM_OP_CANCEL || c->op == SM_OP_COMPENSATE)
            c->work = caller_get_work(http);
    } else if (error[0] == 0) { /* 2xx, but its body says otherwise */
        const bool is_accepted = status == 202 && !unreadable && !c->delivers_message;
        const char *cause =
            has_page      ? "the response is an HTML page, which does not count as success: "
            : is_accepted ? "the work counts as unfinished until a call gets 200: "
            : !unreadable ? ""
            : has_nul ? "the response has a NUL byte, as UTF-16 does, so its outcome is unknown; send UTF-8: "
            : c->is_step ? "the response is not that of a step's callback; check the service's URL: "
            : caller_answer_size(http) > CALLER_BODY_MAX
                ? "the response is too large to find its outcome: "
                : "the response is not one complete JSON object, so its outcome is unknown: ";
        const size_t size = (size_t)snprintf(text, sizeof(text), "%s", cause);
        caller_answer_text(http, status, text + size, sizeof(text) - size);
        error = text;
    }
    c->http = NULL;
    if (status == STATUS_NO_GUARD_ROW && c->undoes_success) {
        outcome = SM_OUTCOME_SUCCESS; /* no repetition would find the row */
        error = "the action has succeeded, but its guard row is gone, so it was not compensated (410)";
        call_set_certainty(c, SM_HEURISTIC, error);
    } else if (outcome == SM_OUTCOME_SUCCESS && c->work == REPORTED_WORK_NONE && c->undoes_success) {
        error = "the action has succeeded, but its compensation has found nothing to undo";
        call_set_certainty(c, SM_HEURISTIC, error);
    }
    if (outcome == SM_OUTCOME_SUCCESS && c->prepares)
        database_verify_try(c);
    else
        call_answered(c, outcome, error);
}

static void on_called(struct caller_call *http, int status, const char *error)
{
    struct call *c = http->data;
    struct executor *ex = c->ex;
    take_response(c, status, error);
    http_free(ex, http);
}

static void on_discovered(void *data, struct caller_call *http, int status, const char *error)
{
    struct call *c = data;
    c->discovered = NULL;
    c->http = http;
    if (http != NULL) {
        take_response(c, status, error);
        return;
    }
    host_judge(c->ex, c, HOST_IS_GONE);
    c->retry_after_ms = 0;
    call_answered(c, SM_OUTCOME_ERROR, error);
}

/* Calls that are kept for the next ones: they are too large for what malloc() finds quickly. */
#define SPARES_MAX 64

static struct caller_call *http_new(struct executor *ex)
{
    struct caller_call *http = ex->spare;
    if (http != NULL) {
        ex->spare = http->data;
        ex->spares--;
        return http;
    }
    http = malloc(sizeof(*http));
    assert(http != NULL);
    return http;
}

void http_free(struct executor *ex, struct caller_call *http)
{
    if (http == NULL || ex->spares == SPARES_MAX) {
        free(http);
        return;
    }
    http->data = ex->spare;
    ex->spare = http;
    ex->spares++;
}

void http_free_spare(struct executor *ex)
{
    for (struct caller_call *next, *http = ex->spare; http != NULL; http = next) {
        next = http->data;
        free(http);
    }
    ex->spare = NULL;
}

static const char *post(struct call *c, struct call_form *form)
{
    if (service_url_classify(form->request.url) != SERVICE_NONE)
        return discovery_start(c->ex->discovery, &c->discovered, &form->request, on_discovered, c);
    c->http = http_new(c->ex);
    c->http->data = c;
    int rv = caller_start(c->ex->caller, c->http, &form->request, on_called);
    if (rv == ASSENT_OK)
        return NULL;
    http_free(c->ex, c->http);
    c->http = NULL;
    return rv == ASSENT_INVALID ? "bad URL or header" : "out of memory";
}

#define WHY_BYTES 128

/* Call a service.  NULL, or why the call cannot be made, perhaps in `buffer`. */
static const char *service_call(struct call *c, const struct sm_work *work, char buffer[WHY_BYTES])
{
    struct call_form form;
    const char *why = NULL;
    const struct call_form_options options = call_make_form_options(c->ex, work);
    bool formed = call_form_open(&form, &options, work, &why) == ASSENT_OK;
    c->prepares = work->prepared_id.size > 0 && c->ex->config.databases != NULL;
    c->keeps_result = work->keep_result;
    c->undoes_success = work->action_succeeded && work->style == SM_STYLE_NATIVE;
    c->delivers_message = work->op == SM_OP_ACTION && work->style == SM_STYLE_NATIVE &&
                          bytes_equal(work->mode, bytes_of("MESSAGE"));
    c->is_step = work->signing_key.size > 0;
    c->ordinal = work->ordinal;
    c->jsonrpc = form.jsonrpc;
    c->grpc = form.request.grpc;
    if (formed) {
        c->fault = (uint8_t)simulate_pick(c->ex->config.simulate, work, &c->rule);
        why = pretend(c, form.request.timeout_ms) ? NULL : post(c, &form);
    } else {
        snprintf(buffer, WHY_BYTES, "%s", why);
        why = buffer; /* the form goes */
    }
    call_form_close(&form);
    return why;
}

/* Work may have been accepted before its resource was assigned, or by another cluster.  A branch that has
 * begun in a database is still committed or rolled back. */
static bool uses_foreign_resource(const struct executor *ex, const struct sm_work *work)
{
    struct broker_url broker;
    struct assent_bytes ns, resource = {NULL, 0};
    const size_t scheme = strlen("xa://");
    if (broker_url_is(work->url) && broker_url_parse(work->url, &broker))
        resource = broker.resource;
    else if (database_url(work->url) && work->op == SM_OP_TRY)
        resource = (struct assent_bytes){work->url.base + scheme, work->url.size - scheme};
    (void)sm_work_xid(work, &ns);
    return resource.size > 0 && !sm_may_use_resource(ex->config.sm, resource, ns);
}

/* Have a database do it, a broker, or a resource manager of Seata's clients.  Likewise. */
static const char *resource_call(struct call *c, const struct sm_work *work, char buffer[WHY_BYTES])
{
    uint32_t timeout_ms = c->slot.timeout_ms;
    if (uses_foreign_resource(c->ex, work))
        return SM_FOREIGN_RESOURCE;
    c->fault = (uint8_t)simulate_pick(c->ex->config.simulate, work, &c->rule);
    if (pretend(c, timeout_ms))
        return NULL;
    if (broker_url_is(work->url))
        return broker_call(c, work, timeout_ms, buffer, WHY_BYTES);
    return manager_url(work->url) ? manager_call(c, work, timeout_ms) : database_call(c, work, timeout_ms);
}

/* Call it with an open payload.  Likewise. */
static const char *any_call(struct call *c, const struct sm_work *work, char buffer[WHY_BYTES])
{
    struct sm_work open = *work;
    char parent[SPAN_PARENT_BYTES + 1];
    if (c->ex->config.called != NULL) {
        span_traceparent(&c->ids, parent);
        open.traceparent = bytes_of(parent);
    }
    uint8_t small[1024], *room = work->payload.size <= sizeof(small) ? small : malloc(work->payload.size);
    assert(room != NULL);
    const char *why = buffer;
    struct assent_bytes ns;
    (void)sm_work_xid(work, &ns);
    if (c->ex->config.sending != NULL && work->attempt == 0 &&
        (broker_url_is(work->url) || (work->op == SM_OP_ACTION && bytes_equal(work->mode, bytes_of("MESSAGE")))))
        c->ex->config.sending(c->ex->config.data, work);
    if (call_unseal(c->ex->config.seal, ns, &open.payload, room, buffer, WHY_BYTES))
        why = database_url(open.url) || manager_url(open.url) || broker_url_is(open.url)
                  ? resource_call(c, &open, buffer)
                  : service_call(c, &open, buffer);
    if (room != small)
        free(room);
    return why;
}

void call_start(struct call *c, struct flow *f, const struct sm_work *work)
{
    struct executor *ex = c->ex;
    c->attempt = work->attempt;
    c->certainty = SM_CERTAIN;
    c->business_type_size = (uint8_t)text_cut(work->business_type, sizeof c->business_type).size;
    if (c->business_type_size > 0)
        memcpy(c->business_type, work->business_type.base, c->business_type_size);
    c->style = work->style;
    c->urgent = work->urgent;
    c->state = CALL_CALLING;
    c->started_us = monotonic_us();
    if (ex->config.called != NULL) {
        struct span_ids transaction;
        span_of_transaction(work->xid, work->traceparent, ex->config.span_sample, &transaction);
        span_of_call(&transaction, work->branch, sm_op_name(work->op), executor_wall_us(ex), &c->ids);
    }
    const int64_t delay_us = c->ahead ? 0 : executor_now_us(ex) - work->due_us;
    count_duration(ex->metrics.delay, &ex->metrics.delay_sum_us, delay_us > 0 ? (uint64_t)delay_us : 0);
    flow_take_slot(ex, f, c, work);
    if (!restored_check_row(c, work))
        call_perform(c, work);
}

void call_perform(struct call *c, const struct sm_work *work)
{
    char buffer[WHY_BYTES];
    const char *why = any_call(c, work, buffer);
    if (why == NULL)
        return;
    char text[WHY_BYTES + 32];
    snprintf(text, sizeof(text), "the call cannot be made: %s", why);
    call_finished(c, SM_OUTCOME_ERROR, text);
}
