/* Calls and what their answers mean, against a participant on the loop. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/call/signature.h"
#include "common/codec/bytes.h"
#include "executor_world.h"
#include "node/executor/transport/networks.h"
#include "text_file.h"
#include "virtual_clock.h"

/* A transaction of one branch in the given style, decided; the op is confirm. */
static void confirm(struct world *w, const char *xid, int style, const char *path, const char *more)
{
    world_run(w, COMMAND_TXN_BEGIN,
              "{'xid':'%s','style':%d,'retryBaseMs':100,'branches':[{'branch':'b','confirmUrl':"
              "'http://127.0.0.1:%u%s','cancelUrl':'','payload':{'n':1}%s}]}",
              xid, style, w->p.port, path, more);
    world_run(w, COMMAND_TXN_COMMIT, "{'xid':'%s'}", xid);
}

/* A saga of one step; the op is action. */
static void action(struct world *w, const char *xid, int style, const char *path, const char *more)
{
    world_run(w, COMMAND_SAGA_SUBMIT,
              "{'xid':'%s','style':%d,'retryBaseMs':100,'steps':[{'actionUrl':'http://127.0.0.1:%u%s',"
              "'compensateUrl':''%s}]}",
              xid, style, w->p.port, path, more);
}

/* The result of the first call of an action, read from what became of its saga. */
static enum sm_outcome outcome(struct world *w, const char *xid)
{
    uint32_t failures = w->failures;
    until(w, w->failures > failures || world_stands(w, xid, "COMMITTED"));
    if (world_stands(w, xid, "COMMITTED"))
        return SM_OUTCOME_SUCCESS;
    until(w, w->first == NULL && world_metrics(w).reporting == 0);
    if (world_stands(w, xid, "ROLLED_BACK"))
        return SM_OUTCOME_FAILURE;
    char args[100];
    snprintf(args, sizeof(args), "{'xid':'%s'}", xid);
    assert_int_equal(sm_ask(&w->h, QUERY_TXN, args), ASSENT_OK);
    assert_string_equal(sm_text(&w->h, "branches.0.status"), "EXECUTING");
    return SM_OUTCOME_ERROR;
}

static void answers_of_either_style(void **state)
{
    static const struct {
        const char *path;
        enum sm_outcome native, dtm; /* ERROR here means ONGOING too: both leave the step unfinished */
    } rows[] = {
        {"/ok", SM_OUTCOME_SUCCESS, SM_OUTCOME_SUCCESS},
        {"/status/201", SM_OUTCOME_SUCCESS, SM_OUTCOME_ERROR},
        {"/status/204", SM_OUTCOME_SUCCESS, SM_OUTCOME_ERROR},
        {"/status/202", SM_OUTCOME_ERROR, SM_OUTCOME_ERROR},
        {"/status/425", SM_OUTCOME_ERROR, SM_OUTCOME_ERROR},
        {"/status/409", SM_OUTCOME_FAILURE, SM_OUTCOME_FAILURE},
        {"/status/400", SM_OUTCOME_ERROR, SM_OUTCOME_ERROR},
        {"/status/500", SM_OUTCOME_ERROR, SM_OUTCOME_ERROR},
        {"/later", SM_OUTCOME_ERROR, SM_OUTCOME_ERROR},
        {"/gzip", SM_OUTCOME_FAILURE, SM_OUTCOME_FAILURE},
        {"/big", SM_OUTCOME_SUCCESS, SM_OUTCOME_FAILURE}, /* searched to its end; data in native style */
        {"/bigger", SM_OUTCOME_SUCCESS, SM_OUTCOME_FAILURE},
        {"/huge", SM_OUTCOME_SUCCESS, SM_OUTCOME_SUCCESS},
        {"/huge-refusal", SM_OUTCOME_ERROR, SM_OUTCOME_FAILURE}, /* too large to be parsed */
        {"/bomb", SM_OUTCOME_ERROR, SM_OUTCOME_ERROR},           /* not read to its end */
        {"/moved", SM_OUTCOME_SUCCESS, SM_OUTCOME_SUCCESS},
        {"/redirect", SM_OUTCOME_ERROR, SM_OUTCOME_SUCCESS},
        {"/circle", SM_OUTCOME_ERROR, SM_OUTCOME_ERROR},
        {"/garbage", SM_OUTCOME_ERROR, SM_OUTCOME_ERROR},
        {"/close", SM_OUTCOME_ERROR, SM_OUTCOME_ERROR},
    };
    struct world *w = *state;
    world_executor(w, (struct executor_config){0});
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        char xid[40];
        snprintf(xid, sizeof(xid), "n%zu", i);
        action(w, xid, SM_STYLE_NATIVE, rows[i].path, ",'payload':{'n':1}");
        assert_int_equal(outcome(w, xid), rows[i].native);
        snprintf(xid, sizeof(xid), "d%zu", i);
        action(w, xid, SM_STYLE_DTM, rows[i].path, ",'payload':{'n':1}");
        assert_int_equal(outcome(w, xid), rows[i].dtm);
    }
}

