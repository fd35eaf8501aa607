/* Acts of operators: each in each status, and who is told. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "acts.h"

static void every_act_in_every_status(void **state)
{
    static const char *const names[] = {"retry", "skip", "force", "pause", "resume", "back"};
    /* "" is refused: TXN_DECIDED; "-": INVALID, it is not the branch's turn */
    static const struct {
        const char *status, *after[6];
    } rows[] = {
        {"ACTIVE", {"ACTIVE", "", "STOPPED", "SUSPENDED", "", "ROLLING_BACK"}},
        {"RUNNING", {"RUNNING", "RUNNING", "STOPPED", "SUSPENDED", "", "ROLLING_BACK"}},
        {"COMMITTING", {"COMMITTING", "COMMITTING", "STOPPED", "SUSPENDED", "", ""}},
        {"ROLLING_BACK", {"ROLLING_BACK", "ROLLING_BACK", "STOPPED", "SUSPENDED", "", ""}},
        {"ACTIVE?", {"ACTIVE", "-", "STOPPED", "", "ACTIVE", "ROLLING_BACK"}},
        {"RUNNING?", {"RUNNING", "RUNNING", "STOPPED", "", "RUNNING", "ROLLING_BACK"}},
        {"COMMITTING?", {"COMMITTING", "COMMITTING", "STOPPED", "", "COMMITTING", ""}},
        {"ROLLING_BACK?", {"ROLLING_BACK", "ROLLING_BACK", "STOPPED", "", "ROLLING_BACK", "ROLLING_BACK"}},
        {"COMMITTED", {"", "", "", "", "", ""}},
        {"ROLLED_BACK", {"", "", "", "", "", ""}},
        {"STOPPED", {"", "", "", "", "", ""}},
    };
    struct sm_harness *h = *state;
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++)
        for (int k = 0; k < 6; k++) {
            char xid[32], was[32];
            const char *after = rows[i].after[k];
            snprintf(xid, sizeof(xid), "t%zu-%d", i, k);
            make(h, xid, rows[i].status);
            snprintf(was, sizeof(was), "%s", status_of(h, xid));
            asked(h, QUERY_AUDIT, "{}");
            uint32_t acts = sm_count(h, "acts");
            int code = act(h, xid, names[k]);
            assert_int_equal(code, after[0] == '-'    ? ASSENT_INVALID
                                   : after[0] == '\0' ? ASSENT_TXN_DECIDED
                                                      : ASSENT_OK);
            assert_string_equal(status_of(h, xid), code == ASSENT_OK ? after : was);
            asked(h, QUERY_AUDIT, "{'limit':1000}"); /* a refusal leaves nothing */
            if (code != ASSENT_OK) {
                assert_true(acts == 100 || sm_count(h, "acts") == acts);
                continue;
            }
            assert_string_equal(sm_text(h, "acts.0.act"), names[k]);
            assert_string_equal(sm_text(h, "acts.0.xid"), xid);
            assert_string_equal(sm_text(h, "acts.0.by"), "ann");
            assert_string_equal(sm_text(h, "acts.0.reason"), "the ledger is back");
            assert_string_equal(sm_text(h, "acts.0.branch"), k == 1 ? "b" : "");
            assert_string_equal(sm_text(h, "acts.0.before"), was);
            assert_string_equal(sm_text(h, "acts.0.after"), after);
        }
}

