/* One session at a time: rows come back, rows are forgotten, calls are repeated and late. */
#include "at_claims.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define TESTS_MAX 16

const struct at_db *at_db;
const struct at_sql *at_texts;

void at_reply_free(struct at_reply *reply)
{
    for (unsigned i = 0; i < reply->rows * reply->columns; i++)
        free(reply->cells[i]);
    free(reply->cells);
    memset(reply, 0, sizeof *reply);
}

static const char *joined(const struct at_reply *reply)
{
    static char *texts[1024];
    static unsigned next;
    char **text = &texts[next++ % 1024];
    size_t size = 1;
    for (unsigned i = 0; i < reply->rows * reply->columns; i++)
        size += strlen(reply->cells[i]) + 1;
    free(*text);
    char *to = *text = malloc(size);
    assert_non_null(to);
    *to = '\0';
    for (unsigned i = 0; i < reply->rows * reply->columns; i++)
        to = stpcpy(stpcpy(to, reply->cells[i]), (i + 1) % reply->columns == 0 ? "\n" : "|");
    return *text;
}

const char *at_format(const char *format, ...)
{
    static char *texts[4096];
    static unsigned next;
    char *text = NULL;
    va_list args;
    va_start(args, format);
    int size = vasprintf(&text, format, args);
    va_end(args);
    assert_true(size >= 0);
    free(texts[next % 4096]);
    return texts[next++ % 4096] = text;
}

static unsigned count(const char *const args[3])
{
    unsigned n = 0;
    while (n < 3 && args[n] != NULL)
        n++;
    return n;
}

const char *at_call(void *conn, const char *sql, const char *a, const char *b, const char *c)
{
    const char *const args[] = {a, b, c};
    struct at_reply reply = {.rows = 0};
    at_db->ask(conn, sql, args, count(args), &reply);
    if (reply.state[0] != '\0')
        fail_msg("%s %s: %.2000s", reply.state, reply.error, sql);
    const char *text = joined(&reply);
    at_reply_free(&reply);
    return text;
}
const char *at_do(void *conn, const char *sql)
{
    return at_call(conn, sql, NULL, NULL, NULL);
}

const char *at_call_fails(void *conn, const char *sql, const char *a, const char *b, const char *c,
                          const char *state)
{
    static char said[640];
    const char *const args[] = {a, b, c};
    struct at_reply reply = {.rows = 0};
    at_db->ask(conn, sql, args, count(args), &reply);
    if (strcmp(reply.state, state) != 0)
        fail_msg("%s: '%s' %s, but %s was expected", sql, reply.state, reply.error, state);
    snprintf(said, sizeof said, "%s", reply.error);
    at_reply_free(&reply);
    return said;
}
const char *at_fails(void *conn, const char *sql, const char *state)
{
    return at_call_fails(conn, sql, NULL, NULL, NULL, state);
}

/* Run the rows of a plan, as the node does.  False: it has none. */
static bool plan(void *conn, const char *sql, const char *table)
{
    struct at_reply reply = {.rows = 0};
    at_db->ask(conn, sql, &table, table != NULL, &reply);
    if (reply.state[0] != '\0')
        fail_msg("%s of %s: %s %s", sql, table != NULL ? table : "any table", reply.state, reply.error);
    for (unsigned i = 0; i < reply.rows; i++)
        at_do(conn, reply.cells[i]);
    bool any = reply.rows > 0;
    at_reply_free(&reply);
    return any;
}
void at_enrol(void *conn, const char *table)
{
    plan(conn, at_texts->enrol, table);
}
void at_drop(void *conn, const char *table)
{
    plan(conn, at_texts->drop, table);
}

void at_install(void *conn)
{
    for (uint32_t i = 0; i < at_texts->install_count; i++)
        at_do(conn, at_texts->install[i]);
}

void at_upgrade(void *conn)
{
    struct at_reply reply = {.rows = 0};
    at_db->ask(conn, at_texts->installed, NULL, 0, &reply);
    bool installed = reply.rows > 0;
    at_reply_free(&reply);
    if (!installed)
        at_install(conn);
    for (int tables = 0; plan(conn, at_texts->renew, NULL); tables++)
        assert_true(tables < 50);
}

