/* The guard on Redis by hiredis: rows are keys, and guard and effect are one script.
 *
 * Repetition is looked for before the effect is tried: a debit that emptied an account and is
 * repeated is a duplicate, not "balance too low". */
#include <hiredis/hiredis.h>

#include <inttypes.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "assent/guard.h"
#include "client/guard/redis_undo.h"
#include "client/guard/scope.h"
#include "client/guard/warning.h"

/* The last argument of every script is a number, which it appends to its word.  Another command's reply,
 * which the application has left unread, therefore cannot pass for ours. */
#define NUMBERED_SCRIPT                                                                                      \
    "local function run() %s%s%s end\n"                                                                      \
    "local said = run()\n"                                                                                   \
    "return type(said) == 'table' and said or said .. ' ' .. ARGV[#ARGV]\n"
#define ARGUMENTS_MAX 16

/* As from redis.error_reply() and redis.pcall(). */
#define PASS_ERROR "if type(said) == 'table' and said.err then return said end\n"

/* A key of the barrier.  ARGV: ttl, the owner.  Ids with a hyphen can give two branches the same key.  So its
 * value names its owner, the branch, and any other branch appends its name to the key.  DTM's clients and
 * earlier releases compare a value only with `rollback`, whose owner is therefore in a second key. */
#define BARRIER_SCRIPT                                                                                       \
    "local function find(key)\n"                                                                             \
    "  local value = redis.call('GET', key)\n"                                                               \
    "  if ARGV[2] == '' then return value, key end\n"                                                        \
    "  local spare = key .. '\\30' .. ARGV[2]\n"                                                             \
    "  local own = redis.call('GET', spare)\n"                                                               \
    "  local owner = value == 'rollback' and redis.call('GET', key .. '\\30') or\n"                          \
    "    value and value:match('^op (.+)')\n"                                                                \
    "  if own or owner and owner ~= ARGV[2] then return own, spare end\n"                                    \
    "  return value, key\n"                                                                                  \
    "end\n"                                                                                                  \
    "local function mark(key)\n"                                                                             \
    "  redis.call('SET', key, ARGV[2] == '' and 'op' or 'op ' .. ARGV[2], 'EX', ARGV[1])\n"                  \
    "end\n"                                                                                                  \
    "local function bar(key)\n"                                                                              \
    "  redis.call('SET', key, 'rollback', 'EX', ARGV[1])\n"                                                  \
    "  if ARGV[2] ~= '' then redis.call('SET', key .. '\\30', ARGV[2], 'EX', ARGV[1]) end\n"                 \
    "end\n"

/* KEYS: own row, origin's row, the caller's key, own row of earlier releases.  Further ARGV: "1" if there
 * is an origin and "2" if its row must exist, the caller's argument.  An undo without its forward call leaves
 * both rows, so that the forward call finds `rollback`. */
#define BARRIER_HEAD                                                                                         \
    BARRIER_SCRIPT                                                                                           \
    "local own, own_key = find(KEYS[1])\n"                                                                   \
    "local earlier_key = own_key\n"                                                                          \
    "if not own and KEYS[4] ~= KEYS[1] then own, earlier_key = find(KEYS[4]) end\n"                          \
    "if own == 'rollback' then return 'LATE' end\n"                                                          \
    "if own then return 'DUPLICATE' end\n"                                                                   \
    "if ARGV[3] ~= '0' then\n"                                                                               \
    "  local origin, origin_key = find(KEYS[2])\n"                                                           \
    "  if not origin and ARGV[3] == '2' then return 'MISSING' end\n"                                         \
    "  if not origin then mark(own_key) bar(origin_key) return 'EMPTY' end\n"                                \
    "end\n"
static const char script_head[] = BARRIER_HEAD EFFECT_SCRIPT;
/* Our own effect needs no watching. */
static const char adjust_head[] = BARRIER_HEAD "local function perform(f, key, arg) return f(key, arg) end\n"
                                               "local function effect(key, arg)\n";
static const char script_tail[] = "\nend\n"
                                  "local said, has_kept = perform(effect, KEYS[3], ARGV[4])\n" PASS_ERROR
                                  "if said == 'FAILURE' then return has_kept and 'KEPT' or 'REFUSED' end\n"
                                  "mark(own_key)\n"
                                  "if earlier_key ~= own_key then mark(earlier_key) end\n"
                                  "return said == false and 'FALSE' or 'RUN'\n";
