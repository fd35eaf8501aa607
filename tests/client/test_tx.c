/* X/Open TX over two scripted resource managers: states, return codes, the order of calls,
 * recovery, configuration. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include <cmocka.h>

#include "assent/tx.h"
#include "assent/xopen/tx.h"
#include "client/tx/manager.h"
#include "tx_fake.h"

#define CONFIG                                                                                               \
    "# two of them\n"                                                                                        \
    "nodes 127.0.0.1:1\n"                                                                                    \
    "name shop\n\n"                                                                                          \
    "resource one :tx_fake_switch DB=one,USER=me  # not a comment\n"                                         \
    "resource two :tx_fake_switch\n"

/* ---- time: wrapped by the linker ---- */

static time_t ahead_s;
int __real_clock_gettime(clockid_t clock, struct timespec *now);
int __wrap_clock_gettime(clockid_t clock, struct timespec *now);
int __wrap_clock_gettime(clockid_t clock, struct timespec *now)
{
    int rc = __real_clock_gettime(clock, now);
    now->tv_sec += ahead_s;
    return rc;
}

/* Pauses take no time, but are counted. */
static int pauses;
int __wrap_nanosleep(const struct timespec *wanted, struct timespec *left);
int __wrap_nanosleep(const struct timespec *wanted, struct timespec *left)
{
    (void)wanted, (void)left;
    pauses++;
    return 0;
}

static int fresh(void **state)
{
    (void)state;
    tx_fake_reset();
    pauses = 0;
    ahead_s = 0;
    return setenv("ASSENT_TX", CONFIG, 1);
}

static int done(void **state)
{
    (void)state;
    (void)tx_rollback();
    return tx_close() == TX_OK ? 0 : -1;
}

/* ---- states ---- */

static int info(void)
{
    return tx_info(NULL);
}
static int commit_return(void)
{
    return tx_set_commit_return(TX_COMMIT_DECISION_LOGGED);
}
static int control(void)
{
    return tx_set_transaction_control(TX_UNCHAINED);
}
static int timeout(void)
{
    return tx_set_transaction_timeout(10);
}

static void every_function_in_every_state(void **state)
{
    static const struct {
        const char *name;
        int (*function)(void);
        int closed, open, active;
    } rows[] = {
        {"tx_open", tx_open, TX_OK, TX_OK, TX_OK},
        {"tx_close", tx_close, TX_OK, TX_OK, TX_PROTOCOL_ERROR},
        {"tx_begin", tx_begin, TX_PROTOCOL_ERROR, TX_OK, TX_PROTOCOL_ERROR},
        {"tx_commit", tx_commit, TX_PROTOCOL_ERROR, TX_PROTOCOL_ERROR, TX_OK},
        {"tx_rollback", tx_rollback, TX_PROTOCOL_ERROR, TX_PROTOCOL_ERROR, TX_OK},
        {"tx_info", info, TX_PROTOCOL_ERROR, 0, 1},
        {"tx_set_commit_return", commit_return, TX_PROTOCOL_ERROR, TX_OK, TX_OK},
        {"tx_set_transaction_control", control, TX_PROTOCOL_ERROR, TX_OK, TX_OK},
        {"tx_set_transaction_timeout", timeout, TX_PROTOCOL_ERROR, TX_OK, TX_OK},
    };
    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        for (int in = 0; in < 3; in++) {
            (void)tx_rollback();
            assert_int_equal(tx_close(), TX_OK);
            if (in > 0)
                assert_int_equal(tx_open(), TX_OK);
            if (in > 1)
                assert_int_equal(tx_begin(), TX_OK);
            int want = in == 0 ? rows[i].closed : in == 1 ? rows[i].open : rows[i].active;
            int got = rows[i].function();
            if (got != want)
                fail_msg("%s in state %d: %d instead of %d", rows[i].name, in, got, want);
            if (want == TX_PROTOCOL_ERROR)
                assert_non_null(strstr(assent_tx_detail(), rows[i].name));
        }
    }
}

