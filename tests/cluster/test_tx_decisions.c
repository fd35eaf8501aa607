/* The decisions of libassent-tx at a real node: the first of two holds, and none is forgotten
 * before somebody says so. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "assent/client.h"
#include "client/tx/decision.h"
#include "cluster.h"

#define NAMES_BYTES 256

static struct cluster c;
static struct tx_manager manager = {.app = "shop"}, other = {.app = "other"};
static char detail[TX_DETAIL_BYTES];

static int setup(void **state)
{
    struct assent_options options;
    (void)state;
    cluster_init(&c, 1, NULL);
    cluster_start_all(&c);
    if (cluster_leader(&c) == NULL)
        return -1;
    snprintf(manager.nodes, sizeof manager.nodes, "127.0.0.1:%u", c.nodes[0].rpc);
    assent_options_init(&options);
    options.endpoints = manager.nodes;
    options.timeout_ms = PATIENCE_MS;
    int rc = assent_open(&manager.client, &options);
    other.client = manager.client;
    return rc == ASSENT_OK ? 0 : -1;
}

static int teardown(void **state)
{
    (void)state;
    assent_close(manager.client);
    cluster_close(&c, false);
    return 0;
}

static void the_first_decision_holds(void **state)
{
    (void)state;
    for (int again = 0; again < 2; again++) {
        assert_int_equal(assent_tx_decide(&manager, "assent-tx:shop:1", TX_VERDICT_COMMIT, detail),
                         TX_VERDICT_COMMIT);
        assert_int_equal(assent_tx_decide(&manager, "assent-tx:shop:1", TX_VERDICT_ROLLBACK, detail),
                         TX_VERDICT_COMMIT);
        assert_int_equal(assent_tx_decide(&manager, "assent-tx:shop:2", TX_VERDICT_ROLLBACK, detail),
                         TX_VERDICT_ROLLBACK);
        assert_int_equal(assent_tx_decide(&manager, "assent-tx:shop:2", TX_VERDICT_COMMIT, detail),
                         TX_VERDICT_ROLLBACK);
    }
}

static void add(void *data, const char *gtrid)
{
    char *all = data;
    size_t n = strlen(all);
    snprintf(all + n, NAMES_BYTES - n, "%s ", gtrid);
}

static void decisions_stay_until_they_are_forgotten(void **state)
{
    char all[NAMES_BYTES] = "";
    (void)state;
    assert_int_equal(assent_tx_decide(&other, "assent-tx:other:1", TX_VERDICT_COMMIT, detail),
                     TX_VERDICT_COMMIT);
    assert_true(assent_tx_decisions(&manager, add, all));
    assert_non_null(strstr(all, "assent-tx:shop:1 "));
    assert_non_null(strstr(all, "assent-tx:shop:2 "));
    assert_null(strstr(all, "other"));
    assent_tx_forget(&manager, "assent-tx:shop:1", TX_VERDICT_COMMIT);
    assent_tx_forget(&manager, "assent-tx:shop:1", TX_VERDICT_COMMIT);
    assent_tx_forget(&manager, "assent-tx:shop:2", TX_VERDICT_ROLLBACK);
    all[0] = '\0';
    assert_true(assent_tx_decisions(&manager, add, all));
    assert_string_equal(all, "");
    /* one that comes late still learns what was decided */
    assert_int_equal(assent_tx_decide(&manager, "assent-tx:shop:1", TX_VERDICT_ROLLBACK, detail),
                     TX_VERDICT_COMMIT);
}

static struct tx_manager open_manager(const struct cluster *cluster)
{
    struct tx_manager m = {.app = "a-shop"};
    struct assent_options options;
    snprintf(m.nodes, sizeof m.nodes, "127.0.0.1:%u", cluster->nodes[0].rpc);
    assent_options_init(&options);
    options.endpoints = m.nodes;
    options.timeout_ms = PATIENCE_MS;
    assert_int_equal(assent_open(&m.client, &options), ASSENT_OK);
    return m;
}

/* Each manager stands for a process that starts after the first one has died. */
static void another_cluster_is_not_asked_about_a_branch(void **state)
{
    struct cluster emptied;
    char committed[MAXGTRIDSIZE + 1], undecided[MAXGTRIDSIZE + 1], all[NAMES_BYTES] = "";
    (void)state;
    cluster_init(&emptied, 1, NULL);
    cluster_start_all(&emptied);
    assert_non_null(cluster_leader(&emptied));
    struct tx_manager first = open_manager(&c), again = open_manager(&c), foreign = open_manager(&emptied);
    assert_true(assent_tx_decisions(&first, add, all)); /* as tx_open() does */
    assert_true(assent_tx_make_gtrid(&first, committed) && assent_tx_make_gtrid(&first, undecided));
    assert_int_equal(assent_tx_decide(&first, committed, TX_VERDICT_COMMIT, detail), TX_VERDICT_COMMIT);
    assert_int_equal(assent_tx_resolve(&foreign, committed, detail), TX_VERDICT_UNKNOWN);
    assert_non_null(strstr(detail, "another cluster"));
    assert_int_equal(assent_tx_resolve(&again, undecided, detail), TX_VERDICT_ROLLBACK);
    assert_int_equal(assent_tx_resolve(&again, committed, detail), TX_VERDICT_COMMIT);
    assert_int_equal(assent_tx_resolve(&again, "assent-tx:a-shop:1", detail), TX_VERDICT_ROLLBACK);
    assent_close(first.client);
    assent_close(again.client);
    assent_close(foreign.client);
    cluster_close(&emptied, false);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(the_first_decision_holds),
                                       cmocka_unit_test(decisions_stay_until_they_are_forgotten),
                                       cmocka_unit_test(another_cluster_is_not_asked_about_a_branch)};
    return cmocka_run_group_tests(tests, setup, teardown);
}