/* Lua's numbers are doubles: above 2^53 the sum is Redis's own, and taken back if it fell
 * below zero. */
static const char adjust_body[] = "if redis.call('EXISTS', key) == 0 then return 'FAILURE' end\n"
                                  "local sum = redis.call('INCRBY', key, arg)\n"
                                  "if sum < 0 then\n"
                                  "  redis.call('DECRBY', key, arg)\n"
                                  "  return 'FAILURE'\n"
                                  "end\n";
static const char prepared_script[] =
    BARRIER_SCRIPT "local own, own_key = find(KEYS[1])\n"
                   "if not own then bar(own_key) end\n"
                   "return own and own ~= 'rollback' and 'COMMITTED' or 'ABORTED'\n";

/* The guard row, found by the rules of scope.c.  KEYS: the plain row, the scoped row (the same for a
 * call without a scope), the caller's key.  ARGV: class (0 try, 1 confirm, 2 cancel), token, ttl (0:
 * none), the token of the begin, the owner, the caller's argument, then the verdicts for a row in
 * state 1, 2, 3 and 4, the attempt, and "1" if the action has succeeded.  Tokens are compared as decimal
 * texts, because Lua's numbers are exact up to 2^53 only.
 *
 * Ids with a colon can give two branches the same plain key.  Such a row names its owner, the branch, and any
 * other branch appends its name to the key.
 *
 * A refused try leaves no state, only its token and attempt, which earlier releases ignore.  A later attempt
 * runs even with the same token, because that is how clusters below feature level 16 retry a refusal. */
#define ROW_SCRIPT                                                                                           \
    "local function older(a, b) return #a < #b or (#a == #b and a < b) end\n"                                \
    "local function newest(a, b) return older(a, b) and b or a end\n"                                        \
    "local plain_key, own_key, spare = KEYS[1], KEYS[2], KEYS[1] .. '\\30' .. ARGV[5]\n"                     \
    "if ARGV[5] ~= '' and (redis.call('EXISTS', spare) == 1 or\n"                                            \
    "  (redis.call('HGET', plain_key, 'branch') or ARGV[5]) ~= ARGV[5]) then\n"                              \
    "  plain_key, own_key = spare, own_key == plain_key and spare or own_key\n"                              \
    "end\n"                                                                                                  \
    "local function write(key, ...)\n"                                                                       \
    "  redis.call('HSET', key, ...)\n"                                                                       \
    "  if ARGV[5] ~= '' then redis.call('HSET', key, 'branch', ARGV[5]) end\n"                               \
    "  if ARGV[3] ~= '0' then redis.call('EXPIRE', key, ARGV[3]) end\n"                                      \
    "end\n"                                                                                                  \
    "local row = redis.call('HMGET', own_key, 'state', 'token')\n"                                           \
    "local state, seen, shared = row[1], row[2] or '0', false\n"                                             \
    "if plain_key ~= own_key and (not state or state == '5') then\n"                                         \
    "  local plain = redis.call('HMGET', plain_key, 'state', 'token')\n"                                     \
    "  local token = plain[2] or '0'\n"                                                                      \
    "  if state or not plain[1] then shared = true\n"                                                        \
    "  elseif token == '0' then shared = ARGV[1] ~= '0' or ARGV[2] == '0' or plain[1] == '4'\n"              \
    "  else shared = token ~= '1' and not older(token, ARGV[4]) end\n"                                       \
    "  if shared then state, seen = plain[1], token == '1' and seen or newest(seen, token) end\n"            \
    "end\n"                                                                                                  \
    "local function put(s, token)\n"                                                                         \
    "  if shared then write(plain_key, 'state', s, 'token', '1') end\n"                                      \
    "  write(own_key, 'state', shared and '5' or s, 'token', newest(seen, token or ARGV[2]))\n"              \
    "end\n"
