/* Outcomes: transactions in doubt after a restore, resolve, settle, and heuristic results. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "common/codec/bytes.h"
#include "sm_harness.h"
#include "statemachine/evidence.h"
#include "statemachine/transactions/doubt.h"

#define BRANCH(n)                                                                                            \
    "{'branch':'" n "','tryUrl':'http://p/t','confirmUrl':'http://p/c','cancelUrl':'http://p/x'}"
#define BRANCHES      "'branches':[" BRANCH("a") "," BRANCH("b") "," BRANCH("c") "]"
#define STEP          "{'actionUrl':'http://p/a','compensateUrl':'http://p/c'}"
#define STEPS         "'steps':[" STEP "," STEP "," STEP "]"
#define WHO           "'by':'ann','reason':'checked'"
#define TX(xid, name) "{'xid':'" xid "','businessType':'assent-tx','businessKey':'shop','name':'" name "'}"

static void ok(struct sm_harness *h, uint32_t type, const char *args)
{
    if (sm_run(h, type, args) != ASSENT_OK)
        fail_msg("%s: %s", args, sm_detail(h));
}

static int run_on(struct sm_harness *h, uint32_t type, const char *xid, const char *more)
{
    char args[400];
    snprintf(args, sizeof args, "{'xid':'%s'%s%s}", xid, more[0] != 0 ? "," : "", more);
    return sm_run(h, type, args);
}

static void name_cluster(struct sm_harness *h, int level, int incarnation)
{
    char args[100];
    snprintf(args, sizeof args, "{'level':%d,'draw':%d,'cluster':8,'incarnation':%d}", level, 8 + incarnation,
             incarnation);
    ok(h, COMMAND_FEATURE_LEVEL, args);
}

static int setup(void **state)
{
    sm_harness_setup(state);
    name_cluster(*state, 8, 1);
    return 0;
}

/* An hour later, so that every timeout is due with the first command. */
static void restore(struct sm_harness *h)
{
    sm_reincarnate(h);
    sm_advance(h, 3600000);
    name_cluster(h, 8, 2);
    ok(h, COMMAND_TICK, "{}");
}

static void expect(struct sm_harness *h, const char *xid, const char *status, const char *outcome)
{
    char args[100];
    snprintf(args, sizeof args, "{'xid':'%s'}", xid);
    assert_int_equal(sm_ask(h, QUERY_TXN, args), ASSENT_OK);
    assert_string_equal(sm_text(h, "status"), status);
    assert_string_equal(sm_text(h, "outcome"), outcome);
}

static int settle(struct sm_harness *h, const char *xid, const char *decision)
{
    char more[100];
    snprintf(more, sizeof more, "'act':'settle','decision':'%s'," WHO, decision);
    return run_on(h, COMMAND_TXN_ACT, xid, more);
}

static const char *resolve(struct sm_harness *h, const char *xid, const char *more)
{
    assert_int_equal(run_on(h, COMMAND_TXN_RESOLVE, xid, more), ASSENT_OK);
    return sm_text(h, "decision");
}

/* Answer every due call with success; returns them in order, as "op:branch ". */
static const char *answer_calls(struct sm_harness *h)
{
    static char calls[400];
    calls[0] = 0;
    for (int i = 0; i < 20 && sm_next_work_us(h->sm) != INT64_MAX; i++) {
        struct sm_work_cursor c = {.size = 0};
        struct sm_work w;
        char args[200];
        sm_work_begin(h->sm, &c);
        assert_true(sm_work_next(h->sm, &c, INT64_MAX, &w));
        snprintf(args, sizeof args, "{'xid':'%.*s','branch':'%.*s','op':%d,'attempt':%u,'success':true}",
                 (int)w.xid.size, (const char *)w.xid.base, (int)w.branch.size, (const char *)w.branch.base,
                 w.op, w.attempt);
        snprintf(calls + strlen(calls), sizeof calls - strlen(calls), "%s:%.*s ", sm_op_name(w.op),
                 (int)w.branch.size, (const char *)w.branch.base);
        sm_work_end(h->sm, &c);
        ok(h, COMMAND_BRANCH_REPORT, args);
    }
    return calls;
}

static uint32_t listed(struct sm_harness *h, const char *filter)
{
    assert_int_equal(sm_ask(h, QUERY_TXN_LIST, filter), ASSENT_OK);
    return sm_count(h, "transactions");
}

static uint64_t counted(struct sm_harness *h, const char *args, const char *path)
{
    assert_int_equal(sm_ask(h, QUERY_TXN_COUNTS, args), ASSENT_OK);
    return sm_uint(h, path);
}