/* DTM's rule is its clients' contract; in native style an answer may hold data. */
static void a_word_inside_of_data_is_dtms_alone(void **state)
{
    struct world *w = *state;
    world_executor(w, (struct executor_config){0});
    w->p.say.body = "{\"order\":7,\"history\":[\"PAYMENT_FAILURE_RESOLVED\"]}";
    action(w, "a", SM_STYLE_NATIVE, "/say", "");
    assert_int_equal(outcome(w, "a"), SM_OUTCOME_SUCCESS);
    action(w, "b", SM_STYLE_DTM, "/say", "");
    assert_int_equal(outcome(w, "b"), SM_OUTCOME_FAILURE);
    w->p.say.body = "{\"dtm_result\":\"FAILURE\"}";
    action(w, "c", SM_STYLE_NATIVE, "/say", "");
    assert_int_equal(outcome(w, "c"), SM_OUTCOME_FAILURE);
}

static void an_unfinished_answer_does_not_lengthen_the_wait(void **state)
{
    struct world *w = *state;
    world_executor(w, (struct executor_config){0});
    action(w, "t", SM_STYLE_DTM, "/status/425", "");
    until(w, w->failures == 1 && w->first == NULL && world_metrics(w).reporting == 0);
    assert_int_equal(sm_ask(&w->h, QUERY_TXN, "{'xid':'t'}"), ASSENT_OK);
    int64_t wait_us = sm_int(&w->h, "branches.0.nextDueUs") - w->h.now_us;
    assert_true(wait_us > 0 && wait_us <= 100000);
}

/* As a number of seconds, or as a date, which is in the past here; an hour at most. */
static void retry_after_is_honoured(void **state)
{
    static const struct {
        const char *status, *headers;
        int64_t wait_us;
    } rows[] = {
        {"503 Busy", "Retry-After: 7\r\n", 7000000},
        {"202 Accepted", "Retry-After: 9\r\n", 9000000},
        {"503 Busy", "Retry-After: 99999999\r\n", 3600000000},
        {"503 Busy", "Retry-After: Fri, 31 Dec 2199 23:59:59 GMT\r\n", 3600000000},
        {"503 Busy", "Retry-After: Fri, 31 Dec 1999 23:59:59 GMT\r\n", 100000},
        {"503 Busy", "Retry-After: soon\r\n", 100000},
        {"503 Busy", "", 100000}, /* nothing is left of the call before */
    };
    struct world *w = *state;
    char xid[40], args[60];
    world_run(w, COMMAND_FEATURE_LEVEL, "{'level':2}");
    world_executor(w, (struct executor_config){0});
    for (uint32_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        w->p.say.status = rows[i].status;
        w->p.say.headers = rows[i].headers;
        snprintf(xid, sizeof(xid), "t%u", i);
        action(w, xid, SM_STYLE_NATIVE, "/say", "");
        until(w, w->failures == i + 1 && w->first == NULL && world_metrics(w).reporting == 0);
        snprintf(args, sizeof(args), "{'xid':'%s'}", xid);
        assert_int_equal(sm_ask(&w->h, QUERY_TXN, args), ASSENT_OK);
        int64_t wait_us = sm_int(&w->h, "branches.0.nextDueUs") - w->h.now_us;
        assert_true(wait_us <= rows[i].wait_us && wait_us > rows[i].wait_us - 100000);
    }
}

static void the_error_explains_why_202_is_repeated(void **state)
{
    struct world *w = *state;
    world_executor(w, (struct executor_config){0});
    action(w, "a", SM_STYLE_NATIVE, "/status/202", "");
    assert_int_equal(outcome(w, "a"), SM_OUTCOME_ERROR);
    assert_string_equal(sm_text(&w->h, "branches.0.lastError"),
                        "the work counts as unfinished until a call gets 200: HTTP 202");
}

