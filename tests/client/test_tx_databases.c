/* X/Open TX over the switches of PostgreSQL and MariaDB, on servers of the test's own.  The
 * decisions are those of a scripted cluster. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>
#include <libpq-fe.h>
#include <mysql.h>

#include "assent/tx.h"
#include "assent/xopen/tx.h"
#include "client/servers/guard_server.h"
#include "client/servers/pooler.h"
#include "client/servers/postgresql_pair.h"
#include "client/tx/manager.h"
#include "own_my.h"
#include "own_pq.h"
#include "patience.h"
#include "skip.h"
#include "tx_fake.h"

static struct guard_server pq_server, my_server, pooler;
static PGconn *pg; /* to look from outside */
static MYSQL *my;

static PGconn *own_pq(void)
{
    PGconn *conn = assent_xa_pq_connection(assent_tx_rmid("bank-a"));
    assert_non_null(conn);
    return conn;
}

static MYSQL *own_my(void)
{
    MYSQL *conn = assent_xa_mariadb_connection(assent_tx_rmid("bank-b"));
    assert_non_null(conn);
    return conn;
}

static void begin(void)
{
    assert_int_equal(tx_open(), TX_OK);
    if (tx_begin() != TX_OK)
        fail_msg("%s", assent_tx_detail());
    tx_log[0] = '\0';
}

static void move_money(void)
{
    begin();
    (void)pq_number(own_pq(), "update account set balance = balance - 10");
    (void)my_number(own_my(), "update account set balance = balance + 10");
}

static void assert_balances(long in_pq, long in_my)
{
    assert_int_equal(pq_number(pg, "select balance from account"), in_pq);
    assert_int_equal(my_number(my, "select balance from account"), in_my);
    assert_int_equal(pq_number(pg, "select count(*) from pg_prepared_xacts"), 0);
    assert_int_equal(my_number(my, "xa recover"), -1);
}

static void two_databases_commit_together(void **state)
{
    (void)state;
    move_money();
    assert_int_equal(tx_commit(), TX_OK);
    assert_string_equal(tx_log, "decide forgotten");
    assert_balances(990, 1010);
    move_money();
    assert_int_equal(tx_rollback(), TX_OK);
    assert_balances(990, 1010);
}

/* A failed assertion in the child would run the remaining tests there. */
static bool move_money_in_child(void)
{
    if (tx_open() != TX_OK || tx_begin() != TX_OK)
        return false;
    PQclear(PQexec(own_pq(), "update account set balance = balance - 10"));
    return mysql_query(own_my(), "update account set balance = balance + 10") == 0 && tx_commit() == TX_OK &&
           tx_close() == TX_OK;
}

static void a_child_process_leaves_the_transaction_of_its_parent_alone(void **state)
{
    int status;
    (void)state;
    begin();
    const pid_t child = fork();
    if (child == 0)
        _exit(move_money_in_child() ? 0 : 1);
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_int_equal(status, 0);
    assert_balances(990, 1010);
    (void)pq_number(own_pq(), "update account set balance = 1");
    (void)my_number(own_my(), "update account set balance = 2");
    assert_int_equal(tx_commit(), TX_OK);
    assert_balances(1, 2);
}

static void a_daemon_keeps_its_transaction_when_it_opens_again(void **state)
{
    int status;
    (void)state;
    const pid_t parent = fork();
    if (parent == 0) {
        if (tx_open() != TX_OK)
            _exit(1);
        const pid_t child = fork();
        if (child != 0)
            _exit(waitpid(child, &status, 0) == child && status == 0 ? 0 : 1);
        _exit(tx_begin() == TX_OK && tx_open() == TX_OK && tx_rollback() == TX_OK ? 0 : 1);
    }
    assert_int_equal(waitpid(parent, &status, 0), parent);
    assert_int_equal(status, 0);
}

static void a_child_cannot_begin_on_connections_that_its_parent_uses(void **state)
{
    int status, start[2];
    char byte = 0;
    (void)state;
    assert_int_equal(tx_open(), TX_OK);
    assert_int_equal(pipe(start), 0);
    const pid_t child = fork();
    if (child == 0) {
        close(start[1]);
        const bool is_refused = read(start[0], &byte, 1) == 1 && tx_begin() == TX_ERROR &&
                                strstr(assent_tx_detail(), "call tx_open() after fork()") != NULL;
        _exit(is_refused && move_money_in_child() ? 0 : 1);
    }
    begin();
    assert_int_equal(write(start[1], &byte, 1), 1);
    assert_int_equal(waitpid(child, &status, 0), child);
    close(start[0]);
    close(start[1]);
    assert_int_equal(status, 0);
    (void)pq_number(own_pq(), "update account set balance = 1");
    assert_int_equal(tx_rollback(), TX_OK);
    assert_balances(990, 1010);
}

