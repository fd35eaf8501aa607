/* Namespaces: two tenants that use the same names never meet. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "common/codec/bytes.h"
#include "sm_harness.h"

#define ok(h, type, args) assert_int_equal(sm_run(h, type, args), ASSENT_OK)

/* The namespace of what follows; "" is the default one. */
static void enter(struct sm_harness *h, const char *ns)
{
    h->session.ns = bytes_of(ns);
}

/* What a list of the last result holds under a key, joined by blanks. */
static const char *column(struct sm_harness *h, const char *list, const char *key)
{
    static char joined[2048];
    size_t at = 0;
    joined[0] = '\0';
    for (uint32_t i = 0; i < sm_count(h, list); i++) {
        char path[96];
        snprintf(path, sizeof(path), "%s.%u.%s", list, i, key);
        at += (size_t)snprintf(joined + at, sizeof(joined) - at, "%s%s", i > 0 ? " " : "", sm_text(h, path));
        assert_true(at < sizeof(joined));
    }
    return joined;
}

static const char *listed(struct sm_harness *h, const char *args)
{
    assert_int_equal(sm_ask(h, QUERY_TXN_LIST, args), ASSENT_OK);
    return column(h, "transactions", "xid");
}

static const char *const tenants[] = {"", "red", "blue"};
enum { TENANTS = 3 };

static void equal_xids_are_different_transactions(void **state)
{
    struct sm_harness *h = *state;
    for (int i = 0; i < TENANTS; i++) {
        enter(h, tenants[i]);
        ok(h, COMMAND_TXN_BEGIN,
           i == 0   ? "{'xid':'t','owner':'default'}"
           : i == 1 ? "{'xid':'t','owner':'red'}"
                    : "{'xid':'t','owner':'blue'}");
        assert_string_equal(sm_text(h, "xid"), "t");
    }
    enter(h, "red");
    ok(h, COMMAND_TXN_COMMIT, "{'xid':'t'}");
    for (int i = 0; i < TENANTS; i++) {
        enter(h, tenants[i]);
        assert_int_equal(sm_ask(h, QUERY_TXN, "{'xid':'t'}"), ASSENT_OK);
        assert_string_equal(sm_text(h, "xid"), "t");
        assert_string_equal(sm_text(h, "owner"), i == 0 ? "default" : tenants[i]);
        assert_string_equal(sm_text(h, "status"), i == 1 ? "COMMITTED" : "ACTIVE");
    }
    enter(h, "green");
    assert_int_equal(sm_ask(h, QUERY_TXN, "{'xid':'t'}"), ASSENT_TXN_NOT_FOUND);
}

/* Also to somebody who makes a namespace's name up as a part of an xid. */
static void a_name_cannot_reach_into_a_namespace(void **state)
{
    struct sm_harness *h = *state;
    enter(h, "red");
    ok(h, COMMAND_TXN_BEGIN, "{'xid':'t'}");
    enter(h, "");
    assert_int_equal(sm_ask(h, QUERY_TXN, "{'xid':'red\\u001ft'}"), ASSENT_INVALID);
    assert_int_equal(sm_ask(h, QUERY_TXN, "{'xid':'redt'}"), ASSENT_TXN_NOT_FOUND);
    assert_int_equal(sm_ask(h, QUERY_TXN_LIST, "{'after':'1.red\\u001ft','order':'oldest'}"), ASSENT_OK);
    assert_int_equal(sm_count(h, "transactions"), 0);
}

