/* Several sessions: writers that wait, writers that are refused, snapshots that are too old to see it. */
#include "at_claims.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

/* A statement that runs in another session meanwhile. */
struct rival {
    pthread_t thread;
    void *conn;
    const char *sql;
    struct at_reply reply;
};
static void *rival_run(void *data)
{
    struct rival *rival = data;
    at_db->ask(rival->conn, rival->sql, NULL, 0, &rival->reply);
    return NULL;
}
/* Start it, and return once it waits for a lock. */
static void rival_start(struct rival *rival, void *conn, const char *sql)
{
    rival->conn = at_db->connect();
    rival->sql = sql;
    assert_int_equal(pthread_create(&rival->thread, NULL, rival_run, rival), 0);
    for (int i = 0; strcmp(at_do(conn, at_db->waiting), "0\n") == 0; i++) {
        assert_true(i < 500);
        /* MariaDB renews this view only when nobody has read it for 100 ms */
        nanosleep(&(struct timespec){.tv_nsec = 120 * 1000 * 1000}, NULL);
    }
}
static void rival_end(struct rival *rival, const char *state)
{
    assert_int_equal(pthread_join(rival->thread, NULL), 0);
    if (strcmp(rival->reply.state, state) != 0)
        fail_msg("%s: '%s' %s, but '%s' was expected", rival->sql, rival->reply.state, rival->reply.error,
                 state);
    at_reply_free(&rival->reply);
    at_db->disconnect(rival->conn);
}

static void a_writer_waits_for_the_branch_and_is_then_refused(void **state)
{
    void *conn = *state;
    struct rival rival = {.sql = NULL};
    static const char *const sql[] = {"update acc set v = 0 where id = 1", "delete from acc where id = 1",
                                      "insert into acc values (2, 0, 'z')"};
    for (size_t i = 0; i < sizeof sql / sizeof sql[0]; i++) {
        char xid[32];
        snprintf(xid, sizeof xid, "assent:wait-%zu", i);
        at_accounts(conn);
        at_begin(conn, xid);
        at_do(conn, "update acc set v = 1 where id = 1");
        at_do(conn, "delete from acc where id = 2");
        rival_start(&rival, conn, sql[i]);
        at_do(conn, "commit");
        rival_end(&rival, "55P03");
        at_call(conn, at_texts->restore, xid, "b", NULL);
    }
    at_begin(conn, "assent:given-up"); /* a branch that rolls back by itself holds nobody up */
    at_do(conn, "update acc set v = 1 where id = 1");
    rival_start(&rival, conn, sql[0]);
    at_do(conn, "rollback");
    rival_end(&rival, "");
    assert_string_equal(at_do(conn, "select v from acc where id = 1"), "0\n");
}

static void a_branch_is_refused_rows_of_another_transaction(void **state)
{
    void *conn = *state, *other = at_db->connect();
    at_accounts(conn);
    at_begin(conn, "assent:first");
    at_do(conn, "update acc set v = 1 where id = 1");
    at_begin(other, "assent:second"); /* other rows: nobody waits */
    at_do(other, "update acc set v = 2 where id = 2");
    at_do(conn, "commit");
    at_fails(other, "update acc set v = 2 where id = 1", "55P03");
    at_do(other, "rollback");
    at_begin(other, "assent:second");
    at_do(other, "update acc set v = 2 where id = 2");
    at_do(other, "commit");
    at_call(conn, at_texts->restore, "assent:first", "b", NULL);
    at_call(conn, at_texts->clear, "[[\"assent:second\", \"b\"]]", NULL, NULL);
    assert_string_equal(at_do(conn, "select v from acc where id < 4 order by id"), "100\n2\n100\n");
    at_db->disconnect(other);
}

/* The transaction read before the branch committed.  Its snapshot shows no lock, but its changes would reach
 * the rows all the same. */
