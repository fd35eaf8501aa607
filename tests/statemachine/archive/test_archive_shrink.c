/* An outcome row answers as the whole transaction did. */
#include <stdio.h>
#include <string.h>

#include "archive_case.h"
#include "common/codec/bytes.h"
#include "statemachine/shared/sm.h"

#define BRANCH(name) "{'branch':'" name "','confirmUrl':'http://p/c','cancelUrl':'http://p/x','payload':[1]}"

#define DELIVERY(url, n) "{'actionUrl':'" url "','payload':{'n':" #n "}}"

/* Each is submitted with the xid "t"; `other` differs in one part. */
static const struct submission {
    uint32_t type, decision;
    const char *content, *other;
} submissions[] = {
    {COMMAND_SAGA_SUBMIT, 0, "'steps':[" STEP "," STEP "]", "'steps':[" STEP "]"},
    {COMMAND_SAGA_SUBMIT, 0, "'businessKey':'订单','steps':[" STEP "]",
     "'businessKey':'订','steps':[" STEP "]"},
    {COMMAND_SAGA_SUBMIT, 0, "'customData':[1],'headers':{'a':'b'},'steps':[" STEP "]",
     "'customData':[2],'headers':{'a':'b'},'steps':[" STEP "]"},
    {COMMAND_SAGA_SUBMIT, 0, "'concurrent':true,'steps':[" STEP ",{'actionUrl':'http://p/b','after':[0]}]",
     "'steps':[" STEP ",{'actionUrl':'http://p/b'}]"},
    {COMMAND_SAGA_SUBMIT, 0,
     "'steps':[{'branch':'a','actionUrl':'http://p/a','keepResult':true,'headers':{'k':'v'},'retryBaseMs':5},"
     "{'actionUrl':'http://p/b','useResults':['a']}]",
     "'steps':[{'branch':'a','actionUrl':'http://p/a','keepResult':true,'headers':{'k':'w'},'retryBaseMs':5},"
     "{'actionUrl':'http://p/b','useResults':['a']}]"},
    {COMMAND_SAGA_SUBMIT, COMMAND_TXN_ROLLBACK, "'steps':[" DELIVERY("http://p/a", 1) "]",
     "'steps':[" DELIVERY("http://p/a", 2) "]"},
    {COMMAND_TXN_BEGIN, COMMAND_TXN_COMMIT, "'branches':[" BRANCH("01") "," BRANCH("02") "]",
     "'branches':[" BRANCH("01") "," BRANCH("b") "]"},
    {COMMAND_TXN_BEGIN, COMMAND_TXN_COMMIT, "'branches':[" BRANCH("b") "," BRANCH("01") "]", "'branches':[]"},
    {COMMAND_TXN_BEGIN, COMMAND_TXN_ROLLBACK, "'seata':true,'branches':[" BRANCH("b") "]",
     "'seata':true,'timeoutMs':5000,'branches':[" BRANCH("b") "]"},
    {COMMAND_BUSINESS_EXECUTE, 0, "'businessType':'pay','businessData':{'n':1}",
     "'businessType':'pay','businessData':{'n':2}"},
    {COMMAND_MESSAGE_SUBMIT, 0, "'steps':[" DELIVERY("http://p/a", 1) "]",
     "'steps':[" DELIVERY("http://p/b", 1) "]"},
    {COMMAND_MESSAGE_SUBMIT, 0, "'steps':[" DELIVERY("http://p/1", 1) "]",
     "'steps':[" DELIVERY("topic://news", 1) "]"},
    {COMMAND_MESSAGE_PREPARE, COMMAND_MESSAGE_SUBMIT,
     "'queryUrl':'http://p/q','steps':[" DELIVERY("topic://news", 1) "]",
     "'queryUrl':'http://p/q','steps':[" DELIVERY("topic://news", 2) "]"},
    {COMMAND_WORKFLOW_PREPARE, COMMAND_WORKFLOW_END, "'name':'w','data':[1]", "'name':'w','data':[2]"},
    {COMMAND_WORKFLOW_PREPARE, COMMAND_WORKFLOW_END, "'businessType':'assent-tx','name':'commit'",
     "'businessType':'assent-tx','name':'rollback'"},
};