static void listings_and_counts_show_their_own(void **state)
{
    struct sm_harness *h = *state;
    enter(h, "");
    ok(h, COMMAND_TXN_BEGIN, "{'xid':'d1','businessKey':'order-17'}");
    enter(h, "red");
    ok(h, COMMAND_TXN_BEGIN, "{'xid':'r1','businessKey':'order-17'}");
    ok(h, COMMAND_TXN_BEGIN, "{'xid':'r2','businessKey':'order-17'}");
    enter(h, "re");
    ok(h, COMMAND_TXN_BEGIN, "{'xid':'d2','businessKey':'order-17'}");
    enter(h, "");
    assert_string_equal(listed(h, "{}"), "d1");
    assert_string_equal(listed(h, "{'status':'ACTIVE'}"), "d1");
    assert_string_equal(listed(h, "{'businessKey':'order-17'}"), "d1");
    enter(h, "red");
    assert_string_equal(listed(h, "{}"), "r2 r1");
    assert_string_equal(listed(h, "{'order':'oldest','limit':1}"), "r1");
    char args[200];
    snprintf(args, sizeof(args), "{'order':'oldest','after':'%s'}", sm_text(h, "next"));
    assert_null(strchr(sm_text(h, "next"), NAMESPACE_MARK));
    assert_string_equal(listed(h, args), "r2");
    assert_string_equal(listed(h, "{'businessKey':'order-17','order':'oldest'}"), "r1 r2");
    assert_int_equal(sm_ask(h, QUERY_TXN_COUNTS, "{}"), ASSENT_OK);
    assert_int_equal(sm_uint(h, "counts.0.count"), 2);
    assert_int_equal(sm_ask(h, QUERY_TXN_COUNTS, "{'all':true}"), ASSENT_OK);
    assert_int_equal(sm_uint(h, "counts.0.count"), 4);
    enter(h, "green");
    assert_string_equal(listed(h, "{}"), "");
    assert_int_equal(sm_ask(h, QUERY_TXN_COUNTS, "{}"), ASSENT_OK);
    assert_int_equal(sm_count(h, "counts"), 0);
}

static void namespaces_in_use_are_listed_in_pages(void **state)
{
    struct sm_harness *h = *state;
    assert_int_equal(sm_ask(h, QUERY_NAMESPACES, "{}"), ASSENT_OK);
    assert_string_equal(sm_json(h), "{\"namespaces\":[],\"next\":null}");
    enter(h, "商店");
    ok(h, COMMAND_TXN_BEGIN, "{'xid':'t'}");
    enter(h, "red");
    ok(h, COMMAND_TOPIC_SUBSCRIBE, "{'topic':'t','url':'http://p/'}");
    enter(h, "red 2");
    ok(h, COMMAND_BUSINESS_PUT, "{'businessType':'b','mode':'SAGA','steps':[{'branch':'a'}]}");
    ok(h, COMMAND_TXN_BEGIN, "{'xid':'t'}");
    enter(h, "blue");
    ok(h, COMMAND_BUSINESS_PUT, "{'businessType':'b','mode':'SAGA','steps':[{'branch':'a'}]}");
    enter(h, "");
    ok(h, COMMAND_TXN_BEGIN, "{'xid':'t'}");
    static const char *const names[] = {"", "blue", "red", "red 2", "商店"};
    char args[128] = "{'limit':1}";
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        assert_int_equal(sm_ask(h, QUERY_NAMESPACES, args), ASSENT_OK);
        assert_int_equal(sm_count(h, "namespaces"), 1);
        assert_string_equal(sm_text(h, "namespaces.0.namespace"), names[i]);
        snprintf(args, sizeof args, "{'limit':1,'after':'%s'}", sm_text(h, "next"));
    }
    assert_int_equal(codec_kind(sm_node(h, "next")), CODEC_NIL);
    assert_int_equal(sm_ask(h, QUERY_NAMESPACES, "{'after':'red'}"), ASSENT_INVALID);
    assert_int_equal(sm_ask(h, QUERY_NAMESPACES, "{'limit':0}"), ASSENT_INVALID);
}

static void fail_first_confirm(struct sm_harness *h, const char *xid, int retry_limit)
{
    char args[256];
    snprintf(
        args, sizeof args,
        "{'xid':'%s','branches':[{'branch':'a','confirmUrl':'http://p/','cancelUrl':'','retryLimit':%d}]}",
        xid, retry_limit);
    ok(h, COMMAND_TXN_BEGIN, args);
    snprintf(args, sizeof args, "{'xid':'%s'}", xid);
    ok(h, COMMAND_TXN_COMMIT, args);
    snprintf(args, sizeof args, "{'xid':'%s','branch':'a','op':%d,'attempt':0,'success':false,'error':'no'}",
             xid, SM_OP_CONFIRM);
    ok(h, COMMAND_BRANCH_REPORT, args);
}

