/* Rows that Seata's clients lock: who gets them, and when they are free. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "seata_case.h"
#include "statemachine/freeze/freeze.h"
#include "statemachine/freeze/rows.h"

static void a_branch_gets_all_its_rows_or_none(void **state)
{
    struct sm_harness *h = *state;
    begin(h, "t");
    begin(h, "u");
    assert_int_equal(add(h, "t", "1", "AT", "item:1,2;place:a_b"), ASSENT_OK);
    assert_string_equal(holder(h, "item^^^1"), "t");
    assert_string_equal(holder(h, "place^^^a_b"), "t");
    assert_int_equal(add(h, "u", "2", "AT", "item:3,2"), ASSENT_FROZEN);
    assert_non_null(strstr(sm_detail(h), "item^^^2 is held by t"));
    assert_string_equal(holder(h, "item^^^3"), "");
    assert_int_equal(sm_ask(h, QUERY_TXN, "{'xid':'u'}"), ASSENT_OK);
    assert_int_equal(sm_uint(h, "branchCount"), 0);
    assert_int_equal(add(h, "t", "3", "AT", "item:2,4"), ASSENT_OK); /* its own again */
    assert_int_equal(add(h, "t", "3", "AT", "item:2,4"), ASSENT_OK); /* the answer was lost */
    assert_int_equal(add(h, "u", "2", "AT", "item:3"), ASSENT_OK);
    sm_reincarnate(h);
    assert_string_equal(holder(h, "item^^^4"), "t");
}

static void rows_and_freezes_are_one_table(void **state)
{
    struct sm_harness *h = *state;
    begin(h, "t");
    ok(h, COMMAND_TXN_BEGIN, "{'xid':'c'}"); /* a program in C */
    ok(h, COMMAND_FREEZE, "{'xid':'c','resource':'" DB "^^^item^^^1'}");
    assert_int_equal(add(h, "t", "1", "AT", "item:1"), ASSENT_FROZEN);
    assert_int_equal(add(h, "t", "1", "AT", "item:2"), ASSENT_OK);
    assert_int_equal(sm_run(h, COMMAND_FREEZE, "{'xid':'c','resource':'" DB "^^^item^^^2'}"), ASSENT_FROZEN);
    ok(h, COMMAND_FREEZE, "{'xid':'c','resource':'" DB "^^^item^^^2','waitMs':9000}");
    assert_string_equal(sm_text(h, "status"), "WAITING");
    ok(h, COMMAND_TXN_COMMIT, "{'xid':'t'}");
    assert_string_equal(holder(h, "item^^^2"), "c"); /* who waited in line is served */
}

static void the_decision_to_commit_sets_rows_free(void **state)
{
    struct sm_harness *h = *state;
    begin(h, "t");
    begin(h, "u");
    assert_int_equal(add(h, "t", "1", "AT", "item:1"), ASSENT_OK);
    ok(h, COMMAND_FREEZE, "{'xid':'t','resource':'mine'}");
    assert_int_equal(add(h, "t", "2", "AT", "item:5"), ASSENT_OK);
    ok(h, COMMAND_FREEZE, "{'xid':'t','resource':'" DB "^^^item^^^5'}"); /* wanted to the end */
    ok(h, COMMAND_TXN_COMMIT, "{'xid':'t','keep':true}");
    assert_string_equal(status(h), "COMMITTING");
    assert_int_equal(seata(h, "t"), 8); /* only branches that have committed are called */
    assert_int_equal(add(h, "u", "3", "AT", "item:1"), ASSENT_OK);
    assert_int_equal(add(h, "u", "4", "AT", "item:5"), ASSENT_FROZEN);
    assert_int_equal(sm_ask(h, QUERY_FREEZE, "{'xid':'t','resource':'mine'}"), ASSENT_OK);
    assert_string_equal(sm_text(h, "status"), "GRANTED");
    report(h, "1", CONFIRM, SUCCESS);
    report(h, "2", CONFIRM, SUCCESS);
    assert_int_equal(seata(h, "t"), 9);
    assert_int_equal(add(h, "u", "4", "AT", "item:5"), ASSENT_OK);
}