static void an_old_snapshot_does_not_hide_that_a_row_is_held(void **state)
{
    static const char *const sql[] = {"update acc set v = 0 where id = 1", "delete from acc where id = 1",
                                      "insert into acc values (2, 0, 'z')",
                                      "insert into acc values (1, 0, 'z')"};
    void *conn = *state, *old = at_db->connect();
    for (size_t i = 0; i < 2 * (sizeof sql / sizeof sql[0]); i++) {
        const char *one = sql[i / 2];
        char xid[32], rival[32];
        struct at_reply reply = {.rows = 0};
        snprintf(xid, sizeof xid, "assent:snapshot-%zu", i);
        snprintf(rival, sizeof rival, "assent:rival-%zu", i);
        at_accounts(conn);
        const char *before = at_table(conn, "acc");
        at_do(old, at_db->repeatable);
        at_do(old, "select count(*) from acc");
        at_begin(conn, xid);
        at_do(conn, "update acc set v = 1, id = 1000 where id = 1");
        at_do(conn, "update acc set v = 1, id = 1 where id = 1000");
        at_do(conn, "delete from acc where id = 2");
        at_do(conn, "commit");
        if (i % 2 == 1) /* a branch, too */
            at_call(old, at_db->begin, rival, "b", "1");
        at_db->ask(old, one, NULL, 0, &reply);
        if (reply.state[0] == '\0')
            fail_msg("%s went through", one);
        at_reply_free(&reply);
        at_do(old, "rollback");
        at_call(conn, at_texts->restore, xid, "b", NULL);
        assert_string_equal(at_table(conn, "acc"), before);
    }
    at_do(old, at_db->repeatable);
    at_do(old, "update acc set v = 5 where id = 1");
    at_do(old, "insert into acc values (50, 1, 'free')");
    at_do(old, "commit");
    at_db->disconnect(old);
}

/* Writers that belong to no branch hold up nobody but each other's rows. */
static void a_long_writer_does_not_hold_up_branches(void **state)
{
    void *conn = *state, *slow = at_db->connect();
    at_accounts(conn);
    at_do(slow, at_db->repeatable);
    for (int i = 1; i < 9; i += 2) {
        char sql[64];
        snprintf(sql, sizeof sql, "update acc set v = 5 where id = %d", i);
        at_do(slow, sql);
    }
    at_begin(conn, "assent:quick");
    for (int i = 2; i < 9; i += 2) {
        char sql[64];
        snprintf(sql, sizeof sql, "update acc set v = 6 where id = %d", i);
        at_do(conn, sql);
    }
    at_do(conn, "commit");
    at_do(slow, "commit");
    at_call(conn, at_texts->restore, "assent:quick", "b", NULL);
    assert_string_equal(at_do(conn, "select sum(v) from acc"), "620\n");
    at_db->disconnect(slow);
}

static void a_restore_waits_for_a_branch_that_is_still_at_work(void **state)
{
    void *conn = *state, *other = at_db->connect();
    at_accounts(conn);
    const char *before = at_table(conn, "acc");
    at_begin(conn, "assent:busy");
    at_do(conn, "update acc set v = 1 where id = 1");
    at_do(conn, "commit");
    at_do(other, "begin");
    at_call(other, at_db->begin, "assent:busy", "c", "1");
    at_do(other, "update acc set v = 2 where id < 3");
    at_call_fails(conn, at_texts->restore, "assent:busy", "b", NULL, "55P03");
    at_call_fails(conn, at_texts->restore, "assent:busy", "c", NULL, "55P03");
    at_do(other, "commit");
    at_call(conn, at_texts->restore, "assent:busy", "b", NULL);
    assert_string_equal(at_table(conn, "acc"), before);
    at_db->disconnect(other);
}

int at_claims_writers_run(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_writer_waits_for_the_branch_and_is_then_refused),
        cmocka_unit_test(a_branch_is_refused_rows_of_another_transaction),
        cmocka_unit_test(an_old_snapshot_does_not_hide_that_a_row_is_held),
        cmocka_unit_test(a_long_writer_does_not_hold_up_branches),
        cmocka_unit_test(a_restore_waits_for_a_branch_that_is_still_at_work),
    };
    return at_run("at: several sessions", tests);
}
