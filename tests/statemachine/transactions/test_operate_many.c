/* Acts of operators on many transactions at a time. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "acts.h"

/* ---- many ---- */

static int many(struct sm_harness *h, const char *what, const char *filter)
{
    return sm_run(
        h, COMMAND_TXN_ACT_MANY,
        format("{'act':'%s','by':'ann','reason':'r'%s%s}", what, filter[0] != '\0' ? "," : "", filter));
}

static void one_command_acts_on_what_a_filter_finds(void **state)
{
    struct sm_harness *h = *state;
    make(h, "a", "COMMITTING");
    make(h, "b", "RUNNING");
    make(h, "c", "COMMITTED");
    make(h, "d", "RUNNING?");
    assert_int_equal(many(h, "pause", "'mode':'TCC'"), ASSENT_OK);
    assert_int_equal(sm_uint(h, "acted"), 1); /* c has ended: it is not met */
    assert_int_equal(sm_uint(h, "refused"), 0);
    assert_string_equal(sm_text(h, "next"), "");
    assert_string_equal(status_of(h, "a"), "SUSPENDED");
    assert_int_equal(many(h, "pause", "'mode':'SAGA'"), ASSENT_OK);
    assert_int_equal(sm_uint(h, "acted"), 1);
    assert_int_equal(sm_uint(h, "refused"), 1); /* d waits already */
    assert_int_equal(many(h, "resume", "'status':'SUSPENDED'"), ASSENT_OK);
    assert_int_equal(sm_uint(h, "acted"), 3);
    assert_int_equal(many(h, "force", "'failing':true,'errorText':'http 500','mode':'SAGA'"), ASSENT_OK);
    assert_int_equal(sm_uint(h, "acted"), 2);
    assert_string_equal(status_of(h, "b"), "STOPPED");
    assert_string_equal(status_of(h, "a"), "COMMITTING");
    asked(h, QUERY_AUDIT, "{'xid':'b'}");
    assert_int_equal(sm_count(h, "acts"), 3);
    asked(h, QUERY_AUDIT, "{'limit':2}"); /* rows of one command each have their place */
    assert_string_equal(sm_text(h, "acts.0.act"), "force");
    assert_string_equal(sm_text(h, "acts.1.act"), "force");
    assert_true(sm_uint(h, "acts.0.position") == sm_uint(h, "acts.1.position"));
    const char *first = format("%s", sm_text(h, "acts.0.xid"));
    assert_string_not_equal(first, sm_text(h, "acts.1.xid"));
}

static void many_are_done_page_by_page(void **state)
{
    struct sm_harness *h = *state;
    for (int i = 0; i < 10; i++)
        ok(h, COMMAND_TXN_BEGIN, format("{'xid':'t%d','timeoutMs':0,'businessType':'pay'}", i));
    char after[64] = "";
    uint64_t acted = 0;
    int pages = 0;
    do {
        assert_int_equal(many(h, "pause",
                              format("'businessType':'pay','limit':3%s%s%s", after[0] ? ",'after':'" : "",
                                     after, after[0] ? "'" : "")),
                         ASSENT_OK);
        acted += sm_uint(h, "acted");
        assert_int_equal(sm_uint(h, "refused"), 0); /* none is met twice, though all still match */
        snprintf(after, sizeof(after), "%s", sm_text(h, "next"));
        pages++;
    } while (after[0] != '\0');
    assert_int_equal(acted, 10);
    assert_int_equal(pages, 4);
}

/* ACT_BRANCHES_MAX_OLD is 8 here: three transactions of two branches, and a fourth that
 * reaches it. */
static void a_page_of_large_transactions_ends_earlier(void **state)
{
    struct sm_harness *h = *state;
    for (int i = 0; i < 10; i++)
        make(h, format("t%d", i), "COMMITTING");
    static const uint64_t expected[] = {4, 4, 2};
    char after[64] = "";
    for (int i = 0; i < 3; i++) {
        assert_int_equal(many(h, "pause",
                              format("'mode':'TCC','order':'oldest'%s%s%s", after[0] ? ",'after':'" : "",
                                     after, after[0] ? "'" : "")),
                         ASSENT_OK);
        assert_int_equal(sm_uint(h, "acted"), expected[i]);
        snprintf(after, sizeof(after), "%s", sm_text(h, "next"));
        assert_true((after[0] == '\0') == (i == 2));
    }
    for (int i = 0; i < 10; i++)
        assert_string_equal(status_of(h, format("t%d", i)), "SUSPENDED");
}

static void an_act_on_all_must_say_which(void **state)
{
    static const struct {
        const char *act, *filter, *says;
    } rows[] = {
        {"force", "", "which"},
        {"force", "'limit':1000,'order':'oldest'", "which"},
        {"skip", "'mode':'TCC'", "one"},
        {"explode", "'mode':'TCC'", "act"},
        {"force", "'status':'GONE'", "status"},
        {"force", "'status':'ACTIVE','after':'t1'", "after"},
    };
    struct sm_harness *h = *state;
    begin(h, "t");
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        assert_int_equal(many(h, rows[i].act, rows[i].filter), ASSENT_INVALID);
        assert_non_null(strstr(sm_detail(h), rows[i].says));
    }
    assert_string_equal(status_of(h, "t"), "ACTIVE");
    assert_int_equal(many(h, "force", "'status':'COMMITTED'"), ASSENT_OK); /* ended ones: nobody */
    assert_int_equal(sm_uint(h, "acted") + sm_uint(h, "refused"), 0);
    assert_int_equal(recorded(h), 0);
}

