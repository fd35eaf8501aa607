/* Claims about what a client of Seata is told when it ends a transaction with branches.  Each status is the
 * one that Seata's own server was recorded with (tests/golden/seata/). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "common/codec/bytes.h"
#include "nodes.h"
#include "peer.h"

const struct nodes nodes = {
    .n = 2, .options = {"--seata", "127.0.0.1:0", "--drain-ms", "200", "--request-timeout-ms", "5000"}};

static struct peer tm, rm; /* at different nodes, of which the first leads */

static int start(void **state)
{
    nodes_start(state);
    peer_open(&tm, &h, 0, "shop", NULL);
    peer_open(&rm, &h, 1, "stock", "jdbc:a,reserve");
    return 0;
}

static int stop(void **state)
{
    peer_close(&tm);
    peer_close(&rm);
    return nodes_stop(state);
}

/* A branch of `type`; its id, 0 when it is refused. */
static int64_t enter(struct peer *p, const char *xid, int64_t type, const char *locks)
{
    return peer_ask(p, &(struct seata_message){.type = SEATA_BRANCH_REGISTER,
                                               .xid = bytes_of(xid),
                                               .branch_type = type,
                                               .resource = bytes_of(type == SEATA_TCC ? "reserve" : "jdbc:a"),
                                               .lock_key = bytes_of(locks),
                                               .application_data = bytes_of("{\"n\":1}")})
        ->branch_id;
}

/* Wait until the resource manager is asked to end a branch, and answer. */
static void answer(struct peer *p, uint32_t type, int64_t branch, int64_t status)
{
    assert_true(peer_next(p));
    assert_int_equal(p->m.type, type);
    assert_int_equal(p->m.branch_id, branch);
    assert_true(bytes_equal(p->m.application_data, bytes_of("{\"n\":1}")));
    const struct seata_message m = {
        .type = type + 1, .result = SEATA_SUCCESS, .branch_id = branch, .branch_status = status};
    p->id = p->frame.id - 1;
    peer_send(p, SEATA_RESPONSE, &m);
}

static void decide(uint32_t type, const char *xid)
{
    peer_send(&tm, SEATA_REQUEST, &(struct seata_message){.type = type, .xid = bytes_of(xid)});
}

static int64_t told(void)
{
    assert_true(peer_next(&tm));
    assert_int_equal(tm.m.result, SEATA_SUCCESS);
    return tm.m.status;
}

static void becomes(const char *xid, int64_t status)
{
    harness_until(&h, peer_status(&tm, SEATA_STATUS, xid) == status);
}

static void at_is_committed_before_its_branches_are_called(void **state)
{
    (void)state;
    char xid[128], other[128];
    peer_begin(&tm, 60000, xid);
    peer_begin(&tm, 60000, other);
    const int64_t branch = enter(&rm, xid, SEATA_AT, "t:1");
    assert_true(branch > 0);
    assert_int_equal(enter(&rm, other, SEATA_AT, "t:1"), 0);
    assert_int_equal(peer_status(&tm, SEATA_COMMIT, xid), SEATA_GLOBAL_COMMITTED);
    answer(&rm, SEATA_BRANCH_COMMIT, branch, SEATA_BRANCH_COMMITTED);
    becomes(xid, SEATA_GLOBAL_COMMITTED);
    assert_true(enter(&rm, other, SEATA_AT, "t:1") > 0); /* the row is free */
    decide(SEATA_ROLLBACK, other);
    assert_true(peer_next(&rm));
    rm.id = rm.frame.id - 1;
    peer_send(&rm, SEATA_RESPONSE,
              &(struct seata_message){.type = SEATA_BRANCH_ROLLBACK + 1,
                                      .result = SEATA_SUCCESS,
                                      .branch_status = SEATA_BRANCH_ROLLBACKED});
    assert_int_equal(told(), SEATA_GLOBAL_ROLLBACKED);
}

