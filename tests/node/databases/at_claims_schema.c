/* A schema with the traits of real ones: cascading foreign keys, some of them in a cycle; enums and sets;
 * columns that record the last change; triggers; partitions; and a table that cannot be enrolled. */
#include "at_claims.h"

#include <string.h>

#define TOUCHED                                                                                              \
    AT_PG("touched timestamptz not null default '2020-01-01'",                                               \
          "touched timestamp(6) not null default '2020-01-01' on update now(6)")

static const char *const tables[] = {"office", "clerk",   "reader", "book",  "book_text",
                                     "loan",   "renewal", "shelf",  "visit", "fine"};
#define ENROLLED (sizeof tables / sizeof *tables - 1) /* fine has no primary key */

static void create_table(void *conn, const char *name, const char *columns)
{
    at_do(conn, at_format("create table %s (%s, %s)", name, columns, TOUCHED));
    if (at_is_postgresql())
        at_trigger(conn, at_format("touch_%s", name), at_format("before update on %s", name),
                   "new.touched = clock_timestamp()");
}

static void refer(void *conn, const char *child, const char *column, const char *parent,
                  const char *on_delete)
{
    at_do(conn, at_format("alter table %s add constraint %s_%s foreign key (%s) references %s (id) "
                          "on update cascade on delete %s",
                          child, child, column, column, parent, on_delete));
}

static void create_schema(void *conn)
{
    if (at_is_postgresql())
        at_do(conn, "create type binding as enum ('soft', 'hard')");
    create_table(conn, "office", "id int primary key, head int");
    create_table(conn, "clerk", "id int primary key, office int not null");
    create_table(conn, "reader", "id varchar(9) primary key, office int, joined int");
    create_table(
        conn, "book",
        AT_PG("id int primary key, title text, binding binding, extras text[]",
              "id int primary key, title text, binding enum('soft', 'hard'), extras set('map', 'cd')"));
    create_table(conn, "loan", "id int primary key, reader varchar(9), book int");
    create_table(conn, "renewal", "loan int, n int, primary key (loan, n)");
    create_table(conn, "shelf", "id int primary key, up int");
    create_table(conn, "fine", "loan int");
    at_do(conn, AT_PG("create table book_text (id int primary key, title text)",
                      "create table book_text (id int primary key, title text, fulltext (title))"));
    at_do(
        conn,
        at_format("create table visit (id int primary key, n int) partition by range (id) %s",
                  AT_PG("", "(partition p0 values less than (10), partition p1 values less than maxvalue)")));
    if (at_is_postgresql()) {
        at_do(conn, "create table visit_0 partition of visit for values from (0) to (10)");
        at_do(conn, "create table visit_1 partition of visit default");
    }
    refer(conn, "office", "head", "clerk", "set null");
    refer(conn, "clerk", "office", "office", "restrict");
    refer(conn, "reader", "office", "office", "restrict");
    refer(conn, "loan", "reader", "reader", "cascade");
    refer(conn, "loan", "book", "book", "restrict");
    refer(conn, "renewal", "loan", "loan", "cascade");
    refer(conn, "fine", "loan", "loan", "set null");
    refer(conn, "shelf", "up", "shelf", "cascade");
    at_trigger(conn, "reader_joins", "before insert on reader", AT_SET "new.joined = 2026");
    at_trigger(conn, "index_book", "after insert on book",
               "insert into book_text values (new.id, new.title)");
    at_trigger(conn, "reindex_book", "after update on book",
               "update book_text set id = new.id, title = new.title where id = old.id");
}

static void fill_schema(void *conn)
{
    at_do(conn, "insert into office (id) values (1), (2)");
    at_do(conn, "insert into clerk (id, office) values (1, 1), (2, 1)");
    at_do(conn, "update office set head = 1 where id = 1");
    at_do(conn, "insert into reader (id, office) values ('anna', 1), ('ben', 1), ('cleo', 1), ('dan', 1)");
    at_do(conn, at_format("insert into book (id, title, binding, extras) values (1, 'One', 'soft', %s), "
                          "(2, 'Two', 'hard', null), (3, 'Three', null, null)",
                          AT_PG("'{map,cd}'", "'map,cd'")));
    at_do(conn, "insert into loan (id, reader, book) values (1, 'anna', 1), (2, 'ben', 1), (3, 'dan', 1)");
    at_do(conn, "insert into renewal (loan, n) values (1, 1), (3, 1)");
    at_do(conn, "insert into fine (loan) values (2)");
    at_do(conn, "insert into shelf (id, up) values (1, 1), (2, 1), (3, 2), (4, 3), (5, 5)");
    at_do(conn, "insert into visit values (1, 1), (11, 1)");
}

