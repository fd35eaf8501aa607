/* What the guard undoes on Redis after an effect has failed or refused. */
#include "captured_stderr.h"
#include "own_redis.h"

static void the_counters_of_a_failed_effect_are_counted_back(void **state)
{
    static const struct {
        const char *op, *lua;
        enum assent_guard_verdict verdict; /* 0: an error */
        long long balance, stock;
    } rows[] = {
        {"try", DEBIT "return false", ASSENT_GUARD_RUN, -1, 5},
        {"try", DEBIT "redis.call('INCRBY', key, arg) return 'FAILURE'", ASSENT_GUARD_REFUSED, 100, 5},
        {"try", DEBIT "if left < 0 then return 'FAILURE' end", ASSENT_GUARD_REFUSED, 100, 5},
        {"try", DEBIT "redis.call('hincrby', 'stock', 'tea', -1) redis.call('GET', key) return 'FAILURE'",
         ASSENT_GUARD_REFUSED, 100, 5},
        {"try",
         "redis.call('INCR', key) redis.call('HINCRBY', 'stock', 'tea', '9007199254740993') "
         "redis.call('HINCRBY', 'stock', 'tea', 0) redis.pcall('DECR', 'stock') return 'FAILURE'",
         ASSENT_GUARD_REFUSED, 100, 5},
        {"confirm", DEBIT "return 'FAILURE'", ASSENT_GUARD_REFUSED, 100, 5},
        {"try", DEBIT "return redis.error_reply('ERR too low')", 0, 100, 5},
        {"try", DEBIT "redis.call('INCR', 'stock')", 0, 100, 5},
        {"try", DEBIT "return left + nil", 0, 100, 5},
        /* The effect has repaired its write, or keeps a count of its refusals. */
        {"try", DEBIT "redis.call('SET', key, 100) return 'FAILURE'", ASSENT_GUARD_REFUSED, 100, 5},
        {"try", "redis.call('HINCRBY', 'stock', 'tea', 1) return 'FAILURE'", ASSENT_GUARD_REFUSED, 100, 6},
    };
    (void)state;
    for (size_t i = 0; i < 2 * (sizeof rows / sizeof rows[0]); i++) {
        struct assent_guard_call call;
        struct assent_guard_result result;
        int rc = ASSENT_OK;
        number(a, "FLUSHALL");
        number(a, "SET balance 100");
        number(a, "HSET stock tea 5");
        for (int is_tested = strcmp(rows[i / 2].op, "try") == 0; is_tested < 2; is_tested++) {
            const char *lua = is_tested ? rows[i / 2].lua : "", *op = is_tested ? rows[i / 2].op : "try";
            assert_int_equal(assent_guard_call_init(&call, "tcc", "g", "01", op), ASSENT_OK);
            rc = i % 2 ? assent_guard_redis_branch(a, &call, lua, "balance", "101", 60, &result)
                       : assent_guard_redis_eval(a, &call, lua, "balance", "101", 60, &result);
        }
        if ((rc == ASSENT_OK) != (rows[i / 2].verdict != 0) || result.verdict != rows[i / 2].verdict ||
            number(a, "GET balance") != rows[i / 2].balance ||
            number(a, "HGET stock tea") != rows[i / 2].stock)
            fail_msg("%s: %s %s", rows[i / 2].lua, assent_guard_verdict_name(result.verdict), result.detail);
    }
}

/* A number that depends on the contents of all keys, and on which of them expire. */
static long long digest_data(void)
{
    static const char lua[] =
        "local reads = {string = {'GET'}, hash = {'HGETALL'}, set = {'SMEMBERS'}, list = {'LRANGE', 0, -1},"
        "  zset = {'ZRANGE', 0, -1, 'WITHSCORES'}}\n"
        "local keys, all = redis.call('KEYS', '*'), {} table.sort(keys)\n"
        "for _, key in ipairs(keys) do\n"
        "  local kind = redis.call('TYPE', key).ok\n"
        "  local value = redis.call(reads[kind][1], key, unpack(reads[kind], 2))\n"
        "  if kind == 'set' or kind == 'hash' then table.sort(value) end\n"
        "  all[#all + 1] = {key, value, redis.call('TTL', key) > 500}\n"
        "end\n"
        "return tonumber(redis.sha1hex(cjson.encode(all)):sub(1, 12), 16)";
    redisReply *reply = redisCommand(a, "EVAL %s 0", lua);
    assert_non_null(reply);
    assert_int_equal(reply->type, REDIS_REPLY_INTEGER);
    const long long digest = reply->integer;
    freeReplyObject(reply);
    return digest;
}