static void tcc_is_committed_when_its_branches_are(void **state)
{
    (void)state;
    char xid[128];
    peer_begin(&tm, 60000, xid);
    const int64_t branch = enter(&rm, xid, SEATA_TCC, "");
    decide(SEATA_COMMIT, xid);
    answer(&rm, SEATA_BRANCH_COMMIT, branch, SEATA_BRANCH_COMMITTED);
    assert_int_equal(told(), SEATA_GLOBAL_COMMITTED);
    /* a confirm that refuses once */
    peer_begin(&tm, 60000, xid);
    const int64_t second = enter(&rm, xid, SEATA_TCC, "");
    decide(SEATA_COMMIT, xid);
    answer(&rm, SEATA_BRANCH_COMMIT, second, SEATA_BRANCH_COMMIT_RETRY);
    assert_int_equal(told(), SEATA_GLOBAL_COMMIT_RETRYING);
    answer(&rm, SEATA_BRANCH_COMMIT, second, SEATA_BRANCH_COMMITTED);
    becomes(xid, SEATA_GLOBAL_COMMITTED);
}

static void rollback_goes_backwards(void **state)
{
    (void)state;
    char xid[128];
    peer_begin(&tm, 60000, xid);
    const int64_t first = enter(&rm, xid, SEATA_AT, "t:2"), second = enter(&rm, xid, SEATA_AT, "t:2");
    assert_true(first > 0 && second > 0 && first != second); /* its own row */
    decide(SEATA_ROLLBACK, xid);
    answer(&rm, SEATA_BRANCH_ROLLBACK, second, SEATA_BRANCH_ROLLBACK_RETRY);
    assert_int_equal(told(), SEATA_GLOBAL_ROLLBACK_RETRYING);
    assert_int_equal(peer_status(&tm, SEATA_COMMIT, xid), SEATA_GLOBAL_FINISHED); /* which clients reject */
    answer(&rm, SEATA_BRANCH_ROLLBACK, second, SEATA_BRANCH_ROLLBACKED);
    answer(&rm, SEATA_BRANCH_ROLLBACK, first, SEATA_BRANCH_ROLLBACKED);
    becomes(xid, SEATA_GLOBAL_ROLLBACKED);
}

static void an_at_branch_whose_commit_has_failed_is_rolled_back(void **state)
{
    (void)state;
    char xid[128];
    peer_begin(&tm, 60000, xid);
    const int64_t branch = enter(&rm, xid, SEATA_AT, "t:lost");
    const struct seata_message report = {.type = SEATA_BRANCH_REPORT,
                                         .xid = bytes_of(xid),
                                         .branch_id = branch,
                                         .branch_type = SEATA_AT,
                                         .branch_status = SEATA_BRANCH_ONE_FAILED};
    assert_int_equal(peer_ask(&rm, &report)->result, SEATA_SUCCESS);
    decide(SEATA_ROLLBACK, xid);
    answer(&rm, SEATA_BRANCH_ROLLBACK, branch, SEATA_BRANCH_ROLLBACKED);
    assert_int_equal(told(), SEATA_GLOBAL_ROLLBACKED);
    assert_int_equal(peer_status(&tm, SEATA_COMMIT, xid), SEATA_GLOBAL_FINISHED);
}

static void a_branch_that_cannot_be_rolled_back_keeps_its_rows(void **state)
{
    (void)state;
    char xid[128], other[128];
    peer_begin(&tm, 60000, xid);
    const int64_t branch = enter(&rm, xid, SEATA_AT, "t:3");
    decide(SEATA_ROLLBACK, xid);
    answer(&rm, SEATA_BRANCH_ROLLBACK, branch, SEATA_BRANCH_ROLLBACK_FAILED);
    assert_int_equal(told(), SEATA_GLOBAL_ROLLBACK_FAILED);
    peer_begin(&tm, 60000, other);
    assert_int_equal(enter(&rm, other, SEATA_AT, "t:3"), 0);
    assert_int_equal(peer_status(&tm, SEATA_ROLLBACK, other), SEATA_GLOBAL_ROLLBACKED);
}

