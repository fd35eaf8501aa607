/* Incarnations: which transactions get one, and how prepared ids lead back to their transaction. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "common/codec/bytes.h"
#include "common/codec/prepared.h"
#include "sm_harness.h"

#define DRAWN    "xa-0123456789abcdef0123456789abcdef"
#define UUID     "3f2b8c1e-9d4a-4c7b-8e21-5a6f7b8c9d0e"
#define LONG_NS  "payments-prod-europe-west-0123456789-0123456789"
#define ID_BYTES (PREPARED_LISTED_BYTES_MAX + 1)

static void ok(struct sm_harness *h, uint32_t type, const char *args)
{
    if (sm_run(h, type, args) != ASSENT_OK)
        fail_msg("%s: %s", args, sm_detail(h));
}

static int run_with(struct sm_harness *h, uint32_t type, const char *field, const char *value)
{
    char args[400];
    snprintf(args, sizeof args, "{'%s':'%s'}", field, value);
    return sm_run(h, type, args);
}

static void set_level(struct sm_harness *h, int level, int draw)
{
    char args[100];
    snprintf(args, sizeof args, "{'level':%d,'draw':%d,'cluster':8,'incarnation':%d}", level, draw, draw);
    ok(h, COMMAND_FEATURE_LEVEL, args);
}

static struct sm_harness *start(void **state, int level)
{
    set_level(*state, level, 9);
    ok(*state, COMMAND_RESOURCE_PUT,
       "{'resource':'r','kind':'postgresql','address':'h:1','database':'d','user':'u'}");
    return *state;
}

/* `xid` NULL: a generated one.  Gives the prepared id of its branch. */
static int begin(struct sm_harness *h, const char *ns, const char *xid, char id[ID_BYTES])
{
    char args[400], field[200] = "";
    if (xid != NULL)
        snprintf(field, sizeof field, "'xid':'%s',", xid);
    snprintf(args, sizeof args, "{%s'mode':'XA','timeoutMs':0,'branches':[{'branch':'b','resource':'r'}]}",
             field);
    h->session.ns = bytes_of(ns);
    const int rv = sm_run(h, COMMAND_TXN_BEGIN, args);
    snprintf(id, ID_BYTES, "%s", rv == ASSENT_OK ? sm_text(h, "preparedIds.b") : "");
    return rv;
}

static void commit_and_forget(struct sm_harness *h, const char *xid)
{
    char args[300];
    assert_int_equal(run_with(h, COMMAND_TXN_COMMIT, "xid", xid), ASSENT_OK);
    snprintf(args, sizeof args, "{'xid':'%s','branch':'b','op':1,'attempt':0,'success':true}", xid);
    ok(h, COMMAND_BRANCH_REPORT, args);
    sm_advance(h, INT64_C(40) * 24 * 3600 * 1000);
    ok(h, COMMAND_TICK, "{}");
    snprintf(args, sizeof args, "{'xid':'%s'}", xid);
    assert_int_equal(sm_ask(h, QUERY_TXN, args), ASSENT_TXN_NOT_FOUND);
}

static enum sm_fate scan(struct sm_harness *h, const char *id)
{
    struct prepared_branch read;
    uint8_t xid[STORED_XID_BYTES_MAX];
    const char *status;
    assert_true(prepared_read(&read, bytes_of(id)));
    return sm_fate(h->sm, (struct assent_bytes){xid, sm_prepared_xid(h->sm, &read, xid)}, read.incarnation,
                   bytes_of("b"), &status);
}

static const char *resolve(struct sm_harness *h, const char *id)
{
    assert_int_equal(run_with(h, COMMAND_TXN_RESOLVE, "preparedId", id), ASSENT_OK);
    return sm_text(h, "decision");
}

static void only_an_xid_that_cannot_recur_and_fits_has_none(void **state)
{
    static const struct {
        const char *ns, *xid;
        bool has;
    } rows[] = {{"", "order-1", true},
                {"shop", "order-1", true},
                {"", UUID, true},
                {"", NULL, false},
                {"12345678901", NULL, false},
                {"123456789012", NULL, true},
                {LONG_NS, NULL, true},
                {"", DRAWN, false},
                {"shop", DRAWN, false},
                {"123456789", DRAWN, true},
                {"", DRAWN "0", true},
                {LONG_NS, UUID UUID UUID "01234567890123456789", true}};
    struct sm_harness *h = start(state, 8);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        char id[ID_BYTES], again[ID_BYTES];
        assert_int_equal(begin(h, rows[i].ns, rows[i].xid, id), ASSENT_OK);
        const char *incarnation = sm_text(h, "incarnation");
        assert_int_equal(strlen(incarnation), rows[i].has ? INCARNATION_DIGITS : 0);
        assert_non_null(strstr(id, incarnation));
        assert_int_equal(strchr(id, '/') != NULL, rows[i].has);
        assert_int_equal(scan(h, id), SM_FATE_OPEN);
        assert_string_equal(resolve(h, id), "WAIT");
        if (rows[i].xid == NULL)
            continue;
        assert_string_equal(sm_text(h, "xid"), rows[i].xid);
        assert_int_equal(begin(h, rows[i].ns, rows[i].xid, again), ASSENT_OK);
        assert_string_equal(again, id);
    }
}