static const struct {
    uint32_t type;
    const char *args, *decision, *calls, *end;
} cases[] = {
    {COMMAND_TXN_BEGIN, BRANCHES, "commit", "confirm:a confirm:b confirm:c ", "COMMITTED"},
    {COMMAND_TXN_BEGIN, "'mode':'XA'," BRANCHES, "rollback", "cancel:a cancel:b cancel:c ", "ROLLED_BACK"},
    {COMMAND_TXN_BEGIN, "'mode':'AT','seata':true," BRANCHES, "rollback", "cancel:c cancel:b cancel:a ",
     "ROLLED_BACK"},
    {COMMAND_TXN_BEGIN, "'style':1," BRANCHES, "continue", "", "ACTIVE"},
    {COMMAND_TXN_BEGIN, "'execute':true,'order':'forward'," BRANCHES, "commit",
     "confirm:a confirm:b confirm:c ", "COMMITTED"},
    {COMMAND_TXN_BEGIN, "'execute':true,'order':'forward'," BRANCHES, "rollback",
     "cancel:a cancel:b cancel:c ", "ROLLED_BACK"},
    {COMMAND_TXN_BEGIN, "'execute':true," BRANCHES, "continue",
     "try:a try:b try:c confirm:a confirm:b confirm:c ", "COMMITTED"},
    {COMMAND_SAGA_SUBMIT, "'timeoutMs':9000," STEPS, "commit", "action:01 action:02 action:03 ", "COMMITTED"},
    {COMMAND_SAGA_SUBMIT, STEPS, "rollback", "compensate:03 compensate:02 compensate:01 ", "ROLLED_BACK"},
    {COMMAND_SAGA_SUBMIT, "'hold':true," STEPS, "commit", "action:01 action:02 action:03 ", "COMMITTED"},
    {COMMAND_SAGA_SUBMIT, "'hold':true," STEPS, "rollback", "compensate:03 compensate:02 compensate:01 ",
     "ROLLED_BACK"},
    {COMMAND_SAGA_SUBMIT,
     "'concurrent':true,'steps':[" STEP
     ",{'actionUrl':'http://p/a','compensateUrl':'http://p/c','after':[0]}]",
     "rollback", "compensate:02 compensate:01 ", "ROLLED_BACK"},
    {COMMAND_MESSAGE_PREPARE, "'steps':[{'actionUrl':'http://p/a'}]", "commit", "action:01 ", "COMMITTED"},
    {COMMAND_MESSAGE_PREPARE, "'steps':[{'actionUrl':'http://p/a'}]", "rollback", "", "ROLLED_BACK"},
    {COMMAND_MESSAGE_PREPARE, "'queryUrl':'http://p/q','steps':[{'actionUrl':'http://p/a'}]", "continue",
     "query:00 action:01 ", "COMMITTED"},
    {COMMAND_WORKFLOW_PREPARE, "'name':'trip'", "continue", "", "ACTIVE"},
};

static void only_settle_decides_after_a_restore_in_every_mode(void **state)
{
    static const char *const acts[] = {"'act':'retry'," WHO, "'act':'resume'," WHO, "'act':'back'," WHO};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        setup(state);
        struct sm_harness *h = *state;
        assert_int_equal(run_on(h, cases[i].type, "t", cases[i].args), ASSENT_OK);
        restore(h);
        expect(h, "t", "SUSPENDED", "IN_DOUBT");
        assert_string_equal(answer_calls(h), "");
        assert_int_equal(run_on(h, COMMAND_TXN_COMMIT, "t", "'keep':true"), ASSENT_TXN_IN_DOUBT);
        assert_int_equal(run_on(h, COMMAND_TXN_ROLLBACK, "t", "'keep':true"), ASSENT_TXN_IN_DOUBT);
        if (cases[i].type == COMMAND_MESSAGE_PREPARE)
            assert_int_equal(run_on(h, COMMAND_MESSAGE_SUBMIT, "t", "'keep':true"), ASSENT_TXN_IN_DOUBT);
        if (cases[i].type == COMMAND_SAGA_SUBMIT || cases[i].type == COMMAND_WORKFLOW_PREPARE)
            assert_int_equal(run_on(h, cases[i].type, "t", cases[i].args), ASSENT_TXN_IN_DOUBT);
        for (size_t k = 0; k < sizeof acts / sizeof acts[0]; k++)
            assert_int_equal(run_on(h, COMMAND_TXN_ACT, "t", acts[k]), ASSENT_TXN_IN_DOUBT);
        assert_string_equal(resolve(h, "t", ""), "OPERATOR");
        assert_int_equal(listed(h, "{'outcome':'IN_DOUBT'}"), 1);

        assert_int_equal(settle(h, "t", cases[i].decision), ASSENT_OK);
        assert_string_equal(answer_calls(h), cases[i].calls);
        expect(h, "t", cases[i].end, "");
        assert_int_equal(settle(h, "t", cases[i].decision), ASSENT_CONFLICT);
        assert_int_equal(counted(h, "{'all':true}", "outcomes.IN_DOUBT"), 0);
        assert_int_equal(sm_ask(h, QUERY_AUDIT, "{'xid':'t'}"), ASSENT_OK);
        assert_string_equal(sm_text(h, "acts.0.act"), "settle");
        assert_string_equal(sm_text(h, "acts.0.subject"), cases[i].decision);
        sm_harness_teardown(state);
    }
}

static void settling_what_may_have_services_leaves_an_outcome_from_level_16(void **state)
{
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const bool decides_itself =
            strcmp(cases[i].decision, "continue") == 0 &&
            (cases[i].type == COMMAND_MESSAGE_PREPARE || cases[i].type == COMMAND_WORKFLOW_PREPARE);
        setup(state);
        struct sm_harness *h = *state;
        assert_int_equal(run_on(h, cases[i].type, "t", cases[i].args), ASSENT_OK);
        restore(h);
        name_cluster(h, 16, 2);
        assert_int_equal(settle(h, "t", cases[i].decision), ASSENT_OK);
        assert_string_equal(answer_calls(h), cases[i].calls);
        expect(h, "t", cases[i].end, decides_itself ? "" : "UNVERIFIED");
        sm_harness_teardown(state);
    }
}

static void decided_and_new_transactions_go_on(void **state)
{
    struct sm_harness *h = *state;
    ok(h, COMMAND_TXN_BEGIN, "{'xid':'t'," BRANCHES "}");
    ok(h, COMMAND_TXN_COMMIT, "{'xid':'t'}");
    restore(h);
    assert_string_equal(answer_calls(h), "confirm:a confirm:b confirm:c ");
    expect(h, "t", "COMMITTED", "");
    ok(h, COMMAND_TXN_BEGIN, "{'xid':'new','timeoutMs':50}");
    name_cluster(h, 8, 2); /* a repeated command is no second restore */
    sm_advance(h, 50);
    ok(h, COMMAND_TICK, "{}");
    expect(h, "new", "ROLLED_BACK", "");
}

