/* The leader ends before and after every call of a transfer between two databases, and the next
 * one goes on: in modes XA and AT the money moves once, or not at all where the transfer is
 * refused. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include <cmocka.h>

#include "money.h"

#define CRASHED 86 /* docs/build/testing.md#simulate-faults */

static struct money m;
static bool passed;

static const struct step {
    const char *resource, *op;
    bool refused; /* the second database refuses, so the first one is taken back */
} steps[] = {
    {"bank-a", "try", false},     {"bank-b", "try", false},   {"bank-a", "confirm", false},
    {"bank-b", "confirm", false}, {"bank-a", "cancel", true},
};

/* Start the node so that it ends at this step of `mode`. */
static void arm(struct cluster_node *node, const char *mode, const struct step *s, bool after)
{
    static char rule[128];
    static const char *const flags[] = {"--allow-simulated-faults", "--simulate", rule, NULL};
    snprintf(rule, sizeof rule, "url=%s://%s,op=%s,fault=%s", strcmp(mode, "XA") == 0 ? "xa" : "at",
             s->resource, s->op, after ? "crash" : "crash-before");
    m.cluster.flags = flags;
    cluster_start(&m.cluster, node);
    m.cluster.flags = NULL;
}

static void make_leader(const struct cluster_node *node)
{
    const time_t deadline =
        time(NULL) + PATIENCE_MS / 1000; /* a failed transfer takes longer than the pause */
    while (cluster_leader(&m.cluster) != node) {
        struct http_answer answer;
        if (time(NULL) > deadline)
            fail_msg("node %u does not become the leader; see %s", node->id, node->log);
        json_t *body = json_pack("{s:i}", "id", (int)node->id);
        cluster_ask(cluster_leader(&m.cluster), "POST", "/cluster/transfer", NULL, body, PATIENCE_MS,
                    &answer);
        http_answer_clear(&answer);
        json_decref(body);
        usleep(100 * 1000);
    }
}

static void put_business(const char *mode)
{
    char path[32];
    snprintf(path, sizeof path, "/business/%s", mode);
    json_decref(cluster_must(&m.cluster, "PUT", path,
                             json_pack("{s:s,s:i,s:i,s:[{s:s,s:s,s:[{s:s}]},{s:s,s:s,s:[{s:s}]}]}", "mode",
                                       mode, "retryBaseMs", 50, "retryCapMs", 500, "branches", "branch",
                                       "debit", "resource", "bank-a", "statements", "sql",
                                       "update account set balance = balance - 1 where name = 'alice'",
                                       "branch", "credit", "resource", "bank-b", "statements", "sql",
                                       "update account set balance = balance + 1 where name = :to")));
}

/* Whether it is answered depends on the moment at which the node ends. */
static void execute(const struct cluster_node *node, const char *mode, const char *xid, bool refused)
{
    struct http_answer answer;
    json_t *body = json_pack("{s:s,s:s,s:{s:s}}", "xid", xid, "businessType", mode, "businessData", "to",
                             refused ? "nobody" : "bob");
    cluster_ask(node, "POST", strcmp(mode, "XA") == 0 ? "/xa-jta/xa/execute" : "/transaction/at", NULL, body,
                PATIENCE_MS, &answer);
    http_answer_clear(&answer);
    json_decref(body);
}

static void through_all_steps(const char *mode, int *moved)
{
    struct cluster_node *node = &m.cluster.nodes[0];
    put_business(mode);
    assert_int_equal(cluster_stop(node), 0);
    for (size_t i = 0; i < 2 * sizeof steps / sizeof steps[0]; i++) {
        char xid[32];
        const struct step *s = &steps[i / 2];
        snprintf(xid, sizeof xid, "%s-%s-%s-%zu", mode, s->resource, s->op, i % 2);
        arm(node, mode, s, i % 2 == 1);
        make_leader(node);
        execute(node, mode, xid, s->refused);
        assert_int_equal(cluster_wait_exit(node), CRASHED);
        assert_string_equal(cluster_end_of(&m.cluster, xid), s->refused ? "ROLLED_BACK" : "COMMITTED");
        *moved += !s->refused;
        money_settles(&m, "alice", 100 - *moved, "bob", 100 + *moved);
        (void)money_pq(&m, "update account set balance = balance"); /* no row is held any more */
        (void)money_my(&m, "update account set balance = balance");
    }
    cluster_start(&m.cluster, node);
}

static void the_next_leader_goes_on_from_any_step(void **state)
{
    int moved = 0;
    (void)state;
    through_all_steps("XA", &moved);
    for (int i = 0; i < 2; i++)
        json_decref(cluster_must(&m.cluster, "POST",
                                 i == 0 ? "/resource/bank-a/at/enrol" : "/resource/bank-b/at/enrol",
                                 json_pack("{s:s}", "table", "account")));
    through_all_steps("AT", &moved);
    assert_true(cluster_agrees(&m.cluster));
    for (uint32_t i = 0; i < m.cluster.n; i++)
        assert_int_equal(cluster_metric(&m.cluster.nodes[i], "assent_database_heuristics_total"), 0);
    passed = true;
}

static int setup(void **state)
{
    static const char *const accounts[] = {"alice", "bob", NULL};
    (void)state;
    return money_open(&m, 3, accounts) ? 0 : -1;
}

static int teardown(void **state)
{
    (void)state;
    money_close(&m, !passed);
    return 0;
}

int main(void)
{
    money_start(&m);
    const struct CMUnitTest tests[] = {cmocka_unit_test(the_next_leader_goes_on_from_any_step)};
    return cmocka_run_group_tests(tests, setup, teardown);
}
