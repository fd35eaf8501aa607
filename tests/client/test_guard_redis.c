/* The guard on a Redis of the test's own. */
#include "own_redis.h"

#include <pthread.h>

#include "captured_stderr.h"
#include "guard_vectors.h"

static void assert_value(const char *key, const char *value)
{
    redisReply *reply = redisCommand(a, "GET %s", key);
    assert_non_null(reply);
    assert_int_equal(reply->type, REDIS_REPLY_STRING);
    assert_string_equal(reply->str, value);
    freeReplyObject(reply);
}

static int adjust(redisContext *c, const char *gid, const char *op, int64_t amount,
                  struct assent_guard_result *result)
{
    struct assent_guard_call call;
    const char *branch = strcmp(op, "msg") == 0 ? "00" : "01";
    assert_int_equal(assent_guard_call_init(&call, "saga", gid, branch, op), ASSENT_OK);
    return assent_guard_redis_adjust(c, &call, "balance", amount, 60, result);
}

static enum assent_guard_verdict verdict(redisContext *c, const char *gid, const char *op, int64_t amount)
{
    struct assent_guard_result result;
    int rc = adjust(c, gid, op, amount, &result);
    if (rc != ASSENT_OK)
        fail_msg("%d: %s", rc, result.detail);
    return result.verdict;
}

static void a_repeated_action_has_one_effect_even_when_the_balance_is_gone(void **state)
{
    (void)state;
    assert_int_equal(verdict(a, "g", "action", -100), ASSENT_GUARD_RUN);
    assert_int_equal(verdict(b, "g", "action", -100), ASSENT_GUARD_DUPLICATE);
    assert_int_equal(verdict(b, "g", "compensate", 100), ASSENT_GUARD_RUN);
    assert_int_equal(verdict(b, "g", "compensate", 100), ASSENT_GUARD_DUPLICATE);
    assert_int_equal(number(a, "GET balance"), 100);
}

static void a_balance_too_low_refuses_and_leaves_nothing(void **state)
{
    (void)state;
    assert_int_equal(verdict(a, "low", "action", -101), ASSENT_GUARD_REFUSED);
    assert_int_equal(number(a, "GET balance"), 100);
    assert_int_equal(number(a, "DBSIZE"), 1);
    assert_int_equal(verdict(a, "low", "compensate", 101), ASSENT_GUARD_EMPTY);
    number(a, "DEL balance");
    assert_int_equal(verdict(a, "none", "action", 1), ASSENT_GUARD_REFUSED);
}

static void compensation_without_action_is_remembered_and_the_late_action_refused(void **state)
{
    (void)state;
    assert_int_equal(verdict(a, "e", "compensate", 5), ASSENT_GUARD_EMPTY);
    assert_int_equal(verdict(a, "e", "action", -5), ASSENT_GUARD_LATE);
    assert_int_equal(verdict(a, "e", "compensate", 5), ASSENT_GUARD_DUPLICATE);
    assert_int_equal(number(a, "GET balance"), 100);
}

static void the_keys_are_those_of_dtm_and_expire(void **state)
{
    (void)state;
    verdict(a, "k", "compensate", 5);
    assert_value("k-01-action-01", "rollback");
    assert_value("k-01-compensate-01", "op");
    long long ttl = number(a, "TTL k-01-action-01");
    assert_true(ttl > 0 && ttl <= 60);
}

static void a_message_is_committed_or_never_will_be(void **state)
{
    (void)state;
    struct assent_guard_call call;
    struct assent_guard_result result;
    assert_int_equal(verdict(a, "yes", "msg", -1), ASSENT_GUARD_RUN);
    assert_int_equal(assent_guard_call_init(&call, "msg", "yes", "00", "msg"), ASSENT_OK);
    assert_int_equal(assent_guard_redis_prepared(b, &call, 60, &result), ASSENT_OK);
    assert_int_equal(result.outcome, ASSENT_GUARD_COMMITTED);
    assert_int_equal(assent_guard_call_init(&call, "msg", "no", "00", "msg"), ASSENT_OK);
    assert_int_equal(assent_guard_redis_prepared(b, &call, 60, &result), ASSENT_OK);
    assert_int_equal(result.outcome, ASSENT_GUARD_ABORTED);
    assert_int_equal(verdict(a, "no", "msg", -1), ASSENT_GUARD_LATE);
}

