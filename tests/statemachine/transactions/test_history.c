/* The history of steps: when each ran, why it failed, and what its compensation found. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "common/codec/bytes.h"
#include "common/codec/commands/reported_work.h"
#include "common/codec/conceal.h"
#include "common/codec/level.h"
#include "txn_case.h"

#define STEP "'step':'s','cancelUrl':'http://p/s','signingKey':'0123456789abcdef0123456789abcdef'"
#define BOTH "'actionUrl':'http://p/a','compensateUrl':'http://p/c'"
#define TCC  "'tryUrl':'http://p/t','confirmUrl':'http://p/c','cancelUrl':'http://p/x'"
#define WHO  "'by':'ann','reason':'test'"

static void reach_level(struct sm_harness *h, unsigned level)
{
    char args[32];
    (void)snprintf(args, sizeof args, "{'level':%u}", level);
    ok(h, COMMAND_FEATURE_LEVEL, args);
}

static const struct codec_node *find_field(struct sm_harness *h, unsigned ordinal, const char *field)
{
    char path[64];
    (void)snprintf(path, sizeof path, "branches.%u.%s", ordinal, field);
    assert_int_equal(sm_ask(h, QUERY_TXN, "{'xid':'t'}"), ASSENT_OK);
    return sm_node(h, path);
}

static int64_t read_time(struct sm_harness *h, unsigned ordinal, const char *field)
{
    return (int64_t)codec_as_uint(find_field(h, ordinal, field));
}

/* "-": the field is absent. */
static const char *read_text(struct sm_harness *h, unsigned ordinal, const char *field)
{
    static char text[1024];
    const struct codec_node *node = find_field(h, ordinal, field);
    const struct assent_bytes value = node != NULL ? codec_as_bytes(node) : bytes_of("-");
    (void)snprintf(text, sizeof text, "%.*s", (int)value.size, (const char *)value.base);
    return text;
}

/* The names of its events, each followed by a space. */
static const char *read_story(struct sm_harness *h, unsigned ordinal)
{
    static char text[128];
    const struct codec_node *story = find_field(h, ordinal, "story");
    text[0] = '\0';
    for (uint32_t i = 0; i < codec_size(story); i++) {
        const struct assent_bytes name = codec_as_bytes(codec_get(codec_at(story, i), "event"));
        assert_true(codec_as_uint(codec_get(codec_at(story, i), "timeUs")) > 0);
        (void)snprintf(text + strlen(text), sizeof text - strlen(text), "%.*s ", (int)name.size,
                       (const char *)name.base);
    }
    return text;
}

static void report_success(struct sm_harness *h, const char *branch, enum sm_op op, const char *field,
                           int value)
{
    char args[128];
    (void)snprintf(args, sizeof args, "{'xid':'t','branch':'%s','op':%d,'attempt':0,'success':true,'%s':%d}",
                   branch, op, field, value);
    ok(h, COMMAND_BRANCH_REPORT, args);
}

static void a_saga_keeps_its_actions_through_their_compensations(void **state)
{
    struct sm_harness *h = *state;
    int64_t ran_us[5];
    reach_level(h, LEVEL_STEP_HISTORY);
    ok(h, COMMAND_SAGA_SUBMIT,
       "{'xid':'t','steps':[{" BOTH "},{'actionUrl':'http://p/a'},{" BOTH "},{" BOTH "},{" BOTH "},{" BOTH
       "}]}");
    for (unsigned i = 0; i < 5; i++) {
        const char name[] = {'0', (char)('1' + i), 0};
        const enum sm_outcome outcome = i < 4 ? SM_OUTCOME_SUCCESS : SM_OUTCOME_FAILURE;
        assert_int_equal(read_time(h, i, "ranUs"), 0);
        ran_us[i] = h->now_us;
        assert_int_equal(report_attempt(h, name, SM_OP_ACTION, 0, outcome), ASSENT_OK);
        assert_int_equal(read_time(h, i, "ranUs"), ran_us[i]);
    }
    ok(h, COMMAND_BRANCH_REPORT,
       "{'xid':'t','branch':'05','op':4,'attempt':0,'success':false,'error':'down'}");
    assert_int_equal(report_attempt(h, "05", SM_OP_COMPENSATE, 1, SM_OUTCOME_SUCCESS), ASSENT_OK);
    ok(h, COMMAND_TXN_ACT, "{'xid':'t','act':'skip','branch':'04'," WHO "}");
    report_success(h, "03", SM_OP_COMPENSATE, "certainty", SM_HEURISTIC);
    assert_string_equal(read_text(h, 0, "undo"), "-");
    const int64_t undone_us = h->now_us;
    report(h, "01", COMPENSATE, SUCCESS);
    sm_reincarnate(h);

    static const char *const undos[] = {"UNDONE", "NO_COMPENSATION", "IMPOSSIBLE", "SKIPPED", "UNKNOWN", "-"};
    for (unsigned i = 0; i < 6; i++) {
        assert_string_equal(read_text(h, i, "undo"), undos[i]);
        assert_string_equal(read_text(h, i, "failure"), i == 4 ? "no stock" : "-");
        assert_int_equal(read_time(h, i, "ranUs"), i < 5 ? ran_us[i] : 0);
    }
    assert_int_equal(read_time(h, 0, "finishedUs"), undone_us);
}