static const char *dump_schema(void *conn)
{
    const char *dump = "";
    for (size_t i = 0; i <= ENROLLED; i++)
        dump = at_format("%s%s:\n%s", dump, tables[i], at_table(conn, tables[i]));
    return dump;
}

static void expect_refusal(void *conn, const char *sql, const char *key)
{
    at_begin(conn, "assent:refused");
    const char *said = at_fails(conn, sql, "ZA004");
    if (strstr(said, at_format("%s would cascade", key)) == NULL)
        fail_msg("%s: %s", sql, said);
    at_do(conn, "rollback");
}

/* Parents come before their children, and office and clerk refer to each other. */
static void tables_are_enrolled_in_any_order(void **state)
{
    void *conn = *state;
    create_schema(conn);
    fill_schema(conn);
    const char *listed = at_format("\n%s", at_call(conn, at_texts->tables, "", NULL, NULL));
    for (size_t i = 0; i <= ENROLLED; i++)
        assert_non_null(strstr(listed, at_format("\n%s\n", tables[i])));
    assert_null(strstr(listed, "assent"));
    assert_null(strstr(listed, "visit_0"));
    assert_string_equal(at_call(conn, at_texts->tables, "nowhere", NULL, NULL), "");
    for (size_t i = 0; i < ENROLLED; i++)
        at_enrol(conn, tables[i]);
    /* so that it fires after those of assent on every server */
    at_trigger(conn, "unindex_book", "after delete on book", "delete from book_text where id = old.id");
    assert_string_equal(at_do(conn, at_texts->verify), "");
    assert_string_equal(at_do(conn, at_texts->renew), "");
}

static void work_that_does_not_cascade_is_rolled_back(void **state)
{
    void *conn = *state;
    const char *before = dump_schema(conn);
    AT_BRANCH(conn, "assent:library", "b", "insert into office (id) values (3)",
              "insert into clerk (id, office) values (3, 3)", "update office set head = 3 where id in (1, 3)",
              "update clerk set office = office", "update reader set joined = joined",
              "update reader set office = 2 where id = 'anna'",
              "update reader set id = 'Cleo' where id = 'cleo'", "delete from reader where id = 'Cleo'",
              "update book set title = 'Uno', binding = 'hard', extras = null",
              "update book set id = 20 where id = 2", "delete from book where id = 3",
              "insert into book (id, title) values (4, 'Four')",
              "insert into loan (id, reader, book) values (4, 'anna', 4)", "update loan set book = 4",
              "delete from renewal where loan = 1", "delete from loan where id = 1",
              "delete from shelf where id in (4, 5)", "update visit set id = id + 20",
              AT_PG("select", "insert into shelf (id) values (1) on duplicate key update up = up"));
    assert_string_not_equal(dump_schema(conn), before);
    at_restore(conn, "assent:library");
    assert_string_equal(dump_schema(conn), before);
}

/* PostgreSQL fires triggers for the rows of a cascade, so only those in `fine` are not seen. */
static void only_a_cascade_that_is_not_seen_is_refused(void **state)
{
    static const char *const cascading[][2] = {
        {"update book set id = 9 where id = 1", "loan_book"},
        {"update office set id = 9 where id = 1", "clerk_office"},
        {"update reader set id = 'ANNA' where id = 'anna'", "loan_reader"},
        {"delete from reader where id = 'dan'", "loan_reader"},
        {"delete from clerk where id = 1", "office_head"},
        {"delete from shelf where id = 2", "shelf_up"}};
    void *conn = *state;
    const char *before = dump_schema(conn);
    expect_refusal(conn, "delete from loan where id = 2", "fine_loan");
    expect_refusal(conn, "update loan set id = 9 where id = 2", "fine_loan");
    expect_refusal(conn, "delete from reader where id = 'ben'", AT_PG("fine_loan", "loan_reader"));
    for (size_t i = 0; i < sizeof cascading / sizeof *cascading; i++) {
        const char *xid = at_format("assent:cascade-%zu", i);
        if (at_is_postgresql()) {
            AT_BRANCH(conn, xid, "b", cascading[i][0]);
            at_restore(conn, xid);
        } else {
            expect_refusal(conn, cascading[i][0], cascading[i][1]);
        }
    }
    assert_string_equal(dump_schema(conn), before);
}