static void any_effect_runs_once_and_may_refuse(void **state)
{
    (void)state;
    struct assent_guard_call call;
    struct assent_guard_result result;
    const char *lua =
        "if redis.call('SCARD', key) >= 1 then return 'FAILURE' end redis.call('SADD', key, arg)";
    const char *gids[] = {"first", "first", "second"};
    const enum assent_guard_verdict wanted[] = {ASSENT_GUARD_RUN, ASSENT_GUARD_DUPLICATE,
                                                ASSENT_GUARD_REFUSED};
    for (int i = 0; i < 3; i++) {
        assert_int_equal(assent_guard_call_init(&call, "saga", gids[i], "01", "action"), ASSENT_OK);
        assert_int_equal(assent_guard_redis_eval(a, &call, lua, "seats", "alice", 60, &result), ASSENT_OK);
        assert_int_equal(result.verdict, wanted[i]);
    }
    assert_int_equal(number(a, "SCARD seats"), 1);
}

static enum assent_guard_verdict row(const char *gid, const char *op, uint64_t token, const char *amount)
{
    static const char lua[] = "if redis.call('INCRBY', key, arg) < 0 then redis.call('DECRBY', key, arg) "
                              "return 'FAILURE' end";
    struct assent_guard_call call;
    struct assent_guard_result result;
    assert_int_equal(assent_guard_call_init(&call, "tcc", gid, "01", op), ASSENT_OK);
    call.token = token;
    int rc = assent_guard_redis_branch(a, &call, lua, "balance", amount, 0, &result);
    if (rc != ASSENT_OK)
        fail_msg("%d: %s", rc, result.detail);
    return result.verdict;
}

static enum assent_guard_outcome outcome(const char *gid)
{
    struct assent_guard_call call;
    struct assent_guard_result result;
    assert_int_equal(assent_guard_call_init(&call, "tcc", gid, "01", "try"), ASSENT_OK);
    assert_int_equal(assent_guard_redis_outcome(b, &call, 0, &result), ASSENT_OK);
    return result.outcome;
}