static void a_shared_freeze_of_a_row_lasts_to_the_end(void **state)
{
    struct sm_harness *h = *state;
    ok(h, COMMAND_FEATURE_LEVEL, "{'level':23,'draw':258,'cluster':5,'incarnation':1,'wallUs':1}");
    begin(h, "t");
    ok(h, COMMAND_FREEZE, "{'xid':'t','resource':'" DB "^^^item^^^1','mode':'shared'}");
    assert_int_equal(add(h, "t", "1", "AT", "item:1"), ASSENT_OK);
    ok(h, COMMAND_TXN_COMMIT, "{'xid':'t','keep':true}");
    assert_string_equal(holder(h, "item^^^1"), "t");
    report(h, "1", CONFIRM, SUCCESS);
    assert_string_equal(holder(h, "item^^^1"), "");
}

static void a_row_is_free_when_its_branch_is_taken_back(void **state)
{
    struct sm_harness *h = *state;
    begin(h, "t");
    begin(h, "u");
    assert_int_equal(add(h, "t", "1", "AT", "item:1"), ASSENT_OK);
    assert_int_equal(add(h, "t", "2", "AT", "item:1,2"), ASSENT_OK);
    ok(h, COMMAND_TXN_ROLLBACK, "{'xid':'t','keep':true}");
    assert_int_equal(seata(h, "t"), 4);
    assert_string_equal(due(h), "2:cancel");
    assert_int_equal(add(h, "u", "3", "AT", "item:2"), ASSENT_FROZEN);
    report(h, "2", CANCEL, SUCCESS);
    assert_string_equal(due(h), "1:cancel");
    assert_int_equal(add(h, "u", "3", "AT", "item:2"), ASSENT_OK);
    assert_int_equal(add(h, "u", "4", "AT", "item:1"), ASSENT_FROZEN); /* branch 1 had it first */
    report(h, "1", CANCEL, SUCCESS);
    assert_int_equal(seata(h, "t"), 11);
    assert_int_equal(add(h, "u", "4", "AT", "item:1"), ASSENT_OK);
}

static void who_would_hinder_a_rollback_is_told_to_give_up(void **state)
{
    struct sm_harness *h = *state;
    static const char *const hasty = "{'xid':'u','branch':'2','confirmUrl':'','cancelUrl':'seata://app/AT/" DB
                                     "','locks':'item:1','failFast':true}";
    begin(h, "t");
    begin(h, "u");
    assert_int_equal(add(h, "t", "1", "AT", "item:1"), ASSENT_OK);
    assert_int_equal(sm_run(h, COMMAND_TXN_BRANCH, hasty), ASSENT_FROZEN);
    ok(h, COMMAND_TXN_ROLLBACK, "{'xid':'t'}");
    assert_int_equal(sm_run(h, COMMAND_TXN_BRANCH, hasty), ASSENT_DEADLOCK);
    assert_int_equal(add(h, "u", "2", "AT", "item:1"), ASSENT_FROZEN); /* it may wait */
}

/* The code of what sm_refusal() gives for a branch of `xid`, 0 for nothing. */
static int refusal(struct sm_harness *h, const char *xid, const char *branch, const char *rest)
{
    struct codec_writer w;
    struct codec_arena arena;
    struct result result = {0};
    codec_writer_init(&w);
    codec_arena_init(&arena);
    struct assent_bytes bytes =
        sm_encode(&w, false, COMMAND_TXN_BRANCH, NULL,
                  format("{'xid':'%s','branch':'%s','confirmUrl':'','cancelUrl':'seata://app/AT/" DB "'%s}",
                         xid, branch, rest));
    struct command command;
    assert_int_equal(command_decode_committed(&arena, bytes, &command, NULL, 0), ASSENT_OK);
    struct assent_bytes answer = sm_refusal(h->sm, &command);
    if (answer.size > 0)
        assert_true(result_decode(&arena, answer, &result));
    codec_arena_close(&arena);
    codec_writer_close(&w);
    return result.code;
}