static void a_message_is_delivered_by_202_except_in_dtms_style(void **state)
{
    static const char message[] =
        "{'xid':'%s','style':%d,'steps':[{'actionUrl':'http://127.0.0.1:%u/status/202'}]}";
    struct world *w = *state;
    world_executor(w, (struct executor_config){0});
    world_run(w, COMMAND_MESSAGE_SUBMIT, message, "native", SM_STYLE_NATIVE, w->p.port);
    assert_int_equal(outcome(w, "native"), SM_OUTCOME_SUCCESS);
    world_run(w, COMMAND_MESSAGE_SUBMIT, message, "dtm", SM_STYLE_DTM, w->p.port);
    assert_int_equal(outcome(w, "dtm"), SM_OUTCOME_ERROR);
}

static void confirm_knows_success_and_error_alone(void **state)
{
    struct world *w = *state;
    world_executor(w, (struct executor_config){0});
    confirm(w, "a", SM_STYLE_NATIVE, "/status/202", "");
    until(w, world_stands(w, "a", "COMMITTED"));
    confirm(w, "b", SM_STYLE_NATIVE, "/gzip", "");
    until(w, world_stands(w, "b", "COMMITTED"));
    confirm(w, "c", SM_STYLE_NATIVE, "/status/409", "");
    until(w, w->failures == 1);
    assert_string_equal(w->error, "HTTP 409");
}

static void a_dtm_call_on_the_wire(void **state)
{
    struct world *w = *state;
    world_executor(w, (struct executor_config){0});
    confirm(w, "t 1", SM_STYLE_DTM, "/ok?a=b", "");
    until(w, world_stands(w, "t 1", "COMMITTED"));
    assert_non_null(
        strstr(w->p.last, "POST /ok?a=b&branch_id=b&gid=t+1&op=confirm&trans_type=tcc HTTP/1.1\r\n"));
    assert_non_null(strstr(w->p.last, "\r\nContent-Type: application/json\r\n"));
    assert_non_null(strstr(w->p.last, "\r\nAccept: application/json\r\n"));
    assert_non_null(strstr(w->p.last, "\r\nAccept-Encoding: gzip\r\n"));
    assert_non_null(strstr(w->p.last, "\r\nAssent-Op: confirm\r\n"));
    assert_non_null(strstr(w->p.last, "\r\n\r\n{\"n\":1}"));
    action(w, "u", SM_STYLE_DTM, "/ok", "");
    until(w, world_stands(w, "u", "COMMITTED"));
    assert_non_null(strstr(w->p.last, "GET /ok?branch_id=01&gid=u&op=action&trans_type=saga HTTP/1.1\r\n"));
    assert_null(strstr(w->p.last, "Content-Length"));
}

static void a_redirect_of_dtm_loses_body_and_parameters(void **state)
{
    struct world *w = *state;
    world_executor(w, (struct executor_config){0});
    confirm(w, "t", SM_STYLE_DTM, "/redirect", "");
    until(w, world_stands(w, "t", "COMMITTED"));
    assert_int_equal(w->p.requests, 2);
    assert_memory_equal(w->p.last, "GET /ok HTTP/1.1\r\n", 18);
    confirm(w, "u", SM_STYLE_NATIVE, "/moved", "");
    until(w, world_stands(w, "u", "COMMITTED"));
    assert_memory_equal(w->p.last, "POST /ok HTTP/1.1\r\n", 19);
    assert_non_null(strstr(w->p.last, "\r\n\r\n{\"n\":1}"));
    assert_non_null(strstr(w->p.last, "\r\nAssent-Xid: u\r\n"));
}

static void a_circle_ends_with_a_sentence(void **state)
{
    struct world *w = *state;
    world_executor(w, (struct executor_config){.breaker_failures = 1});
    confirm(w, "t", SM_STYLE_NATIVE, "/circle", "");
    until(w, w->failures == 1);
    assert_string_equal(w->error, "Maximum (5) redirects followed");
    assert_int_equal(w->p.requests, 6);
    confirm(w, "u", SM_STYLE_DTM, "/circle", "");
    until(w, w->failures == 2);
    assert_string_equal(w->error, "Maximum (10) redirects followed");
    assert_int_equal(w->p.requests, 17);
    assert_int_equal(world_metrics(w).breaker_opened, 0); /* the host did answer */
}