void at_commit(void *conn, const char *statements)
{
    struct at_reply reply = {.rows = 0};
    statements = at_format("%s; commit", statements);
    if (!at_is_postgresql())
        at_db->ask(conn, at_texts->check_try, &statements, 1, &reply);
    if (reply.state[0] != '\0' &&
        strstr(reply.error, "assent_at_check does not exist") == NULL) /* older releases */
        fail_msg("%s %s: %.2000s", reply.state, reply.error, statements);
    at_reply_free(&reply);
    at_do(conn, "commit");
}

void at_branch(void *conn, const char *xid, const char *name, const char *const *work)
{
    const char *statements = "";
    at_do(conn, "begin");
    at_call(conn, at_db->begin, xid, name, "1");
    for (; *work != NULL; work++) {
        at_do(conn, *work);
        statements = at_format("%s%s;", statements, *work);
    }
    at_commit(conn, statements);
}

void at_restore(void *conn, const char *xid)
{
    assert_string_equal(at_call(conn, at_texts->restore, xid, "b", NULL), at_format("%s|b|DONE\n", xid));
}

void at_trigger(void *conn, const char *name, const char *event, const char *body)
{
    if (!at_is_postgresql()) {
        at_do(conn, at_format("create trigger %s %s for each row begin %s; end", name, event, body));
        return;
    }
    if (strncmp(body, AT_SET, strlen(AT_SET)) == 0)
        body += strlen(AT_SET);
    at_do(conn, at_format("create function %s() returns trigger language plpgsql as $$ begin %s; "
                          "if tg_op = 'DELETE' then return old; end if; return new; end $$",
                          name, body));
    at_do(conn, at_format("create trigger \"%s\" %s for each row execute function %s()", name, event, name));
}

void at_begin(void *conn, const char *xid)
{
    at_do(conn, "begin");
    at_call(conn, at_db->begin, xid, "b", "1");
}

const char *at_table(void *conn, const char *table)
{
    char sql[128];
    snprintf(sql, sizeof sql, "select * from %s order by 1", table);
    return at_do(conn, sql);
}

static bool has_accounts;

void at_accounts(void *conn)
{
    if (!has_accounts) {
        at_do(conn, "create table acc (id int primary key, v int, name varchar(20) unique)");
        at_enrol(conn, "acc");
    }
    has_accounts = true;
    at_do(conn, "delete from acc");
    at_do(conn,
          "insert into acc values (1, 100, 'a'), (2, 100, 'b'), (3, 100, 'c'), (4, 100, 'd'), (5, 100, 'e'), "
          "(6, 100, 'f'), (7, 100, 'g'), (8, 100, 'h'), (9, 100, 'i'), (10, 100, 'j')");
}

/* ---- the claims ---- */

static void installs_again_at_any_time(void **state)
{
    void *conn = *state;
    at_accounts(conn);
    const char *before = at_table(conn, "acc");
    at_begin(conn, "assent:install");
    at_do(conn, "update acc set v = 1 where id < 4");
    at_do(conn, "commit");
    at_install(conn);
    at_enrol(conn, "acc");
    assert_string_equal(at_do(conn, at_texts->verify), "");
    assert_string_equal(at_call(conn, at_texts->restore, "assent:install", "b", NULL),
                        "assent:install|b|DONE\n");
    assert_string_equal(at_table(conn, "acc"), before);
}

/* Each row: what a branch does.  Afterwards all is as it was. */
static void every_change_is_taken_back(void **state)
{
    static const char *const work[] = {
        "update acc set v = v - 1",
        "update acc set v = 5 where id = 1; update acc set v = 6 where id = 1; update acc set v = 7 where id "
        "< 3",
        "insert into acc values (11, 1, 'k'), (12, 2, 'l')",
        "delete from acc where id > 4",
        "delete from acc",
        "insert into acc values (11, 1, 'k'); delete from acc where id = 11",
        "delete from acc where id = 1; insert into acc values (1, 3, 'other')",
        "update acc set id = 20 where id = 1; insert into acc values (1, 5, 'new'); delete from acc where id "
        "= 20",
        "update acc set id = id + 100 where id > 8; update acc set v = 0 where id > 100",
        /* a name that is unique goes from row to row */
        "update acc set name = 'x' where id = 1; update acc set name = 'a' where id = 2; update acc set name "
        "= 'b' "
        "where id = 1",
        "delete from acc where id = 3; insert into acc values (30, 0, 'c')",
        "update acc set v = v where id = 5",
        "update acc set v = null, name = null where id = 5",
    };
    void *conn = *state;
    at_accounts(conn);
    for (size_t i = 0; i < sizeof work / sizeof work[0]; i++) {
        char xid[32], text[256], *rest = text, *one;
        snprintf(xid, sizeof xid, "assent:work-%zu", i);
        snprintf(text, sizeof text, "%s", work[i]);
        const char *before = at_table(conn, "acc");
        at_begin(conn, xid);
        while ((one = strsep(&rest, ";")) != NULL)
            at_do(conn, one);
        at_do(conn, "commit");
        at_call(conn, at_texts->restore, xid, "b", NULL);
        if (strcmp(at_table(conn, "acc"), before) != 0)
            fail_msg("%s: not taken back: %s", work[i], at_table(conn, "acc"));
    }
    at_do(conn, "update acc set v = 0"); /* and no row is held */
}