static void finish_submission(struct sm_harness *h, const struct submission *s)
{
    run_command(h, s->type, "{'xid':'t',%s}", s->content);
    if (s->decision == COMMAND_WORKFLOW_END) {
        run_command(h, COMMAND_WORKFLOW_STEP,
                    "{'xid':'t','branch':'01','op':'a','status':'SUCCEEDED','data':[3]}");
        run_command(h, s->decision, "{'xid':'t','status':'SUCCEEDED','result':[4]}");
    } else if (s->decision != 0) {
        run_command(h, s->decision, "{'xid':'t'%s}",
                    s->decision == COMMAND_TXN_ROLLBACK ? ",'reason':'缺货'" : "");
    }
    finish_calls(h);
}

/* The other commands that name a transaction.  The reason of a refusal may change with shrinking. */
static const struct {
    uint32_t type;
    const char *fields;
} later[] = {
    {COMMAND_TXN_COMMIT, ""},
    {COMMAND_TXN_ROLLBACK, ""},
    {COMMAND_TXN_FINISHED, ""},
    {COMMAND_MESSAGE_SUBMIT, ""},
    {COMMAND_TXN_RESOLVE, ",'branch':'b'"},
    {COMMAND_TXN_BRANCH, ",'branch':'b','confirmUrl':'http://p/c','cancelUrl':'http://p/x','payload':[1]"},
    {COMMAND_BRANCH_CHANGE, ",'branch':'b','payload':[2]"},
    {COMMAND_BRANCH_REPORT, ",'branch':'b','op':1,'attempt':0,'success':true"},
    {COMMAND_TXN_ACT, ",'act':'retry','by':'a','reason':'r'"},
    {COMMAND_TXN_RESUME, ",'move':'retry','by':'a','reason':'r'"},
    {COMMAND_TXN_CORRECT, ",'branch':'01','payload':[2],'by':'a','reason':'r'"},
    {COMMAND_WORKFLOW_STEP, ",'branch':'01','op':'a','status':'SUCCEEDED','data':[3]"},
    {COMMAND_WORKFLOW_END, ",'status':'SUCCEEDED','result':[4]"},
    {COMMAND_FREEZE, ",'resource':'r'"},
    {COMMAND_UNFREEZE, ",'resource':'r'"},
};

/* Everything that a client or the recovery can learn about "t" without the archive. */
static void describe_outcome(struct sm_harness *h, const struct submission *s, char *text, size_t size)
{
    static const char *const branches[] = {"", "01", "02", "03", "a", "b"};
    FILE *out = fmemopen(text, size, "w");
    const char *status;
    assert_int_equal(sm_ask(h, QUERY_TXN_STATUS, "{'xid':'t'}"), ASSENT_OK);
    fprintf(out, "%s\n", sm_json(h));
    assert_int_equal(sm_ask(h, QUERY_TXN_COUNTS, "{}"), ASSENT_OK);
    fprintf(out, "%s\n", sm_json(h));
    const bool is_abandoned = s->type == COMMAND_SAGA_SUBMIT && s->decision == COMMAND_TXN_ROLLBACK;
    assert_int_equal(try_command(h, s->type, "{'xid':'t',%s}", s->content),
                     is_abandoned ? ASSENT_EXISTS : ASSENT_OK);
    assert_false(sm_bool(h, "created"));
    fprintf(out, "%s\n", is_abandoned ? sm_detail(h) : sm_json(h));
    assert_int_equal(try_command(h, s->type, "{'xid':'t',%s}", s->other), ASSENT_EXISTS);
    for (size_t i = 0; i < sizeof later / sizeof later[0]; i++) {
        const int code = try_command(h, later[i].type, "{'xid':'t'%s}", later[i].fields);
        fprintf(out, "%u: %s\n", later[i].type, code == ASSENT_OK ? sm_json(h) : "refused");
    }
    for (size_t i = 0; i < sizeof branches / sizeof branches[0]; i++)
        fprintf(out, "%s ",
                sm_fate_name(sm_fate(h->sm, bytes_of("t"), (struct incarnation){0, 0}, bytes_of(branches[i]),
                                     &status)));
    fclose(out);
}