static const char branch_head[] =
    ROW_SCRIPT "if not state and ARGV[1] == '1' then return 'NO_TRY' end\n"
               "if not state and ARGV[1] == '2' and ARGV[12] == '1' then return 'MISSING' end\n"
               "if not state and ARGV[1] == '2' then put('4') return 'EMPTY' end\n"
               "if state and ARGV[2] ~= '0' and older(ARGV[2], seen) then return 'STALE' end\n"
               "local refused = redis.call('HMGET', own_key, 'refused', 'attempt')\n"
               "if not state and refused[1] and not older(refused[1], ARGV[2]) and\n"
               "  not (refused[1] == ARGV[2] and older(refused[2], ARGV[11])) then return 'LATE' end\n"
               "local means = 'RUN'\n"
               "if state then means = state:match('^[1-4]$') and ARGV[6 + tonumber(state)] end\n"
               "if not means then return 'CORRUPT' end\n"
               "if means ~= 'RUN' then put(state) return means end\n" EFFECT_SCRIPT;
static const char branch_tail[] = "\nend\n"
                                  "local said, has_kept = perform(effect, KEYS[3], ARGV[6])\n" PASS_ERROR
                                  "if said == 'FAILURE' and not state and ARGV[2] ~= '0' then\n"
                                  "  write(own_key, 'refused', ARGV[2], 'attempt', ARGV[11])\n"
                                  "end\n"
                                  "if said == 'FAILURE' then return has_kept and 'KEPT' or 'REFUSED' end\n"
                                  "put(tostring(tonumber(ARGV[1]) + 1))\n"
                                  "return said == false and 'FALSE' or 'RUN'\n";
static const char outcome_script[] =
    ROW_SCRIPT "if state and not state:match('^[1-4]$') then return 'CORRUPT' end\n"
               "if not state or (shared and not row[1]) then put(state or '4', '0') end\n"
               "if state == '1' or state == '2' then return 'COMMITTED' end\n"
               "return 'ABORTED'\n";

/* First words of Redis's error replies. */
static const struct {
    const char *word;
    int code;
} words[] = {
    {"LOADING", ASSENT_BUSY},          {"BUSY", ASSENT_BUSY},        {"TRYAGAIN", ASSENT_BUSY},
    {"CLUSTERDOWN", ASSENT_BUSY},      {"MASTERDOWN", ASSENT_BUSY},  {"NOREPLICAS", ASSENT_BUSY},
    {"READONLY", ASSENT_NOT_LEADER},   {"MOVED", ASSENT_NOT_LEADER}, {"ASK", ASSENT_NOT_LEADER},
    {"CROSSSLOT", ASSENT_UNSUPPORTED}, {"NOAUTH", ASSENT_FOREIGN},   {"NOPERM", ASSENT_FOREIGN},
    {"WRONGPASS", ASSENT_FOREIGN},     {"OOM", ASSENT_NO_SPACE},     {"MISCONF", ASSENT_IO},
    {"WRONGTYPE", ASSENT_CONFLICT},    {"ERR", ASSENT_INVALID},
};

static int error_of(const char *text, struct assent_guard_result *result)
{
    snprintf(result->detail, sizeof result->detail, "%s", text);
    size_t n = strcspn(text, " ");
    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++)
        if (n == strlen(words[i].word) && memcmp(text, words[i].word, n) == 0)
            return words[i].code;
    return ASSENT_IO; /* the text itself is in the result */
}

/* A script that was sent and not answered may have run. */
static int lost(const redisContext *redis, int when_io, struct assent_guard_result *result)
{
    result->native = redis->err;
    snprintf(result->detail, sizeof result->detail, "%s", redis->errstr);
    switch (redis->err) {
    case REDIS_ERR_OOM:
        return ASSENT_NOMEM;
    case REDIS_ERR_PROTOCOL:
        return ASSENT_PROTOCOL;
    default: /* REDIS_ERR_IO, EOF, TIMEOUT, OTHER: the connection is of no use any more */
        return when_io;
    }
}

