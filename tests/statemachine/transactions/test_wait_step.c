/* What a rollback does with the success of a step that only waits. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "common/codec/bytes.h"
#include "txn_case.h"

#define PLAIN               "{'actionUrl':'http://p/a','compensateUrl':'http://p/c'}"
#define PAID                "{'acknowledgeMs':5000,'compensateUrl':'http://p/refund'}"
#define WAIT                "{'acknowledgeMs':5000}"
#define SAGA(more, steps)   "{'xid':'t','onFailure':'compensate'" more ",'steps':[" steps "]}"
#define ACT(act)            "{'xid':'t','by':'ann','reason':'r','act':" act "}"
#define expect(h, path, is) assert_string_equal(read_text(h, path), is)

static int set_up_at(void **state, int level)
{
    char args[96];
    const int rv = sm_harness_setup(state);
    (void)snprintf(args, sizeof args, "{'level':%d,'draw':258,'cluster':5,'incarnation':1,'wallUs':1}",
                   level);
    ok(*state, COMMAND_FEATURE_LEVEL, args);
    return rv;
}

static int set_up(void **state)
{
    return set_up_at(state, 30);
}

static const char *read_text(struct sm_harness *h, const char *path)
{
    assert_int_equal(sm_ask(h, QUERY_TXN, "{'xid':'t'}"), ASSENT_OK);
    return sm_text(h, path);
}

static void advance(struct sm_harness *h, int64_t ms)
{
    sm_advance(h, ms);
    ok(h, COMMAND_TICK, "{}");
}

static int pay(struct sm_harness *h, const char *branch)
{
    char args[96];
    (void)snprintf(args, sizeof args, "{'xid':'t','branch':'%s','outcome':'success','result':7}", branch);
    return sm_run(h, COMMAND_BRANCH_ACKNOWLEDGE, args);
}

static void cancel(struct sm_harness *h)
{
    ok(h, COMMAND_TXN_ROLLBACK, "{'xid':'t'}");
}

/* Let the compensations succeed, repeating the payment of `paid` before each, and count its refunds. */
static int count_refunds(struct sm_harness *h, const char *paid)
{
    int refunds = 0;
    for (int calls = 0; *due(h) != 0; calls++) {
        struct sm_work_cursor cursor = {0};
        struct sm_work work;
        char branch[8];
        assert_true(calls < 10);
        if (paid != NULL)
            assert_int_equal(pay(h, paid), ASSENT_OK);
        sm_work_begin(h->sm, &cursor);
        assert_true(sm_work_next(h->sm, &cursor, INT64_MAX - 1, &work));
        sm_work_load(h->sm, &cursor, &work);
        (void)snprintf(branch, sizeof branch, "%.*s", (int)work.branch.size, (const char *)work.branch.base);
        assert_int_equal(work.only_waited, bytes_equal(work.url, bytes_of("http://p/refund")));
        if (work.only_waited) {
            assert_true(work.action_succeeded && bytes_equal(work.result->value, bytes_of("7")));
            refunds++;
        }
        sm_work_end(h->sm, &cursor);
        assert_int_equal(report_attempt(h, branch, SM_OP_COMPENSATE, work.attempt, SM_OUTCOME_SUCCESS),
                         ASSENT_OK);
    }
    expect(h, "status", "ROLLED_BACK");
    return refunds;
}

enum way { BY_REFUSAL, BY_TIMEOUT, BY_CLIENT, BY_OPERATOR, WAY_NR };
enum time { EARLY, IN_TIME, IN_THE_ROLLBACK, WHILE_SUSPENDED, AFTER_THE_END, NEVER, TIME_NR };

static void roll_back(struct sm_harness *h, enum way way, const char *running)
{
    if (way == BY_REFUSAL)
        report(h, running, ACTION, FAILURE);
    else if (way == BY_TIMEOUT)
        advance(h, 4000);
    else if (way == BY_CLIENT)
        cancel(h);
    else
        ok(h, COMMAND_TXN_ACT, ACT("'back'"));
}

/* Step 02 waits.  The saga fails in step 03 if it is paid in time, and otherwise in step 01. */
static void run_order(struct sm_harness *h, const char *saga, enum way way, enum time time)
{
    const bool compensates = strstr(saga, "refund") != NULL;
    ok(h, COMMAND_SAGA_SUBMIT, saga);
    if (time == IN_TIME)
        report(h, "01", ACTION, SUCCESS);
    if (time <= IN_TIME)
        assert_int_equal(pay(h, "02"), ASSENT_OK);
    roll_back(h, way, time == IN_TIME ? "03" : "01");
    if (time == WHILE_SUSPENDED)
        ok(h, COMMAND_TXN_ACT, ACT("'pause'"));
    if (time >= AFTER_THE_END)
        assert_int_equal(count_refunds(h, NULL), 0);
    if (time > IN_TIME && time != NEVER)
        assert_int_equal(pay(h, "02"), compensates ? ASSENT_OK : ASSENT_TXN_DECIDED);
    if (time == WHILE_SUSPENDED) {
        assert_string_equal(due(h), "");
        ok(h, COMMAND_TXN_ACT, ACT("'resume'"));
    }
    sm_reincarnate(h);
    const bool refunds = compensates && time != NEVER;
    assert_int_equal(count_refunds(h, refunds ? "02" : NULL), refunds);
    expect(h, "outcome", compensates || time == NEVER ? "" : "HEURISTIC");
    if (refunds)
        assert_int_equal(pay(h, "02"), ASSENT_OK);
    assert_string_equal(due(h), "");
}