static void many_rows_are_taken_back(void **state)
{
    void *conn = *state;
    at_accounts(conn);
    at_do(conn, "create table many (id int primary key, v int unique)");
    at_enrol(conn, "many");
    at_do(conn, "insert into many select a.id * 100 + b.id * 10 + c.id, a.id * 100 + b.id * 10 + c.id "
                "from acc a, acc b, acc c where a.id < 10 and b.id < 10 and c.id < 10");
    const char *before = at_table(conn, "many");
    at_begin(conn, "assent:many");
    at_do(conn, "update many set v = v + 10000");
    at_do(conn, "update many set v = 20000 - v where id < 500");
    at_do(conn, "delete from many where id > 700");
    at_do(conn, "insert into many select id + 5000, id from many");
    at_do(conn, "commit");
    at_call(conn, at_texts->restore, "assent:many", "b", NULL);
    assert_string_equal(at_table(conn, "many"), before);
}

static void names_of_columns_do_not_matter(void **state)
{
    void *conn = *state;
    at_do(conn, "create table named (t int primary key, v int, w int, r int, o int, n int, u int, i int, k "
                "int, x int, "
                "old int, new int, xid int, tbl int, seq int, hash int, holder int)");
    at_enrol(conn, "named");
    at_do(conn,
          "insert into named (t, v, w, old, new) values (1, 2, 3, 4, 5), (2, 3, 4, 5, 6), (3, 4, 5, 6, 7)");
    const char *before = at_table(conn, "named");
    at_begin(conn, "assent:named");
    at_do(conn, "update named set v = 0, w = null, old = 7, new = 8, xid = 9, k = 1 where t < 3");
    at_do(conn, "update named set t = 9 where t = 2");
    at_do(conn, "delete from named where t = 3");
    at_do(conn, "insert into named (t, r) values (10, 1)");
    at_do(conn, "commit");
    at_fails(conn, "update named set v = 1 where t = 1", "55P03");
    at_call(conn, at_texts->restore, "assent:named", "b", NULL);
    assert_string_equal(at_table(conn, "named"), before);
    at_do(conn, "update named set v = 1");
}

static void a_commit_frees_the_rows(void **state)
{
    void *conn = *state;
    char list[256];
    at_accounts(conn);
    for (int i = 1; i <= 3; i++) {
        char xid[32], sql[64];
        snprintf(xid, sizeof xid, "assent:clear-%d", i);
        snprintf(sql, sizeof sql, "update acc set v = %d where id = %d", i, i);
        at_begin(conn, xid);
        at_do(conn, sql);
        at_do(conn, "commit");
    }
    assert_non_null(strstr(at_fails(conn, "update acc set v = 0 where id = 2", "55P03"), "assent:clear-2"));
    snprintf(list, sizeof list,
             "[[\"assent:clear-1\", \"b\"], [\"assent:clear-2\", \"b\"], [\"assent:never\", \"b\"]]");
    for (int i = 0; i < 2; i++) /* also when it is repeated */
        assert_string_equal(at_call(conn, at_texts->clear, list, NULL, NULL),
                            "assent:clear-1|b|DONE\nassent:clear-2|b|DONE\nassent:never|b|NO_TRACE\n");
    at_do(conn, "update acc set v = 0 where id < 3");
    at_fails(conn, "update acc set v = 0 where id = 3", "55P03");
    assert_string_equal(at_call(conn, at_texts->clear, "[]", NULL, NULL), "");
    at_call(conn, at_texts->clear, "[[\"assent:clear-3\", \"b\"]]", NULL, NULL);
}