/* As the switch of a vendor is named. */
static void a_switch_is_found_by_library_and_symbol(void **state)
{
    char text[512];
    (void)state;
    snprintf(text, sizeof text,
             "nodes 127.0.0.1:1\nname shop\n"
             "resource bank-a %s:assent_xa_pq_switch host=%s user=guard dbname=postgres",
             XA_PQ_LIBRARY, pq_server.socket);
    setenv("ASSENT_TX", text, 1);
    begin();
    (void)pq_number(own_pq(), "update account set balance = 7");
    assert_int_equal(tx_commit(), TX_OK);
    assert_balances(7, 1000);
}

static void one_writer_needs_no_decision(void **state)
{
    (void)state;
    begin();
    (void)my_number(own_my(), "update account set balance = 1");
    (void)pq_number(own_pq(), "select balance from account");
    assert_int_equal(tx_commit(), TX_OK);
    assert_string_equal(tx_log, "");
    assert_balances(1000, 1);
}

static void a_failed_statement_turns_all_back(void **state)
{
    (void)state;
    move_money();
    PQclear(PQexec(own_pq(), "select 1/0"));
    assert_int_equal(tx_commit(), TX_ROLLBACK);
    assert_non_null(strstr(assent_tx_detail(), "resource bank-a: xa_prepare returned XA_RB"));
    assert_non_null(strstr(assent_tx_detail(), "current transaction is aborted"));
    assert_balances(1000, 1000);
    move_money();
    (void)pq_number(own_pq(), "insert into late values (1), (1)"); /* refused by the PREPARE */
    assert_int_equal(tx_commit(), TX_ROLLBACK);
    assert_balances(1000, 1000);
}

/* With the writer in MariaDB, PostgreSQL is asked to prepare.  Alone, it is asked to commit in one phase. */
static void a_commit_by_the_program_is_a_hazard(void **state)
{
    for (int i = 0; i < 2; i++) {
        move_money();
        (void)pq_number(own_pq(), "commit");
        assert_int_equal(i == 0 ? tx_commit() : tx_rollback(), TX_HAZARD);
        assert_balances(990 - 10 * i, 1000);
    }
    assert_int_equal(tx_close(), TX_OK);
    a_switch_is_found_by_library_and_symbol(state);
    begin();
    (void)pq_number(own_pq(), "update account set balance = 8; commit");
    assert_int_equal(tx_commit(), TX_HAZARD);
    assert_non_null(strstr(assent_tx_detail(), "has committed the branch by itself"));
    assert_int_equal(tx_begin(), TX_OK);
    assert_int_equal(tx_rollback(), TX_OK);
}

static void a_write_after_a_rollback_by_the_program_is_a_hazard(void **state)
{
    (void)state;
    for (int i = 0; i < 2; i++) {
        move_money();
        (void)pq_number(own_pq(), "rollback");
        (void)pq_number(own_pq(), "update account set balance = balance - 1");
        assert_int_equal(i == 0 ? tx_commit() : tx_rollback(), TX_HAZARD);
        assert_balances(999 - i, 1000);
    }
}

static void the_next_open_ends_what_was_left(void **state)
{
    (void)state;
    for (int did = 0; did < 2; did++) {
        tx_cluster.mute = 1;
        tx_cluster.mute_did = did != 0;
        move_money();
        assert_int_equal(tx_commit(), TX_HAZARD);
        assert_int_equal(pq_number(pg, "select count(*) from pg_prepared_xacts"), 1);
        assert_int_equal(tx_close(), TX_OK);
        assert_int_equal(tx_open(), TX_OK);
        assert_balances(did ? 990 : 1000, did ? 1010 : 1000);
    }
    for (int i = 0; i < tx_cluster.n; i++)
        assert_true(tx_cluster.decisions[i].ended);
}

static void commit_and_recovery_work_behind_a_pooler(void **state)
{
    char text[1024];
    if (!guard_server_installed(GUARD_SERVER_PGBOUNCER))
        skip_because("pgbouncer is not installed");
    pooler_start(&pooler, pq_server.socket, (const char *const[]){"guard", NULL}, "",
                 "server_round_robin = 1");
    PQfinish(pq_open_pooled(&pooler));
    snprintf(text, sizeof text,
             "nodes 127.0.0.1:1\nname shop\nresource bank-a postgresql host=%s user=guard dbname=postgres\n"
             "resource bank-b mariadb user=root database=bank socket=%s",
             pooler.socket, my_server.socket);
    setenv("ASSENT_TX", text, 1);
    the_next_open_ends_what_was_left(state);
    for (int i = 0; i < 3; i++) {
        move_money();
        assert_int_equal(tx_commit(), TX_OK);
    }
    assert_balances(960, 1040);
}

