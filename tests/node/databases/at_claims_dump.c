/* A database with enrolled tables and open transactions is dumped and restored with the server's own tools.
 * The copy has all rows, holds the same ones, and ends the transactions. */
#include "at_claims.h"

static void check_copy(void *copy, bool has_routines, const char *before, const char *dumped)
{
    assert_string_equal(at_table(copy, "dumped"), dumped);
    assert_string_equal(at_table(copy, "not_enrolled"), "2\n");
    at_fails(copy, "update dumped set v = 0 where id = 'anna'", "55P03");
    at_fails(copy, "insert into dumped values ('BEN', 0, 'sad', 0)", "55P03");
    if (!has_routines)
        at_upgrade(copy);
    assert_string_equal(at_do(copy, at_texts->verify), "");
    AT_BRANCH(copy, "assent:dump-back", "c", "update dumped set v = v + 1 where id = 'anna'");
    at_restore(copy, "assent:dump-back");
    assert_string_equal(at_call(copy, at_texts->clear, "[[\"assent:dump-stays\", \"b\"]]", NULL, NULL),
                        "assent:dump-stays|b|DONE\n");
    assert_string_equal(at_table(copy, "dumped"), before);
    at_upgrade(copy);
    AT_BRANCH(copy, "assent:dump-later", "b", "update dumped set mood = 'glad'",
              "delete from dumped where v = 3");
    at_restore(copy, "assent:dump-later");
    assert_string_equal(at_table(copy, "dumped"), before);
}

static void a_copy_works_as_the_original(void **state)
{
    void *conn = *state;
    at_upgrade(conn);
    if (at_is_postgresql()) {
        at_do(conn, "create extension if not exists citext");
        at_do(conn, "create type mood as enum ('sad', 'glad')");
    }
    at_do(conn, AT_PG("create table dumped (id citext primary key, v int, mood mood, version int)",
                      "create table dumped (id varchar(900) charset latin1 primary key, v int, "
                      "mood enum('sad', 'glad'), version int)"));
    at_do(conn, "create table not_enrolled (n int)");
    at_do(conn, "insert into not_enrolled values (2)");
    at_do(conn, "insert into dumped values ('anna', 1, 'sad', 1), ('ben', 2, 'glad', 1)");
    at_trigger(conn, "dumped_version", "before update on dumped", AT_SET "new.version = old.version + 1");
    at_enrol(conn, "dumped");
    AT_BRANCH(conn, "assent:dump-stays", "b", "insert into dumped values ('cleo', 3, null, 1)");
    const char *before = at_table(conn, "dumped");
    AT_BRANCH(conn, "assent:dump-back", "b", "update dumped set v = 9 where id = 'anna'",
              "delete from dumped where id = 'ben'");
    const char *dumped = at_table(conn, "dumped");
    for (unsigned way = 0; way < 2; way++) {
        bool has_routines = true;
        void *copy = at_db->copy(way, &has_routines);
        check_copy(copy, has_routines, before, dumped);
        at_db->disconnect(copy);
    }
    at_restore(conn, "assent:dump-back");
    at_call(conn, at_texts->clear, "[[\"assent:dump-stays\", \"b\"]]", NULL, NULL);
}

int at_claims_dump_run(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_copy_works_as_the_original)};
    return at_run("at: dump and restore", tests);
}