static void headers_of_the_branch_come_before_those_of_the_transaction(void **state)
{
    struct world *w = *state;
    world_executor(w, (struct executor_config){0});
    world_run(
        w, COMMAND_TXN_BEGIN,
        "{'xid':'t','style':1,'headers':{'X-Both':'txn','X-Txn':'1','content-type':'text/plain'},'branches':"
        "[{'branch':'b','confirmUrl':'http://127.0.0.1:%u/ok','cancelUrl':'','payload':1,"
        "'headers':{'x-both':'branch','Accept':'text/html'}}]}",
        w->p.port);
    world_run(w, COMMAND_TXN_COMMIT, "{'xid':'t'}");
    until(w, world_stands(w, "t", "COMMITTED"));
    assert_non_null(strstr(w->p.last, "\r\nx-both: branch\r\n"));
    assert_null(strstr(w->p.last, "X-Both"));
    assert_non_null(strstr(w->p.last, "\r\nX-Txn: 1\r\n"));
    assert_non_null(strstr(w->p.last, "\r\ncontent-type: text/plain\r\n"));
    assert_null(strstr(w->p.last, "application/json"));
    assert_non_null(strstr(w->p.last, "\r\nAccept: text/html\r\n"));
}

static void a_namespace_travels_beside_the_xid(void **state)
{
    struct world *w = *state;
    world_executor(w, (struct executor_config){0});
    w->h.session.ns = (struct assent_bytes){(const uint8_t *)"shop", 4};
    confirm(w, "t", SM_STYLE_NATIVE, "/ok", "");
    until(w, world_metrics(w).calls == 1 && world_metrics(w).reporting == 0);
    assert_non_null(strstr(w->p.last, "\r\nAssent-Xid: t\r\n"));
    assert_non_null(strstr(w->p.last, "\r\nAssent-Namespace: shop\r\n"));
    assert_true(sm_next_work_us(w->h.sm) == INT64_MAX); /* reported in the namespace it is of */
}

static void json_rpc_codes_decide(void **state)
{
    static const struct {
        const char *path;
        enum sm_outcome outcome;
    } rows[] = {
        {"/rpc/0?method=take", SM_OUTCOME_SUCCESS},
        {"/rpc/-32901?method=take", SM_OUTCOME_FAILURE},
        {"/rpc/-32902?method=take", SM_OUTCOME_ERROR},
        {"/rpc/-32603?method=take", SM_OUTCOME_ERROR},
        {"/status/200?method=take", SM_OUTCOME_ERROR}, /* no JSON-RPC */
        {"/status/409?method=take", SM_OUTCOME_FAILURE},
        {"/big?method=take", SM_OUTCOME_FAILURE}, /* in native style it is no JSON-RPC */
        {"/bigger?method=take", SM_OUTCOME_FAILURE},
    };
    struct world *w = *state;
    world_executor(w, (struct executor_config){0});
    for (size_t i = 0; i < 2 * sizeof(rows) / sizeof(rows[0]); i++) {
        char xid[40];
        snprintf(xid, sizeof(xid), "t%zu", i);
        action(w, xid, i % 2 ? SM_STYLE_DTM : SM_STYLE_NATIVE, rows[i / 2].path,
               ",'protocol':'json-rpc','payload':{'n':1}");
        bool data = i % 2 == 0 && strncmp(rows[i / 2].path, "/big", 4) == 0;
        assert_int_equal(outcome(w, xid), data ? SM_OUTCOME_ERROR : rows[i / 2].outcome);
        assert_memory_equal(w->p.last, "POST /", 6);
        assert_null(strstr(w->p.last, "gid="));
        assert_non_null(strstr(w->p.last, "\"method\":\"take\",\"params\":{\"n\":1,\"gid\":\"t"));
    }
}

static void a_call_that_cannot_be_made_fails_with_a_reason(void **state)
{
    struct world *w = *state;
    world_executor(w, (struct executor_config){0});
    action(w, "t", SM_STYLE_DTM, "/rpc/0?method=m", ",'protocol':'json-rpc','payload':[1]");
    until(w, w->failures == 1);
    assert_string_equal(w->error,
                        "the call cannot be made: the payload of a JSON-RPC branch must be an object");
    assert_int_equal(w->p.requests, 0);
}

static void a_head_without_end_is_cut_off(void **state)
{
    struct world *w = *state;
    world_executor(w, (struct executor_config){.breaker_failures = 1});
    confirm(w, "t", SM_STYLE_NATIVE, "/heads", "");
    until(w, w->failures == 1);
    assert_string_equal(w->error, "the head of the answer is larger than 65536 bytes");
    assert_int_equal(world_metrics(w).breaker_opened, 0);
}