static void who_and_why_are_demanded(void **state)
{
    static const struct {
        const char *args;
        int code;
    } rows[] = {
        {"{'xid':'t','act':'force','reason':'r'}", ASSENT_INVALID},
        {"{'xid':'t','act':'force','by':'','reason':'r'}", ASSENT_INVALID},
        {"{'xid':'t','act':'force','by':'ann'}", ASSENT_INVALID},
        {"{'xid':'t','act':'force','by':'ann','reason':''}", ASSENT_INVALID},
        {"{'xid':'t','act':'explode','by':'ann','reason':'r'}", ASSENT_INVALID},
        {"{'xid':'t','act':'skip','by':'ann','reason':'r'}", ASSENT_INVALID},
        {"{'xid':'t','act':'force','by':'ann','reason':'r','branch':'b'}", ASSENT_INVALID},
        {"{'xid':'t','act':'skip','by':'ann','reason':'r','branch':'none'}", ASSENT_BRANCH_NOT_FOUND},
        {"{'xid':'none','act':'force','by':'ann','reason':'r'}", ASSENT_TXN_NOT_FOUND},
    };
    struct sm_harness *h = *state;
    make(h, "t", "COMMITTING");
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        struct codec_writer w; /* what the interface does before: fields that must be there */
        struct codec_arena arena;
        struct command c;
        char why[128];
        codec_writer_init(&w);
        codec_arena_init(&arena);
        struct assent_bytes bytes = sm_encode(&w, false, COMMAND_TXN_ACT, NULL, rows[i].args);
        int code = command_decode(&arena, bytes, false, true, &c, why, sizeof(why));
        assert_int_equal(code == ASSENT_OK ? sm_run(h, COMMAND_TXN_ACT, rows[i].args) : code, rows[i].code);
        codec_arena_close(&arena);
        codec_writer_close(&w);
    }
    assert_string_equal(status_of(h, "t"), "COMMITTING");
    asked(h, QUERY_AUDIT, "{}");
    assert_int_equal(sm_count(h, "acts"), 0);
}

static void retry_calls_now_what_waits_and_only_that(void **state)
{
    struct sm_harness *h = *state;
    make(h, "t", "COMMITTING");
    assert_string_equal(due(h), "c:confirm/0");
    int64_t under_way_us = sm_next_work_us(h->sm);
    assert_int_equal(act(h, "t", "retry"), ASSENT_OK);
    assert_string_equal(due(h), "c:confirm/0 b:confirm/1");
    assert_true(sm_next_work_us(h->sm) == under_way_us); /* c is being called: it stays where it is */
    assert_int_equal(act(h, "t", "retry"), ASSENT_OK);
    assert_string_equal(due(h), "c:confirm/0 b:confirm/1");
    report(h, "t", "b", SM_OP_CONFIRM, 1, true);
    report(h, "t", "c", SM_OP_CONFIRM, 0, true);
    assert_string_equal(status_of(h, "t"), "COMMITTED");
    make(h, "s", "RUNNING");
    assert_string_equal(due(h), "");
    assert_int_equal(act(h, "s", "retry"), ASSENT_OK);
    assert_string_equal(due(h), "b:action/1");
}

static void skip_counts_as_done_without_a_pause(void **state)
{
    struct sm_harness *h = *state;
    make(h, "t", "COMMITTING");
    assert_int_equal(act(h, "t", "skip"), ASSENT_OK);
    assert_int_equal(sm_uint(h, "pendingCount"), 1);
    assert_string_equal(due(h), "c:confirm/0");
    assert_int_equal(act(h, "t", "skip"), ASSENT_INVALID); /* done is done */
    report(h, "t", "c", SM_OP_CONFIRM, 0, true);
    assert_string_equal(status_of(h, "t"), "COMMITTED");
    assert_string_equal(due(h), "");
    make(h, "s", "RUNNING");
    assert_int_equal(act(h, "s", "skip"), ASSENT_OK);
    assert_string_equal(due(h), "c:action/0"); /* the step after it */
    report(h, "s", "c", SM_OP_ACTION, 0, true);
    assert_string_equal(status_of(h, "s"), "COMMITTED");
}

