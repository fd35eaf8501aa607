/* The steps of a saga at brokers: what is accepted, and how compensations are acknowledged and repeated. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "statemachine/waits.h"
#include "txn_case.h"

#define URLS            "'actionUrl':'kafka://k/do','compensateUrl':'rabbitmq://r/amq.default/undo'"
#define STEP(more)      "{" URLS ",'acknowledgeMs':5000" more "}"
#define SAGA(steps)     "{'xid':'t','onFailure':'compensate','steps':[" steps "]}"
#define DONE(n, more)   "{'xid':'t','branch':'" n "','outcome':'success'" more "}"
#define FAILED(n, more) "{'xid':'t','branch':'" n "','outcome':'failure','error':'closed'" more "}"
#define BACK            ",'op':'compensate'"
#define ACT(act)        "{'xid':'t','by':'ann','reason':'r','act':'" act "'}"

static void expect_refusal(struct sm_harness *h, uint32_t type, const char *args, int code, const char *cause)
{
    if (sm_run(h, type, args) != code || strstr(sm_detail(h), cause) == NULL)
        fail_msg("%s: %s", args, sm_detail(h));
}

static const char *read_text(struct sm_harness *h, const char *path)
{
    assert_int_equal(sm_ask(h, QUERY_TXN, "{'xid':'t'}"), ASSENT_OK);
    return sm_text(h, path);
}

static void register_brokers(struct sm_harness *h, const char *level)
{
    ok(h, COMMAND_FEATURE_LEVEL, level);
    ok(h, COMMAND_RESOURCE_PUT, "{'resource':'k','kind':'kafka','address':'a'}");
    ok(h, COMMAND_RESOURCE_PUT, "{'resource':'r','kind':'rabbitmq','address':'a','user':'u'}");
}

static void advance(struct sm_harness *h, int64_t ms)
{
    sm_advance(h, ms);
    ok(h, COMMAND_TICK, "{}");
}

/* Leaves the compensation of step 02 confirmed by its broker. */
static void start_rollback(struct sm_harness *h, const char *saga)
{
    register_brokers(h, "{'level':28}");
    ok(h, COMMAND_SAGA_SUBMIT, saga);
    report(h, "01", ACTION, ONGOING);
    ok(h, COMMAND_BRANCH_ACKNOWLEDGE, DONE("01", ""));
    report(h, "02", ACTION, ONGOING);
    ok(h, COMMAND_BRANCH_ACKNOWLEDGE, FAILED("02", ""));
    assert_string_equal(due(h), "02:compensate");
    report(h, "02", COMPENSATE, ONGOING);
    assert_string_equal(due(h), "");
    sm_reincarnate(h);
}

static void a_step_needs_the_level_a_time_limit_and_a_broker(void **state)
{
    struct sm_harness *h = *state;
    register_brokers(h, "{'level':27}");
    expect_refusal(h, COMMAND_SAGA_SUBMIT, SAGA(STEP("")), ASSENT_INVALID, "only a step of a message");
    ok(h, COMMAND_FEATURE_LEVEL, "{'level':28}");
    expect_refusal(h, COMMAND_SAGA_SUBMIT, SAGA("{" URLS "}"), ASSENT_INVALID, "with acknowledgeMs");
    expect_refusal(h, COMMAND_SAGA_SUBMIT, SAGA("{'compensateUrl':'kafka://none/t','acknowledgeMs':1}"),
                   ASSENT_NOT_FOUND, "resource: none");
    expect_refusal(h, COMMAND_SAGA_SUBMIT, SAGA("{'compensateUrl':'kafka://k','acknowledgeMs':1}"),
                   ASSENT_INVALID, "compensateUrl: kafka://RESOURCE/TOPIC");
    expect_refusal(h, COMMAND_SAGA_SUBMIT, SAGA(STEP(",'headers':{'CC':'a'}")), ASSENT_INVALID, "CC and BCC");
    expect_refusal(h, COMMAND_SAGA_SUBMIT,
                   SAGA("{'actionUrl':'http://p','acknowledgeMs':1,'keyBase64':'YQ=='}"), ASSENT_INVALID,
                   "keyBase64");
    ok(h, COMMAND_SAGA_SUBMIT, SAGA(STEP(",'keyBase64':'YQ=='")));
    assert_string_equal(read_text(h, "branches.0.keyBase64"), "YQ==");
    assert_int_equal(sm_ask(h, QUERY_TXN_LIST, "{'resource':'r'}"), ASSENT_OK);
    assert_int_equal(sm_count(h, "transactions"), 1);
    expect_refusal(h, COMMAND_RESOURCE_REMOVE, "{'resource':'r'}", ASSENT_CONFLICT, "the transaction t");
    ok(h, COMMAND_BRANCH_ACKNOWLEDGE, DONE("01", ""));
    ok(h, COMMAND_RESOURCE_REMOVE, "{'resource':'r'}");
    ok(h, COMMAND_SAGA_SUBMIT, SAGA(STEP(",'keyBase64':'YQ=='"))); /* a repetition still gets its response */
}

