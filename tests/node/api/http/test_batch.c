/* POST /batch: each member fares as it would alone. */
#include <jansson.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "common/codec/bytes.h"
#include "node/api/http/request_http.h"
#include "node/replica/context.h"
#include "nodes.h"

#define BATCH "/api/v1/batch"
#define TRACE "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
/* In these texts ' stands for ", and @ for the beginning of an xid that a step may begin. */
#define STEP_WITH(xid, branch, more)                                                                         \
    "{'path':'/transaction/step','body':{'xid':'@" xid "','branch':'" branch "','step':'s',"                 \
    "'cancelUrl':'http://127.0.0.1:1/','signingKey':'0123456789abcdef0123456789abcdef'}" more "}"
#define STEP(xid, branch)       STEP_WITH(xid, branch, "")
#define KEYED(xid, branch, key) STEP_WITH(xid, branch, ",'idempotencyKey':'" key "'")
#define ROLLBACK(xid)           "{'path':'/transaction/rollback','body':{'xid':'@" xid "'}}"
#define OF(members)             "{'requests':[" members "]}"

const struct nodes nodes = {.n = 3, .options = {"--hold-ms", "300", "--request-timeout-ms", "1000"}};

static char xid_prefix[40];

/* Valid until the next call. */
static const char *expand(const char *pattern)
{
    static char buffer[256 * 1024];
    struct text t = TEXT_IN(buffer);
    if (xid_prefix[0] == 0)
        (void)snprintf(xid_prefix, sizeof xid_prefix, "tx-%08x%022d", (unsigned)(node_now_us() / 1000000), 0);
    for (const char *c = pattern; *c != 0; c++)
        if (*c == '@')
            text_cstr(&t, xid_prefix);
        else
            text_char(&t, (char)(*c == '\'' ? '"' : *c));
    text_char(&t, 0);
    assert_false(t.overflow);
    return buffer;
}

static struct reply send_batch(int node, const char *headers, const char *pattern)
{
    return http_call(&h, node, "POST", BATCH, headers, expand(pattern));
}

/* `expected` has the status of each member, and the code of each error: "200 404:TXN_NOT_FOUND". */
static void expect_members(struct reply reply, const char *expected, const char *part)
{
    char buffer[4096];
    struct text found = TEXT_IN(buffer);
    json_t *document = json_loads(reply.body, JSON_REJECT_DUPLICATES, NULL);
    const json_t *responses = json_object_get(json_object_get(document, "data"), "responses");
    if (!json_is_array(responses))
        fail_msg("%s", reply.body);
    for (size_t i = 0; i < json_array_size(responses); i++) {
        const json_t *member = json_array_get(responses, i);
        const char *code = json_string_value(json_object_get(json_object_get(member, "error"), "code"));
        assert_int_equal(json_is_true(json_object_get(member, "success")), code == NULL);
        text_printf(&found, "%s%d%s%s", i > 0 ? " " : "",
                    (int)json_integer_value(json_object_get(member, "status")), code != NULL ? ":" : "",
                    code != NULL ? code : "");
    }
    text_char(&found, 0);
    json_decref(document);
    if (strcmp(buffer, expected) != 0)
        fail_msg("%s instead of %s: %.2000s", buffer, expected, reply.body);
    reply_expect(reply, 200, part);
}

static void expect_transaction(const char *xid, const char *headers, int status, const char *part)
{
    char path[128];
    (void)snprintf(path, sizeof path, "/api/v1/transaction/%s%s", xid_prefix, xid);
    reply_expect(http_call(&h, 0, "GET", path, headers, NULL), status, part);
}

static void members_run_in_their_order(void **)
{
    expect_members(send_batch(0, NULL, OF(STEP("01", "a") "," ROLLBACK("01") "," STEP("01", "b"))),
                   "200 200 409:TXN_DECIDED", "\"branch\":\"a\"");
    expect_members(send_batch(1, NULL, OF(STEP("02", "a") "," ROLLBACK("02") "," STEP("02", "b"))),
                   "200 200 409:TXN_DECIDED", "\"branch\":\"a\"");
    expect_members(send_batch(0, NULL, OF("")), "", NULL);
    reply_expect(http_call(&h, 1, "GET", "/metrics", NULL, NULL), 200,
                 "route=\"/api/v1/transaction/step\",code=\"409\"} 1\n");
}