static void every_mode_answers_as_before(void **state)
{
    struct sm_harness *h = *state;
    char before[16384], after[16384];
    enable_archive(h, 0);
    run_command(h, COMMAND_BUSINESS_PUT,
                "{'businessType':'pay','mode':'XA','branches':[{'branch':'b','resource':'pg','statements':[{'"
                "sql':'select 1'}]}]}");
    run_command(h, COMMAND_TOPIC_SUBSCRIBE, "{'topic':'news','url':'http://p/1'}");
    run_command(h, COMMAND_TOPIC_SUBSCRIBE, "{'topic':'news','url':'http://p/2'}");
    for (size_t i = 0; i < sizeof submissions / sizeof submissions[0]; i++) {
        finish_submission(h, &submissions[i]);
        describe_outcome(h, &submissions[i], before, sizeof before);
        drain_queue(h);
        assert_string_equal(find_form(h, "t"), "shrunk");
        describe_outcome(h, &submissions[i], after, sizeof after);
        if (strcmp(before, after) != 0)
            fail_msg("after shrinking: %s", after);
        assert_int_equal(sm_ask(h, QUERY_TXN_LIST, "{}"), ASSENT_OK);
        assert_int_equal(sm_count(h, "transactions"), 0);
        sm_advance(h, 8 * DAY_MS);
        fire_timers(h);
        assert_int_equal(store_count(sm_read(h->sm), STORE_TXNS) +
                             store_count(sm_read(h->sm), STORE_BRANCHES) +
                             store_count(sm_read(h->sm), STORE_TXN_INDEX),
                         0);
    }
}

static void a_repeated_acknowledgement_gets_the_same_response(void **state)
{
    struct sm_harness *h = *state;
    char before[256];
    enable_archive(h, 0);
    run_command(h, COMMAND_SAGA_SUBMIT,
                "{'xid':'t','steps':[{'actionUrl':'http://p/a','acknowledgeMs':1000}]}");
    run_command(h, COMMAND_BRANCH_ACKNOWLEDGE, "{'xid':'t','branch':'01','outcome':'success'}");
    snprintf(before, sizeof before, "%s", sm_json(h));
    drain_queue(h);
    assert_string_equal(find_form(h, "t"), "shrunk");
    run_command(h, COMMAND_BRANCH_ACKNOWLEDGE, "{'xid':'t','branch':'01','outcome':'success'}");
    assert_string_equal(sm_json(h), before);
    assert_int_equal(
        try_command(h, COMMAND_BRANCH_ACKNOWLEDGE, "{'xid':'t','branch':'01','outcome':'failure'}"),
        ASSENT_TXN_DECIDED);
    assert_int_equal(sm_ask(h, QUERY_TXN_STATUS, "{'xid':'t'}"), ASSENT_OK);
    assert_string_equal(sm_text(h, "outcome"), "HEURISTIC");
    assert_int_equal(
        try_command(h, COMMAND_BRANCH_ACKNOWLEDGE, "{'xid':'t','branch':'02','outcome':'success'}"),
        ASSENT_BRANCH_NOT_FOUND);
}

static void a_caller_can_repeat_its_conclusion_and_its_rollback(void **state)
{
    static const char conclusion[] = "{'xid':'%s','branch':'row','committed':true}";
    struct sm_harness *h = *state;
    enable_archive(h, 0);
    for (int i = 0; i < 2; i++) {
        run_command(h, COMMAND_TXN_BEGIN, "{'xid':'t%d'}", i);
        run_command(h, COMMAND_TXN_STEP,
                    "{'xid':'t%d','branch':'b','callerBranch':'row','queryUrl':'http://p/q',"
                    "'querySigningKey':'%032d','queryPayload':{}}",
                    i, 0);
    }
    for (int i = 0; i < 2; i++) {
        run_command(h, COMMAND_TXN_CONCLUDE, conclusion, "t0");
        assert_string_equal(sm_text(h, "status"), "COMMITTED");
        run_command(h, COMMAND_TXN_ROLLBACK, "{'xid':'t1','callerBranch':'row'}");
        assert_string_equal(sm_text(h, "status"), "ROLLED_BACK");
        drain_queue(h);
        assert_string_equal(find_form(h, "t0"), "shrunk");
        assert_string_equal(find_form(h, "t1"), "shrunk");
    }
    assert_int_equal(try_command(h, COMMAND_TXN_CONCLUDE, conclusion, "t1"), ASSENT_TXN_DECIDED);
}