static void a_timeout_never_decides_what_was_open_at_a_restore(void **state)
{
    struct sm_harness *h = *state;
    ok(h, COMMAND_TXN_BEGIN, "{'xid':'t','timeoutMs':7200000," BRANCHES "}");
    ok(h, COMMAND_TXN_ACT, "{'xid':'t','act':'pause'," WHO "}");
    restore(h);
    assert_int_equal(settle(h, "t", "continue"), ASSENT_OK);
    sm_advance(h, 3600000);
    ok(h, COMMAND_TICK, "{}");
    expect(h, "t", "SUSPENDED", "IN_DOUBT");
    ok(h, COMMAND_TXN_ACT, "{'xid':'t','act':'force'," WHO "}");
    expect(h, "t", "STOPPED", "");
    assert_string_equal(resolve(h, "t", "'branch':'a'"), "OPERATOR");
}

static void nested_transactions_are_settled_with_their_parent(void **state)
{
    struct sm_harness *h = *state;
    ok(h, COMMAND_TXN_BEGIN, "{'xid':'p'}");
    ok(h, COMMAND_TXN_BEGIN, "{'xid':'voted','parent':'p'}");
    ok(h, COMMAND_TXN_COMMIT, "{'xid':'voted'}");
    ok(h, COMMAND_TXN_BEGIN, "{'xid':'open','parent':'p'}");
    ok(h, COMMAND_TXN_BEGIN, "{'xid':'q'}");
    ok(h, COMMAND_TXN_BEGIN, "{'xid':'inner','parent':'q'}");
    restore(h);
    expect(h, "voted", "PREPARING", "");
    assert_int_equal(settle(h, "p", "commit"), ASSENT_CONFLICT);
    assert_int_equal(settle(h, "q", "rollback"), ASSENT_OK);
    expect(h, "inner", "ROLLED_BACK", "");
    /* The newest come first, so children come before their parent. */
    ok(h, COMMAND_TXN_ACT_MANY, "{'act':'settle','decision':'commit','mode':'TCC'," WHO "}");
    assert_string_equal(sm_json(h), "{\"acted\":2,\"refused\":0,\"next\":null}");
    assert_int_equal(listed(h, "{'status':'COMMITTED'}"), 3);
}

static void an_older_state_only_loses_the_timeout_of_xa_and_at(void **state)
{
    struct sm_harness *h = *state;
    name_cluster(h, 7, 1);
    ok(h, COMMAND_TXN_BEGIN, "{'xid':'tcc'}");
    ok(h, COMMAND_TXN_BEGIN, "{'xid':'xa','mode':'XA'}");
    ok(h, COMMAND_TXN_BEGIN, "{'xid':'at','mode':'AT'}");
    ok(h, COMMAND_TXN_BEGIN, "{'xid':'patient','mode':'XA','timeoutMs':0}");
    restore(h);
    expect(h, "tcc", "ROLLED_BACK", "");
    expect(h, "xa", "SUSPENDED", "IN_DOUBT");
    expect(h, "at", "SUSPENDED", "IN_DOUBT");
    ok(h, COMMAND_TXN_COMMIT, "{'xid':'patient'}");
}

static void resolve_follows_the_decision(void **state)
{
    struct sm_harness *h = *state;
    ok(h, COMMAND_TXN_BEGIN, "{'xid':'t'," BRANCHES "}");
    assert_string_equal(resolve(h, "t", "'branch':'a'"), "WAIT");
    ok(h, COMMAND_TXN_COMMIT, "{'xid':'t'}");
    assert_string_equal(resolve(h, "t", "'branch':'a'"), "COMMIT");
    assert_string_equal(resolve(h, "t", "'branch':'never'"), "ROLLBACK");
    assert_false(sm_bool(h, "presumed"));
    assert_string_equal(resolve(h, "unknown", ""), "ROLLBACK");
    assert_true(sm_bool(h, "presumed"));
    assert_int_equal(run_on(h, COMMAND_TXN_BEGIN, "unknown", "'mode':'XA'," BRANCHES), ASSENT_EXISTS);
    assert_int_equal(run_on(h, COMMAND_TXN_COMMIT, "unknown", ""), ASSENT_TXN_DECIDED);
    assert_int_equal(sm_run(h, COMMAND_TXN_RESOLVE, "{}"), ASSENT_INVALID);
    assert_int_equal(sm_run(h, COMMAND_TXN_RESOLVE, "{'xid':'t','preparedId':'p'}"), ASSENT_INVALID);
}

static void resolve_takes_only_prepared_ids_of_its_cluster_and_namespace(void **state)
{
    struct sm_harness *h = *state;
    char args[300];
    ok(h, COMMAND_RESOURCE_PUT,
       "{'resource':'r','kind':'postgresql','address':'h:1','database':'d','user':'u'}");
    h->session.ns = (struct assent_bytes){(const uint8_t *)"shop", 4};
    ok(h, COMMAND_TXN_BEGIN, "{'xid':'t','mode':'XA','branches':[{'branch':'a','resource':'r'}]}");
    snprintf(args, sizeof args, "{'preparedId':'%s'}", sm_text(h, "preparedIds.a"));
    ok(h, COMMAND_TXN_COMMIT, "{'xid':'t'}");
    ok(h, COMMAND_TXN_RESOLVE, args);
    assert_string_equal(sm_json(h), "{\"xid\":\"t\",\"branch\":\"a\",\"decision\":\"COMMIT\","
                                    "\"status\":\"COMMITTING\",\"presumed\":false}");
    h->session.ns.size = 0;
    assert_int_equal(sm_run(h, COMMAND_TXN_RESOLVE, args), ASSENT_INVALID);
    assert_string_equal(sm_detail(h), "preparedId: it belongs to another namespace");
    assert_int_equal(sm_run(h, COMMAND_TXN_RESOLVE, "{'preparedId':'assent:0000000000ff:t:a'}"),
                     ASSENT_INVALID);
    assert_string_equal(sm_detail(h), "preparedId: it belongs to another cluster");
    assert_int_equal(sm_run(h, COMMAND_TXN_RESOLVE, "{'preparedId':'theirs'}"), ASSENT_INVALID);
    assert_int_equal(sm_run(h, COMMAND_TXN_RESOLVE, "{'preparedId':'assent:000000000009:shop%1Ft:a'}"),
                     ASSENT_INVALID);
}