/* Rules of networks.h; `deny` is one of them. */
static struct networks *rules(const char *deny)
{
    struct networks *n;
    char text[40], err[256], *list[1] = {text};
    snprintf(text, sizeof(text), "%s", deny);
    assert_true(networks_open(&n, NULL, 0, list, 1, err, sizeof(err)));
    return n;
}

static int teardown_networks(void **state)
{
    struct world *w = *state;
    struct networks *n = w->data;
    int rv = world_teardown(state);
    networks_close(n);
    return rv;
}

static void a_refused_address_is_an_error_of_the_branch(void **state)
{
    struct world *w = *state;
    w->data = rules("127.0.0.0/8");
    world_executor(w, (struct executor_config){.breaker_failures = 1, .networks = w->data});
    confirm(w, "t", SM_STYLE_NATIVE, "/ok", "");
    until(w, w->failures == 1 && world_metrics(w).reporting == 0);
    w->h.now_us += 1000000;
    executor_kick(w->ex);
    until(w, w->failures == 2); /* it is called again: an operator may change URL or rule */
    assert_string_equal(w->error, "calls to 127.0.0.1 are refused by call-deny 127.0.0.0/8");
    assert_int_equal(w->p.connections, 0);
    assert_int_equal(world_metrics(w).breaker_opened, 0);
}

static void a_redirect_to_a_refused_address_is_not_followed(void **state)
{
    struct world *w = *state;
    char location[60];
    w->data = rules("127.0.0.2");
    world_executor(w, (struct executor_config){.networks = w->data});
    snprintf(location, sizeof(location), "Location: http://127.0.0.2:%u/ok\r\n", w->q.port);
    w->p.say.status = "307 Temporary Redirect";
    w->p.say.headers = location;
    confirm(w, "t", SM_STYLE_NATIVE, "/say", "");
    until(w, w->failures == 1);
    assert_string_equal(w->error, "calls to 127.0.0.2 are refused by call-deny 127.0.0.2");
    assert_int_equal(w->p.requests, 1);
}

/* Sign calls to the first participant. */
static struct signature_keys *keys_of(struct world *w)
{
    char path[] = "/tmp/assent-key-XXXXXX", rule[100], err[256], *list[1] = {rule};
    text_file(path, "0123456789abcdef");
    struct signature_keys *keys;
    snprintf(rule, sizeof(rule), "http://127.0.0.1:%u/=%s", w->p.port, path);
    assert_true(signature_open(&keys, list, 1, err, sizeof(err)));
    unlink(path);
    return keys;
}

/* Also when the first redirect stays at the host. */
static void user_headers_do_not_follow_a_redirect_elsewhere(void **state)
{
    static const char *const gone[] = {"Bearer",    "Cookie",      "X-Api-Key", "x-amz-security-token",
                                       "Signature", "Idempotency", "X-Own"};
    struct world *w = *state;
    char path[40];
    static char location[60];
    world_executor(w, (struct executor_config){.keys = keys_of(w)});
    snprintf(path, sizeof(path), "/away/%u", w->q.port);
    snprintf(location, sizeof(location), "Location: %s\r\n", path);
    w->p.say.status = "307 Temporary Redirect";
    w->p.say.headers = location;
    for (int i = 0; i < 2; i++) {
        const char *xid = i == 0 ? "t" : "u";
        confirm(w, xid, SM_STYLE_NATIVE, i == 0 ? path : "/say",
                ",'headers':{'Authorization':'Bearer x','Cookie':'c','X-Own':'1','X-Api-Key':'k',"
                "'x-amz-security-token':'s','Idempotency-Key':'i'}");
        until(w, world_stands(w, xid, "COMMITTED"));
        assert_memory_equal(w->p.last, "POST /away/", 11);
        assert_non_null(strstr(w->p.last, "\r\nAuthorization: Bearer x\r\n"));
        assert_non_null(strstr(w->p.last, "\r\nX-Api-Key: k\r\n"));
        assert_non_null(strstr(w->p.last, "\r\nAssent-Signature: t="));
        assert_memory_equal(w->q.last, "POST /ok HTTP/1.1\r\n", 19);
        assert_non_null(strstr(w->q.last, "\r\nContent-Type: application/json\r\n"));
        assert_non_null(strstr(w->q.last, "\r\nAssent-Token: "));
        assert_non_null(strstr(w->q.last, "\r\n\r\n{\"n\":1}"));
        for (size_t k = 0; k < sizeof(gone) / sizeof(gone[0]); k++)
            assert_null(strstr(w->q.last, gone[k]));
    }
    world_run(w, COMMAND_MESSAGE_SUBMIT,
              "{'xid':'m','signingKey':'%032d','steps':[{'actionUrl':'http://127.0.0.1:%u%s'}]}", 0, w->p.port,
              path);
    until(w, world_stands(w, "m", "COMMITTED"));
    assert_non_null(strstr(w->p.last, "\r\nAssent-Sender-Signature: t="));
    assert_null(strstr(w->q.last, "Signature"));
}