static void calls_may_be_empty_repeated_and_late(void **state)
{
    void *conn = *state;
    at_accounts(conn);
    /* rolled back before it began */
    for (int i = 0; i < 2; i++)
        assert_string_equal(at_call(conn, at_texts->restore, "assent:late", "b", NULL),
                            "assent:late|b|DONE\n");
    at_do(conn, "begin");
    at_call_fails(conn, at_db->begin, "assent:late", "b", "1", "ZA002");
    at_do(conn, "rollback");
    /* committed without it */
    at_call(conn, at_texts->clear, "[[\"assent:barred\", \"b\"]]", NULL, NULL);
    at_do(conn, "begin");
    at_call_fails(conn, at_db->begin, "assent:barred", "b", "1", "ZA002");
    at_do(conn, "rollback");
    /* the first phase is repeated */
    at_begin(conn, "assent:again");
    at_do(conn, "update acc set v = 1 where id = 1");
    at_do(conn, "commit");
    at_do(conn, "begin");
    at_call_fails(conn, at_db->begin, "assent:again", "b", "1", "ZA001");
    at_do(conn, "rollback");
    /* decided one way, asked the other way */
    at_call(conn, at_texts->clear, "[[\"assent:again\", \"b\"]]", NULL, NULL);
    assert_string_equal(at_call(conn, at_texts->restore, "assent:again", "b", NULL),
                        "assent:again|b|COMMITTED\n");
    assert_string_equal(at_do(conn, "select v from acc where id = 1"), "1\n");
    at_begin(conn, "assent:other");
    at_do(conn, "update acc set v = 2 where id = 1");
    at_do(conn, "commit");
    at_call(conn, at_texts->restore, "assent:other", "b", NULL);
    assert_string_equal(at_call(conn, at_texts->clear, "[[\"assent:other\", \"b\"]]", NULL, NULL),
                        "assent:other|b|ROLLED_BACK\n");
    /* a first phase that rolls back leaves nothing, and may come again */
    for (int i = 0; i < 2; i++) {
        at_begin(conn, "assent:try");
        at_do(conn, "update acc set v = 3 where id = 1");
        at_do(conn, "rollback");
    }
    at_do(conn, "update acc set v = 4 where id = 1");
}

/* A pool gives the session to somebody else, who never heard of the branch. */
static void the_next_transaction_of_a_session_belongs_to_no_branch(void **state)
{
    void *conn = *state;
    at_accounts(conn);
    at_begin(conn, "assent:pool");
    at_do(conn, "update acc set v = 1 where id = 1");
    at_do(conn, "commit");
    at_do(conn, "update acc set v = 2 where id = 2");
    at_do(conn, "begin");
    at_do(conn, "update acc set v = 3 where id = 3");
    at_fails(conn, "update acc set v = 3 where id = 1", "55P03");
    at_do(conn, "rollback");
    at_do(conn, "begin");
    at_do(conn, "update acc set v = 3 where id = 3");
    at_do(conn, "commit");
    at_call(conn, at_texts->restore, "assent:pool", "b", NULL);
    assert_string_equal(at_do(conn, "select v from acc where id < 4 order by id"), "100\n2\n3\n");
}

static void branches_of_one_transaction_share_rows(void **state)
{
    void *conn = *state;
    at_accounts(conn);
    const char *before = at_table(conn, "acc");
    at_begin(conn, "assent:two");
    at_do(conn, "update acc set v = 1 where id < 3");
    at_do(conn, "commit");
    at_do(conn, "begin");
    at_call(conn, at_db->begin, "assent:two:c", "", "0"); /* the whole name at once */
    at_do(conn, "update acc set v = 2 where id < 5");
    at_do(conn, "commit");
    assert_non_null(strstr(at_call(conn, at_texts->scan, "10", NULL, NULL), "assent:two:c|"));
    assert_string_equal(at_call(conn, at_texts->restore, "assent:two", "b", NULL), "assent:two|b|DONE\n");
    assert_string_equal(at_table(conn, "acc"), before);
    assert_string_equal(at_call(conn, at_texts->restore, "assent:two", "c", NULL), "assent:two|c|DONE\n");
    assert_string_equal(at_table(conn, "acc"), before);
    assert_string_equal(at_call(conn, at_texts->scan, "10", NULL, NULL), "");
}