static void earlier_steps_wait_for_the_acknowledgement(void **state)
{
    struct sm_harness *h = *state;
    start_rollback(h, SAGA(STEP("") "," STEP("")));
    assert_string_equal(read_text(h, "branches.1.status"), "COMPENSATING");
    assert_int_equal(report_attempt(h, "02", SM_OP_COMPENSATE, 1, SM_OUTCOME_SUCCESS), ASSENT_REPORT_STALE);
    ok(h, COMMAND_BRANCH_ACKNOWLEDGE, FAILED("02", "")); /* a repetition for the action */
    expect_refusal(h, COMMAND_BRANCH_ACKNOWLEDGE, DONE("01", BACK), ASSENT_CONFLICT, "EXECUTED");
    expect_refusal(h, COMMAND_BRANCH_ACKNOWLEDGE, DONE("02", ",'op':'cancel'"), ASSENT_INVALID, "op");
    expect_refusal(h, COMMAND_BRANCH_ACKNOWLEDGE, DONE("02", BACK ",'incarnation':'09cmn1j3f5fjh500'"),
                   ASSENT_TXN_NOT_FOUND, "");
    assert_string_equal(due(h), "");
    ok(h, COMMAND_BRANCH_ACKNOWLEDGE, DONE("02", BACK));
    assert_string_equal(due(h), "01:compensate");
    ok(h, COMMAND_BRANCH_ACKNOWLEDGE, DONE("01", BACK)); /* faster than the broker's confirmation */
    assert_string_equal(status(h), "ROLLED_BACK");
    assert_int_equal(report_attempt(h, "01", SM_OP_COMPENSATE, 0, SM_OUTCOME_ONGOING), ASSENT_REPORT_STALE);
    ok(h, COMMAND_BRANCH_ACKNOWLEDGE, DONE("01", BACK));
    assert_int_equal(sm_run(h, COMMAND_BRANCH_ACKNOWLEDGE, FAILED("01", BACK)), ASSENT_CONFLICT);
    advance(h, 5000);
    assert_string_equal(due(h), "");
}

static void a_compensation_is_published_until_its_limit(void **state)
{
    struct sm_harness *h = *state;
    start_rollback(h, SAGA(STEP("") "," STEP(",'retryLimit':3")));
    advance(h, 4900);
    assert_string_equal(due(h), "");
    advance(h, 100);
    assert_true(sm_next_work_us(h->sm) <= sm_time_us(h->sm));
    assert_string_equal(read_text(h, "branches.1.lastError"), "no acknowledgement within 5000 ms");
    assert_int_equal(report_attempt(h, "02", SM_OP_COMPENSATE, 1, SM_OUTCOME_ONGOING), ASSENT_OK);
    ok(h, COMMAND_BRANCH_ACKNOWLEDGE, FAILED("02", BACK));
    assert_true(sm_next_work_us(h->sm) > sm_time_us(h->sm)); /* after a back-off */
    assert_string_equal(read_text(h, "branches.1.lastError"), "closed");
    assert_int_equal(report_attempt(h, "02", SM_OP_COMPENSATE, 2, SM_OUTCOME_ONGOING), ASSENT_OK);
    advance(h, 5000);
    assert_string_equal(status(h), "SUSPENDED");
    assert_string_equal(due(h), "");
    ok(h, COMMAND_TXN_ACT, ACT("retry"));
    assert_string_equal(due(h), "02:compensate");
}