static void so_does_one_after_a_rollback(void **state)
{
    static const char *const words[] = {"'branch':'01','outcome':'success'",
                                        "'branch':'02','outcome':'failure'"};
    struct sm_harness *h = *state;
    char before[2][256];
    enable_archive(h, 0);
    run_command(
        h, COMMAND_SAGA_SUBMIT,
        "{'xid':'t','onFailure':'compensate','steps':[{'actionUrl':'http://p/a','acknowledgeMs':1000},"
        "{'actionUrl':'http://p/a','acknowledgeMs':1000},{'actionUrl':'http://p/a','acknowledgeMs':1000}]}");
    for (int round = 0; round < 2; round++) {
        for (int i = 0; i < 2; i++) {
            run_command(h, COMMAND_BRANCH_ACKNOWLEDGE, "{'xid':'t',%s}", words[i]);
            snprintf(before[i], sizeof before[i], "%s", sm_json(h));
        }
        finish_calls(h);
    }
    drain_queue(h);
    assert_string_equal(find_row("txn t"), "ROLLED_BACK");
    assert_string_equal(find_form(h, "t"), "shrunk");
    for (int i = 0; i < 2; i++) {
        run_command(h, COMMAND_BRANCH_ACKNOWLEDGE, "{'xid':'t',%s}", words[i]);
        assert_string_equal(sm_json(h), before[i]);
    }
    assert_int_equal(
        try_command(h, COMMAND_BRANCH_ACKNOWLEDGE, "{'xid':'t','branch':'03','outcome':'success'}"),
        ASSENT_TXN_DECIDED);
    run_command(h, COMMAND_TXN_ACT,
                "{'xid':'t','act':'settle','decision':'reviewed','by':'ann','reason':'r'}");
    sm_advance(h, 8 * DAY_MS);
    fire_timers(h);
    assert_int_equal(store_count(sm_read(h->sm), STORE_BRANCHES), 0);
}

static void a_saga_shrinks_only_when_no_late_success_can_need_a_compensation(void **state)
{
    struct sm_harness *h = *state;
    enable_archive(h, 0);
    run_command(h, COMMAND_SAGA_SUBMIT,
                "{'xid':'t','steps':[{'compensateUrl':'http://p/c','acknowledgeMs':1000}]}");
    run_command(h, COMMAND_TXN_ROLLBACK, "{'xid':'t'}");
    for (int shrunk = 0; shrunk <= 1; shrunk++) {
        drain_queue(h);
        assert_string_equal(find_form(h, "t"), shrunk ? "shrunk" : "whole");
        run_command(h, COMMAND_BRANCH_ACKNOWLEDGE, "{'xid':'t','branch':'01','outcome':'success'}");
        assert_string_equal(sm_text(h, "status"), shrunk ? "ROLLED_BACK" : "ROLLING_BACK");
        finish_calls(h);
    }
}

static void an_earlier_attempts_failure_flags_no_shrunk_saga(void **state)
{
    struct sm_harness *h = *state;
    enable_archive(h, 0);
    run_command(h, COMMAND_SAGA_SUBMIT,
                "{'xid':'t','onFailure':'retry','steps':[{'actionUrl':'http://p/a','acknowledgeMs':1000}]}");
    run_command(h, COMMAND_BRANCH_ACKNOWLEDGE, "{'xid':'t','branch':'01','outcome':'failure','token':1}");
    run_command(h, COMMAND_BRANCH_ACKNOWLEDGE, "{'xid':'t','branch':'01','outcome':'success'}");
    drain_queue(h);
    assert_string_equal(find_form(h, "t"), "shrunk");
    run_command(h, COMMAND_BRANCH_ACKNOWLEDGE, "{'xid':'t','branch':'01','outcome':'failure','token':1}");
    assert_int_equal(sm_ask(h, QUERY_TXN_STATUS, "{'xid':'t'}"), ASSENT_OK);
    assert_string_equal(sm_text(h, "outcome"), "");
}