static void every_success_is_compensated_once_or_flagged(void **state)
{
#define AFTER(n, fields) "{'after':[" #n "]," fields "}"
#define CONCURRENT(fields)                                                                                   \
    SAGA(",'timeoutMs':4000,'concurrent':true",                                                              \
         PLAIN "," AFTER(0, fields) "," AFTER(1, "'actionUrl':'http://p/a','compensateUrl':'http://p/c'"))
    static const char *const sagas[] = {SAGA(",'timeoutMs':4000", PLAIN "," PAID "," PLAIN),
                                        SAGA(",'timeoutMs':4000", PLAIN "," WAIT "," PLAIN),
                                        CONCURRENT("'acknowledgeMs':5000,'compensateUrl':'http://p/refund'"),
                                        CONCURRENT("'acknowledgeMs':5000")};
    for (size_t i = 0; i < sizeof sagas / sizeof sagas[0]; i++)
        for (enum way way = 0; way < WAY_NR; way++)
            for (enum time time = 0; time < TIME_NR; time++) {
                set_up(state);
                run_order(*state, sagas[i], way, time);
                sm_harness_teardown(state);
            }
}

static void an_early_success_leaves_no_timer_of_the_step_under_way(void **state)
{
    struct sm_harness *h = *state;
    ok(h, COMMAND_SAGA_SUBMIT, SAGA("", WAIT "," PAID));
    assert_int_equal(pay(h, "02"), ASSENT_OK);
    cancel(h);
    advance(h, 6000);
    assert_int_equal(count_refunds(h, NULL), 1);
}

static void a_success_after_the_wait_delays_no_other_compensation(void **state)
{
    struct sm_harness *h = *state;
    ok(h, COMMAND_SAGA_SUBMIT, SAGA("", PLAIN "," PLAIN "," PAID));
    report(h, "01", ACTION, SUCCESS);
    report(h, "02", ACTION, SUCCESS);
    expect(h, "branches.2.status", "ACCEPTED");
    advance(h, 5000);
    assert_int_equal(pay(h, "03"), ASSENT_OK);
    assert_string_equal(due(h), "02:compensate 03:compensate");
    report(h, "03", COMPENSATE, SUCCESS);
    assert_string_equal(due(h), "02:compensate");
    report(h, "02", COMPENSATE, SUCCESS);
    assert_string_equal(due(h), "01:compensate");
}

static void a_success_after_a_failure_or_a_skip_is_compensated(void **state)
{
    struct sm_harness *h = *state;
    ok(h, COMMAND_SAGA_SUBMIT, SAGA("", PAID "," PAID "," PAID));
    ok(h, COMMAND_TXN_ACT, ACT("'skip','branch':'01'"));
    ok(h, COMMAND_TXN_ACT, ACT("'skip','branch':'02'"));
    assert_int_equal(pay(h, "02"), ASSENT_OK);
    ok(h, COMMAND_BRANCH_ACKNOWLEDGE, "{'xid':'t','branch':'03','outcome':'failure'}");
    assert_string_equal(due(h), "02:compensate");
    assert_int_equal(count_refunds(h, "03"), 2);
}

static void a_nested_saga_is_compensated_with_its_parent_and_after_it(void **state)
{
    struct sm_harness *h = *state;
    ok(h, COMMAND_TXN_BEGIN, "{'xid':'p'}");
    ok(h, COMMAND_SAGA_SUBMIT, SAGA(",'parent':'p'", PAID "," PAID));
    assert_int_equal(pay(h, "01"), ASSENT_OK);
    ok(h, COMMAND_TXN_ROLLBACK, "{'xid':'p'}");
    assert_int_equal(count_refunds(h, NULL), 1);
    assert_int_equal(pay(h, "02"), ASSENT_OK);
    assert_int_equal(count_refunds(h, NULL), 1);
    assert_int_equal(sm_ask(h, QUERY_TXN_STATUS, "{'xid':'p'}"), ASSENT_OK);
    assert_string_equal(sm_text(h, "status"), "ROLLED_BACK");
    assert_string_equal(sm_text(h, "outcome"), "");
}

static void a_committed_child_flags_the_rollback_of_its_parent(void **state)
{
    struct sm_harness *h = *state;
    ok(h, COMMAND_TXN_BEGIN, "{'xid':'p'}");
    ok(h, COMMAND_SAGA_SUBMIT, SAGA(",'parent':'p'", WAIT));
    assert_int_equal(pay(h, "01"), ASSENT_OK);
    expect(h, "status", "COMMITTED");
    ok(h, COMMAND_TXN_ROLLBACK, "{'xid':'p'}");
    expect(h, "lastError", "step 01 was acknowledged as done, and nothing compensates it");
    assert_int_equal(sm_ask(h, QUERY_TXN_STATUS, "{'xid':'p'}"), ASSENT_OK);
    assert_string_equal(sm_text(h, "outcome"), "HEURISTIC");
}