/* The participant computes what the request says: the target may differ from the URL. */
static void a_signature_fits_the_request(void **state)
{
    static const char *const paths[] = {"/ok",
                                        "/ok?a=b/../c",
                                        "/x/../ok",
                                        "/./ok#part",
                                        "/ok?",
                                        "/status/200/%7e",
                                        "/status/200/支付?商品=书"};
    struct world *w = *state;
    char xid[2] = "a";
    struct signature_keys *keys = keys_of(w);
    world_executor(w, (struct executor_config){.keys = keys});
    for (size_t i = 0; i < sizeof(paths) / sizeof(paths[0]); i++, xid[0]++) {
        char url[100], *end, expected[SIGNATURE_BYTES_MAX];
        confirm(w, xid, SM_STYLE_NATIVE, paths[i], "");
        until(w, world_stands(w, xid, "COMMITTED"));
        const char *target = w->p.last + 5, *token = strstr(w->p.last, "Assent-Token: ") + 14,
                   *value = strstr(w->p.last, "Assent-Signature: t=") + 18;
        int64_t now_ms = strtoll(value + 2, &end, 10);
        snprintf(url, sizeof(url), "http://127.0.0.1:%u%.*s", w->p.port, (int)strcspn(target, " "), target);
        struct signature_call call = {.url = bytes_of(url),
                                      .body = {(const uint8_t *)"{\"n\":1}", 7},
                                      .method = "POST",
                                      .headers = {{(const uint8_t *)xid, 1},
                                                  {0},
                                                  {0},
                                                  {(const uint8_t *)"b", 1},
                                                  {(const uint8_t *)"confirm", 7},
                                                  {(const uint8_t *)token, strcspn(token, "\r")}}};
        assert_true(signature_make(keys, &call, now_ms, expected));
        assert_memory_equal(value, expected, strlen(expected));
        assert_int_equal(value[strlen(expected)], '\r');
    }
}

/* The words are found where two pieces meet, and an answer that only drips ends at the
 * time limit. */
static void pieces_of_an_answer(void **state)
{
    struct world *w = *state;
    world_executor(w, (struct executor_config){0});
    action(w, "t", SM_STYLE_DTM, "/drop", "");
    until(w, w->p.requests == 1);
    for (const char *c = "LURE"; *c != 0; c++) {
        world_turns(w, 20); /* the pieces before have been read */
        participant_drip(&w->p, (char[]){*c, 0});
    }
    assert_int_equal(outcome(w, "t"), SM_OUTCOME_FAILURE);
    action(w, "u", SM_STYLE_NATIVE, "/drip", ",'timeoutMs':2500");
    until(w, w->p.requests == 2);
    uint32_t failures = w->failures;
    for (int i = 0; i < 100 && w->failures == failures; i++) {
        participant_drip(&w->p, "x");
        virtual_clock_advance_us(50000);
        world_turns(w, 5);
    }
    assert_true(w->failures > failures);
    assert_non_null(strstr(w->error, "timed out"));
}

static void the_time_limit_of_dtm_is_three_seconds(void **state)
{
    struct world *w = *state;
    world_executor(w, (struct executor_config){.timeout_ms = 60000});
    action(w, "t", SM_STYLE_DTM, "/hold", "");
    uint64_t from_ms = uv_now(&w->loop);
    until(w, w->failures == 1);
    uint64_t took_ms = uv_now(&w->loop) - from_ms;
    assert_true(took_ms >= 2900 && took_ms < 3500);
}

/* ---- what follows waits for what came before ---- */

static void a_cancel_waits_for_the_call_of_its_try(void **state)
{
    struct world *w = *state;
    world_executor(w, (struct executor_config){0});
    world_run(w, COMMAND_TXN_BEGIN,
              "{'xid':'t','execute':true,'branches':[{'branch':'b','tryUrl':'http://127.0.0.1:%u/hold',"
              "'confirmUrl':'http://127.0.0.1:%u/ok','cancelUrl':'http://127.0.0.1:%u/ok'}]}",
              w->p.port, w->p.port, w->p.port);
    until(w, w->p.held == 1);
    assert_non_null(strstr(w->p.last, "\r\nAssent-Op: try\r\n"));
    world_run(w, COMMAND_TXN_ROLLBACK, "{'xid':'t'}");
    world_turns(w, 50);
    assert_int_equal(w->p.requests, 1);
    participant_release(&w->p);
    until(w, world_stands(w, "t", "ROLLED_BACK"));
    assert_int_equal(w->p.requests, 2);
    assert_non_null(strstr(w->p.last, "\r\nAssent-Op: cancel\r\n"));
    until(w, world_metrics(w).reporting == 0);
    world_assert_idle(w);
}