static void a_wait_records_its_timeout_and_a_late_success(void **state)
{
    struct sm_harness *h = *state;
    reach_level(h, LEVEL_STEP_HISTORY);
    ok(h, COMMAND_SAGA_SUBMIT,
       "{'xid':'t','onFailure':'compensate','steps':[{'acknowledgeMs':50,'compensateUrl':'http://p/c'}]}");
    sm_advance(h, 50);
    const int64_t timed_out_us = h->now_us;
    ok(h, COMMAND_TICK, "{}");
    assert_string_equal(read_text(h, 0, "failure"), "no acknowledgement within 50 ms");
    assert_string_equal(read_text(h, 0, "undo"), "NO_WORK");
    assert_int_equal(read_time(h, 0, "ranUs"), timed_out_us);
    assert_string_equal(read_story(h, 0), "TIMED_OUT NO_WORK ");

    const int64_t paid_us = h->now_us;
    ok(h, COMMAND_BRANCH_ACKNOWLEDGE, "{'xid':'t','branch':'01','outcome':'success'}");
    report(h, "01", COMPENSATE, SUCCESS);
    assert_string_equal(read_text(h, 0, "failure"), "-");
    assert_string_equal(read_text(h, 0, "undo"), "UNDONE");
    assert_int_equal(read_time(h, 0, "ranUs"), paid_us);
}

static void a_skipped_action_has_not_run(void **state)
{
    struct sm_harness *h = *state;
    reach_level(h, LEVEL_STEP_HISTORY);
    ok(h, COMMAND_SAGA_SUBMIT, "{'xid':'t','steps':[{" BOTH "},{'actionUrl':'http://p/a'}]}");
    ok(h, COMMAND_TXN_ACT, "{'xid':'t','act':'skip','branch':'01'," WHO "}");
    report(h, "02", ACTION, FAILURE);
    report(h, "01", COMPENSATE, SUCCESS);
    assert_string_equal(read_text(h, 0, "skipped"), "action");
    assert_string_equal(read_text(h, 0, "undo"), "UNKNOWN");
    assert_int_equal(read_time(h, 0, "ranUs"), 0);
}

static void tries_are_remembered_after_a_commit(void **state)
{
    struct sm_harness *h = *state;
    reach_level(h, LEVEL_STEP_HISTORY);
    ok(h, COMMAND_TXN_BEGIN,
       "{'xid':'t','execute':true,'order':'forward','branches':[{'branch':'a'," TCC "},{'branch':'b'," TCC
       "}]}");
    report(h, "a", TRY, SUCCESS);
    const int64_t tried_us = h->now_us;
    report(h, "b", TRY, SUCCESS);
    report(h, "a", CONFIRM, SUCCESS);
    const int64_t confirmed_us = h->now_us;
    report(h, "b", CONFIRM, SUCCESS);
    assert_string_equal(status(h), "COMMITTED");
    assert_int_equal(read_time(h, 1, "ranUs"), tried_us);
    assert_int_equal(read_time(h, 1, "finishedUs"), confirmed_us);
    assert_string_equal(read_text(h, 1, "undo"), "-");
}

static void roll_back_tries(struct sm_harness *h, unsigned level)
{
    reach_level(h, level);
    ok(h, COMMAND_TXN_BEGIN,
       "{'xid':'t','execute':true,'order':'forward','branches':[{'branch':'a'," TCC "},{'branch':'b'," TCC
       "},{'branch':'c'," TCC "}]}");
    report(h, "a", TRY, SUCCESS);
    report(h, "b", TRY, FAILURE);
    report(h, "a", CANCEL, SUCCESS);
    report(h, "b", CANCEL, SUCCESS);
    assert_string_equal(status(h), "ROLLED_BACK");
}

static void tries_are_remembered_after_a_rollback(void **state)
{
    struct sm_harness *h = *state;
    roll_back_tries(h, LEVEL_STEP_HISTORY);
    assert_string_equal(read_text(h, 0, "undo"), "UNDONE");
    assert_string_equal(read_text(h, 1, "failure"), "no stock");
    assert_string_equal(read_text(h, 1, "undo"), "UNKNOWN");
    assert_string_equal(read_text(h, 2, "undo"), "-");
    assert_int_equal(read_time(h, 2, "ranUs"), 0);
}

