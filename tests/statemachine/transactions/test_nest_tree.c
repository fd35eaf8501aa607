/* Nested transactions as a tree: what is told and shown of it, its freezes and its limits. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "trees.h"

/* ---- what is told: "q:COMMITTED" of every status, with "!" where nothing follows ---- */

static void on_event(void *data, const struct sm_event *e)
{
    char *said = data;
    size_t n = strlen(said);
    if (e->kind == SM_EVENT_STATUS && n < 900)
        snprintf(said + n, 1024 - n, "%s%.*s:%s%s%s", n > 0 ? " " : "", (int)e->xid.size,
                 (const char *)e->xid.base, e->status, e->final ? "!" : "", e->asked ? "?" : "");
}

static void a_nested_saga_has_the_last_word_when_nobody_can_turn_it(void **state)
{
    struct sm_harness *h = *state;
    char said[1024] = "";
    begun(h, "p", "", BRANCH);
    begun(h, "q", "p", STEP);
    begun(h, "r", "q", STEP);
    sm_on_event(h->sm, on_event, said);
    report(h, "r", "01", ACTION, SUCCESS);
    report(h, "q", "01", ACTION, SUCCESS);
    assert_string_equal(said, "r:COMMITTED q:COMMITTED");
    said[0] = 0;
    assert_int_equal(commit(h, "p"), ASSENT_OK);
    assert_string_equal(said, "p:COMMITTING q:COMMITTED! r:COMMITTED!");
    said[0] = 0;
    report(h, "p", "b", CONFIRM, SUCCESS);
    assert_string_equal(said, "p:COMMITTED!"); /* the others are not told again */
}

static void a_saga_that_may_turn_is_not_final(void **state)
{
    struct sm_harness *h = *state;
    char said[1024] = "";
    begun(h, "p", "", BRANCH);
    begun(h, "q", "p", STEP);
    sm_on_event(h->sm, on_event, said);
    report(h, "q", "01", ACTION, SUCCESS);
    assert_int_equal(rollback(h, "p"), ASSENT_OK);
    report(h, "q", "01", COMPENSATE, SUCCESS);
    report(h, "p", "b", CANCEL, SUCCESS);
    assert_string_equal(said, "q:COMMITTED p:ROLLING_BACK? q:ROLLING_BACK? q:ROLLED_BACK!? p:ROLLED_BACK!?");
}

static void what_a_stopped_transaction_left_committed_is_final(void **state)
{
    struct sm_harness *h = *state;
    char said[1024] = "";
    begun(h, "p", "", BRANCH);
    begun(h, "q", "p", STEP);
    begun(h, "r", "q", BRANCH);
    assert_int_equal(commit(h, "r"), ASSENT_OK);
    report(h, "q", "01", ACTION, SUCCESS);
    stands(h, "q", "COMMITTED");
    stands(h, "r", "PREPARING");
    sm_on_event(h->sm, on_event, said);
    ok(h, COMMAND_TXN_ACT, "{'xid':'p','act':'force','by':'ann','reason':'lost'}");
    assert_string_equal(said, "p:STOPPED! q:COMMITTED! r:COMMITTING");
}

static void a_new_parent_does_not_get_the_child_of_a_former_one(void **state)
{
    enum { DAY_MS = 86400000 };
    struct sm_harness *h = *state;
    ok(h, COMMAND_FEATURE_LEVEL, "{'level':23,'draw':258,'cluster':5,'incarnation':1,'wallUs':1}");
    begun(h, "p", "", "'timeoutMs':0");
    begun(h, "q", "p", BRANCH);
    begun(h, "q", "p", BRANCH);
    assert_int_equal(commit(h, "q"), ASSENT_OK);
    assert_int_equal(commit(h, "p"), ASSENT_OK);
    sm_advance(h, DAY_MS);
    report(h, "q", "b", CONFIRM, SUCCESS);
    sm_advance(h, 6 * DAY_MS + 1000);
    ok(h, COMMAND_TICK, "{}");
    stands(h, "p", "");
    begun(h, "p", "", "'timeoutMs':0");
    assert_int_equal(begin(h, "q", "p", BRANCH), ASSENT_EXISTS);
}

/* ---- freezes ---- */

static int freeze(struct sm_harness *h, const char *xid, const char *resource)
{
    char args[128];
    snprintf(args, sizeof(args), "{'xid':'%s','resource':'%s','waitMs':1000}", xid, resource);
    return sm_run(h, COMMAND_FREEZE, args);
}

