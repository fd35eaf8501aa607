/* The manual's SQL page and the examples contain exactly the statements of common/guard_sql.h. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "assent/guard.h"
#include "common/guard_sql.h"

#define TABLE ASSENT_GUARD_BRANCH_TABLE
#define PAGE  SOURCES "/spec/guard-sql.md"

#define POSTGRESQL_CREATE GUARD_SQL_POSTGRESQL_CREATE(TABLE)
#define POSTGRESQL_PUT    GUARD_SQL_POSTGRESQL_PUT(TABLE)
#define POSTGRESQL_SET    GUARD_SQL_POSTGRESQL_SET(TABLE)
#define MYSQL_CREATE      GUARD_SQL_MYSQL_CREATE(TABLE, GUARD_SQL_MYSQL_COLUMNS, GUARD_SQL_MARIADB_COLLATION)
#define MYSQL_PUT         GUARD_SQL_MYSQL_PUT(TABLE, "?", "?", "?", "?")
#define MYSQL_READ        GUARD_SQL_LOCK(GUARD_SQL_PUT_COLUMNS, TABLE, "?", "?")
#define MYSQL_SET         GUARD_SQL_MYSQL_SET(TABLE, "?", "?", "?", "?")
#define SQLITE_CREATE     GUARD_SQL_SQLITE_CREATE(TABLE)
#define SQLITE_PUT        GUARD_SQL_SQLITE_PUT(TABLE)
#define SQLITE_SET        GUARD_SQL_SQLITE_SET(TABLE)

/* Line breaks and indentation count as one space, and as none after a parenthesis. */
static void assert_file_contains(const char *path, const char *wanted)
{
    static char text[1 << 16];
    size_t size = 1;
    FILE *file = fopen(path, "r");
    assert_non_null(file);
    text[0] = ' ';
    for (int c; size < sizeof text - 1 && (c = fgetc(file)) != EOF;)
        if (!isspace(c) || strchr(" (", text[size - 1]) == NULL)
            text[size++] = isspace(c) ? ' ' : (char)c;
    text[size] = '\0';
    fclose(file);
    if (strstr(text, wanted) == NULL)
        fail_msg("%s lacks: %s", path, wanted);
}

static void the_page_has_the_statements_of_the_source(void **state)
{
    (void)state;
    assert_file_contains(PAGE, "```sql " POSTGRESQL_CREATE "; -- put " POSTGRESQL_PUT
                               "; -- set " POSTGRESQL_SET "; ```");
    assert_file_contains(PAGE, "```sql " MYSQL_CREATE "; -- put: two statements " MYSQL_PUT "; " MYSQL_READ
                               "; -- set " MYSQL_SET "; ```");
    assert_file_contains(PAGE, "```sql " SQLITE_CREATE "; -- put " SQLITE_PUT "; -- set " SQLITE_SET "; ```");
    assert_file_contains(PAGE, "`" GUARD_SQL_MYSQL_COLLATION "`");
    assert_file_contains(PAGE, "`" GUARD_SQL_SAVEPOINT "`");
    assert_file_contains(PAGE, "`" GUARD_SQL_SAVEPOINT_RELEASE "`");
    assert_file_contains(PAGE, "`" GUARD_SQL_SAVEPOINT_ROLLBACK "`");
}

static void the_example_has_them_too(void **state)
{
    (void)state;
    const char *go = SOURCES "/client/example/go/guard.go";
    assert_file_contains(go, "`" MYSQL_CREATE "`");
    assert_file_contains(go, "`" MYSQL_PUT "`");
    assert_file_contains(go, "`" MYSQL_READ "`");
    assert_file_contains(go, "`" MYSQL_SET "`");
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(the_page_has_the_statements_of_the_source),
                                       cmocka_unit_test(the_example_has_them_too)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
