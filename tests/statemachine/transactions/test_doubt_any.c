/* Seeded histories in which a cluster is lost and restored from an earlier state.  The participants
 * keep what the lost cluster did.  Nothing contradicts it before an operator settles, and
 * afterwards every transaction has taken effect at all its branches or at none. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "sm_harness.h"

#define SEEDS    30
#define TXNS     8
#define BRANCHES 3

#define BRANCH(n)                                                                                            \
    "{'branch':'" n "','tryUrl':'http://p/t','confirmUrl':'http://p/c','cancelUrl':'http://p/x'}"
#define THREE       "'branches':[" BRANCH("01") "," BRANCH("02") "," BRANCH("03") "]"
#define STEP(after) "{'actionUrl':'http://p/a','compensateUrl':'http://p/c'" after "}"

static const struct {
    uint32_t type;
    const char *args;
} kinds[] = {
    {COMMAND_TXN_BEGIN, THREE}, /* the application tries and decides */
    {COMMAND_TXN_BEGIN, "'execute':true," THREE},
    {COMMAND_TXN_BEGIN, "'execute':true,'order':'forward'," THREE},
    {COMMAND_SAGA_SUBMIT, "'steps':[" STEP("") "," STEP("") "," STEP("") "]"},
    {COMMAND_SAGA_SUBMIT, "'concurrent':true,'steps':[" STEP("") "," STEP(",'after':[0]") "," STEP("") "]"},
};

/* A participant's guard row. */
enum row { NOTHING, TRIED, DONE, UNDONE };

static struct sm_harness lost, restored;
static enum row rows[TXNS][BRANCHES];
static bool copying; /* the backup has not been taken yet */
static uint64_t random_state;

static uint32_t draw(uint32_t n)
{
    random_state = random_state * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
    return (uint32_t)(random_state >> 33) % n;
}

static int run(struct sm_harness *h, uint32_t type, uint32_t txn, const char *more)
{
    char args[500];
    snprintf(args, sizeof args, "{'xid':'%u'%s%s}", txn, more[0] != 0 ? "," : "", more);
    if (copying)
        sm_run(&restored, type, args);
    return sm_run(h, type, args);
}

static bool participate(enum row *row, enum sm_op op)
{
    if (op == SM_OP_CONFIRM) {
        assert_true(*row == TRIED || *row == DONE);
        *row = DONE;
    } else if (op == SM_OP_CANCEL || op == SM_OP_COMPENSATE) {
        assert_true(op == SM_OP_COMPENSATE || *row != DONE);
        *row = UNDONE;
    } else if (*row == NOTHING && draw(8) != 0) {
        *row = op == SM_OP_TRY ? TRIED : DONE;
    } else {
        return *row == TRIED || *row == DONE;
    }
    return true;
}

/* Make the first due call.  False: there is none. */
static bool call(struct sm_harness *h)
{
    struct sm_work_cursor c = {.size = 0};
    struct sm_work w;
    char more[120];
    sm_work_begin(h->sm, &c);
    const bool due = sm_work_next(h->sm, &c, INT64_MAX - 1, &w);
    const uint32_t txn = due ? w.xid.base[0] - (uint32_t)'0' : 0;
    sm_work_end(h->sm, &c);
    if (!due)
        return false;
    const bool success = participate(&rows[txn][w.ordinal], w.op);
    snprintf(more, sizeof more, "'branch':'%02u','op':%d,'attempt':%u,'success':false,'outcome':%d",
             w.ordinal + 1, w.op, w.attempt, success ? SM_OUTCOME_SUCCESS : SM_OUTCOME_FAILURE);
    const int code = run(h, COMMAND_BRANCH_REPORT, txn, more);
    assert_true(code == ASSENT_OK || code == ASSENT_REPORT_STALE); /* the timeout may come first */
    return true;
}

static void decide_as_application(uint32_t txn)
{
    bool all = true;
    for (uint32_t i = 0; i < BRANCHES; i++)
        all = participate(&rows[txn][i], SM_OP_TRY) && all;
    run(&lost, all ? COMMAND_TXN_COMMIT : COMMAND_TXN_ROLLBACK, txn, "");
}

