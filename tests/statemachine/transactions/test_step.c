/* Declared steps, and prepared branches that are rolled back without waiting for children. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "trees.h"

#define KEY      "0123456789abcdef0123456789abcdef"
#define CALLBACK "'step':'s','cancelUrl':'http://p/s','signingKey':'" KEY "'"
#define PREPARED "'mode':'XA','branches':[{'branch':'db','resource':'a'}]"

static void reach_level(struct sm_harness *h, unsigned level)
{
    char args[128];
    snprintf(args, sizeof args, "{'level':%u,'draw':258,'cluster':5,'incarnation':1,'wallUs':1}", level);
    ok(h, COMMAND_FEATURE_LEVEL, args);
    ok(h, COMMAND_RESOURCE_PUT,
       "{'resource':'a','kind':'postgresql','address':'127.0.0.1:1','database':'d','user':'u','by':'ann',"
       "'reason':'r'}");
}

static int register_step(struct sm_harness *h, const char *xid, const char *branch, const char *fields)
{
    char args[512];
    snprintf(args, sizeof args, "{'xid':'%s','branch':'%s'%s%s}", xid, branch, fields[0] != 0 ? "," : "",
             fields);
    return sm_run(h, COMMAND_TXN_STEP, args);
}
#define add_step(h, xid, branch) assert_int_equal(register_step(h, xid, branch, CALLBACK), ASSENT_OK)

static int act(struct sm_harness *h, const char *xid, const char *action)
{
    char args[256];
    snprintf(args, sizeof args, "{'xid':'%s','act':'%s','by':'ann','reason':'test'}", xid, action);
    return sm_run(h, COMMAND_TXN_ACT, args);
}

static void steps_are_cancelled_in_reverse_across_the_tree(void **state)
{
    struct sm_harness *h = *state;
    reach_level(h, 16);
    begun(h, "p", "", BRANCH);
    begun(h, "q", "p", "");
    begun(h, "r", "q", "");
    add_step(h, "q", "s1");
    assert_string_equal(sm_text(h, "xid"), "p");
    add_step(h, "p", "s2");
    assert_int_equal(register_step(h, "p", "marker", ""), ASSENT_OK);
    add_step(h, "r", "s3");
    assert_int_equal(rollback(h, "p"), ASSENT_OK);
    assert_string_equal(due(h), "p/b:cancel p/s3:cancel");
    report(h, "p", "s3", CANCEL, ERROR);
    assert_int_equal(report_attempt(h, "p", "s2", SM_OP_CANCEL, 0, SM_OUTCOME_SUCCESS), ASSENT_REPORT_STALE);
    assert_int_equal(report_attempt(h, "p", "s3", SM_OP_CANCEL, 1, SM_OUTCOME_SUCCESS), ASSENT_OK);
    sm_reincarnate(h);
    assert_string_equal(due(h), "p/b:cancel p/s2:cancel");
    report(h, "p", "s2", CANCEL, SUCCESS);
    report(h, "p", "s1", CANCEL, SUCCESS);
    stands(h, "p", "ROLLING_BACK");
    report(h, "p", "b", CANCEL, SUCCESS);
    stands(h, "p", "ROLLED_BACK");
}

static void below_level_19_a_commit_confirms_the_tries_at_once(void **state)
{
    struct sm_harness *h = *state;
    reach_level(h, 18);
    begun(h, "p", "", "");
    assert_int_equal(register_step(h, "p", "t1", CALLBACK ",'confirmUrl':'http://p/s'"), ASSENT_OK);
    add_step(h, "p", "saga");
    assert_int_equal(register_step(h, "p", "t2", CALLBACK ",'confirmUrl':'http://p/s'"), ASSENT_OK);
    assert_int_equal(commit(h, "p"), ASSENT_OK);
    assert_string_equal(due(h), "p/t1:confirm p/t2:confirm");
    assert_int_equal(sm_ask(h, QUERY_TXN, "{'xid':'p'}"), ASSENT_OK);
    assert_non_null(strstr(sm_json(h), "\"step\":\"s\""));
    assert_null(strstr(sm_json(h), KEY));
}

static void add_try(struct sm_harness *h, const char *xid, const char *branch, const char *service)
{
    char fields[256];
    snprintf(fields, sizeof fields, CALLBACK ",'confirmUrl':'http://%s/%s'", service, branch);
    assert_int_equal(register_step(h, xid, branch, fields), ASSENT_OK);
}

static void the_tries_of_one_service_are_confirmed_in_order(void **state)
{
    struct sm_harness *h = *state;
    reach_level(h, 19);
    begun(h, "p", "", PREPARED);
    begun(h, "q", "p", "");
    add_try(h, "p", "t3", "p");
    add_step(h, "p", "saga");
    add_try(h, "p", "t2", "other");
    add_try(h, "q", "t1", "p");
    assert_int_equal(commit(h, "q"), ASSENT_OK);
    assert_int_equal(commit(h, "p"), ASSENT_OK);
    assert_string_equal(due(h), "p/db:confirm p/t3:confirm");
    report(h, "p", "t3", CONFIRM, SUCCESS);
    assert_string_equal(due(h), "p/db:confirm p/t2:confirm");
    assert_int_equal(act(h, "p", "pause"), ASSENT_OK);
    assert_int_equal(act(h, "p", "resume"), ASSENT_OK);
    assert_string_equal(due(h), "p/db:confirm p/t2:confirm");
    report(h, "p", "t2", CONFIRM, SUCCESS);
    report(h, "p", "t1", CONFIRM, SUCCESS);
    assert_string_equal(due(h), "p/db:confirm");
    report(h, "p", "db", CONFIRM, SUCCESS);
    stands(h, "p", "COMMITTED");

    begun(h, "r", "", "");
    add_try(h, "r", "t1", "p");
    add_try(h, "r", "t2", "p");
    assert_int_equal(rollback(h, "r"), ASSENT_OK);
    assert_string_equal(due(h), "r/t2:cancel");
}

static void the_tries_of_different_services_are_confirmed_at_once(void **state)
{
    struct sm_harness *h = *state;
    reach_level(h, 19);
    begun(h, "p", "", "");
    add_try(h, "p", "t1", "p");
    add_step(h, "p", "saga");
    add_try(h, "p", "t2", "other");
    assert_int_equal(commit(h, "p"), ASSENT_OK);
    assert_string_equal(due(h), "p/t1:confirm p/t2:confirm");
}

static void confirms_wait_for_prepared_branches_and_descendants(void **state)
{
    struct sm_harness *h = *state;
    reach_level(h, 20);
    begun(h, "p", "", PREPARED);
    begun(h, "q", "p", "");
    begun(h, "r", "q", PREPARED);
    add_try(h, "p", "t1", "p");
    add_try(h, "r", "t2", "other");
    assert_int_equal(commit(h, "r"), ASSENT_OK);
    assert_int_equal(commit(h, "q"), ASSENT_OK);
    assert_int_equal(commit(h, "p"), ASSENT_OK);
    assert_string_equal(due(h), "p/db:confirm r/db:confirm");
    assert_int_equal(act(h, "p", "pause"), ASSENT_OK);
    assert_int_equal(act(h, "p", "resume"), ASSENT_OK);
    sm_reincarnate(h);
    assert_string_equal(due(h), "p/db:confirm r/db:confirm");
    report(h, "p", "db", CONFIRM, SUCCESS);
    assert_string_equal(due(h), "r/db:confirm");
    report(h, "r", "db", CONFIRM, SUCCESS);
    assert_string_equal(due(h), "p/t1:confirm p/t2:confirm");
    report(h, "p", "t2", CONFIRM, SUCCESS);
    report(h, "p", "t1", CONFIRM, SUCCESS);
    stands(h, "p", "COMMITTED");
}

static void held_confirms_follow_a_pause_or_a_skip_in_their_order(void **state)
{
    struct sm_harness *h = *state;
    reach_level(h, 20);
    begun(h, "p", "", "");
    begun(h, "q", "p", PREPARED);
    add_try(h, "p", "t1", "p");
    assert_int_equal(commit(h, "q"), ASSENT_OK);
    assert_int_equal(commit(h, "p"), ASSENT_OK);
    assert_int_equal(act(h, "p", "pause"), ASSENT_OK);
    report(h, "q", "db", CONFIRM, SUCCESS);
    assert_string_equal(due(h), "");
    assert_int_equal(act(h, "p", "resume"), ASSENT_OK);
    assert_string_equal(due(h), "p/t1:confirm");
    report(h, "p", "t1", CONFIRM, SUCCESS);

    begun(h, "r", "", PREPARED);
    add_try(h, "r", "t2", "p");
    add_try(h, "r", "t1", "p");
    assert_int_equal(commit(h, "r"), ASSENT_OK);
    ok(h, COMMAND_TXN_ACT, "{'xid':'r','act':'skip','branch':'db','by':'ann','reason':'test'}");
    assert_string_equal(due(h), "r/t2:confirm");
    report(h, "r", "t2", CONFIRM, SUCCESS);
    report(h, "r", "t1", CONFIRM, SUCCESS);
    stands(h, "r", "COMMITTED");
}

static bool has_due_work(struct sm_harness *h)
{
    struct sm_work_cursor cursor = {0};
    struct sm_work work;
    sm_work_begin(h->sm, &cursor);
    const bool is_due = sm_work_next(h->sm, &cursor, h->now_us, &work);
    sm_work_end(h->sm, &cursor);
    return is_due;
}

static void the_application_gets_its_time_for_the_branches_before_held_confirms(void **state)
{
    struct sm_harness *h = *state;
    reach_level(h, 20);
    begun(h, "p", "", PREPARED);
    add_try(h, "p", "t1", "p");
    ok(h, COMMAND_TXN_COMMIT, "{'xid':'p','finishMs':60000}");
    assert_false(has_due_work(h));
    ok(h, COMMAND_TXN_FINISHED, "{'xid':'p'}");
    assert_string_equal(due(h), "p/t1:confirm");
    assert_true(has_due_work(h));
}

static void a_child_with_steps_does_not_roll_back_alone(void **state)
{
    struct sm_harness *h = *state;
    reach_level(h, 16);
    begun(h, "p", "", "");
    begun(h, "q", "p", "");
    begun(h, "r", "q", "");
    begun(h, "plain", "p", "");
    add_step(h, "r", "s1");
    assert_int_equal(rollback(h, "plain"), ASSENT_OK);
    stands(h, "p", "ACTIVE");
    assert_int_equal(rollback(h, "r"), ASSENT_OK);
    assert_int_equal(commit(h, "p"), ASSENT_TXN_DECIDED);
    stands(h, "p", "ROLLING_BACK");
    assert_string_equal(sm_text(h, "reason"), "the nested transaction q ran steps and rolled back");
    assert_string_equal(due(h), "p/s1:cancel");
}

static void a_saga_leaves_the_steps_to_its_child(void **state)
{
    struct sm_harness *h = *state;
    reach_level(h, 16);
    begun(h, "p", "", STEP);
    begun(h, "q", "p", "");
    add_step(h, "q", "s1");
    assert_string_equal(sm_text(h, "xid"), "q");
    assert_int_equal(register_step(h, "p", "s2", CALLBACK), ASSENT_INVALID);
    assert_int_equal(rollback(h, "q"), ASSENT_OK);
    stands(h, "p", "RUNNING");
}

static void a_registration_is_refused_with_its_cause(void **state)
{
    struct sm_harness *h = *state;
    char fields[256];
    reach_level(h, 16);
    begun(h, "forward", "", "'order':'forward'");
    begun(h, "p", "", "");
    snprintf(fields, sizeof fields, CALLBACK ",'incarnation':'%s'", sm_text(h, "incarnation"));
    assert_int_equal(register_step(h, "p", "s1", fields), ASSENT_OK);
    assert_int_equal(register_step(h, "p", "s1", fields), ASSENT_BRANCH_EXISTS);
    assert_int_equal(register_step(h, "p", "s2", CALLBACK ",'incarnation':'0000000000000001'"),
                     ASSENT_TXN_NOT_FOUND);
    assert_int_equal(register_step(h, "none", "s2", CALLBACK), ASSENT_TXN_NOT_FOUND);
    assert_int_equal(register_step(h, "forward", "s2", CALLBACK), ASSENT_INVALID);
    assert_int_equal(register_step(h, "p", "s2", "'step':'s','signingKey':'" KEY "'"), ASSENT_INVALID);
    assert_int_equal(register_step(h, "p", "s2", "'step':'s','cancelUrl':'http://p/s'"), ASSENT_INVALID);
    assert_int_equal(register_step(h, "p", "s2", "'cancelUrl':'http://p/s'"), ASSENT_INVALID);
    assert_int_equal(register_step(h, "p", "s2", CALLBACK ",'confirmUrl':'xa://a'"), ASSENT_INVALID);
    assert_int_equal(commit(h, "p"), ASSENT_OK);
    assert_int_equal(register_step(h, "p", "s2", CALLBACK), ASSENT_TXN_DECIDED);
}

static void prepared_branches_do_not_wait_for_a_dead_child(void **state)
{
    struct sm_harness *h = *state;
    reach_level(h, 16);
    begun(h, "p", "", PREPARED);
    begun(h, "q", "p", PREPARED);
    begun(h, "r", "q", BRANCH);
    add_step(h, "p", "s1");
    assert_int_equal(rollback(h, "p"), ASSENT_OK);
    assert_string_equal(due(h), "p/db:cancel q/db:cancel r/b:cancel");
    report(h, "p", "db", CANCEL, SUCCESS);
    report(h, "q", "db", CANCEL, SUCCESS);
    stands(h, "q", "ROLLING_BACK");
    report(h, "r", "b", CANCEL, SUCCESS);
    stands(h, "q", "ROLLED_BACK");
    assert_string_equal(due(h), "p/s1:cancel");
}

static void below_level_16_they_wait(void **state)
{
    struct sm_harness *h = *state;
    reach_level(h, 15);
    begun(h, "p", "", PREPARED);
    begun(h, "q", "p", BRANCH);
    assert_int_equal(rollback(h, "p"), ASSENT_OK);
    assert_string_equal(due(h), "q/b:cancel");
    ok(h, COMMAND_FEATURE_LEVEL, "{'level':16}");
    report(h, "q", "b", CANCEL, SUCCESS);
    assert_string_equal(due(h), "p/db:cancel");
}

/* ---- random rollbacks ---- */