static void a_dirty_write_is_named_and_nothing_is_restored(void **state)
{
    void *conn = *state;
    at_accounts(conn);
    const char *before = at_table(conn, "acc");
    at_begin(conn, "assent:dirty");
    at_do(conn, "update acc set v = v - 1 where id < 6");
    at_do(conn, "commit");
    void *intruder = at_db->connect();
    at_do(intruder, at_db->intrude);
    at_do(intruder, "update acc set v = 77 where id = 4");
    at_db->disconnect(intruder);
    const char *dirty = at_table(conn, "acc");
    const char *said = at_call_fails(conn, at_texts->restore, "assent:dirty", "b", NULL, "ZA003");
    assert_non_null(strstr(said, "4"));
    assert_non_null(strstr(said, "acc"));
    assert_string_equal(at_table(conn, "acc"), dirty);
    at_fails(conn, "update acc set v = 0 where id = 1", "55P03"); /* still held */
    intruder = at_db->connect();
    at_do(intruder, at_db->intrude);
    at_do(intruder, "update acc set v = 99 where id = 4"); /* an operator puts it right */
    at_db->disconnect(intruder);
    at_call(conn, at_texts->restore, "assent:dirty", "b", NULL);
    assert_string_equal(at_table(conn, "acc"), before);
}

static void a_newer_release_is_not_overwritten(void **state)
{
    void *conn = *state;
    const char *table = AT_PG("assent_at.release", "assent_at_release");
    struct at_reply reply = {.rows = 0};
    at_do(conn, at_format("insert into %s (number) select max(number) + 1 from %s", table, table));
    for (uint32_t i = 0; i < 5 && reply.state[0] == '\0'; i++)
        at_db->ask(conn, at_texts->install[i], NULL, 0, &reply);
    assert_string_equal(reply.state, "ZA004");
    at_reply_free(&reply);
    at_do(conn, at_format("delete from %s where number = %s", table,
                          at_do(conn, at_format("select max(number) from %s", table))));
    at_install(conn);
}

static void what_cannot_be_covered_is_refused(void **state)
{
    void *conn = *state;
    at_accounts(conn);
    at_do(conn, "create table nokey (id int)");
    assert_non_null(
        strstr(at_call_fails(conn, at_texts->enrol, "nokey", NULL, NULL, "ZA004"), "primary key"));
    at_call_fails(conn, at_texts->enrol, "nothere", NULL, NULL, "ZA004");
    at_do(conn, "create view looks as select * from acc");
    at_call_fails(conn, at_texts->enrol, "looks", NULL, NULL, "ZA004");
    at_call_fails(conn, at_texts->drop, "nokey", NULL, NULL, "ZA004");
    at_do(conn, "begin");
    at_call_fails(conn, at_db->begin, "", "", "1", "ZA004");
    at_do(conn, "rollback");
    at_do(conn, "begin");
    assert_non_null(strstr(at_call_fails(conn, at_db->begin, "order:7", "b", "1", "ZA004"), "preparedId"));
    at_do(conn, "rollback");
    at_do(conn, "begin");
    assert_non_null(strstr(at_call_fails(conn, at_db->begin, "order:7:b", "", "1", "ZA004"), "preparedId"));
    at_do(conn, "rollback");
}

static void a_table_is_dropped_when_nobody_needs_it(void **state)
{
    void *conn = *state;
    at_do(conn, "create table gone (id int primary key, v int)");
    at_enrol(conn, "gone");
    at_begin(conn, "assent:gone");
    at_do(conn, "insert into gone values (1, 1)");
    at_do(conn, "commit");
    at_call_fails(conn, at_texts->drop, "gone", NULL, NULL, "55P03");
    at_call(conn, at_texts->clear, "[[\"assent:gone\", \"b\"]]", NULL, NULL);
    at_drop(conn, "gone");
    at_accounts(conn);
    AT_BRANCH(conn, "assent:after", "b", "update gone set v = 2", "update acc set v = 0 where id = 1");
    at_call(conn, at_texts->restore, "assent:after", "b", NULL);
    assert_string_equal(at_do(conn, "select v from gone"), "2\n");
    at_do(conn, "drop table gone");
    assert_string_equal(at_do(conn, at_texts->verify), "");
}