static void a_summary_counts_its_own_namespace(void **state)
{
    struct sm_harness *h = *state;
    fail_first_confirm(h, "other", 0);
    enter(h, "red");
    fail_first_confirm(h, "failing-1", 0);
    fail_first_confirm(h, "failing-2", 0);
    fail_first_confirm(h, "suspended", 1);
    ok(h, COMMAND_TXN_BEGIN, "{'xid':'open'}");
    ok(h, COMMAND_TXN_BEGIN, "{'xid':'ended'}");
    ok(h, COMMAND_TXN_COMMIT, "{'xid':'ended'}");
    static const char red[] = "{\"namespace\":\"red\",\"total\":5,\"unfinished\":4,\"suspended\":1,"
                              "\"failing\":2,\"callsPending\":2,\"complete\":true,";
    assert_int_equal(sm_ask(h, QUERY_NAMESPACE, "{}"), ASSENT_OK);
    assert_non_null(strstr(sm_json(h), red));
    assert_int_equal(sm_ask(h, QUERY_NAMESPACES, "{}"), ASSENT_OK);
    assert_non_null(strstr(sm_json(h), red));
    assert_int_equal(sm_uint(h, "namespaces.0.failing"), 1);
    assert_int_equal(sm_uint(h, "namespaces.0.callsPending"), 1);
}

/* 100 namespaces share a scan of 5,000 rows. */
static void a_summary_says_when_its_scan_was_cut(void **state)
{
    struct sm_harness *h = *state;
    char ns[16];
    for (int i = 0; i < 150; i++) {
        snprintf(ns, sizeof ns, "n%02d", i < 100 ? i : 0);
        enter(h, ns);
        ok(h, COMMAND_TXN_BEGIN, "{}");
    }
    assert_int_equal(sm_ask(h, QUERY_NAMESPACES, "{}"), ASSENT_OK);
    assert_int_equal(sm_uint(h, "namespaces.0.unfinished"), 51);
    assert_false(sm_bool(h, "namespaces.0.complete"));
    assert_true(sm_bool(h, "namespaces.1.complete"));
    assert_int_equal(sm_ask(h, QUERY_NAMESPACE, "{}"), ASSENT_OK);
    assert_true(sm_bool(h, "complete"));
}

static void the_oldest_unfinished_is_of_any_namespace(void **state)
{
    struct sm_harness *h = *state;
    assert_int_equal(sm_ask(h, QUERY_TXN_COUNTS, "{'all':true}"), ASSENT_OK);
    assert_int_equal(sm_int(h, "oldestUnfinishedUs"), 0);
    enter(h, "red");
    ok(h, COMMAND_TXN_BEGIN, "{'xid':'t','timeoutMs':0}");
    int64_t first = sm_int(h, "createdUs");
    enter(h, "");
    ok(h, COMMAND_TXN_BEGIN, "{'xid':'t','timeoutMs':0}");
    int64_t second = sm_int(h, "createdUs");
    assert_int_equal(sm_ask(h, QUERY_TXN_COUNTS, "{'all':true}"), ASSENT_OK);
    assert_true(sm_int(h, "oldestUnfinishedUs") == first);
    enter(h, "red");
    ok(h, COMMAND_TXN_ROLLBACK, "{'xid':'t'}");
    assert_int_equal(sm_ask(h, QUERY_TXN_COUNTS, "{'all':true}"), ASSENT_OK);
    assert_true(sm_int(h, "oldestUnfinishedUs") == second);
}