static void force_is_the_end_and_leaves_nothing(void **state)
{
    static const char *const statuses[] = {"ACTIVE",  "RUNNING",  "COMMITTING",  "ROLLING_BACK",
                                           "ACTIVE?", "RUNNING?", "COMMITTING?", "ROLLING_BACK?"};
    struct sm_harness *h = *state;
    for (size_t i = 0; i < sizeof(statuses) / sizeof(statuses[0]); i++) {
        char xid[16];
        snprintf(xid, sizeof(xid), "t%zu", i);
        make(h, xid, statuses[i]);
        if (strcmp(statuses[i], "ACTIVE") == 0)
            ok(h, COMMAND_FREEZE, "{'xid':'t0','resource':'account:7'}");
        assert_int_equal(act(h, xid, "force"), ASSENT_OK);
        assert_true(sm_int(h, "finishedUs") > 0);
        assert_int_equal(sm_run(h, COMMAND_TXN_COMMIT, format("{'xid':'%s'}", xid)), ASSENT_TXN_DECIDED);
        assert_int_equal(sm_run(h, COMMAND_TXN_ROLLBACK, format("{'xid':'%s'}", xid)), ASSENT_TXN_DECIDED);
    }
    assert_int_equal(sm_next_work_us(h->sm), INT64_MAX);
    asked(h, QUERY_FREEZE_RESOURCE, "{'resource':'account:7'}");
    assert_int_equal(sm_count(h, "holders"), 0);
    sm_advance(h, 2 * DAY_MS); /* no deadline is left either */
    ok(h, COMMAND_TICK, "{}");
    asked(h, QUERY_TXN_LIST, "{'status':'STOPPED'}");
    assert_int_equal(sm_count(h, "transactions"), 8);
    asked(h, QUERY_TXN_LIST, "{'olderThanMs':1}");
    assert_int_equal(sm_count(h, "transactions"), 0);
    sm_reincarnate(h);
    sm_advance(h, 6 * DAY_MS);
    for (int i = 0; i < 4; i++)
        ok(h, COMMAND_TICK, "{}");
    asked(h, QUERY_TXN_LIST, "{}");
    assert_int_equal(sm_count(h, "transactions"), 0);
    asked(h, QUERY_AUDIT, "{'xid':'t0'}"); /* the record outlives it */
    assert_int_equal(sm_count(h, "acts"), 1);
    assert_string_equal(sm_text(h, "acts.0.after"), "STOPPED");
}