static int read_word(redisContext *redis, const redisReply *reply, const char *number, char word[16],
                     struct assent_guard_result *result)
{
    if (reply->type == REDIS_REPLY_ERROR)
        return error_of(reply->str, result);
    const char *space = reply->type == REDIS_REPLY_STRING ? strchr(reply->str, ' ') : NULL;
    if (space == NULL || strcmp(space + 1, number) != 0) { /* all later replies would be shifted too */
        redis->err = REDIS_ERR_OTHER;
        snprintf(redis->errstr, sizeof redis->errstr,
                 "the connection had an unread reply or an open MULTI when the guard used it: reconnect");
        return lost(redis, ASSENT_UNKNOWN_OUTCOME, result);
    }
    snprintf(word, 16, "%.*s", (int)(space - reply->str), reply->str);
    if (strcmp(word, "CORRUPT") != 0)
        return ASSENT_OK;
    snprintf(result->detail, sizeof result->detail, "guard row with an unknown state");
    return ASSENT_CORRUPT;
}

/* Run the script that consists of `parts`.  `args` begin with the number of keys, and end at a NULL.
 * ASSENT_OK: `word` is what the script returned. */
static int eval(redisContext *redis, const char *const parts[3], const char *const args[ARGUMENTS_MAX],
                char word[16], struct assent_guard_result *result)
{
    static atomic_ulong calls;
    const size_t size = sizeof NUMBERED_SCRIPT + strlen(parts[0]) + strlen(parts[1]) + strlen(parts[2]);
    char *script = malloc(size), number[24];
    if (script == NULL)
        return ASSENT_NOMEM;
    snprintf(script, size, NUMBERED_SCRIPT, parts[0], parts[1], parts[2]);
    snprintf(number, sizeof number, "%lu", ++calls);
    const char *argv[ARGUMENTS_MAX + 3] = {"EVAL", script};
    int argc = 2;
    for (size_t i = 0; i < ARGUMENTS_MAX && args[i] != NULL; i++)
        argv[argc++] = args[i];
    argv[argc++] = number;
    const bool was_lost = redis->err != 0;
    redisReply *reply = was_lost ? NULL : redisCommandArgv(redis, argc, argv, NULL);
    free(script);
    if (reply == NULL)
        return lost(redis, was_lost ? ASSENT_UNREACHABLE : ASSENT_UNKNOWN_OUTCOME, result);
    const int rc = read_word(redis, reply, number, word, result);
    freeReplyObject(reply);
    return rc;
}

#define KEY_BYTES (2 * (ASSENT_GUARD_ID_BYTES_MAX + 1) + 2 * (ASSENT_GUARD_WORD_BYTES_MAX + 1) + 16)
static void key_make(char to[KEY_BYTES], const struct assent_guard_call *call, const char *op, unsigned use)
{
    snprintf(to, KEY_BYTES, "%s-%s-%s-%02u", call->gid, call->branch, op, use);
}

/* "": no other ids give the same keys. */
static const char *get_owner(const struct assent_guard_call *call, char separator)
{
    return strchr(call->gid, separator) != NULL || strchr(call->branch, separator) != NULL ? call->branch
                                                                                           : "";
}

static int verdict_of(const struct assent_guard_call *call, const char *word,
                      struct assent_guard_result *result)
{
    static atomic_flag has_warned = ATOMIC_FLAG_INIT, has_warned_of_writes = ATOMIC_FLAG_INIT;
    if (strcmp(word, "KEPT") == 0) { /* they may be a record of the refusal */
        warning_print_once(&has_warned_of_writes, call->gid, call->branch,
                           "the effect has refused, but its writes were not undone: refuse before the first "
                           "write");
        word = "REFUSED";
    }
    if (strcmp(word, "FALSE") == 0) { /* it may mean "refused", or "nothing to do" */
        if (assent_guard_class_of(call->op) == ASSENT_GUARD_CLASS_TRY || strcmp(call->op, "msg") == 0)
            warning_print_once(&has_warned, call->gid, call->branch,
                               "the effect has returned false, which counts as success: return 'FAILURE' to "
                               "refuse, or nothing to succeed");
        word = "RUN";
    }
    if (strcmp(word, "MISSING") == 0)
        return scope_report_missing_row(result);
    for (int v = ASSENT_GUARD_RUN; v <= ASSENT_GUARD_REFUSED; v++) {
        if (strcmp(word, assent_guard_verdict_name((enum assent_guard_verdict)v)) == 0) {
            result->verdict = (enum assent_guard_verdict)v;
            if (v == ASSENT_GUARD_REFUSED)
                scope_check_refusal(call);
            return ASSENT_OK;
        }
    }
    snprintf(result->detail, sizeof result->detail, "the script said %s", word);
    return ASSENT_PROTOCOL;
}