static void equal_resources_are_different_resources(void **state)
{
    struct sm_harness *h = *state;
    for (int i = 0; i < TENANTS; i++) {
        enter(h, tenants[i]);
        ok(h, COMMAND_TXN_BEGIN, "{'xid':'t','timeoutMs':0}");
        ok(h, COMMAND_TXN_BEGIN, "{'xid':'u','timeoutMs':0}");
        ok(h, COMMAND_FREEZE, "{'xid':'t','resource':'account:7'}");
        assert_string_equal(sm_text(h, "status"), "GRANTED");
        assert_string_equal(sm_text(h, "resource"), "account:7");
        ok(h, COMMAND_FREEZE, "{'xid':'t','resource':'account:8'}");
        assert_int_equal(sm_run(h, COMMAND_FREEZE, "{'xid':'u','resource':'account:7'}"), ASSENT_FROZEN);
        assert_non_null(strstr(sm_detail(h), "by t,"));
        ok(h, COMMAND_FREEZE, "{'xid':'u','resource':'account:7','waitMs':60000}");
        assert_string_equal(sm_text(h, "status"), "WAITING");
    }
    assert_int_equal(sm_ask(h, QUERY_TXN_COUNTS, "{'all':true}"), ASSENT_OK);
    assert_int_equal(sm_uint(h, "freezesHeld"), 2 * TENANTS);
    assert_int_equal(sm_uint(h, "freezesWaiting"), TENANTS);
    enter(h, "red");
    ok(h, COMMAND_TXN_ROLLBACK, "{'xid':'t'}");
    for (int i = 0; i < TENANTS; i++) {
        enter(h, tenants[i]);
        assert_int_equal(sm_ask(h, QUERY_FREEZE, "{'xid':'u','resource':'account:7'}"), ASSENT_OK);
        assert_string_equal(sm_text(h, "status"), i == 1 ? "GRANTED" : "WAITING");
        assert_int_equal(sm_ask(h, QUERY_FREEZE_RESOURCE, "{'resource':'account:7'}"), ASSENT_OK);
        assert_string_equal(sm_text(h, "resource"), "account:7");
        assert_string_equal(column(h, "holders", "xid"), i == 1 ? "u" : "t");
        assert_string_equal(column(h, "waiters", "xid"), i == 1 ? "" : "u");
    }
}

/* Names that sort before, between and after those of other namespaces in the order of keys. */
static void pages_of_resources_pass_over_other_namespaces(void **state)
{
    static const char *const names[] = {"blue", "blue:1", "re", "red", "red:1", "z"};
    struct sm_harness *h = *state;
    char args[200];
    for (int i = 0; i < TENANTS; i++) {
        enter(h, tenants[i]);
        ok(h, COMMAND_TXN_BEGIN, "{'xid':'t','timeoutMs':0}");
        for (size_t n = 0; n < sizeof(names) / sizeof(names[0]); n++) {
            snprintf(args, sizeof(args), "{'xid':'t','resource':'%s'}", names[n]);
            ok(h, COMMAND_FREEZE, args);
        }
    }
    for (int i = 0; i < TENANTS; i++) {
        enter(h, tenants[i]);
        assert_int_equal(sm_ask(h, QUERY_FREEZE_LIST, "{}"), ASSENT_OK);
        assert_string_equal(column(h, "freezes", "resource"), "blue blue:1 re red red:1 z");
        assert_int_equal(sm_ask(h, QUERY_FREEZE_LIST, "{'prefix':'re'}"), ASSENT_OK);
        assert_string_equal(column(h, "freezes", "resource"), "re red red:1");
        const uint32_t queries[] = {QUERY_FREEZE_LIST, QUERY_FREEZE_TXN};
        for (int q = 0; q < 2; q++) { /* page by page the same */
            char after[64] = "", all[256] = "";
            do {
                snprintf(args, sizeof(args), "{%s'limit':1%s%s%s}", q == 1 ? "'xid':'t'," : "",
                         after[0] ? ",'after':'" : "", after, after[0] ? "'" : "");
                assert_int_equal(sm_ask(h, queries[q], args), ASSENT_OK);
                snprintf(all + strlen(all), sizeof(all) - strlen(all), "%s ",
                         column(h, "freezes", "resource"));
                snprintf(after, sizeof(after), "%s", sm_text(h, "next"));
            } while (after[0] != '\0');
            assert_string_equal(all, "blue blue:1 re red red:1 z ");
        }
    }
    enter(h, "green");
    assert_int_equal(sm_ask(h, QUERY_FREEZE_LIST, "{}"), ASSENT_OK);
    assert_int_equal(sm_count(h, "freezes"), 0);
    enter(h, "red");
    ok(h, COMMAND_TXN_ROLLBACK, "{'xid':'t'}");
    assert_int_equal(sm_ask(h, QUERY_TXN_COUNTS, "{'all':true}"), ASSENT_OK);
    assert_int_equal(sm_uint(h, "freezesHeld"), 12);
}