static void a_corrected_submission_is_still_recognised(void **state)
{
    static const char content[] = "{'xid':'%s','steps':[{'actionUrl':'http://p/a','payload':{'n':%d}}]}";
    static const uint32_t types[] = {COMMAND_SAGA_SUBMIT, COMMAND_MESSAGE_SUBMIT};
    struct sm_harness *h = *state;
    enable_archive(h, 0);
    for (size_t i = 0; i < 2; i++) {
        const char *xid = i == 0 ? "saga" : "message";
        run_command(h, types[i], content, xid, 1);
        for (int n = 2; n <= 3; n++)
            run_command(h, COMMAND_TXN_CORRECT,
                        "{'xid':'%s','branch':'01','url':'http://p/b','payload':[%d],'by':'a','reason':'r'}",
                        xid, n);
        for (int shrunk = 0; shrunk <= 1; shrunk++) {
            assert_string_equal(find_form(h, xid), shrunk ? "shrunk" : "whole");
            run_command(h, types[i], content, xid, 1);
            assert_int_equal(try_command(h, types[i], content, xid, 9), ASSENT_EXISTS);
            finish_calls(h);
            if (i == 0 && !shrunk) /* its action may have run before the correction */
                run_command(h, COMMAND_TXN_ACT,
                            "{'xid':'saga','act':'settle','decision':'reviewed','by':'a','reason':'r'}");
            drain_queue(h);
        }
    }
    assert_int_equal(store_count(sm_read(h->sm), STORE_TXNS), 2);
}

static void a_shorter_retention_removes_what_ended_earlier_once_it_is_archived(void **state)
{
    struct sm_harness *h = *state;
    run_saga(h, "earlier");
    enable_archive(h, 0);
    sm_advance(h, DAY_MS);
    run_command(h, COMMAND_SETTINGS_PUT, "{'retentionMs':60000,'by':'a','reason':'r'}");
    run_saga(h, "later");
    sm_advance(h, DAY_MS);
    fire_timers(h);
    assert_string_equal(find_form(h, "earlier"), "whole");
    drain_queue(h);
    assert_string_equal(find_form(h, "earlier"), "gone");
    assert_string_equal(find_form(h, "later"), "gone");
}

static void the_outcome_row_is_small(void **state)
{
    struct sm_harness *h = *state;
    struct assent_bytes key, value;
    enable_archive(h, 0);
    run_saga(h, "3f2b8c1e-7a54-4d09-9c6b-52e8d1a07f43");
    drain_queue(h);
    assert_int_equal(store_count(sm_read(h->sm), STORE_TXNS), 1);
    assert_int_equal(store_count(sm_read(h->sm), STORE_BRANCHES), 0);
    assert_true(store_first(sm_read(h->sm), STORE_TXNS, &key, &value));
    assert_in_range(key.size + value.size, 60, 100);
}

static void every_branch_precedes_its_transaction(void **state)
{
    struct sm_harness *h = *state;
    enable_archive(h, 0);
    drain_queue(h);
    const uint32_t before = model.n;
    run_command(h, COMMAND_TXN_BEGIN, "{'xid':'t'}");
    for (int i = 0; i < 200; i++)
        run_command(h, COMMAND_TXN_BRANCH,
                    "{'xid':'t','branch':'b%d','confirmUrl':'http://p/c','cancelUrl':'http://p/x'}", i);
    run_command(h, COMMAND_TXN_COMMIT, "{'xid':'t'}");
    finish_calls(h);
    for (int i = 0; i < 25; i++) {
        assert_string_equal(find_row("txn t"), "");
        assert_string_equal(find_form(h, "t"), "whole");
        write_batch(h, 1, true);
        fire_timers(h);
    }
    assert_int_equal(model.n - before, 201);
    assert_string_equal(find_row("branch t/199"), "CONFIRMED");
    assert_int_equal(store_count(sm_read(h->sm), STORE_BRANCHES), 0);
    run_command(h, COMMAND_TXN_RESOLVE, "{'xid':'t','branch':'b199'}");
    assert_string_equal(sm_text(h, "decision"), "COMMIT");
}