static const char *ask(struct sm_harness *h, uint32_t txn, const char *field)
{
    char args[32];
    snprintf(args, sizeof args, "{'xid':'%u'}", txn);
    assert_int_equal(sm_ask(h, QUERY_TXN, args), ASSENT_OK);
    return sm_text(h, field);
}

/* "commit" or "rollback"; NULL: undecided. */
static const char *decision_in(struct sm_harness *h, uint32_t txn)
{
    const char *status = ask(h, txn, "status");
    return strncmp(status, "COMMIT", 6) == 0 ? "commit" : strncmp(status, "ROLL", 4) == 0 ? "rollback" : NULL;
}

static void live_until_lost(const uint32_t kind[TXNS])
{
    const uint32_t backup = draw(25), end = backup + draw(50);
    char more[400];
    for (uint32_t t = 0; t < TXNS; t++) {
        snprintf(more, sizeof more, "'timeoutMs':%u,%s", 20 + draw(100), kinds[kind[t]].args);
        assert_int_equal(run(&lost, kinds[kind[t]].type, t, more), ASSENT_OK);
    }
    for (uint32_t step = 0; step < end; step++) {
        const uint32_t t = draw(TXNS);
        copying = step < backup;
        if (kind[t] == 0)
            decide_as_application(t);
        else
            call(&lost);
    }
    copying = false;
}

/* Returns how many decisions the restore had lost. */
static uint32_t restore_and_settle(const uint32_t kind[TXNS], bool in_parts)
{
    uint32_t lost_decisions = 0;
    sm_advance(&restored, 3600000);
    sm_run(&restored, COMMAND_FEATURE_LEVEL,
           in_parts ? "{'level':11,'draw':2,'cluster':1,'incarnation':2}"
                    : "{'level':8,'draw':2,'cluster':1,'incarnation':2}");
    sm_run(&restored, COMMAND_TICK, "{}");
    for (uint32_t t = 0; t < TXNS; t++) {
        char more[100];
        for (int i = 0; i < 100 && call(&restored); i++)
            continue;
        if (strcmp(ask(&restored, t, "outcome"), "IN_DOUBT") != 0)
            continue;
        const char *decision = decision_in(&lost, t);
        lost_decisions += decision != NULL;
        if (decision == NULL)
            decision = kind[t] != 0 && draw(2) == 0 ? "continue" : "rollback";
        snprintf(more, sizeof more, "'act':'settle','decision':'%s','by':'ann','reason':'r'", decision);
        assert_int_equal(run(&restored, COMMAND_TXN_ACT, t, more), ASSENT_OK);
    }
    for (int i = 0; i < 100 && call(&restored); i++)
        continue;
    return lost_decisions;
}

static void a_restore_splits_no_transaction(void **state)
{
    uint32_t lost_decisions = 0;
    (void)state;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        uint32_t kind[TXNS];
        random_state = seed;
        memset(rows, 0, sizeof rows);
        for (uint32_t t = 0; t < TXNS; t++)
            kind[t] = draw(sizeof kinds / sizeof kinds[0]);
        sm_harness_open(&lost);
        sm_harness_open(&restored);
        sm_run(&lost, COMMAND_FEATURE_LEVEL, "{'level':8,'draw':1,'cluster':1,'incarnation':1}");
        sm_run(&restored, COMMAND_FEATURE_LEVEL, "{'level':8,'draw':1,'cluster':1,'incarnation':1}");
        copying = true;
        live_until_lost(kind);
        lost_decisions += restore_and_settle(kind, seed % 2 == 0);
        for (uint32_t t = 0; t < TXNS; t++) {
            const bool committed = strcmp(ask(&restored, t, "status"), "COMMITTED") == 0;
            assert_string_equal(ask(&restored, t, "status"), committed ? "COMMITTED" : "ROLLED_BACK");
            if (decision_in(&lost, t) != NULL)
                assert_string_equal(decision_in(&lost, t), decision_in(&restored, t));
            for (uint32_t i = 0; i < BRANCHES; i++)
                if (committed ? rows[t][i] != DONE : rows[t][i] == TRIED || rows[t][i] == DONE)
                    fail_msg("seed %d: branch %u of transaction %u is %d", (int)seed, i, t, rows[t][i]);
        }
        sm_harness_close(&lost);
        sm_harness_close(&restored);
    }
    assert_true(lost_decisions > SEEDS);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_restore_splits_no_transaction)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
