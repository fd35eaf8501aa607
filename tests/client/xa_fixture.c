/* See xa_fixture.h. */
#include "xa_fixture.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "assent/guard.h"
#include "client/servers/pooler.h"
#include "xa_cluster.h"

struct guard_server pq_server;
static struct guard_server my_server, pooler;
struct assent_xa *xa;
PGconn *pg, *pg_other;
MYSQL *my, *my_other;

/* ---- the databases ---- */

static MYSQL *connect_my(void)
{
    MYSQL *conn = my_open(&my_server, NULL);
    (void)mysql_query(conn, "use bank"); /* not there yet the first time */
    return conn;
}

void connect_through_pooler(void)
{
    if (pooler.dir[0] == '\0')
        pooler_start(&pooler, pq_server.socket, (const char *const[]){"guard", NULL}, "",
                     "server_round_robin = 1");
    PQfinish(pg);
    pg = pq_open_pooled(&pooler);
}

void assert_balances(long in_pq, long in_my)
{
    assert_int_equal(pq_number(pg_other, "select balance from account"), in_pq);
    assert_int_equal(my_number(my_other, "select balance from bank.account"), in_my);
}

long prepared_in_pq(void)
{
    return pq_number(pg_other, "select count(*) from pg_prepared_xacts");
}

long prepared_in_my(void)
{
    if (mysql_query(my_other, "xa recover") != 0)
        fail_msg("%s", mysql_error(my_other));
    MYSQL_RES *r = mysql_store_result(my_other);
    long n = (long)mysql_num_rows(r);
    mysql_free_result(r);
    return n;
}

/* What a failed test left there would hold its rows against the next one. */
static void forget_prepared(void)
{
    PGresult *left = PQexec(pg_other, "select format('rollback prepared %L', gid) from pg_prepared_xacts");
    for (int i = 0; i < PQntuples(left); i++)
        (void)pq_number(pg_other, PQgetvalue(left, i, 0));
    PQclear(left);
    assert_int_equal(mysql_query(my_other, "xa recover"), 0);
    MYSQL_RES *r = mysql_store_result(my_other);
    for (MYSQL_ROW row = mysql_fetch_row(r); row != NULL; row = mysql_fetch_row(r)) {
        char sql[512];
        int gtrid = (int)strtol(row[1], NULL, 10);
        snprintf(sql, sizeof sql, "xa rollback '%.*s', '%s', %s", gtrid, row[3], row[3] + gtrid, row[0]);
        (void)my_number(my_other, sql);
    }
    mysql_free_result(r);
}

/* ---- one transaction ---- */

void join_both(void)
{
    assert_int_equal(assent_xa_begin(xa), ASSENT_OK);
    assert_int_equal(assent_xa_pq_join(xa, "bank-a", NULL, pg), ASSENT_OK);
    assert_int_equal(assent_xa_mariadb_join(xa, "bank-b", "credit", my), ASSENT_OK);
}

void move_money(void)
{
    join_both();
    (void)pq_number(pg, "update account set balance = balance - 10");
    (void)my_number(my, "update account set balance = balance + 10");
}

void assert_free(void)
{
    assert_int_equal(PQtransactionStatus(pg), PQTRANS_IDLE);
    assert_int_equal(my_number(my, "select 1"), 1);
    assert_int_equal(prepared_in_pq(), 0);
    assert_int_equal(prepared_in_my(), 0);
}

/* ---- */

int fresh(void **state)
{
    (void)state;
    memset(&cluster, 0, sizeof cluster);
    pg = pq_open(&pq_server);
    pg_other = pq_open(&pq_server);
    my = connect_my();
    my_other = connect_my();
    forget_prepared();
    (void)pq_number(pg, "update account set balance = 1000");
    (void)my_number(my, "update account set balance = 1000");
    return assent_xa_open(&xa, NULL) == ASSENT_OK ? 0 : -1;
}

int done(void **state)
{
    (void)state;
    assent_xa_close(xa);
    PQfinish(pg);
    PQfinish(pg_other);
    mysql_close(my);
    mysql_close(my_other);
    return 0;
}

static void stop(void)
{
    guard_server_stop(&pooler);
    if (pq_server.dir[0] != '\0')
        guard_server_stop(&pq_server);
    if (my_server.dir[0] != '\0')
        guard_server_stop(&my_server);
}

static void create(void)
{
    struct assent_guard_result result;
    pg = pq_open(&pq_server);
    assert(assent_guard_pq_create(pg, NULL, NULL, &result) == ASSENT_OK);
    (void)pq_number(pg, "create table account (balance bigint)");
    (void)pq_number(pg, "insert into account values (1000)");
    (void)pq_number(pg, "create table late (a int unique deferrable initially deferred)");
    (void)pq_number(pg, "create role plain");
    (void)pq_number(pg, "grant all on account to plain");
    PQfinish(pg);
    my = connect_my();
    (void)my_number(my, "create database bank");
    (void)my_number(my, "use bank");
    assert(assent_guard_mariadb_create(my, NULL, NULL, &result) == ASSENT_OK);
    (void)my_number(my, "create table account (balance bigint) engine=InnoDB");
    (void)my_number(my, "insert into account values (1000)");
    mysql_close(my);
}

void start_servers(int argc, char **argv)
{
    atexit(stop);
    guard_server_start(&my_server, my_kind(argc, argv));
    guard_server_start(&pq_server, GUARD_SERVER_POSTGRESQL);
    create();
}