enum { NODES = 4, BRANCHES = 8 };

/* The steps are s0, s1 and so on. */
static void build_tree(struct sm_harness *h, unsigned *seed, unsigned *steps)
{
    char xid[8], parent[8] = "", args[256];
    for (unsigned i = 0; i < NODES; i++) {
        snprintf(xid, sizeof xid, "t%u", i);
        if (i > 0)
            snprintf(parent, sizeof parent, "t%u", (unsigned)rand_r(seed) % i);
        begun(h, xid, parent, rand_r(seed) % 3 == 0 ? "'mode':'XA','order':'reverse'" : "'mode':'XA'");
    }
    for (unsigned i = 0; i < BRANCHES; i++) {
        const int kind = rand_r(seed) % 3;
        snprintf(xid, sizeof xid, "t%u", (unsigned)rand_r(seed) % NODES);
        snprintf(args, sizeof args, "{'xid':'%s','branch':'%c%u',%s}", xid, kind == 0 ? 's' : 'b',
                 kind == 0 ? (*steps)++ : i,
                 kind == 0   ? CALLBACK
                 : kind == 1 ? "'resource':'a'"
                             : "'confirmUrl':'','cancelUrl':'http://p/x'");
        ok(h, kind == 0 ? COMMAND_TXN_STEP : COMMAND_TXN_BRANCH, args);
    }
}