static void arguments_are_checked(void **state)
{
    (void)state;
    assert_int_equal(tx_open(), TX_OK);
    assert_int_equal(tx_set_commit_return(2), TX_EINVAL);
    assert_int_equal(tx_set_transaction_control(-1), TX_EINVAL);
    assert_int_equal(tx_set_transaction_timeout(-1), TX_EINVAL);
}

static void info_shows_the_transaction(void **state)
{
    TXINFO i;
    (void)state;
    assert_int_equal(tx_open(), TX_OK);
    assert_int_equal(tx_info(&i), 0);
    assert_int_equal(i.xid.formatID, -1);
    assert_int_equal(i.when_return, TX_COMMIT_COMPLETED);
    assert_int_equal(i.transaction_control, TX_UNCHAINED);
    assert_int_equal(i.transaction_timeout, 0);
    assert_int_equal(tx_begin(), TX_OK);
    assert_int_equal(tx_info(&i), 1);
    assert_true(i.xid.formatID > 0);
    assert_memory_equal(i.xid.data, "assent-tx:shop:", 15);
    assert_int_equal(i.transaction_state, TX_ACTIVE);
}

/* ---- the calls of one transaction ---- */

/* One transaction; what its end returned, and in tx_log what was called for it. */
static int one_transaction(int (*end)(void))
{
    assert_int_equal(tx_open(), TX_OK);
    assert_int_equal(tx_begin(), TX_OK);
    tx_log[0] = '\0';
    return end();
}