static void an_unknown_xid_is_in_doubt_until_abort_is_presumed_again(void **state)
{
    struct sm_harness *h = *state;
    restore(h);
    assert_string_equal(resolve(h, "lost", "'branch':'a'"), "OPERATOR");
    expect(h, "lost", "SUSPENDED", "IN_DOUBT");
    name_cluster(h, 11, 2);
    assert_int_equal(sm_run(h, COMMAND_SETTINGS_PUT, "{'presumeAbort':true," WHO "}"), ASSENT_CONFLICT);
    assert_int_equal(settle(h, "lost", "continue"), ASSENT_INVALID);
    assert_int_equal(settle(h, "lost", "commit"), ASSENT_OK);
    assert_string_equal(resolve(h, "lost", "'branch':'a'"), "COMMIT");
    assert_int_equal(sm_ask(h, QUERY_SETTINGS, "{}"), ASSENT_OK);
    assert_non_null(strstr(sm_json(h), "\"presumeAbort\":false"));
    ok(h, COMMAND_SETTINGS_PUT, "{'presumeAbort':true," WHO "}");
    assert_true(sm_bool(h, "presumeAbort"));
    assert_string_equal(resolve(h, "later", ""), "ROLLBACK");
}

/* Its earlier releases know no resolve: they ask for the decision "rollback". */
static void decisions_of_libassent_tx_obey_the_rule(void **state)
{
    struct sm_harness *h = *state;
    assert_string_equal(resolve(h, "slow", ""), "ROLLBACK");
    assert_int_equal(sm_run(h, COMMAND_WORKFLOW_PREPARE, TX("slow", "commit")), ASSENT_EXISTS);
    ok(h, COMMAND_WORKFLOW_PREPARE, TX("slow", "rollback"));
    ok(h, COMMAND_WORKFLOW_PREPARE, TX("kept", "commit"));
    restore(h);
    assert_string_equal(resolve(h, "kept", "'branch':'01'"), "COMMIT");
    expect(h, "kept", "ACTIVE", "");
    assert_int_equal(sm_run(h, COMMAND_WORKFLOW_PREPARE, TX("lost", "rollback")), ASSENT_TXN_IN_DOUBT);
    assert_string_equal(resolve(h, "lost", ""), "OPERATOR");
    assert_int_equal(sm_run(h, COMMAND_WORKFLOW_PREPARE, TX("lost", "commit")), ASSENT_TXN_IN_DOUBT);
    assert_int_equal(settle(h, "lost", "commit"), ASSENT_OK);
    assert_int_equal(sm_run(h, COMMAND_WORKFLOW_PREPARE, TX("lost", "rollback")), ASSENT_EXISTS);
    ok(h, COMMAND_WORKFLOW_PREPARE, TX("new", "commit"));
}

static void commit_with_reports(struct sm_harness *h, const char *xid, const char *a, const char *b)
{
    char more[200];
    assert_int_equal(run_on(h, COMMAND_TXN_BEGIN, xid, "'businessKey':'k'," BRANCHES), ASSENT_OK);
    assert_int_equal(run_on(h, COMMAND_TXN_COMMIT, xid, ""), ASSENT_OK);
    snprintf(more, sizeof more, "'branch':'a','op':1,'attempt':0,'success':true%s", a);
    assert_int_equal(run_on(h, COMMAND_BRANCH_REPORT, xid, more), ASSENT_OK);
    snprintf(more, sizeof more, "'branch':'b','op':1,'attempt':0,'success':true%s", b);
    assert_int_equal(run_on(h, COMMAND_BRANCH_REPORT, xid, more), ASSENT_OK);
    answer_calls(h);
}

static void heuristic_and_unverified_outcomes_are_shown_listed_and_counted(void **state)
{
    struct sm_harness *h = *state;
    commit_with_reports(h, "fine", "", "");
    commit_with_reports(h, "unproven", ",'certainty':1", "");
    commit_with_reports(h, "mixed", ",'error':'rolled back by hand'", ",'certainty':1,'error':'no trace'");
    expect(h, "fine", "COMMITTED", "");
    expect(h, "unproven", "COMMITTED", "UNVERIFIED");
    expect(h, "mixed", "COMMITTED", "HEURISTIC");
    assert_string_equal(sm_text(h, "branches.0.outcome"), "HEURISTIC");
    assert_string_equal(sm_text(h, "branches.1.outcome"), "UNVERIFIED");
    assert_string_equal(sm_text(h, "branches.2.outcome"), "");
    ok(h, COMMAND_TXN_COMMIT, "{'xid':'mixed'}");
    assert_string_equal(sm_text(h, "outcome"), "HEURISTIC");
    assert_int_equal(listed(h, "{'outcome':'HEURISTIC,UNVERIFIED'}"), 2);
    assert_int_equal(listed(h, "{'outcome':'HEURISTIC','businessKey':'k'}"), 1);
    assert_int_equal(listed(h, "{'outcome':'HEURISTIC','status':'ROLLED_BACK'}"), 0);
    assert_int_equal(sm_ask(h, QUERY_TXN_LIST, "{'outcome':'ODD'}"), ASSENT_INVALID);
    h->session.ns = (struct assent_bytes){(const uint8_t *)"shop", 4};
    assert_int_equal(listed(h, "{'outcome':'HEURISTIC'}"), 0);
    assert_int_equal(counted(h, "{}", "outcomes.HEURISTIC"), 0);
    assert_int_equal(counted(h, "{'all':true}", "outcomes.HEURISTIC"), 1);
    h->session.ns.size = 0;

    assert_int_equal(settle(h, "mixed", "rollback"), ASSENT_CONFLICT);
    assert_int_equal(settle(h, "mixed", "maybe"), ASSENT_INVALID);
    ok(h, COMMAND_TXN_ACT_MANY, "{'act':'settle','decision':'reviewed','outcome':'HEURISTIC'," WHO "}");
    expect(h, "mixed", "COMMITTED", "");
    assert_string_equal(sm_text(h, "branches.0.outcome"), "HEURISTIC");
    assert_int_equal(counted(h, "{}", "outcomes.UNVERIFIED"), 1);
    sm_advance(h, 8 * 24 * 3600 * 1000);
    ok(h, COMMAND_TICK, "{}");
    assert_int_equal(counted(h, "{}", "outcomes.UNVERIFIED"), 0);
    assert_int_equal(listed(h, "{'outcome':'UNVERIFIED'}"), 0);
}