static void a_success_before_its_turn_waits_for_the_children(void **state)
{
    struct sm_harness *h = *state;
    ok(h, COMMAND_SAGA_SUBMIT, SAGA("", PAID));
    ok(h, COMMAND_SAGA_SUBMIT, "{'xid':'c','parent':'t','steps':[" PLAIN "]}");
    cancel(h);
    assert_int_equal(pay(h, "01"), ASSENT_OK);
    assert_string_equal(due(h), "01:compensate");
    expect(h, "branches.0.status", "ACCEPTED");
    ok(h, COMMAND_TXN_ACT, "{'xid':'c','by':'ann','reason':'r','act':'force'}");
    assert_int_equal(count_refunds(h, NULL), 1);
}

static void a_compensation_at_a_broker_waits_for_its_acknowledgement(void **state)
{
    struct sm_harness *h = *state;
    ok(h, COMMAND_RESOURCE_PUT, "{'resource':'k','kind':'kafka','address':'a'}");
    ok(h, COMMAND_SAGA_SUBMIT, SAGA("", "{'acknowledgeMs':5000,'compensateUrl':'kafka://k/t'}"));
    advance(h, 5000);
    assert_int_equal(pay(h, "01"), ASSENT_OK);
    report(h, "01", COMPENSATE, ONGOING);
    advance(h, 5000);
    assert_string_equal(due(h), "01:compensate");
    ok(h, COMMAND_BRANCH_ACKNOWLEDGE, "{'xid':'t','branch':'01','op':'compensate','outcome':'success'}");
    expect(h, "status", "ROLLED_BACK");
    expect(h, "outcome", "");
}

static void a_business_type_may_have_such_a_step(void **state)
{
    struct sm_harness *h = *state;
    ok(h, COMMAND_BUSINESS_PUT, "{'businessType':'b','mode':'SAGA','steps':[" PAID "," WAIT "]}");
    for (int repetition = 0; repetition < 2; repetition++)
        ok(h, COMMAND_BUSINESS_EXECUTE, "{'businessType':'b','xid':'t'}");
    assert_int_equal(pay(h, "01"), ASSENT_OK);
    cancel(h);
    assert_int_equal(count_refunds(h, NULL), 1);
}

static void the_retention_ends_only_after_a_late_compensation(void **state)
{
    struct sm_harness *h = *state;
    ok(h, COMMAND_SAGA_SUBMIT, SAGA("", PAID));
    cancel(h);
    assert_int_equal(pay(h, "01"), ASSENT_OK);
    advance(h, INT64_C(30) * 86400000);
    assert_int_equal(count_refunds(h, NULL), 1);
    advance(h, INT64_C(30) * 86400000);
    assert_int_equal(pay(h, "01"), ASSENT_TXN_NOT_FOUND);
}

static void earlier_levels_keep_their_rules(void **state)
{
    set_up_at(state, 28);
    struct sm_harness *h = *state;
    ok(h, COMMAND_SAGA_SUBMIT, SAGA("", PLAIN "," PAID));
    ok(h, COMMAND_FEATURE_LEVEL, "{'level':29}");
    assert_int_equal(sm_run(h, COMMAND_SAGA_SUBMIT, "{'steps':[" PAID "]}"), ASSENT_INVALID);
    ok(h, COMMAND_SAGA_SUBMIT, "{'xid':'u','steps':[" WAIT "," WAIT "]}");
    ok(h, COMMAND_BRANCH_ACKNOWLEDGE, "{'xid':'u','branch':'01','outcome':'success'}");
    ok(h, COMMAND_TXN_ROLLBACK, "{'xid':'u'}");
    assert_string_equal(sm_text(h, "outcome"), "");
    ok(h, COMMAND_FEATURE_LEVEL, "{'level':30}");
    report(h, "01", ACTION, SUCCESS);
    expect(h, "status", "COMMITTED");
}

int main(void)
{
#define CASE(name) cmocka_unit_test_setup_teardown(name, set_up, sm_harness_teardown)
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_success_is_compensated_once_or_flagged),
        CASE(an_early_success_leaves_no_timer_of_the_step_under_way),
        CASE(a_success_after_the_wait_delays_no_other_compensation),
        CASE(a_success_after_a_failure_or_a_skip_is_compensated),
        CASE(a_nested_saga_is_compensated_with_its_parent_and_after_it),
        CASE(a_committed_child_flags_the_rollback_of_its_parent),
        CASE(a_success_before_its_turn_waits_for_the_children),
        CASE(a_compensation_at_a_broker_waits_for_its_acknowledgement),
        CASE(a_business_type_may_have_such_a_step),
        CASE(the_retention_ends_only_after_a_late_compensation),
        cmocka_unit_test_teardown(earlier_levels_keep_their_rules, sm_harness_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