static void a_refusal_needs_no_entry(void **state)
{
    struct sm_harness *h = *state;
    begin(h, "t");
    begin(h, "u");
    assert_int_equal(add(h, "t", "1", "AT", "item:1"), ASSENT_OK);
    assert_int_equal(add(h, "u", "2", "AT", "item:2"), ASSENT_OK);
    const uint64_t applied = sm_applied_index(h->sm);
    assert_int_equal(refusal(h, "u", "3", ",'locks':'item:1'"), ASSENT_FROZEN);
    assert_int_equal(refusal(h, "u", "3", ",'locks':'item:2,3'"), 0);
    assert_int_equal(refusal(h, "u", "2", ",'locks':'item:1'"), 0); /* there already */
    assert_int_equal(refusal(h, "u", "3", ""), 0);
    assert_int_equal(refusal(h, "x", "3", ",'locks':'item:1'"), 0);
    assert_true(sm_applied_index(h->sm) == applied);
    ok(h, COMMAND_TXN_ROLLBACK, "{'xid':'t'}");
    assert_int_equal(refusal(h, "u", "3", ",'locks':'item:1','failFast':true"), ASSENT_DEADLOCK);
}

static void raise_level(struct sm_harness *h)
{
    ok(h, COMMAND_FEATURE_LEVEL, format("{'level':%d}", LEVEL_MANY_ROWS));
}

struct reading {
    const char *locks, *rows[4];
};

static void check_readings(void **state, const struct reading *rows, size_t n_rows, bool newest)
{
    for (size_t i = 0; i < n_rows; i++) {
        struct sm_harness *h = *state;
        uint32_t n = 0;
        if (newest)
            raise_level(h);
        begin(h, "t");
        assert_int_equal(add(h, "t", "1", "AT", rows[i].locks), ASSENT_OK);
        for (; n < 4 && rows[i].rows[n] != NULL; n++)
            assert_string_equal(holder(h, rows[i].rows[n]), "t");
        assert_int_equal(sm_ask(h, QUERY_FREEZE_TXN, "{'xid':'t'}"), ASSENT_OK);
        assert_int_equal(sm_count(h, "freezes"), n);
        sm_harness_teardown(state);
        setup(state);
    }
}

static void a_list_of_rows_is_read_as_seata_does(void **state)
{
    static const struct reading rows[] = {
        {"t:1,2", {"t^^^1", "t^^^2"}},
        {"t:1;u:2,3", {"t^^^1", "u^^^2", "u^^^3"}},
        {"t:a:b", {"t^^^a:b"}},
        {"t:,1, ,2", {"t^^^1", "t^^^2"}},
        {"t:1;nonsense;u:2", {"t^^^1"}},
        {"t:1;v:;u:2", {"t^^^1"}},
        {"t:Ab,ab", {"t^^^Ab", "t^^^ab"}},
        {"t:1,1", {"t^^^1"}},
        {";t:1", {NULL}},
        {"nonsense", {NULL}},
    };
    check_readings(state, rows, sizeof rows / sizeof rows[0], false);
}

static void a_semicolon_in_a_key_drops_no_later_row(void **state)
{
    static const struct reading rows[] = {
        {"t:a;b;u:2", {"t^^^a", "u^^^2"}},
        {"t:a;b,c,d;u:2", {"t^^^a", "t^^^c", "t^^^d", "u^^^2"}},
        {"t:a;b,10:30", {"t^^^a", "t^^^10:30"}},
        {"t:a;;b,c;", {"t^^^a", "t^^^c"}},
        {"t:1;v:;u:2", {"t^^^1", "u^^^2"}},
        {";t:1", {"t^^^1"}},
        {"no,table", {NULL}},
    };
    check_readings(state, rows, sizeof rows / sizeof rows[0], true);
}