/* Reports a random due call.  Returns whether it has succeeded. */
static bool report_any(struct sm_harness *h, unsigned *seed, unsigned *steps)
{
    struct sm_work_cursor cursor = {0};
    struct sm_work work;
    char xid[8] = "", branch[8] = "", last_step[16];
    unsigned seen = 0, attempt = 0;
    snprintf(last_step, sizeof last_step, "s%u", *steps - 1);
    sm_work_begin(h->sm, &cursor);
    while (sm_work_next(h->sm, &cursor, INT64_MAX - 1, &work)) {
        if (work.branch.base[0] == 's')
            assert_memory_equal(work.branch.base, last_step, work.branch.size);
        if ((unsigned)rand_r(seed) % ++seen != 0)
            continue;
        snprintf(xid, sizeof xid, "%.*s", (int)work.xid.size, (const char *)work.xid.base);
        snprintf(branch, sizeof branch, "%.*s", (int)work.branch.size, (const char *)work.branch.base);
        attempt = work.attempt;
    }
    sm_work_end(h->sm, &cursor);
    const enum sm_outcome outcome = rand_r(seed) % 4 != 0 ? SM_OUTCOME_SUCCESS : SM_OUTCOME_ERROR;
    if (seen == 0)
        return false;
    assert_int_equal(report_attempt(h, xid, branch, SM_OP_CANCEL, attempt, outcome), ASSENT_OK);
    *steps -= outcome == SM_OUTCOME_SUCCESS && branch[0] == 's';
    return outcome == SM_OUTCOME_SUCCESS;
}