static void a_lost_connection_is_replaced(void **state)
{
    char sql[96];
    (void)state;
    assert_int_equal(tx_open(), TX_OK);
    snprintf(sql, sizeof sql, "select pg_terminate_backend(%d, 10000)::int", PQbackendPID(own_pq()));
    (void)pq_number(pg, sql);
    snprintf(sql, sizeof sql, "kill %lu", mysql_thread_id(own_my()));
    (void)my_number(my, sql);
    move_money();
    assert_int_equal(tx_commit(), TX_OK);
    assert_balances(990, 1010);
}

/* The server frees the variables of a closing session between the two steps that detach its branch. */
static void add_variables(MYSQL *conn)
{
    char *sql = NULL;
    size_t size = 0;
    FILE *out = open_memstream(&sql, &size);
    assert_non_null(out);
    fputs("set @v = 0", out);
    for (int i = 0; i < 100000; i++)
        fprintf(out, ", @v%d = 'some text of this session'", i);
    assert_int_equal(fclose(out), 0);
    (void)my_number(conn, sql);
    free(sql);
}

static void the_branch_of_another_session_is_committed_once_that_has_ended(void **state)
{
    extern const struct xa_switch_t assent_xa_mariadb_switch;
    XID xid = {.formatID = 1634956148, .gtrid_length = 17, .bqual_length = 2, .data = "assent-tx:other:102"};
    (void)state;
    assert_int_equal(tx_open(), TX_OK);
    const int rmid = assent_tx_rmid("bank-b");
    MYSQL *other = my_open(&my_server, "bank");
    if (my_server.kind == GUARD_SERVER_MARIADB)
        add_variables(other);
    (void)my_number(other, "xa start 'assent-tx:other:1', '02', 1634956148");
    (void)my_number(other, "update account set balance = 5");
    (void)my_number(other, "xa end 'assent-tx:other:1', '02', 1634956148");
    (void)my_number(other, "xa prepare 'assent-tx:other:1', '02', 1634956148");
    int rc = assent_xa_mariadb_switch.xa_commit_entry(&xid, rmid, TMNOFLAGS);
    assert_int_equal(rc, my_server.kind == GUARD_SERVER_MYSQL ? XA_OK : XA_RETRY); /* it detaches at once */
    mysql_close(other);
    step_until(rc = assent_xa_mariadb_switch.xa_commit_entry(&xid, rmid, TMNOFLAGS), rc != XA_RETRY);
    assert_int_equal(rc, XA_OK);
    assert_balances(1000, 5);
    assert_int_equal(assent_xa_mariadb_switch.xa_commit_entry(&xid, rmid, TMNOFLAGS), XAER_NOTA);
}

static void configure(const char *mariadb)
{
    char text[1024];
    snprintf(text, sizeof text,
             "nodes 127.0.0.1:1\nname shop\n"
             "resource bank-a postgresql host=%s user=guard dbname=postgres\n"
             "resource bank-b %s %s%s",
             pq_server.socket, my_server.kind == GUARD_SERVER_MYSQL ? "mysql" : "mariadb", mariadb,
             my_server.socket);
    setenv("ASSENT_TX", text, 1);
}

