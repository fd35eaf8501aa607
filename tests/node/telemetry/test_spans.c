/* Spans: what a tracing system is told, and what participants are told of them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "node/executor/span_ids.h"
#include "node/node_app.h"
#include "node/telemetry/spans.h"
#include "nodes.h"
#include "participant.h"

#define TRACE "4bf92f3577b34da6a3ce929d0e0e4736"
#define GIVEN "00-" TRACE "-00f067aa0ba902b7-01"

static struct participant collector, branch;

/* Nobody is called there: spans_to() comes first. */
const struct nodes nodes = {.n = 1,
                            .options = {"--spans-url", "http://127.0.0.1:1/v1/traces", "--drain-ms", "0"},
                            .participants = {&collector, &branch}};

/* To the collector's path, as a participant of tests understands it. */
static void spans_to(const char *path)
{
    char url[64];
    struct spans *sp = h.node[0].spans;
    snprintf(url, sizeof url, "http://127.0.0.1:%u%s", collector.port, path);
    spans_close(sp);
    harness_settle(&h); /* until its handles are gone */
    free(h.config[0].spans_url);
    h.config[0].spans_url = strdup(url);
    const struct caller_config caller = node_app_caller(&h.node[0]);
    assert_int_equal(spans_open(sp, &h.node[0], &caller), ASSENT_OK);
}

static int start(void **state)
{
    nodes_start(state);
    spans_to("/ok");
    return 0;
}

/* A saga of one step at the branch's path. */
static void saga(const char *xid, const char *path, const char *traceparent)
{
    char body[512];
    snprintf(body, sizeof body,
             "{\"xid\":\"%s\",\"businessType\":\"pay\",\"retryBaseMs\":1,\"traceparent\":\"%s\",\"steps\":[{"
             "\"branch\":"
             "\"b\",\"actionUrl\":\"http://me:secret@127.0.0.1:%u%s?key=1\"}]}",
             xid, traceparent, branch.port, path);
    reply_expect(http_call(&h, 0, "POST", "/api/v1/transaction/saga", NULL, body), 200, NULL);
}

static void until(const uint64_t *count, uint64_t n)
{
    harness_until(&h, *count >= n);
    assert_int_equal(*count, n);
}

/* The 16 digits behind `name`, within `from`. */
static void id_after(const char *from, const char *name, char out[17])
{
    const char *at = strstr(from, name);
    assert_non_null(at);
    memcpy(out, at + strlen(name), 16);
    out[16] = 0;
}

static void a_call_is_a_child_of_its_transaction(void **state)
{
    (void)state;
    char call[17], transaction[17], told[17];
    saga("x", "/ok", GIVEN);
    until(&h.node[0].spans->sent, 2);
    assert_has(collector.last, "POST /ok");
    assert_has(collector.last, "\"key\":\"service.name\",\"value\":{\"stringValue\":\"assent\"}");
    const char *first = strstr(collector.last, "{\"traceId\":\"" TRACE "\"");
    assert_non_null(first);
    const char *second = strstr(first + 1, "{\"traceId\":\"" TRACE "\"");
    assert_non_null(second);
    id_after(first, "\"spanId\":\"", call);
    id_after(second, "\"spanId\":\"", transaction);
    assert_has(second, "\"parentSpanId\":\"00f067aa0ba902b7\",\"name\":\"pay\",\"kind\":1");
    assert_has(second, "\"key\":\"assent.status\",\"value\":{\"stringValue\":\"COMMITTED\"}");
    assert_has(second, "\"status\":{\"code\":0}");
    id_after(first, "\"parentSpanId\":\"", told);
    assert_string_equal(told, transaction);
    assert_has(first, "\"name\":\"action\",\"kind\":3");
    assert_has(first, "/ok\"}");                   /* the URL without its query, */
    assert_null(strstr(collector.last, "secret")); /* and without who asks */
    /* the participant's own spans go below the call */
    id_after(branch.last, "traceparent: 00-" TRACE "-", told);
    assert_string_equal(told, call);
}