static void past_its_time_its_branches_are_rolled_back(void **state)
{
    (void)state;
    char xid[128];
    peer_begin(&tm, 200, xid);
    const int64_t branch = enter(&rm, xid, SEATA_AT, "t:4");
    assert_true(branch > 0);
    assert_true(peer_next(&rm)); /* nobody has asked for it */
    assert_int_equal(rm.m.type, SEATA_BRANCH_ROLLBACK);
    assert_int_equal(peer_status(&tm, SEATA_COMMIT, xid), SEATA_GLOBAL_TIMEOUT_ROLLBACKING);
    rm.id = rm.frame.id - 1;
    peer_send(&rm, SEATA_RESPONSE,
              &(struct seata_message){.type = SEATA_BRANCH_ROLLBACK + 1,
                                      .result = SEATA_SUCCESS,
                                      .branch_id = branch,
                                      .branch_status = SEATA_BRANCH_ROLLBACKED});
    becomes(xid, SEATA_GLOBAL_TIMEOUT_ROLLBACKED);
}

static void a_saga_that_its_engine_has_ended_is_not_called(void **state)
{
    (void)state;
    static const int64_t ends[] = {SEATA_GLOBAL_COMMITTED, SEATA_GLOBAL_ROLLBACKED};
    for (size_t i = 0; i < 2; i++) {
        char xid[128];
        peer_begin(&tm, 60000, xid);
        assert_true(enter(&rm, xid, SEATA_SAGA, "") > 0);
        const struct seata_message report = {.type = SEATA_REPORT, .xid = bytes_of(xid), .status = ends[i]};
        assert_int_equal(peer_ask(&tm, &report)->status, ends[i]);
        assert_int_equal(peer_status(&tm, SEATA_STATUS, xid), ends[i]);
    }
}

/* The resource manager is asked to end the saga `xid`, in whose state the engine finds `state`;
 * it answers. */
static void answer_saga(const char *xid, uint32_t type, const char *state, int64_t status)
{
    assert_true(peer_next(&rm));
    assert_int_equal(rm.m.type, type);
    assert_true(bytes_equal(rm.m.xid, bytes_of(xid)));
    assert_int_equal(rm.m.branch_id, -1);
    assert_true(bytes_equal(rm.m.application_data, bytes_of(state)));
    rm.id = rm.frame.id - 1;
    peer_send(&rm, SEATA_RESPONSE,
              &(struct seata_message){
                  .type = type + 1, .result = SEATA_SUCCESS, .branch_id = -1, .branch_status = status});
}

/* RecoverStrategy Forward: Seata's own server follows the engine too. */
static void a_saga_may_go_on_after_its_time(void **state)
{
    (void)state;
    char xid[128];
    peer_begin(&tm, 200, xid);
    assert_true(enter(&rm, xid, SEATA_SAGA, "") > 0);
    answer_saga(xid, SEATA_BRANCH_ROLLBACK, "TimeoutRollbacking", SEATA_BRANCH_COMMIT_RETRY);
    answer_saga(xid, SEATA_BRANCH_COMMIT, "Committing", SEATA_BRANCH_COMMIT_RETRY);
    answer_saga(xid, SEATA_BRANCH_COMMIT, "Committing", SEATA_BRANCH_COMMITTED);
    becomes(xid, SEATA_GLOBAL_COMMITTED);
    /* what it reports counts, whatever was decided meanwhile */
    peer_begin(&tm, 200, xid);
    assert_true(enter(&rm, xid, SEATA_SAGA, "") > 0);
    answer_saga(xid, SEATA_BRANCH_ROLLBACK, "TimeoutRollbacking", SEATA_BRANCH_ROLLBACK_RETRY);
    const struct seata_message report = {
        .type = SEATA_REPORT, .xid = bytes_of(xid), .status = SEATA_GLOBAL_COMMITTED};
    assert_int_equal(peer_ask(&tm, &report)->status, SEATA_GLOBAL_COMMITTED);
    assert_int_equal(peer_status(&tm, SEATA_STATUS, xid), SEATA_GLOBAL_COMMITTED);
}