/* An operator who passes over a try under way does not send the confirm beside it. */
static void a_confirm_waits_for_the_call_of_a_skipped_try(void **state)
{
    struct world *w = *state;
    world_executor(w, (struct executor_config){0});
    world_run(w, COMMAND_TXN_BEGIN,
              "{'xid':'t','execute':true,'branches':[{'branch':'b','tryUrl':'http://127.0.0.1:%u/hold',"
              "'confirmUrl':'http://127.0.0.1:%u/ok','cancelUrl':'http://127.0.0.1:%u/ok'}]}",
              w->p.port, w->p.port, w->p.port);
    until(w, w->p.held == 1);
    world_run(w, COMMAND_TXN_ACT, "{'xid':'t','act':'skip','by':'ann','reason':'done by hand','branch':'b'}");
    assert_true(world_stands(w, "t", "COMMITTING"));
    world_turns(w, 50);
    assert_int_equal(w->p.requests, 1);
    participant_release(&w->p);
    until(w, world_stands(w, "t", "COMMITTED"));
    assert_int_equal(w->p.requests, 2);
    assert_non_null(strstr(w->p.last, "\r\nAssent-Op: confirm\r\n"));
    until(w, world_metrics(w).reporting == 0);
    world_assert_idle(w);
}

/* An action that only waits for a slot is never made once its saga turned back. */
static void a_queued_action_does_not_hold_up_its_compensation(void **state)
{
    struct world *w = *state;
    world_executor(w, (struct executor_config){.per_host_max = 1});
    world_commit(w, "first", w->p.port, "/hold", "");
    until(w, w->p.held == 1);
    world_run(w, COMMAND_SAGA_SUBMIT,
              "{'xid':'t','steps':[{'actionUrl':'http://127.0.0.1:%u/ok','compensateUrl':"
              "'http://127.0.0.1:%u/ok'}]}",
              w->p.port, w->q.port);
    until(w, world_metrics(w).queued == 1);
    world_run(w, COMMAND_TXN_ROLLBACK, "{'xid':'t'}");
    until(w, world_stands(w, "t", "ROLLED_BACK"));
    assert_int_equal(w->p.requests, 1);
    assert_int_equal(w->q.requests, 1);
    assert_int_equal(world_metrics(w).queued, 0);
}

/* A call that waits for a slot while its transaction is paused and goes on is made all
 * the same. */
static void a_queued_call_outlives_a_pause(void **state)
{
    struct world *w = *state;
    world_executor(w, (struct executor_config){.per_host_max = 1});
    world_commit(w, "first", w->p.port, "/hold", "");
    until(w, w->p.held == 1);
    world_run(w, COMMAND_SAGA_SUBMIT,
              "{'xid':'t','steps':[{'actionUrl':'http://127.0.0.1:%u/ok','compensateUrl':''}]}", w->p.port);
    until(w, world_metrics(w).queued == 1);
    world_run(w, COMMAND_TXN_ACT, "{'xid':'t','act':'pause','by':'ann','reason':'wait'}");
    world_turns(w, 10);
    w->h.now_us += 1000; /* its work is another row then */
    world_run(w, COMMAND_TXN_ACT, "{'xid':'t','act':'resume','by':'ann','reason':'go on'}");
    world_turns(w, 10);
    w->h.now_us += 1000; /* the walk over due work has gone on */
    world_run(w, COMMAND_TXN_BEGIN, "{'xid':'other'}");
    executor_kick(w->ex);
    world_turns(w, 10);
    w->h.now_us += 1000;
    world_run(w, COMMAND_TXN_ROLLBACK, "{'xid':'other'}");
    executor_kick(w->ex);
    world_turns(w, 10);
    participant_release(&w->p);
    until(w, world_stands(w, "t", "COMMITTED"));
    until(w, world_metrics(w).reporting == 0);
    world_assert_idle(w);
}

/* ---- calls of a transaction as a whole ---- */