static void a_failure_says_why(void **state)
{
    (void)state;
    saga("x", "/refuse", GIVEN);
    until(&h.node[0].spans->sent, 2);
    assert_has(collector.last, "\"status\":{\"code\":2,\"message\":\"");
    assert_has(collector.last, "no stock");
    assert_has(collector.last, "\"stringValue\":\"ROLLED_BACK\"");
}

static void what_nobody_wants_to_see_is_not_told(void **state)
{
    (void)state;
    saga("x", "/ok", "00-" TRACE "-00f067aa0ba902b7-00");
    saga("y", "/ok", "");
    until(&h.node[0].spans->sent, 2);
    assert_null(strstr(collector.last, TRACE));
    assert_has(collector.last, "\"stringValue\":\"y\"");
    assert_null(strstr(collector.last, "parentSpanId\":\"0000000000000000"));
}

static void a_busy_collector_is_asked_again_and_a_refusal_is_final(void **state)
{
    (void)state;
    struct spans *sp = h.node[0].spans;
    spans_to("/flip"); /* 503 and 200 in turn */
    saga("x", "/ok", GIVEN);
    until(&sp->sent, 2);
    assert_int_equal(collector.requests, 2);
    assert_int_equal(sp->failed, 0);
    spans_to("/status/400");
    saga("y", "/ok", GIVEN);
    until(&sp->failed, 2);
    assert_int_equal(collector.requests, 3);
}

static void a_collector_that_is_away_holds_up_nobody(void **state)
{
    (void)state;
    struct spans *sp = h.node[0].spans;
    spans_to("/hold");
    struct assent_bytes branch_name = {(const uint8_t *)"b", 1};
    struct span_ids ids = {.sampled = true};
    struct executor_called call = {
        .xid = branch_name, .branch = branch_name, .op = "confirm", .error = "", .ids = &ids};
    for (int i = 0; i < 100000 && sp->dropped == 0; i++)
        spans_called(sp, &call);
    assert_int_equal(sp->dropped, 1);
    assert_false(sp->waiting.overflow);
    saga("x", "/ok", GIVEN);
    harness_until(&h, branch.requests > 0);
    assert_int_equal(branch.requests, 1);
}

static void ids_stay_the_same(void **state)
{
    (void)state;
    struct assent_bytes xid = {(const uint8_t *)"order-1", 7}, none = {NULL, 0},
                        b = {(const uint8_t *)"b", 1};
    struct span_ids one, two, call;
    char text[SPAN_PARENT_BYTES + 1];
    uint32_t seen = 0;
    span_of_transaction(xid, none, 100, &one);
    span_of_transaction(xid, none, 0, &two);
    assert_true(one.sampled && !two.sampled);
    assert_memory_equal(one.trace, two.trace, sizeof one.trace);
    assert_memory_equal(one.span, two.span, sizeof one.span);
    span_of_call(&one, b, "confirm", 7, &call);
    assert_memory_equal(call.parent, one.span, sizeof one.span);
    assert_memory_not_equal(call.span, one.span, sizeof one.span);
    span_traceparent(&call, text);
    assert_int_equal(strlen(text), SPAN_PARENT_BYTES);
    assert_memory_equal(text + 52, "-01", 4);
    for (uint32_t i = 0; i < 10000; i++) {
        struct assent_bytes each = {(const uint8_t *)&i, sizeof i};
        span_of_transaction(each, none, 20, &one);
        seen += one.sampled;
    }
    assert_in_range(seen, 1800, 2200);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_call_is_a_child_of_its_transaction, start, nodes_stop),
        cmocka_unit_test_setup_teardown(a_failure_says_why, start, nodes_stop),
        cmocka_unit_test_setup_teardown(what_nobody_wants_to_see_is_not_told, start, nodes_stop),
        cmocka_unit_test_setup_teardown(a_busy_collector_is_asked_again_and_a_refusal_is_final, start,
                                        nodes_stop),
        cmocka_unit_test_setup_teardown(a_collector_that_is_away_holds_up_nobody, start, nodes_stop),
        cmocka_unit_test(ids_stay_the_same),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