/* The outer two have ended when the report comes. */
static void nest_a_heuristic_commit(struct sm_harness *h)
{
    ok(h, COMMAND_TXN_BEGIN, "{'xid':'top'}");
    ok(h, COMMAND_TXN_BEGIN, "{'xid':'middle','parent':'top'}");
    ok(h, COMMAND_TXN_BEGIN, "{'xid':'leaf','parent':'middle'," BRANCHES "}");
    ok(h, COMMAND_TXN_COMMIT, "{'xid':'leaf'}");
    ok(h, COMMAND_TXN_COMMIT, "{'xid':'middle'}");
    ok(h, COMMAND_TXN_COMMIT, "{'xid':'top'}");
    expect(h, "top", "COMMITTED", "");
    ok(h, COMMAND_BRANCH_REPORT,
       "{'xid':'leaf','branch':'a','op':1,'attempt':0,'success':true,'error':'gone'}");
    expect(h, "leaf", "COMMITTING", "HEURISTIC");
}

static void pass_days(struct sm_harness *h, int64_t days)
{
    sm_advance(h, days * 24 * 3600 * 1000);
    for (int i = 0; i < 10; i++)
        ok(h, COMMAND_TICK, "{}");
}

static void below_level_11_an_outcome_stays_with_the_child(void **state)
{
    nest_a_heuristic_commit(*state);
    expect(*state, "middle", "COMMITTED", "");
}

static void an_outcome_shows_on_the_parents_and_stays_until_it_is_reviewed(void **state)
{
    struct sm_harness *h = *state;
    name_cluster(h, 11, 1);
    nest_a_heuristic_commit(h);
    expect(h, "middle", "COMMITTED", "HEURISTIC");
    expect(h, "top", "COMMITTED", "HEURISTIC");
    answer_calls(h);
    pass_days(h, 100);
    assert_int_equal(listed(h, "{'outcome':'HEURISTIC'}"), 3);
    ok(h, COMMAND_TXN_ACT_MANY, "{'act':'settle','decision':'reviewed','outcome':'HEURISTIC'," WHO "}");
    expect(h, "top", "COMMITTED", "");
    pass_days(h, 8);
    assert_int_equal(listed(h, "{}"), 0);
}

static void guard_rows_age_while_all_nodes_are_down(void **state)
{
    struct sm_harness *h = *state;
    const int64_t day_us = 24 * 3600 * INT64_C(1000000);
    h->walled = true;
    name_cluster(h, 11, 1);
    ok(h, COMMAND_TXN_BEGIN, "{'xid':'open','timeoutMs':0}");
    pass_days(h, 10);
    h->apart_us += 5 * day_us;
    pass_days(h, 1);
    assert_int_equal(sm_find_horizon(h->sm).age_us / day_us, 16);
}

static void guard_rows_are_needed_as_far_back_as_the_oldest_transaction(void **state)
{
    struct sm_harness *h = *state;
    const int64_t day_us = 24 * 3600 * INT64_C(1000000);
    name_cluster(h, 11, 1);
    ok(h, COMMAND_TXN_BEGIN, "{'xid':'open','timeoutMs':0}");
    assert_int_equal(sm_find_horizon(h->sm).age_us / day_us, 7);
    pass_days(h, 50);
    assert_int_equal(sm_find_horizon(h->sm).age_us / day_us, 50);
    ok(h, COMMAND_TXN_ROLLBACK, "{'xid':'open'}");
    pass_days(h, 1);
    assert_int_equal(sm_find_horizon(h->sm).age_us / day_us, 51);
    pass_days(h, 7);
    assert_int_equal(sm_find_horizon(h->sm).age_us / day_us, 7);
    assert_false(sm_find_horizon(h->sm).lost);
    sm_reincarnate(h);
    name_cluster(h, 11, 2);
    assert_true(sm_find_horizon(h->sm).lost);
}