static void a_batch_starts_and_advances_a_process(void **)
{
    static const char batch[] =
        OF("{'path':'/process/start','body':{'xid':'trip','name':'trip','url':'http://127.0.0.1:1/',"
           "'signingKey':'0123456789abcdef0123456789abcdef'}},"
           "{'path':'/process/advance','body':{'xid':'trip','position':1,'end':{'result':7}}},"
           "{'path':'/process/advance','body':{'xid':'trip','position':0,'end':{'result':7}}}");
    expect_members(send_batch(1, NULL, batch), "200 409:CONFLICT 200", "\"created\":true");
}

/* The leader has all commands before it has applied one, so they share an entry. */
static void members_do_not_wait_for_each_other(void **)
{
    struct client c;
    struct reply reply;
    const uint64_t before = fake_proposed(h.node[0].log);
    fake_hold(h.node[0].log);
    client_open(&c, &h, 1, false);
    client_ask(&c, "POST", BATCH, NULL, expand(OF(STEP("03", "a") "," STEP("03", "b") "," STEP("04", "a"))));
    harness_until(&h, fake_proposed(h.node[0].log) >= before + 3);
    fake_release(h.node[0].log, 0);
    client_wait(&c, &reply);
    expect_members(reply, "200 200 200", "\"branchCount\":2");
    client_close(&c);
}