static void an_older_level_stores_no_history(void **state)
{
    struct sm_harness *h = *state;
    roll_back_tries(h, LEVEL_STEP_HISTORY - 1);
    assert_int_equal(read_time(h, 0, "ranUs"), 0);
    assert_string_equal(read_text(h, 0, "undo"), "UNKNOWN");
    assert_string_equal(read_text(h, 1, "failure"), "-");
}

static void a_rollback_names_the_declared_step_that_has_failed(void **state)
{
    struct sm_harness *h = *state;
    char args[1024];
    reach_level(h, LEVEL_STEP_HISTORY);
    ok(h, COMMAND_TXN_BEGIN, "{'xid':'t'}");
    ok(h, COMMAND_TXN_BEGIN, "{'xid':'child','parent':'t'}");
    const int64_t ran_us = h->now_us;
    ok(h, COMMAND_TXN_STEP, "{'xid':'t','branch':'a'," STEP "}");
    ok(h, COMMAND_TXN_STEP, "{'xid':'child','branch':'b'," STEP "}");
    ok(h, COMMAND_TXN_STEP, "{'xid':'t','branch':'claim'}");
    ok(h, COMMAND_TXN_ROLLBACK,
       "{'xid':'child','failedBranch':'b','failure':'declined at https://u:p@bank/'}");
    ok(h, COMMAND_TXN_ROLLBACK, "{'xid':'t','failedBranch':'b','failure':'another'}");
    ok(h, COMMAND_TXN_ROLLBACK, "{'xid':'t','failedBranch':'unknown','failure':'ignored'}");
    assert_string_equal(due(h), "b:cancel");
    (void)snprintf(args, sizeof args, "{'xid':'t','failedBranch':'a','failure':'%0600d'}", 0);
    ok(h, COMMAND_TXN_ROLLBACK, args);
    sm_reincarnate(h);
    report_success(h, "b", SM_OP_CANCEL, "work", REPORTED_WORK_NONE);
    report_success(h, "a", SM_OP_CANCEL, "work", REPORTED_WORK_UNDONE);
    assert_string_equal(status(h), "ROLLED_BACK");

    assert_int_equal(read_time(h, 0, "ranUs"), ran_us);
    assert_string_equal(read_text(h, 0, "undo"), "UNDONE");
    assert_int_equal(strlen(read_text(h, 0, "failure")), 500);
    assert_string_equal(read_text(h, 1, "undo"), "NO_WORK");
    assert_string_equal(read_text(h, 1, "failure"), "declined at https://u:*@bank/");
    assert_null(find_field(h, 2, "ranUs"));
}

static void a_viewer_gets_no_failure(void **state)
{
    struct sm_harness *h = *state;
    struct codec_arena arena;
    reach_level(h, LEVEL_STEP_HISTORY);
    ok(h, COMMAND_TXN_BEGIN, "{'xid':'t'}");
    ok(h, COMMAND_TXN_STEP, "{'xid':'t','branch':'a'," STEP "}");
    ok(h, COMMAND_TXN_ROLLBACK, "{'xid':'t','failedBranch':'a','failure':'Failed to connect to card 4111'}");
    const struct codec_node *failure = find_field(h, 0, "failure");
    codec_arena_init(&arena);
    conceal_tree(&arena, sm_node(h, "branches"));
    assert_true(bytes_equal(codec_as_bytes(failure), bytes_of("***")));
    codec_arena_close(&arena);
}

static void a_story_says_what_stays_after_a_rollback(void **state)
{
    static const char *const stories[] = {"RAN UNDONE ", "RAN STAYS ", "RAN UNDO_SKIPPED ",
                                          "REFUSED NO_WORK ", ""};
    struct sm_harness *h = *state;
    reach_level(h, LEVEL_STEP_HISTORY);
    ok(h, COMMAND_SAGA_SUBMIT,
       "{'xid':'t','steps':[{" BOTH "},{'actionUrl':'http://p/a'},{" BOTH
       "},{'actionUrl':'http://p/a'},{" BOTH "}]}");
    report(h, "01", ACTION, SUCCESS);
    report(h, "02", ACTION, SUCCESS);
    report(h, "03", ACTION, SUCCESS);
    report(h, "04", ACTION, FAILURE);
    ok(h, COMMAND_TXN_ACT, "{'xid':'t','act':'skip','branch':'03'," WHO "}");
    report(h, "01", COMPENSATE, SUCCESS);
    for (unsigned i = 0; i < 5; i++)
        assert_string_equal(read_story(h, i), stories[i]);
    const int64_t later_rank = read_time(h, 2, "story.1.rank");
    assert_true(later_rank < read_time(h, 1, "story.1.rank"));
}