static void no_operator_rolls_a_workflow_back(void **state)
{
    struct sm_harness *h = *state;
    name_cluster(h, 7, 1);
    ok(h, COMMAND_WORKFLOW_PREPARE, "{'xid':'old'}");
    ok(h, COMMAND_TXN_ACT, "{'xid':'old','act':'back'," WHO "}");
    assert_int_equal(run_on(h, COMMAND_TXN_ACT, "old", "'act':'settle'," WHO), ASSENT_INVALID);
    assert_string_equal(sm_detail(h), "act: retry, skip, force, pause, resume or back");
    name_cluster(h, 8, 1);
    ok(h, COMMAND_WORKFLOW_PREPARE, "{'xid':'w'}");
    assert_int_equal(run_on(h, COMMAND_TXN_ACT, "w", "'act':'back'," WHO), ASSENT_INVALID);
    ok(h, COMMAND_TXN_ACT, "{'xid':'w','act':'pause'," WHO "}");
    assert_int_equal(run_on(h, COMMAND_TXN_RESUME, "w", "'move':'back'," WHO), ASSENT_INVALID);
    ok(h, COMMAND_TXN_ACT_MANY, "{'act':'back','mode':'WORKFLOW'," WHO "}");
    assert_int_equal(sm_uint(h, "refused"), 1);
    restore(h);
    assert_int_equal(settle(h, "w", "rollback"), ASSENT_INVALID);
    assert_int_equal(run_on(h, COMMAND_WORKFLOW_END, "w", "'status':'FAILED','keep':true"),
                     ASSENT_TXN_IN_DOUBT);
}

/* Each transaction counts as ten rows. */
static void begin_many(struct sm_harness *h, const char *ns, unsigned n)
{
    const char *step = "{'actionUrl':'http://p/a'}";
    char args[400];
    h->session.ns = bytes_of(ns);
    for (unsigned i = 0; i < n; i++) {
        snprintf(args, sizeof args, "{'xid':'t%u','timeoutMs':60000,'steps':[%s,%s,%s,%s,%s,%s,%s,%s,%s]}", i,
                 step, step, step, step, step, step, step, step, step);
        ok(h, i % 2 == 0 ? COMMAND_SAGA_SUBMIT : COMMAND_MESSAGE_PREPARE, args);
    }
    ok(h, COMMAND_TXN_BEGIN, "{'xid':'done'}");
    ok(h, COMMAND_TXN_COMMIT, "{'xid':'done'}");
    ok(h, COMMAND_TXN_BEGIN, "{'xid':'last'}");
}

static void a_large_restore_is_marked_in_parts_and_nothing_is_decided_meanwhile(void **state)
{
    enum { PER_PART = DOUBT_PART_ROWS / 10, N = PER_PART + 20 };
    struct sm_harness *h = *state;
    unsigned parts = 1;
    name_cluster(h, LEVEL_DOUBT_IN_PARTS, 1);
    begin_many(h, "", N);
    begin_many(h, "shop", N);
    sm_advance(h, 3600000);
    name_cluster(h, LEVEL_DOUBT_IN_PARTS, 2);
    assert_in_range(counted(h, "{'all':true}", "outcomes.IN_DOUBT"), 1, PER_PART + 1);
    h->session.kind = SESSION_KEY;
    h->session.key = bytes_of("k");
    assert_int_equal(run_on(h, COMMAND_TXN_ROLLBACK, "last", ""), ASSENT_BUSY);
    h->session.kind = SESSION_NONE;
    for (; !sm_named(h->sm, 8, 2) && parts < 10; parts++) {
        sm_reincarnate(h);
        assert_false(sm_named(h->sm, 8, 2));
        assert_int_equal(run_on(h, COMMAND_TXN_COMMIT, "last", ""), ASSENT_BUSY);
        ok(h, COMMAND_TICK, "{}");
        ok(h, COMMAND_LAMPORT_TICK, "{}");
        name_cluster(h, LEVEL_DOUBT_IN_PARTS, 2);
    }
    assert_in_range(parts, 3, 5);
    ok(h, COMMAND_TICK, "{}");
    assert_int_equal(counted(h, "{'all':true}", "outcomes.IN_DOUBT"), 2 * (N + 1));
    assert_true(sm_next_work_us(h->sm) == INT64_MAX);
    expect(h, "done", "COMMITTED", "");
    h->session.kind = SESSION_KEY;
    assert_int_equal(run_on(h, COMMAND_TXN_ROLLBACK, "last", ""), ASSENT_TXN_IN_DOUBT);
}

static void below_level_11_one_command_marks_everything(void **state)
{
    struct sm_harness *h = *state;
    begin_many(h, "", DOUBT_PART_ROWS / 10 + 20);
    restore(h);
    assert_int_equal(counted(h, "{}", "outcomes.IN_DOUBT"), DOUBT_PART_ROWS / 10 + 21);
}

#define BACK_ALL "{'act':'back','mode':'XA','order':'oldest'," WHO

/* The leader has had time for some of them only. */
static void a_bulk_action_passes_over_nothing_that_lacks_evidence(void **state)
{
    struct sm_harness *h = *state;
    char args[300];
    name_cluster(h, 15, 1);
    for (const char *xid = "abc"; *xid != 0; xid++)
        assert_int_equal(run_on(h, COMMAND_TXN_BEGIN, (char[]){*xid, 0}, "'mode':'XA','timeoutMs':0"),
                         ASSENT_OK);
    restore(h);
    ok(h, COMMAND_TXN_ACT_MANY, "{'act':'settle','decision':'continue','mode':'XA'," WHO "}");
    assert_int_equal(run_on(h, COMMAND_TXN_ACT, "a", "'act':'back','evidence':[]," WHO), ASSENT_CONFLICT);
    ok(h, COMMAND_TXN_ACT_MANY, BACK_ALL ",'evidence':[{'xid':'a','found':1},{'xid':'b','found':0}]}");
    assert_int_equal(sm_uint(h, "acted"), 1);
    assert_int_equal(sm_uint(h, "refused"), 1);
    snprintf(args, sizeof args, BACK_ALL ",'after':'%s','evidence':[{'xid':'c','found':16}]}",
             sm_text(h, "next"));
    ok(h, COMMAND_TXN_ACT_MANY, args);
    expect(h, "a", "ACTIVE", "");
    expect(h, "b", "ROLLED_BACK", "");
    expect(h, "c", "ROLLED_BACK", "UNVERIFIED");
}