static void equal_idempotency_keys_are_different_keys(void **state)
{
    struct sm_harness *h = *state;
    h->session.kind = SESSION_KEY;
    h->session.key = (struct assent_bytes){(const uint8_t *)"key-1", 5};
    char made[TENANTS][64];
    for (int i = 0; i < TENANTS; i++) {
        enter(h, tenants[i]);
        ok(h, COMMAND_TXN_BEGIN, "{'owner':'me'}");
        snprintf(made[i], sizeof(made[i]), "%s", sm_text(h, "xid"));
        for (int k = 0; k < i; k++)
            assert_string_not_equal(made[i], made[k]);
    }
    for (int i = 0; i < TENANTS; i++) { /* the repetition meets its own reply */
        enter(h, tenants[i]);
        ok(h, COMMAND_TXN_BEGIN, "{'owner':'me'}");
        assert_string_equal(sm_text(h, "xid"), made[i]);
        assert_int_equal(sm_run(h, COMMAND_TXN_BEGIN, "{'owner':'you'}"), ASSENT_KEY_REUSED);
    }
}

/* People read the names they gave. */
static void refusals_name_the_bare_xid(void **state)
{
    static const struct {
        uint32_t command;
        const char *args;
        int code;
    } rows[] = {
        {COMMAND_TXN_BEGIN, "{'xid':'t','owner':'other'}", ASSENT_EXISTS},
        {COMMAND_SAGA_SUBMIT, "{'xid':'t','steps':[]}", ASSENT_EXISTS},
        {COMMAND_TXN_COMMIT, "{'xid':'none'}", ASSENT_TXN_NOT_FOUND},
        {COMMAND_TXN_ROLLBACK, "{'xid':'none'}", ASSENT_TXN_NOT_FOUND},
        {COMMAND_TXN_BRANCH, "{'xid':'none','branch':'b','confirmUrl':'','cancelUrl':''}",
         ASSENT_TXN_NOT_FOUND},
        {COMMAND_TXN_RESUME, "{'xid':'none','move':'retry','by':'ann','reason':'r'}", ASSENT_TXN_NOT_FOUND},
        {COMMAND_TXN_ACT, "{'xid':'none','act':'retry','by':'ann','reason':'r'}", ASSENT_TXN_NOT_FOUND},
        {COMMAND_FREEZE, "{'xid':'none','resource':'r'}", ASSENT_TXN_NOT_FOUND},
        {COMMAND_BRANCH_REPORT, "{'xid':'none','branch':'b','op':1,'attempt':0,'success':true}",
         ASSENT_TXN_NOT_FOUND},
    };
    struct sm_harness *h = *state;
    enter(h, "red");
    ok(h, COMMAND_TXN_BEGIN, "{'xid':'t'}");
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        assert_int_equal(sm_run(h, rows[i].command, rows[i].args), rows[i].code);
        assert_null(strstr(sm_detail(h), "red"));
        assert_non_null(strstr(sm_detail(h), rows[i].code == ASSENT_EXISTS ? "t " : "none"));
    }
    assert_int_equal(sm_ask(h, QUERY_FREEZE_TXN, "{'xid':'none'}"), ASSENT_TXN_NOT_FOUND);
    assert_null(strstr(sm_detail(h), "red"));
}

/* ---- usage and quotas ---- */

#define BEGIN_WITH_BRANCH                                                                                    \
    "{'xid':'t%d','timeoutMs':0,'branches':[{'branch':'a','confirmUrl':'http://h/','cancelUrl':''}]}"