static void resource_managers_are_called_in_order(void **state)
{
    static const struct {
        struct tx_fake one, two;
        int rc;
        const char *calls;
    } rows[] = {
        /* the decision comes between the phases */
        {{0}, {0}, TX_OK, "end1 end2 prepare1 prepare2 decide commit1 commit2 forgotten"},
        /* who wrote alone needs none */
        {{.prepare = XA_RDONLY}, {0}, TX_OK, "end1 end2 prepare1 one2"},
        {{0}, {.prepare = XA_RDONLY}, TX_OK, "end1 end2 prepare1 prepare2 decide commit1 forgotten"},
        {{.prepare = XA_RDONLY}, {.commit = XA_RBDEADLOCK}, TX_ROLLBACK, "end1 end2 prepare1 one2"},
        {{.prepare = XA_RDONLY}, {.commit = XAER_RMFAIL}, TX_HAZARD, "end1 end2 prepare1 one2"},
        /* any refusal turns all back */
        {{.end = XA_RBDEADLOCK}, {0}, TX_ROLLBACK, "end1 end2 rollback1 rollback2"},
        {{0}, {.prepare = XA_RBINTEGRITY}, TX_ROLLBACK, "end1 end2 prepare1 prepare2 rollback1"},
        {{0}, {.prepare = XAER_RMFAIL}, TX_ROLLBACK, "end1 end2 prepare1 prepare2 rollback1 rollback2"},
        /* what a resource manager did on its own account */
        {{.commit = XA_HEURRB},
         {0},
         TX_MIXED,
         "end1 end2 prepare1 prepare2 decide commit1 forget1 commit2 forgotten"},
        {{.commit = XA_HEURRB},
         {.commit = XA_HEURRB},
         TX_ROLLBACK,
         "end1 end2 prepare1 prepare2 decide commit1 forget1 commit2 forget2 forgotten"},
        {{.commit = XA_HEURCOM},
         {0},
         TX_OK,
         "end1 end2 prepare1 prepare2 decide commit1 forget1 commit2 forgotten"},
        {{0},
         {.commit = XA_HEURHAZ},
         TX_HAZARD,
         "end1 end2 prepare1 prepare2 decide commit1 commit2 forget2 forgotten"},
        /* a branch that is gone may have been lost; after another error recovery needs the decision */
        {{.commit = XAER_NOTA},
         {0},
         TX_HAZARD,
         "end1 end2 prepare1 prepare2 decide commit1 commit2 forgotten"},
        {{.commit = XAER_RMERR}, {0}, TX_HAZARD, "end1 end2 prepare1 prepare2 decide commit1 commit2"},
        /* after the decision a lost connection is opened anew */
        {{.commit = XAER_RMFAIL},
         {.commit = XA_RETRY},
         TX_OK,
         "end1 end2 prepare1 prepare2 decide commit1 close1 open1 commit1 commit2 commit2 forgotten"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        tx_fake_reset();
        fakes[0] = rows[i].one;
        fakes[1] = rows[i].two;
        int rc = one_transaction(tx_commit);
        if (rc != rows[i].rc || strcmp(tx_log, rows[i].calls) != 0)
            fail_msg("row %zu: %d (%s) instead of %d (%s)", i, rc, tx_log, rows[i].rc, rows[i].calls);
    }
}

static void rollback_ends_every_branch(void **state)
{
    (void)state;
    assert_int_equal(one_transaction(tx_rollback), TX_OK);
    assert_string_equal(tx_log, "fail1 rollback1 fail2 rollback2");
    fakes[0].rollback = XA_HEURCOM;
    fakes[1].rollback = XA_HEURCOM;
    assert_int_equal(one_transaction(tx_rollback), TX_COMMITTED);
    fakes[0].rollback = XA_HEURCOM;
    assert_int_equal(one_transaction(tx_rollback), TX_MIXED);
}

static void what_cannot_begin_is_undone(void **state)
{
    (void)state;
    assert_int_equal(tx_open(), TX_OK);
    tx_log[0] = '\0';
    fakes[1].start = XAER_OUTSIDE;
    assert_int_equal(tx_begin(), TX_OUTSIDE);
    assert_string_equal(tx_log, "start1 start2 fail1 rollback1");
    assert_string_equal(assent_tx_detail(), "resource two: xa_start returned XAER_OUTSIDE (-9)");
    fakes[0].start = XAER_RMERR;
    assert_int_equal(tx_begin(), TX_ERROR);
    tx_log[0] = '\0';
    fakes[0].start = XAER_RMFAIL; /* lost since the last time */
    assert_int_equal(tx_begin(), TX_OK);
    assert_string_equal(tx_log, "start1 close1 open1 start1 start2");
}

static void a_chain_goes_on_by_itself(void **state)
{
    (void)state;
    assert_int_equal(tx_open(), TX_OK);
    assert_int_equal(tx_set_transaction_control(TX_CHAINED), TX_OK);
    assert_int_equal(tx_begin(), TX_OK);
    assert_int_equal(tx_commit(), TX_OK);
    assert_int_equal(tx_info(NULL), 1);
    fakes[0].prepare = XA_RBROLLBACK;
    assert_int_equal(tx_commit(), TX_ROLLBACK);
    assert_int_equal(tx_info(NULL), 1);
    fakes[1].start = XAER_RMERR;
    assert_int_equal(tx_commit(), TX_NO_BEGIN);
    assert_int_equal(tx_info(NULL), 0);
    assert_int_equal(tx_begin(), TX_OK);
    fakes[0].prepare = XA_RBROLLBACK;
    fakes[0].start = XAER_RMERR;
    assert_int_equal(tx_commit(), TX_ROLLBACK_NO_BEGIN);
    assert_int_equal(tx_begin(), TX_OK);
    assert_int_equal(tx_set_transaction_control(TX_UNCHAINED), TX_OK);
    assert_int_equal(tx_rollback(), TX_OK);
    assert_int_equal(tx_info(NULL), 0);
}

static void a_late_commit_is_a_rollback(void **state)
{
    TXINFO i;
    (void)state;
    assert_int_equal(tx_open(), TX_OK);
    assert_int_equal(tx_set_transaction_timeout(30), TX_OK);
    assert_int_equal(tx_begin(), TX_OK);
    assert_int_equal(tx_set_transaction_timeout(0), TX_OK); /* of the next one */
    ahead_s = 29;
    assert_int_equal(tx_info(&i), 1);
    assert_int_equal(i.transaction_state, TX_ACTIVE);
    ahead_s = 31;
    assert_int_equal(tx_info(&i), 1);
    assert_int_equal(i.transaction_state, TX_TIMEOUT_ROLLBACK_ONLY);
    assert_int_equal(tx_commit(), TX_ROLLBACK);
    assert_int_equal(tx_cluster.n, 0);
    assert_int_equal(tx_begin(), TX_OK);
    ahead_s = 3600;
    assert_int_equal(tx_commit(), TX_OK);
}

/* ---- recovery ---- */

static void decide(const char *gtrid, bool commit)
{
    snprintf(tx_cluster.decisions[tx_cluster.n].gtrid, 65, "%s", gtrid);
    tx_cluster.decisions[tx_cluster.n++].commit = commit;
}

static void open_ends_what_a_dead_process_left(void **state)
{
    (void)state;
    decide("assent-tx:shop:1", true);
    decide("assent-tx:shop:3", true); /* every branch has followed; only nobody said so */
    tx_fake_leave(0, "assent-tx:shop:1");
    tx_fake_leave(1, "assent-tx:shop:1");
    tx_fake_leave(1, "assent-tx:shop:2"); /* nobody decided */
    tx_fake_leave(0, "assent-tx:shopping:1");
    tx_fake_leave(0, "somebody's");
    assert_int_equal(tx_open(), TX_OK);
    assert_int_equal(pauses, 1);
    assert_int_equal(fakes[0].n, 2); /* those of others */
    assert_int_equal(fakes[1].n, 0);
    assert_non_null(strstr(tx_log, "commit1 decide commit2 decide rollback2"));
    assert_int_equal(tx_cluster.n, 3);
    for (int i = 0; i < tx_cluster.n; i++)
        assert_true(tx_cluster.decisions[i].ended);
    assert_false(tx_cluster.decisions[2].commit);
}

static void what_cannot_be_ended_is_left_to_the_next_time(void **state)
{
    (void)state;
    decide("assent-tx:shop:1", true);
    tx_fake_leave(0, "assent-tx:shop:1");
    fakes[0].commit = XAER_RMFAIL;
    assert_int_equal(tx_open(), TX_OK);
    assert_int_equal(fakes[0].n, 1);
    assert_false(tx_cluster.decisions[0].ended);
    assert_int_equal(tx_close(), TX_OK);
    tx_cluster.mute = 1;
    assert_int_equal(tx_open(), TX_OK);
    assert_int_equal(fakes[0].n, 1);
    assert_int_equal(tx_close(), TX_OK);
    assert_int_equal(tx_open(), TX_OK);
    assert_int_equal(fakes[0].n, 0);
    assert_true(tx_cluster.decisions[0].ended);
}

static void without_an_answer_the_branches_wait_for_recovery(void **state)
{
    (void)state;
    for (int did = 0; did < 2; did++) {
        tx_fake_reset();
        tx_cluster.mute = 1;
        tx_cluster.mute_did = did != 0;
        assert_int_equal(one_transaction(tx_commit), TX_HAZARD);
        assert_int_equal(fakes[0].n + fakes[1].n, 2);
        assert_int_equal(tx_close(), TX_OK);
        tx_log[0] = '\0';
        assert_int_equal(tx_open(), TX_OK);
        assert_int_equal(fakes[0].n + fakes[1].n, 0);
        assert_non_null(strstr(tx_log, did ? "commit2" : "rollback2"));
    }
}

/* Nobody has to start anew for it. */
static void the_next_begin_ends_what_was_left(void **state)
{
    (void)state;
    tx_cluster.mute = 2;
    assert_int_equal(one_transaction(tx_commit), TX_HAZARD);
    assert_int_equal(tx_begin(), TX_OK); /* the cluster is still mute */
    assert_int_equal(fakes[0].n + fakes[1].n, 1);
    assert_int_equal(tx_rollback(), TX_OK);
    assert_int_equal(tx_begin(), TX_OK); /* too early to ask again */
    assert_int_equal(fakes[0].n + fakes[1].n, 1);
    assert_int_equal(tx_rollback(), TX_OK);
    ahead_s = 31;
    assert_int_equal(tx_begin(), TX_OK);
    assert_int_equal(fakes[0].n + fakes[1].n, 0);
    assert_int_equal(pauses, 2);
}

static void the_next_begin_repeats_the_rollback_of_a_prepared_branch(void **state)
{
    (void)state;
    fakes[0].rollback = XAER_RMFAIL;
    fakes[1].prepare = XA_RBROLLBACK;
    assert_int_equal(one_transaction(tx_commit), TX_ROLLBACK);
    assert_int_equal(fakes[0].n, 1);
    assert_int_equal(tx_begin(), TX_OK);
    assert_int_equal(fakes[0].n, 0);
}

static void recovery_reports_a_heuristic_outcome_before_it_is_forgotten(void **state)
{
    static const struct {
        int rc, reports;
        bool commits, is_refused, is_forgotten;
    } rows[] = {
        {XA_HEURRB, 1, true, false, true},  {XA_HEURRB, 1, true, true, false},
        {XA_HEURCOM, 0, true, false, true}, {XA_HEURCOM, 1, false, false, true},
        {XA_HEURRB, 0, false, false, true}, {XA_HEURMIX, 1, false, false, true},
        {XA_HEURHAZ, 1, true, false, true}, {XA_RBROLLBACK, 1, true, false, false},
    };
    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        tx_fake_reset();
        decide("assent-tx:shop:1", rows[i].commits);
        tx_fake_leave(0, "assent-tx:shop:1");
        fakes[0].commit = fakes[0].rollback = rows[i].rc;
        tx_cluster.refuses_reports = rows[i].is_refused;
        assert_int_equal(tx_open(), TX_OK);
        assert_int_equal(tx_cluster.reports, rows[i].reports);
        assert_int_equal(strstr(tx_log, "forget1") != NULL, rows[i].is_forgotten);
        assert_int_equal(tx_close(), TX_OK);
    }
    tx_fake_reset();
    tx_cluster.refuses_reports = true;
    fakes[0].commit = XA_HEURRB;
    assert_int_equal(one_transaction(tx_commit), TX_MIXED);
    assert_null(strstr(tx_log, "forg")); /* neither the branch nor the decision */
}