static void an_altered_table_is_not_restored_blindly(void **state)
{
    void *conn = *state;
    at_do(conn, "create table altered (id int primary key, v int)");
    at_enrol(conn, "altered");
    at_do(conn, "insert into altered values (1, 1)");
    at_begin(conn, "assent:altered");
    at_do(conn, "update altered set v = 2");
    at_do(conn, "commit");
    at_do(conn, "alter table altered rename column v to u");
    assert_non_null(strstr(at_do(conn, at_texts->verify), "assent:altered"));
    assert_non_null(
        strstr(at_call_fails(conn, at_texts->restore, "assent:altered", "b", NULL, "ZA004"), "altered"));
    at_do(conn, "alter table altered rename column u to v");
    at_call(conn, at_texts->restore, "assent:altered", "b", NULL);
    assert_string_equal(at_do(conn, "select * from altered"), "1|1\n");
    at_do(conn, "alter table altered add column w int");
    at_enrol(conn, "altered");
    at_begin(conn, "assent:altered-2");
    at_do(conn, "update altered set w = 2");
    at_do(conn, "commit");
    at_call(conn, at_texts->restore, "assent:altered-2", "b", NULL);
    assert_string_equal(at_do(conn, "select * from altered"), "1|1|(null)\n");
    assert_string_equal(at_do(conn, at_texts->verify), "");
}

int at_run_group(const char *name, const struct CMUnitTest *tests, size_t n)
{
    struct CMUnitTest run[TESTS_MAX] = {{.name = NULL}}; /* cmocka passes over what has no name */
    void *conn = at_db->connect();
    assert_true(n <= TESTS_MAX);
    for (size_t i = 0; i < n; i++) {
        run[i] = tests[i];
        run[i].initial_state = conn;
    }
    int failures = cmocka_run_group_tests_name(name, run, NULL, NULL);
    at_db->disconnect(conn);
    return failures;
}

int at_claims_run(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(installs_again_at_any_time),
        cmocka_unit_test(every_change_is_taken_back),
        cmocka_unit_test(many_rows_are_taken_back),
        cmocka_unit_test(names_of_columns_do_not_matter),
        cmocka_unit_test(a_commit_frees_the_rows),
        cmocka_unit_test(calls_may_be_empty_repeated_and_late),
        cmocka_unit_test(the_next_transaction_of_a_session_belongs_to_no_branch),
        cmocka_unit_test(branches_of_one_transaction_share_rows),
        cmocka_unit_test(a_dirty_write_is_named_and_nothing_is_restored),
        cmocka_unit_test(a_newer_release_is_not_overwritten),
        cmocka_unit_test(what_cannot_be_covered_is_refused),
        cmocka_unit_test(a_table_is_dropped_when_nobody_needs_it),
        cmocka_unit_test(an_altered_table_is_not_restored_blindly),
    };
    void *conn = at_db->connect();
    at_install(conn);
    at_db->disconnect(conn);
    return at_run("at: one session", tests);
}

/* MariaDB parses the triggers of every table in a renewal, so the tables of earlier groups cost time. */
static void empty_database(void)
{
    void *conn = at_db->connect();
    for (const char *const *sql = at_db->anew; *sql != NULL; sql++)
        at_do(conn, *sql);
    has_accounts = false;
    at_install(conn);
    at_accounts(conn);
    at_db->disconnect(conn);
}

int at_claims_all(int (*own)(void))
{
    /* The first leaves nothing behind, and the second enrols acc before any other table. */
    int (*const groups[])(void) = {at_claims_released_run,
                                   at_claims_run,
                                   at_claims_dump_run,
                                   at_claims_writers_run,
                                   at_claims_random_run,
                                   at_claims_seata_run,
                                   at_claims_exact_run,
                                   at_claims_schema_run,
                                   at_claims_unrecorded_run,
                                   at_claims_migration_run,
                                   at_claims_surprises_run,
                                   at_claims_property_run,
                                   own};
    int failures = 0;
    if (getenv("ASSENT_AT_MIGRATIONS") != NULL)
        return at_claims_run() + at_claims_migration_run() + at_claims_surprises_run();
    if (getenv("ASSENT_AT_WRITES") != NULL)
        return at_claims_unrecorded_run();
    if (getenv("ASSENT_AT_SEEDS") != NULL)
        return at_claims_property_run();
    for (size_t i = 0; i < sizeof groups / sizeof *groups; i++) {
        if (i > 1 && !at_is_postgresql() && !at_is_mysql())
            empty_database();
        failures += groups[i]();
    }
    return failures;
}
