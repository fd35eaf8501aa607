/* How transactions ended: told apart, and counted by the leader alone. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "node/telemetry/outcomes.h"
#include "nodes.h"
#include "participant.h"

static struct participant branch;

const struct nodes nodes = {.n = 2, .options = {"--drain-ms", "0"}, .participants = {&branch}};

static void post(const char *path, const char *body)
{
    reply_expect(http_call(&h, 0, "POST", path, NULL, body), 200, NULL);
}

static void counted(enum outcome outcome, uint64_t n)
{
    harness_until(&h, h.node[0].outcomes->count[outcome] >= n);
    assert_int_equal(h.node[0].outcomes->count[outcome], n);
    assert_int_equal(h.node[1].outcomes->count[outcome], 0); /* it does not lead */
}

static void each_end_is_counted_once(void **state)
{
    (void)state;
    char body[512];
    post("/api/v1/transaction/begin", "{\"xid\":\"c\"}");
    post("/api/v1/transaction/commit", "{\"xid\":\"c\"}");
    post("/api/v1/transaction/commit", "{\"xid\":\"c\"}");
    counted(OUTCOME_COMMITTED, 1);
    post("/api/v1/transaction/begin", "{\"xid\":\"r\"}");
    post("/api/v1/transaction/rollback", "{\"xid\":\"r\",\"reason\":\"timeout of the customer\"}");
    counted(OUTCOME_ROLLED_BACK, 1);
    snprintf(body, sizeof body, "{\"xid\":\"s\",\"steps\":[{\"actionUrl\":\"http://127.0.0.1:%u/refuse\"}]}",
             branch.port);
    post("/api/v1/transaction/saga", body);
    counted(OUTCOME_ROLLED_BACK, 2);
    post("/api/v1/transaction/begin", "{\"xid\":\"t\",\"timeoutMs\":1}");
    counted(OUTCOME_GAVE_UP, 1);
    post("/api/v1/transaction/begin", "{\"xid\":\"f\"}");
    post("/api/v1/transaction/f/force", "{\"by\":\"me\",\"reason\":\"lost\"}");
    counted(OUTCOME_STOPPED, 1);
    assert_int_equal(h.node[0].outcomes->count[OUTCOME_COMMITTED], 1);
    struct reply r = http_call(&h, 0, "GET", "/metrics", NULL, NULL);
    assert_has(r.body, "assent_transactions_ended_total{outcome=\"rolled_back\"} 2\n");
    reply_free(&r);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(each_end_is_counted_once)};
    return cmocka_run_group_tests(tests, nodes_start, nodes_stop);
}