static void a_nested_saga_can_still_turn_back(void **state)
{
    struct sm_harness *h = *state;
    enable_archive(h, 0);
    run_command(h, COMMAND_TXN_BEGIN, "{'xid':'outer','businessKey':'o'}");
    run_command(h, COMMAND_SAGA_SUBMIT, "{'xid':'inner','parent':'outer','steps':[" STEP "]}");
    finish_calls(h);
    drain_queue(h);
    assert_string_equal(find_row("txn inner"), "COMMITTED");
    assert_string_equal(find_form(h, "inner"), "whole");
    run_command(h, COMMAND_TXN_ROLLBACK, "{'xid':'outer'}");
    finish_calls(h);
    drain_queue(h);
    assert_string_equal(find_row("txn inner"), "ROLLED_BACK");
    assert_string_equal(find_row("branch inner/0"), "COMPENSATED");
    assert_string_equal(find_form(h, "inner"), "shrunk");
    assert_string_equal(find_form(h, "outer"), "shrunk");
    assert_int_equal(sm_ask(h, QUERY_TXN_TREE, "{'xid':'outer'}"), ASSENT_OK);
    assert_int_equal(sm_count(h, "nodes"), 2);
    assert_string_equal(sm_text(h, "nodes.0.businessKey"), "o");
}

static void what_needs_an_operator_stays_whole(void **state)
{
    struct sm_harness *h = *state;
    enable_archive(h, 0);
    run_command(h, COMMAND_TXN_BEGIN, "{'xid':'stopped'}");
    run_command(h, COMMAND_TXN_ACT, "{'xid':'stopped','act':'force','by':'a','reason':'r'}");
    run_command(h, COMMAND_TXN_BEGIN, "{'xid':'t','branches':[" BRANCH("b") "]}");
    run_command(h, COMMAND_TXN_COMMIT, "{'xid':'t'}");
    run_command(h, COMMAND_BRANCH_REPORT,
                "{'xid':'t','branch':'b','op':1,'attempt':0,'success':true,'certainty':2}");
    drain_queue(h);
    assert_string_equal(find_row("txn stopped"), "STOPPED");
    assert_string_equal(find_form(h, "stopped"), "whole");
    assert_string_equal(find_form(h, "t"), "whole");
    run_command(h, COMMAND_TXN_ACT, "{'xid':'t','act':'settle','decision':'reviewed','by':'a','reason':'r'}");
    drain_queue(h);
    assert_string_equal(find_form(h, "t"), "shrunk");
    sm_advance(h, 8 * DAY_MS);
    fire_timers(h);
    assert_string_equal(find_form(h, "stopped"), "gone");
}

struct alerts {
    int inner, outer;
};

static void count_alerts(void *data, const struct sm_event *e)
{
    struct alerts *alerts = data;
    *(e->xid.base[0] == 'o' ? &alerts->outer : &alerts->inner) +=
        e->kind == SM_EVENT_CALL && e->outcome == SM_OUTCOME_SUCCESS && e->detail.size > 0;
}

static uint32_t count_heuristic(struct sm_harness *h)
{
    assert_int_equal(sm_ask(h, QUERY_TXN_LIST, "{'outcome':'HEURISTIC'}"), ASSENT_OK);
    return sm_count(h, "transactions");
}

#define REPORT "{'xid':'%s','outcome':'HEURISTIC','reason':'http://u:secret@stock/ has committed'}"