/* One call a line, in the order it comes; `balance` afterwards. */
static void a_guard_row_judges_every_order_of_calls(void **state)
{
    static const struct {
        const char *gid, *op;
        uint64_t token;
        const char *amount;
        enum assent_guard_verdict says;
        long long balance;
    } rows[] = {
        {"c", "try", 10, "-30", ASSENT_GUARD_RUN, 70},
        {"c", "try", 10, "-30", ASSENT_GUARD_DUPLICATE, 70},
        {"c", "confirm", 20, "0", ASSENT_GUARD_RUN, 70},
        {"c", "confirm", 20, "0", ASSENT_GUARD_DUPLICATE, 70},
        {"c", "cancel", 30, "30", ASSENT_GUARD_CONFLICT, 70},
        {"x", "try", 10, "-30", ASSENT_GUARD_RUN, 40},
        {"x", "cancel", 9007199254740993, "30", ASSENT_GUARD_RUN, 70},
        {"x", "cancel", 9007199254740992, "30", ASSENT_GUARD_STALE, 70}, /* one less: beyond Lua's numbers */
        {"x", "cancel", 9007199254740993, "30", ASSENT_GUARD_DUPLICATE, 70},
        {"x", "try", 9007199254740993, "-30", ASSENT_GUARD_LATE, 70},
        {"x", "confirm", 9007199254740994, "0", ASSENT_GUARD_CONFLICT, 70},
        {"e", "confirm", 5, "0", ASSENT_GUARD_NO_TRY, 70},
        {"e", "cancel", 5, "30", ASSENT_GUARD_EMPTY, 70},
        {"e", "try", 5, "-30", ASSENT_GUARD_LATE, 70},
        {"r", "try", 5, "-71", ASSENT_GUARD_REFUSED, 70},
        {"r", "cancel", 6, "71", ASSENT_GUARD_EMPTY, 70},
        {"r", "try", 7, "-1", ASSENT_GUARD_LATE, 70},
        {"again", "action", 9, "-71", ASSENT_GUARD_REFUSED, 70},
        {"again", "action", 9, "-1", ASSENT_GUARD_LATE, 70},
        {"again", "action", 10, "-71", ASSENT_GUARD_REFUSED, 70},
        {"again", "action", 9, "-1", ASSENT_GUARD_LATE, 70},
        {"again", "action", 11, "-1", ASSENT_GUARD_RUN, 69},
        {"again", "compensate", 12, "1", ASSENT_GUARD_RUN, 70},
        {"own", "try", 0, "-71", ASSENT_GUARD_REFUSED, 70},
        {"own", "try", 0, "-1", ASSENT_GUARD_RUN, 69},
    };
    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        enum assent_guard_verdict said = row(rows[i].gid, rows[i].op, rows[i].token, rows[i].amount);
        if (said != rows[i].says || number(a, "GET balance") != rows[i].balance)
            fail_msg("row %zu: %s", i, assent_guard_verdict_name(said));
    }
    assert_int_equal(outcome("c"), ASSENT_GUARD_COMMITTED);
    assert_int_equal(outcome("x"), ASSENT_GUARD_ABORTED);
    assert_int_equal(outcome("e"), ASSENT_GUARD_ABORTED);
}

static const char *get_header(void *attempt, const char *name)
{
    static const char *const headers[][2] = {
        {"Assent-Xid", "old"}, {"Assent-Branch", "01"}, {"Assent-Op", "action"}, {"Assent-Token", "7"}};
    for (size_t i = 0; i < sizeof headers / sizeof headers[0]; i++)
        if (strcmp(name, headers[i][0]) == 0)
            return headers[i][1];
    return strcmp(name, "Assent-Attempt") == 0 ? attempt : NULL;
}

static void an_older_cluster_retries_a_refusal_with_the_same_token(void **state)
{
    static const struct {
        const char *attempt, *lua;
        enum assent_guard_verdict verdict;
    } rows[] = {{"9", "return 'FAILURE'", ASSENT_GUARD_REFUSED},
                {"8", "", ASSENT_GUARD_LATE},
                {"9", "", ASSENT_GUARD_LATE},
                {"10", "", ASSENT_GUARD_RUN}};
    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct assent_guard_call call;
        struct assent_guard_result result;
        assert_int_equal(assent_guard_call_headers(&call, get_header, (void *)rows[i].attempt), ASSENT_OK);
        assert_int_equal(assent_guard_redis_branch(a, &call, rows[i].lua, "balance", "", 60, &result),
                         ASSENT_OK);
        assert_int_equal(result.verdict, rows[i].verdict);
    }
}

static void asking_for_an_outcome_bars_a_late_try(void **state)
{
    (void)state;
    assert_int_equal(outcome("late"), ASSENT_GUARD_ABORTED);
    assert_int_equal(row("late", "try", 7, "-30"), ASSENT_GUARD_LATE);
    assert_int_equal(number(a, "GET balance"), 100);
    number(a, "HSET assent_branch:bad:01 state 9 token 0");
    struct assent_guard_call call;
    struct assent_guard_result result;
    assert_int_equal(assent_guard_call_init(&call, "tcc", "bad", "01", "try"), ASSENT_OK);
    assert_int_equal(assent_guard_redis_branch(a, &call, "", "balance", "", 0, &result), ASSENT_CORRUPT);
    call.table = "no table";
    assert_int_equal(assent_guard_redis_branch(a, &call, "", "balance", "", 0, &result), ASSENT_INVALID);
    call.table = "own";
    assert_int_equal(assent_guard_redis_branch(a, &call, "", "balance", "", 60, &result), ASSENT_OK);
    long long ttl = number(a, "TTL own:bad:01");
    assert_true(ttl > 0 && ttl <= 60);
}