static void what_began_before_the_upgrade_keeps_its_names(void **state)
{
    struct sm_harness *h = start(state, 7);
    char id[ID_BYTES];
    assert_int_equal(begin(h, LONG_NS, NULL, id), ASSENT_TOO_LARGE);
    assert_int_equal(begin(h, "shop", "t", id), ASSENT_OK);
    set_level(h, 8, 9);
    assert_int_equal(begin(h, "shop", "t", id), ASSENT_OK);
    assert_string_equal(id, "assent:000000000009:shop@t:b");
    assert_null(sm_node(h, "incarnation"));
    ok(h, COMMAND_TXN_BRANCH, "{'xid':'t','branch':'c','resource':'r'}");
    assert_string_equal(sm_text(h, "preparedId"), "assent:000000000009:shop@t:c");
    ok(h, COMMAND_TXN_COMMIT, "{'xid':'t'}");
    assert_string_equal(resolve(h, id), "COMMIT");
}

static void a_branch_does_not_follow_a_later_transaction_of_its_xid(void **state)
{
    struct sm_harness *h = start(state, 8);
    static const char *const xids[] = {"t", UUID};
    for (size_t i = 0; i < 2; i++) {
        char first[ID_BYTES], second[ID_BYTES];
        assert_int_equal(begin(h, "shop", xids[i], first), ASSENT_OK);
        commit_and_forget(h, xids[i]);
        assert_int_equal(begin(h, "shop", xids[i], second), ASSENT_OK);
        assert_string_not_equal(first, second);
        assert_int_equal(run_with(h, COMMAND_TXN_COMMIT, "xid", xids[i]), ASSENT_OK);
        sm_reincarnate(h);
        assert_int_equal(scan(h, first), SM_FATE_UNKNOWN);
        assert_string_equal(resolve(h, first), "ROLLBACK");
        assert_int_equal(scan(h, first), SM_FATE_ROLLBACK);
        assert_string_equal(resolve(h, second), "COMMIT");
        h->session.ns = bytes_of("loans");
        assert_int_equal(run_with(h, COMMAND_TXN_RESOLVE, "preparedId", second), ASSENT_INVALID);
    }
}

static void a_restored_cluster_presumes_abort_only_for_its_own_incarnations(void **state)
{
    struct sm_harness *h = start(state, 8);
    char before[ID_BYTES], since[ID_BYTES];
    assert_int_equal(begin(h, "", "t", before), ASSENT_OK);
    commit_and_forget(h, "t");
    set_level(h, 8, 10);
    assert_int_equal(begin(h, "", "u", since), ASSENT_OK);
    commit_and_forget(h, "u");
    assert_int_equal(scan(h, since), SM_FATE_UNKNOWN);
    assert_int_equal(begin(h, "", "t", since), ASSENT_OK); /* the application tries again */
    assert_int_equal(scan(h, before), SM_FATE_LOST);
    assert_string_equal(resolve(h, before), "OPERATOR");
    commit_and_forget(h, "t");
    assert_int_equal(scan(h, before), SM_FATE_OPERATOR);
}

static void an_id_composed_without_the_incarnation_follows_its_xid(void **state)
{
    struct sm_harness *h = start(state, 8);
    char id[ID_BYTES];
    assert_int_equal(begin(h, "", "t", id), ASSENT_OK);
    ok(h, COMMAND_TXN_COMMIT, "{'xid':'t'}");
    assert_string_equal(resolve(h, "assent:000000000009:t:b"), "COMMIT");
}

int main(void)
{
#define T(f) cmocka_unit_test_setup_teardown(f, sm_harness_setup, sm_harness_teardown)
    const struct CMUnitTest tests[] = {
        T(only_an_xid_that_cannot_recur_and_fits_has_none),
        T(what_began_before_the_upgrade_keeps_its_names),
        T(a_branch_does_not_follow_a_later_transaction_of_its_xid),
        T(a_restored_cluster_presumes_abort_only_for_its_own_incarnations),
        T(an_id_composed_without_the_incarnation_follows_its_xid),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