/* Its engine registers no branches, as it is set by default. */
static void a_saga_without_branches_is_its_engines(void **state)
{
    (void)state;
    struct seata_message begin = {
        .type = SEATA_BEGIN, .timeout_ms = 60000, .name = bytes_of("$Saga_reduceInventoryAndBalance")};
    struct peer engine;
    char xid[128];
    peer_open(&engine, &h, 1, "shop", "shop#default_tx_group");
    for (int late = 0; late < 2; late++) {
        begin.timeout_ms = late ? 100 : 60000;
        const struct seata_message *m = peer_ask(&tm, &begin);
        snprintf(xid, sizeof xid, "%.*s", (int)m->xid.size, (const char *)m->xid.base);
        const struct seata_message report = {
            .type = SEATA_REPORT, .xid = bytes_of(xid), .status = SEATA_GLOBAL_COMMIT_RETRYING};
        if (!late) /* a step failed, and it wants to be asked again */
            assert_int_equal(peer_ask(&tm, &report)->status, SEATA_GLOBAL_COMMIT_RETRYING);
        assert_true(peer_next(&engine));
        assert_int_equal(engine.m.type, late ? SEATA_BRANCH_ROLLBACK : SEATA_BRANCH_COMMIT);
        assert_int_equal(engine.m.branch_type, SEATA_SAGA);
        assert_true(bytes_equal(engine.m.resource, bytes_of("shop#default_tx_group")));
        const struct seata_message done = {.type = engine.m.type + 1,
                                           .result = SEATA_SUCCESS,
                                           .branch_id = -1,
                                           .branch_status =
                                               late ? SEATA_BRANCH_ROLLBACKED : SEATA_BRANCH_COMMITTED};
        engine.id = engine.frame.id - 1;
        peer_send(&engine, SEATA_RESPONSE, &done);
        becomes(xid, late ? SEATA_GLOBAL_TIMEOUT_ROLLBACKED : SEATA_GLOBAL_COMMITTED);
    }
    peer_close(&engine);
}

static void another_instance_takes_over(void **state)
{
    (void)state;
    char xid[128];
    struct peer gone, heir;
    peer_open(&gone, &h, 0, "till", "reserve");
    peer_begin(&tm, 60000, xid);
    const int64_t branch = enter(&gone, xid, SEATA_TCC, "");
    peer_close(&gone);
    harness_settle(&h);
    peer_open(&heir, &h, 1, "till", "reserve"); /* at another node */
    decide(SEATA_COMMIT, xid);
    answer(&heir, SEATA_BRANCH_COMMIT, branch, SEATA_BRANCH_COMMITTED);
    assert_int_equal(told(), SEATA_GLOBAL_COMMITTED);
    peer_close(&heir);
}

/* As seata-go does, which sends over any of its connections. */
static void an_answer_may_come_in_at_another_node(void **state)
{
    (void)state;
    char xid[128];
    peer_begin(&tm, 60000, xid);
    const int64_t branch = enter(&rm, xid, SEATA_TCC, "");
    decide(SEATA_COMMIT, xid);
    assert_true(peer_next(&rm));
    assert_int_equal(rm.m.type, SEATA_BRANCH_COMMIT);
    const int32_t id = tm.id;
    tm.id = rm.frame.id - 1;
    peer_send(&tm, SEATA_RESPONSE,
              &(struct seata_message){.type = SEATA_BRANCH_COMMIT + 1,
                                      .result = SEATA_SUCCESS,
                                      .branch_id = branch,
                                      .branch_status = SEATA_BRANCH_COMMITTED});
    tm.id = id;
    assert_int_equal(told(), SEATA_GLOBAL_COMMITTED);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(at_is_committed_before_its_branches_are_called),
        cmocka_unit_test(tcc_is_committed_when_its_branches_are),
        cmocka_unit_test(rollback_goes_backwards),
        cmocka_unit_test(an_at_branch_whose_commit_has_failed_is_rolled_back),
        cmocka_unit_test(a_branch_that_cannot_be_rolled_back_keeps_its_rows),
        cmocka_unit_test(past_its_time_its_branches_are_rolled_back),
        cmocka_unit_test(a_saga_that_its_engine_has_ended_is_not_called),
        cmocka_unit_test(a_saga_may_go_on_after_its_time),
        cmocka_unit_test(a_saga_without_branches_is_its_engines),
        cmocka_unit_test(another_instance_takes_over),
        cmocka_unit_test(an_answer_may_come_in_at_another_node),
    };
    return cmocka_run_group_tests(tests, start, stop);
}