/* Commands that are no acts on a transaction, the row each leaves, and one that is refused. */
static void what_operators_change_is_on_record(void **state)
{
    struct sm_harness *h = *state;
#define WHO ",'by':'ann','reason':'asked'"
    static const struct {
        uint32_t command;
        const char *args, *act, *subject, *xid;
    } rows[] = {
        {COMMAND_BUSINESS_PUT,
         "{'businessType':'pay','mode':'TCC','branches':[{'branch':'b','confirmUrl':'http://p/c',"
         "'cancelUrl':'http://p/x'}]" WHO "}",
         "business_put", "pay", ""},
        {COMMAND_BUSINESS_REMOVE, "{'businessType':'pay'" WHO "}", "business_remove", "pay", ""},
        {COMMAND_TOPIC_SUBSCRIBE, "{'topic':'a','url':'http://p/1'" WHO "}", "topic_subscribe",
         "a http://p/1", ""},
        {COMMAND_TOPIC_UNSUBSCRIBE, "{'topic':'a','url':'http://p/1'" WHO "}", "topic_unsubscribe",
         "a http://p/1", ""},
        {COMMAND_TOPIC_REMOVE, "{'topic':'a'" WHO "}", "topic_remove", "a", ""},
        {COMMAND_UNFREEZE, "{'xid':'t','resource':'r:1'" WHO "}", "unfreeze", "r:1", "t"},
        {COMMAND_AUDIT, "{'act':'member_add','subject':'4 h:1'" WHO "}", "member_add", "4 h:1", ""},
    };
    ok(h, COMMAND_TXN_BEGIN, "{'xid':'t'}");
    ok(h, COMMAND_FREEZE, "{'xid':'t','resource':'r:1'}");
    ok(h, COMMAND_UNFREEZE, "{'xid':'t','resource':'r:2'}"); /* by who runs it: no operator's act */
    assert_int_equal(sm_run(h, COMMAND_BUSINESS_REMOVE, "{'businessType':'none'" WHO "}"), ASSENT_NOT_FOUND);
    assert_int_equal(sm_run(h, COMMAND_TOPIC_REMOVE, "{'topic':'none'" WHO "}"), ASSENT_NOT_FOUND);
    asked(h, QUERY_AUDIT, "{}");
    assert_int_equal(sm_count(h, "acts"), 0);
    for (uint32_t i = 0; i < sizeof(rows) / sizeof(*rows); i++) {
        ok(h, rows[i].command, rows[i].args);
        sm_reincarnate(h);
        asked(h, QUERY_AUDIT, "{}");
        assert_int_equal(sm_count(h, "acts"), i + 1);
        assert_string_equal(sm_text(h, "acts.0.act"), rows[i].act);
        assert_string_equal(sm_text(h, "acts.0.subject"), rows[i].subject);
        assert_string_equal(sm_text(h, "acts.0.xid"), rows[i].xid);
        assert_string_equal(sm_text(h, "acts.0.by"), "ann");
        assert_string_equal(sm_text(h, "acts.0.reason"), "asked");
        assert_string_equal(sm_text(h, "acts.0.before"), "");
    }
    ok(h, COMMAND_TOPIC_SUBSCRIBE, "{'topic':'a','url':'http://p/1'}"); /* nobody said who */
    asked(h, QUERY_AUDIT, "{}");
    assert_string_equal(sm_text(h, "acts.0.by"), "");
    char url[900], args[1200];
    memset(url, 'u', sizeof(url));
    url[sizeof(url) - 1] = 0;
    snprintf(args, sizeof(args), "{'topic':'a','url':'http://p/%s'}", url);
    ok(h, COMMAND_TOPIC_SUBSCRIBE, args);
    asked(h, QUERY_AUDIT, "{}");
    assert_int_equal(strlen(sm_text(h, "acts.0.subject")), AUDIT_SUBJECT_BYTES_MAX);
}

static void a_resume_is_on_record_too(void **state)
{
    struct sm_harness *h = *state;
    make(h, "t", "RUNNING?");
    ok(h, COMMAND_TXN_RESUME, "{'xid':'t','move':'retry','by':'bob','reason':'restocked'}");
    asked(h, QUERY_AUDIT, "{'xid':'t'}");
    assert_int_equal(sm_count(h, "acts"), 2);
    assert_string_equal(sm_text(h, "acts.0.act"), "retry");
    assert_string_equal(sm_text(h, "acts.0.by"), "bob");
    assert_string_equal(sm_text(h, "acts.0.before"), "SUSPENDED");
    assert_string_equal(sm_text(h, "acts.0.after"), "RUNNING");
    assert_string_equal(sm_text(h, "acts.1.act"), "pause");
}

/* ---- events ---- */

struct told {
    int acts, statuses;
    char detail[128], status[32], branch[16];
};

static void on_event(void *data, const struct sm_event *e)
{
    struct told *told = data;
    told->statuses += e->kind == SM_EVENT_STATUS;
    if (e->kind != SM_EVENT_ACT)
        return;
    told->acts++;
    snprintf(told->detail, sizeof(told->detail), "%.*s", (int)e->detail.size, (const char *)e->detail.base);
    snprintf(told->branch, sizeof(told->branch), "%.*s", (int)e->branch.size, (const char *)e->branch.base);
    snprintf(told->status, sizeof(told->status), "%s", e->status);
}

static void acts_are_told(void **state)
{
    struct sm_harness *h = *state;
    struct told told = {0};
    make(h, "t", "COMMITTING");
    sm_on_event(h->sm, on_event, &told);
    assert_int_equal(act(h, "t", "skip"), ASSENT_OK);
    assert_int_equal(told.acts, 1);
    assert_int_equal(told.statuses, 0);
    assert_string_equal(told.detail, "skip by ann: the ledger is back");
    assert_string_equal(told.branch, "b");
    assert_string_equal(told.status, "COMMITTING");
    assert_int_equal(act(h, "t", "pause"), ASSENT_OK);
    assert_int_equal(told.acts, 2);
    assert_int_equal(told.statuses, 1);
    assert_int_equal(act(h, "t", "pause"), ASSENT_TXN_DECIDED);
    assert_int_equal(told.acts, 2);
}