static uint64_t count_stored_bytes(struct sm_harness *h, const char *ns)
{
    enter(h, ns);
    assert_int_equal(sm_ask(h, QUERY_QUOTA, "{}"), ASSENT_OK);
    return sm_uint(h, "usage.storedBytes");
}

static void begin_many(struct sm_harness *h, const char *ns, int from, int to)
{
    char args[128];
    enter(h, ns);
    for (int i = from; i < to; i++) {
        snprintf(args, sizeof args, BEGIN_WITH_BRANCH, i);
        ok(h, COMMAND_TXN_BEGIN, args);
    }
}

/* "old" and "now" get the same rows, but only "now" is charged for each at once. */
static void old_rows_are_counted_in_batches_while_others_are_written(void **state)
{
    struct sm_harness *h = *state;
    ok(h, COMMAND_FEATURE_LEVEL, "{'level':11}");
    begin_many(h, "old", 0, 700);
    h->step_us = 1;
    ok(h, COMMAND_FEATURE_LEVEL, "{'level':12}");
    const uint64_t first_batch = count_stored_bytes(h, "old");
    assert_false(sm_bool(h, "complete"));
    for (int i = 700; i < 710; i++) {
        begin_many(h, "old", i, i + 1);
        sm_advance(h, 5);
        if (i == 701)
            sm_reincarnate(h);
    }
    begin_many(h, "now", 0, 710);
    assert_in_range(first_batch, 1, count_stored_bytes(h, "old") / 2);
    assert_true(sm_bool(h, "complete"));
    assert_int_equal(count_stored_bytes(h, "old"), count_stored_bytes(h, "now"));
}

static void usage_returns_to_zero_when_data_expires(void **state)
{
    struct sm_harness *h = *state;
    ok(h, COMMAND_FEATURE_LEVEL, "{'level':12}");
    ok(h, COMMAND_SESSION_OPEN, "{}");
    h->session =
        (struct command_session){.kind = SESSION_SEQUENCE, .client = sm_uint(h, "client"), .sequence = 1};
    for (int i = 0; i < 2; i++) { /* the second time it is the stored reply */
        begin_many(h, "red", 0, 1);
        assert_true(sm_bool(h, "created"));
    }
    h->session = (struct command_session){.kind = SESSION_KEY, .key = bytes_of("k"), .ns = bytes_of("red")};
    ok(h, COMMAND_FREEZE, "{'xid':'t0','resource':'r'}");
    h->session.kind = SESSION_NONE;
    ok(h, COMMAND_TXN_ROLLBACK, "{'xid':'t0'}");
    assert_int_equal(count_stored_bytes(h, ""), 0);
    assert_true(count_stored_bytes(h, "red") > 0);
    sm_advance(h, INT64_C(30) * 24 * 3600 * 1000);
    ok(h, COMMAND_TICK, "{}");
    assert_int_equal(count_stored_bytes(h, "red"), 0);
    ok(h, COMMAND_LAMPORT_TICK, "{'clock':'c'}");
    assert_true(count_stored_bytes(h, "") > 0);
}

static void apply_refuses_new_work_and_stores_no_useless_key(void **state)
{
    struct sm_harness *h = *state;
    ok(h, COMMAND_FEATURE_LEVEL, "{'level':12}");
    begin_many(h, "red", 0, 1);
    assert_int_equal(sm_run(h, COMMAND_QUOTA_PUT, "{}"), ASSENT_INVALID);
    ok(h, COMMAND_QUOTA_PUT, "{'storedBytes':1}");
    begin_many(h, "red", 0, 1);
    ok(h, COMMAND_TXN_BEGIN, "{'xid':'child','parent':'t0'}");
    const uint64_t before = count_stored_bytes(h, "red");
    h->session = (struct command_session){.kind = SESSION_KEY, .key = bytes_of("k"), .ns = bytes_of("red")};
    assert_int_equal(sm_run(h, COMMAND_TXN_COMMIT, "{'xid':'none'}"), ASSENT_TXN_NOT_FOUND);
    assert_int_equal(sm_run(h, COMMAND_LAMPORT_TICK, "{'clock':'c'}"), ASSENT_QUOTA_EXCEEDED);
    assert_int_equal(sm_run(h, COMMAND_TXN_BEGIN, "{}"), ASSENT_QUOTA_EXCEEDED);
    h->session.kind = SESSION_NONE;
    assert_int_equal(count_stored_bytes(h, "red"), before);
    sm_reincarnate(h);
    assert_int_equal(sm_run(h, COMMAND_TXN_BEGIN, "{}"), ASSENT_QUOTA_EXCEEDED);
    ok(h, COMMAND_QUOTA_REMOVE, "{}");
    assert_int_equal(sm_run(h, COMMAND_QUOTA_REMOVE, "{}"), ASSENT_NOT_FOUND);
    ok(h, COMMAND_TXN_BEGIN, "{}");
}