static enum assent_guard_verdict vector_branch(const struct assent_guard_call *call)
{
    struct assent_guard_result result;
    if (assent_guard_redis_branch(a, call, "", "balance", "", 600, &result) != ASSENT_OK)
        fail_msg("%s", result.detail);
    return result.verdict;
}

static enum assent_guard_outcome vector_outcome(const struct assent_guard_call *call)
{
    struct assent_guard_result result;
    assert_int_equal(assent_guard_redis_outcome(a, call, 600, &result), ASSENT_OK);
    return result.outcome;
}

static long vector_read(const char *xid, const char *column)
{
    char command[300];
    snprintf(command, sizeof command, "TTL assent_branch:%s:b", xid);
    assert_true(number(a, command) > 0);
    snprintf(command, sizeof command, "HGET assent_branch:%s:b %s", xid, column);
    return (long)number(a, command);
}

static void transactions_with_the_same_xid_stay_apart(void **state)
{
    (void)state;
    guard_vectors_replay(&(struct guard_vectors){vector_branch, vector_outcome, vector_read});
}

static void an_effect_that_returns_an_error_is_not_done(void **state)
{
    (void)state;
    static const char *const effects[] = {"return redis.error_reply('ERR too low')",
                                          "return redis.pcall('INCRBY', key, 'x')"};
    struct assent_guard_call call;
    struct assent_guard_result result;
    assert_int_equal(assent_guard_call_init(&call, "saga", "g", "01", "action"), ASSENT_OK);
    for (size_t i = 0; i < 2; i++) {
        assert_int_equal(assent_guard_redis_eval(a, &call, effects[i], "balance", "", 60, &result),
                         ASSENT_INVALID);
        assert_int_equal(assent_guard_redis_branch(a, &call, effects[i], "balance", "", 60, &result),
                         ASSENT_INVALID);
    }
    assert_int_equal(number(a, "DBSIZE"), 1);
}

static void only_the_own_reply_and_a_known_state_give_an_outcome(void **state)
{
    (void)state;
    struct assent_guard_call call;
    struct assent_guard_result result;
    assert_int_equal(assent_guard_call_init(&call, "saga", "g", "01", "action"), ASSENT_OK);
    number(a, "HSET assent_branch:g:01 state 9");
    assert_int_equal(assent_guard_redis_outcome(a, &call, 60, &result), ASSENT_CORRUPT);
    number(a, "HSET assent_branch:g:01 state 1");
    assert_int_equal(redisAppendCommand(a, "SET cached 1"), REDIS_OK);
    number(b, "MULTI");
    for (int i = 0; i < 2; i++) {
        assert_int_equal(assent_guard_redis_outcome(i ? a : b, &call, 60, &result), ASSENT_UNKNOWN_OUTCOME);
        assert_non_null(strstr(result.detail, "an unread reply or an open MULTI"));
        assert_int_equal(assent_guard_redis_outcome(i ? a : b, &call, 60, &result), ASSENT_UNREACHABLE);
    }
}