static void every_branch_is_cancelled_once_despite_pauses(void **state)
{
    (void)state;
    for (unsigned run = 1; run <= 60; run++) {
        struct sm_harness h;
        unsigned seed = run, steps = 0, left = BRANCHES;
        sm_harness_open(&h);
        reach_level(&h, 16);
        build_tree(&h, &seed, &steps);
        assert_int_equal(rollback(&h, "t0"), ASSENT_OK);
        for (unsigned turn = 0; strcmp(status(&h, "t0"), "ROLLED_BACK") != 0; turn++) {
            char xid[8];
            assert_true(turn < 1000);
            snprintf(xid, sizeof xid, "t%u", (unsigned)rand_r(&seed) % NODES);
            if (strcmp(status(&h, xid), "SUSPENDED") == 0)
                assert_int_equal(act(&h, xid, "resume"), ASSENT_OK);
            else if (rand_r(&seed) % 3 == 0)
                (void)act(&h, xid, rand_r(&seed) % 2 == 0 ? "pause" : "retry"); /* it may have ended */
            left -= report_any(&h, &seed, &steps);
        }
        assert_int_equal(left, 0);
        assert_string_equal(due(&h), "");
        sm_harness_close(&h);
    }
}

int main(void)
{
#define T(f) cmocka_unit_test_setup_teardown(f, sm_harness_setup, sm_harness_teardown)
    static const struct CMUnitTest tests[] = {
        T(steps_are_cancelled_in_reverse_across_the_tree),
        T(below_level_19_a_commit_confirms_the_tries_at_once),
        T(the_tries_of_one_service_are_confirmed_in_order),
        T(the_tries_of_different_services_are_confirmed_at_once),
        T(confirms_wait_for_prepared_branches_and_descendants),
        T(the_application_gets_its_time_for_the_branches_before_held_confirms),
        T(held_confirms_follow_a_pause_or_a_skip_in_their_order),
        T(a_child_with_steps_does_not_roll_back_alone),
        T(a_saga_leaves_the_steps_to_its_child),
        T(a_registration_is_refused_with_its_cause),
        T(prepared_branches_do_not_wait_for_a_dead_child),
        T(below_level_16_they_wait),
        cmocka_unit_test(every_branch_is_cancelled_once_despite_pauses),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