static void the_writes_of_a_failed_effect_are_undone(void **state)
{
    static const struct {
        const char *key, *lua;
        bool stays;
    } rows[] = {
        {"balance", "r('SET', key, r('GET', key) - 101)", false},
        {"balance", "r('DECRBY', key, 101) r('RPUSH', 'log', 'a', 'b') r('EXPIRE', 'log', 900)", false},
        {"balance", "r('INCRBYFLOAT', key, 0.1) r('PERSIST', key) r('INCR', 'new')", false},
        {"balance", "r('DEL', key, 'stock', 'absent') r('SADD', key, 'a')", false},
        {"new", "r('SET', key, 1, 'NX', 'EX', 900) r('SETNX', key, 2)", false},
        {"stock", "r('HSET', key, 'tea', 4, 'rum', 1) r('HDEL', key, 'tea', 'rum')", false},
        {"stock", "r('HINCRBYFLOAT', key, 'tea', -5.5) redis.pcall('SADD', key, 'a')", false},
        {"seats", "r('SADD', key, 'a', 'c', 7) r('srem', key, 'b', 'd')", false},
        {"bids", "r('ZADD', key, 'GT', 7, 'a', 8, 'c') r('ZINCRBY', key, 0.3, 'a') r('ZREM', key, 'b')",
         false},
        {"bids", "redis.setresp(3) r('ZADD', key, 7, 'a', 8, 'c')", false},
        {"queue", "r('LPUSH', key, 'x', 'y') r('RPOP', key) table.remove(r('LPOP', key, 9)) r('LPOP', key)",
         false},
        {"queue", "r('RPOP', key, 2)", false},
        {"balance", "r('DECRBY', key, r('TIME')[1]) r('PUBLISH', 'debits', key)", false},
        {"balance", "r('GET', key) r('SET', 'new', 1) r('DEL', 'new') redis.pcall('LTRIM', key, 0, 0)",
         false},
        /* The effect has repaired its key, and keeps a record of its refusals. */
        {"seats", "r('SADD', key, 'c') r('SREM', key, 'c') r('RPUSH', 'refusals', 'c')", true},
        {"new", "r('SET', key, 1) r('DEL', key) r('RPUSH', 'refusals', 'c')", true},
        /* One command cannot be undone. */
        {"seats", "r('SPOP', key)", true},
        {"balance", "r('DECR', key) r('SELECT', 1) r('INCR', 'new') r('SELECT', 0)", true},
        {"queue", "r('LPUSH', key, 'x', 'y') r('LTRIM', key, 0, 0)", true},
        {"balance", "r('DECR', key) r('EXPIRE', 'stock', 0)", true},
        {"balance", "r('DECR', key) r('SET', 'stock', 0)", true},
    };
    static const char *const endings[] = {"return 'FAILURE'", "error('failed')"};
    bool has_warned = false;
    (void)state;
    for (size_t i = 0; i < 2 * (sizeof rows / sizeof rows[0]); i++) {
        static const char *const setup[] = {
            "FLUSHALL",       "SET balance 100 EX 900", "HSET stock tea 5",  "EXPIRE stock 900",
            "SADD seats a b", "ZADD bids 0.1 a 2 b",    "RPUSH queue a b c", "EXPIRE queue 900"};
        struct assent_guard_call call;
        struct assent_guard_result result;
        char lua[256];
        for (size_t k = 0; k < sizeof setup / sizeof setup[0]; k++)
            number(a, setup[k]);
        const long long before = digest_data();
        snprintf(lua, sizeof lua, "local r = redis.call %s %s", rows[i / 2].lua, endings[i % 2]);
        assert_int_equal(assent_guard_call_init(&call, "tcc", "g", "01", "try"), ASSENT_OK);
        const struct capture capture = capture_stderr();
        (void)(i % 2 ? assent_guard_redis_eval(a, &call, lua, rows[i / 2].key, "", 60, &result)
                     : assent_guard_redis_branch(a, &call, lua, rows[i / 2].key, "", 60, &result));
        assert_int_equal(restore_stderr(capture) > 0, rows[i / 2].stays && !has_warned);
        has_warned |= rows[i / 2].stays;
        assert_int_equal(strstr(result.detail, "not undone") != NULL, i % 2 && rows[i / 2].stays);
        if ((i % 2 ? strstr(result.detail, ": failed") == NULL : result.verdict != ASSENT_GUARD_REFUSED) ||
            (digest_data() != before) != rows[i / 2].stays)
            fail_msg("%s: %s %s", lua, assent_guard_verdict_name(result.verdict), result.detail);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        CLAIM(the_writes_of_a_failed_effect_are_undone),
        CLAIM(the_counters_of_a_failed_effect_are_counted_back),
    };
    return run_on_redis(tests, sizeof tests / sizeof tests[0]);
}