static void errors_are_told_apart(void **state)
{
    (void)state;
    struct assent_guard_result result;
    struct assent_guard_call call;
    number(a, "DEL balance");
    number(a, "LPUSH balance x");
    assert_int_equal(assent_guard_call_init(&call, "saga", "x", "01", "action"), ASSENT_OK);
    int rc = assent_guard_redis_adjust(a, &call, "balance", 1, 60, &result);
    assert_true(rc == ASSENT_CONFLICT || rc == ASSENT_INVALID);
    assert_non_null(strstr(result.detail, "WRONGTYPE"));
    assert_int_equal(number(a, "DBSIZE"), 1);
    assert_int_equal(assent_guard_redis_adjust(a, &call, "balance", 1, 0, &result), ASSENT_INVALID);
    redisReply *reply = redisCommand(b, "CLIENT KILL TYPE normal SKIPME yes");
    freeReplyObject(reply);
    assert_int_equal(assent_guard_redis_adjust(a, &call, "balance", 1, 60, &result), ASSENT_UNKNOWN_OUTCOME);
    assert_int_equal(assent_guard_redis_adjust(a, &call, "balance", 1, 60, &result), ASSENT_UNREACHABLE);
}

static void a_prepare_and_a_senders_action_are_found(void **state)
{
    struct assent_guard_call call;
    struct assent_guard_result result;
    (void)state;
    assert_int_equal(verdict(a, "late", "rollback", 5), ASSENT_GUARD_EMPTY);
    assert_int_equal(verdict(a, "late", "prepare", -5), ASSENT_GUARD_LATE);
    assert_int_equal(verdict(a, "undone", "prepare", -5), ASSENT_GUARD_RUN);
    assert_value("undone-01-prepare-01", "op");
    assert_int_equal(verdict(a, "undone", "rollback", 5), ASSENT_GUARD_RUN);
    number(a, "SET earlier-01-prepare-01 op");
    assert_int_equal(verdict(a, "earlier", "prepare", -5), ASSENT_GUARD_DUPLICATE);
    assert_int_equal(assent_guard_call_init(&call, "msg", "sent", "00", "action"), ASSENT_OK);
    assert_int_equal(assent_guard_redis_adjust(a, &call, "balance", -1, 60, &result), ASSENT_OK);
    assert_int_equal(assent_guard_redis_prepared(b, &call, 60, &result), ASSENT_OK);
    assert_int_equal(result.outcome, ASSENT_GUARD_COMMITTED);
}

static void ids_with_a_colon_stay_apart(void **state)
{
    struct assent_guard_call first, second;
    (void)state;
    assert_int_equal(assent_guard_call_init(&first, "tcc", "order:1", "debit", "try"), ASSENT_OK);
    assert_int_equal(assent_guard_call_init(&second, "tcc", "order", "1:debit", "try"), ASSENT_OK);
    assert_int_equal(vector_branch(&first), ASSENT_GUARD_RUN);
    assert_int_equal(number(a, "HGET assent_branch:order:1:debit state"), ASSENT_GUARD_TRIED);
    assert_int_equal(vector_branch(&second), ASSENT_GUARD_RUN);
    assert_int_equal(vector_branch(&first), ASSENT_GUARD_DUPLICATE);
    number(a, "DEL assent_branch:order:1:debit"); /* as when it expires */
    assert_int_equal(vector_outcome(&first), ASSENT_GUARD_ABORTED);
    assert_int_equal(vector_outcome(&second), ASSENT_GUARD_COMMITTED);
    number(a, "DEL assent_branch:order:1:debit");
    assert_int_equal(vector_branch(&second), ASSENT_GUARD_DUPLICATE);
    number(a, "HSET assent_branch:order:1:debit state 1 token 0"); /* of an earlier release */
    assert_int_equal(vector_branch(&first), ASSENT_GUARD_DUPLICATE);
}

static enum assent_guard_verdict adjust_again(struct assent_guard_call *call, int64_t amount)
{
    struct assent_guard_result result;
    assert_int_equal(assent_guard_redis_adjust(a, call, "balance", amount, 60, &result), ASSENT_OK);
    return result.verdict;
}