static void a_repeated_key_acts_once(void **state)
{
    struct sm_harness *h = *state;
    make(h, "t", "COMMITTING");
    h->session.kind = SESSION_KEY;
    h->session.key = (struct assent_bytes){(const uint8_t *)"page-1", 6};
    for (int i = 0; i < 3; i++) {
        assert_int_equal(many(h, "retry", "'mode':'TCC'"), ASSENT_OK);
        assert_int_equal(sm_uint(h, "acted"), 1);
    }
    assert_int_equal(recorded(h), 1);
}

static void a_filter_that_filters_nothing_is_refused(void **state)
{
    static const char *const empty[] = {"'errorText':''", "'status':''", "'mode':''", "'outcome':''",
                                        "'failing':false"};
    struct sm_harness *h = *state;
    make(h, "a", "RUNNING");
    assert_int_equal(many(h, "retry", empty[0]), ASSENT_OK); /* as released */
    assert_int_equal(sm_run(h, COMMAND_FEATURE_LEVEL, "{'level':16}"), ASSENT_OK);
    for (size_t i = 0; i < sizeof empty / sizeof *empty; i++) {
        char beside[64];
        snprintf(beside, sizeof beside, "'olderThanMs':1,%s", empty[i]);
        assert_int_equal(many(h, "retry", empty[i]), ASSENT_INVALID);
        assert_int_equal(many(h, "force", beside), ASSENT_INVALID);
        assert_int_equal(many(h, "back", beside), ASSENT_INVALID);
        assert_int_equal(many(h, "retry", beside), ASSENT_OK);
    }
    assert_int_equal(many(h, "force", "'olderThanMs':0,'fromUs':0"), ASSENT_INVALID);
    assert_int_equal(sm_run(h, COMMAND_FEATURE_LEVEL, "{'level':30}"), ASSENT_OK);
    for (size_t i = 0; i < 4; i++)
        assert_int_equal(many(h, "pause", format("'olderThanMs':1,%s", empty[i])), ASSENT_INVALID);
    assert_string_equal(status_of(h, "a"), "RUNNING");
}

static unsigned long long read_created_us(struct sm_harness *h, const char *xid)
{
    asked(h, QUERY_TXN, format("{'xid':'%s'}", xid));
    return sm_uint(h, "createdUs");
}

static void only_previewed_transactions_are_affected(void **state)
{
    static const char *const xids[] = {"a", "b", "changed", "reused", "tcc"};
    struct sm_harness *h = *state;
    char rows[640] = "{'xid':'gone','createdUs':1}", filter[800];
    assert_int_equal(sm_run(h, COMMAND_FEATURE_LEVEL, "{'level':16}"), ASSENT_OK);
    for (size_t i = 0; i < 6; i++) { /* the first one twice */
        if (i < 5)
            make(h, xids[i], i == 4 ? "COMMITTING" : "RUNNING");
        const unsigned long long created_us = read_created_us(h, xids[i % 5]) - (i == 3);
        snprintf(rows + strlen(rows), sizeof rows - strlen(rows), ",{'xid':'%s','createdUs':%llu%s}",
                 xids[i % 5], created_us, i == 2 ? ",'status':'SUSPENDED'" : "");
    }
    make(h, "later", "RUNNING");
    assert_int_equal(many(h, "force", "'mode':'SAGA','only':[]"), ASSENT_OK);
    assert_int_equal(sm_uint(h, "acted"), 0);
    snprintf(filter, sizeof filter, "'only':[%s]", rows);
    assert_int_equal(many(h, "resume", filter), ASSENT_OK);
    assert_int_equal(sm_uint(h, "refused"), 3);
    assert_int_equal(sm_count(h, "refusals"), 3);
    char after[96] = "";
    for (int page = 0; page < 3; page++) {
        snprintf(filter, sizeof filter, "'mode':'SAGA','limit':1,'after':'%s','only':[%s]", after, rows);
        assert_int_equal(many(h, "force", filter), ASSENT_OK);
        assert_int_equal(sm_uint(h, "acted"), page < 2);
        snprintf(after, sizeof after, "%s", sm_text(h, "next"));
    }
    assert_string_equal(after, "");
    assert_string_equal(status_of(h, "a"), "STOPPED");
    assert_string_equal(status_of(h, "b"), "STOPPED");
    assert_string_equal(status_of(h, "changed"), "RUNNING");
    assert_string_equal(status_of(h, "reused"), "RUNNING");
    assert_string_equal(status_of(h, "later"), "RUNNING");
    assert_string_equal(status_of(h, "tcc"), "COMMITTING");
}

int main(void)
{
#define T(f) cmocka_unit_test_setup_teardown(f, sm_harness_setup, sm_harness_teardown)
    static const struct CMUnitTest tests[] = {
        T(one_command_acts_on_what_a_filter_finds),
        T(many_are_done_page_by_page),
        T(a_page_of_large_transactions_ends_earlier),
        T(an_act_on_all_must_say_which),
        T(a_repeated_key_acts_once),
        T(a_filter_that_filters_nothing_is_refused),
        T(only_previewed_transactions_are_affected),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