static void an_invalid_member_fails_alone(void **)
{
    static const struct {
        const char *fields, *expected, *part;
    } rows[] = {
        {"'body':{'xid':'x','nope':1}", "400:INVALID 200", "there is no field 'nope'"},
        {"'body':{'xid':'x','xid':'y'}", "400:MALFORMED 200", "duplicate"},
        {"'body':{'xid':1 2}", "400:MALFORMED 200", "not JSON"},
        {"'body':[]", "400:MALFORMED 200", "must be a JSON object"},
        {"'tracestate':null", "400:INVALID 200", "xid"},
        {"'body':{'xid':'x'},'idempotencyKey':'a b'", "400:INVALID 200", "Idempotency-Key takes"},
        {"'body':{'xid':'x'},'idempotencyKey':'a\\u0000b'", "400:INVALID 200", "Idempotency-Key takes"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        char body[512];
        (void)snprintf(body, sizeof body, OF("{'path':'/transaction/conclude',%s}," KEYED("05", "a", "k5")),
                       rows[i].fields);
        expect_members(send_batch(0, NULL, body), rows[i].expected, rows[i].part);
    }
}

static void an_invalid_batch_runs_nothing(void **)
{
    static const struct {
        const char *body, *part;
    } rows[] = {
        {"", "'requests' is required"},
        {"[]", "must be a JSON object"},
        {"{'requests':[" STEP("06", "a"), "not JSON"},
        {"{'requests':{}}", "must be a list of objects"},
        {"{'requests':[" STEP("06", "a") "],'more':1}", "there is no field 'more'"},
        {OF(STEP("06", "a") ",7"), "'requests[1]' must be an object"},
        {OF(STEP("06", "a") ",{}"), "'requests[1].path' must be /transaction/step, "},
        {OF(STEP("06", "a") ",{'path':'/batch'}"), "'requests[1].path' must be"},
        {OF(STEP("06", "a") ",{'path':'/transaction/rollback?waitMs=1'}"), "'requests[1].path' must be"},
        {OF(STEP_WITH("06", "a", ",'headers':{}")), "there is no field 'headers'"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++)
        reply_expect(send_batch(0, NULL, rows[i].body), 400, rows[i].part);
    reply_expect(http_call(&h, 0, "POST", BATCH "?waitMs=1", NULL, expand(OF(STEP("06", "a")))), 400,
                 "waitMs");
    reply_expect(send_batch(0, "Assent-Cluster: 0123456789abcdef\r\n", OF(STEP("06", "a"))), 403, "FOREIGN");
    expect_transaction("06", NULL, 404, NULL);
}

/* Gives a batch of steps, whose first is so large that the worker decodes the batch. */
static char *build_large_batch(int count)
{
    struct text t;
    text_init(&t, ASSENT_BODY_BYTES_MAX);
    text_cstr(&t, "{'requests':[");
    for (int i = 0; i < count; i++)
        text_printf(&t,
                    "%s{'path':'/transaction/step','body':{'xid':'@07','branch':'b%d','step':'s',"
                    "'cancelUrl':'http://127.0.0.1:1/','signingKey':'%032d','payload':'%0*d'}}",
                    i > 0 ? "," : "", i, 0, i == 0 ? (int)REQUEST_LARGE_BYTES : 1, 0);
    text_cstr(&t, "]}");
    text_char(&t, 0);
    return t.base;
}

static void a_batch_has_up_to_64_members(void **)
{
    char *body = build_large_batch(65);
    reply_expect(send_batch(1, NULL, body), 400, "'requests' takes 64 objects at most");
    free(body);
    body = build_large_batch(64);
    struct reply reply = send_batch(1, NULL, body);
    free(body);
    assert_has(reply.body, "\"branch\":\"b0\",\"status\":\"ACTIVE\",\"branchCount\":1,");
    reply_expect(reply, 200, "\"branch\":\"b63\",\"status\":\"ACTIVE\",\"branchCount\":64,");
}

static void keys_and_traces_belong_to_members(void **)
{
    expect_members(
        send_batch(0, "Idempotency-Key: all\r\ntraceparent: " TRACE "\r\n",
                   OF(STEP("08", "a") "," STEP_WITH("09", "a", ",'traceparent':'" TRACE "'") "," KEYED(
                       "0a", "a", "k8") "," KEYED("0a", "b", "k8"))),
        "200 200 200 422:KEY_REUSED", NULL);
    expect_transaction("08", NULL, 200, "\"traceparent\":\"\"");
    expect_transaction("09", NULL, 200, "\"traceparent\":\"" TRACE "\"");
    /* The same request alone gets the stored response. */
    expect_members(send_batch(0, NULL, OF(ROLLBACK("0a"))), "200", NULL);
    reply_expect(http_call(&h, 1, "POST", "/api/v1/transaction/step", "Idempotency-Key: k8\r\n",
                           expand("{'xid':'@0a','branch':'a','step':'s','cancelUrl':'http://127.0.0.1:1/',"
                                  "'signingKey':'0123456789abcdef0123456789abcdef'}")),
                 200, "\"status\":\"ACTIVE\"");
}

static void a_long_trace_context_is_dropped(void **)
{
    static char body[200'000];
    /* clang-format off */
    (void)snprintf(body, sizeof body,
                   OF(STEP_WITH("14", "a", ",'traceparent':'" TRACE "','tracestate':'a=%040000d'") ","
                      STEP_WITH("15", "a", ",'traceparent':'%040000d'") ","
                      STEP_WITH("16", "a','traceparent':'" TRACE "','tracestate':'a=%0511d", "") ","
                      STEP_WITH("17", "a','traceparent':'%0129d", "") ","
                      KEYED("18", "a", "%0129d") "," STEP("19", "a")),
                   0, 0, 0, 0, 0);
    /* clang-format on */
    expect_members(send_batch(0, NULL, body), "200 200 200 200 400:INVALID 200", "Idempotency-Key takes");
    expect_transaction("14", NULL, 200, "\"traceparent\":\"" TRACE "\"");
    expect_transaction("15", NULL, 200, "\"traceparent\":\"\"");
    expect_transaction("16", NULL, 200, "\"traceparent\":\"" TRACE "\"");
    expect_transaction("17", NULL, 200, "\"traceparent\":\"\"");
}

static void other_headers_are_those_of_the_batch(void **)
{
    expect_members(
        send_batch(1, "X-Assent-Namespace: red\r\nAssent-Application: shop\r\n", OF(STEP("0b", "a"))), "200",
        NULL);
    expect_transaction("0b", "X-Assent-Namespace: red\r\n", 200, "\"owner\":\"shop\"");
    expect_transaction("0b", NULL, 404, NULL);
    expect_members(send_batch(1, "X-Assent-Forward: never\r\n", OF(STEP("0c", "a"))), "307:NOT_LEADER", NULL);
    struct reply reply = send_batch(0, "X-Assent-Integers: string\r\n", OF(STEP("0c", "a")));
    assert_true(json_valid(bytes_of(reply.body)));
    assert_has(reply.body, "{\"status\":\"200\",");
    reply_expect(reply, 200, "\"branchCount\":\"1\"");
}

static void a_quota_refuses_only_what_begins_a_transaction(void **)
{
    static const char header[] = "X-Assent-Namespace: small\r\n";
    reply_expect(http_call(&h, 0, "POST", "/api/v1/quota", header,
                           expand("{'openTransactions':1,'by':'ann','reason':'a test'}")),
                 200, NULL);
    expect_members(send_batch(1, header, OF(STEP("12", "a") "," STEP("13", "a") "," STEP("12", "b"))),
                   "200 429:QUOTA_EXCEEDED 200", NULL);
}

static void send_and_hold(struct client *c, const char *pattern, uint64_t members)
{
    const uint64_t before = fake_proposed(h.node[0].log);
    fake_hold(h.node[0].log);
    client_open(c, &h, 0, false);
    client_ask(c, "POST", BATCH, NULL, expand(pattern));
    harness_until(&h, fake_proposed(h.node[0].log) >= before + members);
}

static void each_member_says_whether_it_may_have_run(void **)
{
    struct client c;
    struct reply reply;
    send_and_hold(&c, OF(STEP("0d", "a") "," KEYED("0d", "b", "kd")), 2);
    fake_release(h.node[0].log, ASSENT_UNKNOWN_OUTCOME);
    client_wait(&c, &reply);
    expect_members(reply, "504:UNKNOWN_OUTCOME 200", NULL); /* a key lets the node repeat it */
    client_close(&c);

    fake_lose();
    expect_members(send_batch(1, NULL, OF(STEP("0e", "a") "," KEYED("0e", "b", "ke"))),
                   "503:NO_LEADER 503:NO_LEADER", NULL);
    fake_lead(h.node[0].log, 2, true);
}

static void members_outlive_their_time_and_their_client(void **)
{
    struct client c;
    struct reply reply;
    send_and_hold(&c, OF(STEP("0f", "a") "," STEP("0f", "b")), 2);
    client_wait(&c, &reply);
    expect_members(reply, "504:UNKNOWN_OUTCOME 504:UNKNOWN_OUTCOME", NULL);
    client_close(&c);
    harness_settle(&h);
    fake_release(h.node[0].log, 0);
    expect_transaction("0f", NULL, 200, "\"branchCount\":2");

    send_and_hold(&c, OF(STEP("10", "a") "," STEP("10", "b")), 2);
    client_close(&c);
    harness_settle(&h);
    fake_release(h.node[0].log, 0);
    expect_transaction("10", NULL, 200, "\"branchCount\":2");
}

/* A thread of the pool decodes the second batch of a connection. */
static void each_member_counts_for_the_rate_limit(void **)
{
    struct client c;
    struct reply reply;
    harness_start(&h, 1,
                  (const char *const[]){"--http-threads", "1", "--client-requests-per-s", "4",
                                        "--client-exempt", "192.0.2.1", NULL});
    client_open(&c, &h, 0, false);
    client_ask(&c, "POST", BATCH, NULL, expand(OF(STEP("11", "a") "," STEP("11", "b"))));
    client_wait(&c, &reply);
    expect_members(reply, "200 200", NULL);
    client_ask(&c, "POST", BATCH, NULL, expand(OF(STEP("11", "c") "," STEP("11", "d") "," STEP("11", "e"))));
    client_wait(&c, &reply);
    expect_members(reply, "200 200 429:BUSY", "client-requests-per-s");
    client_ask(&c, "POST", BATCH, NULL, expand(OF(STEP("11", "e"))));
    client_wait(&c, &reply);
    reply_expect(reply, 429, "client-requests-per-s");
    client_close(&c);
    harness_stop(&h);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(members_run_in_their_order),
        cmocka_unit_test(a_batch_starts_and_advances_a_process),
        cmocka_unit_test(members_do_not_wait_for_each_other),
        cmocka_unit_test(an_invalid_member_fails_alone),
        cmocka_unit_test(an_invalid_batch_runs_nothing),
        cmocka_unit_test(a_batch_has_up_to_64_members),
        cmocka_unit_test(keys_and_traces_belong_to_members),
        cmocka_unit_test(a_long_trace_context_is_dropped),
        cmocka_unit_test(other_headers_are_those_of_the_batch),
        cmocka_unit_test(a_quota_refuses_only_what_begins_a_transaction),
        cmocka_unit_test(each_member_says_whether_it_may_have_run),
        cmocka_unit_test(members_outlive_their_time_and_their_client),
    };
    const struct CMUnitTest alone[] = {cmocka_unit_test(each_member_counts_for_the_rate_limit)};
    const int failed = cmocka_run_group_tests(tests, nodes_start, nodes_stop);
    return failed + cmocka_run_group_tests(alone, NULL, NULL);
}