/* FNV-1a. */
static uint32_t hash_effect(const char *lua, const char *key, const char *arg)
{
    const char *const parts[] = {lua, key, arg};
    uint32_t hash = 2166136261u;
    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++)
        for (size_t k = 0, size = strlen(parts[i]); k <= size; k++)
            hash = (hash ^ (uint8_t)parts[i][k]) * 16777619u;
    return hash;
}

static int enter_barrier(redisContext *redis, struct assent_guard_call *call, const char *head,
                         const char *lua, const char *key, const char *arg, uint32_t ttl_s,
                         struct assent_guard_result *result)
{
    memset(result, 0, sizeof *result);
    if (ttl_s == 0 || lua == NULL || key == NULL || arg == NULL)
        return ASSENT_INVALID;
    char own[KEY_BYTES], other[KEY_BYTES], earlier[KEY_BYTES], ttl[16], word[16];
    const char *origin = assent_guard_origin(scope_get_op(call));
    /* The retry of a refused effect takes that effect's barrier id, where the undo will look for it. */
    const bool is_retry =
        call->refused_use != 0 && call->refused_hash == hash_effect(lua, key, arg) + call->uses;
    const uint32_t use = is_retry ? call->refused_use : call->uses + 1;
    key_make(own, call, scope_get_barrier_op(call), use);
    key_make(earlier, call, call->op, use);
    key_make(other, call, origin != NULL ? origin : call->op, use);
    snprintf(ttl, sizeof ttl, "%" PRIu32, ttl_s);
    const char *undoes = origin == NULL ? "0" : call->action_succeeded && use == 1 ? "2" : "1";
    const char *args[ARGUMENTS_MAX] = {"4", own, other, key, earlier, ttl, get_owner(call, '-'), undoes, arg};
    int rc = eval(redis, (const char *[]){head, lua, script_tail}, args, word, result);
    if (rc == ASSENT_OK)
        rc = verdict_of(call, word, result);
    /* Each script is a transaction of its own: after an error the next attempt is of the
     * same use. */
    if (rc != ASSENT_OK)
        return rc;
    call->uses++;
    call->refused_use = result->verdict == ASSENT_GUARD_REFUSED ? use : 0;
    if (call->refused_use != 0)
        call->refused_hash = hash_effect(lua, key, arg) + call->uses;
    return ASSENT_OK;
}

int assent_guard_redis_eval(struct redisContext *redis, struct assent_guard_call *call, const char *lua,
                            const char *key, const char *arg, uint32_t ttl_s,
                            struct assent_guard_result *result)
{
    return enter_barrier(redis, call, script_head, lua, key, arg, ttl_s, result);
}

int assent_guard_redis_adjust(struct redisContext *redis, struct assent_guard_call *call, const char *key,
                              int64_t amount, uint32_t ttl_s, struct assent_guard_result *result)
{
    char text[32];
    memset(result, 0, sizeof *result);
    if (amount == INT64_MIN) /* has no opposite */
        return ASSENT_INVALID;
    snprintf(text, sizeof text, "%" PRId64, amount);
    return enter_barrier(redis, call, adjust_head, adjust_body, key, text, ttl_s, result);
}

int assent_guard_redis_prepared(struct redisContext *redis, const struct assent_guard_call *call,
                                uint32_t ttl_s, struct assent_guard_result *result)
{
    memset(result, 0, sizeof *result);
    if (ttl_s == 0)
        return ASSENT_INVALID;
    struct assent_guard_call msg = *call;
    char own[KEY_BYTES], ttl[16], word[16];
    snprintf(msg.branch, sizeof msg.branch, "00");
    key_make(own, &msg, "msg", 1);
    snprintf(ttl, sizeof ttl, "%" PRIu32, ttl_s);
    const char *args[ARGUMENTS_MAX] = {"1", own, ttl, get_owner(&msg, '-')};
    int rc = eval(redis, (const char *[]){prepared_script, "", ""}, args, word, result);
    if (rc == ASSENT_OK)
        result->outcome = strcmp(word, "COMMITTED") == 0 ? ASSENT_GUARD_COMMITTED : ASSENT_GUARD_ABORTED;
    return rc;
}