static void long_names_are_shortened_and_stay_apart(void **state)
{
    struct sm_harness *h = *state;
    char key[600];
    memset(key, 'k', sizeof key);
    key[sizeof key - 1] = 0;
    begin(h, "t");
    begin(h, "u");
    assert_int_equal(add(h, "t", "1", "AT", format("item:%s", key)), ASSENT_OK);
    assert_int_equal(add(h, "u", "2", "AT", format("item:%s", key)), ASSENT_FROZEN);
    key[sizeof key - 2] = 'x';
    assert_int_equal(add(h, "u", "2", "AT", format("item:%s", key)), ASSENT_OK);
    assert_int_equal(add(h, "u", "3", "AT", "item:a\\u001fb"), ASSENT_OK); /* what no freeze may be called */
    assert_int_equal(add(h, "t", "4", "AT", "item:a\\u001fb"), ASSENT_FROZEN);
    assert_int_equal(add(h, "t", "4", "AT", "item:a?b"), ASSENT_OK);
}

static void a_transaction_holds_so_many_rows(void **state)
{
    struct sm_harness *h = *state;
    char list[3000];
    uint32_t row = 0;
    begin(h, "t");
    for (int branch = 1; row < FREEZE_DROP_MAX; branch++) {
        size_t size = (size_t)snprintf(list, sizeof list, "item:");
        for (int i = 0; i < 256; i++)
            size += (size_t)snprintf(list + size, sizeof list - size, "%u,", row++);
        assert_int_equal(add(h, "t", format("%d", branch), "AT", list), ASSENT_OK);
    }
    assert_int_equal(add(h, "t", "999", "AT", "item:9999"), ASSENT_LIMIT);
    assert_int_equal(add(h, "t", "999", "AT", "item:7"), ASSENT_OK);
    ok(h, COMMAND_FREEZE, "{'xid':'t','resource':'other'}");
    ok(h, COMMAND_TXN_COMMIT, "{'xid':'t'}");
    assert_string_equal(holder(h, "item^^^0"), "");
    assert_string_equal(holder(h, "item^^^4095"), "");
}

/* Register branch 1 of `xid` again and again, with so many rows from 0 on. */
static void lock_many(struct sm_harness *h, const char *xid, uint32_t rows)
{
    char list[3600];
    for (uint32_t row = 0; row < rows;) {
        size_t size = (size_t)snprintf(list, sizeof list, "item:");
        for (int i = 0; i < 500 && row < rows; i++)
            size += (size_t)snprintf(list + size, sizeof list - size, "%u,", row++);
        assert_int_equal(add(h, xid, "1", "AT", list), ASSENT_OK);
    }
}

static uint64_t count_stored(struct sm_harness *h)
{
    return store_count(sm_read(h->sm), STORE_FREEZES);
}

/* Let time pass until only so many rows are left in the lock table; no command removes many. */
static void await_removal(struct sm_harness *h, uint64_t left)
{
    for (int ticks = 0; count_stored(h) > left; ticks++) {
        const uint64_t before = count_stored(h);
        assert_true(ticks < 1000);
        sm_advance(h, 5);
        ok(h, COMMAND_TICK, "{}");
        assert_true(before - count_stored(h) < 2000);
    }
    assert_int_equal(count_stored(h), left);
}