static void a_refusal_may_be_retried_with_the_same_call(void **state)
{
    struct assent_guard_call call;
    (void)state;
    assert_int_equal(assent_guard_call_init(&call, "saga", "g", "01", "action"), ASSENT_OK);
    assert_int_equal(adjust_again(&call, -150), ASSENT_GUARD_REFUSED);
    assert_int_equal(adjust_again(&call, -150), ASSENT_GUARD_REFUSED);
    number(a, "INCRBY balance 300");
    assert_int_equal(adjust_again(&call, -150), ASSENT_GUARD_RUN);
    assert_int_equal(verdict(b, "g", "action", -150), ASSENT_GUARD_DUPLICATE);
    assert_int_equal(verdict(b, "g", "compensate", 150), ASSENT_GUARD_RUN);
    assert_int_equal(number(a, "GET balance"), 400);

    /* Further effects keep their positions. */
    assert_int_equal(adjust_again(&call, -150), ASSENT_GUARD_RUN);
    assert_int_equal(adjust_again(&call, -999), ASSENT_GUARD_REFUSED);
    assert_int_equal(adjust_again(&call, -1), ASSENT_GUARD_RUN);
    assert_int_equal(number(a, "EXISTS g-01-action-01 g-01-action-04 g-01-action-06"), 3);
}

static void a_try_that_returns_false_causes_one_warning(void **state)
{
    static const struct {
        const char *gid, *op, *lua;
        bool warns;
    } rows[] = {{"g", "try", "", false},
                {"g", "cancel", "return false", false},
                {"first", "try", "return false", true},
                {"second", "try", "return false", false}};
    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct assent_guard_call call;
        struct assent_guard_result result;
        assert_int_equal(assent_guard_call_init(&call, "tcc", rows[i].gid, "01", rows[i].op), ASSENT_OK);
        const struct capture capture = capture_stderr();
        (void)assent_guard_redis_branch(a, &call, rows[i].lua, "balance", "", 60, &result);
        assert_int_equal(restore_stderr(capture) > 0, rows[i].warns);
        assert_int_equal(result.verdict, ASSENT_GUARD_RUN);
    }
}

static const char *get_compensation_header(void *action, const char *name)
{
    return strcmp(name, "Assent-Action") == 0 ? action
           : strcmp(name, "Assent-Op") == 0   ? "compensate"
                                              : get_header(NULL, name);
}

/* As when the action's key has expired. */
static void a_successful_action_must_have_a_key(void **state)
{
    (void)state;
    for (int has_succeeded = 0; has_succeeded <= 1; has_succeeded++) {
        struct assent_guard_call call;
        struct assent_guard_result result;
        number(a, "FLUSHALL");
        assert_int_equal(
            assent_guard_call_headers(&call, get_compensation_header, has_succeeded ? "SUCCESS" : NULL),
            ASSENT_OK);
        int rc = assent_guard_redis_branch(a, &call, "", "balance", "", 60, &result);
        assert_int_equal(assent_guard_http(rc, &result), has_succeeded ? 410 : 200);
        rc = assent_guard_redis_eval(a, &call, "", "balance", "", 60, &result);
        assert_int_equal(assent_guard_http(rc, &result), has_succeeded ? 410 : 200);
        assert_int_equal(result.verdict, has_succeeded ? ASSENT_GUARD_MISSING : ASSENT_GUARD_EMPTY);
        assert_int_equal(number(a, "DBSIZE") == 0, has_succeeded);
    }
}

static const char *get_wait_header(void *data, const char *name)
{
    (void)data;
    return strcmp(name, "Assent-Acknowledged") == 0 ? "true" : get_compensation_header("SUCCESS", name);
}