static void the_sender_of_a_message_is_asked(void **state)
{
    struct world *w = *state;
    world_executor(w, (struct executor_config){0});
    world_run(w, COMMAND_MESSAGE_PREPARE,
              "{'xid':'m','style':1,'timeoutMs':1000,'queryUrl':'http://127.0.0.1:%u/ok','steps':"
              "[{'actionUrl':'http://127.0.0.1:%u/ok','payload':{'n':1}}]}",
              w->q.port, w->p.port);
    world_turns(w, 20);
    assert_int_equal(w->q.requests, 0);
    sm_advance(&w->h, 1000);
    executor_kick(w->ex);
    until(w, world_stands(w, "m", "COMMITTED"));
    assert_memory_equal(w->q.last, "GET /ok?branch_id=00&gid=m&op=msg&trans_type=msg HTTP/1.1\r\n", 59);
    assert_non_null(strstr(w->p.last, "&op=action&trans_type=msg "));
    world_run(w, COMMAND_MESSAGE_PREPARE,
              "{'xid':'n','timeoutMs':1000,'queryUrl':'http://127.0.0.1:%u/refuse','steps':"
              "[{'actionUrl':'http://127.0.0.1:%u/ok'}]}",
              w->q.port, w->p.port);
    sm_advance(&w->h, 1000);
    executor_kick(w->ex);
    until(w, world_stands(w, "n", "ROLLED_BACK"));
    assert_non_null(strstr(w->q.last, "\r\nAssent-Op: query\r\n"));
    assert_non_null(strstr(w->q.last, "\r\nAssent-Branch: 00\r\n"));
}

static void a_workflow_is_called_to_go_on(void **state)
{
    struct world *w = *state;
    world_executor(w, (struct executor_config){0});
    world_run(w, COMMAND_WORKFLOW_PREPARE,
              "{'xid':'w','style':1,'name':'my "
              "flow','callbackUrl':'http://127.0.0.1:%u/refuse?a=b','data':{'n':1}}",
              w->p.port);
    world_turns(w, 20);
    assert_int_equal(w->p.requests, 0);
    sm_advance(&w->h, 10000);
    executor_kick(w->ex);
    until(w, world_metrics(w).calls == 1 && world_metrics(w).reporting == 0);
    assert_non_null(
        strstr(w->p.last, "POST /refuse?a=b&branch_id=00&gid=w&op=my+flow&trans_type=workflow HTTP/1.1\r\n"));
    assert_non_null(strstr(w->p.last, "\r\nAssent-Op: callback\r\n"));
    assert_non_null(strstr(w->p.last, "\r\n\r\n{\"n\":1}"));
    assert_true(world_stands(w, "w", "ACTIVE")); /* its answer decides nothing */
}

int main(void)
{
#define T(f) cmocka_unit_test_setup_teardown(f, world_setup, world_teardown)
    static const struct CMUnitTest tests[] = {
        T(answers_of_either_style),
        T(a_word_inside_of_data_is_dtms_alone),
        T(an_unfinished_answer_does_not_lengthen_the_wait),
        T(retry_after_is_honoured),
        T(the_error_explains_why_202_is_repeated),
        T(a_message_is_delivered_by_202_except_in_dtms_style),
        T(confirm_knows_success_and_error_alone),
        T(a_dtm_call_on_the_wire),
        T(a_redirect_of_dtm_loses_body_and_parameters),
        T(a_circle_ends_with_a_sentence),
        T(headers_of_the_branch_come_before_those_of_the_transaction),
        T(a_namespace_travels_beside_the_xid),
        T(json_rpc_codes_decide),
        T(a_call_that_cannot_be_made_fails_with_a_reason),
        T(a_head_without_end_is_cut_off),
        cmocka_unit_test_setup_teardown(a_refused_address_is_an_error_of_the_branch, world_setup,
                                        teardown_networks),
        cmocka_unit_test_setup_teardown(a_redirect_to_a_refused_address_is_not_followed, world_setup,
                                        teardown_networks),
        T(user_headers_do_not_follow_a_redirect_elsewhere),
        T(a_signature_fits_the_request),
        T(pieces_of_an_answer),
        T(the_time_limit_of_dtm_is_three_seconds),
        T(a_cancel_waits_for_the_call_of_its_try),
        T(a_confirm_waits_for_the_call_of_a_skipped_try),
        T(a_queued_action_does_not_hold_up_its_compensation),
        T(a_queued_call_outlives_a_pause),
        T(the_sender_of_a_message_is_asked),
        T(a_workflow_is_called_to_go_on),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