static void many_rows_are_free_at_once_and_removed_in_steps(void **state)
{
    struct sm_harness *h = *state;
    raise_level(h);
    begin(h, "t");
    begin(h, "u");
    lock_many(h, "t", 100000);
    assert_int_equal(add(h, "u", "2", "AT", "item:99999"), ASSENT_FROZEN);
    ok(h, COMMAND_FREEZE, "{'xid':'u','resource':'" DB "^^^item^^^99990','waitMs':50000}");
    ok(h, COMMAND_FREEZE, "{'xid':'t','resource':'" DB "^^^item^^^5'}"); /* wanted to the end */
    const uint64_t stored = count_stored(h);
    ok(h, COMMAND_TXN_COMMIT, "{'xid':'t','keep':true}");
    assert_true(count_stored(h) >= stored);
    ok(h, COMMAND_TXN_BEGIN, "{'xid':'v'}");
    assert_int_equal(add(h, "v", "2", "AT", "item:99990"), ASSENT_FROZEN); /* u is first */
    assert_int_equal(add(h, "u", "2", "AT", "item:99999"), ASSENT_OK);
    ok(h, COMMAND_FREEZE, "{'xid':'u','resource':'" DB "^^^item^^^99998','mode':'shared'}");
    assert_string_equal(sm_text(h, "status"), "GRANTED");
    await_removal(h, 4 * 3 + 3); /* three rows for each lock, and the counts */
    assert_string_equal(holder(h, "item^^^99990"), "u");
    assert_string_equal(holder(h, "item^^^99998"), "u");
    assert_string_equal(holder(h, "item^^^99999"), "u");
    assert_string_equal(holder(h, "item^^^5"), "t");
}

static void many_rows_are_kept_to_the_end_of_a_rollback(void **state)
{
    struct sm_harness *h = *state;
    raise_level(h);
    begin(h, "t");
    begin(h, "u");
    lock_many(h, "t", 6000);
    assert_int_equal(add(h, "t", "2", "AT", "other:1"), ASSENT_OK);
    ok(h, COMMAND_FREEZE, "{'xid':'t','resource':'mine'}");
    ok(h, COMMAND_TXN_ROLLBACK, "{'xid':'t','keep':true}");
    report(h, "2", CANCEL, SUCCESS);
    assert_int_equal(sm_ask(h, QUERY_LOCKS, "{'url':'seata://x/AT/" DB "','locks':'item:999'}"), ASSENT_OK);
    assert_false(sm_bool(h, "lockable"));
    assert_true(sm_bool(h, "holderRollsBack"));
    report(h, "1", CANCEL, SUCCESS);
    assert_int_equal(sm_ask(h, QUERY_LOCKS, "{'url':'seata://x/AT/" DB "','locks':'item:999;other:1'}"),
                     ASSENT_OK);
    assert_true(sm_bool(h, "lockable"));
    sm_reincarnate(h);
    await_removal(h, 0);
}

static void a_later_transaction_with_the_same_xid_keeps_its_rows(void **state)
{
    struct sm_harness *h = *state;
    raise_level(h);
    ok(h, COMMAND_SETTINGS_PUT, "{'retentionMs':60000,'by':'ann','reason':'test'}");
    begin(h, "t");
    lock_many(h, "t", 6000);
    ok(h, COMMAND_TXN_COMMIT, "{'xid':'t'}");
    report(h, "1", CONFIRM, SUCCESS);
    sm_advance(h, 3600 * 1000);
    begin(h, "t");
    assert_string_equal(holder(h, "item^^^999"), "t"); /* not removed yet */
    assert_int_equal(add(h, "t", "1", "AT", "item:999;other:1"), ASSENT_OK);
    await_removal(h, 2 * 3 + 2);
    assert_string_equal(holder(h, "item^^^999"), "t");
    assert_string_equal(holder(h, "other^^^1"), "t");
}

static void a_row_belongs_to_the_earliest_branch_that_names_it(void **state)
{
    struct sm_harness *h = *state;
    begin(h, "t");
    assert_int_equal(add(h, "t", "1", "AT", "item:1"), ASSENT_OK);
    assert_int_equal(add(h, "t", "1", "AT", "item:3"), ASSENT_OK);
    assert_string_equal(holder(h, "item^^^3"), ""); /* as older nodes have it */
    raise_level(h);
    assert_int_equal(add(h, "t", "2", "AT", "item:2"), ASSENT_OK);
    assert_int_equal(add(h, "t", "1", "AT", "item:2"), ASSENT_OK);
    ok(h, COMMAND_TXN_ROLLBACK, "{'xid':'t','keep':true}");
    report(h, "2", CANCEL, SUCCESS);
    assert_string_equal(holder(h, "item^^^2"), "t");
}