static void full_statistics_have_rows_for_another_namespace(void **state)
{
    struct sm_harness *h = *state;
    char args[128];
    ok(h, COMMAND_FEATURE_LEVEL, "{'level':12}");
    for (int i = 0; i <= 4097; i++) {
        enter(h, i < 4097 ? "hog" : "calm");
        snprintf(args, sizeof args, "{'businessType':'b%d','timeoutMs':1}", i);
        ok(h, COMMAND_TXN_BEGIN, args);
    }
    ok(h, COMMAND_TICK, "{}");
    assert_int_equal(sm_ask(h, QUERY_STATISTICS, "{}"), ASSENT_OK);
    assert_string_equal(sm_text(h, "types.0.businessType"), "b4097");
    enter(h, "hog");
    assert_int_equal(sm_ask(h, QUERY_STATISTICS, "{'businessType':'*'}"), ASSENT_OK);
    assert_int_equal(sm_uint(h, "total"), 1);
}

static void a_full_catalogue_admits_another_namespace(void **state)
{
    struct sm_harness *h = *state;
    char args[128];
    ok(h, COMMAND_FEATURE_LEVEL, "{'level':12}");
    for (int i = 0; i <= 65537; i++) {
        enter(h, i < 65537 ? "hog" : "calm");
        snprintf(args, sizeof args, "{'businessType':'%d','mode':'SAGA','steps':[{'actionUrl':'http://h/'}]}",
                 i);
        assert_int_equal(sm_run(h, COMMAND_BUSINESS_PUT, args), i == 65536 ? ASSENT_LIMIT : ASSENT_OK);
    }
}

static void a_flood_of_sessions_spares_another_identity(void **state)
{
    struct sm_harness *h = *state;
    ok(h, COMMAND_FEATURE_LEVEL, "{'level':12}");
    ok(h, COMMAND_SESSION_OPEN, "{'by':'calm'}");
    const uint64_t oldest = sm_uint(h, "client");
    for (int i = 0; i < 65540; i++)
        ok(h, COMMAND_SESSION_OPEN, "{'by':'hog'}");
    h->session = (struct command_session){.kind = SESSION_SEQUENCE, .client = oldest, .sequence = 1};
    ok(h, COMMAND_TXN_BEGIN, "{}");
}

int main(void)
{
#define T(f) cmocka_unit_test_setup_teardown(f, sm_harness_setup, sm_harness_teardown)
    static const struct CMUnitTest tests[] = {
        T(equal_xids_are_different_transactions),
        T(a_name_cannot_reach_into_a_namespace),
        T(listings_and_counts_show_their_own),
        T(the_oldest_unfinished_is_of_any_namespace),
        T(equal_resources_are_different_resources),
        T(pages_of_resources_pass_over_other_namespaces),
        T(equal_idempotency_keys_are_different_keys),
        T(refusals_name_the_bare_xid),
        T(namespaces_in_use_are_listed_in_pages),
        T(a_summary_counts_its_own_namespace),
        T(a_summary_says_when_its_scan_was_cut),
        T(old_rows_are_counted_in_batches_while_others_are_written),
        T(usage_returns_to_zero_when_data_expires),
        T(apply_refuses_new_work_and_stores_no_useless_key),
        T(full_statistics_have_rows_for_another_namespace),
        T(a_full_catalogue_admits_another_namespace),
        T(a_flood_of_sessions_spares_another_identity),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