static void a_parent_in_doubt_keeps_the_outcome_of_a_stopped_child(void **state)
{
    struct sm_harness *h = *state;
    name_cluster(h, 15, 1);
    ok(h, COMMAND_TXN_BEGIN, "{'xid':'p'}");
    ok(h, COMMAND_TXN_BEGIN, "{'xid':'c','parent':'p'}");
    ok(h, COMMAND_TXN_COMMIT, "{'xid':'c'}");
    restore(h);
    ok(h, COMMAND_TXN_ACT, "{'xid':'c','act':'force'," WHO "}");
    ok(h, COMMAND_TXN_ACT, "{'xid':'p','act':'settle','decision':'commit'," WHO "}");
    expect(h, "p", "COMMITTED", "HEURISTIC");
}

static void a_settled_root_answers_for_all_descendants(void **state)
{
    struct sm_harness *h = *state;
    name_cluster(h, 20, 1);
    ok(h, COMMAND_TXN_BEGIN, "{'xid':'p'}");
    ok(h, COMMAND_TXN_BEGIN, "{'xid':'p-middle','parent':'p'}");
    ok(h, COMMAND_TXN_BEGIN, "{'xid':'p-leaf','parent':'p-middle'}");
    ok(h, COMMAND_TXN_ROLLBACK, "{'xid':'p-leaf','outcome':'HEURISTIC','reason':'a write has stayed'}");
    ok(h, COMMAND_TXN_BEGIN, "{'xid':'q'}");
    ok(h, COMMAND_TXN_BEGIN, "{'xid':'q-child','parent':'q'," BRANCHES "}");
    ok(h, COMMAND_TXN_COMMIT, "{'xid':'q-child'}");
    restore(h);
    ok(h, COMMAND_TXN_ACT, "{'xid':'p','act':'settle','decision':'rollback'," WHO "}");
    expect(h, "p", "ROLLED_BACK", "HEURISTIC");
    ok(h, COMMAND_TXN_ACT, "{'xid':'q','act':'settle','decision':'rollback'," WHO "}");
    expect(h, "q", "ROLLING_BACK", "UNVERIFIED");
}

static void a_skipped_service_leaves_an_outcome_from_level_16(void **state)
{
    struct sm_harness *h = *state;
    name_cluster(h, 15, 1);
    ok(h, COMMAND_SAGA_SUBMIT, "{'xid':'old','steps':[{'actionUrl':'http://h/a'}]}");
    ok(h, COMMAND_SAGA_SUBMIT, "{'xid':'new','steps':[{'actionUrl':'http://h/a'}]}");
    ok(h, COMMAND_TXN_ACT, "{'xid':'old','act':'skip','branch':'01'," WHO "}");
    expect(h, "old", "COMMITTED", "");
    name_cluster(h, 16, 1);
    ok(h, COMMAND_TXN_ACT, "{'xid':'new','act':'skip','branch':'01'," WHO "}");
    expect(h, "new", "COMMITTED", "UNVERIFIED");
    assert_string_equal(sm_text(h, "lastError"), "an operator has skipped the branch 01");
    ok(h, COMMAND_SAGA_SUBMIT,
       "{'xid':'open','steps':[{'actionUrl':'http://h/a'},{'actionUrl':'http://h/b'}]}");
    ok(h, COMMAND_TXN_ACT, "{'xid':'open','act':'skip','branch':'01'," WHO "}");
    restore(h);
    ok(h, COMMAND_TXN_ACT, "{'xid':'open','act':'settle','decision':'continue'," WHO "}");
    expect(h, "open", "RUNNING", "UNVERIFIED");
}

static void a_decision_on_a_lost_transaction_leaves_an_outcome(void **state)
{
    static const struct {
        const char *xid, *decision;
        unsigned found;
        const char *status, *outcome;
    } rows[] = {
        {"a", "commit", SM_FOUND_PREPARED, "COMMITTED", "UNVERIFIED"},
        {"b", "rollback", SM_FOUND_PREPARED, "ROLLED_BACK", "UNVERIFIED"},
        {"c", "commit", SM_FOUND_PREPARED | SM_FOUND_COMMITTED, "COMMITTED", "UNVERIFIED"},
    };
    struct sm_harness *h = *state;
    char args[200];
    name_cluster(h, 16, 1);
    restore(h);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        assert_string_equal(resolve(h, rows[i].xid, "'branch':'b'"), "OPERATOR");
        snprintf(args, sizeof args,
                 "{'xid':'%s','act':'settle','decision':'%s','evidence':[{'xid':'%s','found':%u}]," WHO "}",
                 rows[i].xid, rows[i].decision, rows[i].xid, rows[i].found);
        ok(h, COMMAND_TXN_ACT, args);
        expect(h, rows[i].xid, rows[i].status, rows[i].outcome);
    }
}

static void restore_at_newest_level(struct sm_harness *h)
{
    sm_reincarnate(h);
    name_cluster(h, LEVEL_FORGOTTEN, 2);
    ok(h, COMMAND_TICK, "{}");
}