static void a_wrong_open_string_is_named(void **state)
{
    static const struct {
        const char *info, *why;
    } rows[] = {
        {"user=root sock=", "unknown key: 'sock'"},
        {"root socket=", "not key=value: 'root'"},
        {"user=root database=nowhere socket=", "Unknown database 'nowhere'"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        configure(rows[i].info);
        assert_int_equal(tx_open(), TX_ERROR);
        if (strstr(assent_tx_detail(), rows[i].why) == NULL)
            fail_msg("%s: %s", rows[i].info, assent_tx_detail());
    }
}

static void a_write_that_no_rollback_undoes_is_a_hazard(void **state)
{
    (void)state;
    (void)my_number(my, "create table kept (n int) engine = MyISAM");
    move_money();
    (void)my_number(own_my(), "insert into kept values (1)");
    assert_int_equal(tx_rollback(), TX_HAZARD);
    assert_non_null(strstr(assent_tx_detail(), "MyISAM"));
    assert_balances(1000, 1000);
}

static void each_database_has_a_location_of_its_own(void **state)
{
    char text[1024], detail[TX_DETAIL_BYTES];
    (void)state;
    snprintf(text, sizeof text,
             "%s\nresource other postgresql host=%s user=guard dbname=template1\n"
             "resource same postgresql user=guard host=%s dbname=postgres",
             getenv("ASSENT_TX"), pq_server.socket, pq_server.socket);
    setenv("ASSENT_TX", text, 1);
    assert_int_equal(tx_open(), TX_OK);
    const struct tx_resource *resources = assent_tx_manager(detail)->resources;
    assent_tx_manager_release();
    assert_int_equal(strlen(resources[1].location), XA_LOCATION_BYTES - 1);
    assert_string_not_equal(resources[0].location, resources[2].location);
    assert_string_equal(resources[0].location, resources[3].location);
}

static void a_copy_has_another_location_and_a_failover_keeps_it(void **state)
{
    struct postgresql_pair pair;
    char locations[2][2][XA_LOCATION_BYTES];
    (void)state;
    postgresql_pair_start(&pair, NULL);
    postgresql_pair_follow(&pair, false);
    for (int i = 0; i < 2; i++) {
        char text[1024], detail[TX_DETAIL_BYTES];
        configure("user=root database=bank socket=");
        snprintf(text, sizeof text,
                 "%s\nresource moving postgresql host=%s user=guard dbname=postgres\n"
                 "resource copy postgresql host=%s user=guard dbname=postgres",
                 getenv("ASSENT_TX"), pair.socket, pair.server[1].socket);
        setenv("ASSENT_TX", text, 1);
        if (i == 1)
            postgresql_pair_fail_over(&pair);
        assert_int_equal(tx_open(), TX_OK);
        const struct tx_resource *resources = assent_tx_manager(detail)->resources;
        assent_tx_manager_release();
        for (int k = 0; k < 2; k++)
            memcpy(locations[i][k], resources[2 + k].location, XA_LOCATION_BYTES);
        assert_int_equal(tx_close(), TX_OK);
    }
    postgresql_pair_stop(&pair);
    assert_string_not_equal(locations[0][0], locations[0][1]);
    assert_string_equal(locations[0][0], locations[1][0]);
}

/* ---- */

static int fresh(void **state)
{
    (void)state;
    tx_fake_reset();
    configure("user=root database=bank socket=");
    (void)pq_number(pg, "update account set balance = 1000");
    (void)my_number(my, "update account set balance = 1000");
    return 0;
}

static int done(void **state)
{
    (void)state;
    (void)tx_rollback();
    return tx_close() == TX_OK ? 0 : -1;
}

static void connect_both(void)
{
    pg = pq_open(&pq_server);
    my = my_open(&my_server, NULL);
}

static void stop(void)
{
    guard_server_stop(&pooler);
    if (pq_server.dir[0] != '\0')
        guard_server_stop(&pq_server);
    if (my_server.dir[0] != '\0')
        guard_server_stop(&my_server);
}

int main(int argc, char **argv)
{
    atexit(stop);
    guard_server_start(&my_server, my_kind(argc, argv));
    guard_server_start(&pq_server, GUARD_SERVER_POSTGRESQL);
    connect_both();
    (void)pq_number(pg, "create table account as select 1000::bigint as balance");
    (void)pq_number(pg, "create table late (a int unique deferrable initially deferred)");
    (void)my_number(my, "create database bank");
    (void)my_number(my, "use bank");
    (void)my_number(my, "create table account engine=InnoDB as select 1000 as balance");
#define CLAIM(name) cmocka_unit_test_setup_teardown(name, fresh, done)
    const struct CMUnitTest tests[] = {
        CLAIM(a_switch_is_found_by_library_and_symbol),
        CLAIM(two_databases_commit_together),
        CLAIM(a_child_process_leaves_the_transaction_of_its_parent_alone),
        CLAIM(a_daemon_keeps_its_transaction_when_it_opens_again),
        CLAIM(a_child_cannot_begin_on_connections_that_its_parent_uses),
        CLAIM(one_writer_needs_no_decision),
        CLAIM(a_failed_statement_turns_all_back),
        CLAIM(a_commit_by_the_program_is_a_hazard),
        CLAIM(a_write_after_a_rollback_by_the_program_is_a_hazard),
        CLAIM(the_next_open_ends_what_was_left),
        CLAIM(commit_and_recovery_work_behind_a_pooler),
        CLAIM(a_lost_connection_is_replaced),
        CLAIM(the_branch_of_another_session_is_committed_once_that_has_ended),
        CLAIM(a_wrong_open_string_is_named),
        CLAIM(a_write_that_no_rollback_undoes_is_a_hazard),
        CLAIM(each_database_has_a_location_of_its_own),
        CLAIM(a_copy_has_another_location_and_a_failover_keeps_it),
    };
    int failures = cmocka_run_group_tests(tests, NULL, NULL);
    PQfinish(pg);
    mysql_close(my);
    return failures;
}