/* The session was in a branch before. */
static void cascades_of_other_writers_stop_at_held_rows(void **state)
{
    void *conn = *state;
    AT_BRANCH(conn, "assent:held", "b", "update renewal set n = 2 where loan = 1",
              "update shelf set up = 2 where id = 4");
    assert_non_null(strstr(at_fails(conn, "delete from reader where id = 'anna'", "55P03"), "assent:held"));
    at_fails(conn, "update loan set id = 9 where id = 1", "55P03");
    at_fails(conn, "delete from shelf where id = 1", "55P03");
    at_do(conn, "begin");
    at_do(conn, "update reader set id = 'anne' where id = 'anna'"); /* reaches the loan, not its renewal */
    at_do(conn, "delete from reader where id in ('ben', 'dan')");
    assert_string_equal(at_do(conn, "select id, reader from loan"), "1|anne\n");
    at_do(conn, "rollback");
    at_restore(conn, "assent:held");
}

static void a_rollback_does_not_cascade_to_rows_of_others(void **state)
{
    void *conn = *state;
    const char *before = dump_schema(conn);
    AT_BRANCH(conn, "assent:loan", "b", "insert into loan (id, reader, book) values (5, 'anna', 1)");
    at_do(conn, "insert into fine (loan) values (5)");
    assert_non_null(
        strstr(at_call_fails(conn, at_texts->restore, "assent:loan", "b", NULL, "ZA003"), "fine"));
    assert_string_equal(at_do(conn, "delete from fine where loan = 5"), "");
    at_restore(conn, "assent:loan");
    assert_string_equal(dump_schema(conn), before);
}

static void the_checks_follow_the_schema(void **state)
{
    void *conn = *state;
    at_do(conn, "create table review (book int)");
    refer(conn, "review", "book", "book", "cascade");
    at_do(conn, "insert into review values (3)");
    assert_non_null(strstr(at_do(conn, at_texts->verify), "book|its cascading foreign keys have changed"));
    at_upgrade(conn);
    expect_refusal(conn, "delete from book where id = 3", "review_book");
    /* a trigger of the user that deletes the rows first leaves nothing to cascade to */
    at_trigger(conn, "drop_reviews", "before delete on book", "delete from review where book = old.id");
    at_upgrade(conn);
    at_begin(conn, "assent:reviews");
    at_do(conn, "delete from book where id = 3");
    at_do(conn, "rollback");
    at_do(conn, "drop table review");
    at_do(conn, "update book set id = 30 where id = 3");
    at_upgrade(conn);
    assert_string_equal(at_do(conn, at_texts->verify), "");
    at_drop(conn, "renewal");
    expect_refusal(conn, "delete from loan where id = 1", "renewal_loan");
    assert_string_equal(at_do(conn, at_texts->verify), "");
}

static void a_table_that_is_not_enrolled_cannot_cascade_unseen(void **state)
{
    void *conn = *state;
    at_drop(conn, "reader");
    if (!at_is_postgresql())
        expect_refusal(conn, "delete from reader where id = 'dan'", "loan_reader");
    AT_BRANCH(conn, "assent:parent", "b", "update loan set book = 2 where id = 3");
    at_fails(conn, "delete from reader where id = 'dan'", "55P03");
    at_restore(conn, "assent:parent");
}

static void nothing_is_left_when_all_tables_are_dropped(void **state)
{
    void *conn = *state;
    for (size_t i = 0; i < ENROLLED; i++)
        if (strcmp(tables[i], "reader") != 0 && strcmp(tables[i], "renewal") != 0)
            at_drop(conn, tables[i]);
    for (size_t i = 0; i <= ENROLLED; i++)
        assert_string_equal(at_call(conn,
                                    AT_PG("select tgname from pg_trigger where tgrelid = $1::regclass "
                                          "and tgname ilike '%assent%'",
                                          "select trigger_name from information_schema.triggers "
                                          "where event_object_table = ? and trigger_name like '%assent%'"),
                                    tables[i], NULL, NULL),
                            "");
}

int at_claims_schema_run(void)
{
    /* each goes on with what the one before has left */
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(tables_are_enrolled_in_any_order),
        cmocka_unit_test(work_that_does_not_cascade_is_rolled_back),
        cmocka_unit_test(only_a_cascade_that_is_not_seen_is_refused),
        cmocka_unit_test(cascades_of_other_writers_stop_at_held_rows),
        cmocka_unit_test(a_rollback_does_not_cascade_to_rows_of_others),
        cmocka_unit_test(the_checks_follow_the_schema),
        cmocka_unit_test(a_table_that_is_not_enrolled_cannot_cascade_unseen),
        cmocka_unit_test(nothing_is_left_when_all_tables_are_dropped),
    };
    return at_run("at: a real schema", tests);
}