/* ---- the guard row ---- */

#define ROW_BYTES (ASSENT_GUARD_TABLE_MAX + 2 * (ASSENT_GUARD_ID_BYTES_MAX + 1) + 2)

/* What both scripts are told of a call. */
struct row_args {
    char plain[ROW_BYTES], scoped[ROW_BYTES], token[24], ttl[16], begun[24];
    const char *owner; /* "": the plain key is unambiguous */
};

static int row_make(struct row_args *to, uint32_t ttl_s, const struct assent_guard_call *call,
                    struct assent_guard_result *result)
{
    const char *table = call->table != NULL ? call->table : ASSENT_GUARD_BRANCH_TABLE;
    memset(result, 0, sizeof *result);
    if (!assent_guard_table_ok(table)) {
        snprintf(result->detail, sizeof result->detail, "bad name of a table");
        return ASSENT_INVALID;
    }
    struct assent_guard_call scoped = *call;
    scope_rename(&scoped);
    snprintf(to->plain, sizeof to->plain, "%s:%s:%s", table, call->gid, call->branch);
    snprintf(to->scoped, sizeof to->scoped, "%s:%s:%s", table, scoped.gid, call->branch);
    snprintf(to->token, sizeof to->token, "%" PRIu64, call->token);
    snprintf(to->ttl, sizeof to->ttl, "%" PRIu32, ttl_s);
    snprintf(to->begun, sizeof to->begun, "%" PRIu64, scope_begun(call));
    to->owner = get_owner(call, ':');
    return call->token > (uint64_t)INT64_MAX ? ASSENT_TOO_LARGE : ASSENT_OK;
}

int assent_guard_redis_branch(struct redisContext *redis, const struct assent_guard_call *call,
                              const char *lua, const char *key, const char *arg, uint32_t ttl_s,
                              struct assent_guard_result *result)
{
    struct row_args row;
    char class_text[16], attempt[16], word[16];
    int rc = row_make(&row, ttl_s, call, result);
    enum assent_guard_class class = assent_guard_class_of(scope_get_op(call));
    if (rc != ASSENT_OK)
        return rc;
    if (lua == NULL || key == NULL || arg == NULL || class == ASSENT_GUARD_CLASS_NR)
        return ASSENT_INVALID;
    snprintf(class_text, sizeof class_text, "%d", (int)class);
    const char *args[ARGUMENTS_MAX] = {"3",       row.plain, row.scoped, key,       class_text,
                                       row.token, row.ttl,   row.begun,  row.owner, arg};
    for (int s = ASSENT_GUARD_TRIED; s <= ASSENT_GUARD_TOMBSTONE; s++)
        args[9 + s] = assent_guard_verdict_name(assent_guard_verdict_of((enum assent_guard_state)s, class));
    snprintf(attempt, sizeof attempt, "%" PRIu32, call->attempt);
    args[10 + ASSENT_GUARD_TOMBSTONE] = attempt;
    args[11 + ASSENT_GUARD_TOMBSTONE] = call->action_succeeded ? "1" : "0";
    rc = eval(redis, (const char *[]){branch_head, lua, branch_tail}, args, word, result);
    return rc == ASSENT_OK ? verdict_of(call, word, result) : rc;
}

int assent_guard_redis_outcome(struct redisContext *redis, const struct assent_guard_call *call,
                               uint32_t ttl_s, struct assent_guard_result *result)
{
    struct row_args row;
    char word[16];
    int rc = row_make(&row, ttl_s, call, result);
    if (rc != ASSENT_OK)
        return rc;
    const char *args[ARGUMENTS_MAX] = {"2",       row.plain, row.scoped, "2",
                                       row.token, row.ttl,   row.begun,  row.owner};
    rc = eval(redis, (const char *[]){outcome_script, "", ""}, args, word, result);
    if (rc == ASSENT_OK)
        result->outcome = strcmp(word, "COMMITTED") == 0 ? ASSENT_GUARD_COMMITTED : ASSENT_GUARD_ABORTED;
    return rc;
}