static void the_compensation_of_a_step_that_only_waits_runs_once(void **state)
{
    (void)state;
    number(a, "FLUSHALL");
    for (int attempt = 0; attempt < 2; attempt++) {
        struct assent_guard_call call;
        struct assent_guard_result result;
        assert_int_equal(assent_guard_call_headers(&call, get_wait_header, NULL), ASSENT_OK);
        assert_int_equal(assent_guard_redis_branch(a, &call, "", "balance", "", 60, &result), ASSENT_OK);
        assert_int_equal(result.verdict, attempt == 0 ? ASSENT_GUARD_RUN : ASSENT_GUARD_DUPLICATE);
        assert_int_equal(assent_guard_redis_eval(a, &call, "", "balance", "", 60, &result), ASSENT_OK);
        assert_int_equal(result.verdict, attempt == 0 ? ASSENT_GUARD_RUN : ASSENT_GUARD_DUPLICATE);
    }
}

static void an_error_of_a_command_keeps_its_code(void **state)
{
    struct assent_guard_call call;
    struct assent_guard_result result;
    (void)state;
    number(a, "HSET stock tea 5");
    assert_int_equal(assent_guard_call_init(&call, "saga", "g", "01", "action"), ASSENT_OK);
    assert_int_equal(assent_guard_redis_eval(a, &call, DEBIT, "stock", "1", 60, &result), ASSENT_CONFLICT);
}

static enum assent_guard_verdict enter_barrier(const char *gid, const char *branch, const char *op)
{
    struct assent_guard_call call;
    struct assent_guard_result result;
    assert_int_equal(assent_guard_call_init(&call, "saga", gid, branch, op), ASSENT_OK);
    if (assent_guard_redis_adjust(a, &call, "balance", 1, 60, &result) != ASSENT_OK)
        fail_msg("%s", result.detail);
    return result.verdict;
}

static void ids_with_a_hyphen_stay_apart(void **state)
{
    static const char *const ids[][2] = {{"order-1", "debit"}, {"order", "1-debit"}};
    static const struct {
        int who; /* -1: start anew */
        const char *op;
        enum assent_guard_verdict verdict;
    } rows[] = {
        {-1, NULL, 0},
        {0, "action", ASSENT_GUARD_RUN},
        {1, "action", ASSENT_GUARD_RUN},
        {0, "action", ASSENT_GUARD_DUPLICATE},
        {1, "action", ASSENT_GUARD_DUPLICATE},
        {1, "compensate", ASSENT_GUARD_RUN},
        {0, "compensate", ASSENT_GUARD_RUN},
        {0, "compensate", ASSENT_GUARD_DUPLICATE},
        {-1, NULL, 0},
        {0, "action", ASSENT_GUARD_RUN},
        {1, "compensate", ASSENT_GUARD_EMPTY},
        {1, "action", ASSENT_GUARD_LATE},
        {0, "compensate", ASSENT_GUARD_RUN},
        {-1, NULL, 0},
        {0, "rollback", ASSENT_GUARD_EMPTY},
        {1, "prepare", ASSENT_GUARD_RUN},
        {0, "prepare", ASSENT_GUARD_LATE},
        {1, "rollback", ASSENT_GUARD_RUN},
    };
    (void)state;
    for (int swap = 0; swap < 2; swap++) {
        for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
            const char *const *id = ids[rows[i].who == swap];
            if (rows[i].who < 0) {
                number(a, "FLUSHALL");
                number(a, "SET balance 100");
            } else if (enter_barrier(id[0], id[1], rows[i].op) != rows[i].verdict) {
                fail_msg("row %zu", i);
            }
        }
    }
    /* Earlier releases and DTM's clients read and write these keys. */
    assert_int_equal(enter_barrier("new-1", "a-b", "compensate"), ASSENT_GUARD_EMPTY);
    assert_value("new-1-a-b-action-01", "rollback");
    assert_int_equal(number(a, "EXISTS new-1-a-b-compensate-01"), 1);
    number(a, "MSET old-1-a-b-action-01 op old-2-a-b-action-01 rollback");
    assert_int_equal(enter_barrier("old-1", "a-b", "action"), ASSENT_GUARD_DUPLICATE);
    assert_int_equal(enter_barrier("old-1", "a-b", "compensate"), ASSENT_GUARD_RUN);
    assert_int_equal(enter_barrier("old-2", "a-b", "action"), ASSENT_GUARD_LATE);
}