/* Another process took a slow one for dead. */
static void who_comes_second_follows_the_first(void **state)
{
    TXINFO i;
    (void)state;
    assert_int_equal(tx_open(), TX_OK);
    assert_int_equal(tx_begin(), TX_OK);
    assert_int_equal(tx_info(&i), 1);
    char gtrid[65];
    snprintf(gtrid, sizeof gtrid, "%.*s", (int)i.xid.gtrid_length, i.xid.data);
    decide(gtrid, false);
    assert_int_equal(tx_commit(), TX_ROLLBACK);
    assert_int_equal(fakes[0].n + fakes[1].n, 0);
}

/* ---- configuration ---- */

static void the_configuration_is_read(void **state)
{
    struct tx_manager m = {.n = 0};
    char detail[TX_DETAIL_BYTES];
    (void)state;
    assert_true(assent_tx_config(&m, CONFIG, detail));
    assert_string_equal(m.nodes, "127.0.0.1:1");
    assert_string_equal(m.app, "shop");
    assert_int_equal(m.n, 2);
    assert_string_equal(m.resources[0].info, "DB=one,USER=me  # not a comment");
    assert_string_equal(m.resources[1].info, "");
    assert_int_equal(assent_tx_rmid("two"), -1);
    assert_int_equal(tx_open(), TX_OK);
    assert_int_equal(assent_tx_rmid("two"), 1);
    assert_int_equal(assent_tx_rmid("three"), -1);
}