static void anybody_may_ask_whether_rows_are_free(void **state)
{
    struct sm_harness *h = *state;
    begin(h, "t");
    assert_int_equal(add(h, "t", "1", "AT", "item:1"), ASSENT_OK);
    static const struct {
        const char *args;
        bool free;
    } rows[] = {
        {"{'xid':'t','url':'seata://x/AT/" DB "','locks':'item:1,2'}", true},
        {"{'xid':'u','url':'seata://x/AT/" DB "','locks':'item:1,2'}", false},
        {"{'url':'seata://x/AT/" DB "','locks':'item:1'}", false},
        {"{'url':'seata://x/AT/" DB "','locks':'item:2'}", true},
        {"{'url':'seata://x/TCC/" DB "','locks':'item:1'}", true},
        {"{'url':'seata://x/AT/jdbc:mysql://db/other','locks':'item:1'}", true},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        assert_int_equal(sm_ask(h, QUERY_LOCKS, rows[i].args), ASSENT_OK);
        assert_int_equal(sm_bool(h, "lockable"), rows[i].free);
    }
    assert_int_equal(sm_ask(h, QUERY_LOCKS, "{'url':'http://x','locks':'item:1'}"), ASSENT_INVALID);
}

/* ---- at random: rows must always be where a few arrays say ---- */

enum { TXNS = 4, ROWS = 5, BRANCHES = 6 };

struct model {
    char xid[TXNS][16];
    int life, branches[TXNS]; /* registered */
    bool decided[TXNS], commits[TXNS];
    int owner[ROWS];  /* -1: free */
    int branch[ROWS]; /* that locked it; -1: frozen, to the end */
    int next_branch;
};

static void model_begin(struct sm_harness *h, struct model *m, int t)
{
    snprintf(m->xid[t], sizeof m->xid[t], "m%d", m->life++);
    begin(h, m->xid[t]);
    m->branches[t] = 0;
    m->decided[t] = false;
}

static void model_free(struct model *m, int t, int branch)
{
    for (int r = 0; r < ROWS; r++)
        if (m->owner[r] == t && (branch == -2 || (branch == -1 ? m->branch[r] >= 0 : m->branch[r] == branch)))
            m->owner[r] = -1;
}

static void model_lock(struct sm_harness *h, struct model *m, int t, unsigned rows)
{
    char locks[64] = "item:", name[16];
    int expect = ASSENT_OK;
    for (int r = 0; r < ROWS; r++) {
        if ((rows >> r & 1) == 0)
            continue;
        snprintf(locks + strlen(locks), sizeof locks - strlen(locks), "%d,", r);
        if (m->owner[r] >= 0 && m->owner[r] != t)
            expect = ASSENT_FROZEN;
    }
    snprintf(name, sizeof name, "%d", 100 + m->next_branch++);
    assert_int_equal(add(h, m->xid[t], name, "AT", locks), expect);
    if (expect != ASSENT_OK)
        return;
    for (int r = 0; r < ROWS; r++)
        if ((rows >> r & 1) != 0 && m->owner[r] != t) {
            m->owner[r] = t;
            m->branch[r] = m->branches[t];
        }
    m->branches[t]++;
}

static void model_freeze(struct sm_harness *h, struct model *m, int t, int r)
{
    const bool free = m->owner[r] < 0 || m->owner[r] == t;
    const char *args = format("{'xid':'%s','resource':'" DB "^^^item^^^%d'}", m->xid[t], r);
    assert_int_equal(sm_run(h, COMMAND_FREEZE, args), free ? ASSENT_OK : ASSENT_FROZEN);
    if (free) {
        m->owner[r] = t;
        m->branch[r] = -1;
    }
}