static void nobody_waits_for_who_waits_for_it(void **state)
{
    struct sm_harness *h = *state;
    begun(h, "p", "", BRANCH);
    begun(h, "q", "p", BRANCH); /* two siblings and one below */
    begun(h, "r", "p", BRANCH);
    begun(h, "s", "q", BRANCH);
    assert_int_equal(freeze(h, "p", "a"), ASSENT_OK);
    assert_int_equal(freeze(h, "q", "b"), ASSENT_OK);
    assert_int_equal(freeze(h, "s", "a"), ASSENT_DEADLOCK); /* an ancestor's */
    assert_int_equal(freeze(h, "p", "b"), ASSENT_DEADLOCK); /* a child's, kept to the own decision */
    assert_int_equal(freeze(h, "r", "b"), ASSENT_DEADLOCK); /* a sibling's: refused too */
    begun(h, "x", "", BRANCH);
    assert_int_equal(freeze(h, "x", "c"), ASSENT_OK);
    assert_int_equal(freeze(h, "x", "a"), ASSENT_OK); /* nobody waits for x: in line */
    assert_string_equal(sm_text(h, "status"), "WAITING");
    assert_int_equal(freeze(h, "s", "c"), ASSENT_DEADLOCK); /* x waits for p, p for q, q for s */
    begun(h, "y", "", BRANCH);
    assert_int_equal(freeze(h, "y", "b"), ASSENT_OK); /* a stranger waits */
    assert_string_equal(sm_text(h, "status"), "WAITING");
    assert_int_equal(rollback(h, "q"), ASSENT_OK);
    report(h, "s", "b", CANCEL, SUCCESS);
    report(h, "q", "b", CANCEL, SUCCESS);
    assert_int_equal(freeze(h, "p", "c"), ASSENT_DEADLOCK); /* x waits for p itself */
}

static void a_saga_lets_go_by_itself(void **state)
{
    struct sm_harness *h = *state;
    begun(h, "p", "", BRANCH);
    begun(h, "q", "p", STEP);
    begun(h, "r", "p", STEP);
    assert_int_equal(freeze(h, "q", "a"), ASSENT_OK);
    assert_int_equal(freeze(h, "r", "a"), ASSENT_OK);
    assert_string_equal(sm_text(h, "status"), "WAITING");
    report(h, "q", "01", ACTION, SUCCESS);
    ok(h, COMMAND_FREEZE, "{'xid':'r','resource':'a'}");
    assert_string_equal(sm_text(h, "status"), "GRANTED");
}

/* ---- begin, limits and listing ---- */

static void only_what_goes_forward_takes_children(void **state)
{
    struct sm_harness *h = *state;
    assert_int_equal(begin(h, "q", "p", BRANCH), ASSENT_TXN_NOT_FOUND);
    assert_int_equal(begin(h, "p", "p", BRANCH), ASSENT_TXN_NOT_FOUND);
    begun(h, "p", "", BRANCH);
    begun(h, "q", "p", BRANCH);
    assert_int_equal(begin(h, "q", "", BRANCH), ASSENT_EXISTS); /* inside is not outside */
    assert_int_equal(commit(h, "q"), ASSENT_OK);
    assert_int_equal(begin(h, "r", "q", BRANCH), ASSENT_TXN_DECIDED); /* it has voted */
    assert_int_equal(commit(h, "p"), ASSENT_OK);
    assert_int_equal(begin(h, "r", "p", STEP), ASSENT_TXN_DECIDED);
    begun(h, "q", "p", BRANCH); /* a repetition is answered all the same */
    assert_string_equal(sm_text(h, "status"), "COMMITTING");
    begun(h, "o", "", BRANCH);
    assert_int_equal(rollback(h, "o"), ASSENT_OK);
    assert_int_equal(begin(h, "r", "o", BRANCH), ASSENT_TXN_DECIDED);
    assert_int_equal(sm_run(h, COMMAND_MESSAGE_PREPARE, "{'xid':'m','parent':'p'}"), ASSENT_INVALID);
    stands(h, "r", "");
}