static void bad_configurations_are_named(void **state)
{
    static const struct {
        const char *text, *why;
    } rows[] = {
        {"", "`nodes` is missing"},
        {"nodes a:1", "`name` is missing"},
        {"nodes a:1\nname x", "there is no `resource`"},
        {"nodes a:1\nname a/b", "line 2: a name has 1 to 16"},
        {"name seventeen-letters", "line 1: a name has 1 to 16"},
        {"\n\nnode a:1", "line 3: expected nodes, name or resource"},
        {"cluster-identity production", "line 1: a cluster identity is 16"},
        {"resource", "line 1: a resource needs a name"},
        {"resource x", "line 1: a resource needs its kind"},
        {"resource x oracle DB=x", "line 1: the kind of a resource is"},
        {"resource x a:b\nresource x a:b", "line 2: two resources of this name"},
        {"nodes a:1\nname x\nresource x :nowhere", "resource x: "},
        {"nodes a:1\nname x\nresource x /nowhere/lib.so:sw", "/nowhere/lib.so"},
        {"nodes a:1\nname x\nresource x :tx_fake_dynamic", "TMREGISTER"},
        {"nodes a\nname x\nresource x :tx_fake_switch", "nodes a: "},
        {"ca-file", "line 1: a path has 1 to 255 bytes"},
        {"nodes a:1\nname x\nresource x :tx_fake_switch\ntoken-file /nowhere",
         "token-file /nowhere: No such file"},
        {"nodes a:1\nname x\nresource x :tx_fake_switch\nca-file /nowhere", "nodes a:1: "},
    };
    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        setenv("ASSENT_TX", rows[i].text, 1);
        assert_int_equal(tx_open(), TX_FAIL);
        if (strstr(assent_tx_detail(), rows[i].why) == NULL)
            fail_msg("'%s': %s", rows[i].text, assent_tx_detail());
    }
    unsetenv("ASSENT_TX");
    assert_int_equal(tx_open(), TX_FAIL);
    assert_non_null(strstr(assent_tx_detail(), "set ASSENT_TX_FILE or ASSENT_TX"));
    setenv("ASSENT_TX_FILE", "/nowhere", 1);
    assert_int_equal(tx_open(), TX_FAIL);
    assert_non_null(strstr(assent_tx_detail(), "/nowhere: "));
    unsetenv("ASSENT_TX_FILE");
}

