/* Several threads move money with libassent-xa while the leading node is killed: every transfer
 * that was answered is in both databases, and no other. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>
#include <pthread.h>

#include "assent/client.h"
#include "assent/xa.h"
#include "money.h"

#define THREADS 4
#define ROUNDS  60
#define ASKS    20 /* for an outcome that is not known */

static struct money m;
static struct assent_client *client;
static bool passed;

struct teller {
    pthread_t thread;
    char account[8];
    int committed, rolled_back; /* as answered */
    bool wait_decided;
    const char *broken; /* NULL: every outcome became known */
    char detail[512];
};
/* Transfers that have ended, of all threads. */
static _Atomic int transfers;

static int transfer(struct assent_xa *xa, const struct teller *t, PGconn *pg, MYSQL *my)
{
    char sql[96];
    int rc = assent_xa_begin(xa);
    if (rc == ASSENT_OK)
        rc = assent_xa_pq_join(xa, "bank-a", NULL, pg);
    if (rc == ASSENT_OK)
        rc = assent_xa_mariadb_join(xa, "bank-b", NULL, my);
    if (rc != ASSENT_OK) {
        (void)assent_xa_rollback(xa);
        return rc;
    }
    snprintf(sql, sizeof sql, "update account set balance = balance - 1 where name = '%s'", t->account);
    PQclear(PQexec(pg, sql));
    snprintf(sql, sizeof sql, "update account set balance = balance + 1 where name = '%s'", t->account);
    (void)mysql_query(my, sql); /* a failed one fails the commit */
    rc = assent_xa_commit(xa);
    for (int i = 0; i < ASKS && rc == ASSENT_UNKNOWN_OUTCOME; i++)
        rc = assent_xa_commit(xa);
    return rc;
}

static void *work(void *data)
{
    struct teller *t = data;
    struct assent_xa *xa = NULL;
    PGconn *pg = money_connect_pq(m.pq_server.socket);
    MYSQL *my = money_connect_my(m.my_server.socket);
    if (pg == NULL || my == NULL || assent_xa_open(&xa, client) != ASSENT_OK) {
        t->broken = "open";
        return NULL;
    }
    assent_xa_set_wait(xa, t->wait_decided ? ASSENT_XA_DECIDED : ASSENT_XA_APPLIED);
    for (int i = 0; i < ROUNDS && t->broken == NULL; i++) {
        int rc = transfer(xa, t, pg, my);
        t->committed += rc == ASSENT_OK;
        t->rolled_back += rc != ASSENT_OK;
        if (rc != ASSENT_OK)
            snprintf(t->detail, sizeof t->detail, "%s: %s", assent_error_name(rc), assent_xa_detail(xa));
        if (rc == ASSENT_UNKNOWN_OUTCOME)
            t->broken = "an outcome stayed unknown";
        transfers++;
    }
    assent_xa_close(xa);
    PQfinish(pg);
    mysql_close(my);
    return NULL;
}

static void wait_for(int n)
{
    wait_until(transfers >= n);
}

static void what_was_answered_is_true_in_both_databases(void **state)
{
    struct teller tellers[THREADS] = {{.account = "t0"},
                                      {.account = "t1"},
                                      {.account = "t2", .wait_decided = true},
                                      {.account = "t3", .wait_decided = true}};
    (void)state;
    for (int i = 0; i < THREADS; i++)
        assert_int_equal(pthread_create(&tellers[i].thread, NULL, work, &tellers[i]), 0);
    wait_for(THREADS * ROUNDS / 4);
    struct cluster_node *leader = cluster_leader(&m.cluster);
    assert_non_null(leader);
    cluster_kill(leader);
    wait_for(THREADS * ROUNDS / 2);
    cluster_start(&m.cluster, leader);
    for (int i = 0; i < THREADS; i++)
        pthread_join(tellers[i].thread, NULL);
    for (int i = 0; i < THREADS; i++) {
        const struct teller *t = &tellers[i];
        if (t->broken != NULL)
            fail_msg("%s: %s: %s", t->account, t->broken, t->detail);
        assert_int_equal(t->committed + t->rolled_back, ROUNDS);
        if (t->committed < ROUNDS)
            print_message("%s: %d rolled back, the last: %s\n", t->account, t->rolled_back, t->detail);
        assert_true(t->committed > ROUNDS / 2);
        money_settles(&m, t->account, 100 - t->committed, t->account, 100 + t->committed);
    }
    for (uint32_t i = 0; i < m.cluster.n; i++) /* both end branches, and neither wonders about it */
        assert_int_equal(cluster_metric(&m.cluster.nodes[i], "assent_database_heuristics_total"), 0);
    passed = true;
}

static int setup(void **state)
{
    static const char *const accounts[] = {"t0", "t1", "t2", "t3", NULL};
    struct assent_options options;
    (void)state;
    if (!money_open(&m, 3, accounts))
        return -1;
    assent_options_init(&options);
    options.endpoints = m.nodes;
    return assent_open(&client, &options) == ASSENT_OK ? 0 : -1;
}

static int teardown(void **state)
{
    (void)state;
    assent_close(client);
    money_close(&m, !passed);
    return 0;
}

int main(void)
{
    money_start(&m);
    const struct CMUnitTest tests[] = {cmocka_unit_test(what_was_answered_is_true_in_both_databases)};
    return cmocka_run_group_tests(tests, setup, teardown);
}