static void depth_and_number_have_limits(void **state)
{
    struct sm_harness *h = *state;
    char xid[16], parent[16] = "";
    for (int i = 0; i <= 16; i++) {
        snprintf(xid, sizeof(xid), "d%02d", i);
        begun(h, xid, parent, "");
        snprintf(parent, sizeof(parent), "d%02d", i);
    }
    assert_int_equal(begin(h, "deeper", parent, ""), ASSENT_LIMIT);
    for (int i = 16; i < 1000; i++) {
        snprintf(xid, sizeof(xid), "w%04d", i);
        begun(h, xid, i % 2 ? "d00" : "d05", i % 3 ? "" : "'steps':[]");
    }
    assert_int_equal(begin(h, "one-more", "d09", ""), ASSENT_LIMIT); /* counted at the outermost */
    assert_int_equal(sm_ask(h, QUERY_TXN_TREE, "{'xid':'d00'}"), ASSENT_OK);
    assert_int_equal(sm_count(h, "nodes"), 1000);
    assert_int_equal(sm_uint(h, "omitted"), 1);
    assert_int_equal(rollback(h, "d00"), ASSENT_OK); /* all of them, in one command */
    stands(h, "d16", "ROLLED_BACK");
    stands(h, "w0999", "ROLLED_BACK");
    stands(h, "d00", "ROLLED_BACK");
}

static void a_tree_shows_parents_before_children(void **state)
{
    struct sm_harness *h = *state;
    begun(h, "p", "", "");
    begun(h, "q", "p", "");
    begun(h, "s", "p", STEP);
    begun(h, "r", "q", "");
    assert_int_equal(sm_ask(h, QUERY_TXN_TREE, "{'xid':'p'}"), ASSENT_OK);
    static const struct {
        const char *xid, *parent;
        unsigned depth;
    } rows[] = {{"p", "", 0}, {"q", "p", 1}, {"r", "q", 2}, {"s", "p", 1}};
    assert_int_equal(sm_count(h, "nodes"), 4);
    for (unsigned i = 0; i < 4; i++) {
        char path[40];
        snprintf(path, sizeof(path), "nodes.%u.xid", i);
        assert_string_equal(sm_text(h, path), rows[i].xid);
        snprintf(path, sizeof(path), "nodes.%u.parent", i);
        assert_string_equal(sm_text(h, path), rows[i].parent);
        snprintf(path, sizeof(path), "nodes.%u.depth", i);
        assert_int_equal(sm_uint(h, path), rows[i].depth);
    }
    assert_int_equal(sm_ask(h, QUERY_TXN_TREE, "{'xid':'q'}"), ASSENT_OK);
    assert_string_equal(sm_text(h, "root"), "p");
    assert_int_equal(sm_count(h, "nodes"), 2);
    assert_int_equal(sm_ask(h, QUERY_TXN_TREE, "{'xid':'none'}"), ASSENT_TXN_NOT_FOUND);
}

static void children_stay_until_the_outermost_has_ended(void **state)
{
    struct sm_harness *h = *state;
    ok(h, COMMAND_TXN_BEGIN, "{'xid':'p','timeoutMs':0}");
    begun(h, "q", "p", STEP);
    report(h, "q", "01", ACTION, SUCCESS);
    for (int i = 0; i < 3; i++) {
        sm_advance(h, 8ll * 24 * 3600 * 1000);
        ok(h, COMMAND_TICK, "{}");
        stands(h, "q", "COMMITTED"); /* it may still have to go back */
    }
    assert_int_equal(rollback(h, "p"), ASSENT_OK);
    assert_string_equal(due(h), "q/01:compensate");
    report(h, "q", "01", COMPENSATE, SUCCESS);
    stands(h, "p", "ROLLED_BACK");
    for (int i = 0; i < 2; i++) {
        sm_advance(h, 8ll * 24 * 3600 * 1000);
        ok(h, COMMAND_TICK, "{}");
    }
    stands(h, "p", "");
    stands(h, "q", "");
    sm_reincarnate(h);
    begun(h, "p", "", ""); /* nothing of it is left */
    assert_int_equal(sm_ask(h, QUERY_TXN_TREE, "{'xid':'p'}"), ASSENT_OK);
    assert_int_equal(sm_count(h, "nodes"), 1);
}

int main(void)
{
#define T(f) cmocka_unit_test_setup_teardown(f, sm_harness_setup, sm_harness_teardown)
    static const struct CMUnitTest tests[] = {
        T(a_nested_saga_has_the_last_word_when_nobody_can_turn_it),
        T(a_saga_that_may_turn_is_not_final),
        T(what_a_stopped_transaction_left_committed_is_final),
        T(a_new_parent_does_not_get_the_child_of_a_former_one),
        T(nobody_waits_for_who_waits_for_it),
        T(a_saga_lets_go_by_itself),
        T(only_what_goes_forward_takes_children),
        T(depth_and_number_have_limits),
        T(a_tree_shows_parents_before_children),
        T(children_stay_until_the_outermost_has_ended),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