/* An address that was mistyped, a payload that no participant takes. */
static void a_stuck_branch_gets_another_url_and_payload(void **state)
{
    struct sm_harness *h = *state;
    char correct[] =
        "{'xid':'t','by':'ann','reason':'moved','branch':'b','url':'https://new/c','payload':{'n':2}}";
    ok(h, COMMAND_FEATURE_LEVEL, "{'level':2}");
    make(h, "t", "COMMITTING");
    report(h, "t", "c", SM_OP_CONFIRM, 0, true);
    assert_string_equal(due(h), "");
    ok(h, COMMAND_TXN_CORRECT, correct);
    assert_string_equal(due(h), "b:confirm/1"); /* now */
    asked(h, QUERY_TXN, "{'xid':'t'}");
    assert_string_equal(sm_text(h, "branches.0.confirmUrl"), "https://new/c");
    assert_string_equal(sm_text(h, "branches.0.payload"), "{\"n\":2}");
    asked(h, QUERY_AUDIT, "{'xid':'t'}");
    assert_string_equal(sm_text(h, "acts.0.act"), "correct");
    assert_string_equal(sm_text(h, "acts.0.by"), "ann");
    assert_string_equal(sm_text(h, "acts.0.reason"), "moved");
    assert_string_equal(sm_text(h, "acts.0.branch"), "b");
    ok(h, COMMAND_TXN_ACT, "{'xid':'t','act':'pause','by':'ann','reason':'r'}");
    ok(h, COMMAND_TXN_CORRECT, "{'xid':'t','by':'ann','reason':'r','branch':'b','url':'http://newer/'}");
    assert_string_equal(due(h), ""); /* when it goes on */
    ok(h, COMMAND_TXN_ACT, "{'xid':'t','act':'resume','by':'ann','reason':'r'}");
    report(h, "t", "b", SM_OP_CONFIRM, 1, true);
    assert_int_equal(sm_run(h, COMMAND_TXN_CORRECT, correct), ASSENT_TXN_DECIDED);
}

static void a_correction_during_a_call_is_audited_and_does_not_wait(void **state)
{
    struct sm_harness *h = *state;
    ok(h, COMMAND_FEATURE_LEVEL, "{'level':12}");
    ok(h, COMMAND_SAGA_SUBMIT,
       "{'xid':'t','steps':[{'branch':'b','actionUrl':'http://old/a?key=1','retryLimit':1}]}");
    ok(h, COMMAND_TXN_CORRECT,
       "{'xid':'t','by':'ann','reason':'r','branch':'b','url':'http://u:secret@new/a','payload':{'n':2}}");
    asked(h, QUERY_AUDIT, "{'xid':'t'}");
    assert_string_equal(sm_text(h, "acts.0.subject"), "url http://old/a -> http://new/a; payload replaced");
    report(h, "t", "b", SM_OP_ACTION, 0, false);
    assert_string_equal(due(h), "b:action/1");
    report(h, "t", "b", SM_OP_ACTION, 1, false); /* this one counts */
    asked(h, QUERY_TXN, "{'xid':'t'}");
    assert_string_equal(sm_text(h, "status"), "ROLLED_BACK");
}