static void only_a_branch_that_has_followed_proves_a_decision(void **state)
{
    static const struct {
        const char *xid, *decision;
        unsigned found;
        const char *outcome;
    } rows[] = {
        {"a", "commit", SM_FOUND_PREPARED, "UNVERIFIED"},
        {"b", "rollback", SM_FOUND_PREPARED, "UNVERIFIED"},
        {"c", "rollback", SM_FOUND_PREPARED | SM_FOUND_ABSENT, "UNVERIFIED"},
        {"d", "commit", SM_FOUND_COMMITTED | SM_FOUND_ABSENT, "UNVERIFIED"},
        {"e", "commit", SM_FOUND_COMMITTED | SM_FOUND_PREPARED, ""},
        {"f", "rollback", SM_FOUND_ROLLED_BACK | SM_FOUND_PREPARED, ""},
    };
    struct sm_harness *h = *state;
    char args[200];
    name_cluster(h, LEVEL_FORGOTTEN, 1);
    ok(h, COMMAND_RESOURCE_PUT,
       "{'resource':'db','kind':'postgresql','address':'db:5432','database':'d','user':'u'}");
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++)
        assert_int_equal(run_on(h, COMMAND_TXN_BEGIN, rows[i].xid,
                                "'mode':'XA','branches':[{'branch':'b','resource':'db'}]"),
                         ASSENT_OK);
    restore_at_newest_level(h);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        snprintf(args, sizeof args,
                 "{'xid':'%s','act':'settle','decision':'%s','evidence':[{'xid':'%s','found':%u}]," WHO "}",
                 rows[i].xid, rows[i].decision, rows[i].xid, rows[i].found);
        ok(h, COMMAND_TXN_ACT, args);
        (void)answer_calls(h);
        expect(h, rows[i].xid, rows[i].decision[0] == 'c' ? "COMMITTED" : "ROLLED_BACK", rows[i].outcome);
    }
}

static void abort_is_not_presumed_for_a_branch_from_before_the_restore(void **state)
{
    struct sm_harness *h = *state;
    name_cluster(h, LEVEL_FORGOTTEN, 1);
    restore_at_newest_level(h);
    ok(h, COMMAND_SETTINGS_PUT, "{'presumeAbort':true," WHO "}");
    assert_string_equal(resolve(h, "new", "'branch':'a'"), "ROLLBACK");
    assert_string_equal(resolve(h, "old", "'branch':'a','predatesRestore':true"), "OPERATOR");
    expect(h, "old", "SUSPENDED", "IN_DOUBT");
}

/* An operator of the lost cluster may have stopped it. */
static void a_restored_message_is_flagged(void **state)
{
    static const char steps[] = "'steps':[{'actionUrl':'http://p/a'}]";
    struct sm_harness *h = *state;
    name_cluster(h, LEVEL_FORGOTTEN, 1);
    assert_int_equal(run_on(h, COMMAND_MESSAGE_SUBMIT, "old", steps), ASSENT_OK);
    restore_at_newest_level(h);
    assert_int_equal(run_on(h, COMMAND_MESSAGE_SUBMIT, "new", steps), ASSENT_OK);
    (void)answer_calls(h);
    expect(h, "old", "COMMITTED", "UNVERIFIED");
    expect(h, "new", "COMMITTED", "");
}

static void a_stopped_commit_stays_while_a_database_waits(void **state)
{
    struct sm_harness *h = *state;
    char args[200];
    name_cluster(h, 23, 1);
    ok(h, COMMAND_TXN_BEGIN,
       "{'xid':'t','mode':'AT','branches':[{'branch':'a','confirmUrl':'http://p/c','cancelUrl':'http://p/"
       "x'}]}");
    ok(h, COMMAND_TXN_COMMIT, "{'xid':'t'}");
    snprintf(args, sizeof args, "{'xid':'t','act':'force','evidence':[{'xid':'t','found':%u}]," WHO "}",
             SM_FOUND_PREPARED);
    ok(h, COMMAND_TXN_ACT, args);
    sm_advance(h, 8 * 86400000);
    ok(h, COMMAND_TICK, "{}");
    expect(h, "t", "STOPPED", "UNVERIFIED");
}

#define TEST(f)       cmocka_unit_test_setup_teardown(f, setup, sm_harness_teardown)
#define TEST_LEVEL(f) cmocka_unit_test_setup_teardown(f, sm_harness_setup, sm_harness_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_settle_decides_after_a_restore_in_every_mode),
        cmocka_unit_test(settling_what_may_have_services_leaves_an_outcome_from_level_16),
        TEST(a_skipped_service_leaves_an_outcome_from_level_16),
        TEST(a_decision_on_a_lost_transaction_leaves_an_outcome),
        TEST(decided_and_new_transactions_go_on),
        TEST(a_timeout_never_decides_what_was_open_at_a_restore),
        TEST(nested_transactions_are_settled_with_their_parent),
        TEST_LEVEL(an_older_state_only_loses_the_timeout_of_xa_and_at),
        TEST(a_large_restore_is_marked_in_parts_and_nothing_is_decided_meanwhile),
        TEST(below_level_11_one_command_marks_everything),
        TEST(resolve_follows_the_decision),
        TEST(resolve_takes_only_prepared_ids_of_its_cluster_and_namespace),
        TEST(an_unknown_xid_is_in_doubt_until_abort_is_presumed_again),
        TEST(decisions_of_libassent_tx_obey_the_rule),
        TEST(heuristic_and_unverified_outcomes_are_shown_listed_and_counted),
        TEST(below_level_11_an_outcome_stays_with_the_child),
        TEST(an_outcome_shows_on_the_parents_and_stays_until_it_is_reviewed),
        TEST(guard_rows_age_while_all_nodes_are_down),
        TEST(guard_rows_are_needed_as_far_back_as_the_oldest_transaction),
        TEST(a_bulk_action_passes_over_nothing_that_lacks_evidence),
        TEST(a_parent_in_doubt_keeps_the_outcome_of_a_stopped_child),
        TEST(a_settled_root_answers_for_all_descendants),
        TEST(only_a_branch_that_has_followed_proves_a_decision),
        TEST(abort_is_not_presumed_for_a_branch_from_before_the_restore),
        TEST(a_restored_message_is_flagged),
        TEST_LEVEL(no_operator_rolls_a_workflow_back),
        TEST_LEVEL(a_stopped_commit_stays_while_a_database_waits),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