static void who_cannot_be_opened_is_named(void **state)
{
    (void)state;
    fakes[1].open = XAER_RMERR;
    assert_int_equal(tx_open(), TX_ERROR);
    assert_string_equal(assent_tx_detail(), "resource two: xa_open returned XAER_RMERR (-3)");
    assert_string_equal(tx_log, "open1 open2 close1");
}

int main(void)
{
#define CLAIM(name) cmocka_unit_test_setup_teardown(name, fresh, done)
    const struct CMUnitTest tests[] = {
        CLAIM(every_function_in_every_state),
        CLAIM(arguments_are_checked),
        CLAIM(info_shows_the_transaction),
        CLAIM(resource_managers_are_called_in_order),
        CLAIM(rollback_ends_every_branch),
        CLAIM(what_cannot_begin_is_undone),
        CLAIM(a_chain_goes_on_by_itself),
        CLAIM(a_late_commit_is_a_rollback),
        CLAIM(open_ends_what_a_dead_process_left),
        CLAIM(what_cannot_be_ended_is_left_to_the_next_time),
        CLAIM(without_an_answer_the_branches_wait_for_recovery),
        CLAIM(the_next_begin_ends_what_was_left),
        CLAIM(the_next_begin_repeats_the_rollback_of_a_prepared_branch),
        CLAIM(recovery_reports_a_heuristic_outcome_before_it_is_forgotten),
        CLAIM(who_comes_second_follows_the_first),
        CLAIM(the_configuration_is_read),
        CLAIM(bad_configurations_are_named),
        CLAIM(who_cannot_be_opened_is_named),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
