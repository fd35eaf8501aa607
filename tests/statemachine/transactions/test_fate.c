/* What is to become of a branch that is found prepared in a database. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "common/codec/bytes.h"
#include "sm_harness.h"

#define NEW_DRAW 0x1122334455667788

static void ok(struct sm_harness *h, uint32_t type, const char *args)
{
    if (sm_run(h, type, args) != ASSENT_OK)
        fail_msg("%s: %s", args, sm_detail(h));
}

static enum sm_fate fate(struct sm_harness *h, const char *xid, const char *branch,
                         const char *expected_status)
{
    const char *status;
    enum sm_fate fate = sm_fate(h->sm, bytes_of(xid), (struct incarnation){0, 0}, bytes_of(branch), &status);
    assert_string_equal(status, expected_status);
    return fate;
}

static void begin(struct sm_harness *h, const char *xid)
{
    char args[300];
    snprintf(args, sizeof(args),
             "{'xid':'%s','branches':[{'branch':'b','confirmUrl':'http://p/c','cancelUrl':'http://p/x'}]}",
             xid);
    ok(h, COMMAND_TXN_BEGIN, args);
}

static void report(struct sm_harness *h, const char *xid, int op)
{
    char args[200];
    snprintf(args, sizeof(args), "{'xid':'%s','branch':'b','op':%d,'attempt':0,'success':true}", xid, op);
    ok(h, COMMAND_BRANCH_REPORT, args);
}

static void it_follows_its_transaction_once_that_has_ended(void **state)
{
    struct sm_harness *h = *state;
    begin(h, "t");
    assert_int_equal(fate(h, "t", "b", "ACTIVE"), SM_FATE_OPEN);
    ok(h, COMMAND_TXN_COMMIT, "{'xid':'t'}");
    assert_int_equal(fate(h, "t", "b", "COMMITTING"), SM_FATE_OPEN);
    report(h, "t", SM_OP_CONFIRM);
    assert_int_equal(fate(h, "t", "b", "COMMITTED"), SM_FATE_COMMIT);
    assert_int_equal(fate(h, "t", "c", "COMMITTED"), SM_FATE_ROLLBACK); /* not a branch of it */
    begin(h, "u");
    ok(h, COMMAND_TXN_ROLLBACK, "{'xid':'u'}");
    assert_int_equal(fate(h, "u", "b", "ROLLING_BACK"), SM_FATE_OPEN);
    report(h, "u", SM_OP_CANCEL);
    assert_int_equal(fate(h, "u", "b", "ROLLED_BACK"), SM_FATE_ROLLBACK);
    assert_int_equal(fate(h, "v", "b", ""), SM_FATE_UNKNOWN);
    assert_int_equal(fate(h, "shop\x1ft", "b", ""), SM_FATE_UNKNOWN); /* of another namespace */
}

/* A cluster that was restored may have forgotten a decision. */
static void what_a_restored_cluster_may_have_forgotten_is_lost(void **state)
{
    struct sm_harness *h = *state;
    char made[100];
    ok(h, COMMAND_FEATURE_LEVEL, "{'level':3,'draw':9,'cluster':8,'incarnation':1,'wallUs':7}");
    assert_int_equal(fate(h, "t", "b", ""), SM_FATE_UNKNOWN);
    snprintf(made, sizeof(made), "{'level':3,'draw':%llu,'cluster':8,'incarnation':2}",
             (unsigned long long)NEW_DRAW);
    ok(h, COMMAND_FEATURE_LEVEL, made);
    ok(h, COMMAND_FEATURE_LEVEL, made); /* told again, it is the same */
    assert_int_equal(fate(h, "t", "b", ""), SM_FATE_LOST);
    assert_int_equal(fate(h, "0000000000000009000000000000f000", "b", ""), SM_FATE_LOST);
    assert_int_equal(fate(h, "1122334455667788000000000000f000", "b", ""), SM_FATE_UNKNOWN);
    begin(h, "t");
    assert_int_equal(fate(h, "t", "b", "ACTIVE"), SM_FATE_OPEN);
    sm_reincarnate(h);
    assert_int_equal(fate(h, "u", "b", ""), SM_FATE_LOST);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(it_follows_its_transaction_once_that_has_ended, sm_harness_setup,
                                        sm_harness_teardown),
        cmocka_unit_test_setup_teardown(what_a_restored_cluster_may_have_forgotten_is_lost, sm_harness_setup,
                                        sm_harness_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