static void a_correction_of_a_call_that_may_have_run_is_flagged(void **state)
{
    static const struct {
        const char *xid, *change, *outcome, *error;
    } rows[] = {{"a", "'payload':2", "UNVERIFIED", NULL},
                {"b", "'payload':2", "", "HTTP 500: no such account"},
                {"c", "'url':'http://new/'", "", NULL},
                {"d", "'payload':2", "UNVERIFIED", "Operation timed out after 10 milliseconds"},
                {"e", "'payload':2", "UNVERIFIED", "HTTP 504"},
                {"f", "'payload':2", "UNVERIFIED", "gRPC 4 DEADLINE_EXCEEDED"},
                {"g", "'payload':2", "", "gRPC 13 INTERNAL"},
                {"h", "'url':'http://new/'", "", "HTTP 502"}};
    struct sm_harness *h = *state;
    ok(h, COMMAND_FEATURE_LEVEL, "{'level':23,'draw':258,'cluster':5,'incarnation':1,'wallUs':1}");
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const char *xid = rows[i].xid;
        ok(h, COMMAND_SAGA_SUBMIT,
           format("{'xid':'%s','steps':[{'branch':'b','actionUrl':'http://old/'}]}", xid));
        if (rows[i].error != NULL)
            ok(h, COMMAND_BRANCH_REPORT,
               format("{'xid':'%s','branch':'b','op':%d,'attempt':0,'success':false,'error':'%s'}", xid,
                      SM_OP_ACTION, rows[i].error));
        ok(h, COMMAND_TXN_CORRECT,
           format("{'xid':'%s','by':'ann','reason':'r','branch':'b',%s}", xid, rows[i].change));
        report(h, xid, "b", SM_OP_ACTION, rows[i].error != NULL, true);
        asked(h, QUERY_TXN, format("{'xid':'%s'}", xid));
        assert_string_equal(sm_text(h, "status"), "COMMITTED");
        assert_string_equal(sm_text(h, "outcome"), rows[i].outcome);
    }
    ok(h, COMMAND_SAGA_SUBMIT,
       "{'xid':'z','steps':[{'branch':'b','actionUrl':'http://old/','acknowledgeMs':9000}]}");
    ok(h, COMMAND_BRANCH_REPORT,
       format("{'xid':'z','branch':'b','op':%d,'attempt':0,'success':false,'outcome':%d}", SM_OP_ACTION,
              SM_OUTCOME_ONGOING));
    ok(h, COMMAND_TXN_CORRECT, "{'xid':'z','by':'ann','reason':'r','branch':'b','url':'http://new/'}");
    assert_string_equal(sm_text(h, "outcome"), "UNVERIFIED");
}

static void a_correction_says_what_and_where(void **state)
{
    static const struct {
        const char *fields;
        int code;
    } rows[] = {
        {"'branch':'b'", ASSENT_INVALID},
        {"'branch':'b','url':'ftp://h/'", ASSENT_INVALID},
        {"'branch':'b','url':''", ASSENT_INVALID},
        {"'branch':'x','url':'http://h/'", ASSENT_BRANCH_NOT_FOUND},
    };
    struct sm_harness *h = *state;
    ok(h, COMMAND_FEATURE_LEVEL, "{'level':2}");
    make(h, "t", "COMMITTING");
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++)
        assert_int_equal(
            sm_run(h, COMMAND_TXN_CORRECT, format("{'xid':'t','by':'ann','reason':'r',%s}", rows[i].fields)),
            rows[i].code);
}

int main(void)
{
#define T(f) cmocka_unit_test_setup_teardown(f, sm_harness_setup, sm_harness_teardown)
    static const struct CMUnitTest tests[] = {
        T(every_act_in_every_status),
        T(who_and_why_are_demanded),
        T(a_correction_during_a_call_is_audited_and_does_not_wait),
        T(retry_calls_now_what_waits_and_only_that),
        T(skip_counts_as_done_without_a_pause),
        T(force_is_the_end_and_leaves_nothing),
        T(what_operators_change_is_on_record),
        T(a_resume_is_on_record_too),
        T(acts_are_told),
        T(a_stuck_branch_gets_another_url_and_payload),
        T(a_correction_says_what_and_where),
        T(a_correction_of_a_call_that_may_have_run_is_flagged),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