static void a_rollback_reports_an_outcome_at_every_stage(void **state)
{
    enum { ACTIVE, ROLLING_BACK, ROLLED_BACK, SHRUNK, STAGES };
    struct sm_harness *h = *state;
    char outer[16], inner[16], query[64];
    struct alerts alerts = {0, 0};
    enable_archive(h, 0);
    sm_on_event(h->sm, count_alerts, &alerts);
    for (int stage = ACTIVE; stage < STAGES; stage++) {
        snprintf(outer, sizeof outer, "outer%d", stage);
        snprintf(inner, sizeof inner, "inner%d", stage);
        snprintf(query, sizeof query, "{'xid':'%s'}", inner);
        run_command(h, COMMAND_TXN_BEGIN, "{'xid':'%s','timeoutMs':1000}", outer);
        run_command(h, COMMAND_TXN_BEGIN, "{'xid':'%s','parent':'%s','branches':[" BRANCH("b") "]}", inner,
                    outer);
        for (int reached = ACTIVE + 1; reached <= STAGES; reached++) {
            if (reached == stage + 1) {
                assert_string_equal(find_form(h, outer), stage == SHRUNK ? "shrunk" : "whole");
                run_command(h, COMMAND_TXN_ROLLBACK, REPORT, inner);
                run_command(h, COMMAND_TXN_ROLLBACK, REPORT, inner);
                assert_string_equal(sm_text(h, "outcome"), "HEURISTIC");
            }
            if (reached == ROLLING_BACK) {
                sm_advance(h, 2000);
                fire_timers(h);
            } else if (reached == ROLLED_BACK) {
                finish_calls(h);
            } else {
                drain_queue(h);
            }
        }
        sm_advance(h, 8 * DAY_MS);
        fire_timers(h);
        assert_int_equal(alerts.inner, stage + 1);
        /* Until the outer one has ended, its final event has the outcome. */
        assert_int_equal(alerts.outer, stage < ROLLED_BACK ? 0 : stage - ROLLING_BACK);
        assert_int_equal(count_heuristic(h), 2);
        assert_int_equal(sm_ask(h, QUERY_TXN, query), ASSENT_OK);
        assert_string_equal(sm_text(h, "status"), "ROLLED_BACK");
        assert_string_equal(sm_text(h, "lastError"), "http://u:***@stock/ has committed");
        run_command(h, COMMAND_TXN_ACT_MANY,
                    "{'act':'settle','decision':'reviewed','outcome':'HEURISTIC','by':'a','reason':'r'}");
        assert_int_equal(count_heuristic(h), 0);
        drain_queue(h);
        sm_advance(h, 8 * DAY_MS);
        fire_timers(h);
        assert_string_equal(find_form(h, inner), "gone");
    }
}

static void a_refused_rollback_reports_nothing(void **state)
{
    struct sm_harness *h = *state;
    run_command(h, COMMAND_TXN_BEGIN, "{'xid':'t'}");
    assert_int_equal(try_command(h, COMMAND_TXN_ROLLBACK, "{'xid':'t','outcome':'HEURISTIC'}"),
                     ASSENT_INVALID);
    assert_int_equal(try_command(h, COMMAND_TXN_ROLLBACK, "{'xid':'t','outcome':'IN_DOUBT','reason':'r'}"),
                     ASSENT_INVALID);
    run_command(h, COMMAND_TXN_COMMIT, "{'xid':'t'}");
    assert_int_equal(try_command(h, COMMAND_TXN_ROLLBACK, REPORT, "t"), ASSENT_TXN_DECIDED);
    assert_int_equal(count_heuristic(h), 0);
}

int main(void)
{
#define CASE(name) cmocka_unit_test_setup_teardown(name, set_up_archive, sm_harness_teardown)
    const struct CMUnitTest tests[] = {
        CASE(every_mode_answers_as_before),
        CASE(a_corrected_submission_is_still_recognised),
        CASE(a_shorter_retention_removes_what_ended_earlier_once_it_is_archived),
        CASE(a_repeated_acknowledgement_gets_the_same_response),
        CASE(an_earlier_attempts_failure_flags_no_shrunk_saga),
        CASE(so_does_one_after_a_rollback),
        CASE(a_caller_can_repeat_its_conclusion_and_its_rollback),
        CASE(a_saga_shrinks_only_when_no_late_success_can_need_a_compensation),
        CASE(the_outcome_row_is_small),
        CASE(every_branch_precedes_its_transaction),
        CASE(a_nested_saga_can_still_turn_back),
        CASE(what_needs_an_operator_stays_whole),
        CASE(a_rollback_reports_an_outcome_at_every_stage),
        CASE(a_refused_rollback_reports_nothing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