static void a_paused_rollback_takes_acknowledgements(void **state)
{
    struct sm_harness *h = *state;
    start_rollback(h, SAGA("{'actionUrl':'kafka://k/do','acknowledgeMs':5000}," STEP("")));
    ok(h, COMMAND_TXN_ACT, ACT("pause"));
    advance(h, 5000);
    ok(h, COMMAND_BRANCH_ACKNOWLEDGE, FAILED("02", BACK));
    assert_string_equal(read_text(h, "branches.1.status"), "COMPENSATING");
    assert_string_equal(due(h), "");
    ok(h, COMMAND_BRANCH_ACKNOWLEDGE, DONE("02", BACK));
    assert_string_equal(status(h), "SUSPENDED");
    ok(h, COMMAND_TXN_ACT, ACT("resume"));
    assert_string_equal(status(h), "ROLLED_BACK");
}

static void a_stopped_rollback_takes_none(void **state)
{
    struct sm_harness *h = *state;
    start_rollback(h, SAGA(STEP("") "," STEP("")));
    ok(h, COMMAND_TXN_ACT, "{'xid':'t','by':'ann','reason':'r','act':'force','override':true}");
    advance(h, 5000);
    assert_int_equal(sm_run(h, COMMAND_BRANCH_ACKNOWLEDGE, DONE("02", BACK)), ASSENT_TXN_DECIDED);
    assert_string_equal(due(h), "");
}

static void check_wait(void *data, const struct sm_wait *wait)
{
    assert_int_equal(wait->reason, SM_WAIT_ACKNOWLEDGEMENT);
    assert_int_equal(wait->until_us - wait->since_us, 5000000);
    snprintf(data, 64, "%.*s", (int)wait->target.size, (const char *)wait->target.base);
}

static void expect_wait(struct sm_harness *h, const char *target)
{
    char found[64] = "";
    uint32_t budget = 10;
    sm_find_waits(h->sm, (struct assent_bytes){(const uint8_t *)"t", 1}, sm_time_us(h->sm), &budget,
                  check_wait, found);
    assert_string_equal(found, target);
}

static void an_operator_retries_corrects_and_compensates(void **state)
{
    struct sm_harness *h = *state;
    register_brokers(h, "{'level':28}");
    ok(h, COMMAND_SAGA_SUBMIT, SAGA(STEP("")));
    report(h, "01", ACTION, ONGOING);
    expect_wait(h, "kafka://k/do");
    ok(h, COMMAND_TXN_ACT, ACT("retry"));
    assert_int_equal(report_attempt(h, "01", SM_OP_ACTION, 1, SM_OUTCOME_ONGOING), ASSENT_OK);
    ok(h, COMMAND_TXN_CORRECT, "{'xid':'t','branch':'01','by':'ann','reason':'r','url':'kafka://k/other'}");
    assert_int_equal(report_attempt(h, "01", SM_OP_ACTION, 2, SM_OUTCOME_ONGOING), ASSENT_OK);
    expect_wait(h, "kafka://k/other");
    ok(h, COMMAND_TXN_ACT, ACT("back"));
    report(h, "01", COMPENSATE, ONGOING);
    expect_wait(h, "rabbitmq://r/amq.default/undo");
    assert_int_equal(sm_run(h, COMMAND_BRANCH_ACKNOWLEDGE, DONE("01", "")), ASSENT_TXN_DECIDED);
    ok(h, COMMAND_TXN_ACT, ACT("retry"));
    assert_string_equal(due(h), "01:compensate");
}

static void a_compensation_over_http_is_called_until_it_is_done(void **state)
{
    struct sm_harness *h = *state;
    register_brokers(h, "{'level':28}");
    ok(h, COMMAND_SAGA_SUBMIT,
       SAGA("{'actionUrl':'kafka://k/do','compensateUrl':'http://p','acknowledgeMs':5000}"));
    ok(h, COMMAND_BRANCH_ACKNOWLEDGE, FAILED("01", ""));
    report(h, "01", COMPENSATE, ONGOING);
    assert_string_equal(due(h), "01:compensate");
}

int main(void)
{
#define CASE(name) cmocka_unit_test_setup_teardown(name, sm_harness_setup, sm_harness_teardown)
    const struct CMUnitTest tests[] = {
        CASE(a_step_needs_the_level_a_time_limit_and_a_broker),
        CASE(earlier_steps_wait_for_the_acknowledgement),
        CASE(a_compensation_is_published_until_its_limit),
        CASE(a_paused_rollback_takes_acknowledgements),
        CASE(a_stopped_rollback_takes_none),
        CASE(an_operator_retries_corrects_and_compensates),
        CASE(a_compensation_over_http_is_called_until_it_is_done),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