/* The last branch that was not called yet answers; the last answer ends the transaction. */
static void model_end(struct sm_harness *h, struct model *m, int t)
{
    struct sm_work work;
    const char *xid = m->xid[t];
    for (unsigned i = 0; m->branches[t] > 0; i++) {
        assert_true(pick(h, i, &work));
        if (work.xid.size != strlen(xid) || memcmp(work.xid.base, xid, work.xid.size) != 0)
            continue;
        const char *args = format("{'xid':'%s','branch':'%.*s','op':%d,'attempt':0,'success':true}", xid,
                                  (int)work.branch.size, (const char *)work.branch.base, work.op);
        ok(h, COMMAND_BRANCH_REPORT, args);
        m->branches[t]--;
        if (!m->commits[t])
            model_free(m, t, m->branches[t]);
        break;
    }
    if (m->branches[t] == 0) {
        model_free(m, t, -2);
        model_begin(h, m, t);
    }
}

static void model_decide(struct sm_harness *h, struct model *m, int t, bool commits)
{
    ok(h, commits ? COMMAND_TXN_COMMIT : COMMAND_TXN_ROLLBACK, format("{'xid':'%s'}", m->xid[t]));
    m->decided[t] = true;
    m->commits[t] = commits;
    if (commits)
        model_free(m, t, -1);
    if (m->branches[t] == 0)
        model_end(h, m, t);
}

static int draw(uint64_t *seed, int n)
{
    *seed = *seed * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
    return (int)((*seed >> 33) % (unsigned)n);
}

static void walk(struct sm_harness *h, unsigned first)
{
    struct model m = {.owner = {-1, -1, -1, -1, -1}};
    uint64_t seed = first;
    ok(h, COMMAND_FEATURE_LEVEL, "{'level':5}");
    for (int t = 0; t < TXNS; t++)
        model_begin(h, &m, t);
    for (int step = 0; step < 400; step++) {
        const int t = draw(&seed, TXNS), what = draw(&seed, 10);
        if (m.decided[t])
            model_end(h, &m, t);
        else if (what < 6 && m.branches[t] < BRANCHES)
            model_lock(h, &m, t, (unsigned)draw(&seed, 1 << ROWS));
        else if (what < 7)
            model_freeze(h, &m, t, draw(&seed, ROWS));
        else
            model_decide(h, &m, t, what < 9);
        for (int r = 0; r < ROWS; r++)
            assert_string_equal(holder(h, format("item^^^%d", r)), m.owner[r] < 0 ? "" : m.xid[m.owner[r]]);
        if (step % 100 == 99)
            sm_reincarnate(h);
    }
}

static void rows_are_where_a_model_has_them(void **state)
{
    (void)state;
    walk_seeds(walk, 8);
}

int main(void)
{
#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, sm_harness_teardown)
    const struct CMUnitTest tests[] = {
        TEST(a_branch_gets_all_its_rows_or_none),
        TEST(rows_and_freezes_are_one_table),
        TEST(the_decision_to_commit_sets_rows_free),
        TEST(a_shared_freeze_of_a_row_lasts_to_the_end),
        TEST(a_row_is_free_when_its_branch_is_taken_back),
        TEST(who_would_hinder_a_rollback_is_told_to_give_up),
        TEST(a_refusal_needs_no_entry),
        TEST(a_list_of_rows_is_read_as_seata_does),
        TEST(long_names_are_shortened_and_stay_apart),
        TEST(a_transaction_holds_so_many_rows),
        TEST(a_semicolon_in_a_key_drops_no_later_row),
        TEST(many_rows_are_free_at_once_and_removed_in_steps),
        TEST(many_rows_are_kept_to_the_end_of_a_rollback),
        TEST(a_later_transaction_with_the_same_xid_keeps_its_rows),
        TEST(a_row_belongs_to_the_earliest_branch_that_names_it),
        TEST(anybody_may_ask_whether_rows_are_free),
        cmocka_unit_test(rows_are_where_a_model_has_them),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