static void a_story_follows_an_approval_that_times_out_and_is_retried(void **state)
{
    struct sm_harness *h = *state;
    reach_level(h, LEVEL_STEP_HISTORY);
    ok(h, COMMAND_SAGA_SUBMIT, "{'xid':'t','timeoutMs':0,'steps':[{'acknowledgeMs':1000},{" BOTH "}]}");
    assert_string_equal(read_story(h, 0), "WAITING ");
    sm_advance(h, 1000);
    ok(h, COMMAND_TICK, "{}");
    assert_string_equal(read_story(h, 0), "TIMED_OUT ");
    ok(h, COMMAND_TXN_ACT, "{'xid':'t','act':'retry'," WHO "}");
    assert_string_equal(read_story(h, 0), "TIMED_OUT WAITING ");
    sm_advance(h, 1);
    const int64_t approved_us = h->now_us;
    ok(h, COMMAND_BRANCH_ACKNOWLEDGE, "{'xid':'t','branch':'01','outcome':'success'}");
    assert_string_equal(read_story(h, 0), "ACKNOWLEDGED ");
    ok(h, COMMAND_TXN_ACT, "{'xid':'t','act':'back'," WHO "}");
    report(h, "02", COMPENSATE, SUCCESS);
    assert_string_equal(read_story(h, 0), "ACKNOWLEDGED STAYS ");
    assert_int_equal(read_time(h, 0, "story.0.timeUs"), approved_us);
    assert_string_equal(read_story(h, 1), "NO_RESULT COMPENSATED ");
}

/* The rollback of a preview that is read now. */
static void preview_rollback(struct sm_harness *h, const char *xid, char args[160])
{
    (void)snprintf(args, 160, "{'xid':'%s'}", xid);
    assert_int_equal(sm_ask(h, QUERY_TXN_ACTIONS, args), ASSENT_OK);
    const struct assent_bytes shown = codec_as_bytes(sm_node(h, "state"));
    (void)snprintf(args, 160, "{'xid':'%s','act':'back'," WHO ",'state':'%.*s'}", xid, (int)shown.size,
                   (const char *)shown.base);
}

static void an_action_is_refused_once_its_preview_is_outdated(void **state)
{
    struct sm_harness *h = *state;
    char args[160];
    reach_level(h, LEVEL_PREVIEWED_ACTIONS);
    ok(h, COMMAND_TXN_BEGIN, "{'xid':'outer'}");
    ok(h, COMMAND_SAGA_SUBMIT,
       "{'xid':'t','parent':'outer','steps':[{" BOTH "},{" BOTH "},{" BOTH
       "},{'acknowledgeMs':1000,'compensateUrl':'http://p/c'}]}");
    preview_rollback(h, "t", args);
    report(h, "01", ACTION, SUCCESS);
    assert_int_equal(sm_run(h, COMMAND_TXN_ACT, args), ASSENT_CONFLICT);
    preview_rollback(h, "outer", args);
    report(h, "02", ACTION, SUCCESS);
    assert_int_equal(sm_run(h, COMMAND_TXN_ACT, args), ASSENT_CONFLICT);
    preview_rollback(h, "t", args);
    ok(h, COMMAND_BRANCH_ACKNOWLEDGE, "{'xid':'t','branch':'04','outcome':'success'}");
    assert_int_equal(sm_run(h, COMMAND_TXN_ACT, args), ASSENT_CONFLICT);
    preview_rollback(h, "t", args);
    ok(h, COMMAND_BRANCH_REPORT,
       "{'xid':'t','branch':'03','op':3,'attempt':0,'success':false,'error':'down'}");
    ok(h, COMMAND_TXN_ACT, args);
}

int main(void)
{
#define T(f) cmocka_unit_test_setup_teardown(f, sm_harness_setup, sm_harness_teardown)
    static const struct CMUnitTest tests[] = {
        T(a_saga_keeps_its_actions_through_their_compensations),
        T(a_wait_records_its_timeout_and_a_late_success),
        T(a_skipped_action_has_not_run),
        T(tries_are_remembered_after_a_commit),
        T(tries_are_remembered_after_a_rollback),
        T(an_older_level_stores_no_history),
        T(a_rollback_names_the_declared_step_that_has_failed),
        T(a_viewer_gets_no_failure),
        T(a_story_says_what_stays_after_a_rollback),
        T(a_story_follows_an_approval_that_times_out_and_is_retried),
        T(an_action_is_refused_once_its_preview_is_outdated),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