static void a_query_ignores_the_message_of_other_ids(void **state)
{
    struct assent_guard_call call;
    struct assent_guard_result result;
    (void)state;
    assert_int_equal(enter_barrier("order", "1-00", "msg"), ASSENT_GUARD_RUN);
    assert_int_equal(enter_barrier("order-2", "00", "msg"), ASSENT_GUARD_RUN);
    for (int is_sent = 0; is_sent < 2; is_sent++) {
        const char *gid = is_sent ? "order-2" : "order-1";
        assert_int_equal(assent_guard_call_init(&call, "msg", gid, "00", "msg"), ASSENT_OK);
        assert_int_equal(assent_guard_redis_prepared(b, &call, 60, &result), ASSENT_OK);
        assert_int_equal(result.outcome, is_sent ? ASSENT_GUARD_COMMITTED : ASSENT_GUARD_ABORTED);
        assert_int_equal(enter_barrier(gid, "00", "msg"),
                         is_sent ? ASSENT_GUARD_DUPLICATE : ASSENT_GUARD_LATE);
    }
}

#define ROUNDS 100
static void *race(void *data)
{
    long *ran = data;
    redisContext *c = connect_redis();
    struct assent_guard_result result;
    for (int i = 0; i < ROUNDS; i++) {
        char gid[32];
        snprintf(gid, sizeof gid, "race-%d", i);
        *ran += adjust(c, gid, "confirm", 1, &result) == ASSENT_OK && result.verdict == ASSENT_GUARD_RUN;
    }
    redisFree(c);
    return NULL;
}

static void a_confirm_by_two_connections_at_once_has_one_effect(void **state)
{
    (void)state;
    pthread_t threads[2];
    long ran[2] = {0, 0};
    for (int i = 0; i < 2; i++)
        assert_int_equal(pthread_create(&threads[i], NULL, race, &ran[i]), 0);
    for (int i = 0; i < 2; i++)
        pthread_join(threads[i], NULL);
    assert_int_equal(ran[0] + ran[1], ROUNDS);
    assert_int_equal(number(a, "GET balance"), 100 + ROUNDS);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        CLAIM(a_repeated_action_has_one_effect_even_when_the_balance_is_gone),
        CLAIM(a_balance_too_low_refuses_and_leaves_nothing),
        CLAIM(compensation_without_action_is_remembered_and_the_late_action_refused),
        CLAIM(the_keys_are_those_of_dtm_and_expire),
        CLAIM(a_message_is_committed_or_never_will_be),
        CLAIM(any_effect_runs_once_and_may_refuse),
        CLAIM(a_guard_row_judges_every_order_of_calls),
        CLAIM(an_older_cluster_retries_a_refusal_with_the_same_token),
        CLAIM(asking_for_an_outcome_bars_a_late_try),
        CLAIM(transactions_with_the_same_xid_stay_apart),
        CLAIM(an_effect_that_returns_an_error_is_not_done),
        CLAIM(only_the_own_reply_and_a_known_state_give_an_outcome),
        CLAIM(errors_are_told_apart),
        CLAIM(a_confirm_by_two_connections_at_once_has_one_effect),
        CLAIM(a_prepare_and_a_senders_action_are_found),
        CLAIM(ids_with_a_colon_stay_apart),
        CLAIM(ids_with_a_hyphen_stay_apart),
        CLAIM(a_query_ignores_the_message_of_other_ids),
        CLAIM(a_try_that_returns_false_causes_one_warning),
        CLAIM(a_refusal_may_be_retried_with_the_same_call),
        CLAIM(an_error_of_a_command_keeps_its_code),
        CLAIM(a_successful_action_must_have_a_key),
        CLAIM(the_compensation_of_a_step_that_only_waits_runs_once),
    };
    return run_on_redis(tests, sizeof tests / sizeof tests[0]);
}
